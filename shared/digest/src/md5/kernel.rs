//! The rounds of MD5, for a few digests at a time in plain Rust and for a larger batch in the lanes
//! of vectors. The choice is made at run time. The calls of the vector functions and [`fixed`] are
//! the only unsafe code.

#![cfg_attr(
    target_arch = "x86_64",
    expect(
        unsafe_code,
        reason = "calls of functions compiled for instructions that were found at run time, and an \
                  empty assembler statement"
    )
)]
#![expect(
    clippy::indexing_slicing,
    reason = "arrays, indexed by constants and by chains below their count; blocks, below the shortest input's count"
)]

#[cfg(target_arch = "x86_64")]
mod batch;

use crate::chain::BLOCK;
use crate::lanes::Lanes;
#[cfg(target_arch = "x86_64")]
use crate::lanes::spread;

/// RFC 1321, section 3.4: the left rotations of the four steps that repeat in each round.
const ROTATIONS: [[u32; 4]; 4] = [
    [7, 12, 17, 22],
    [5, 9, 14, 20],
    [4, 11, 16, 23],
    [6, 10, 15, 21],
];

/// RFC 1321, section 3.4: 2^32 times the sine of the number of the step, in radians.
#[rustfmt::skip]
const SINES: [u32; 64] = [
    0xd76a_a478, 0xe8c7_b756, 0x2420_70db, 0xc1bd_ceee, 0xf57c_0faf, 0x4787_c62a, 0xa830_4613, 0xfd46_9501,
    0x6980_98d8, 0x8b44_f7af, 0xffff_5bb1, 0x895c_d7be, 0x6b90_1122, 0xfd98_7193, 0xa679_438e, 0x49b4_0821,
    0xf61e_2562, 0xc040_b340, 0x265e_5a51, 0xe9b6_c7aa, 0xd62f_105d, 0x0244_1453, 0xd8a1_e681, 0xe7d3_fbc8,
    0x21e1_cde6, 0xc337_07d6, 0xf4d5_0d87, 0x455a_14ed, 0xa9e3_e905, 0xfcef_a3f8, 0x676f_02d9, 0x8d2a_4c8a,
    0xfffa_3942, 0x8771_f681, 0x6d9d_6122, 0xfde5_380c, 0xa4be_ea44, 0x4bde_cfa9, 0xf6bb_4b60, 0xbebf_bc70,
    0x289b_7ec6, 0xeaa1_27fa, 0xd4ef_3085, 0x0488_1d05, 0xd9d4_d039, 0xe6db_99e5, 0x1fa2_7cf8, 0xc4ac_5665,
    0xf429_2244, 0x432a_ff97, 0xab94_23a7, 0xfc93_a039, 0x655b_59c3, 0x8f0c_cc92, 0xffef_f47d, 0x8584_5dd1,
    0x6fa8_7e4f, 0xfe2c_e6e0, 0xa301_4314, 0x4e08_11a1, 0xf753_7e82, 0xbd3a_f235, 0x2ad7_d2bb, 0xeb86_d391,
];

/// All 64 steps. Each expands to `$step!(function, index of the word, number of the step, a, b, c,
/// d)`.
macro_rules! rounds {
    ($step:ident, [$f:ident, $g:ident, $h:ident, $i:ident], $a:ident, $b:ident, $c:ident, $d:ident) => {
        rounds!(@round $step, $f, 0, |n: usize| n, $a, $b, $c, $d);
        rounds!(@round $step, $g, 16, |n: usize| 5 * n + 1, $a, $b, $c, $d);
        rounds!(@round $step, $h, 32, |n: usize| 3 * n + 5, $a, $b, $c, $d);
        rounds!(@round $step, $i, 48, |n: usize| 7 * n, $a, $b, $c, $d);
    };
    (@round $step:ident, $f:ident, $n:expr, $word:expr, $a:ident, $b:ident, $c:ident, $d:ident) => {
        rounds!(@four $step, $f, $n, $word, $a, $b, $c, $d);
        rounds!(@four $step, $f, $n + 4, $word, $a, $b, $c, $d);
        rounds!(@four $step, $f, $n + 8, $word, $a, $b, $c, $d);
        rounds!(@four $step, $f, $n + 12, $word, $a, $b, $c, $d);
    };
    (@four $step:ident, $f:ident, $n:expr, $word:expr, $a:ident, $b:ident, $c:ident, $d:ident) => {
        $step!($f, $word($n) % 16, $n, $a, $b, $c, $d);
        $step!($f, $word($n + 1) % 16, $n + 1, $d, $a, $b, $c);
        $step!($f, $word($n + 2) % 16, $n + 2, $c, $d, $a, $b);
        $step!($f, $word($n + 3) % 16, $n + 3, $b, $c, $d, $a);
    };
}

