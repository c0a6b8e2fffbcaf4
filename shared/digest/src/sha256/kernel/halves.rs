//! Up to four digests on a processor that has AVX-512 but no instructions for SHA-256.
//!
//! A step of SHA-256 computes two new words, `a` and `e`, with formulas of the same shape. Here they
//! lie in neighbouring lanes, so that twelve vector instructions replace about 24 integer
//! instructions. `a` needs the new `e`, and therefore follows two steps behind:
//!
//! ```text
//!   even lane   e[t+1] = Σ1(e[t])   + Ch(e[t], e[t-1], e[t-2])    + a[t-3] + e[t-3] + K[t] + W[t]
//!   odd lane    a[t-1] = Σ0(a[t-2]) + Maj(a[t-2], a[t-3], a[t-4]) + e[t-1] - a[t-5]
//! ```
//!
//! A block thus takes 66 steps. The message schedule is computed in eight lanes: for eight blocks of
//! one digest, four blocks of two digests, or two blocks of four.

#![expect(
    clippy::indexing_slicing,
    reason = "arrays, indexed by constants and by lanes below their length; blocks, below the shortest input's count"
)]

use std::arch::asm;
use std::arch::x86_64::__m256i;

use bytemuck::must_cast;

use super::super::constants::ROOTS;
use super::batch::functions::eight::scheduled;
use crate::chain::BLOCK;
use crate::lanes::columns;
use crate::vectors::eight::{add, all, big_endian};

const LANES: usize = 8;
/// The most digests, each of which takes two lanes.
pub(super) const MOST: usize = LANES / 2;

/// For each step, a row of the words of the message schedule plus the constant of the step. The last
/// two steps use only their odd lanes, and a row is read from any of its lanes on, so three unused
/// rows follow.
#[repr(align(64))]
struct Schedule([[u32; LANES]; 67]);

/// The states before a block, as pairs of an even and an odd lane: `h` and nothing, `g` and nothing,
/// `f` and `d`, `e` and `c`, nothing and `b`, nothing and `a`. The last six steps of a block have
/// their results in the same places.
type Pairs = [__m256i; 6];

/// Adds to each of at most [`MOST`] states as many blocks as the shortest input has.
///
/// This is compiled for AVX2. Otherwise the compiler would use some vectors of 512 bits, for which a
/// Skylake lowers its clock and switches off one of its three vector units.
///
/// # Safety
/// The processor must have the features `avx512f`, `avx512bw` and `avx512vl`.
#[target_feature(enable = "avx2")]
pub(super) unsafe fn few(states: &mut [[u32; 8]], inputs: &[&[[u8; BLOCK]]]) {
    // The lanes of each digest. The first two have its state.
    let width = LANES / states.len().clamp(1, MOST).next_power_of_two();
    let mut lanes = [[0_u32; LANES]; 6];
    for (even, &[a, b, c, d, e, f, g, h]) in (0..LANES).step_by(width).zip(&*states) {
        let pairs = [[h, 0], [g, 0], [f, d], [e, c], [0, b], [0, a]];
        for (lanes, pair) in lanes.iter_mut().zip(pairs) {
            [lanes[even], lanes[even + 1]] = pair;
        }
    }
    let mut pairs: Pairs = must_cast(lanes);
    let mut schedule = Schedule([[0; LANES]; 67]);
    let count = inputs.iter().map(|blocks| blocks.len()).min().unwrap_or(0);
    for at in 0..count {
        let lane = at & (width - 1);
        if lane == 0 {
            let words = words_of(inputs, width, at);
            // SAFETY: the caller has checked the features.
            unsafe { fill(&mut schedule, &words) };
        }
        // SAFETY: the caller has checked the features.
        unsafe { add_block(&mut pairs, &schedule, lane) };
    }
    let [h, g, fd, ec, b, a]: [[u32; LANES]; 6] = must_cast(pairs);
    for (even, state) in (0..LANES).step_by(width).zip(states) {
        let odd = even + 1;
        *state = [
            a[odd], b[odd], ec[odd], fd[odd], ec[even], fd[even], g[even], h[even],
        ];
    }
}

/// Returns the words of `width` blocks of each input, from block `at` on. Lanes without a block repeat
/// another lane.
#[inline]
#[target_feature(enable = "avx2")]
fn words_of(inputs: &[&[[u8; BLOCK]]], width: usize, at: usize) -> [__m256i; 16] {
    let mut blocks = [&inputs[0][at]; LANES];
    for (lanes, input) in blocks.chunks_mut(width).zip(inputs) {
        for (lane, block) in lanes.iter_mut().zip(&input[at..]) {
            *lane = block;
        }
    }
    let mut words = columns::eight(&blocks);
    for word in &mut words {
        *word = big_endian(*word);
    }
    words
}

/// Computes the schedule from the words of the blocks.
#[target_feature(enable = "avx512f,avx512bw,avx512vl")]
fn fill(schedule: &mut Schedule, words: &[__m256i; 16]) {
    let mut words = *words;
    let [first, later @ ..] = &ROOTS;
    let (first_adds, later_adds) = schedule.0.split_at_mut(16);
    macro_rules! steps {
        ($($n:literal)*) => {
            $(first_adds[$n] = must_cast(add(words[$n], all(first[$n])));)*
            for (adds, roots) in later_adds.as_chunks_mut::<16>().0.iter_mut().zip(later) {$(
                let (w15, w7) = (words[($n + 1) % 16], words[($n + 9) % 16]);
                words[$n] = scheduled(words[$n], w15, w7, words[($n + 14) % 16]);
                adds[$n] = must_cast(add(words[$n], all(roots[$n])));
            )*}
        };
    }
    steps!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);
}

