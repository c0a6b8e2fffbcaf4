//! The clients that change the source, and those that write foreign objects to the destination.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_compat_suite::{Call, checksums};
use cairn_tests::simulated::transport::Answer;
use cairn_world::sim::SeededRng;
use tokio::task::JoinHandle;

use super::pair::{DESTINATION, Pair, SOURCE};
use crate::clients::new_bytes;

/// The numbers of keys that only the rule writes to the destination, and of those that get a foreign object.
const ORDINARY: usize = 3;
const FOREIGN: usize = 2;
/// Longest pause between two requests for an ordinary key, and before a foreign one is begun.
const BETWEEN_REQUESTS_MS: u64 = 6_000;
const BEFORE_FOREIGN_MS: u64 = 30_000;
/// Pause between two looks at the state of a replica.
const LOOK: Duration = Duration::from_secs(3);
/// Size of an object that is stored in chunks. One object in eight has it.
const LONG: usize = 5_000;
const SHORT: usize = 40;

/// The keys that the clients have written.
pub(super) struct Written {
    pub(super) ordinary: Vec<String>,
    pub(super) foreign: Vec<Foreign>,
}

/// An object that a client has written over a replica, before it has deleted the key in the source.
pub(super) struct Foreign {
    pub(super) key: String,
    pub(super) etag: String,
}

/// The running clients, one for each key.
pub(super) struct Writers {
    has_ended: Arc<AtomicBool>,
    ordinary: Vec<JoinHandle<String>>,
    foreign: Vec<JoinHandle<Result<Foreign, String>>>,
}

impl Writers {
    /// Starts clients for new keys with this prefix. There must be no faults yet.
    pub(super) async fn begin(
        pair: &Arc<Pair>,
        prefix: &str,
        random: &mut SeededRng,
    ) -> Result<Self, String> {
        let mut writers = Self {
            has_ended: Arc::default(),
            ordinary: Vec::new(),
            foreign: Vec::new(),
        };
        for number in 0..ORDINARY {
            let key = format!("{prefix}/ordinary-{number}");
            // A delete marker is only copied on top of a replica, so each key begins with an object.
            pair.insist(put(SOURCE, &key, random)).await?;
            let has_ended = Arc::clone(&writers.has_ended);
            let drawn = SeededRng::new(random.next_u64());
            let client = change(Arc::clone(pair), key, has_ended, drawn);
            writers.ordinary.push(tokio::spawn(client));
        }
        for number in 0..FOREIGN {
            let key = format!("{prefix}/foreign-{number}");
            let has_ended = Arc::clone(&writers.has_ended);
            let drawn = SeededRng::new(random.next_u64());
            let client = intrude(Arc::clone(pair), key, has_ended, drawn);
            writers.foreign.push(tokio::spawn(client));
        }
        Ok(writers)
    }

    pub(super) fn request_end(&self) {
        self.has_ended.store(true, Ordering::SeqCst);
    }

    /// Waits until all clients have finished their last request.
    pub(super) async fn ended(self) -> Result<Written, String> {
        Ok(Written {
            ordinary: results(self.ordinary).await?,
            foreign: results(self.foreign)
                .await?
                .into_iter()
                .collect::<Result<_, _>>()?,
        })
    }
}

async fn results<T>(clients: Vec<JoinHandle<T>>) -> Result<Vec<T>, String> {
    let mut results = Vec::new();
    for client in clients {
        results.push(client.await.map_err(|error| error.to_string())?);
    }
    Ok(results)
}

/// Overwrites, tags and deletes a key of the source. The source itself tells later which requests had an effect.
async fn change(
    pair: Arc<Pair>,
    key: String,
    has_ended: Arc<AtomicBool>,
    mut random: SeededRng,
) -> String {
    let path = format!("{SOURCE}/{key}");
    while !has_ended.load(Ordering::SeqCst) {
        let value = random.below(1_000_000);
        let call = match random.below(8) {
            0..3 => put(SOURCE, &key, &mut random),
            3 => put(SOURCE, &key, &mut random).header("x-amz-tagging", &format!("first={value}")),
            4 | 5 => Call::new("PUT", &path).query("tagging", "").body(format!(
                "<Tagging><TagSet><Tag><Key>later</Key><Value>{value}</Value></Tag></TagSet></Tagging>"
            )),
            _ => Call::new("DELETE", &path),
        };
        pair.send(random.next_u64(), call).await;
        tokio::time::sleep(Duration::from_millis(random.below(BETWEEN_REQUESTS_MS))).await;
    }
    key
}

/// Writes a key of the source, writes another object over its replica, and deletes the key in the source.
async fn intrude(
    pair: Arc<Pair>,
    key: String,
    has_ended: Arc<AtomicBool>,
    mut random: SeededRng,
) -> Result<Foreign, String> {
    tokio::time::sleep(Duration::from_millis(random.below(BEFORE_FOREIGN_MS))).await;
    let path = format!("{SOURCE}/{key}");
    // With the condition, an attempt that arrives late cannot add a version that would be copied over the foreign object.
    let first = put(SOURCE, &key, &mut random).header("if-none-match", "*");
    let is_written = |answer: &Answer| matches!(answer.status, 200 | 412);
    pair.until(first, is_written).await?;
    until_recorded(&pair, &path, &has_ended).await?;
    let foreign = put(DESTINATION, &key, &mut random);
    let etag = checksums::etag(&foreign.body);
    pair.insist(foreign).await?;
    pair.insist(Call::new("DELETE", &path)).await?;
    Ok(Foreign { key, etag })
}

/// Waits until the source knows that the replica of an object has arrived.
async fn until_recorded(pair: &Pair, path: &str, has_ended: &AtomicBool) -> Result<(), String> {
    loop {
        let is_due = has_ended.load(Ordering::SeqCst);
        if is_due {
            pair.until_copied().await?;
        }
        let described = pair.insist(Call::new("HEAD", path)).await?;
        match described.header("x-amz-replication-status") {
            Some("COMPLETED") => return Ok(()),
            status if is_due => return Err(format!("no change waits, but {path} is {status:?}")),
            _ => tokio::time::sleep(LOOK).await,
        }
    }
}

/// Returns a request that writes new bytes.
fn put(bucket: &str, key: &str, random: &mut SeededRng) -> Call {
    let length = if random.chance(1, 8) { LONG } else { SHORT };
    Call::new("PUT", &format!("{bucket}/{key}")).body(new_bytes(random, length))
}
