//! A single digest on a processor that has vectors but no instructions for SHA-256.
//!
//! Only the rounds depend on the block before. The message schedule does not, so it is computed for
//! eight blocks at a time, one in each lane. Signatures and other short messages have fewer blocks.
//! Their schedule is computed for two blocks at a time, with four consecutive words of a block in
//! each half of a vector.

#![expect(
    clippy::indexing_slicing,
    reason = "arrays, indexed by constants and by lanes below their length"
)]

use std::arch::x86_64::{_mm256_alignr_epi8, _mm256_bslli_epi128, _mm256_bsrli_epi128};

use bytemuck::must_cast;

use super::super::constants::ROOTS;
use super::batch::functions::avx2::scheduled;
use super::batch::sixteen_steps;
use crate::chain::BLOCK;
use crate::lanes::columns;
use crate::vectors::avx2::{Vector, add as sum, all, big_endian};

/// Blocks that share one computation of the schedule.
const AT_ONCE: usize = 8;

/// What each step adds, in rows of sixteen steps: the word of the message schedule plus the
/// constant of the step.
type Schedule<Row> = [Row; 4];
/// A row for eight blocks, indexed by step and block.
type RowOfEight = [[u32; AT_ONCE]; 16];
/// A row for two blocks, indexed by group of four steps, block, and step within the group.
type RowOfTwo = [[[u32; 4]; 2]; 4];

/// Adds blocks to a state.
#[target_feature(enable = "avx2,bmi1,bmi2")]
pub(super) fn add(state: &mut [u32; 8], blocks: &[[u8; BLOCK]]) {
    let (eights, rest) = blocks.as_chunks::<AT_ONCE>();
    for eight in eights {
        let schedule = of_eight(eight);
        for block in 0..AT_ONCE {
            rounds(state, &schedule, |row, step| row[step][block % AT_ONCE]);
        }
    }
    for two in rest.chunks(2) {
        // A single block fills both halves.
        let schedule = of_two(&two[0], &two[two.len() - 1]);
        for block in 0..two.len() {
            rounds(state, &schedule, |row, step| {
                row[step / 4][block % 2][step % 4]
            });
        }
    }
}

#[inline]
#[target_feature(enable = "avx2,bmi1,bmi2")]
fn of_eight(blocks: &[[u8; BLOCK]; AT_ONCE]) -> Schedule<RowOfEight> {
    let [a, b, c, d, e, f, g, h] = blocks;
    let mut words = columns::eight(&[a, b, c, d, e, f, g, h]);
    for word in &mut words {
        *word = big_endian(*word);
    }
    let mut schedule = [[[0; AT_ONCE]; 16]; 4];
    for (row, (adds, roots)) in schedule.iter_mut().zip(&ROOTS).enumerate() {
        macro_rules! steps {
            ($($n:literal)*) => {$(
                if row > 0 {
                    let (w15, w7) = (words[($n + 1) % 16], words[($n + 9) % 16]);
                    words[$n] = scheduled(words[$n], w15, w7, words[($n + 14) % 16]);
                }
                adds[$n] = must_cast(sum(words[$n], all(roots[$n])));
            )*};
        }
        steps!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15);
    }
    schedule
}

#[inline]
#[target_feature(enable = "avx2,bmi1,bmi2")]
fn of_two(first: &[u8; BLOCK], second: &[u8; BLOCK]) -> Schedule<RowOfTwo> {
    let quarters: [[[u8; 16]; 4]; 2] = must_cast([*first, *second]);
    let mut words = [all(0); 4];
    for (at, word) in words.iter_mut().enumerate() {
        *word = big_endian(must_cast([quarters[0][at], quarters[1][at]]));
    }
    let mut schedule = [[[[0_u32; 4]; 2]; 4]; 4];
    for (row, (groups, roots)) in schedule.iter_mut().zip(&ROOTS).enumerate() {
        for (adds, roots) in groups.iter_mut().zip(roots.as_chunks::<4>().0) {
            let next = if row == 0 { words[0] } else { next_four(words) };
            words = [words[1], words[2], words[3], next];
            *adds = must_cast(sum(next, must_cast([*roots; 2])));
        }
    }
    schedule
}

/// The four words of the schedule that follow these sixteen, in each half of the vectors.
#[inline]
#[target_feature(enable = "avx2,bmi1,bmi2")]
fn next_four([w16, w12, w8, w4]: [Vector; 4]) -> Vector {
    let w15 = _mm256_alignr_epi8::<4>(w12, w16);
    let w7 = _mm256_alignr_epi8::<4>(w4, w8);
    // The last two words depend on the first two, so a second pass adds that term. An input of zero
    // adds nothing.
    let partial = scheduled(w16, w15, w7, _mm256_bsrli_epi128::<8>(w4));
    scheduled(partial, all(0), all(0), _mm256_bslli_epi128::<8>(partial))
}

/// The 64 steps of one block.
#[inline(always)]
fn rounds<Row>(state: &mut [u32; 8], schedule: &Schedule<Row>, of: impl Fn(&Row, usize) -> u32) {
    let [mut a, mut b, mut c, mut d, mut e, mut f, mut g, mut h] = *state;
    for adds in schedule {
        macro_rules! step {
            ($n:literal, $a:ident, $b:ident, $c:ident, $d:ident, $e:ident, $f:ident, $g:ident, $h:ident) => {
                let big1 = $e.rotate_right(6) ^ $e.rotate_right(11) ^ $e.rotate_right(25);
                let big0 = $a.rotate_right(2) ^ $a.rotate_right(13) ^ $a.rotate_right(22);
                // No bit is set in both operands, so a sum equals a bitwise OR. The processor can
                // reorder the additions and waits less.
                let chosen = ($e & $f).wrapping_add(!$e & $g);
                $h = $h
                    .wrapping_add(of(adds, $n))
                    .wrapping_add(chosen)
                    .wrapping_add(big1);
                $d = $d.wrapping_add($h);
                let majority = ($b & $c).wrapping_add($a & ($b ^ $c));
                $h = $h.wrapping_add(big0).wrapping_add(majority);
            };
        }
        sixteen_steps!(step, a, b, c, d, e, f, g, h);
    }
    for (word, more) in state.iter_mut().zip([a, b, c, d, e, f, g, h]) {
        *word = word.wrapping_add(more);
    }
}
