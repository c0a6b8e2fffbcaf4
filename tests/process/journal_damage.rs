//! The journal of a stopped server is damaged. All acknowledged writes must exist, or the server must refuse to start and
//! name the command that continues. The crates sweep over all blocks; these tests show that the parts are connected.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::content::{Content, Piece};
use cairn_tests::oracle::{Answer, Observation, Oracle};
use cairn_tests::random::{self, Random};
use cairn_tests::s3::{self, make_bucket, must_put};
use cairn_tests::server::{Server, Site};
use cairn_tests::skip::long_run;
use cairn_tests::tools::must_run;
use cairn_tests::{binary, damage};

const BUCKET: &str = "judged";

#[test]
fn a_flipped_bit_is_refused_or_harmless() {
    let site = Site::new(1);
    let mut oracle = Oracle::default();
    write_and_kill(&site, &mut oracle);
    let disk = site.directories.first().expect("the directory exists");
    let blocks: Vec<(PathBuf, u64)> = damage::journal(disk)
        .into_iter()
        .flat_map(|file| {
            let blocks = damage::blocks_with_data(&file);
            blocks.into_iter().map(move |at| (file.clone(), at))
        })
        .collect();
    assert!(
        !blocks.is_empty(),
        "there is no journal in {}",
        disk.display()
    );
    let whole = site.home().join("whole");
    copy(disk, &whole);
    let mut random = Random::new(random::seed(0x10c4));
    let flips = if long_run() { 400 } else { 12 };
    let mut verdicts: BTreeMap<&str, u32> = BTreeMap::new();
    for _ in 0..flips {
        std::fs::remove_dir_all(disk).expect("the damaged copy can be deleted");
        copy(&whole, disk);
        let (file, at) = random.pick(&blocks);
        damage::flip_bit_in_block(file, *at, &mut random);
        let what = format!("after flipping a bit in {} at {at}", file.display());
        *verdicts
            .entry(judge(&site, &mut oracle.clone(), &what))
            .or_default() += 1;
    }
    assert!(
        site.printed().contains("the journal is damaged"),
        "the server has detected no damage: {verdicts:?}"
    );
}

fn zero_block(directory: &Path, block: u64) {
    let path = directory.join("metadata/journal/segment-000001");
    let file = std::fs::File::options().write(true).open(path);
    let written = file.and_then(|file| file.write_all_at(&[0; 512], block * 4_096));
    written.expect("the segment is writable");
}

/// Runs a command on a directory. Returns whether it succeeded, and its output.
fn run(words: &[&str], directories: &[PathBuf]) -> (bool, String) {
    let mut command = Command::new(binary::cairn());
    let output = command.args(words).args(directories).output();
    let output = output.expect("the program starts");
    let text = [output.stdout, output.stderr].concat();
    (
        output.status.success(),
        String::from_utf8_lossy(&text).into_owned(),
    )
}

fn doctor(site: &Site) -> String {
    let (_, said) = run(&["doctor", "--listen=127.0.0.1:0"], &site.directories);
    let line = said.lines().find(|line| line.contains(" metadata: "));
    line.unwrap_or_else(|| panic!("{said}")).to_owned()
}

fn put_and_stop(site: &Site, key: &str) {
    let server = site.start();
    drop(server.client.send(&Call::new("PUT", BUCKET)));
    must_put(&server.client, &format!("{BUCKET}/{key}"), &[7; 9_000]);
    server.stop();
}

fn must_have(site: &Site, keys: &[&str]) {
    let server = site.start();
    for key in keys {
        let seen = s3::observe(&server.client, &format!("{BUCKET}/{key}"));
        assert!(
            matches!(seen, Ok(Observation::Present { .. })),
            "{key}: {seen:.100?}"
        );
    }
    assert!(doctor(site).contains("a running process"));
    server.stop();
}

