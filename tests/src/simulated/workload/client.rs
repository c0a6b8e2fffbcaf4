//! One client, which selects and sends requests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use cairn_compat_suite::{Call, Payload, checksums};
use cairn_world::lock;
use cairn_world::sim::SeededRng;

use super::uploads::Open;
use super::{Kind, Workload};
use crate::simulated::content::{Body, Class, Content};
use crate::simulated::history::{History, Register};
use crate::simulated::transport::Transport;

/// Number of requests in a generation of names.
const CALLS_PER_GENERATION: u64 = 150;
/// Number of versions that the clients remember.
const VERSIONS_KNOWN: usize = 40;
/// Mean pause of a slow client.
const LEISURE: Duration = Duration::from_secs(5);

/// State that all clients of a run share.
pub(super) struct Shared {
    pub(super) workload: Workload,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) history: Arc<History>,
    board: Mutex<Board>,
}

/// Data that any client may continue to use.
#[derive(Default)]
pub(super) struct Board {
    steps: u64,
    /// Value of `steps` when the clients were started.
    started: u64,
    large: u64,
    /// Uploads that are still open as far as the clients know.
    pub(super) uploads: Vec<Open>,
    /// Chunks that were sent with `/cas`, by SHA-256.
    pub(super) chunks: BTreeMap<String, Body>,
    /// Versions that were written last.
    versions: Vec<Written>,
}

/// A version whose id a client knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Written {
    pub(super) place: Place,
    pub(super) id: String,
    pub(super) etag: String,
}

impl Board {
    /// Remembers a version, and forgets the oldest one if there are many.
    pub(super) fn remember(&mut self, written: Written) {
        self.versions.push(written);
        if self.versions.len() > VERSIONS_KNOWN {
            self.versions.remove(0);
        }
    }
}

impl Shared {
    pub(super) fn new(
        workload: Workload,
        transport: Arc<dyn Transport>,
        history: Arc<History>,
    ) -> Self {
        let board = Mutex::default();
        Self {
            workload,
            transport,
            history,
            board,
        }
    }

    /// Resets the number of fast steps when the clients start.
    pub(super) fn start_brisk(&self) {
        let mut board = self.board();
        board.started = board.steps;
    }

    /// The mean pause between two requests.
    fn rest(&self) -> Duration {
        let board = self.board();
        let is_brisk = board.steps - board.started < self.workload.brisk;
        if is_brisk {
            self.workload.rest
        } else {
            self.workload.rest.max(LEISURE)
        }
    }

    pub(super) fn board(&self) -> MutexGuard<'_, Board> {
        lock(&self.board)
    }
}

/// A bucket and a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) bucket: String,
    pub(super) key: String,
}

impl Place {
    pub(super) fn path(&self) -> String {
        format!("{}/{}", self.bucket, self.key)
    }

    pub(super) fn register(&self) -> Register {
        Register::object(&self.bucket, &self.key)
    }
}

pub(super) struct Client {
    pub(super) name: u64,
    pub(super) rng: SeededRng,
    pub(super) shared: Arc<Shared>,
    /// The last observed ETag of each register.
    pub(super) etags: BTreeMap<Register, String>,
    /// A name to read in the next steps, and the number of reads.
    pub(super) look_at: Option<(Place, u32)>,
}

impl Client {
    pub(super) fn new(name: u64, rng: SeededRng, shared: Arc<Shared>) -> Self {
        Self {
            name,
            rng,
            shared,
            etags: BTreeMap::new(),
            look_at: None,
        }
    }

    pub(super) fn transport(&self) -> &dyn Transport {
        self.shared.transport.as_ref()
    }

    pub(super) fn history(&self) -> &History {
        &self.shared.history
    }

    /// Pauses and then sends a random request, or several that belong together.
    pub(super) async fn step(&mut self) {
        self.rest().await;
        self.shared.board().steps += 1;
        if let Some((place, left)) = self.look_at.take() {
            self.look_at = (left > 1).then(|| (place.clone(), left - 1));
            self.get(Kind::Get, &place).await;
            return;
        }
        let kind = self.draw();
        if !self.act(kind).await {
            let place = self.place();
            self.get(Kind::Get, &place).await;
        }
    }

