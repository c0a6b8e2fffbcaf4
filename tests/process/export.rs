//! `cairn export` gives the objects of a stopped store, whatever has happened to the store, and never changes it.

mod complete_backup;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::io::Read as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::UNIX_EPOCH;

use cairn_compat_suite::checksums::{base64, content_md5, sha256_hex};
use cairn_compat_suite::{Call, Client, xml};
use cairn_tests::content::Piece;
use cairn_tests::s3::{self, completion, make_bucket, send_when_available, upload_id};
use cairn_tests::server::{Server, Site};
use cairn_tests::small_disk::SmallDisk;
use cairn_tests::tools::{must_fail, must_run};
use cairn_tests::{binary, damage, skip};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

const OWN_FOLDER: &str = "_cairn-export";
const ENCRYPTION: &str = "x-amz-server-side-encryption";
const INLINE: usize = 100;
const SHARDED: usize = 700_000;

/// The SHA-256 of objects, by `BUCKET/KEY`.
type Sums = BTreeMap<String, String>;

/// `path` and everything below it.
fn tree(path: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).into_iter().flatten();
    let below = entries.flat_map(|entry| tree(&entry.expect("the folder is readable").path()));
    let mut all: Vec<PathBuf> = below.chain([path.to_owned()]).collect();
    all.sort();
    all
}

/// Everything about the files below `sources` but the time of their last read.
fn fingerprints(sources: &[PathBuf]) -> Vec<String> {
    let fingerprint = |path: PathBuf| {
        let found = path.metadata().ok()?;
        let mut sum = Sha256::new();
        if found.is_file() {
            let mut file = fs::File::open(&path).expect("the file is readable");
            let (mut block, zeros) = (vec![0_u8; 1 << 16], vec![0; 1 << 16]);
            while let len @ 1.. = file.read(&mut block).expect("the file is readable") {
                // Journals and segments are mostly zeros.
                sum.update(block.split_at(if block == zeros { 1 } else { len }).0);
            }
        }
        let changed = (found.ctime(), found.ctime_nsec());
        let (links, sum) = (found.nlink(), hex::encode(sum.finalize()));
        Some(format!("{path:?} {links} {changed:?} {sum}"))
    };
    let paths = sources.iter().flat_map(|source| tree(source));
    paths.filter_map(fingerprint).collect()
}

fn command(sources: &[PathBuf], folder: &Path) -> Command {
    let mut command = Command::new(binary::cairn());
    command.arg("export").args(sources).arg("--to").arg(folder);
    command
}

/// The result of an export.
#[derive(Debug)]
pub(crate) struct Exported {
    /// The objects, also those that the list gives under another name.
    pub(crate) sums: Sums,
    /// The problem and its reason, by `BUCKET/KEY`. That of the metadata is under `/`.
    problems: BTreeMap<String, String>,
    said: String,
}

impl Exported {
    /// Exports into a new folder.
    pub(crate) fn of(sources: &[PathBuf], options: &[&str]) -> Self {
        let home = tempfile::tempdir().expect("the folder is created");
        let exported = Self::into_folder(sources, &home.path().join("files"), options);
        let beside = fs::read_dir(home.path()).expect("the folder is readable");
        assert_eq!(beside.count(), 1);
        exported
    }

    fn into_folder(sources: &[PathBuf], folder: &Path, options: &[&str]) -> Self {
        let before = fingerprints(sources);
        let output = command(sources, folder).args(options).output();
        let output = output.expect("the program starts");
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(fingerprints(sources), before, "{said}");
        assert!(!said.contains('\x1b'), "{said}");
        let (mut sums, mut lists) = (Sums::new(), String::new());
        for path in tree(folder).into_iter().filter(|path| path.is_file()) {
            let bytes = fs::read(&path).expect("the file is readable");
            let name = path.strip_prefix(folder).expect("it is in the folder");
            if name.parent() == Some(Path::new(OWN_FOLDER)) {
                lists = String::from_utf8(bytes).expect("the list is text");
            } else {
                sums.insert(name.to_string_lossy().into_owned(), sha256_hex(&bytes));
            }
        }
        let mut problems = BTreeMap::new();
        for line in lists.lines() {
            let line: Value = serde_json::from_str(line).expect("the line is JSON");
            let field = |name: &str| line.get(name).and_then(Value::as_str).unwrap_or_default();
            let object = format!("{}/{}", field("bucket"), field("key"));
            if let Some(sum) = sums.remove(field("file")) {
                sums.insert(object.clone(), sum);
            }
            problems.insert(object, format!("{}: {}", field("problem"), field("reason")));
        }
        assert_eq!(output.status.success(), problems.is_empty(), "{said}");
        Self {
            sums,
            problems,
            said,
        }
    }

