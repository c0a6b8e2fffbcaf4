//! A message between sites fills one direction of a stream, in frames of one type.

use bytes::Bytes;
use cairn_model::limits;
use cairn_wire::frame::{FrameHeader, FrameType, HEADER_LEN};
use quinn::{RecvStream, SendStream};

use super::failed;
use crate::sites::Unreachable;

/// The version in the frames of the protocol `cairn-site/1`.
const VERSION: u8 = 2;
const FRAME_LEN: usize = limits::WIRE_PAYLOAD_MAX as usize;

/// Sends a message, and ends the stream.
pub(super) async fn write(
    stream: &mut SendStream,
    kind: FrameType,
    mut payload: Bytes,
) -> Result<(), Unreachable> {
    loop {
        let piece = payload.split_to(payload.len().min(FRAME_LEN));
        let header = FrameHeader::of(VERSION, kind, [piece.as_ref()]).map_err(failed)?;
        let mut frame = [Bytes::copy_from_slice(&header.to_bytes()), piece];
        stream.write_all_chunks(&mut frame).await.map_err(failed)?;
        if payload.is_empty() {
            return stream.finish().map_err(failed);
        }
    }
}

/// Receives a message of at most `most` bytes.
pub(super) async fn read(
    stream: &mut RecvStream,
    most: usize,
) -> Result<(FrameType, Bytes), Unreachable> {
    let all = stream
        .read_to_end(most + most.div_ceil(FRAME_LEN) * HEADER_LEN)
        .await;
    parse(all.map_err(failed)?.into())
}

fn parse(mut rest: Bytes) -> Result<(FrameType, Bytes), Unreachable> {
    let (mut kind, mut pieces) = (None, Vec::new());
    while let Some(header) = rest.first_chunk() {
        let header = FrameHeader::from_bytes(*header, VERSION).map_err(failed)?;
        if rest.len() < HEADER_LEN + header.payload_len()
            || *kind.get_or_insert(header.kind()) != header.kind()
        {
            break;
        }
        let piece = rest
            .split_to(HEADER_LEN + header.payload_len())
            .split_off(HEADER_LEN);
        header.check([piece.as_ref()]).map_err(failed)?;
        pieces.push(piece);
    }
    match (kind.filter(|_| rest.is_empty()), pieces.as_slice()) {
        (None, _) => Err(failed(
            "a message ends inside a frame, or has frames of several types",
        )),
        (Some(kind), [only]) => Ok((kind, only.clone())),
        (Some(kind), several) => Ok((kind, several.concat().into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: FrameType, payload: &[u8]) -> Vec<u8> {
        [
            &FrameHeader::of(VERSION, kind, [payload])
                .unwrap()
                .to_bytes(),
            payload,
        ]
        .concat()
    }

    #[test]
    fn a_message_consists_of_whole_and_intact_frames_of_one_type() {
        let whole = [
            frame(FrameType::Delta, b"one"),
            frame(FrameType::Delta, b"two"),
        ]
        .concat();
        assert_eq!(
            parse(whole.clone().into()),
            Ok((FrameType::Delta, "onetwo".into()))
        );
        let mixed = [
            frame(FrameType::Delta, b"one"),
            frame(FrameType::SyncResponse, b"two"),
        ]
        .concat();
        let mut damaged = whole.clone();
        damaged[9] ^= 1;
        for wrong in [
            &[][..],
            &whole[..5],
            &whole[..whole.len() - 1],
            &mixed,
            &damaged,
        ] {
            assert!(parse(Bytes::copy_from_slice(wrong)).is_err(), "{wrong:?}");
        }
    }
}