#[cfg(target_arch = "x86_64")]
use rounds;

/// Returns the word. The compiler treats it as the result of an unknown instruction, and therefore
/// cannot reorder the additions before it and after it.
#[inline(always)]
fn fixed(word: u32) -> u32 {
    #[cfg(target_arch = "x86_64")]
    {
        let mut word = word;
        // SAFETY: the statement is a comment and has no instruction.
        unsafe {
            std::arch::asm!("/* {0:e} */", inout(reg) word, options(pure, nomem, nostack, preserves_flags));
        }
        word
    }
    #[cfg(not(target_arch = "x86_64"))]
    word
}

/// Work that is done between the steps of MD5, which leave most of a processor core idle.
pub(crate) trait Companion {
    /// Begins the block with this number.
    fn begin(&mut self, block: usize);

    /// Called after every fourth step, with its number and the words that it has computed.
    fn work(&mut self, step: usize, words: &mut [u32]);

    /// Ends the block.
    fn end(&mut self);
}

/// No work.
impl Companion for () {
    fn begin(&mut self, _block: usize) {}
    fn work(&mut self, _step: usize, _words: &mut [u32]) {}
    fn end(&mut self) {}
}

/// Adds the first `count` blocks of each input to its state, word by word, and does the work of
/// `companion` at the same time. The inputs must have that many blocks.
#[inline(always)]
pub(crate) fn advance_with<const N: usize>(
    states: &mut [[u32; 4]; N],
    inputs: &[&[[u8; BLOCK]]; N],
    count: usize,
    companion: &mut impl Companion,
) {
    // `b` is the result of the step before. It is added last, so that the other additions do not
    // wait. Without `fixed` the compiler adds it earlier, and MD5 takes a quarter longer.
    let f = |x: u32, b: u32, c: u32, d: u32| x.wrapping_add(d ^ (b & (c ^ d)));
    let g = |x: u32, b: u32, c: u32, d: u32| fixed(x.wrapping_add(c & !d)).wrapping_add(b & d);
    let h = |x: u32, b: u32, c: u32, d: u32| x.wrapping_add(b ^ (c ^ d));
    let i = |x: u32, b: u32, c: u32, d: u32| x.wrapping_add(c ^ (b | !d));
    let state = |word: usize| std::array::from_fn(|chain| states[chain][word]);
    let [mut a, mut b, mut c, mut d]: [[u32; N]; 4] = std::array::from_fn(state);
    for at in 0..count {
        let mut blocks = [&[0; BLOCK]; N];
        // Iterators and closures are not inlined in every build, and this runs for every block.
        macro_rules! load {
            () => {
                for chain in 0..N {
                    let input = inputs[chain];
                    blocks[chain] = &input[at];
                }
            };
        }
        load!();
        let before = [a, b, c, d];
        companion.begin(at);
        macro_rules! step {
            ($f:ident, $word:expr, $n:expr, $a:ident, $b:ident, $c:ident, $d:ident) => {
                for chain in 0..N {
                    let word = blocks[chain].as_chunks().0[$word];
                    let sum = $a[chain]
                        .wrapping_add(SINES[$n])
                        .wrapping_add(u32::from_le_bytes(word));
                    let turned = $f(fixed(sum), $b[chain], $c[chain], $d[chain]);
                    let turned = turned.rotate_left(ROTATIONS[$n / 16][$n % 4]);
                    $a[chain] = $b[chain].wrapping_add(turned);
                }
                if $n % 4 == 3 {
                    companion.work($n, &mut $a);
                }
            };
        }
        rounds!(step, [f, g, h, i], a, b, c, d);
        for chain in 0..N {
            a[chain] = a[chain].wrapping_add(before[0][chain]);
            b[chain] = b[chain].wrapping_add(before[1][chain]);
            c[chain] = c[chain].wrapping_add(before[2][chain]);
            d[chain] = d[chain].wrapping_add(before[3][chain]);
        }
        companion.end();
    }
    for (chain, state) in states.iter_mut().enumerate() {
        *state = [a[chain], b[chain], c[chain], d[chain]];
    }
}