    /// Sends a request of this kind. Returns false if its preconditions are missing.
    async fn act(&mut self, kind: Kind) -> bool {
        match kind {
            Kind::Put | Kind::PutIfAbsent | Kind::PutIfMatch | Kind::PutSlowly => {
                self.put(kind).await;
            }
            Kind::Delete | Kind::DeleteIfMatch => self.delete(kind).await,
            Kind::DeleteMany => self.delete_many().await,
            Kind::Get | Kind::Head | Kind::GetIfNoneMatch => {
                let place = self.place();
                self.get(kind, &place).await;
            }
            Kind::GetRange => self.get_range().await,
            Kind::GetVersion => return self.get_version().await,
            Kind::Copy | Kind::CopyReplace => self.copy(kind).await,
            Kind::UploadCreate => self.upload_create().await,
            Kind::UploadPart => return self.upload_part().await,
            Kind::UploadPartCopy => return self.upload_part_copy().await,
            Kind::UploadList => return self.upload_list().await,
            Kind::UploadComplete => return self.upload_complete().await,
            Kind::UploadRace => return self.upload_race().await,
            Kind::UploadAbort => return self.upload_abort().await,
            Kind::List => self.list().await,
            Kind::ListUploads => self.list_uploads().await,
            Kind::ListBuckets => drop(self.list_buckets().await),
            Kind::ChunkPut => self.chunk_put().await,
            Kind::ChunkGet | Kind::ChunkHead => self.chunk_get(kind).await,
            Kind::ChunkMissing => self.chunk_missing().await,
            Kind::ChunkObject => return self.chunk_object().await,
            Kind::BucketCreate
            | Kind::BucketDelete
            | Kind::BucketHead
            | Kind::BucketPut
            | Kind::BucketGet
            | Kind::BucketEmpty => self.bucket(kind).await,
        }
        true
    }

    /// Pauses for a random time. Some pauses are zero and some are very long.
    async fn rest(&mut self) {
        let mean = self.shared.rest().as_millis() as u64;
        let rest = match self.rng.below(20) {
            0..=5 => 0,
            6..=18 => self.rng.below(2 * mean + 1),
            _ => self.rng.below(20 * mean + 1),
        };
        tokio::time::sleep(Duration::from_millis(rest)).await;
    }

    fn draw(&mut self) -> Kind {
        let weights = &self.shared.workload.weights;
        let mut drawn = self.rng.below(weights.values().sum());
        for (kind, weight) in weights {
            if drawn < *weight {
                return *kind;
            }
            drawn -= weight;
        }
        Kind::Get
    }

    /// Returns the current generation of names, or sometimes the previous one.
    pub(super) fn generation(&mut self) -> u64 {
        let now = self.shared.board().steps / CALLS_PER_GENERATION;
        now.saturating_sub(u64::from(self.rng.chance(1, 15)))
    }

    /// Selects a name of the current generation.
    pub(super) fn place(&mut self) -> Place {
        let generation = self.generation();
        let names = &self.shared.workload.names;
        let name = self.rng.pick(names);
        let (bucket, key) = name.copied().unwrap_or((super::BUCKETS[0], "a"));
        Place {
            bucket: bucket.to_owned(),
            key: format!("g{generation:05}/{key}"),
        }
    }

    /// Selects a version that was written before.
    pub(super) fn version(&mut self) -> Option<Written> {
        let board = self.shared.board();
        self.rng.pick(&board.versions).cloned()
    }

    pub(super) fn gateway(&mut self) -> usize {
        let gateways = self.transport().gateways() as u64;
        self.rng.below(gateways) as usize
    }

    /// Selects a body. Most bodies come from a small set that changes slowly, so that the same content is
    /// stored under several names and again after its deletion.
    pub(super) fn body(&mut self) -> Body {
        let workload = &self.shared.workload;
        if workload.large > 0 && self.rng.chance(1, 80) {
            let mut board = self.shared.board();
            if board.large < workload.large {
                board.large += 1;
                drop(board);
                return self.body_of(Class::Large);
            }
        }
        let classes = &workload.classes;
        let mut drawn = self.rng.below(classes.values().sum());
        for (class, weight) in classes {
            if drawn < *weight {
                return self.body_of(*class);
            }
            drawn -= weight;
        }
        self.body_of(Class::Copies)
    }

    pub(super) fn body_of(&mut self, class: Class) -> Body {
        let contents = self.shared.workload.contents;
        let number = if self.rng.chance(1, 8) {
            1_000_000 + self.history().value()
        } else {
            self.shared.board().steps / (2 * CALLS_PER_GENERATION) + self.rng.below(contents)
        };
        let number = u32::try_from(number).unwrap_or(0);
        Body::whole(Content { class, number })
    }

    /// Adds a body to a request and selects one of the ways to sign and frame it.
    pub(super) fn with_body(&mut self, call: Call, body: &Body) -> Call {
        const FRAME: usize = 64 << 10;
        let payload = match self.rng.below(8) {
            0 => Payload::Chunked(FRAME),
            1 => Payload::UnsignedTrailer(FRAME, checksums::Algorithm::Crc32c),
            2 => Payload::ChunkedTrailer(FRAME, checksums::Algorithm::Crc64Nvme),
            3 => Payload::Unsigned,
            _ => Payload::Signed,
        };
        call.body(body.bytes()).payload(payload)
    }
}