/// The instructions of one step, with the row at this offset from `rows`. `$sum` has the result of the
/// fourth last step with its odd lanes negated, and `$signed` gets the same for the next step.
///
/// Only four instructions in a row depend on the step before. Other orders with that property take up
/// to a third longer on a Skylake.
#[rustfmt::skip]
macro_rules! step {
    (0, $offset:literal) => { step!("{v3}", "{v2}", "{v1}", "{v0}", "{s0}", "{s1}", $offset) };
    (1, $offset:literal) => { step!("{v0}", "{v3}", "{v2}", "{v1}", "{s1}", "{s0}", $offset) };
    (2, $offset:literal) => { step!("{v1}", "{v0}", "{v3}", "{v2}", "{s0}", "{s1}", $offset) };
    (3, $offset:literal) => { step!("{v2}", "{v1}", "{v0}", "{v3}", "{s1}", "{s0}", $offset) };
    ($newest:literal, $second:literal, $third:literal, $next:literal, $sum:literal, $signed:literal, $offset:literal) => {
        concat!(
            "vpsignd ", $signed, ", ", $third, ", {signs}\n",
            // Ch in the even lanes, and Maj in the odd lanes.
            "vpternlogd ", $third, " {{k1}}, ", $newest, ", ", $second, ", 0xb8\n",
            "vpternlogd ", $third, " {{k2}}, ", $newest, ", ", $second, ", 0xe8\n",
            "vpaddd ", $sum, " {{k1}}, ", $sum, ", [{rows} + ", $offset, "]\n",
            "vprorvd {t3}, ", $newest, ", {by3}\n",
            "vprorvd {t2}, ", $newest, ", {by2}\n",
            "vprorvd ", $next, ", ", $newest, ", {by1}\n",
            // The word of the other half.
            "vpshufd {t1}, ", $second, ", 0xb1\n",
            "vpaddd ", $sum, ", ", $sum, ", {t1}\n",
            "vpternlogd ", $next, ", {t2}, {t3}, 0x96\n",
            "vpaddd ", $sum, ", ", $sum, ", ", $third, "\n",
            "vpaddd ", $next, ", ", $next, ", ", $sum,
        )
    };
}

/// The instructions that add a result to the vector at this offset from `pairs`.
#[rustfmt::skip]
macro_rules! keep {
    ($result:literal, $offset:literal) => {
        concat!(
            "vpaddd {t1}, ", $result, ", [{pairs} + ", $offset, "]\n",
            "vmovdqa [{pairs} + ", $offset, "], {t1}",
        )
    };
}

/// A vector with one word in the even lanes and another in the odd lanes.
#[inline]
fn both(even: i32, odd: i32) -> __m256i {
    must_cast([[even, odd]; MOST])
}

/// The 66 steps of one block, whose words begin in this lane of the schedule. The steps are a loop,
/// because the processor decodes such long instructions more slowly than it executes them.
///
/// # Safety
/// The processor must have the features `avx512f` and `avx512vl`.
#[inline]
#[target_feature(enable = "avx2")]
unsafe fn add_block(pairs: &mut Pairs, schedule: &Schedule, lane: usize) {
    let rows = &schedule.0.as_flattened()[lane..][..66 * LANES];
    let [h, g, fd, ec, ..] = *pairs;
    // SAFETY: the instructions read the 66 rows of 32 bytes, and change only the six vectors.
    unsafe {
        asm!(
            // The masks of the even and of the odd lanes.
            "kmovw k1, {even:e}",
            "knotw k2, k1",
            // The first two values of `a` belong to the state before the block.
            step!(0, 0),
            "vpblendd {v0}, {v0}, [{pairs} + 128], 0xaa",
            step!(1, 32),
            "vpblendd {v1}, {v1}, [{pairs} + 160], 0xaa",
            ".p2align 5",
            "2:",
            step!(2, 64),
            step!(3, 96),
            step!(0, 128),
            step!(1, 160),
            "add {rows}, 128",
            "dec {turns:e}",
            "jnz 2b",
            keep!("{v0}", 0),
            keep!("{v1}", 32),
            step!(2, 64),
            keep!("{v2}", 64),
            step!(3, 96),
            keep!("{v3}", 96),
            step!(0, 128),
            keep!("{v0}", 128),
            step!(1, 160),
            keep!("{v1}", 160),
            pairs = in(reg) pairs.as_mut_ptr(),
            rows = inout(reg) rows.as_ptr() => _,
            turns = inout(reg) 15 => _,
            even = in(reg) 0x55,
            s0 = inout(ymm_reg) h => _,
            s1 = out(ymm_reg) _,
            v0 = out(ymm_reg) _,
            v1 = inout(ymm_reg) g => _,
            v2 = inout(ymm_reg) fd => _,
            v3 = inout(ymm_reg) ec => _,
            t1 = out(ymm_reg) _,
            t2 = out(ymm_reg) _,
            t3 = out(ymm_reg) _,
            signs = in(ymm_reg) both(1, -1),
            by1 = in(ymm_reg) both(6, 2),
            by2 = in(ymm_reg) both(11, 13),
            by3 = in(ymm_reg) both(25, 22),
            out("k1") _,
            out("k2") _,
            options(nostack)
        );
    }
}
