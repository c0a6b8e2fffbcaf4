use cairn_model::frame_index::FrameIndex;

use super::*;

fn text(length: usize) -> Vec<u8> {
    let lines = (0..).flat_map(|number: u32| format!("line {number}\n").into_bytes());
    lines.take(length).collect()
}

fn compress(plain: &[u8]) -> CompressedChunk {
    let mut encoder = FrameEncoder::new().unwrap();
    for piece in plain.chunks(100_000) {
        encoder.push(piece).unwrap();
    }
    encoder.finish().unwrap()
}

fn verify(stored: &[u8], plain: &[u8]) -> Option<Vec<u32>> {
    let mut verifier = FrameVerifier::default();
    stored.chunks(999).for_each(|piece| verifier.push(piece));
    let mut sum = cairn_digest::Sha256::new();
    sum.update(plain);
    verifier.finish(&sum.finish())
}

#[test]
fn every_range_has_the_plain_bytes() {
    let plain = text(2 * FRAME_LEN + 5);
    let chunk = compress(&plain);
    let stored = chunk.frames.concat();
    let index = FrameIndex {
        length: plain.len() as u64,
        ends: &chunk.ends,
    };
    let borders = [
        0,
        1,
        FRAME_LEN - 1,
        FRAME_LEN,
        2 * FRAME_LEN + 1,
        plain.len(),
    ];
    for from in borders {
        for to in borders.into_iter().filter(|to| *to > from) {
            let range = from as u64..to as u64;
            let needed = index.stored_range(range.clone());
            let needed =
                usize::try_from(needed.start).unwrap()..usize::try_from(needed.end).unwrap();
            let read = decompress_range(index, range, &stored[needed]).unwrap();
            assert!(read.concat() == plain[from..to], "{from}..{to}");
        }
    }
}

#[test]
fn the_frames_tell_their_own_ends() {
    for length in [5_000, FRAME_LEN, 2 * FRAME_LEN + 1] {
        let plain = text(length);
        let chunk = compress(&plain);
        assert_eq!(verify(&chunk.frames.concat(), &plain), Some(chunk.ends));
    }
}

#[test]
fn a_flipped_bit_never_gives_other_bytes() {
    let plain = text(3_000);
    let chunk = compress(&plain);
    let index = FrameIndex {
        length: 3_000,
        ends: &chunk.ends,
    };
    for at in 0..chunk.frames[0].len() {
        let mut stored = chunk.frames.concat();
        stored[at] ^= 2;
        let read = decompress_range(index, 0..3_000, &stored).ok();
        assert!(read.is_none_or(|read| read.concat() == plain), "byte {at}");
    }
}

#[test]
fn only_the_stored_form_of_the_same_bytes_is_verified() {
    let plain = text(FRAME_LEN + 5_000);
    let stored = compress(&plain).frames.concat();
    let other_cut = [
        compress(&plain[..9_000]).frames,
        compress(&plain[9_000..]).frames,
    ];
    for wrong in [
        plain.clone(),
        stored[..stored.len() - 1].to_vec(),
        [&stored[..], &[0]].concat(),
        other_cut.concat().concat(),
        zstd::bulk::compress(&plain, 1).unwrap(),
        compress(&plain[1..]).frames.concat(),
    ] {
        assert_eq!(verify(&wrong, &plain), None);
    }
}
