//! Fills a store through each holder of space, and frees it with nothing but the advice of `cairn status`.

use std::process::Command;

use cairn_api::space::SpaceReport;
use cairn_api::status::{Problem, ProblemKind, StoreStatus};
use cairn_compat_suite::Call;
use cairn_compat_suite::checksums::sha256_hex;
use cairn_tests::content::Piece;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site, give_credentials};
use cairn_tests::small_disk::SmallDisk;
use cairn_tests::tools::{must_fail, must_run, must_run_and_say};
use cairn_tests::{binary, s3, skip};
use serde_json::Value;

/// About 50 MiB of it are left for objects.
const DISK_MIB: u32 = 260;
const PIECE_LEN: usize = 5 << 20;
const ENABLED: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holder {
    Current,
    Older,
    Snapshots,
    Uploads,
    Leases,
}

impl Holder {
    const ALL: [Self; 5] = [
        Self::Current,
        Self::Older,
        Self::Snapshots,
        Self::Uploads,
        Self::Leases,
    ];

    fn title(self) -> &'static str {
        match self {
            Self::Current => "current objects",
            Self::Older => "older versions",
            Self::Snapshots => "versions in snapshots",
            Self::Uploads => "open multipart uploads",
            Self::Leases => "leased chunks",
        }
    }

    fn bucket(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

struct Advice {
    text: String,
    command: String,
}

impl Advice {
    /// Returns the command in the text that has this placeholder.
    fn template(&self, placeholder: &str) -> &str {
        let mut commands = self.text.split('`').skip(1).step_by(2);
        commands
            .find(|command| command.contains(placeholder))
            .expect(&self.text)
    }
}

struct Store<'a> {
    server: Server<'a>,
    seed: u64,
}

impl<'a> Store<'a> {
    fn start(site: &'a Site) -> Self {
        Self {
            server: site.start(),
            seed: 0,
        }
    }

    fn cairn(&self, line: &str) -> Command {
        let mut command = Command::new(binary::cairn());
        give_credentials(&mut command);
        command.env("CAIRN_ENDPOINT", &self.server.endpoint);
        command.args(line.strip_prefix("cairn ").expect(line).split(' '));
        command
    }

    fn run(&self, line: &str) -> String {
        must_run(&mut self.cairn(line))
    }

    fn make_bucket(&self, holder: Holder) {
        s3::make_bucket(&self.server.client, &holder.bucket());
        if matches!(holder, Holder::Older | Holder::Snapshots) {
            let call = Call::new("PUT", &holder.bucket())
                .query("versioning", "")
                .body(ENABLED);
            assert_eq!(
                s3::send_when_available(&self.server.client, &call).status,
                200
            );
        }
    }

    /// Gives a holder more data. Returns false if the store is full.
    fn add(&mut self, holder: Holder) -> bool {
        self.seed += 1;
        let (client, seed, bucket) = (&self.server.client, self.seed, holder.bucket());
        let body = Piece {
            seed,
            length: PIECE_LEN,
        }
        .bytes();
        let call = match holder {
            Holder::Current => s3::put(&format!("{bucket}/films/{seed}"), body),
            Holder::Older | Holder::Snapshots => s3::put(&format!("{bucket}/film"), body),
            Holder::Uploads => {
                let path = format!("{bucket}/film {seed}+");
                let begun =
                    s3::send_when_available(client, &Call::new("POST", &path).query("uploads", ""));
                let id = s3::upload_id(&begun).expect("the upload begins");
                s3::put(&path, body)
                    .query("partNumber", "1")
                    .query("uploadId", &id)
            }
            Holder::Leases => s3::put(&format!("cas/chunks/{}", sha256_hex(&body)), body)
                .header("x-cairn-target", &format!("{bucket}/film")),
        };
        let response = s3::send_when_available(client, &call);
        if response.status == 507 {
            assert!(
                response.text().contains("--keep-free"),
                "{}",
                response.text()
            );
            return false;
        }
        assert!(matches!(response.status, 200 | 201), "{}", response.text());
        if holder == Holder::Snapshots {
            self.run(&format!("cairn snapshot create {bucket} s{seed}"));
        }
        true
    }

