//! The TLS records of TCP connections.
//!
//! Each piece of the input is a byte that selects a change, and the plain text of a record: content, type and padding.

use cairn_tls::aes_gcm::{AesGcm, NONCE_LEN, TAG_LEN};
use cairn_tls::records::{Keys, Opener, RECORD_MAX, RecordError, Sealer, record_len};
use rustls::{ConnectionTrafficSecrets, ExtractedSecrets};

use crate::Verdict;
use crate::input::{joined, pieces, without_trailing_zeros};

/// Outside of rustls, only keys of this length can be made. The records do not depend on the length.
const KEY: [u8; 32] = [7; 32];
const IV: [u8; NONCE_LEN] = [9; NONCE_LEN];
const APPLICATION_DATA: u8 = 23;
/// The piece is sent as it is. Any other value above 0 is the position of a byte that is changed after the encryption.
const RAW: u8 = 255;

pub(crate) fn seeds() -> [Vec<u8>; 2] {
    let record = |content: &[u8], padding| [&[0], content, &[APPLICATION_DATA], padding].concat();
    [
        joined(&[record(b"content", &[]), record(b"", &[0; 9])]),
        record(&[b'a'; 1 << 14], &[]),
    ]
}

fn keys() -> Keys {
    let direction = || {
        let (key, iv) = (KEY.into(), IV.into());
        (0, ConnectionTrafficSecrets::Aes128Gcm { key, iv })
    };
    let (tx, rx) = (direction(), direction());
    Keys::new(ExtractedSecrets { tx, rx }).expect("valid keys")
}

/// Encrypts a record as RFC 8446, section 5.2 says.
fn encrypt(number: u64, plain: &[u8]) -> Vec<u8> {
    let [high, low] = ((plain.len() + TAG_LEN) as u16).to_be_bytes();
    let header = [APPLICATION_DATA, 3, 3, high, low];
    let mut nonce = IV;
    (nonce.iter_mut().rev().zip(number.to_le_bytes())).for_each(|(byte, other)| *byte ^= other);
    let (key, mut text) = (AesGcm::new(&KEY).expect("a key"), vec![0; plain.len()]);
    let tag = key.seal(nonce, &header, plain, &mut text).expect("room");
    [&header[..], &text, &tag].concat()
}

fn open(opener: &mut Opener, mut records: &[u8]) -> Result<Vec<u8>, RecordError> {
    let mut content = Vec::new();
    while !records.is_empty() {
        let length = record_len(*records.first_chunk().ok_or(RecordError::Forged)?)?;
        assert!(length <= RECORD_MAX);
        let record = records.split_off(..length).ok_or(RecordError::Forged)?;
        let mut out = vec![0xff; Opener::room(length)];
        let length = opener.open(record, &mut out)?;
        assert!(length < out.len());
        content.extend(out.drain(..length));
    }
    Ok(content)
}

pub(crate) fn check(input: &[u8]) -> Verdict {
    let Keys {
        mut sealer,
        mut opener,
    } = keys();
    let mut records = vec![0; Sealer::sealed_len(input.len())];
    assert_eq!(sealer.seal(input, &mut records).as_deref(), Ok(&[][..]));
    assert_eq!(open(&mut opener, &records).as_deref(), Ok(input));

    let mut opener = keys().opener;
    for (number, piece) in (0..).zip(pieces(input)) {
        let Some((&change, plain)) = piece.split_first() else {
            return Verdict::Refused;
        };
        let mut record = encrypt(number, plain);
        let mut expected = without_trailing_zeros(plain).strip_suffix(&[APPLICATION_DATA]);
        if change == RAW && !plain.is_empty() && plain != record {
            (record, expected) = (plain.to_vec(), None);
        } else if let Some(position) = change.checked_sub(1)
            && let Some(byte) = record.get_mut(usize::from(position))
        {
            *byte ^= 1;
            expected = None;
        }
        let expected = expected.filter(|_| record.len() <= RECORD_MAX);
        assert_eq!(open(&mut opener, &record).ok().as_deref(), expected);
        if expected.is_none() {
            return Verdict::Refused;
        }
    }
    Verdict::Accepted
}
