//! The open views, and the commits that they see.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use cairn_world::lock;
use lsm_tree::SeqNo;

/// The open views. A view sees rows with lower sequence numbers than its own.
#[derive(Default)]
pub(super) struct Readers(Mutex<Seen>);

#[derive(Default)]
struct Seen {
    /// All commits below this number are complete.
    published: SeqNo,
    open: BTreeMap<SeqNo, usize>,
}

impl Readers {
    fn seen(&self) -> MutexGuard<'_, Seen> {
        lock(&self.0)
    }

    /// Makes all commits below `next` visible to new views.
    pub(super) fn publish(&self, next: SeqNo) {
        self.seen().published = next;
    }

    /// Opens a view of the current state.
    pub(super) fn enter(&self) -> SeqNo {
        let mut seen = self.seen();
        let now = seen.published;
        *seen.open.entry(now).or_default() += 1;
        now
    }

    /// Closes a view.
    pub(super) fn leave(&self, view: SeqNo) {
        let mut seen = self.seen();
        if let Some(views) = seen.open.get_mut(&view) {
            *views -= 1;
            if *views == 0 {
                seen.open.remove(&view);
            }
        }
    }

    /// The sequence number of the oldest view. Row versions that only earlier views could see can
    /// be dropped.
    pub(super) fn oldest(&self) -> SeqNo {
        let seen = self.seen();
        let open = seen.open.keys().next();
        open.copied().unwrap_or(seen.published)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_open_view_counts() {
        let readers = Readers::default();
        readers.publish(5);
        assert_eq!(readers.oldest(), 5);
        let (first, second) = (readers.enter(), readers.enter());
        readers.publish(9);
        let third = readers.enter();
        assert_eq!((first, second, third), (5, 5, 9));
        readers.leave(first);
        assert_eq!(readers.oldest(), 5);
        readers.leave(second);
        assert_eq!(readers.oldest(), 9);
        readers.publish(12);
        readers.leave(third);
        assert_eq!(readers.oldest(), 12);
    }
}