    /// Checks that each object has its bytes, or else is listed as failed for the reason that `failure` gives.
    fn must_have(&self, objects: &Sums, failure: impl Fn(&str) -> Option<&'static str>) {
        let mut expected = objects.clone();
        for name in objects.keys() {
            if let Some(why) = failure(name) {
                let problem = self.problems.get(name).map_or("", String::as_str);
                let is_listed = problem.starts_with("failed") && problem.contains(why);
                assert!(is_listed, "{name}: {}", self.said);
                expected.remove(name);
            }
        }
        assert_eq!(self.sums, expected, "{}", self.said);
    }
}

type Headers<'a> = &'a [(&'a str, &'a str)];

fn send(client: &Client, call: Call, headers: Headers<'_>) -> cairn_compat_suite::Response {
    let with_header = |call: Call, (name, value): &(&str, &str)| call.header(name, value);
    let response = send_when_available(client, &headers.iter().fold(call, with_header));
    assert!(response.status < 300, "{}", response.text());
    response
}

fn put(client: &Client, objects: &mut Sums, path: &str, length: usize, headers: Headers<'_>) {
    let seed = objects.len() as u64;
    let bytes = Piece { seed, length }.bytes();
    objects.insert(path.to_owned(), sha256_hex(&bytes));
    send(client, s3::put(path, bytes), headers);
}

fn put_parts(client: &Client, objects: &mut Sums, path: &str) {
    let begin = Call::new("POST", path).query("uploads", "");
    let id = upload_id(&send(client, begin, &[(ENCRYPTION, "AES256")]));
    let id = id.expect("the upload has an id");
    let parts = [5 << 20, INLINE].map(|length| Piece { seed: 99, length }.bytes());
    let etags = (1..).zip(&parts).map(|(number, part): (u32, _)| {
        let call = s3::put(path, part.clone()).query("uploadId", &id);
        let response = send(client, call.query("partNumber", &number.to_string()), &[]);
        response.header("etag").unwrap_or_default().to_owned()
    });
    let complete = Call::new("POST", path).query("uploadId", &id);
    let body = completion(&etags.collect::<Vec<_>>());
    send(client, complete.body(body), &[]);
    objects.insert(path.to_owned(), sha256_hex(&parts.concat()));
}

/// Writes each kind of object. Those with shards have `large` in their keys.
fn fill(server: &Server<'_>) -> Sums {
    let (client, mut objects) = (&server.client, Sums::new());
    for bucket in ["plain", "secret", "names", "versions"] {
        make_bucket(client, bucket);
    }
    must_run(&mut server.admin(&["key", "create", "own"]));
    let (key, md5) = (base64(&[7; 32]), content_md5(&[7; 32]));
    let customer = [
        ("x-amz-server-side-encryption-customer-algorithm", "AES256"),
        ("x-amz-server-side-encryption-customer-key", &key),
        ("x-amz-server-side-encryption-customer-key-md5", &md5),
    ];
    let kms = [
        (ENCRYPTION, "aws:kms"),
        ("x-amz-server-side-encryption-aws-kms-key-id", "own"),
    ];
    for (path, length, headers) in [
        ("plain/empty", 0, &[][..]),
        ("plain/2026/small", INLINE, &[]),
        ("plain/2026/large", SHARDED, &[]),
        ("plain/large copies ü", 5_000, &[]),
        ("secret/s3", INLINE, &[(ENCRYPTION, "AES256")]),
        ("secret/large-kms", SHARDED, &kms),
        ("secret/customer", INLINE, &customer),
        ("names/a", INLINE, &[]),
        ("names/a/b", INLINE, &[]),
        ("names/../../escaped", INLINE, &[]),
        ("names/red\x1b[31m", INLINE, &[]),
    ] {
        put(client, &mut objects, path, length, headers);
    }
    put_parts(client, &mut objects, "secret/large-parts");
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    let versioning = Call::new("PUT", "versions").query("versioning", "");
    send(client, versioning.body(enabled), &[]);
    for key in ["replaced", "deleted", "replaced"] {
        put(
            client,
            &mut objects,
            &format!("versions/{key}"),
            INLINE,
            &[],
        );
    }
    send(client, Call::new("DELETE", "versions/deleted"), &[]);
    objects.remove("versions/deleted");
    objects
}

fn always_fails(name: &str) -> Option<&'static str> {
    (name == "secret/customer").then_some("SSE-C")
}

/// Overwrites the beginning of each file below `folder` whose name is selected.
fn spoil(folder: &Path, is_selected: impl Fn(&OsStr) -> bool) {
    let selected = |path: &PathBuf| path.is_file() && path.file_name().is_some_and(&is_selected);
    for path in tree(folder).into_iter().filter(selected) {
        let file = fs::OpenOptions::new().write(true).open(path);
        let written = file.and_then(|file| file.write_all_at(&[0x55; 512], 0));
        written.expect("the file is writable");
    }
}

