//! `cairn admin rotate-master-key`: everything from before stays readable, and the old key opens nothing that comes later.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_compat_suite::sigv4::Credentials;
use cairn_keys::{MasterKey, open_encryption_key};
use cairn_tests::backups::{SavedStore, backup, with_key_copy};
use cairn_tests::binary;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put, put, send_when_available};
use cairn_tests::server::{Server, Site, free_port, without_settings};
use cairn_tests::sites::iam;
use cairn_tests::tools::{must_fail, must_run};
use serde_json::Value;

const METHOD: &str = "x-amz-server-side-encryption";
const KINDS: [(&str, &[(&str, &str)]); 3] = [
    ("s3", &[(METHOD, "AES256")]),
    (
        "kms",
        &[
            (METHOD, "aws:kms"),
            ("x-amz-server-side-encryption-aws-kms-key-id", "photos"),
        ],
    ),
    (
        "shared",
        &[
            (METHOD, "aws:kms"),
            ("x-amz-server-side-encryption-bucket-key-enabled", "true"),
        ],
    ),
];

fn line(byte: u8) -> String {
    format!("{}\n", hex::encode([byte; 32]))
}

fn key_file(site: &Site) -> PathBuf {
    site.home().join("master-keys")
}

fn supply(site: &Site, bytes: &[u8]) {
    let text: String = bytes.iter().copied().map(line).collect();
    std::fs::write(key_file(site), text).unwrap();
}

fn with_supplied_key(mut site: Site) -> Site {
    supply(&site, &[1]);
    let file = key_file(&site);
    site.add_arguments(&["--master-key-file", file.to_str().unwrap()]);
    site
}

fn generated_keys(site: &Site) -> String {
    std::fs::read_to_string(site.directories[0].join("master-key")).unwrap()
}

fn offline(words: &[&str]) -> Command {
    let mut command = Command::new(binary::cairn());
    without_settings(&mut command);
    command.args(words);
    command
}

fn rotate(server: &Server<'_>) -> Command {
    server.admin(&["rotate-master-key"])
}

fn rotate_generated(server: &Server<'_>, site: &Site) -> String {
    must_run(rotate(server).arg("--prepare"));
    must_run(with_key_copy(&mut rotate(server), &site.directories[0]))
}

/// Rotates with a copy that has these keys.
fn rotate_with_copy(server: &Server<'_>, bytes: &[u8]) -> Command {
    let copy = tempfile::tempdir().unwrap();
    let text: String = bytes.iter().copied().map(line).collect();
    std::fs::write(copy.path().join("master-key"), text).unwrap();
    let mut command = rotate(server);
    with_key_copy(&mut command, copy.path());
    command
}

fn begin(server: &Server<'_>) {
    server.wait_for_writes();
    make_bucket(&server.client, "data");
    must_run(&mut server.admin(&["kms-key", "create", "photos"]));
    write(server, "before");
}

fn keys_of(era: &str) -> Credentials {
    Credentials {
        access_key: format!("{era}-key"),
        secret_key: format!("{era}-secret"),
    }
}

fn content(era: &str) -> Vec<u8> {
    era.repeat(30_000).into()
}

/// Adds an account, and an object with each kind of encryption.
fn write(server: &Server<'_>, era: &str) {
    for (kind, headers) in KINDS {
        let call = put(&format!("data/{era}-{kind}"), content(era));
        let call = headers
            .iter()
            .fold(call, |call, (name, value)| call.header(name, value));
        let response = send_when_available(&server.client, &call);
        assert_eq!(response.status, 200, "{}", response.text());
    }
    let keys = keys_of(era);
    let options = [
        "--access-key",
        &keys.access_key,
        "--secret-key",
        &keys.secret_key,
    ];
    must_run(server.admin(&["user", "add", era]).args(options));
}

fn check(server: &Server<'_>, eras: &[&str]) {
    for era in eras {
        for (kind, _) in KINDS {
            let get = Call::new("GET", &format!("data/{era}-{kind}"));
            let response = send_when_available(&server.client, &get);
            assert!(
                response.body == content(era),
                "{era} {kind}: {}",
                response.status
            );
        }
        let mut list = Call::new("GET", "");
        list.credentials = Some(keys_of(era));
        assert_eq!(
            send_when_available(&server.client, &list).status,
            200,
            "{era}"
        );
    }
}