    /// Returns the advice if the status reports a lack of space.
    fn advice(&self) -> Option<Advice> {
        let output = self
            .cairn("cairn status --json")
            .output()
            .expect("the command starts");
        let report: Value = serde_json::from_slice(&output.stdout).expect("the status is JSON");
        let problems: Vec<Problem> =
            serde_json::from_value(report.get("problems").cloned().unwrap_or_default())
                .expect("a list of problems");
        let mut problems = problems.into_iter();
        let problem = problems.find(|problem| problem.kind == ProblemKind::Space)?;
        Some(Advice {
            text: problem.text,
            command: problem.command.unwrap_or_default(),
        })
    }

    fn advice_about(&self, title: &str) -> Result<Advice, String> {
        let advice = self.advice().ok_or("the status reports no lack of space")?;
        if advice.text.contains(&format!("can be freed: {title}")) {
            Ok(advice)
        } else {
            Err(advice.text)
        }
    }

    fn await_advice(&self, title: &str) -> Advice {
        eventually(title, HANG_LIMIT, || self.advice_about(title))
    }

    /// Garbage collection may still be making space, so each attempt fills the store again.
    fn fill(&mut self, holder: Holder) -> Advice {
        eventually(holder.title(), HANG_LIMIT, || {
            while self.add(holder) {}
            self.advice_about(holder.title())
        })
    }

    /// Runs a command that must change nothing, and returns its output.
    fn preview(&self, line: &str) -> String {
        let usage = || self.run("cairn admin bucket usage");
        let before = usage();
        let shown = self.run(line);
        assert_eq!(usage(), before, "{line}");
        shown
    }

    fn preview_and_run(&self, line: &str) {
        assert_ne!(self.preview(line), "", "{line}");
        self.run(line.strip_suffix(" --dry-run").expect(line));
    }

    fn follow(&self, holder: Holder, advice: &Advice) {
        match holder {
            Holder::Current => {
                assert!(self.preview(&advice.command).contains("/films/"));
                self.preview_and_run(&advice.template("FOLDER").replace("FOLDER", "films"));
            }
            Holder::Older => self.preview_and_run(&advice.command),
            Holder::Snapshots => {
                let listed = self.preview(&advice.command);
                for name in listed.lines().filter_map(|line| line.split('\t').next()) {
                    self.run(&advice.template("NAME").replace("NAME", name));
                }
                self.follow(Holder::Older, &self.await_advice(Holder::Older.title()));
            }
            Holder::Uploads => {
                let only_old = advice.command.replace("--dry-run", "--before 1d");
                assert_eq!(self.preview(&only_old), "");
                self.preview_and_run(&advice.command);
            }
            Holder::Leases => {
                assert!(must_fail(&mut self.cairn(&advice.command)).contains("--yes"));
                self.run(&format!("{} --yes", advice.command));
            }
        }
    }

    /// Waits until the capacity, the disk table and `cairn admin space` show the same free space, and returns it.
    fn await_free_bytes(&self, is_expected: impl Fn(u64) -> bool) -> u64 {
        eventually("the figures agree", HANG_LIMIT, || {
            let shown =
                s3::send_when_available(&self.server.client, &Call::new("GET", "v1/status"));
            let status: StoreStatus = serde_json::from_slice(&shown.body).expect("a status");
            let cluster = status.overview.cluster;
            let space = self.run("cairn admin space --json");
            let space: SpaceReport = serde_json::from_str(&space).expect("a report");
            let free = space.holders.iter().find(|holder| holder.kind == "free");
            match [
                cluster.capacity.map(|capacity| capacity.free_bytes),
                cluster.disks.first().and_then(|disk| disk.free),
                free.map(|holder| holder.disk_bytes),
            ] {
                [Some(one), two, three] if [two, three] == [Some(one); 2] && is_expected(one) => {
                    Ok(one)
                }
                figures => Err(format!("{figures:?}")),
            }
        })
    }

