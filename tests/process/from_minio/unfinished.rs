//! The other features while an object is still only on MinIO's volume.

use std::process::Command;

use cairn_compat_suite::checksums::content_md5;
use cairn_compat_suite::{Call, Signing};
use cairn_tests::backups::with_key_copy;
use cairn_tests::binary;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{must_fail, must_run, must_run_and_say};

use super::{admin, flip, get, put_in_parts, status, wait_for_job, wait_for_status};
use crate::import_minio::must;
use crate::minio::Minio;

/// The keys of the stores in `tests/released`.
const KEYS: (&str, &str) = ("released", "released-secret-key");

fn site() -> Site {
    let mut site = super::site();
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

/// Starts a takeover, and pauses its job before `plain/pending` is copied.
fn paused(site: &Site) -> Option<Server<'_>> {
    let minio = Minio::start_with(site.home(), &[])?;
    make_bucket(&minio.client, "plain");
    for path in ["plain/copied", "plain/replaced", "plain/deleted"] {
        must_put(&minio.client, path, b"old");
    }
    must_put(&minio.client, "plain/pending", &vec![7; 200_000]);
    minio.mc(&[
        "ilm",
        "rule",
        "add",
        "old/plain",
        "--prefix=logs/",
        "--expire-days=300",
    ]);
    drop(minio);
    // The damage keeps the job from copying this object.
    let pending = site.home().join("data/plain/pending");
    flip(&pending, "part.1");
    let server = start(site);
    wait_for_job(site, "plain", "resting");
    must_run(&mut admin(site, "job pause minio-plain"));
    wait_for_job(site, "plain", "paused");
    flip(&pending, "part.1");
    Some(server)
}

fn cairn(site: &Site, line: &str) -> Command {
    let mut command = Command::new(binary::cairn());
    command.current_dir(site.home()).args(line.split(' '));
    command
}

#[test]
fn nothing_takes_the_copied_objects_for_the_whole_bucket() {
    let site = site();
    let Some(server) = paused(&site) else {
        return;
    };
    let jobs = [
        "delete s3://plain/p",
        "copy s3://plain/p s3://plain/q",
        "move s3://plain/p s3://plain/q",
        "verify s3://plain --versions all",
    ];
    let submit = |job: &str| admin(&site, &format!("job submit {job}"));
    for job in jobs {
        let said = must_fail(&mut submit(job));
        assert!(
            said.contains("Wait for the job minio-plain"),
            "{job}: {said}"
        );
    }
    let past = get("plain").header("x-cairn-as-of", "2020-01-01T00:00:00Z");
    assert_eq!(status(&server.client, &past), 409);
    let target = site.home().join("backup").display().to_string();
    let mut create = cairn(&site, &format!("backup create {target} --dir data"));
    let said = must_fail(with_key_copy(&mut create, &site.home().join("data/.cairn")));
    assert!(said.contains("were being imported"), "{said}");
    for line in [
        "admin cluster --dir data".to_owned(),
        format!("backup verify {target} --dir data/.cairn"),
        format!(
            "backup restore {target} restored --master-key-file data/.cairn/master-key --keep-free 0"
        ),
    ] {
        let said = must_run_and_say(&mut cairn(&site, &line));
        assert!(said.contains("were being imported"), "{line}: {said}");
    }
    server.stop();
    let said = must_fail(&mut cairn(&site, "export data/.cairn --to files"));
    assert!(said.contains("the import of plain is unfinished"), "{said}");
    assert!(site.home().join("files/plain/copied").exists());

    let _server = start(&site);
    must_run(&mut admin(&site, "job cancel minio-plain --force"));
    must_run(&mut submit(jobs[0]));
}