/// Returns a request with a new session token.
fn in_session(server: &Server<'_>) -> Call {
    let issue = iam::sts_call("GetSessionToken", &keys_of("before"));
    let issued = send_when_available(&server.client, &issue).text();
    let call = iam::with_session(Call::new("GET", ""), &issued).unwrap();
    assert_eq!(send_when_available(&server.client, &call).status, 200);
    call
}

fn assert_ended(server: &Server<'_>, session: &Call) {
    let refused = send_when_available(&server.client, session).text();
    assert!(refused.contains("InvalidToken"), "{refused}");
}

fn versions_of(server: &Server<'_>, id: &str) -> u64 {
    let shown = must_run(&mut server.admin(&["kms-key", "show", id, "--json"]));
    serde_json::from_str::<Value>(&shown).unwrap()["versions"]
        .as_u64()
        .unwrap()
}

/// Returns whether a master key decrypts a version of `aws/s3` in any file, which may be a journal or a table.
fn opens_version(path: &Path, key: &MasterKey, version: u32) -> bool {
    if let Ok(entries) = std::fs::read_dir(path) {
        let mut paths = entries.map(|entry| entry.unwrap().path());
        return paths.any(|path| !path.ends_with("shards") && opens_version(&path, key, version));
    }
    let bytes = std::fs::read(path).unwrap_or_default();
    // The field has the length 65, and its value begins with the version of its format.
    let mut fields = bytes
        .windows(66)
        .filter(|field| field[0] == 65 && field[1] == 1);
    fields.any(|field| open_encryption_key(key, "aws/s3", version, &field[1..]).is_ok())
}

#[test]
fn a_generated_key_is_rotated_after_the_proof_of_its_copy() {
    let mut site = Site::new(3);
    let log = site.home().join("audit");
    site.add_arguments(&["--audit-log", log.to_str().unwrap()]);
    let server = site.start();
    begin(&server);
    must_run(&mut server.admin(&["kms-key", "create", "idle"]));
    must_run(&mut server.admin(&["kms-key", "disable", "idle"]));
    let (session, old) = (in_session(&server), generated_keys(&site));
    let stale = site.home().join("stale");
    std::fs::create_dir(&stale).unwrap();
    std::fs::write(stale.join("master-key"), &old).unwrap();

    assert!(must_fail(&mut rotate(&server)).contains("--prepare"));
    must_run(rotate(&server).arg("--prepare"));
    must_run(rotate(&server).arg("--prepare"));
    assert!(must_fail(&mut rotate(&server)).contains("--key-copy COPY"));
    let refused = must_fail(with_key_copy(&mut rotate(&server), &stale));
    assert!(
        refused.contains("does not contain the new key"),
        "{refused}"
    );
    let original = site.directories[0].join("master-key");
    let refused = must_fail(rotate(&server).arg("--key-copy").arg(original));
    assert!(refused.contains("in a data directory"), "{refused}");
    assert_eq!(send_when_available(&server.client, &session).status, 200);

    let said = must_run(with_key_copy(&mut rotate(&server), &site.directories[0]));
    assert!(
        said.contains("key 2 is active") && said.contains("cairn root-keys"),
        "{said}"
    );
    assert_ended(&server, &session);
    assert_eq!(
        ["aws/s3", "photos", "idle"].map(|id| versions_of(&server, id)),
        [2, 2, 1]
    );
    must_run(&mut server.admin(&["kms-key", "enable", "idle"]));
    let call = put("data/idle", vec![1]).header(METHOD, "aws:kms");
    let call = call.header("x-amz-server-side-encryption-aws-kms-key-id", "idle");
    assert_eq!(send_when_available(&server.client, &call).status, 200);
    assert_eq!(versions_of(&server, "idle"), 2);
    write(&server, "after");
    in_session(&server);
    let refused = must_fail(with_key_copy(&mut rotate(&server), &site.directories[0]));
    for part in ["Key 2 is active", "may have activated key 2", "--help"] {
        assert!(refused.contains(part), "{refused}");
    }
    assert!(must_run(rotate(&server).arg("--help")).contains("cairn root-keys"));
    eventually("the rotation is audited", HANG_LIMIT, || {
        let text = std::fs::read_to_string(&log).unwrap_or_default();
        let is_logged =
            |line: &str| line.contains("RotateMasterKey") && line.contains("revoked-tokens");
        text.lines().any(is_logged).then_some(()).ok_or(text)
    });
    server.kill_nine();

    let keys = generated_keys(&site);
    assert!(keys.starts_with(&old) && keys.lines().count() == 2);
    let [old, new] = [old, keys].map(|text| MasterKey::parse(&text).unwrap().active());
    let opens = |key, version| opens_version(&site.directories[0], key, version);
    assert!(opens(&old, 1) && opens(&new, 2) && !opens(&old, 2));
    check(&site.start(), &["before", "after"]);
}

