//! The lanes of a vector. A batch places the state of each digest into one lane.

#![allow(
    clippy::indexing_slicing,
    reason = "arrays, indexed by constants and by lanes below their length"
)]

/// The kinds of vectors, by their number of lanes.
#[cfg_attr(
    not(any(test, target_arch = "x86_64")),
    expect(dead_code, reason = "no other processor's vectors are used")
)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lanes {
    /// Sixteen lanes with AVX-512.
    Sixteen,
    /// Eight lanes with AVX-512. A small batch is faster in these than in sixteen.
    Eight,
    /// Eight lanes with AVX2 alone.
    Avx2,
}

impl Lanes {
    /// The widest vectors of this machine.
    pub(crate) fn detect() -> Option<Self> {
        #[cfg(target_arch = "x86_64")]
        {
            let avx512 = is_x86_feature_detected!("avx512f")
                && is_x86_feature_detected!("avx512bw")
                && is_x86_feature_detected!("avx512vl");
            if avx512 {
                return Some(Self::Sixteen);
            }
            if is_x86_feature_detected!("avx2") {
                return Some(Self::Avx2);
            }
        }
        None
    }

    /// All kinds of vectors that this machine supports.
    #[cfg(test)]
    pub(crate) fn all() -> &'static [Self] {
        match Self::detect() {
            Some(Self::Sixteen) => &[Self::Sixteen, Self::Eight, Self::Avx2],
            Some(_) => &[Self::Avx2],
            None => &[],
        }
    }

    /// The number of lanes.
    pub(crate) fn count(self) -> usize {
        match self {
            Self::Sixteen => 16,
            Self::Eight | Self::Avx2 => 8,
        }
    }

    /// The fastest kind for a batch of `chains` digests.
    pub(crate) fn fit(self, chains: usize) -> Self {
        match self {
            Self::Sixteen if chains <= Self::Eight.count() => Self::Eight,
            _ => self,
        }
    }
}

/// Transposes up to `L` states of `W` words into lanes, calls `work` and writes the states back.
/// Lanes without a digest repeat the first one and their result is dropped. States beyond `L` are
/// not changed.
#[cfg(target_arch = "x86_64")]
pub(crate) fn spread<const W: usize, const L: usize>(
    states: &mut [[u32; W]],
    inputs: &[&[u8]],
    work: impl FnOnce(&mut [[u32; L]; W], &[&[u8]; L]),
) {
    let (Some(first), Some(input)) = (states.first().copied(), inputs.first()) else {
        return;
    };
    let state = |lane: usize| states.get(lane).copied().unwrap_or(first);
    let mut lanes: [[u32; L]; W] =
        std::array::from_fn(|word| std::array::from_fn(|lane| state(lane)[word]));
    let inputs: [&[u8]; L] = std::array::from_fn(|lane| *inputs.get(lane).unwrap_or(input));
    work(&mut lanes, &inputs);
    for (lane, state) in states.iter_mut().take(L).enumerate() {
        *state = std::array::from_fn(|word| lanes[word][lane]);
    }
}

/// Loads the words of the next block of each digest into the vectors of x86-64. It transposes with
/// shuffles. Loading word by word would add a fifth to the time of SHA-256 and half to that of MD5.
#[cfg(target_arch = "x86_64")]
pub(crate) mod columns {
    use std::arch::x86_64::{
        __m256i, __m512i, _mm256_permute2x128_si256, _mm256_unpackhi_epi32, _mm256_unpackhi_epi64,
        _mm256_unpacklo_epi32, _mm256_unpacklo_epi64, _mm512_shuffle_i32x4, _mm512_unpackhi_epi32,
        _mm512_unpackhi_epi64, _mm512_unpacklo_epi32, _mm512_unpacklo_epi64,
    };

    use bytemuck::must_cast;

    use crate::chain::BLOCK;

    type Block = [u8; BLOCK];

