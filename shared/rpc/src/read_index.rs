//! Lets the queries of one request share a read index.
//!
//! A listing reads its bucket and then its objects. Both queries must see what was acknowledged before the *request*
//! began, so the read index of the first query covers the second query too. The index belongs to the task of the request,
//! and only a replica in the same process can use it.

use std::cell::Cell;

use cairn_wire::metadata::query::Query;
use tokio::task::futures::TaskLocalFuture;

/// Whether a request may change anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestEffect {
    /// The request only reads.
    Reads,
    /// The request may commit. Each of its queries must see these commits, and so needs a new read index.
    Writes,
}

/// The read index of a request.
#[derive(Debug)]
pub struct SharedIndex {
    effect: RequestEffect,
    index: Cell<Option<u64>>,
}

tokio::task_local! {
    static SHARED: SharedIndex;
}

/// Runs the work of a request that has just arrived.
pub fn of_request<F: Future>(effect: RequestEffect, work: F) -> TaskLocalFuture<SharedIndex, F> {
    let index = Cell::new(None);
    SHARED.scope(SharedIndex { effect, index }, work)
}

/// Notes the read index of a query that the own replica answers.
pub fn note(index: u64) {
    set(Some(index));
}

/// Notes that another replica has answered. The own replica may not have that state yet.
pub(crate) fn forget() {
    set(None);
}

fn set(index: Option<u64>) {
    // Background work has no request.
    let _ = SHARED.try_with(|shared| {
        if shared.effect == RequestEffect::Reads {
            shared.index.set(index);
        }
    });
}

/// The read index of an earlier query of this request, if it is recent enough for `query`.
#[must_use]
pub fn covering(query: &Query) -> Option<u64> {
    let index = SHARED.try_with(|shared| shared.index.get()).ok()??;
    needs_only_start_of_request(query).then_some(index)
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
        of_request(RequestEffect::Reads, reading).await;
        let unshared = || async {
            note(7);
            covering(&listing)
        };
        assert_eq!(of_request(RequestEffect::Writes, unshared()).await, None);
        assert_eq!(unshared().await, None);
    }
}