#[test]
fn a_supplied_key_is_rotated_without_a_restart() {
    let site = with_supplied_key(Site::new(1));
    let server = site.start();
    begin(&server);
    assert!(must_fail(&mut rotate(&server)).contains("has no new key"));
    supply(&site, &[2]);
    assert!(must_fail(&mut rotate(&server)).contains("lacks the current master key"));
    // A key that was checked and then withdrawn must not become active.
    supply(&site, &[1, 9]);
    must_run(rotate(&server).arg("--prepare"));
    supply(&site, &[1]);
    assert!(must_fail(&mut rotate(&server)).contains("has no new key"));
    // A line before the active key may be a leaked key of an earlier store.
    supply(&site, &[2, 1]);
    assert!(must_fail(&mut rotate(&server)).contains("has no new key"));
    supply(&site, &[1, 2]);
    assert!(must_fail(&mut rotate(&server)).contains("--key-copy COPY"));
    assert!(must_fail(&mut rotate_with_copy(&server, &[1])).contains("not contain the new key"));
    must_run(&mut rotate_with_copy(&server, &[1, 2]));
    write(&server, "after");
    check(&server, &["before", "after"]);
    server.stop();
    assert!(!site.directories[0].join("master-key").exists());

    supply(&site, &[1]);
    site.refuses("not the master key of this store");
    // The metadata has the predecessors.
    supply(&site, &[2]);
    let server = site.start();
    check(&server, &["before", "after"]);
    supply(&site, &[2, 3]);
    assert!(must_run(&mut rotate_with_copy(&server, &[3])).contains("key 3 is active"));
    server.stop();
    let to = site.home().join("export");
    let mut export = offline(&["export", "--master-key-file"]);
    must_run(
        export
            .arg(key_file(&site))
            .args(&site.directories)
            .arg("--to")
            .arg(&to),
    );
    for era in ["before", "after"] {
        assert!(std::fs::read(to.join(format!("data/{era}-kms"))).unwrap() == content(era));
    }
}

#[test]
fn the_generated_key_is_erased_once_all_its_lines_are_supplied_from_elsewhere() {
    let mut site = Site::new(2);
    let server = site.start();
    begin(&server);
    let first = generated_keys(&site);
    must_run(rotate(&server).arg("--prepare"));
    server.stop();
    let (all, plain) = (generated_keys(&site), site.arguments.clone());
    let copies = |site: &Site| {
        let dirs = site.directories.iter();
        dirs.filter(|dir| dir.join("master-key").exists()).count()
    };
    // A file in memory would not count as a copy, and the temporary directory can be in memory.
    let on_disk = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let (link, file) = (site.home().join("link"), on_disk.path().join("key"));
    std::os::unix::fs::symlink(site.directories[0].join("master-key"), &link).unwrap();
    for (named, keys, left) in [(&link, &all, 2), (&file, &first, 2), (&file, &all, 0)] {
        std::fs::write(&file, keys).unwrap();
        site.arguments.clone_from(&plain);
        site.add_arguments(&["--master-key-file", named.to_str().unwrap()]);
        let server = site.start();
        check(&server, &["before"]);
        assert_eq!(copies(&site), left);
        eventually("the status is current", HANG_LIMIT, || {
            let status = format!("{:?}", server.admin(&["cluster"]).output().unwrap());
            let warns = status.contains("has a key that is not supplied");
            let names_link = status.contains("is in a data directory");
            let is_right = warns == (*keys == first) && names_link == (*named == link);
            is_right.then_some(()).ok_or(status)
        });
        server.stop();
    }
    site.arguments = plain;
    site.refuses("the master key of this store is missing");
    assert_eq!(copies(&site), 0);
}

