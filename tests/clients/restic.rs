//! Kills a site at random moments while the real restic backs up and prunes there. The other site is behind a slow line,
//! and its repository must be intact each time.
//!
//! ```text
//!   change files ── backup or prune at east ── kill -9 ── check and restore at west ── start east ── catch up ──┐
//!        └──────────────────────────────────────────────────────────────────────────────────────────────────────┘
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use cairn_compat_suite::checksums::sha256_hex;
use cairn_compat_suite::{Call, Client};
use cairn_tests::random::{Random, seed};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Server, Site};
use cairn_tests::sites::{SiteLine, SitePair};
use cairn_tests::skip;
use cairn_tests::tools::{Tool, command, must_run};
use cairn_world::sim::seeded_bytes;
use serde_json::{Value, json};

const KILLS: u64 = 20;
const BUCKET: &str = "backups";
/// The two files of an empty repository with this password. `restic init` would make every command spend half a second on
/// its key derivation, so this key has cheaper parameters.
const PASSWORD: &str = "restic";
const KEY: &str = include_str!("restic/key.json");
const CONFIG: &str = include_str!("restic/config.hex");
const FILES: usize = 12;
const FILE_LEN: usize = 100_000;
/// The packs of a backup or of a prune need one to two seconds.
const BANDWIDTH: &str = "400KiB";
const ROUND_TRIP: Duration = Duration::from_millis(80);
/// Most kills come while restic runs or while its changes travel.
const KILL_WITHIN_MS: u64 = 2_500;

/// The client's machine. The bytes of each file follow from its name, which is a number.
struct Backups {
    program: PathBuf,
    home: PathBuf,
    files: Vec<u64>,
    /// The files of each backup, by its tag.
    contents: BTreeMap<String, BTreeSet<u64>>,
}

impl Backups {
    fn restic(&self, server: &Server<'_>, arguments: &[&str]) -> Command {
        let mut restic = command(&self.program, &self.home);
        restic.env("RESTIC_PASSWORD", PASSWORD);
        restic.args(["--no-cache", "--quiet", "--repo"]);
        restic.arg(format!("s3:{}/{BUCKET}", server.endpoint));
        restic.args(arguments);
        restic
    }

    /// Replaces some files, and returns the command that backs all of them up.
    fn next_backup(&mut self, server: &Server<'_>, random: &mut Random) -> Command {
        let folder = self.home.join("files");
        std::fs::create_dir_all(&folder).expect("the folder is created");
        while self.files.len() > FILES * 2 / 3 {
            let index = random.below(self.files.len() as u64) as usize;
            let name = self.files.swap_remove(index).to_string();
            std::fs::remove_file(folder.join(name)).expect("the file exists");
        }
        while self.files.len() < FILES {
            let name = random.next_u64();
            let bytes = seeded_bytes(name, FILE_LEN);
            std::fs::write(folder.join(name.to_string()), bytes).expect("the file is written");
            self.files.push(name);
        }
        let tag = self.contents.len().to_string();
        let backup = self.restic(server, &["backup", "--tag", &tag, "files"]);
        self.contents
            .insert(tag, self.files.iter().copied().collect());
        backup
    }

    /// Reads from a repository that can have the locks of a killed command.
    fn read(&self, server: &Server<'_>, arguments: &[&str]) -> Result<Vec<u8>, String> {
        let mut restic = self.restic(server, arguments);
        let output = restic.arg("--no-lock").output().expect("restic starts");
        if output.status.success() {
            return Ok(output.stdout);
        }
        let said = String::from_utf8_lossy(&output.stderr);
        Err(format!("restic {arguments:?}: {said:.1000}"))
    }

    /// Checks the repository, and restores each snapshot.
    fn verify(&self, server: &Server<'_>) -> Result<(), String> {
        self.read(server, &["check", "--read-data"])?;
        let listed = self.read(server, &["snapshots", "--json"])?;
        let snapshots: Vec<Value> = serde_json::from_slice(&listed).expect("a list");
        if snapshots.is_empty() {
            return Err("there is no snapshot".to_owned());
        }
        for snapshot in snapshots {
            let text = |pointer| snapshot.pointer(pointer).and_then(Value::as_str);
            let id = text("/id").expect("a snapshot has an ID");
            self.read(server, &["restore", id, "--target", "restored"])?;
            let restored = take_files(&self.home.join("restored/files"));
            if text("/tags/0").and_then(|tag| self.contents.get(tag)) != Some(&restored) {
                return Err(format!("{snapshot} restores only {restored:?}"));
            }
        }
        Ok(())
    }