    fn await_space(&self) {
        eventually("the store has space", HANG_LIMIT, || {
            match (self.advice(), self.server.health("writes")) {
                (None, Some(200)) => Ok(()),
                (advice, health) => Err(format!("{:?}, {health:?}", advice.map(|one| one.text))),
            }
        });
    }
}

fn on_disk(mebibytes: u32, test: impl FnOnce(&SmallDisk, Site)) {
    let home = tempfile::tempdir().expect("a folder");
    match SmallDisk::mount(&home.path().join("disk"), mebibytes) {
        Ok(disk) => test(&disk, Site::on(&disk.path().join("data"))),
        Err(why) => skip::machine(&why),
    }
}

/// Stops once only garbage collection is left to do, because that takes a minute.
fn advice_releases(holder: Holder) {
    on_disk(DISK_MIB, |_, site| {
        let mut store = Store::start(&site);
        store.make_bucket(holder);
        let advice = store.fill(holder);
        store.follow(holder, &advice);
        eventually("only garbage is left", HANG_LIMIT, || {
            match store.advice() {
                Some(advice) if !advice.text.contains("freed: data awaiting deletion") => {
                    Err(advice.text)
                }
                Some(advice) => {
                    assert!(store.run(&advice.command).contains("garbage-collection"));
                    Ok(())
                }
                None => Ok(()),
            }
        });
    });
}

#[test]
fn the_advice_releases_current_objects() {
    advice_releases(Holder::Current);
}

#[test]
fn the_advice_releases_snapshots_and_then_older_versions() {
    advice_releases(Holder::Snapshots);
}

#[test]
fn the_advice_releases_open_uploads() {
    advice_releases(Holder::Uploads);
}

#[test]
fn the_advice_releases_leased_chunks() {
    advice_releases(Holder::Leases);
}

#[test]
fn the_advice_finds_the_files_of_another_program() {
    on_disk(DISK_MIB, |disk, site| {
        let store = Store::start(&site);
        let file = disk.path().join("other-program");
        std::fs::write(&file, vec![1; (100 << 20) + 500_000]).unwrap();
        // The journal is no part of it.
        let advice = store.await_advice("other programs' files, about 100");
        assert!(advice.text.contains("--keep-free"), "{}", advice.text);

        let report: Value = serde_json::from_str(&store.run("cairn admin space --json")).unwrap();
        let holders = report["holders"].as_array().unwrap().iter();
        let total: u64 = holders
            .map(|holder| holder["disk_bytes"].as_u64().unwrap())
            .sum();
        assert!(
            total.abs_diff(u64::from(DISK_MIB) << 20) < 1 << 20,
            "{report}"
        );
        let shown = must_run_and_say(&mut store.cairn("cairn admin space"));
        assert!(shown.contains(&advice.command), "{shown}");

        // `du` fails if the server deletes a file meanwhile.
        let found = Command::new("sh")
            .args(["-c", &advice.command])
            .output()
            .unwrap();
        assert!(
            String::from_utf8_lossy(&found.stdout).contains("other-program"),
            "{found:?}"
        );
        std::fs::remove_file(file).unwrap();
        store.await_space();
    });
}