#[test]
fn a_key_outside_the_data_disks_needs_a_proven_copy_once_there_are_backups() {
    fn start<'s>(site: &'s mut Site, bytes: &[u8]) -> Server<'s> {
        let keys: String = bytes.iter().copied().map(line).collect();
        site.set_variables(&[&format!("CAIRN_MASTER_KEY={keys}")]);
        site.start()
    }
    let mut site = Site::new(1);
    let target = site.home().join("backup");
    let server = start(&mut site, &[1]);
    begin(&server);
    server.stop();
    let server = start(&mut site, &[1, 2]);
    server.wait_for_writes();
    must_run(&mut rotate(&server));
    must_run(backup(&server, "create").arg(target));
    server.stop();
    let server = start(&mut site, &[1, 2, 3]);
    server.wait_for_writes();
    assert!(must_fail(&mut rotate(&server)).contains("--key-copy COPY"));
    must_run(&mut rotate_with_copy(&server, &[1, 2, 3]));
}

#[test]
fn the_key_file_restores_every_backup_and_the_old_key_reads_no_new_backup() {
    let site = Site::new(1);
    let server = site.start();
    begin(&server);
    let saved = SavedStore::take(&site, &server);
    rotate_generated(&server, &site);
    write(&server, "after");
    // The proof for the rotation also counts for backups.
    must_run(backup(&server, "create").arg(&saved.target));
    must_run(backup(&server, "create").arg(site.home().join("second")));
    let newest = generated_keys(&site).lines().last().unwrap().to_owned();
    let partial = site.home().join("partial");
    std::fs::write(&partial, &newest).unwrap();
    let mut create = backup(&server, "create");
    must_run(create.arg(&saved.target).arg("--key-copy").arg(&partial));
    server.stop();

    let verify = || {
        let mut command = offline(&["backup", "verify", "--master-key-file"]);
        command.args([&saved.key, &saved.target]);
        command
    };
    assert!(must_fail(&mut verify()).contains("another master key"));
    std::fs::write(&saved.key, newest).unwrap();
    must_run(&mut verify());
    let refused = must_fail(verify().args(["--backup", "1"]));
    assert!(refused.contains("needs an earlier master key"), "{refused}");
    let empty = saved.new_site(1);
    let refused = must_fail(saved.restore(&empty).args(["--backup", "1"]));
    assert!(refused.contains("needs an earlier master key"), "{refused}");
    let written = std::fs::read_dir(&empty.directories[0]).map_or(0, Iterator::count);
    assert_eq!(written, 0);
    std::fs::write(&saved.key, generated_keys(&site)).unwrap();
    must_run(&mut verify());
    for (number, eras) in [("1", &["before"][..]), ("2", &["before", "after"])] {
        let restored = saved.new_site(1);
        let output = saved
            .restore(&restored)
            .args(["--backup", number])
            .output()
            .unwrap();
        let said = format!("{output:?}");
        assert!(output.status.success(), "{said}");
        assert_eq!(said.contains("active again"), number == "1", "{said}");
        check(&restored.start(), eras);
    }

    // The store returns to its first key, and the later key waits again.
    let mut in_place = offline(&["restore", "--backup-id", "1", "--backup"]);
    must_run(in_place.args([&saved.target, &site.directories[0]]));
    let server = site.start();
    check(&server, &["before"]);
    assert!(rotate_generated(&server, &site).contains("key 3 is active"));
    check(&server, &["before"]);
}

#[test]
fn a_log_keeps_its_key_and_the_next_log_gets_a_key_from_the_new_master_key() {
    let site = Site::new(1);
    let server = site.start();
    for bucket in ["data", "logs"] {
        let create = Call::new("PUT", bucket).header("x-amz-bucket-object-lock-enabled", "true");
        assert_eq!(send_when_available(&server.client, &create).status, 200);
    }
    let enable = || {
        server.admin(&[
            "receipts", "enable", "data", "--to", "logs", "--every", "1s",
        ])
    };
    let witness = || must_run(&mut server.admin(&["witness", "enable", "example.com/w"]));
    let prove = |name: &str, key: &str| {
        let file = site.home().join("receipt");
        let receipt = must_run(&mut server.receipt(&["get", "data", name]));
        std::fs::write(&file, receipt).unwrap();
        must_run(offline(&["verify", "--key", key.trim()]).arg(file));
    };
    let (key, witness_key) = (must_run(&mut enable()), witness());
    must_put(&server.client, "data/before", b"1");
    rotate_generated(&server, &site);
    must_put(&server.client, "data/after", b"2");
    prove("before", &key);
    prove("after", &key);
    let shown = must_run(&mut server.admin(&["witness", "show"]));
    assert!(shown.contains(witness_key.trim()), "{shown}");
    assert_ne!(witness(), witness_key);

    must_run(&mut server.admin(&["receipts", "disable", "data"]));
    let next = eventually("the next log begins", HANG_LIMIT, || {
        let output = enable().output().unwrap();
        let next = String::from_utf8_lossy(&output.stdout).into_owned();
        (output.status.success() && next != key)
            .then_some(next)
            .ok_or(format!("{output:?}"))
    });
    must_put(&server.client, "data/last", b"3");
    prove("last", &next);
    prove("before", &key);
}

