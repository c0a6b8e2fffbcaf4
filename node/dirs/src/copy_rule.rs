//! Decides in how many directories a process keeps the metadata. The module is pure.
//!
//! Every commit waits for all copies. `--metadata-dir` gets its copies first, so data directories hold a copy only while
//! these are too few. The number falls below three only if the operator asks for that.

use cairn_model::limits;

/// Whether the loss of one device can take several of the `--metadata-dir`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FastDevices {
    Independent,
    /// Some of them are on one device, and a data directory is on another device.
    Shared,
}

/// The copies that a process should have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CopyRule {
    /// While the other voters cannot rebuild the metadata.
    pub(crate) alone: usize,
    /// While the other voters are a majority without this one. It is never more than `alone`.
    pub(crate) with_voters: usize,
}

impl CopyRule {
    /// The rule for `fast` times `--metadata-dir`, and for the `chosen` value of `--metadata-copies`.
    pub(crate) fn new(fast: usize, devices: FastDevices, chosen: Option<usize>) -> Self {
        let default = match devices {
            FastDevices::Independent if fast > 1 => fast,
            FastDevices::Independent | FastDevices::Shared => limits::METADATA_COPIES,
        };
        let (alone, with_voters) = match chosen.filter(|_| fast > 0) {
            None => (default, default),
            Some(0 | 1) => (default.max(fast), fast),
            Some(copies) => (copies.max(fast), copies.max(fast)),
        };
        Self { alone, with_voters }
    }

    /// The copies of a member of a group with this many voters.
    pub(crate) fn among(self, voters: usize) -> usize {
        if voters > 2 {
            self.with_voters
        } else {
            self.alone
        }
    }

    /// The copies of a member that has `present` copies and does not know the voters yet.
    pub(crate) fn keeping(self, present: usize) -> usize {
        present.max(self.with_voters).min(self.alone)
    }
}

#[cfg(test)]
mod tests {
    use super::FastDevices::{Independent, Shared};
    use super::*;

    #[test]
    fn copies_are_fewer_than_three_only_on_request_and_one_only_beside_other_voters() {
        for (fast, devices, chosen, by_voters) in [
            (0, Independent, None, [3, 3, 3]),
            (0, Independent, Some(1), [3, 3, 3]),
            (1, Independent, None, [3, 3, 3]),
            (1, Independent, Some(2), [2, 2, 2]),
            (1, Independent, Some(1), [3, 3, 1]),
            (2, Independent, None, [2, 2, 2]),
            (2, Independent, Some(1), [2, 2, 2]),
            (2, Independent, Some(3), [3, 3, 3]),
            (2, Shared, None, [3, 3, 3]),
            (3, Independent, Some(2), [3, 3, 3]),
        ] {
            let rule = CopyRule::new(fast, devices, chosen);
            let found = [1, 2, 3].map(|voters| rule.among(voters));
            assert_eq!(found, by_voters, "{fast} {devices:?} {chosen:?}");
        }
        let rule = CopyRule::new(1, Independent, Some(1));
        assert_eq!([0, 2, 4].map(|present| rule.keeping(present)), [1, 2, 3]);
    }
}