#[test]
fn damage_in_every_copy_loses_nothing() {
    let site = Site::new(2);
    put_and_stop(&site, "one");
    // Only the other copy can replace these blocks, because the store is lost too.
    zero_block(&site.directories[0], 4);
    zero_block(&site.directories[1], 6);
    std::fs::remove_dir_all(site.directories[0].join("metadata/gen-1")).expect("there is a store");
    must_have(&site, &["one"]);
    // Only the store can replace this one.
    site.directories
        .iter()
        .for_each(|directory| zero_block(directory, 5));
    assert!(doctor(&site).starts_with("warning"), "{}", doctor(&site));
    must_have(&site, &["one"]);
    assert!(doctor(&site).starts_with("ok"), "{}", doctor(&site));
}

#[test]
fn a_truncated_journal_is_salvaged_with_the_command_that_the_start_and_doctor_name() {
    let site = Site::new(2);
    put_and_stop(&site, "one");
    let first = &site.directories[..1];
    let (server, backup) = (site.start(), site.home().join("backup"));
    must_run(server.admin(&["backup"]).arg(&backup));
    server.stop();
    // The part of the history that the journal loses includes a restore.
    assert!(run(&["restore", "--generation", "7"], first).0);
    put_and_stop(&site, "two");
    for directory in &site.directories {
        let segment = directory.join("metadata/journal/segment-000001");
        let file = std::fs::File::options().write(true).open(segment);
        file.and_then(|file| file.set_len(5 * 4_096))
            .expect("the segment is writable");
    }
    let foreseen = doctor(&site);
    let (_, message) = foreseen
        .split_once(" metadata: ")
        .expect("it names its subject");
    assert!(
        message.contains(&format!("`cairn restore {}`", first[0].display())),
        "{message}"
    );
    site.refuses(message);
    site.refuses(message);
    let (is_done, said) = run(&["restore"], first);
    assert!(is_done && said.contains("may be missing"), "{said}");
    let kept = first[0].join("metadata-damaged-1/journal/segment-000001");
    assert_eq!(kept.metadata().expect("it is kept").len(), 5 * 4_096);
    must_have(&site, &["one", "two"]);
    let fences = std::fs::read_dir(first[0].join("shards")).expect("the folder exists");
    let fences: Vec<_> = fences.flatten().map(|file| file.file_name()).collect();
    assert!(
        fences.iter().any(|name| name == "fence-00009"),
        "{fences:?}"
    );

    // The disks would reject the writes of the generation after that of the backup.
    let (is_done, said) = run(&["restore", "--backup"], &[backup, first[0].clone()]);
    assert!(is_done, "{said}");
    put_and_stop(&site, "three");
    must_have(&site, &["one", "three"]);
}

/// Writes versions of a key. Returns their IDs.
fn write_versions(server: &Server<'_>, count: u8) -> BTreeSet<String> {
    let write = |number| {
        let put = s3::send_when_available(
            &server.client,
            &s3::put(&format!("{BUCKET}/key"), vec![number]),
        );
        put.header("x-amz-version-id")
            .expect("it has an ID")
            .to_owned()
    };
    (0..count).map(write).collect()
}

/// The positions of the changes of the bucket after a position.
fn positions(server: &Server<'_>, after: Option<&str>) -> Vec<String> {
    let mut call = Call::new("GET", "v1/changes").query("bucket", BUCKET);
    if let Some(after) = after {
        call = call.query("after", after);
    }
    let lines = s3::send_when_available(&server.client, &call).text();
    let position = |line: &str| {
        let change: serde_json::Value = serde_json::from_str(line).ok()?;
        // A line without a bucket only moves the position.
        change.get("bucket")?;
        Some(change.get("position")?.as_str()?.to_owned())
    };
    lines.lines().filter_map(position).collect()
}

