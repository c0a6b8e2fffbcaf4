//! The file of `cairn admin backup`, and the snapshot file in it.
//!
//! ```text
//!   0 | pieces of the backup: kind, body
//!   1 | length of the parts | frames of the snapshot file: kind, body
//! ```

use bytes::Bytes;
use cairn_digest::Sha256;
use cairn_snapshot::{RowDecoder, RowStream, SnapshotMeta};
use cairn_store::{Batch, MemoryStore, OrderedStore as _};
use cairn_wire::backup::{self, Decoder, Encoder, HEAD_LEN, Head, Malformed, Piece};

use crate::Verdict;
use crate::input::{crc64, field, joined, part, pieces, put};

const PIECES: u8 = 0;
const FRAMES: u8 = 1;
const SNAPSHOT_MAGIC: &[u8] = b"CAIRNSN1";
const TRAILER: u8 = 3;

pub(crate) fn seeds() -> [Vec<u8>; 2] {
    let (store, mut batch) = (MemoryStore::new(), Batch::default());
    batch.put("a key", "a value, a value, a value, a value");
    batch.put("another key", "");
    store.commit(&batch).expect("a store in memory");
    let meta = SnapshotMeta {
        position: None,
        membership: vec![1, 2],
        hash: [3; 32],
    };
    let (mut stream, mut file) = (RowStream::new([1; 16], meta), Vec::new());
    while !stream.has_ended() {
        file.extend(stream.next_piece(&*store.view()).expect("rows"));
    }
    let (mut rest, mut frames) = (part(&file, 8..file.len()), Vec::new());
    while let Some(head) = rest.split_off(..13) {
        let body = rest.split_off(..u32::from_le_bytes(field(head, 0)) as usize);
        frames.push([part(head, 4..5), body.expect("a frame")].concat());
    }
    let mut encoder = Encoder::default();
    let encoded = [encoder.part(&file), encoder.end()].map(|piece| {
        let piece = piece.strip_prefix(&backup::MAGIC).unwrap_or(&piece);
        [part(piece, 0..1), part(piece, HEAD_LEN..piece.len())].concat()
    });
    [
        [&[PIECES][..], &joined(&encoded)].concat(),
        [&[FRAMES, 20][..], &joined(&frames)].concat(),
    ]
}

pub(crate) fn check(input: &[u8]) -> Verdict {
    match *input {
        [PIECES, ref rest @ ..] => check_pieces(rest),
        [FRAMES, part_len, ref rest @ ..] => check_frames(usize::from(part_len) + 1, rest),
        _ => Verdict::Refused,
    }
}

fn decode(decoder: &mut Decoder, piece: &[u8]) -> Result<Piece, Malformed> {
    let head = Head::decode(field(piece, 0))?;
    decoder.piece(head, part(piece, HEAD_LEN..HEAD_LEN + head.body_len))
}

fn check_pieces(input: &[u8]) -> Verdict {
    let mut decoder = Decoder::default();
    for (number, (kind, body)) in (0_u64..).zip(pieces(input).filter_map(<[u8]>::split_first)) {
        let sum = crc64(&[&number.to_le_bytes(), &[*kind], body]).to_le_bytes();
        let length = (body.len() as u32).to_le_bytes();
        match decode(&mut decoder, &[&[*kind][..], &length, &sum, body].concat()) {
            Ok(Piece::Part(bytes)) => {
                let again = Encoder::default().part(&bytes);
                let again = part(&again, backup::MAGIC.len()..again.len());
                assert!(decode(&mut Decoder::default(), again) == Ok(Piece::Part(bytes)));
            }
            Ok(Piece::End) => return Verdict::Accepted,
            Err(Malformed::Checksum(_)) => panic!("a right checksum is refused"),
            Ok(Piece::Failure(_)) | Err(_) => break,
        }
    }
    Verdict::Refused
}

/// Returns the rows of a complete file.
fn rows_of(file: &[u8], part_len: usize) -> Option<Vec<(Bytes, Bytes)>> {
    let (mut decoder, mut rows) = (RowDecoder::default(), Vec::new());
    for bytes in file.chunks(part_len) {
        decoder.push(bytes);
        while let Some(more) = decoder.next_rows().ok()? {
            rows.extend(more);
        }
    }
    decoder.is_complete().then_some(rows)
}

fn check_frames(part_len: usize, input: &[u8]) -> Verdict {
    let mut file = SNAPSHOT_MAGIC.to_vec();
    for (kind, body) in pieces(input).filter_map(<[u8]>::split_first) {
        let mut body = body.to_vec();
        if *kind == TRAILER {
            put(&mut body, 8, &Sha256::of(&file));
        }
        let offset = (file.len() as u64).to_le_bytes();
        let sum = crc64(&[SNAPSHOT_MAGIC, &offset, &[*kind], &body]).to_le_bytes();
        let length = (body.len() as u32).to_le_bytes();
        file.extend([&length[..], &[*kind], &sum, &body].concat());
        if *kind == TRAILER {
            break;
        }
    }
    let rows = rows_of(&file, usize::MAX);
    assert_eq!(rows_of(&file, part_len), rows);
    file.pop();
    assert_eq!(rows_of(&file, usize::MAX), None, "a cut file is complete");
    Verdict::accepted_if(rows.is_some())
}
