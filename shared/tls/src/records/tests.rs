//! Tests of the records. The tests of `cairn-rpc` exchange them with rustls.

use super::*;

fn direction(next: u64) -> Direction {
    Direction {
        key: AesGcm::new(&[7; 16]).unwrap(),
        iv: [9; NONCE_LEN],
        next,
    }
}

fn sealed(sealer: &mut Sealer, content: &[u8]) -> Vec<u8> {
    let mut records = vec![0; Sealer::sealed_len(content.len())];
    assert_eq!(sealer.seal(content, &mut records).unwrap(), []);
    records
}

fn opened(opener: &mut Opener, mut records: &[u8]) -> Result<Vec<u8>, RecordError> {
    let mut content = Vec::new();
    while let Some(header) = records.first_chunk() {
        let (record, rest) = records.split_at(record_len(*header)?.min(records.len()));
        let mut out = vec![0xff; Opener::room(record.len())];
        let length = opener.open(record, &mut out)?;
        content.extend_from_slice(&out[..length]);
        records = rest;
    }
    Ok(content)
}

/// Returns the first record of a connection, with this plain text.
fn record_of(inner: &[u8]) -> Vec<u8> {
    let header = [23, 3, 3, 0, (inner.len() + TAG_LEN) as u8];
    let (mut direction, mut text) = (direction(0), vec![0; inner.len()]);
    let nonce = direction.nonce().unwrap();
    let tag = direction.key.seal(nonce, &header, inner, &mut text);
    [&header[..], &text, &tag.unwrap()].concat()
}

#[test]
fn content_of_any_length_arrives() {
    let (mut sealer, mut opener) = (Sealer(direction(250)), Opener(direction(250)));
    for length in [
        0,
        1,
        16,
        CONTENT_MAX - 1,
        CONTENT_MAX,
        CONTENT_MAX + 1,
        100_000,
    ] {
        // Zeros at the end of the content are no padding.
        let content: Vec<u8> = (0..length).rev().map(|at| (at / 3) as u8).collect();
        let records = sealed(&mut sealer, &content);
        assert!(opened(&mut opener, &records) == Ok(content), "{length}");
    }
}

#[test]
fn every_changed_or_missing_byte_is_noticed() {
    let record = sealed(&mut Sealer(direction(0)), b"the cells of a shard");
    for at in 0..record.len() {
        let mut changed = record.clone();
        changed[at] ^= 0x01;
        assert!(opened(&mut Opener(direction(0)), &changed).is_err(), "{at}");
        let short = Opener(direction(0)).open(&record[..at], &mut [0; 100]);
        assert_eq!(short, Err(RecordError::Forged), "{at}");
    }
}

#[test]
fn a_record_that_is_repeated_or_left_out_is_noticed() {
    let mut sealer = Sealer(direction(0));
    let [first, second] = [(); 2].map(|()| sealed(&mut sealer, b"same"));
    assert_ne!(first, second);
    for wrong in [first.repeat(2), second] {
        let opened = opened(&mut Opener(direction(0)), &wrong);
        assert_eq!(opened, Err(RecordError::Forged));
    }
}

#[test]
fn padding_is_removed_and_only_application_data_is_accepted() {
    let open = |inner: &[u8]| opened(&mut Opener(direction(0)), &record_of(inner));
    assert_eq!(open(b"text\x17\0\0\0"), Ok(b"text".to_vec()));
    assert_eq!(open(b"\x01\x00\x15"), Err(RecordError::Type(21)));
    assert_eq!(open(b"\x18\0\0\x01\0\x16"), Err(RecordError::Type(22)));
    assert_eq!(open(b"\0\0"), Err(RecordError::Type(0)));
}

#[test]
fn a_header_cannot_announce_more_than_the_protocol_permits() {
    assert_eq!(record_len([23, 3, 3, 0x41, 0x00]), Ok(RECORD_MAX));
    let refused = Err(RecordError::TooLong(RECORD_MAX + 1));
    assert_eq!(record_len([23, 3, 3, 0x41, 0x01]), refused);
}

#[test]
fn a_key_is_worn_before_it_refuses_to_encrypt() {
    let mut sealer = Sealer(direction(RECORDS_WORN - 1));
    let mut opener = Opener(direction(RECORDS_WORN - 1));
    assert!(!sealer.is_worn() && !opener.is_worn());
    opened(&mut opener, &sealed(&mut sealer, b"one")).unwrap();
    assert!(sealer.is_worn() && opener.is_worn());
    let mut sealer = Sealer(direction(RECORDS_MAX - 1));
    sealed(&mut sealer, b"the last");
    let refused = sealer.seal(b"one more", &mut [0; 100]).map(|_| ());
    assert_eq!(refused, Err(RecordError::Exhausted));
}
