//! `cairn server --from-minio` on volumes that the real MinIO has written.

mod omissions;
mod unfinished;

use std::collections::BTreeMap;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_compat_suite::checksums::content_md5;
use cairn_compat_suite::{Call, Client, Signing};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{completion, list_all, make_bucket, must_put, upload_id};
use cairn_tests::server::{Server, Site};
use cairn_tests::small_disk::SmallDisk;
use cairn_tests::tools::{must_fail, must_run};
use cairn_tests::{binary, skip};

use crate::import_minio::{must, set};
use crate::minio::{KEYS, KMS, Minio};

const SMALL: [&str; 6] = [
    "plain/a-b",
    "plain/a/b",
    "plain/a0",
    "plain/é +%&",
    "plain/d/xl.meta",
    "locked/old",
];
const READ_A: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject"],
    "Resource":["arn:aws:s3:::plain/a*"]}]}"#;
const PUBLIC: &str = r#"{"Version":"2012-10-17","Statement":[
    {"Effect":"Allow","Principal":"*","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::plain/a*"]},
    {"Effect":"Deny","Principal":"*","Action":["s3:GetObject","s3:PutObject"],"Resource":["arn:aws:s3:::plain/a0"]}]}"#;

/// Returns a site whose server starts on the volume that MinIO creates in its home.
fn site() -> Site {
    let mut site = Site::new(0);
    site.directories = vec![site.home().join("data")];
    site.arguments = ["--from-minio", "--keep-free", "0"]
        .map(str::to_owned)
        .into();
    site.credentials_given = false;
    site.set_variables(&[
        &format!("MINIO_ROOT_USER={}", KEYS.0),
        &format!("MINIO_ROOT_PASSWORD={}", KEYS.1),
    ]);
    site
}

fn start(site: &Site) -> Server<'_> {
    let mut server = site.start();
    server.client = server.client.with_credentials(KEYS.0, KEYS.1);
    server
}

fn admin(site: &Site, line: &str) -> Command {
    let mut command = Command::new(binary::cairn());
    command
        .args(["admin", "--dir"])
        .arg(site.home().join("data"))
        .args(line.split(' '));
    command
}

fn wait_for_job(site: &Site, bucket: &str, status: &str) {
    wait_for_status(site, &format!("minio-{bucket}"), status);
}

fn wait_for_status(site: &Site, job: &str, status: &str) {
    eventually(status, HANG_LIMIT, || {
        let shown = must_run(&mut admin(site, &format!("job show {job} --json")));
        let job: serde_json::Value = serde_json::from_str(&shown).expect("JSON");
        if job.get("status").is_some_and(|found| found == status) {
            Ok(())
        } else {
            Err(shown)
        }
    });
}

fn status(client: &Client, call: &Call) -> u16 {
    client.send(call).expect("the server answers").status
}

fn get(path: &str) -> Call {
    Call::new("GET", path)
}

fn pattern(length: usize) -> Vec<u8> {
    (0..251).cycle().take(length).collect()
}

fn put_in_parts(client: &Client, path: &str, lengths: &[usize]) {
    let created = must(client, &Call::new("POST", path).query("uploads", ""));
    let id = upload_id(&created).expect("an ID");
    let call = |method| Call::new(method, path).query("uploadId", &id);
    let mut etags = Vec::new();
    for (number, length) in (1..).zip(lengths) {
        let part = call("PUT")
            .query("partNumber", &number.to_string())
            .body(pattern(*length));
        etags.push(
            must(client, &part)
                .header("etag")
                .expect("an ETag")
                .to_owned(),
        );
    }
    must(client, &call("POST").body(completion(&etags)));
}

/// Returns the files of MinIO with the times of their last changes.
fn files(dir: &Path) -> BTreeMap<PathBuf, (i64, i64)> {
    let mut all = BTreeMap::new();
    for entry in std::fs::read_dir(dir).expect("a folder").flatten() {
        if entry.file_name() == ".cairn" {
            continue;
        }
        let metadata = entry.metadata().expect("a file");
        all.insert(entry.path(), (metadata.ctime(), metadata.ctime_nsec()));
        if metadata.is_dir() {
            all.extend(files(&entry.path()));
        }
    }
    all
}

/// Inverts the last byte of the file with this name below a folder.
fn flip(folder: &Path, name: &str) {
    let path = files(folder)
        .into_keys()
        .find(|path| path.ends_with(name))
        .expect("the file");
    let mut bytes = std::fs::read(&path).expect("a file");
    *bytes.last_mut().expect("a byte") ^= 0xff;
    std::fs::write(path, bytes).expect("a file");
}

