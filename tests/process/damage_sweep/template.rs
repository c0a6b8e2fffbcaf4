//! Writes the store that the cases damage, and records every acknowledged change.

use std::fmt;
use std::time::Duration;

use cairn_compat_suite::{Call, Client, Response, Signing};
use cairn_tests::content::Piece;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{self, completion, make_bucket, send_when_available, upload_id};
use cairn_tests::server::{Server, Site, free_port};
use cairn_tests::tools::must_run;
use cairn_world::Clock as _;
use cairn_world::real::RealClock;

use super::image::{Image, StoredFile};
use super::older::OlderCopy;
use super::verdict::{self, Change, Item, State, Subject};

pub(super) const USER_ACCESS_KEY: &str = "CAROLACCESS";
pub(super) const USER_SECRET_KEY: &str = "carols-secret-key";
const VERSIONING: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
/// Objects in a row, in a blob file, in copies and in a stripe. Each is a single chunk.
const LENGTHS: [usize; 7] = [100, 3_000, 3_001, 3_002, 4_000, 20_000, 70_000];
/// Parts of the names of the files that an aged store has.
const FILES_OF_AGE: [&str; 3] = ["snapshots/checkpoint-", "/tables/", "/blobs/"];
/// A young store has none of these files if it is killed within this time. A busy machine takes longer to fill the store.
const FIRST_TABLES_AFTER: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Age {
    /// In its first run, with all entries in the journal. Later starts take the root credentials from the directories.
    Young,
    /// With checkpoints, a purged journal and a restart. Every start gets the root credentials in variables.
    Aged,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Stopped,
    /// With `kill -9`, right after an acknowledged write.
    Killed,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Variant {
    pub(super) directories: usize,
    pub(super) age: Age,
    pub(super) ending: Ending,
}

impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let history = format!("{:?}-{:?}", self.age, self.ending).to_lowercase();
        write!(f, "{}-dir {history}", self.directories)
    }
}

pub(super) struct Template {
    pub(super) variant: Variant,
    pub(super) site: Site,
    pub(super) image: Image,
    /// A young store that is killed has none, because the counters need not notice the last moments before a crash.
    pub(super) older: Option<OlderCopy>,
    /// The number of directories whose loss the store survives, according to its status.
    pub(super) survived_losses: u32,
    pub(super) ledger: Ledger,
}

impl Template {
    pub(super) fn build(variant: Variant) -> Self {
        let mut site = Site::new(variant.directories);
        // A port stays reserved until the process ends, and there are fewer ports than starts.
        site.listen = Some(format!("127.0.0.1:{}", free_port()));
        site.arguments = ["--console", "off"].map(str::to_owned).to_vec();
        let mut ledger = Ledger::default();
        let clock = RealClock::new();
        let begun = clock.monotonic();
        let (status, older) = ledger.write_store(&site, variant);
        let lifetime = clock.monotonic().saturating_sub(begun);
        site.credentials_given = variant.age == Age::Aged;
        let survived_losses = verdict::survived_losses(&status);
        assert_eq!(survived_losses > 0, variant.directories > 1, "{status}");
        let image = Image::read(&site.directories).expect("the store is readable");
        check_files(variant, &image, lifetime);
        Self {
            variant,
            site,
            image,
            older,
            survived_losses,
            ledger,
        }
    }

    pub(super) fn master_keys(&self) -> impl Iterator<Item = &StoredFile> {
        (self.image.files.iter()).filter(|file| file.kind == verdict::MASTER_KEY)
    }

    /// The contents that a shard with these first bytes may hold. Unknown bytes are those of an encrypted object.
    pub(super) fn contents_that_begin_with(&self, bytes: &[u8]) -> Vec<Piece> {
        let length = bytes.len();
        let begins = |piece: &&Piece| Piece { length, ..**piece }.bytes() == bytes;
        match self.ledger.contents.iter().find(begins) {
            Some(piece) => vec![*piece],
            None => self.ledger.encrypted.into_iter().collect(),
        }
    }
}

/// Fails if the store lacks files that the variant or the verdict is meant to cover.
fn check_files(variant: Variant, image: &Image, lifetime: Duration) {
    let kinds: Vec<&str> = image.kinds().into_keys().collect();
    for kind in [verdict::MASTER_KEY, verdict::SEGMENT] {
        assert!(kinds.contains(&kind), "{variant}: {kind}: {kinds:#?}");
    }
    let is_expected = match (variant.age, variant.ending) {
        (Age::Aged, _) => true,
        (Age::Young, Ending::Killed) if lifetime < FIRST_TABLES_AFTER => false,
        (Age::Young, Ending::Killed | Ending::Stopped) => return,
    };
    for part in FILES_OF_AGE {
        let matches = |kind: &&str| kind.starts_with(verdict::METADATA) && kind.contains(part);
        let exists = kinds.iter().any(matches);
        assert_eq!(exists, is_expected, "{variant}: {part}: {kinds:#?}");
    }
}

/// What clients have written.
#[derive(Default)]
pub(super) struct Ledger {
    pub(super) items: Vec<Item>,
    contents: Vec<Piece>,
    encrypted: Option<Piece>,
}