#[test]
fn a_kill_at_any_step_loses_nothing() {
    let site = Site::new(2);
    let mut server = site.start();
    begin(&server);
    let mut eras = vec!["before".to_owned()];
    // The last delay ends between the switch of the key and the new versions of the KMS keys.
    for (is_prepared, delay_ms) in [(false, 25), (true, 25), (true, 50), (true, 1_000)] {
        let mut command = rotate(&server);
        if is_prepared {
            must_run(rotate(&server).arg("--prepare"));
            with_key_copy(&mut command, &site.directories[0]);
        } else {
            command.arg("--prepare");
        }
        let mut running = command
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        std::thread::sleep(Duration::from_millis(delay_ms));
        server.kill_nine();
        running.kill().unwrap();
        running.wait().unwrap();
        server = site.start();
        let era = format!("era{}", eras.len());
        write(&server, &era);
        eras.push(era);
        check(
            &server,
            &eras.iter().map(String::as_str).collect::<Vec<_>>(),
        );
    }
    let rotated = rotate_generated(&server, &site);
    let keys = generated_keys(&site);
    assert!(
        rotated.contains(&format!("key {} is active", keys.lines().count())),
        "{rotated}"
    );
}

fn peers() -> [Site; 3] {
    let addresses = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
    addresses.each_ref().map(|address| {
        let mut site = Site::new(2);
        let secret = site.home().join("secret");
        std::fs::write(&secret, "the secret that all peers of this cluster share").unwrap();
        site.add_arguments(&["--cluster-secret-file", secret.to_str().unwrap()]);
        site.add_arguments(&["--advertise", address, "--peers", &addresses.join(",")]);
        site
    })
}

fn start_all(sites: &[Site; 3]) -> [Server<'_>; 3] {
    let mut servers = sites.each_ref().map(Site::launch);
    servers.iter_mut().for_each(Server::wait_ready);
    servers[0].wait_for_members(3, 6);
    servers
}

/// Repeats a step until a voter that has just started can confirm its keys.
fn until_confirmed(mut step: impl FnMut() -> Command) {
    eventually("every voter confirms", HANG_LIMIT, || {
        let output = step().output().unwrap();
        output
            .status
            .success()
            .then_some(())
            .ok_or(format!("{output:?}"))
    });
}

#[test]
fn every_voter_of_a_cluster_stores_the_generated_key_first() {
    let sites = peers();
    let [first, second, third] = start_all(&sites);
    begin(&first);
    let session = in_session(&second);
    third.kill_nine();
    let refused = must_fail(rotate(&first).arg("--prepare"));
    assert!(refused.contains("has not confirmed"), "{refused}");
    assert_eq!(generated_keys(&sites[0]).lines().count(), 1);
    let third = sites[2].start();
    until_confirmed(|| first.admin(&["rotate-master-key", "--prepare"]));
    must_run(with_key_copy(&mut rotate(&third), &sites[1].directories[1]));
    for (number, server) in [&first, &second, &third].into_iter().enumerate() {
        assert_ended(server, &session);
        assert_eq!(generated_keys(&sites[number]), generated_keys(&sites[0]));
    }
    write(&first, "after");
    drop((first, second, third));
    for server in &start_all(&sites) {
        check(server, &["before", "after"]);
    }
}

