//! Lets the queries of one request share a read index.
//!
//! A listing reads its bucket and then its objects. Both queries must see what was acknowledged before the *request*
//! began, so the read index of the first query covers the second query too. The index belongs to the task of the request,
//! and only a replica in the same process can use it. Sharing ends when the request sends a command.

use std::cell::Cell;
use std::time::Duration;

use cairn_wire::metadata::query::Query;
use tokio::task::futures::TaskLocalFuture;

/// Whether a request may change anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestEffect {
    /// The request only reads.
    Reads,
    /// The request may commit, also in other tasks. It shares its read index only for [`SharedRows::Cached`].
    Writes,
}

/// Rows whose queries can share the read index only where the caller says so, with [`share`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SharedRows {
    /// A user or a bucket that a cache could have supplied as well.
    Cached,
    /// An object with its chunks. Only the first lookup of a request shares the index, because a later one may look for a change.
    Object,
}

/// The read index of a request.
#[derive(Debug)]
pub struct SharedIndex {
    effect: RequestEffect,
    /// The monotonic time at which the request arrived.
    arrived: Duration,
    index: Cell<Option<u64>>,
    has_sent_command: Cell<bool>,
    has_looked_up_object: Cell<bool>,
}

tokio::task_local! {
    static SHARED: SharedIndex;
    static ROWS: Option<SharedRows>;
}

/// Runs the work of a request.
pub fn of_request<F: Future>(
    effect: RequestEffect,
    arrived: Duration,
    work: F,
) -> TaskLocalFuture<SharedIndex, F> {
    let shared = SharedIndex {
        effect,
        arrived,
        index: Cell::new(None),
        has_sent_command: Cell::new(false),
        has_looked_up_object: Cell::new(false),
    };
    SHARED.scope(shared, work)
}

/// Lets the queries of `work` for these rows use the read index of the request, if the request arrived after `earliest`.
pub fn share<F: Future>(
    rows: SharedRows,
    earliest: Duration,
    work: F,
) -> TaskLocalFuture<Option<SharedRows>, F> {
    let is_shared = SHARED.try_with(|shared| {
        let is_allowed = match rows {
            SharedRows::Cached => true,
            SharedRows::Object => {
                !shared.has_looked_up_object.replace(true) && shared.effect == RequestEffect::Reads
            }
        };
        is_allowed && shared.arrived > earliest
    });
    ROWS.scope(is_shared.unwrap_or(false).then_some(rows), work)
}

/// Returns the time from which a cached row ages whose query begins `now`.
#[must_use]
pub fn age_from(now: Duration) -> Duration {
    match shared_rows() {
        Some(SharedRows::Cached) => SHARED.try_with(|shared| shared.arrived).unwrap_or(now),
        Some(SharedRows::Object) | None => now,
    }
}

fn shared_rows() -> Option<SharedRows> {
    ROWS.try_with(|rows| *rows).ok().flatten()
}

/// Notes the read index of a query that the own replica answers.
pub fn note(index: u64) {
    // Background work has no request.
    let _ = SHARED.try_with(|shared| shared.index.set(Some(index)));
}

/// Notes that another replica has answered. The own replica may not have that state yet.
pub(crate) fn forget() {
    let _ = SHARED.try_with(|shared| shared.index.set(None));
}

/// Notes that the request sends a command, whose effect its later queries must see.
pub fn note_command() {
    let _ = SHARED.try_with(|shared| shared.has_sent_command.set(true));
}

/// The read index of an earlier query of this request, if it is recent enough for `query`.
#[must_use]
pub fn covering(query: &Query) -> Option<u64> {
    let covering = SHARED.try_with(|shared| {
        let is_covered = match (shared_rows(), query) {
            (
                Some(SharedRows::Cached),
                Query::GetUser(_) | Query::GetAccount(_) | Query::GetBucket(_),
            )
            | (Some(SharedRows::Object), Query::FindObject(_)) => true,
            _ => shared.effect == RequestEffect::Reads && needs_only_start_of_request(query),
        };
        (shared.index.get()).filter(|_| is_covered && !shared.has_sent_command.get())
    });
    covering.ok()?
}

/// Other queries need a later state: their answers go into caches that other requests use, name chunks that a newer session
/// protects, or are repeated until something changes.
fn needs_only_start_of_request(query: &Query) -> bool {
    match query {
        Query::ListObjects(_)
        | Query::ListVersions(_)
        | Query::ListUploads(_)
        | Query::ListParts(_)
        | Query::GetUpload(_)
        | Query::GetObject(_) => true,
        Query::FindVersion(find) => find.chunks == 0,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::{FindObject, GetBucket, ListObjects};

    use super::*;

    const BEFORE: Duration = Duration::from_secs(1);
    const ARRIVED: Duration = Duration::from_secs(2);
    const NOW: Duration = Duration::from_secs(3);

    #[tokio::test]
    async fn only_later_reads_of_a_request_without_writes_share_its_index() {
        let listing = Query::ListObjects(ListObjects::default());
        let reading = async {
            assert_eq!(covering(&listing), None);
            note(7);
            assert_eq!(covering(&listing), Some(7));
            assert_eq!(covering(&Query::GetBucket(GetBucket::default())), None);
            assert_eq!(covering(&Query::FindObject(FindObject::default())), None);
            forget();
            assert_eq!(covering(&listing), None);
        };
        of_request(RequestEffect::Reads, ARRIVED, reading).await;
        let unshared = || async {
            note(7);
            covering(&listing)
        };
        let writing = of_request(RequestEffect::Writes, ARRIVED, unshared());
        assert_eq!(writing.await, None);
        assert_eq!(unshared().await, None);
    }

    #[tokio::test]
    async fn a_cached_row_ages_from_its_request_and_sees_the_commands_of_that_request() {
        let bucket = Query::GetBucket(GetBucket::default());
        let read = |earliest| {
            let work = async { (covering(&bucket), age_from(NOW)) };
            share(SharedRows::Cached, earliest, work)
        };
        let writing = async {
            note(7);
            assert_eq!(read(BEFORE).await, (Some(7), ARRIVED));
            assert_eq!(read(ARRIVED).await, (None, NOW));
            note_command();
            // A query that began before the command can end after it.
            note(7);
            assert_eq!(read(BEFORE).await.0, None);
        };
        of_request(RequestEffect::Writes, ARRIVED, writing).await;
    }

    #[tokio::test]
    async fn only_the_first_lookup_of_a_read_in_an_older_session_shares_the_index() {
        let object = Query::FindObject(FindObject::default());
        for (effect, session_opened, expected) in [
            (RequestEffect::Reads, BEFORE, Some(7)),
            (RequestEffect::Reads, ARRIVED, None),
            (RequestEffect::Writes, BEFORE, None),
        ] {
            let find = || {
                share(SharedRows::Object, session_opened, async {
                    covering(&object)
                })
            };
            let request = async {
                note(7);
                (find().await, find().await)
            };
            assert_eq!(of_request(effect, ARRIVED, request).await, (expected, None));
        }
    }
}