fn fill(minio: &Minio, home: &Path) {
    let client = &minio.client;
    make_bucket(client, "plain");
    make_bucket(client, "empty");
    must(
        client,
        &Call::new("PUT", "locked").header("x-amz-bucket-object-lock-enabled", "true"),
    );
    must_put(client, "locked/old", b"first");
    must(client, &Call::new("DELETE", "locked/old"));
    for path in SMALL {
        let put = Call::new("PUT", path).header("x-amz-meta-team", "blue");
        must(client, &put.header("x-amz-tagging", "a=b%20c").body(path));
    }
    must_put(client, "plain/a/", b"");
    must_put(client, "plain/blocks", &pattern(1_100_000));
    put_in_parts(client, "locked/parts", &[5_300_000, 77]);
    set(client, "plain", "policy", PUBLIC);
    std::fs::write(home.join("a.json"), READ_A).expect("a file");
    for line in [
        "retention set --default governance 1d old/locked",
        "ilm rule add old/plain --expire-days 300",
        "admin policy create old read-a a.json",
        "admin user add old anna anna-secret",
        "admin user add old bert bert-secret",
        "admin group add old team bert",
        "admin user add old carl carl-secret",
        "admin policy attach old readwrite --user carl",
        "admin user svcacct add old carl --access-key carls --secret-key carls-secret",
        "admin group add old former carl",
        "admin group disable old former",
        "admin policy attach old readwrite --user anna",
        "admin policy attach old read-a --group team",
        "admin user svcacct add old anna --access-key narrow --secret-key narrow-secret",
        "admin user svcacct edit old narrow --policy a.json",
    ] {
        minio.mc(&line.split(' ').collect::<Vec<_>>());
    }
}

/// Returns what clients see of a store.
fn observe(client: &Client) -> Vec<String> {
    let mut seen = vec![format!("{:?}", list_all(client, "plain", 2))];
    let more = ["locked/parts", "plain/blocks", "plain/a/"];
    let range = get("locked/parts").header("range", "bytes=5242870-5300010");
    for call in [range]
        .into_iter()
        .chain(more.into_iter().chain(SMALL).map(get))
    {
        let read = must(client, &call);
        let names = [
            "etag",
            "last-modified",
            "x-amz-meta-team",
            "x-amz-tagging-count",
            "x-amz-object-lock-mode",
        ];
        seen.push(format!(
            "{:?} {}",
            names.map(|name| read.header(name)),
            content_md5(&read.body)
        ));
    }
    for path in ["plain/a-b", "plain/a0", "plain/d/xl.meta"] {
        for key in ["anna", "bert", "carl", "carls", "narrow"] {
            let user = client.with_credentials(key, &format!("{key}-secret"));
            seen.push(format!("{key} {path} {}", status(&user, &get(path))));
        }
        let unsigned = get(path).signing(Signing::None);
        seen.push(format!("anonymous {path} {}", status(client, &unsigned)));
    }
    seen
}

fn crash_at_each_stage(site: &Site) {
    for moment in ["volume can be read", "imported MinIO's users"] {
        let server = site.launch();
        site.wait_for_output(moment);
        server.kill_nine();
    }
    start(site).kill_nine();
}

#[test]
fn clients_see_the_same_store_in_spite_of_crashes_and_minio_can_return() {
    let mut site = site();
    let Some(minio) = Minio::start_with(site.home(), &[]) else {
        return;
    };
    fill(&minio, site.home());
    let expected = observe(&minio.client);
    drop(minio);
    let volume = site.home().join("data");
    let before = files(&volume);
    crash_at_each_stage(&site);
    let server = start(&site);
    assert_eq!(observe(&server.client), expected);
    for bucket in ["plain", "locked", "empty"] {
        wait_for_job(&site, bucket, "done");
    }
    assert_eq!(observe(&server.client), expected);
    let accepted = must_run(&mut admin(&site, "omission accept --all"));
    assert!(accepted.contains("group\tformer"), "{accepted}");
    must_run(&mut admin(
        &site,
        "import --from minio-volume --all --compare",
    ));
    let removed = [
        get("plain/a0"),
        get("empty"),
        get("plain").query("policy", ""),
    ];
    must(&server.client, &Call::new("DELETE", "plain/a0"));
    must(&server.client, &Call::new("DELETE", "empty"));
    must(
        &server.client,
        &Call::new("DELETE", "plain").query("policy", ""),
    );
    must_run(&mut admin(
        &site,
        "key remove --account root --user bert bert",
    ));
    server.kill_nine();
    assert_eq!(files(&volume), before);

    let minio = Minio::start_with(site.home(), &[]).unwrap();
    assert_eq!(observe(&minio.client), expected);
    drop(minio);
    let check = |site: &Site| {
        let server = start(site);
        assert_eq!(
            removed.each_ref().map(|call| status(&server.client, call)),
            [404; 3]
        );
        let bert = server.client.with_credentials("bert", "bert-secret");
        assert_eq!(status(&bert, &get("plain/a-b")), 403);
        must(&server.client, &get("locked/parts"));
        server.stop();
    };
    check(&site);
    assert!(
        site.printed()
            .contains("MinIO has run since the last start")
    );
    must_put(
        &Minio::start_with(site.home(), &[]).unwrap().client,
        "plain/later",
        b"later",
    );
    site.refuses("MinIO has run and changed its data");
    for name in [".minio.sys", "plain", "locked", "empty"] {
        std::fs::remove_dir_all(volume.join(name)).unwrap();
    }
    site.arguments.clear();
    check(&site);
}

