//! The number with which a disk asks for a check: `DiskStatus.doubt`.
//!
//! The leader checks a disk once for each number. The number also says why, so the reason is stored wherever the number is,
//! and survives a restart of the node or of the leader.

/// The bits that are all set in the number of [`Doubt::Loss`]. Older releases draw all bits. If these happen to be set, a
/// disk merely does not count as protection during its check.
const LOSS: u64 = 0xFFFF << 48;

/// Why a disk has to be checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// Nothing is known to be missing, but only the check can tell.
    Precaution,
    /// Segments are missing, too short or unreadable, so the disk has probably lost shards.
    Loss,
}

impl Doubt {
    /// Makes a number for this reason from a random one. It is not 0.
    #[must_use]
    pub fn number(self, random: u64) -> u64 {
        match self {
            Self::Precaution => (random & !LOSS).max(1),
            Self::Loss => random | LOSS,
        }
    }

    /// The reason that a number gives. `None` for 0, which asks for no check.
    #[must_use]
    pub fn of(number: u64) -> Option<Self> {
        match number {
            0 => None,
            _ if number & LOSS == LOSS => Some(Self::Loss),
            _ => Some(Self::Precaution),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_number_keeps_its_reason() {
        for doubt in [Doubt::Precaution, Doubt::Loss] {
            for random in [0, 7, LOSS, u64::MAX] {
                assert_eq!(Doubt::of(doubt.number(random)), Some(doubt));
            }
        }
        assert_eq!(Doubt::of(0), None);
    }
}
