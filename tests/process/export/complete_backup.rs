//! Complete backups are listed, verified and exported without their store.

use std::os::unix::fs::PermissionsExt as _;

use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::give_credentials;

use cairn_tests::backups::with_key_copy;

use super::*;
use crate::minio::Minio;

fn backup(words: &[&str], target: &OsStr, dir: &Path) -> Command {
    let mut command = Command::new(binary::cairn());
    command.arg("backup").args(words).arg(target);
    give_credentials(command.arg("--dir").arg(dir));
    if words == ["create"] {
        with_key_copy(&mut command, dir);
    }
    command
}

fn stored_bytes(folder: &Path) -> u64 {
    let files = tree(folder).into_iter().filter(|path| path.is_file());
    files
        .flat_map(|path| path.metadata())
        .map(|found| found.len())
        .sum()
}

/// Compresses the bucket `plain`, and waits until its chunks have shrunk.
fn compress(server: &Server<'_>) {
    must_run(&mut server.admin(&["bucket", "compression", "plain", "on"]));
    eventually("the bucket is compressed", HANG_LIMIT, || {
        let said = must_run(&mut server.admin(&["bucket", "compression", "plain"]));
        if !said.contains("\t0 B compressed") && !said.contains("still looking") {
            Ok(())
        } else {
            Err(said)
        }
    });
}

#[test]
fn a_complete_backup_is_verified_and_exported_also_with_damage() {
    let mut site = Site::new(4);
    site.add_arguments(&["--sse-c-over-http"]);
    let (server, target) = (site.start(), site.home().join("backups"));
    let run = |words: &[&str]| backup(words, target.as_os_str(), &site.directories[0]);
    let mut objects = fill(&server);
    let mut put_text = |path: &str, line: &str| {
        let text = line.repeat(40_000).into_bytes();
        objects.insert(path.to_owned(), sha256_hex(&text));
        send(&server.client, s3::put(path, text), &[]);
    };
    put_text("plain/large text", "compressed after its backup\n");
    must_run(&mut run(&["create"]));
    put_text("plain/large news", "compressed before its backup\n");
    compress(&server);
    let before = stored_bytes(&target);
    must_run(&mut run(&["create"]));
    assert!(stored_bytes(&target) - before < 200_000);
    server.stop();

    let mode =
        |path: &PathBuf| fs::Permissions::from_mode(if path.is_dir() { 0o500 } else { 0o400 });
    let read_only = |path: &PathBuf| fs::set_permissions(path, mode(path)).unwrap();
    tree(&target).iter().for_each(read_only);
    assert_eq!(
        must_run(&mut run(&["list"])).matches("\tcomplete").count(),
        2
    );
    assert!(must_run(&mut run(&["verify"])).contains("is intact"));
    let (sources, key) = ([target.clone()], site.directories[0].join("master-key"));
    let key = ["--master-key-file", key.to_str().unwrap()];
    Exported::of(&sources, &key).must_have(&objects, always_fails);
    let first = Exported::of(
        &sources,
        &[key[0], key[1], "--backup", "1", "--bucket", "plain"],
    );
    assert!(
        first.sums.contains_key("plain/large text") && !first.sums.contains_key("plain/large news")
    );
    let refused = must_fail(&mut command(&sources, &site.home().join("files")));
    assert!(refused.contains("--master-key-file"), "{refused}");

    let writable =
        |path: &PathBuf| fs::set_permissions(path, fs::Permissions::from_mode(0o700)).unwrap();
    tree(&target).iter().for_each(writable);
    let packs = tree(&target.join("packs"))
        .into_iter()
        .filter(|path| path.is_file());
    let pack = packs.min_by_key(|path| stored_bytes(path)).unwrap();
    fs::write(&pack, vec![0; stored_bytes(&pack) as usize]).unwrap();
    fs::remove_file(target.join("cairn-target")).unwrap();
    let output = run(&["verify"]).output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(
        said.contains(&format!("damaged\t{}", pack.display())),
        "{said}"
    );
    assert!(
        !output.status.success() && said.contains("lost 1 chunk"),
        "{said}"
    );
    let is_lost = |name: &str| (name == "plain/large news").then_some("is damaged");
    Exported::of(&sources, &key).must_have(&objects, |name| is_lost(name).or(always_fails(name)));
}

