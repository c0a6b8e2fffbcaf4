//! Compares SHA-256 with the vectors of the standard, and each implementation with another crate.

use proptest::prelude::*;

use super::*;
use crate::Sha256;
use crate::chain::Rounds as _;
use crate::lanes::Lanes;

/// NIST's examples for FIPS 180-4, and the long example of the first edition.
#[test]
fn the_examples_of_the_standard_hold() {
    let long = vec![b'a'; 1_000_000];
    for (text, digest) in [
        (
            b"".as_slice(),
            "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
        ),
        (
            b"abc",
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad",
        ),
        (
            b"abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq",
            "248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1",
        ),
        (
            &long,
            "cdc76e5c9914fb9281a1c7e284d73e67f1809a48a497200e046d39ccc7112cd0",
        ),
    ] {
        assert_eq!(hex::encode(Sha256::of(text)), digest);
    }
}

fn bytes(length: usize, seed: u64) -> Vec<u8> {
    (0..length as u64)
        .map(|at| (seed.wrapping_mul(at + 1) >> 32) as u8)
        .collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// The number of blocks is not always a multiple of eight. The test covers the implementation
    /// that this machine uses and the one for processors without instructions for SHA-256.
    #[test]
    fn blocks_of_one_chain_are_added_as_the_other_implementation_does(blocks in 0_usize..40, seed: u64) {
        let bytes = bytes(blocks * BLOCK, seed);
        let blocks = bytes.as_chunks().0;
        let mut expected = Rounds::INITIAL;
        sha2::block_api::compress256(&mut expected, blocks);
        for add in kernel::ways_alone() {
            let mut state = Rounds::INITIAL;
            add(&mut state, blocks);
            prop_assert_eq!(state, expected);
        }
    }

    /// The inputs have different lengths, and end anywhere within the blocks of one schedule.
    #[test]
    #[cfg(target_arch = "x86_64")]
    fn two_lanes_for_each_digest_make_the_same_states(blocks in 0_usize..20, chains in 1_usize..5, seed: u64) {
        let bodies: Vec<_> = (0..chains).map(|chain| bytes((blocks + chain) * BLOCK, seed.rotate_left(chain as u32))).collect();
        let inputs: Vec<&[[u8; BLOCK]]> = bodies.iter().map(|body| body.as_chunks().0).collect();
        let mut states: Vec<_> = (0..chains as u32).map(|chain| Rounds::INITIAL.map(|word| word ^ chain)).collect();
        let mut expected = states.clone();
        if kernel::in_halves(&mut states, &inputs) {
            for (state, input) in expected.iter_mut().zip(&inputs) {
                sha2::block_api::compress256(state, &input[..blocks]);
            }
        }
        prop_assert_eq!(states, expected);
    }

    #[test]
    fn every_set_of_lanes_makes_the_same_states(blocks in 1_usize..5, chains in 1_usize..17, seed: u64) {
        let bytes = bytes(chains * blocks * BLOCK, seed);
        let inputs: Vec<&[u8]> = bytes.chunks(blocks * BLOCK).collect();
        let mut expected = vec![Rounds::INITIAL; chains];
        for (state, input) in expected.iter_mut().zip(&inputs) {
            sha2::block_api::compress256(state, input.as_chunks().0);
        }
        for lanes in Lanes::all() {
            let mut states = vec![Rounds::INITIAL; chains];
            let many = states.chunks_mut(lanes.count()).zip(inputs.chunks(lanes.count()));
            many.for_each(|(states, inputs)| kernel::advance(*lanes, states, inputs));
            prop_assert_eq!(&states, &expected, "{:?}", lanes);
        }
        let (fewest, most) = kernel::batch_sizes();
        if fewest <= most {
            let mut states = vec![Rounds::INITIAL; chains];
            let many = states.chunks_mut(most).zip(inputs.chunks(most));
            many.for_each(|(states, inputs)| kernel::update_batch(states, inputs));
            prop_assert_eq!(&states, &expected, "the fastest method");
        }
    }
}
