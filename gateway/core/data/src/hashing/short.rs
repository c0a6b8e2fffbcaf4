//! Hashes short bodies side by side, without a change of threads.
//!
//! An upload joins the open group, and lets its thread run the other tasks that are ready. Their uploads join too. The
//! first upload that continues hashes the whole group. An idle server therefore adds no delay, and a busy server fills
//! the lanes.

use std::borrow::BorrowMut;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_digest::{Addition, Chain, Rounds, add_both, md5, sha256};
use cairn_world::lock;
use tokio::sync::OnceCell;

use super::TOGETHER;

/// Fewer bytes are hashed in less time than it takes to suspend a request.
const WORTHWHILE: usize = 2 << 10;

/// Digests of one upload, with their next bytes.
pub(super) type OwnDigests<'a, R> = Vec<(&'a mut Chain<R>, Bytes)>;

/// Gathers the short bodies of concurrent uploads.
#[derive(Debug, Default)]
pub(super) struct ShortBodies {
    open: Mutex<Option<Arc<Group>>>,
}

/// Uploads that are hashed together.
#[derive(Debug, Default)]
struct Group {
    joined: Mutex<Digests>,
    hashed: OnceCell<Digests>,
}

/// Copies of the digests of a group, so that any upload can be dropped while it waits.
#[derive(Debug, Default)]
struct Digests {
    md5: Vec<(Chain<md5::Rounds>, Bytes)>,
    sha256: Vec<(Chain<sha256::Rounds>, Bytes)>,
}

/// Adds to each digest its bytes at once.
pub(super) fn add_alone(
    mut md5: OwnDigests<'_, md5::Rounds>,
    mut sha256: OwnDigests<'_, sha256::Rounds>,
) {
    add_both(additions(&mut md5), additions(&mut sha256));
}

impl ShortBodies {
    /// Adds to each digest its bytes, together with the other uploads that are ready.
    pub(super) async fn add(
        &self,
        md5: OwnDigests<'_, md5::Rounds>,
        sha256: OwnDigests<'_, sha256::Rounds>,
    ) {
        if longest(&md5).max(longest(&sha256)) < WORTHWHILE {
            return add_alone(md5, sha256);
        }
        let (group, first_md5, first_sha256) = {
            let mut open = lock(&self.open);
            let group = Arc::clone(open.get_or_insert_default());
            let mut joined = lock(&group.joined);
            let first_md5 = copy_into(&mut joined.md5, &md5);
            let first_sha256 = copy_into(&mut joined.sha256, &sha256);
            if joined.md5.len().max(joined.sha256.len()) >= TOGETHER {
                *open = None;
            }
            drop(joined);
            (group, first_md5, first_sha256)
        };
        tokio::task::yield_now().await;
        let hash = || async { self.close_and_hash(&group) };
        let hashed = group.hashed.get_or_init(hash).await;
        copy_back(&hashed.md5, first_md5, md5);
        copy_back(&hashed.sha256, first_sha256, sha256);
    }

    fn close_and_hash(&self, group: &Arc<Group>) -> Digests {
        lock(&self.open).take_if(|open| Arc::ptr_eq(open, group));
        let mut digests = std::mem::take(&mut *lock(&group.joined));
        add_both(additions(&mut digests.md5), additions(&mut digests.sha256));
        digests
    }
}

fn longest<R: Rounds>(own: &[(&mut Chain<R>, Bytes)]) -> usize {
    own.iter().map(|(_, bytes)| bytes.len()).max().unwrap_or(0)
}

fn additions<R: Rounds>(digests: &mut [(impl BorrowMut<Chain<R>>, Bytes)]) -> Vec<Addition<'_, R>> {
    digests
        .iter_mut()
        .map(|(chain, bytes)| (BorrowMut::<Chain<R>>::borrow_mut(chain), &**bytes))
        .collect()
}

/// Appends copies of the digests of an upload. Returns the index of the first copy.
fn copy_into<R: Rounds>(
    copies: &mut Vec<(Chain<R>, Bytes)>,
    own: &[(&mut Chain<R>, Bytes)],
) -> usize {
    let first = copies.len();
    for (chain, bytes) in own {
        copies.push((Chain::clone(chain), Bytes::clone(bytes)));
    }
    first
}

fn copy_back<R: Rounds>(copies: &[(Chain<R>, Bytes)], first: usize, own: OwnDigests<'_, R>) {
    for ((chain, _), (hashed, _)) in own.into_iter().zip(copies.iter().skip(first)) {
        chain.clone_from(hashed);
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use cairn_digest::{Md5, Sha256};

    use super::*;

    /// Some uploads have no MD5, and some have two SHA-256s.
    async fn upload(bodies: &ShortBodies, number: u8) {
        let body = Bytes::from(vec![number; WORTHWHILE + 100 * usize::from(number)]);
        let stored = body.slice(1..);
        let mut md5 = Vec::from_iter((number % 3 != 1).then(Md5::new));
        let mut sha256 = vec![Sha256::new(); 1 + usize::from(number % 2)];
        let own_md5 = md5.iter_mut().zip([body.clone()]).collect();
        let own_sha256 = sha256
            .iter_mut()
            .zip([body.clone(), stored.clone()])
            .collect();
        bodies.add(own_md5, own_sha256).await;
        for chain in md5 {
            assert_eq!(chain.finish(), Md5::of(&body));
        }
        for (chain, bytes) in sha256.into_iter().zip([body.clone(), stored.clone()]) {
            assert_eq!(chain.finish(), Sha256::of(bytes));
        }
    }

    #[test]
    fn ready_uploads_are_hashed_together_even_if_the_first_is_dropped() {
        let bodies = ShortBodies::default();
        let mut context = Context::from_waker(Waker::noop());
        let mut uploads = Vec::from_iter((0..4).map(|number| Box::pin(upload(&bodies, number))));
        for upload in &mut uploads {
            assert!(upload.as_mut().poll(&mut context).is_pending());
        }
        let group = lock(&bodies.open).clone().unwrap();
        drop(uploads.remove(0));
        for upload in &mut uploads {
            assert!(upload.as_mut().poll(&mut context).is_ready());
            assert_eq!(group.hashed.get().unwrap().sha256.len(), 6);
        }
        assert!(lock(&bodies.open).is_none());
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn each_upload_gets_its_own_digests() {
        let bodies = Arc::new(ShortBodies::default());
        let mut uploads = tokio::task::JoinSet::new();
        for number in 0..100 {
            let bodies = Arc::clone(&bodies);
            uploads.spawn(async move { upload(&bodies, number).await });
        }
        assert_eq!(uploads.join_all().await.len(), 100);
    }
}
