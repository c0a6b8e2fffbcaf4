use super::*;
use proptest::prelude::*;

fn meta() -> impl Strategy<Value = SnapshotMeta> {
    let position = any::<Option<(u64, u64, u64)>>().prop_map(|position| {
        position.map(|(term, leader, index)| LogPosition {
            term,
            leader,
            index,
        })
    });
    (
        position,
        prop::collection::vec(any::<u8>(), 0..50),
        any::<[u8; 32]>(),
    )
        .prop_map(|(position, membership, hash)| SnapshotMeta {
            position,
            membership,
            hash,
        })
}

fn frame() -> impl Strategy<Value = Frame> {
    prop_oneof![
        (any::<[u8; 16]>(), meta())
            .prop_map(|(cluster_id, meta)| Frame::Header { cluster_id, meta }),
        prop::collection::vec(any::<u8>(), 0..500).prop_map(|body| Frame::Rows(body.into())),
        (any::<u64>(), any::<[u8; 32]>())
            .prop_map(|(rows, digest)| Frame::Trailer { rows, digest }),
    ]
}

fn read(bytes: &[u8], offset: u64) -> Result<Frame, &'static str> {
    let head = FrameHead::decode(bytes)?;
    head.body(
        offset,
        Bytes::copy_from_slice(bytes.get(FRAME_HEAD..).unwrap_or_default()),
    )
}

proptest! {
    #[test]
    fn frames_are_valid_only_at_their_position(frame in frame(), offset in any::<u32>()) {
        let offset = u64::from(offset);
        let written = frame.encode(offset);
        prop_assert_eq!(read(written.as_bytes(), offset), Ok(frame));
        prop_assert!(read(written.as_bytes(), offset + 1).is_err());
    }

    #[test]
    fn a_flipped_or_missing_byte_is_noticed(frame in frame(), at in any::<prop::sample::Index>(), bit in 0..8u8) {
        let mut bytes = frame.encode(9).as_bytes().to_vec();
        let at = at.index(bytes.len());
        prop_assert!(read(&bytes[..at], 9).is_err());
        bytes[at] ^= 1 << bit;
        prop_assert!(read(&bytes, 9).is_err());
    }

    #[test]
    fn rows_come_back(rows in prop::collection::vec((prop::collection::vec(any::<u8>(), 0..20), prop::collection::vec(any::<u8>(), 0..50)), 0..20)) {
        let mut frame = FrameBuffer::default();
        frame.put_row(b"the frame before", b"");
        frame.clear();
        for (key, value) in &rows {
            frame.put_row(key, value);
        }
        frame.close_rows(7);
        let Ok(Frame::Rows(mut body)) = read(frame.as_bytes(), 7) else {
            return Err(TestCaseError::fail("no rows"));
        };
        let mut back = Vec::new();
        while let Some((key, value)) = take_row(&mut body).unwrap() {
            back.push((key.to_vec(), value.to_vec()));
        }
        prop_assert_eq!(back, rows);
    }

    #[test]
    fn random_rows_cause_no_panic(bytes in prop::collection::vec(any::<u8>(), 0..100)) {
        let mut body = Bytes::from(bytes);
        while let Ok(Some(_)) = take_row(&mut body) {}
    }
}

#[test]
fn a_frame_that_is_too_long_and_an_unknown_version_are_refused() {
    let long = u32::try_from(FRAME_MAX).unwrap().to_le_bytes();
    let head = [&long[..], &[KIND_ROWS], &[0; 8]].concat();
    assert_eq!(FrameHead::decode(&head).unwrap_err(), "a frame is too long");
    let message = HeaderMessage {
        version: VERSION + 1,
        ..HeaderMessage::default()
    };
    let error = header(message.encode_to_vec().into()).unwrap_err();
    assert_eq!(error, "the snapshot's version is not known here");
}
