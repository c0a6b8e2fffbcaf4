//! CRC-64/NVME.
//!
//! The crate `crc-fast` uses the vectors of AVX-512, or those of 128 bits. Some processors
//! without AVX-512, such as AMD's Zen 3, multiply vectors of 256 bits just as fast. There this
//! module takes half of the time for long inputs.

use crc_fast::{CrcAlgorithm, Digest};

/// The polynomial without its highest term. The lowest bit of a word is the highest power.
const POLYNOMIAL: u64 = 0x9a6c_9329_ac4b_c9b5;
/// The polynomials 1 and x, and the one whose product with x leaves the remainder 1.
const ONE: u64 = 1 << 63;
const X: u64 = ONE >> 1;
const INVERSE_OF_X: u64 = POLYNOMIAL << 1 | 1;

/// The CRC-64/NVME of the bytes added so far.
#[derive(Clone, Copy, Debug)]
pub struct Crc64 {
    /// The register, which is inverted at the end.
    state: u64,
}

impl Default for Crc64 {
    fn default() -> Self {
        Self::new()
    }
}

impl Crc64 {
    /// The checksum of no bytes.
    #[must_use]
    pub fn new() -> Self {
        Self { state: u64::MAX }
    }

    /// Adds the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        #[cfg(target_arch = "x86_64")]
        let bytes = vectors::add(&mut self.state, bytes);
        self.state = add(self.state, bytes);
    }

    /// Returns the checksum of all bytes so far.
    #[must_use]
    pub fn finish(&self) -> u64 {
        !self.state
    }

    /// Returns the checksum of two pieces from those of the first and of the second, which has `second_len` bytes.
    #[must_use]
    pub fn of_both(first: u64, second: u64, second_len: u64) -> u64 {
        shift(first, X, second_len) ^ second
    }

    /// Returns the checksum of the first of two pieces from those of both and of the second.
    #[must_use]
    pub fn of_first(both: u64, second: u64, second_len: u64) -> u64 {
        shift(both ^ second, INVERSE_OF_X, second_len)
    }

    /// Returns the checksum of the second of two pieces from those of both and of the first.
    #[must_use]
    pub fn of_second(both: u64, first: u64, second_len: u64) -> u64 {
        shift(first, X, second_len) ^ both
    }
}

/// Multiplies a word by `factor` once for each bit of so many bytes. `crc-fast` squares matrices for this, which takes 64
/// times the steps.
fn shift(mut word: u64, mut factor: u64, bytes: u64) -> u64 {
    let mut bits = u128::from(bytes) * 8;
    while bits != 0 && word != 0 {
        if bits & 1 == 1 {
            word = product(word, factor);
        }
        factor = product(factor, factor);
        bits >>= 1;
    }
    word
}

/// Returns the remainder of the product of two polynomials.
fn product(mut left: u64, mut right: u64) -> u64 {
    let mut sum = 0;
    while left != 0 {
        sum ^= (left >> 63) * right;
        left <<= 1;
        right = (right >> 1) ^ ((right & 1) * POLYNOMIAL);
    }
    sum
}

/// Returns the register after some more bytes.
fn add(state: u64, bytes: &[u8]) -> u64 {
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc64Nvme, state);
    digest.update(bytes);
    digest.get_state()
}

/// Folds groups of 256 bytes. A fold replaces some bytes by others further on that leave the same
/// register. All groups together become 16 bytes.
#[cfg(target_arch = "x86_64")]
#[expect(
    unsafe_code,
    reason = "a function compiled for instructions that were found at run time"
)]
mod vectors {
    use std::arch::x86_64::{
        __m128i, __m256i, _mm_clmulepi64_si128, _mm_xor_si128, _mm256_clmulepi64_epi128,
        _mm256_xor_si256,
    };

    use bytemuck::must_cast;

    use super::POLYNOMIAL;

    /// Bytes in a group.
    const GROUP: usize = 256;
    /// Fewest groups for which folding them is worthwhile.
    const FEWEST: usize = 8;

    /// The remainder of x to the power of `exponent`.
    const fn power(exponent: usize) -> u64 {
        let mut word = 1 << 63;
        let mut at = 0;
        while at < exponent {
            let carry = if word & 1 == 1 { POLYNOMIAL } else { 0 };
            word = (word >> 1) ^ carry;
            at += 1;
        }
        word
    }