#[test]
fn a_salvage_names_the_lost_keys_and_never_uses_their_ids_again() {
    let site = Site::new(1);
    let metadata = site.directories[0].join("metadata");
    let (store, older) = (metadata.join("gen-1"), site.home().join("older"));
    let server = site.start();
    make_bucket(&server.client, BUCKET);
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    let enable = s3::put(BUCKET, enabled.into()).query("versioning", "");
    assert_eq!(s3::send_when_available(&server.client, &enable).status, 200);
    write_versions(&server, 1);
    let kept = positions(&server, None);
    server.stop();
    copy(&store, &older);
    let segment = metadata.join("journal/segment-000001");
    let kept_blocks = damage::blocks_with_data(&segment).len() as u64;
    let server = site.start();
    let lost_ids = write_versions(&server, 40);
    let lost_positions = positions(&server, kept.last().map(String::as_str));
    assert_eq!(lost_positions.len(), 40);
    server.stop();
    // As after a crash, only the journal has these writes, and it loses the entries before them.
    std::fs::remove_dir_all(&store).unwrap();
    copy(&older, &store);
    (1..6).for_each(|block| zero_block(&site.directories[0], kept_blocks + block));
    let (is_done, said) = run(&["restore"], &site.directories);
    assert!(
        is_done && said.contains("in the bucket judged is among the lost ones: \"key\""),
        "{said}"
    );

    let server = site.start();
    assert_eq!(positions(&server, None), kept);
    assert!(write_versions(&server, 60).is_disjoint(&lost_ids));
    let new_positions = positions(&server, kept.last().map(String::as_str));
    assert_eq!(new_positions.len(), 60);
    assert!(
        new_positions
            .iter()
            .all(|position| !lost_positions.contains(position))
    );
}

/// Writes and deletes small and large objects, and kills the server.
fn write_and_kill(site: &Site, oracle: &mut Oracle) {
    let server = site.start();
    make_bucket(&server.client, BUCKET);
    for number in 0..60 {
        let key = format!("{:02}", number % 40);
        let path = format!("{BUCKET}/{key}");
        let piece = Piece {
            seed: number,
            length: if number % 7 == 0 { 9_000 } else { 300 },
        };
        let (call, state) = if number % 5 == 4 {
            (Call::new("DELETE", &path), None)
        } else {
            (s3::put(&path, piece.bytes()), Some(Content::Whole(piece)))
        };
        let answer = s3::answer(&server.client.send(&call));
        assert_eq!(answer, Answer::Acknowledged);
        oracle.record(&key, state, answer);
    }
    // A damaged last group looks like an incomplete write and may be dropped. The test therefore requires
    // nothing of its content.
    let piece = Piece {
        seed: 1,
        length: 10,
    };
    let last = s3::answer(
        &server
            .client
            .send(&s3::put(&format!("{BUCKET}/last"), piece.bytes())),
    );
    assert_eq!(last, Answer::Acknowledged);
    oracle.record("last", Some(Content::Whole(piece)), Answer::Unknown);
    server.kill_nine();
}

/// Returns `refused`, or `served` if all objects exist.
fn judge(site: &Site, oracle: &mut Oracle, what: &str) -> &'static str {
    let mut server = site.launch();
    loop {
        if let Some(status) = server.exited() {
            assert!(
                !status.success(),
                "{what}: a server that refuses to start must exit with an error"
            );
            return "refused";
        }
        if server.health("ready") == Some(200) {
            break;
        }
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    let keys: Vec<String> = oracle.keys().map(str::to_owned).collect();
    for key in keys {
        let seen = s3::observe(&server.client, &format!("{BUCKET}/{key}"));
        let seen = seen.unwrap_or_else(|why| panic!("{what}: {why}"));
        oracle
            .observe(&key, &seen)
            .unwrap_or_else(|broken| panic!("{what}: {broken}"));
    }
    let listing = s3::list_all(&server.client, BUCKET, 1_000).expect("the listing is valid");
    assert_eq!(oracle.judge_listing(&listing), [], "{what}");
    server.kill_nine();
    "served"
}

/// Copies a folder and keeps sparse files.
fn copy(from: &Path, to: &Path) {
    let mut command = Command::new("cp");
    command
        .args(["--archive", "--sparse=always"])
        .arg(from)
        .arg(to);
    assert!(
        command.status().expect("cp starts").success(),
        "cp {} failed",
        from.display()
    );
}