    /// The 16 words of 16 blocks.
    #[inline]
    #[target_feature(enable = "avx512f,avx512bw,avx512vl")]
    pub(crate) fn sixteen(blocks: &[&Block; 16]) -> [__m512i; 16] {
        // Transposes four blocks. Quarter p of the j-th vector has word 4 p + j of each.
        macro_rules! quarters {
            ($a:literal, $b:literal, $c:literal, $d:literal) => {{
                let (a, b): (__m512i, __m512i) = (must_cast(*blocks[$a]), must_cast(*blocks[$b]));
                let (c, d): (__m512i, __m512i) = (must_cast(*blocks[$c]), must_cast(*blocks[$d]));
                let (ab, cd) = (_mm512_unpacklo_epi32(a, b), _mm512_unpacklo_epi32(c, d));
                let (even, odd) = (_mm512_unpacklo_epi64(ab, cd), _mm512_unpackhi_epi64(ab, cd));
                let (ab, cd) = (_mm512_unpackhi_epi32(a, b), _mm512_unpackhi_epi32(c, d));
                [
                    even,
                    odd,
                    _mm512_unpacklo_epi64(ab, cd),
                    _mm512_unpackhi_epi64(ab, cd),
                ]
            }};
        }
        let quarters = [
            quarters!(0, 1, 2, 3),
            quarters!(4, 5, 6, 7),
            quarters!(8, 9, 10, 11),
            quarters!(12, 13, 14, 15),
        ];
        let [a, b, c, d] = quarters;
        let mut words = [a[0]; 16];
        macro_rules! four {
            ($($j:literal)*) => {$({
                let (ab, cd) = (
                    _mm512_shuffle_i32x4::<0x88>(a[$j], b[$j]),
                    _mm512_shuffle_i32x4::<0x88>(c[$j], d[$j]),
                );
                words[$j] = _mm512_shuffle_i32x4::<0x88>(ab, cd);
                words[8 + $j] = _mm512_shuffle_i32x4::<0xdd>(ab, cd);
                let (ab, cd) = (
                    _mm512_shuffle_i32x4::<0xdd>(a[$j], b[$j]),
                    _mm512_shuffle_i32x4::<0xdd>(c[$j], d[$j]),
                );
                words[4 + $j] = _mm512_shuffle_i32x4::<0x88>(ab, cd);
                words[12 + $j] = _mm512_shuffle_i32x4::<0xdd>(ab, cd);
            })*};
        }
        four!(0 1 2 3);
        words
    }

    /// The 16 words of 8 blocks.
    #[inline]
    #[target_feature(enable = "avx2")]
    pub(crate) fn eight(blocks: &[&Block; 8]) -> [__m256i; 16] {
        let halves: [[__m256i; 2]; 8] = [
            must_cast(*blocks[0]),
            must_cast(*blocks[1]),
            must_cast(*blocks[2]),
            must_cast(*blocks[3]),
            must_cast(*blocks[4]),
            must_cast(*blocks[5]),
            must_cast(*blocks[6]),
            must_cast(*blocks[7]),
        ];
        let mut words = [halves[0][0]; 16];
        macro_rules! quarters {
            ($half:literal, $a:literal, $b:literal, $c:literal, $d:literal) => {{
                let (a, b) = (halves[$a][$half], halves[$b][$half]);
                let (c, d) = (halves[$c][$half], halves[$d][$half]);
                let (ab, cd) = (_mm256_unpacklo_epi32(a, b), _mm256_unpacklo_epi32(c, d));
                let (even, odd) = (_mm256_unpacklo_epi64(ab, cd), _mm256_unpackhi_epi64(ab, cd));
                let (ab, cd) = (_mm256_unpackhi_epi32(a, b), _mm256_unpackhi_epi32(c, d));
                [
                    even,
                    odd,
                    _mm256_unpacklo_epi64(ab, cd),
                    _mm256_unpackhi_epi64(ab, cd),
                ]
            }};
        }
        macro_rules! half {
            ($half:literal, $($j:literal)*) => {{
                let low = quarters!($half, 0, 1, 2, 3);
                let high = quarters!($half, 4, 5, 6, 7);
                $(
                    words[8 * $half + $j] = _mm256_permute2x128_si256::<0x20>(low[$j], high[$j]);
                    words[8 * $half + 4 + $j] = _mm256_permute2x128_si256::<0x31>(low[$j], high[$j]);
                )*
            }};
        }
        half!(0, 0 1 2 3);
        half!(1, 0 1 2 3);
        words
    }

    /// The 16 words of 16 blocks, in two vectors each.
    #[inline]
    #[target_feature(enable = "avx2")]
    pub(crate) fn pair(blocks: &[&Block; 16]) -> [[__m256i; 2]; 16] {
        let [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p] = *blocks;
        let first = eight(&[a, b, c, d, e, f, g, h]);
        let second = eight(&[i, j, k, l, m, n, o, p]);
        std::array::from_fn(|word| [first[word], second[word]])
    }
}