#[test]
#[ignore = "long: every_voter_of_a_cluster_stores_the_generated_key_first and a_supplied_key_is_rotated_without_a_restart check the rules"]
fn every_voter_of_a_cluster_needs_the_same_supplied_key_first() {
    let sites = peers().map(with_supplied_key);
    let servers = start_all(&sites);
    begin(&servers[0]);
    supply(&sites[0], &[1, 2]);
    supply(&sites[1], &[1, 2]);
    assert!(must_fail(&mut rotate(&servers[0])).contains("has no new key"));
    supply(&sites[2], &[1, 3]);
    assert!(must_fail(&mut rotate(&servers[0])).contains("another new key"));
    supply(&sites[2], &[1, 2]);
    must_run(&mut rotate_with_copy(&servers[1], &[1, 2]));
    write(&servers[2], "after");
    drop(servers);
    for server in &start_all(&sites) {
        check(server, &["before", "after"]);
    }
}

fn two_sites() -> [Site; 2] {
    [(); 2].map(|()| {
        let mut site = Site::new(1);
        site.add_arguments(&["--sites"]);
        site.listen = Some(format!("127.0.0.1:{}", free_port()));
        site
    })
}

/// `west` gets no address, so only `west` can open connections.
fn join(east: &Server<'_>, west: &Server<'_>) {
    let token = must_run(&mut east.site(&["token", "--name", "east", "--address", &east.endpoint]));
    must_run(&mut west.site(&["join", token.trim(), "--name", "west", "--allow-access"]));
}

fn wait_for(server: &Server<'_>, call: &Call, status: u16) {
    eventually("the change arrives", HANG_LIMIT, || {
        let response = send_when_available(&server.client, call);
        (response.status == status)
            .then_some(())
            .ok_or(response.text())
    });
}

/// Writes at one site, and reads at the other site.
fn send(from: &Server<'_>, to: &Server<'_>, era: &str) {
    write(from, era);
    must_put(&from.client, &format!("data/{era}-end"), b"1");
    wait_for(to, &Call::new("GET", &format!("data/{era}-end")), 200);
    check(to, &[era]);
}

#[test]
fn sites_rotate_in_place_and_keep_exchanging_encrypted_objects() {
    let sites = two_sites();
    let [east, west] = sites.each_ref().map(Site::start);
    join(&east, &west);
    begin(&east);
    send(&east, &west, "joined");
    let session = in_session(&west);
    wait_for(&east, &session, 200);
    let said = rotate_generated(&east, &sites[0]);
    assert!(said.contains("new site key"), "{said}");
    // The old disk of `east` has the key with which `west` issued this token.
    wait_for(&west, &session, 400);
    assert_ended(&east, &session);
    send(&east, &west, "east");
    wait_for(&east, &in_session(&west), 200);

    let old = MasterKey::parse(&generated_keys(&sites[1])).unwrap();
    rotate_generated(&west, &sites[1]);
    must_run(&mut east.admin(&["kms-key", "rotate", "aws/s3"]));
    send(&east, &west, "later");
    send(&west, &east, "west");
    assert_eq!(versions_of(&west, "aws/s3"), 4);
    west.kill_nine();
    let new = MasterKey::parse(&generated_keys(&sites[1]))
        .unwrap()
        .active();
    let opens = |key| opens_version(&sites[1].directories[0], key, 4);
    assert!(opens(&new) && !opens(&old));
}

#[test]
fn an_offline_site_catches_up_with_a_rotation_after_a_kill() {
    let sites = two_sites();
    let [east, west] = sites.each_ref().map(Site::start);
    join(&east, &west);
    begin(&east);
    send(&east, &west, "joined");
    send(&west, &east, "answered");
    west.kill_nine();
    must_run(rotate(&east).arg("--prepare"));
    let refused = must_fail(with_key_copy(&mut rotate(&east), &sites[0].directories[0]));
    assert!(
        refused.contains("may still accept the old key: west"),
        "{refused}"
    );
    east.kill_nine();
    let [east, west] = sites.each_ref().map(Site::start);
    send(&east, &west, "east");
    send(&west, &east, "west");
}

#[test]
fn a_former_site_returns_with_a_new_key() {
    let sites = two_sites();
    let [east, west] = sites.each_ref().map(Site::start);
    // The gateway has derived its key before the store becomes a site.
    rotate_generated(&east, &sites[0]);
    join(&east, &west);
    begin(&east);
    wait_for(&west, &Call::new("GET", "data/before-shared"), 200);
    until_confirmed(|| west.site(&["leave"]));
    rotate_generated(&west, &sites[1]);
    write(&west, "after");
    join(&east, &west);
    wait_for(&east, &Call::new("GET", "data/after-shared"), 200);
    send(&east, &west, "last");
    check(&east, &["before", "after"]);
    check(&west, &["before", "after"]);
}
