//! Compresses and signs batches of deltas, and opens them again.

use bytes::Bytes;
use cairn_model::limits;
use cairn_rpc::quic::{NodeKey, PublicKey};
use cairn_wire::Codec as _;
use cairn_wire::sites::{Batch, SignedBatch};
use prost::Message as _;

use crate::error::ExchangeFault;

/// The fastest level that still finds the repeated names and headers.
const LEVEL: i32 = 1;

fn signed_text(receiver: u32, compressed: &[u8]) -> Vec<u8> {
    [
        b"cairn batch 1".as_slice(),
        &receiver.to_be_bytes(),
        compressed,
    ]
    .concat()
}

/// Encodes a batch for a member.
pub(crate) fn seal(batch: &Batch, key: &NodeKey, receiver: u32) -> Result<Bytes, ExchangeFault> {
    let compressed = zstd::bulk::compress(&batch.to_bytes(), LEVEL)
        .map_err(|error| ExchangeFault::Here(error.to_string()))?;
    let signature = key
        .sign(&signed_text(receiver, &compressed))
        .map_err(|error| ExchangeFault::Here(error.to_string()))?;
    Ok(SignedBatch {
        compressed: compressed.into(),
        signature: signature.into(),
    }
    .encode_to_vec()
    .into())
}

/// Decodes a batch. It must have the signature of `sender`, who has this key, and only deltas of that member.
pub(crate) fn open(
    sealed: Bytes,
    sender: u32,
    key: PublicKey,
    receiver: u32,
) -> Result<Batch, ExchangeFault> {
    let signed = SignedBatch::decode(sealed).ok();
    let signed =
        signed.filter(|one| key.verifies(&signed_text(receiver, &one.compressed), &one.signature));
    let compressed = signed
        .ok_or(ExchangeFault::Invalid(
            "a batch lacks the signature of its site",
        ))?
        .compressed;
    let length = zstd::zstd_safe::get_frame_content_size(&compressed)
        .ok()
        .flatten();
    let length = length
        .and_then(|length| usize::try_from(length).ok())
        .filter(|length| *length <= limits::SITE_RESPONSE_LEN_MAX);
    let encoded = length.and_then(|length| zstd::bulk::decompress(&compressed, length).ok());
    let batch = encoded.and_then(|encoded| Batch::from_bytes(encoded.into()).ok());
    let batch = batch.ok_or(ExchangeFault::Invalid(
        "a batch is too long, or cannot be decoded",
    ))?;
    if batch.deltas.iter().all(|delta| {
        delta
            .head
            .as_ref()
            .is_some_and(|head| head.member == sender)
    }) {
        Ok(batch)
    } else {
        Err(ExchangeFault::Invalid(
            "a batch has a delta of another site",
        ))
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::{SiteDelta, SiteHead};

    use super::*;

    fn key(seed: u8) -> NodeKey {
        NodeKey::from_seed(&[seed; 32]).unwrap()
    }

    fn batch(length: usize) -> Batch {
        let head = Some(SiteHead {
            member: 1,
            ..SiteHead::default()
        });
        Batch {
            deltas: vec![SiteDelta {
                head,
                last_annotation: "a".repeat(length),
                ..SiteDelta::default()
            }],
            time_ms: 5,
            notes: None,
        }
    }

    #[test]
    fn a_batch_is_compressed_and_opens_only_unchanged_from_its_sender_at_its_receiver() {
        let sealed = seal(&batch(10_000), &key(1), 2).unwrap();
        let sender = key(1).public();
        assert!(sealed.len() < 200);
        assert_eq!(open(sealed.clone(), 1, sender, 2), Ok(batch(10_000)));
        assert!(open(sealed.clone(), 1, sender, 3).is_err());
        assert!(open(sealed.clone(), 1, key(3).public(), 2).is_err());
        assert!(open(sealed.clone(), 3, key(1).public(), 2).is_err());
        for at in 0..sealed.len() {
            let mut changed = sealed.to_vec();
            changed[at] ^= 1;
            assert!(open(changed.into(), 1, sender, 2).is_err(), "byte {at}");
        }
    }

    #[test]
    fn a_batch_that_is_too_long_is_not_decompressed() {
        let sealed = seal(&batch(limits::SITE_RESPONSE_LEN_MAX), &key(1), 2).unwrap();
        assert!(
            open(sealed, 1, key(1).public(), 2)
                .unwrap_err()
                .to_string()
                .contains("too long")
        );
    }
}