/// Adds to each state as many blocks as the shortest input has, word by word. One digest leaves
/// most of a processor core idle, so a second one costs little more.
#[inline(never)]
pub(super) fn few<const N: usize>(states: &mut [[u32; 4]; N], inputs: &[&[[u8; BLOCK]]; N]) {
    let count = inputs.iter().map(|blocks| blocks.len()).min().unwrap_or(0);
    advance_with(states, inputs, count, &mut ());
}

/// Adds blocks to one state.
pub(super) fn one(state: &mut [u32; 4], blocks: &[[u8; BLOCK]]) {
    few(std::array::from_mut(state), &[blocks]);
}

/// The largest batch that is computed word by word.
const FEW: usize = 3;

/// An implementation of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    /// Word by word, up to [`FEW`] digests.
    Words,
    /// One digest in each lane of a vector.
    Vectors(Lanes),
    /// One digest in each lane of two AVX2 vectors.
    Pair,
}

impl Method {
    /// The fastest implementation for a batch of `chains` digests. If no implementation takes that
    /// many, the one that takes the most.
    pub(super) fn fit(chains: usize) -> Self {
        // Vectors of eight lanes take as long for two digests as for eight. With AVX-512, that is the time of one digest.
        match Lanes::detect() {
            None => Self::Words,
            Some(Lanes::Avx2) if chains <= FEW => Self::Words,
            Some(Lanes::Avx2) if chains > Lanes::Avx2.count() => Self::Pair,
            Some(lanes) => Self::Vectors(lanes.fit(chains)),
        }
    }

    /// The largest batch that [`advance`] computes with this implementation.
    pub(super) fn most(self) -> usize {
        match self {
            Self::Words => FEW,
            Self::Vectors(lanes) => lanes.count(),
            Self::Pair => Lanes::Avx2.count() * 2,
        }
    }

    /// All implementations that this machine supports.
    #[cfg(test)]
    pub(super) fn all() -> Vec<Self> {
        let lanes = Lanes::all().iter().copied();
        let pair = Lanes::detect().map(|_| Self::Pair);
        let vectors = lanes.map(Self::Vectors).chain(pair);
        vectors.chain([Self::Words]).collect()
    }
}

/// Adds to each state as many whole blocks as the shortest input has. States beyond the largest
/// batch of the implementation are not changed.
pub(super) fn advance(method: Method, states: &mut [[u32; 4]], inputs: &[&[u8]]) {
    match method {
        #[cfg(target_arch = "x86_64")]
        Method::Vectors(Lanes::Sixteen) => spread(states, inputs, |states, inputs| {
            // SAFETY: `Sixteen` is only created after its features were detected.
            unsafe { batch::sixteen(states, inputs) }
        }),
        #[cfg(target_arch = "x86_64")]
        Method::Vectors(Lanes::Eight) => spread(states, inputs, |states, inputs| {
            // SAFETY: `Eight` is only created from `Sixteen` and needs the same features.
            unsafe { batch::eight(states, inputs) }
        }),
        #[cfg(target_arch = "x86_64")]
        Method::Vectors(Lanes::Avx2) => spread(states, inputs, |states, inputs| {
            // SAFETY: `Avx2` is only created after the feature was detected.
            unsafe { batch::avx2(states, inputs) }
        }),
        #[cfg(target_arch = "x86_64")]
        Method::Pair => spread(states, inputs, |states, inputs| {
            // SAFETY: `Pair` is only created after lanes were detected, and all kinds of lanes
            // include AVX2.
            unsafe { batch::pair(states, inputs) }
        }),
        _ => match states.len() {
            1 => word_by_word::<1>(states, inputs),
            2 => word_by_word::<2>(states, inputs),
            _ => word_by_word::<FEW>(states, inputs),
        },
    }
}

/// Computes a batch of `N` digests without vectors.
fn word_by_word<const N: usize>(states: &mut [[u32; 4]], inputs: &[&[u8]]) {
    if let (Some(states), Some(inputs)) = (states.first_chunk_mut::<N>(), inputs.first_chunk::<N>())
    {
        few(states, &inputs.map(|input| input.as_chunks::<BLOCK>().0));
    }
}