#[test]
fn the_free_space_can_be_uploaded_when_another_program_has_taken_the_reserve() {
    on_disk(600, |disk, mut site| {
        site.add_arguments(&["--keep-free", "50"]);
        let mut store = Store::start(&site);
        store.make_bucket(Holder::Current);
        // This opens a segment, whose rest is all that stays for clients.
        assert!(store.add(Holder::Current));
        let mut fill = Command::new("fallocate");
        must_run(
            fill.args(["-l", "340M"])
                .arg(disk.path().join("other-program")),
        );
        // The open segments have 8 MiB left. A larger figure was measured while the other file was still growing.
        let free = store.await_free_bytes(|free| free < 10 << 20);
        assert!(free > 4 << 20, "{free}");
        let advice = eventually("the status has advice", HANG_LIMIT, || {
            store.advice().ok_or("there is none".to_owned())
        })
        .text;
        assert!(!advice.starts_with("0 B"), "{advice}");

        let put = |seed, length: u64| {
            let length = usize::try_from(length).unwrap();
            let call = s3::put(&format!("current/{seed}"), Piece { seed, length }.bytes());
            s3::send_when_available(&store.server.client, &call).status
        };
        assert_eq!(put(100, free / 10 * 9), 200);
        let left = store.await_free_bytes(|left| left <= free / 9);
        assert_eq!(put(101, left * 2), 507);
        assert!(
            !site.printed().contains("a disk failed"),
            "{}",
            site.printed()
        );
    });
}

#[test]
fn three_directories_on_one_disk_can_fill_the_free_space_and_leave_the_reserve() {
    const RESERVE: u64 = 144 << 20;
    const OBJECT_LEN: usize = 512 << 10;
    on_disk(220, |disk, mut site| {
        site.directories = ["d1", "d2", "d3"].map(|name| disk.path().join(name)).into();
        let store = Store::start(&site);
        store.make_bucket(Holder::Current);
        let client = &store.server.client;
        // The directories are measured one after the other while the journals are created.
        let free = eventually("the journals are measured", HANG_LIMIT, || {
            let shown = s3::send_when_available(client, &Call::new("GET", "v1/status"));
            let status: StoreStatus = serde_json::from_slice(&shown.body).unwrap();
            match status.overview.cluster.capacity.map(|room| room.free_bytes) {
                Some(free) if (20 << 20..45 << 20).contains(&free) => Ok(free),
                free => Err(format!("{free:?}")),
            }
        });
        let is_stored = |seed: &u64| {
            // The first object opens segments for small records.
            let length = if *seed == 0 { 20_000 } else { OBJECT_LEN };
            let body = Piece {
                seed: *seed,
                length,
            }
            .bytes();
            let call = s3::put(&format!("current/{seed}"), body);
            s3::send_when_available(client, &call).status == 200
        };
        let stored = ((0..).take_while(is_stored).skip(1).count() * OBJECT_LEN) as u64;
        assert!(stored.abs_diff(free) < free / 10, "{stored} of {free}");
        let mut df = Command::new("df");
        let shown = must_run(df.args(["-B1", "--output=avail"]).arg(disk.path()));
        let left: u64 = shown.lines().last().unwrap().trim().parse().unwrap();
        // The metadata and the indexes grow into the reserve.
        assert!(left > RESERVE - (8 << 20), "{left}");
    });
}

#[test]
#[ignore = "long: fills 600 MiB; the_advice_finds_the_files_of_another_program checks the sizes of a disk"]
fn the_advice_lowers_a_large_reserve() {
    on_disk(600, |disk, mut site| {
        std::fs::write(disk.path().join("other-program"), vec![1; 150 << 20]).unwrap();
        site.arguments = vec!["--keep-free".to_owned(), "50".to_owned()];
        let mut store = Store::start(&site);
        store.make_bucket(Holder::Current);
        while store.add(Holder::Current) {}
        let advice = store.await_advice("reserve (--keep-free)");
        drop(store);
        let options = advice.command.strip_prefix("cairn server DIR... ").unwrap();
        site.arguments = options.split(' ').map(str::to_owned).collect();
        Store::start(&site).await_space();
    });
}

#[test]
#[ignore = "long: waits for five garbage collections; the_advice_releases_* check the advice"]
fn one_store_is_filled_through_each_holder_in_turn_and_freed_by_the_advice() {
    on_disk(DISK_MIB, |_, site| {
        let mut store = Store::start(&site);
        for holder in Holder::ALL {
            store.make_bucket(holder);
            let advice = store.fill(holder);
            store.follow(holder, &advice);
            store.await_space();
        }
        assert!(store.add(Holder::Current));
    });
}