impl Ledger {
    /// Returns the status of the store, and a copy from before its second round of writes.
    fn write_store(&mut self, site: &Site, variant: Variant) -> (String, Option<OlderCopy>) {
        let mut server = site.start();
        let status = must_run(&mut server.admin(&["cluster"]));
        make_bucket(&server.client, "plain");
        make_bucket(&server.client, "versions");
        let versioning = Call::new("PUT", "versions").query("versioning", "");
        send(&server.client, &versioning.body(VERSIONING));
        self.write_round(&server.client, 1);
        if variant.age == Age::Aged {
            make_checkpoint(site, &server);
        }
        let mut older = match (variant.age, variant.ending) {
            (Age::Young, Ending::Stopped) | (Age::Aged, Ending::Killed) => {
                Some(server.while_frozen(|| copy_of(site)))
            }
            (Age::Young, Ending::Killed) | (Age::Aged, Ending::Stopped) => None,
        };
        let mut add = server.admin(&["user", "add", "carol", "--access-key", USER_ACCESS_KEY]);
        must_run(add.args(["--secret-key", USER_SECRET_KEY]));
        self.record(Subject::UserKey, State::Accepted);
        self.write_encrypted(&server.client, "plain/encrypted");
        if variant.age == Age::Aged {
            // The journal is purged below the older of two checkpoints.
            make_checkpoint(site, &server);
            wait_for_purge(&server.client);
            server.stop();
            older.get_or_insert_with(|| copy_of(site));
            server = site.start();
        }
        self.write_round(&server.client, 2);
        self.delete(&server.client, "plain/1/20000");
        self.delete(&server.client, "versions/1");
        self.put(&server.client, "plain/last", 10_000);
        // The journal vouches for a write with the next one, or with a seal a millisecond later. If the kill comes first,
        // the loss of that write cannot be told from a torn write. So the last write is not checked.
        make_bucket(&server.client, "unchecked");
        match variant.ending {
            Ending::Stopped => server.stop(),
            Ending::Killed => server.kill_nine(),
        }
        (status, older)
    }

    fn write_round(&mut self, client: &Client, round: u32) {
        for length in LENGTHS {
            self.put(client, &format!("plain/{round}/{length}"), length);
        }
        self.put(client, "plain/overwritten", 6_000);
        for length in [2_000, 9_000] {
            self.put(client, &format!("versions/{round}"), length);
        }
        self.write_multipart(client, &format!("plain/{round}/multipart"));
        let deleted = format!("plain/{round}/deleted");
        self.put(client, &deleted, 500);
        self.delete(client, &deleted);
    }

    fn put(&mut self, client: &Client, path: &str, length: usize) {
        let content = self.new_content(length);
        let response = send(client, &s3::put(path, content.bytes()));
        self.record(Subject::Object(path.to_owned()), State::Content(content));
        if let Some(id) = response.header("x-amz-version-id") {
            let (path, id) = (path.to_owned(), id.to_owned());
            self.record(Subject::Version { path, id }, State::Content(content));
        }
    }

    fn write_encrypted(&mut self, client: &Client, path: &str) {
        let content = self.new_content(30_000);
        let put = s3::put(path, content.bytes());
        send(
            client,
            &put.header("x-amz-server-side-encryption", "AES256"),
        );
        self.record(Subject::Object(path.to_owned()), State::Content(content));
        self.encrypted = Some(content);
    }

    /// The upload has one part, because a second part would need 5 MiB before it, which every case would copy and read.
    fn write_multipart(&mut self, client: &Client, path: &str) {
        let content = self.new_content(80_000);
        let begun = send(client, &Call::new("POST", path).query("uploads", ""));
        let id = upload_id(&begun).expect("the upload has an id");
        let part = s3::put(path, content.bytes()).query("partNumber", "1");
        let part = send(client, &part.query("uploadId", &id));
        let etag = part.header("etag").expect("the part has an ETag");
        let complete = Call::new("POST", path).query("uploadId", &id);
        let completed = send(client, &complete.body(completion(&[etag.to_owned()]))).text();
        assert!(!completed.contains("<Error>"), "{completed}");
        self.record(Subject::Object(path.to_owned()), State::Content(content));
    }

    fn delete(&mut self, client: &Client, path: &str) {
        send(client, &Call::new("DELETE", path));
        self.record(Subject::Object(path.to_owned()), State::Absent);
    }

    fn new_content(&mut self, length: usize) -> Piece {
        let seed = 1 + self.contents.len() as u64;
        self.contents.push(Piece { seed, length });
        Piece { seed, length }
    }

    fn record(&mut self, subject: Subject, state: State) {
        let change = Change {
            acknowledged_ms: RealClock::new().wall(),
            state,
        };
        match self.items.iter_mut().find(|item| item.subject == subject) {
            Some(item) => item.changes.push(change),
            None => self.items.push(Item {
                subject,
                changes: vec![change],
            }),
        }
    }
}

fn send(client: &Client, call: &Call) -> Response {
    let response = send_when_available(client, call);
    assert!(response.status < 300, "{}: {}", call.path, response.text());
    response
}

fn copy_of(site: &Site) -> OlderCopy {
    OlderCopy {
        time_ms: RealClock::new().wall(),
        image: Image::read(&site.directories).expect("the store is readable"),
    }
}

/// An incremental backup makes a checkpoint.
fn make_checkpoint(site: &Site, server: &Server<'_>) {
    let mut backup = server.admin(&["backup", "--incremental"]);
    must_run(backup.arg(site.home().join("backup")));
}

fn wait_for_purge(client: &Client) {
    eventually("the journal is purged", HANG_LIMIT, || {
        let metrics = send(client, &Call::new("GET", "metrics").signing(Signing::None)).text();
        let mut lines = metrics.lines();
        match lines.find_map(|line| line.strip_prefix("cairn_raft_purged_index ")) {
            Some(index) if index != "0" => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}
