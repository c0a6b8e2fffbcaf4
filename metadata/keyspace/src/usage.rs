//! `0x24` bucket -> its usage and quota, `0x25` domain -> the usage and quota of an account.

use bytes::Bytes;
use cairn_wire::metadata::{Quota, Usage};

use super::encoding::key_kind;

/// A bucket's id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BucketUsageKey(pub u64);

/// An account's domain. Its usage is the sum of that of its buckets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccountUsageKey(pub u64);

/// What a bucket or an account contains, and what it may contain.
///
/// A bucket from before
/// [`LEVEL_OF_VERSIONS`](cairn_model::format_version::LEVEL_OF_VERSIONS) has no such row until the
/// counting of its objects begins.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct UsageRow {
    /// The counters.
    #[prost(message, optional, tag = "1")]
    pub usage: Option<Usage>,
    /// The limits.
    #[prost(message, optional, tag = "2")]
    pub quota: Option<Quota>,
    /// The objects after the key `counted` are not counted yet. Only buckets have this.
    #[prost(bool, tag = "3")]
    pub counting: bool,
    /// The last S3 key that is counted, or nothing before the first.
    #[prost(bytes = "bytes", tag = "4")]
    pub counted: Bytes,
    /// The number of changes that were logged since feature level 8. Only buckets have this.
    #[prost(uint64, tag = "5")]
    pub changes: u64,
    /// The bytes that these changes have written. Only buckets have this.
    #[prost(uint64, tag = "6")]
    pub written: u64,
    /// The sum of the hashes of all versions (16 bytes), or nothing for 0. Only the buckets of a site have this.
    #[prost(bytes = "bytes", tag = "7")]
    pub sum: Bytes,
    /// A vector that covers the stamps of all versions that the bucket has got at a site since feature level 13.
    #[prost(bytes = "bytes", tag = "8")]
    pub stamps: Bytes,
    /// The length of the chunks that only leases keep. Only accounts have this, from feature level 13 on.
    #[prost(uint64, tag = "9")]
    pub leased_bytes: u64,
    /// The open multipart uploads that [are counted](super::upload::UploadRow::counted_bytes).
    #[prost(uint64, tag = "260")]
    pub open_uploads: u64,
    /// The length of their parts.
    #[prost(uint64, tag = "261")]
    pub open_upload_bytes: u64,
}

impl UsageRow {
    /// Whether the counters include the versions of this S3 key.
    #[must_use]
    pub fn includes(&self, key: &[u8]) -> bool {
        !self.counting || key <= self.counted.as_ref()
    }
}

key_kind!(0x24: BucketUsageKey(Fixed) => UsageRow);

key_kind!(0x25: AccountUsageKey(Fixed) => UsageRow);