#[test]
fn vanished_files_are_reported_and_removed_rules_stay_removed() {
    let site = site();
    let Some(server) = paused(&site) else {
        return;
    };
    let rules = |method| Call::new(method, "plain").query("lifecycle", "");
    assert!(must(&server.client, &rules("GET")).text().contains("logs/"));
    must(&server.client, &rules("DELETE"));
    let bucket = site.home().join("data/plain");
    std::fs::remove_dir_all(bucket.join("pending")).unwrap();
    must_run(&mut admin(&site, "job resume minio-plain"));
    wait_for_job(&site, "plain", "done");
    must_fail(&mut admin(
        &site,
        "import --from minio-volume --bucket plain --live --wait",
    ));
    assert_eq!(status(&server.client, &rules("GET")), 404);
    let compare = || {
        must_fail(&mut admin(
            &site,
            "import --from minio-volume --all --compare",
        ))
    };
    for said in [
        must_run(&mut admin(&site, "job show minio-plain --failures")),
        compare(),
    ] {
        assert!(said.contains("1 of 4 keys have vanished"), "{said}");
    }
    std::fs::remove_dir_all(bucket).unwrap();
    let said = compare();
    assert!(said.contains("no such bucket"), "{said}");
}

#[test]
fn an_object_is_read_although_there_is_no_space_to_copy_it() {
    let site = site();
    let Some(server) = paused(&site) else {
        return;
    };
    must_run(&mut admin(&site, "bucket quota plain --bytes 100"));
    assert!(must(&server.client, &get("plain/pending")).body == vec![7; 200_000]);
}

/// With an absolute path in `CAIRN_ARCHIVE`, this test packs the volume into that file.
#[test]
#[ignore = "long: makes the archive for released::takeover"]
fn a_volume_is_left_for_later_releases() {
    let site = site();
    let Some(server) = paused(&site) else {
        return;
    };
    must_put(&server.client, "plain/replaced", b"new");
    must(&server.client, &Call::new("DELETE", "plain/deleted"));
    assert_eq!(status(&server.client, &get("plain/deleted")), 404);
    server.kill_nine();
    if let Some(archive) = std::env::var_os("CAIRN_ARCHIVE") {
        // This file and `pool.bin` have the path of the temporary folder.
        std::fs::write(site.home().join("data/.cairn/cairn-directories"), "").unwrap();
        let mut tar = Command::new("tar");
        tar.arg("-czSf").arg(archive).arg("-C").arg(site.home());
        must_run(tar.args(["--exclude=pool.bin", "data"]));
    }
}

#[test]
fn a_removed_bucket_comes_back_with_its_default_retention_from_the_start() {
    let site = site();
    let Some(minio) = Minio::start_with(site.home(), &[]) else {
        return;
    };
    minio.mc(&["mb", "--with-lock", "old/locked"]);
    let paths = ["locked/damaged", "locked/intact"];
    must_put(&minio.client, paths[0], &vec![7; 200_000]);
    put_in_parts(&minio.client, paths[1], &[5 << 20, 1]);
    minio.mc(&[
        "retention",
        "set",
        "--default",
        "governance",
        "7d",
        "old/locked",
    ]);
    drop(minio);
    let server = start(&site);
    let client = &server.client;
    let delete_versions = || {
        for path in paths {
            let read = must(client, &get(path));
            let version = read.header("x-amz-version-id").unwrap();
            must(
                client,
                &Call::new("DELETE", path).query("versionId", version),
            );
        }
    };
    wait_for_job(&site, "locked", "done");
    delete_versions();
    let import = "import --from minio-volume --bucket locked --restore-deleted";
    let lock = |method| Call::new(method, "locked").query("object-lock", "");
    for bucket in ["emptied", "removed"] {
        must_run(&mut admin(&site, &format!("{import} --prefix i")));
        must_run(&mut admin(&site, import));
        assert!(
            must(client, &lock("GET")).text().contains("<Days>7</Days>"),
            "{bucket}"
        );
        delete_versions();
        must(client, &Call::new("DELETE", "locked"));
    }

    let object = site.home().join("data/locked/damaged");
    flip(&object, "part.1");
    let submitted = must_run(&mut admin(&site, &format!("{import} --no-wait")));
    let (job, _bucket) = submitted.split_once('\t').unwrap();
    wait_for_status(&site, job, "resting");
    assert!(must(client, &lock("GET")).text().contains("<Days>7</Days>"));
    flip(&object, "part.1");
    must_run(&mut admin(&site, &format!("job cancel {job} --force")));
    must_run(&mut admin(
        &site,
        "import --from minio-volume --bucket locked --live --wait",
    ));
    let compare = || admin(&site, "import --from minio-volume --all --compare");
    must_run(&mut compare());

    let bare = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>";
    let md5 = content_md5(bare.as_bytes());
    must(client, &lock("PUT").header("content-md5", &md5).body(bare));
    assert!(must_fail(&mut compare()).contains("default retention is not the same"));
    // The default retention has not locked the imported versions.
    delete_versions();
}