#[test]
fn damage_is_named_and_never_served_and_deletions_hold_during_the_import() {
    let site = site();
    let Some(minio) = Minio::start_with(site.home(), &[]) else {
        return;
    };
    make_bucket(&minio.client, "plain");
    must_put(&minio.client, "plain/small", b"small");
    must_put(&minio.client, "plain/whole", &pattern(200_000));
    put_in_parts(&minio.client, "plain/parts", &[200_000]);
    put_in_parts(&minio.client, "plain/deleted", &[5_300_000; 3]);
    drop(minio);
    let bucket = site.home().join("data/plain");
    flip(&bucket, "small/xl.meta");
    site.refuses("plain/small\": the bytes do not match the ETag");
    flip(&bucket, "small/xl.meta");
    let flip_parts = || ["whole", "parts"].map(|key| flip(&bucket.join(key), "part.1"));
    flip_parts();

    let server = start(&site);
    let client = &server.client;
    eventually("the transfer has begun", HANG_LIMIT, || {
        let uploads = get("plain").query("uploads", "");
        // This listing fails until the object has been copied.
        let versions = get("plain")
            .query("versions", "")
            .query("prefix", "deleted");
        let listed = [uploads, versions].map(|call| {
            client
                .send(&call)
                .is_ok_and(|response| response.text().contains("<Key>deleted<"))
        });
        if listed.contains(&true) {
            Ok(())
        } else {
            Err("no upload".to_owned())
        }
    });
    must(client, &Call::new("DELETE", "plain/deleted"));
    wait_for_job(&site, "plain", "resting");
    assert_eq!(status(client, &get("plain/deleted")), 404);
    let failures = must_run(&mut admin(&site, "job show minio-plain --failures"));
    for key in ["whole", "parts"] {
        let is_named = |line: &str| line.contains(key) && line.contains("BadDigest");
        assert!(failures.lines().any(is_named), "{failures}");
        assert_eq!(status(client, &get(&format!("plain/{key}"))), 503);
    }
    must_fail(&mut admin(
        &site,
        "import --from minio-volume --all --compare",
    ));
    let version = Call::new("DELETE", "plain/small").query("versionId", "null");
    assert_eq!(status(client, &version), 409);

    flip_parts();
    for path in ["plain/whole", "plain/parts"] {
        let read = must(client, &get(path).header("range", "bytes=100-"));
        assert!(read.body == pattern(200_000)[100..]);
    }
    drop(Minio::start_with(site.home(), &[]));
    assert_eq!(status(client, &get("plain/absent")), 503);
}

#[test]
fn what_cannot_be_read_is_refused_by_name() {
    let mut site = site();
    let variables = [
        ("MINIO_KMS_SECRET_KEY", KMS),
        ("MINIO_COMPRESSION_ENABLE", "on"),
    ];
    let Some(minio) = Minio::start_with(site.home(), &variables) else {
        return;
    };
    make_bucket(&minio.client, "plain");
    must_put(&minio.client, "plain/long.txt", &pattern(50_000));
    let put = Call::new("PUT", "plain/secret").header("x-amz-server-side-encryption", "AES256");
    must(&minio.client, &put.body("secret"));
    minio.mc(&["admin", "user", "add", "old", "anna", "anna-secret"]);
    drop(minio);
    site.refuses("plain/long.txt/xl.meta\": the object is compressed");
    site.refuses("plain/secret/xl.meta\": the object is encrypted");
    site.refuses("anna/identity.json\": the record is encrypted");
    site.set_variables(&[]);
    site.refuses("Set MINIO_ROOT_USER");
    let volume = site.home().join("data");
    std::fs::write(
        volume.join(".minio.sys/format.json"),
        r#"{"version":"1","format":"fs"}"#,
    )
    .unwrap();
    site.refuses("the format \"fs\"");
    site.arguments.clear();
    site.refuses("data --from-minio`");
    assert!(!volume.join(".cairn").exists());
}

#[test]
fn a_start_needs_free_space_and_the_user_of_minio() {
    let mut site = site();
    let volume = site.home().join("data");
    let _disk = match SmallDisk::mount(&volume, 64) {
        Ok(disk) => disk,
        Err(why) => return skip::machine(&why),
    };
    std::fs::create_dir_all(volume.join(".minio.sys/config/iam")).unwrap();
    let format = r#"{"version":"1","format":"xl-single","xl":{"version":"3"}}"#;
    std::fs::write(volume.join(".minio.sys/format.json"), format).unwrap();
    site.refuses("not enough free space");
    std::fs::set_permissions(&volume, std::fs::Permissions::from_mode(0o755)).unwrap();
    // Only the real user changes, so the program can be in a private folder.
    site.wrapper = ["setpriv", "--ruid=10001"].map(str::to_owned).into();
    site.refuses("`user: root`");
}

#[test]
fn an_empty_directory_becomes_an_ordinary_store() {
    let mut site = site();
    make_bucket(&start(&site).client, "plain");
    site.arguments.clear();
    must(&start(&site).client, &get("plain"));
}