/// The time that the listing of its bucket shows for the first object.
fn listed_time(client: &Client, bucket: &str) -> String {
    let listing = send(client, Call::new("GET", bucket), &[]).text();
    let listing = xml::parse(&listing).expect("the listing is valid");
    let times = listing.texts("Contents/LastModified");
    times.first().expect("there is an object").to_string()
}

fn must_have_time(file: &Path, time: &str) {
    let modified = file.metadata();
    let modified = modified
        .and_then(|file| file.modified())
        .expect("the file exists");
    let second = modified
        .duration_since(UNIX_EPOCH)
        .expect("it is recent")
        .as_secs();
    let of_day = format!(
        "T{:02}:{:02}:{:02}",
        second / 3_600 % 24,
        second / 60 % 60,
        second % 60
    );
    assert!(time.contains(&of_day), "{time} {of_day}");
}

#[test]
fn a_store_is_exported_in_every_state() {
    let mut site = Site::new(4);
    site.add_arguments(&["--sse-c-over-http"]);
    let (dirs, home) = (&site.directories, site.home());
    let server = site.start();
    let mut objects = fill(&server);
    let backups = [home.join("full"), home.join("incremental")];
    must_run(server.admin(&["backup"]).arg(&backups[0]));
    must_run(server.admin(&["backup", "--incremental"]).arg(&backups[1]));
    let backed_up = objects.clone();
    let (folder, time) = (home.join("files"), listed_time(&server.client, "plain"));
    let refused = must_fail(&mut command(dirs, &folder));
    assert!(
        refused.contains("a running process") && !folder.exists(),
        "{refused}"
    );
    put(
        &server.client,
        &mut objects,
        "plain/large-last",
        SHARDED,
        &[],
    );
    server.kill_nine();

    let first = Exported::into_folder(dirs, &folder, &[]);
    first.must_have(&objects, always_fails);
    let listed = [
        "names/../../escaped",
        "names/a",
        "names/red\x1b[31m",
        "secret/customer",
    ];
    assert!(first.problems.keys().eq(listed), "{}", first.said);
    must_have_time(&folder.join("plain/2026/large"), &time);
    fs::remove_file(folder.join("plain/large-last")).expect("the file exists");
    let resumed = Exported::into_folder(dirs, &folder, &[]);
    resumed.must_have(&objects, always_fails);
    let kept = format!("{} already in the folder", objects.len() - 2);
    assert!(resumed.said.contains(&kept), "{}", resumed.said);

    let part = Exported::of(dirs, &["--bucket", "plain", "--prefix", "2026/"]);
    assert!(
        part.sums
            .keys()
            .eq(["plain/2026/large", "plain/2026/small"])
    );
    let without_shards =
        |name: &str| always_fails(name).or(name.contains("large").then_some("lost"));
    // This one has a copy of the journal, but no tables.
    let two = [dirs[3].clone(), home.join("not-mounted"), dirs[1].clone()];
    Exported::of(&two, &[]).must_have(&objects, always_fails);
    for backup in &backups {
        let sources = [&dirs[2..], std::slice::from_ref(backup)].concat();
        Exported::of(&sources, &[]).must_have(&backed_up, always_fails);
    }
    let key = dirs[0].join("master-key");
    let key = [
        "--master-key-file",
        key.to_str().expect("the path is UTF-8"),
    ];
    Exported::of(&backups[..1], &key).must_have(&backed_up, without_shards);

    must_stop_at_a_full_disk(dirs, home);
    must_survive_damage(&site, &objects);
}

fn must_stop_at_a_full_disk(dirs: &[PathBuf], home: &Path) {
    let disk = match SmallDisk::mount(&home.join("small"), 4) {
        Ok(disk) => disk,
        Err(why) => return skip::machine(&why),
    };
    let refused = must_fail(&mut command(dirs, disk.path()));
    assert!(refused.contains("No space left"), "{refused}");
    assert!(!disk.path().join("secret/large-parts").exists());
    assert!(!disk.path().join(OWN_FOLDER).join("temporary").exists());
}