#[test]
fn every_takeover_lists_rejected_lifecycle_rules() {
    let site = site();
    let Some(minio) = Minio::start_with(site.home(), &[]) else {
        return;
    };
    minio.mc(&["mb", "--with-versioning", "old/rules"]);
    minio.mc(&[
        "ilm",
        "rule",
        "add",
        "old/rules",
        "--expire-days=9",
        "--expire-all-object-versions",
    ]);
    drop(minio);
    let server = start(&site);
    wait_for_job(&site, "rules", "done");
    let first = must_run(&mut admin(&site, "job show minio-rules --failures"));
    assert!(first.contains("lifecycle"), "{first}");
    must(&server.client, &Call::new("DELETE", "rules"));
    let submitted = must_run(&mut admin(
        &site,
        "import --from minio-volume --bucket rules --no-wait",
    ));
    let (job, _bucket) = submitted.split_once('\t').unwrap();
    wait_for_status(&site, job, "done");
    assert_eq!(
        must_run(&mut admin(&site, &format!("job show {job} --failures"))),
        first
    );
}

#[test]
fn an_emptied_volume_is_ignored_and_an_unfinished_import_shows_in_the_health() {
    let site = site();
    let Some(server) = paused(&site) else {
        return;
    };
    server.stop();
    for folder in ["data/plain", "data/.minio.sys/tmp"] {
        std::fs::remove_dir_all(site.home().join(folder)).unwrap();
    }
    let server = start(&site);
    let wait_for_health = |wanted: &str| {
        eventually(wanted, HANG_LIMIT, || {
            let health = server
                .client
                .send(&get("health").signing(Signing::None))
                .unwrap()
                .text();
            if health.contains(wanted) {
                Ok(())
            } else {
                Err(health)
            }
        })
    };
    wait_for_health(r#""status":"degraded""#);
    must_run(&mut admin(&site, "job cancel minio-plain --force"));
    must_run(&mut admin(&site, "omission accept --all"));
    wait_for_health(r#""status":"ok""#);
}

#[test]
fn a_restart_imports_the_skipped_keys_and_no_deleted_key() {
    let mut site = site();
    let Some(minio) = Minio::start_with(site.home(), &[]) else {
        return;
    };
    let (root, root_secret) = crate::minio::KEYS;
    minio.mc(&[
        "admin",
        "accesskey",
        "create",
        "old",
        root,
        "--access-key=of-root",
        "--secret-key=of-root-secret",
    ]);
    minio.mc(&[
        "admin",
        "config",
        "set",
        "old",
        "api",
        "cors_allow_origin=https://app.example",
    ]);
    drop(minio);
    let key_status = |server: &Server<'_>| {
        status(
            &server.client.with_credentials("of-root", "of-root-secret"),
            &get(""),
        )
    };
    // With another name for the root user, the owner of the key is unknown.
    assert_eq!(key_status(&site.start()), 403);
    site.set_variables(&[
        &format!("MINIO_ROOT_USER={root}"),
        &format!("MINIO_ROOT_PASSWORD={root_secret}"),
    ]);
    let server = site.start();
    assert_eq!(key_status(&server), 200);
    assert_eq!(
        must_run(&mut admin(&site, "cors show")).trim(),
        "https://app.example"
    );
    must_run(&mut admin(&site, "user remove of-root --account root"));
    server.stop();
    assert_eq!(key_status(&site.start()), 403);
}