#[test]
fn a_deleted_object_is_recovered_as_it_was_and_a_newer_object_is_kept() {
    let site = Site::new(1);
    let (server, target) = (site.start(), site.home().join("backups"));
    let run = |words: &[&str]| backup(words, target.as_os_str(), &site.directories[0]);
    let (client, mut objects) = (&server.client, Sums::new());
    make_bucket(client, "files");
    let headers = [
        ("content-type", "application/pdf"),
        ("x-amz-meta-owner", "7"),
        ("x-amz-tagging", "class=private"),
        (ENCRYPTION, "aws:kms"),
    ];
    put(client, &mut objects, "files/deleted", SHARDED, &headers);
    put(client, &mut objects, "files/changed", INLINE, &[]);
    let state = |path: &str| {
        let response = send(client, Call::new("GET", path), &[]);
        let names = [
            "content-type",
            "etag",
            "last-modified",
            "x-amz-meta-owner",
            "x-amz-tagging-count",
            ENCRYPTION,
        ];
        let headers = names.map(|name| format!("{:?}", response.header(name)));
        (headers, sha256_hex(&response.body))
    };
    let before = [state("files/deleted"), state("files/changed")];
    must_run(&mut run(&["create"]));
    send(client, Call::new("DELETE", "files/deleted"), &[]);
    put(client, &mut objects, "files/changed", INLINE, &[]);
    let changed = state("files/changed");

    assert!(must_run(run(&["ls"]).arg("s3://files")).contains("\t700000\tdeleted"));
    let planned = must_run(run(&["recover", "--dry-run"]).arg("s3://files"));
    assert!(
        planned.contains("create\tdeleted") && planned.contains("keep\tchanged"),
        "{planned}"
    );
    assert!(must_fail(run(&["recover"]).arg("s3://files/typo")).contains("has no objects"));
    must_run(run(&["recover"]).arg("s3://files"));
    assert_eq!(state("files/deleted"), before[0]);
    assert_eq!(state("files/changed"), changed);
    must_run(run(&["recover", "--overwrite"]).arg("s3://files/changed"));
    assert_eq!(state("files/changed"), before[1]);

    send(
        client,
        Call::new("DELETE", "files/deleted").query("tagging", ""),
        &[],
    );
    put(
        client,
        &mut objects,
        "files/changed",
        INLINE,
        &[(ENCRYPTION, "AES256")],
    );
    must_run(run(&["recover", "--overwrite"]).arg("s3://files"));
    assert_eq!(state("files/deleted"), before[0]);
    let (headers, sum) = state("files/changed");
    assert!(sum == before[1].1 && headers.concat().contains("AES256"));
}

#[test]
fn a_recovery_refuses_a_recreated_bucket_without_the_deny_statements() {
    let site = Site::new(1);
    let (server, target) = (site.start(), site.home().join("backups"));
    let run = |words: &[&str]| backup(words, target.as_os_str(), &site.directories[0]);
    let client = &server.client;
    let deny_reads = || {
        let policy = r#"{"Statement": [{"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject",
            "Resource": "arn:aws:s3:::files/private/*"}]}"#;
        let call = Call::new("PUT", "files").query("policy", "").body(policy);
        send(client, call, &[]);
    };
    make_bucket(client, "files");
    send(client, s3::put("files/key", b"text".to_vec()), &[]);
    deny_reads();
    must_run(&mut run(&["create"]));
    send(client, Call::new("DELETE", "files/key"), &[]);
    send(client, Call::new("DELETE", "files"), &[]);
    make_bucket(client, "files");
    let refused = must_fail(run(&["recover"]).arg("s3://files"));
    assert!(refused.contains("had Deny statements"), "{refused}");
    let unrelated = r#"{"Statement": [{"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteBucket",
        "Resource": "arn:aws:s3:::files"}]}"#;
    let call = Call::new("PUT", "files")
        .query("policy", "")
        .body(unrelated);
    send(client, call, &[]);
    assert!(must_fail(run(&["recover"]).arg("s3://files")).contains("had Deny statements"));
    // The bucket that the first recovery creates has the statements that the second one needs.
    for _ in 0..2 {
        must_run(run(&["recover", "--to", "copy"]).arg("s3://files"));
    }
    deny_reads();
    must_run(run(&["recover"]).arg("s3://files"));
    let recovered = send(client, Call::new("GET", "files/key"), &[]);
    assert_eq!(recovered.text(), "text");
}

