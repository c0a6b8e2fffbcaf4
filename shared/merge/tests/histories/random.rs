//! The random numbers of one history.

use siphasher::sip::SipHasher13;

/// Hashes a counter with the seed as the key.
pub(crate) struct Random {
    hasher: SipHasher13,
    drawn: u64,
}

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            hasher: SipHasher13::new_with_keys(seed, 0),
            drawn: 0,
        }
    }

    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.drawn += 1;
        self.hasher.hash(&self.drawn.to_le_bytes()) % bound
    }

    pub(crate) fn index(&mut self, length: usize) -> usize {
        self.below(length as u64) as usize
    }

    pub(crate) fn one_in(&mut self, times: u64) -> bool {
        self.below(times) == 0
    }

    pub(crate) fn pick<T: Copy>(&mut self, choices: &[T]) -> Option<T> {
        choices.get(self.index(choices.len().max(1))).copied()
    }

    /// Returns some choices, each of them never, once or several times. A history with few kinds of events finds bugs
    /// that one with all of them hides.
    pub(crate) fn mix<T: Copy>(&mut self, choices: &[(T, usize)]) -> Vec<T> {
        let mut mixed = Vec::new();
        for (choice, weight) in choices {
            let factor = self.pick(&[0, 1, 1, 3]).unwrap_or(1);
            mixed.extend(std::iter::repeat_n(*choice, weight * factor));
        }
        mixed
    }
}
