//! The frames between processes, the messages in them, and the [TLS records](crate::tls_records) around them.
//!
//! ```text
//!   0 | version | length of the packets | pieces: type, repair, payload
//!   1 | the input of the TLS records
//! ```

use bytes::Bytes;
use cairn_wire::frame::{FrameAssembler, FrameError, FrameHeader, FrameType, Step};
use cairn_wire::{Codec, control, metadata, raft, sites, storage};
use prost::Message;

use crate::input::{crc32c, joined, pieces};
use crate::{Verdict, tls_records};

const FRAMES: u8 = 0;
const RECORDS: u8 = 1;
/// With this value of `repair`, a piece is sent as it is, without a header.
const RAW: u8 = 255;
const OF_CELLS: u8 = 0x80;

type Frames = Vec<(FrameType, Vec<u8>)>;

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let hello = control::Control {
        body: Some(control::control::Body::Hello(control::Hello {
            protocol_min: 1,
            protocol_max: 2,
            ..Default::default()
        })),
    };
    let read = storage::Request {
        call: Some(storage::request::Call::Read(storage::Read {
            disk: vec![1; 16].into(),
            cells: 4,
            ..Default::default()
        })),
        ..Default::default()
    };
    let entry = metadata::Entry {
        command: Some(metadata::entry::Command::PutObject(Default::default())),
        ..Default::default()
    };
    let query = metadata::Request {
        call: Some(metadata::request::Call::Query(Default::default())),
        ..Default::default()
    };
    let append = raft::CallMessage {
        call: Some(raft::call_message::Call::Append(raft::Append {
            entries: vec![Default::default()],
            ..Default::default()
        })),
        ..Default::default()
    };
    let frame = |kind: FrameType, payload: &[u8]| [&[kind.number(), 0], payload].concat();
    let cells = [&[FrameType::Storage.number() | OF_CELLS, 0][..], b"cells"].concat();
    let header = FrameHeader::of(2, FrameType::Path, [&b""[..]]).expect("a short frame");
    let streams = [
        vec![frame(FrameType::Control, &hello.encode_to_vec())],
        vec![frame(FrameType::Storage, &read.encode_to_vec()), cells],
        vec![frame(FrameType::Metadata, &entry.to_bytes())],
        vec![frame(FrameType::Metadata, &query.to_bytes())],
        vec![frame(FrameType::Consensus, &append.encode_to_vec())],
        vec![frame(FrameType::Delta, &[])],
        vec![frame(FrameType::SyncRequest, &[])],
        vec![[&[0, RAW][..], &header.to_bytes()].concat()],
    ];
    let frames = streams.map(|stream| [&[FRAMES, 2, 4][..], &joined(&stream)].concat());
    let records = tls_records::seeds().map(|seed| [&[RECORDS][..], &seed].concat());
    frames.into_iter().chain(records).collect()
}

pub(crate) fn check(input: &[u8]) -> Verdict {
    match *input {
        [FRAMES, version, packet_len, ref rest @ ..] => {
            check_frames(version, usize::from(packet_len) + 1, rest)
        }
        [RECORDS, ref rest @ ..] => tls_records::check(rest),
        _ => Verdict::Refused,
    }
}

/// Encodes a frame as `docs/internals/formats/wire.md` says.
fn encode(version: u8, kind: u8, payload: &[u8]) -> Vec<u8> {
    let head = [&[version, kind][..], &(payload.len() as u32).to_be_bytes()].concat();
    let covered = if kind & OF_CELLS == 0 { payload } else { &[] };
    let [a, b, c, d] = crc32c(&[&head, covered]).to_be_bytes();
    [&head[..], &[a ^ c, b ^ d], payload].concat()
}

fn check_frames(version: u8, packet_len: usize, input: &[u8]) -> Verdict {
    let (mut stream, mut sent) = (Vec::new(), Some(Frames::new()));
    for piece in pieces(input) {
        match *piece {
            [_, RAW, ref bytes @ ..] => {
                stream.extend_from_slice(bytes);
                sent = None;
            }
            [kind, _, ref payload @ ..] => {
                stream.extend(encode(version, kind, payload));
                let known = FrameType::from_number(kind).map(|kind| (kind, payload.to_vec()));
                sent = sent.zip(known).map(|(mut sent, frame)| {
                    sent.push(frame);
                    sent
                });
            }
            _ => {}
        }
    }
    let whole = assemble(version, &stream, usize::MAX);
    assert_eq!(assemble(version, &stream, packet_len), whole);
    if let Some(sent) = sent {
        assert_eq!(whole, Ok(sent));
    }
    let frames = whole.unwrap_or_default();
    let decoded = frames.iter().filter(|(kind, bytes)| decodes(*kind, bytes));
    Verdict::accepted_if(decoded.count() > 0)
}

fn assemble(version: u8, stream: &[u8], packet_len: usize) -> Result<Frames, FrameError> {
    let (mut assembler, mut frames) = (FrameAssembler::new(version), Frames::new());
    let mut rest = Bytes::copy_from_slice(stream);
    while !rest.is_empty() {
        assert!(assembler.wanted() > 0);
        let packet = rest.split_to(assembler.wanted().min(packet_len).min(rest.len()));
        if let Step::Frame(kind, payload) = assembler.take(packet)? {
            assert!(assembler.is_between_frames());
            frames.push((kind, payload.concat()));
        }
    }
    Ok(frames)
}

/// Whether a payload is one of the messages of its frame type.
fn decodes(kind: FrameType, bytes: &[u8]) -> bool {
    match kind {
        FrameType::Delta => large::<sites::Batch>(bytes),
        FrameType::SyncRequest => large::<sites::Request>(bytes),
        FrameType::SyncResponse => large::<sites::Response>(bytes),
        FrameType::Consensus => {
            small::<raft::CallMessage>(bytes) | small::<raft::AnswerMessage>(bytes)
        }
        FrameType::Storage => small::<storage::Request>(bytes) | small::<storage::Reply>(bytes),
        FrameType::Metadata => {
            large::<metadata::Request>(bytes)
                | large::<metadata::Response>(bytes)
                | large::<metadata::Entry>(bytes)
                | large::<metadata::Reply>(bytes)
        }
        FrameType::Control => small::<control::Control>(bytes),
        FrameType::Path => small::<control::PathCall>(bytes),
    }
}

/// Messages are compared by their encodings, because some have floating-point numbers.
fn large<M: Codec>(bytes: &[u8]) -> bool {
    let Ok(message) = M::from_bytes(Bytes::copy_from_slice(bytes)) else {
        return false;
    };
    let encoded = message.to_bytes();
    assert_eq!(encoded.len(), message.byte_len());
    drop(message);
    let again = M::from_bytes(encoded.clone()).expect("an encoded message");
    assert_eq!(again.to_bytes(), encoded);
    true
}

fn small<M: Message + Default>(bytes: &[u8]) -> bool {
    let Ok(encoded) = M::decode(bytes).map(|message| message.encode_to_vec()) else {
        return false;
    };
    let again = M::decode(&encoded[..]).expect("an encoded message");
    assert_eq!(again.encode_to_vec(), encoded);
    true
}