    /// Like [`Backups::verify`], at a site that may still be merging what it has received.
    fn verify_survivor(&self, server: &Server<'_>) -> Result<(), String> {
        loop {
            let before = digest(&server.client);
            let verdict = self.verify(server);
            if digest(&server.client) == before {
                return verdict;
            }
        }
    }
}

/// Removes a folder, and returns the names of its files that had the right bytes.
fn take_files(folder: &Path) -> BTreeSet<u64> {
    let mut names = BTreeSet::new();
    for entry in std::fs::read_dir(folder).expect("the folder is restored") {
        let entry = entry.expect("the folder can be read");
        let name = entry.file_name().to_string_lossy().parse();
        let name = name.expect("the name is a number");
        if std::fs::read(entry.path()).expect("a file") == seeded_bytes(name, FILE_LEN) {
            names.insert(name);
        }
    }
    std::fs::remove_dir_all(folder).expect("the folder is removed");
    names
}

fn digest(client: &Client) -> Value {
    let call = Call::new("GET", &format!("v1/buckets/{BUCKET}/digest"));
    SitePair::field(client, call, "")
}

fn pair_of(east: &Server<'_>, west: &Server<'_>) -> SitePair {
    SitePair {
        east: east.client.clone(),
        west: west.client.clone(),
    }
}

#[test]
#[ignore = "long: kills a site 20 times; the histories of cairn-exchange check the order"]
fn the_repository_at_the_survivor_is_intact_whenever_a_site_is_killed() {
    let Some(program) = Tool::Restic.find() else {
        return skip::missing_tool("restic");
    };
    let lines = [(); 2].map(|()| SiteLine::with_round_trip(ROUND_TRIP));
    let [east_site, west_site] = lines.each_ref().map(|line| {
        let mut site = Site::new(1);
        site.arguments = vec![format!("--site-listen={}", line.site)];
        site
    });
    let (mut east, west) = (east_site.start(), west_site.start());
    let [east_address, west_address] = lines.each_ref().map(|line| line.address.to_string());
    pair_of(&east, &west).join(&[east_address], &[west_address]);
    let limit = json!({ "limit": BANDWIDTH }).to_string();
    SitePair::must(
        &west.client,
        Call::new("PUT", "v1/site/bandwidth").body(limit),
    );

    make_bucket(&east.client, BUCKET);
    let key = format!("{BUCKET}/keys/{}", sha256_hex(KEY.as_bytes()));
    must_put(&east.client, &key, KEY.as_bytes());
    let config = hex::decode(CONFIG.trim()).unwrap();
    must_put(&east.client, &format!("{BUCKET}/config"), &config);
    let seed = seed(1);
    let mut random = Random::new(seed);
    let mut backups = Backups {
        program,
        home: east_site.home().to_owned(),
        files: Vec::new(),
        contents: BTreeMap::new(),
    };
    let mut behind = 0;
    for kill in 0..KILLS {
        must_run(&mut backups.restic(&east, &["unlock", "--remove-all"]));
        let prunes = kill % 2 == 1;
        if prunes || kill == 0 {
            must_run(&mut backups.next_backup(&east, &mut random));
        }
        pair_of(&east, &west).settle();
        let mut restic = if prunes {
            let forget = ["forget", "--keep-last=1", "--prune", "--max-unused=0"];
            backups.restic(&east, &forget)
        } else {
            backups.next_backup(&east, &mut random)
        };
        let quiet = restic.stdout(Stdio::null()).stderr(Stdio::null());
        let mut running = quiet.spawn().unwrap();
        std::thread::sleep(Duration::from_millis(random.below(KILL_WITHIN_MS)));
        east.kill_nine_now();
        running.kill().unwrap();
        running.wait().unwrap();
        if let Err(why) = backups.verify_survivor(&west) {
            panic!("CAIRN_SEED={seed}, kill {kill}, {restic:?}: {why}");
        }
        let survived = digest(&west.client);
        east = east_site.start();
        behind += u64::from(digest(&east.client) != survived);
    }
    pair_of(&east, &west).settle();
    assert_eq!(backups.verify(&west), Ok(()));
    println!("the survivor was behind after {behind} of {KILLS} kills");
    assert!(behind > 0, "no kill came while changes were on their way");
}