/// Each step adds to the damage of the steps before it.
fn must_survive_damage(site: &Site, objects: &Sums) {
    // After a clean stop, the tables have all changes and the indexes cover all segments.
    site.start().stop();
    let dirs: &[PathBuf; 2] = site.directories.first_chunk().expect("there are four");
    let [first, second] = dirs;
    let any = |_: &OsStr| true;
    spoil(&first.join("metadata/journal"), any);
    spoil(&second.join("index"), any);
    spoil(&second.join("shards"), |name| name == "identity");
    let exported = Exported::of(dirs, &[]);
    exported.must_have(objects, always_fails);
    assert!(!exported.problems.contains_key("/"), "{}", exported.said);

    for dir in dirs {
        fs::remove_file(dir.join("master-key")).expect("the key exists");
    }
    for file in dirs.iter().flat_map(|dir| damage::journal(dir)) {
        fs::remove_file(file).expect("the file exists");
    }
    let without_key =
        |name: &str| always_fails(name).or(name.starts_with("secret/").then_some("master key"));
    let exported = Exported::of(dirs, &[]);
    exported.must_have(objects, without_key);
    assert!(
        exported.problems.contains_key("/") && exported.said.contains("may be missing"),
        "{}",
        exported.said
    );
}

#[test]
fn damaged_tables_are_rebuilt_outside_of_the_store() {
    let mut site = Site::new(1);
    let fast = site.home().join("fast");
    site.add_arguments(&["--metadata-dir", fast.to_str().expect("the path is UTF-8")]);
    let server = site.start();
    let mut objects = Sums::new();
    make_bucket(&server.client, "plain");
    put(&server.client, &mut objects, "plain/small", INLINE, &[]);
    put(&server.client, &mut objects, "plain/large", SHARDED, &[]);
    server.stop();
    // Tables have numbers as their names.
    spoil(&fast.join("metadata"), |name| {
        name.to_string_lossy().parse::<u64>().is_ok()
    });
    fs::remove_dir_all(site.directories[0].join("metadata")).expect("the copy exists");
    let exported = Exported::of(&[site.directories[0].clone(), fast], &[]);
    exported.must_have(&objects, |_| None);
    assert!(exported.problems.is_empty(), "{}", exported.said);
}

#[test]
fn a_checkpoint_is_exported_without_the_journal_and_the_store() {
    let site = Site::new(1);
    let server = site.start();
    let mut objects = Sums::new();
    make_bucket(&server.client, "plain");
    put(&server.client, &mut objects, "plain/large", SHARDED, &[]);
    // This makes the server write a checkpoint.
    must_run(
        server
            .admin(&["backup", "--incremental"])
            .arg(site.home().join("rows")),
    );
    server.stop();
    for folder in ["metadata/journal", "metadata/gen-1"] {
        fs::remove_dir_all(site.directories[0].join(folder)).expect("the folder exists");
    }
    let exported = Exported::of(&site.directories, &[]);
    assert!(exported.sums == objects, "{}", exported.said);
}

#[test]
fn the_entries_before_a_lost_part_of_the_journal_are_exported() {
    let site = Site::new(1);
    let server = site.start();
    let mut objects = Sums::new();
    make_bucket(&server.client, "plain");
    put(&server.client, &mut objects, "plain/before", SHARDED, &[]);
    put(&server.client, &mut Sums::new(), "plain/lost", INLINE, &[]);
    server.kill_nine();
    let metadata = site.directories[0].join("metadata");
    fs::remove_dir_all(metadata.join("gen-1")).expect("the store exists");
    let segment = metadata.join("journal/segment-000001");
    let mut log = fs::read(&segment).expect("the segment is readable");
    let lost = log.windows(4).position(|bytes| bytes == b"lost");
    log.truncate(lost.expect("the log has the key"));
    fs::write(segment, log).expect("the segment is writable");
    let exported = Exported::of(&site.directories, &[]);
    assert!(exported.sums == objects, "{}", exported.said);
    assert!(
        exported.said.contains("may be missing"),
        "{}",
        exported.said
    );
}

#[test]
fn a_cluster_of_the_first_release_is_exported_without_two_of_its_nodes() {
    let release = Path::new(env!("CARGO_MANIFEST_DIR")).join("released/2e85582");
    let home = tempfile::tempdir().expect("the folder is created");
    let nodes = ["cl/node2", "cl/node3", "cl/node5", "cl/node6"];
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(release.join("cluster.tar.gz"));
    must_run(tar.arg("-C").arg(home.path()).args(nodes));
    let stored = fs::read(release.join("stored.json")).expect("the description exists");
    let stored: Value = serde_json::from_slice(&stored).expect("it is JSON");
    let stored = stored["objects"].as_object().expect("it has objects");
    let sum = |object: &Value| object["sha256"].as_str().unwrap_or_default().to_owned();
    let objects = stored
        .iter()
        .map(|(name, object)| (name.clone(), sum(object)));
    let exported = Exported::of(&nodes.map(|node| home.path().join(node)), &[]);
    exported.must_have(&objects.collect(), |_| None);
    assert!(!exported.problems.contains_key("/"), "{}", exported.said);
}
