//! `0x66` (bucket, key, version) -> a version whose chunks may have another coding than its storage class.

use cairn_model::RowVersion;

use super::{KeyKind, Present, read_escaped, read_u64, write_escaped};

/// A version that waits for the coding of its storage class.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecodingKey {
    /// Bucket id.
    pub bucket: u64,
    /// The S3 key.
    pub key: Vec<u8>,
    /// The version.
    pub version: RowVersion,
}

impl KeyKind for RecodingKey {
    const PREFIX: u8 = 0x66;
    type Row = Present;

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.bucket.to_be_bytes());
        write_escaped(&self.key, out);
        out.extend_from_slice(&self.version.to_bytes());
    }

    fn read(fields: &[u8]) -> Option<Self> {
        let (bucket, rest) = read_u64(fields)?;
        let (key, rest) = read_escaped(rest)?;
        let version = RowVersion::from_bytes(rest)?;
        Some(Self {
            bucket,
            key,
            version,
        })
    }
}