#[test]
fn a_recovery_of_versions_heeds_markers_quotas_and_suspended_versioning() {
    let site = Site::new(1);
    let (server, target) = (site.start(), site.home().join("backups"));
    let run = |words: &[&str]| backup(words, target.as_os_str(), &site.directories[0]);
    let client = &server.client;
    let set_versioning = |bucket: &str, status: &str| {
        let body =
            format!("<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>");
        send(
            client,
            Call::new("PUT", bucket).query("versioning", "").body(body),
            &[],
        );
    };
    let versions = |bucket: &str| {
        let listing = send(client, Call::new("GET", bucket).query("versions", ""), &[]);
        listing.text().matches("<Version>").count()
    };
    for bucket in ["files", "copy", "small"] {
        make_bucket(client, bucket);
        if bucket == "copy" {
            send(client, s3::put("copy/key", b"null version".to_vec()), &[]);
        }
        set_versioning(bucket, "Enabled");
    }
    send(client, Call::new("DELETE", "copy/key"), &[]);
    for number in 0..60 {
        send(client, s3::put("files/key", vec![number; 9]), &[]);
    }
    must_run(&mut run(&["create"]));
    send(client, Call::new("DELETE", "files/key"), &[]);
    for _ in 0..2 {
        must_run(run(&["recover"]).arg("s3://files"));
        assert_eq!(versions("files"), 61);
    }

    must_run(&mut server.admin(&["bucket", "quota", "small", "--bytes", "100"]));
    let planned = must_fail(run(&["recover", "--dry-run", "--to", "small"]).arg("s3://files"));
    assert!(planned.contains("would fail for 49"), "{planned}");

    let output = std::thread::scope(|scope| {
        let job = scope.spawn(|| run(&["recover", "--to", "copy"]).arg("s3://files").output());
        while versions("copy") == 1 && !job.is_finished() {}
        set_versioning("copy", "Suspended");
        job.join().unwrap().unwrap()
    });
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    let count = versions("copy") - 1;
    assert!(said.contains(&format!(": {count} recovered")), "{said}");
    // The job can also finish first.
    let status = send_when_available(client, &Call::new("GET", "copy/key")).status;
    assert_eq!([output.status.success(), status == 200], [count == 60; 2]);
    set_versioning("copy", "Enabled");
    must_run(run(&["recover", "--to", "copy"]).arg("s3://files"));
    assert_eq!(versions("copy"), 61);
    let null = Call::new("GET", "copy/key").query("versionId", "null");
    assert_eq!(send(client, null, &[]).text(), "null version");
}

#[test]
fn a_backup_in_a_locked_bucket_of_minio_is_verified_and_exported() {
    let (site, home) = (Site::new(1), tempfile::tempdir().unwrap());
    let Some(minio) = Minio::start(home.path()) else {
        return;
    };
    minio.mc(&["mb", "--with-lock", "old/vault"]);
    minio.mc(&[
        "retention",
        "set",
        "--default",
        "compliance",
        "1d",
        "old/vault",
    ]);
    let (server, mut objects) = (site.start(), Sums::new());
    make_bucket(&server.client, "plain");
    put(&server.client, &mut objects, "plain/large", SHARDED, &[]);
    let url = format!("{}/vault/my store", minio.endpoint);
    let keys = [
        ("CAIRN_TARGET_ACCESS_KEY", "minioroot"),
        ("CAIRN_TARGET_SECRET_KEY", "minioroot-secret"),
    ];
    let run = |words: &[&str]| backup(words, url.as_ref(), &site.directories[0]);
    must_run(run(&["create"]).envs(keys));
    server.stop();
    assert!(must_run(run(&["verify"]).envs(keys)).contains("is intact"));
    let denied = must_fail(run(&["list"]).envs(keys).env(keys[1].0, "another secret"));
    assert!(
        denied.contains("403") && denied.contains(keys[1].0),
        "{denied}"
    );
    let folder = site.home().join("files");
    let mut export = command(&[url.into()], &folder);
    must_run(
        export
            .envs(keys)
            .arg("--master-key-file")
            .arg(site.directories[0].join("master-key")),
    );
    let exported = fs::read(folder.join("plain/large")).unwrap();
    assert_eq!(sha256_hex(&exported), objects["plain/large"]);
}