    /// The factors that move the two words of a vector by this number of bytes. A multiplication
    /// itself moves its result by one bit.
    const fn factors(bytes: usize) -> [u64; 2] {
        [power(bytes * 8 + 63), power(bytes * 8 - 1)]
    }

    const NEXT_GROUP: [u64; 2] = factors(GROUP);
    const NEXT_VECTOR: [u64; 2] = factors(16);

    /// Adds whole groups if that is faster on this machine. Returns the other bytes.
    pub(super) fn add<'a>(state: &mut u64, bytes: &'a [u8]) -> &'a [u8] {
        let (groups, rest) = bytes.as_chunks::<GROUP>();
        let has_vectors = || {
            is_x86_feature_detected!("vpclmulqdq")
                && is_x86_feature_detected!("pclmulqdq")
                && is_x86_feature_detected!("avx2")
                && !is_x86_feature_detected!("avx512vl")
        };
        match groups.split_first() {
            Some((first, others)) if groups.len() >= FEWEST && has_vectors() => {
                // SAFETY: the features that it needs were detected.
                let folded = unsafe { fold(*state, first, others) };
                *state = super::add(0, &folded);
                rest
            }
            _ => bytes,
        }
    }

    /// Returns bytes that turn the register 0 into the one that follows `state` and all groups.
    #[target_feature(enable = "avx2,pclmulqdq,vpclmulqdq")]
    fn fold(state: u64, first: &[u8; GROUP], others: &[[u8; GROUP]]) -> [u8; 16] {
        let factors: __m256i = must_cast([NEXT_GROUP; 2]);
        let [a, b, c, d, e, f, g, h]: [__m256i; 8] = must_cast(*first);
        let a = _mm256_xor_si256(a, must_cast([state, 0, 0, 0]));
        let mut sums = [a, b, c, d, e, f, g, h];
        for group in others {
            let group: [__m256i; 8] = must_cast(*group);
            for (sum, next) in sums.iter_mut().zip(group) {
                let low = _mm256_clmulepi64_epi128::<0x00>(*sum, factors);
                let high = _mm256_clmulepi64_epi128::<0x11>(*sum, factors);
                *sum = _mm256_xor_si256(_mm256_xor_si256(low, high), next);
            }
        }
        let factors: __m128i = must_cast(NEXT_VECTOR);
        let vectors: [__m128i; 16] = must_cast(sums);
        let mut sum: __m128i = must_cast([0_u64; 2]);
        for next in vectors {
            let low = _mm_clmulepi64_si128::<0x00>(sum, factors);
            let high = _mm_clmulepi64_si128::<0x11>(sum, factors);
            sum = _mm_xor_si128(_mm_xor_si128(low, high), next);
        }
        must_cast(sum)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn two_checksums_of_two_pieces_give_the_third() {
        let bytes: Vec<u8> = (0..70_000_u32).map(|at| (at % 251) as u8).collect();
        let of = |piece: &[u8]| crc_fast::checksum(CrcAlgorithm::Crc64Nvme, piece);
        for cut in [0, 1, 4_464, 69_999, 70_000] {
            let (first, second) = bytes.split_at(cut);
            let length = second.len() as u64;
            assert_eq!(Crc64::of_both(of(first), of(second), length), of(&bytes));
            assert_eq!(Crc64::of_first(of(&bytes), of(second), length), of(first));
            assert_eq!(Crc64::of_second(of(&bytes), of(first), length), of(second));
        }
    }

    #[test]
    fn the_check_value_of_the_standard_is_computed() {
        let mut crc = Crc64::new();
        assert_eq!(crc.finish(), 0);
        crc.update(b"123456789");
        assert_eq!(crc.finish(), 0xae8b_1486_0a79_9888);
    }

    proptest! {
        #[test]
        fn the_checksum_does_not_depend_on_the_pieces(
            body in vec(any::<u8>(), 0..20_000),
            cut in 0_usize..20_000,
        ) {
            let mut crc = Crc64::new();
            let (first, second) = body.split_at(cut.min(body.len()));
            crc.update(first);
            crc.update(second);
            let expected = crc_fast::checksum(CrcAlgorithm::Crc64Nvme, &body);
            assert_eq!(crc.finish(), expected);
        }
    }
}
