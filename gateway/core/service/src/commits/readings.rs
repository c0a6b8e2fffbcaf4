//! Keeps a rename from destroying an object when its source has several *readings*.
//!
//! In the bucket `data`, the source `data/a%20b` can mean `data/a b`, `data/a%20b`, `a b` or `a%20b`, and the first object
//! that exists is renamed. When a script runs again, that object is gone, and the next reading would move an unrelated
//! object over the result. So the new version records which reading the rename took.

use cairn_objects::{Code, ObjectKey, S3Error};
use percent_encoding::percent_decode_str;

use super::operation::invalid;
use super::source::reading;
use super::{CommitSource, token};
use crate::access::{Existing, Facet};
use crate::objects::{Version, to_bytes};
use crate::{BucketAccess, Service};

const ADVICE: &str = "Give the source as /BUCKET/KEY with a URL-encoded key.";

/// Identifies a spelling of a source together with one of its readings. It is stored, so it must never change.
fn record_of(source: &CommitSource, taken: &ObjectKey) -> u64 {
    let keys = source.keys().chain([taken]);
    let keys: Vec<&[u8]> = keys.map(|key| key.as_str().as_bytes()).collect();
    let hash = token::hash(&keys);
    // 0 stands for a version without a record.
    let first = hash.first_chunk::<8>().copied().unwrap_or_default();
    u64::from_be_bytes(first).max(1)
}

impl Service {
    /// Checks that the reading `taken` may replace the object at `destination`. Returns the record for the new version.
    ///
    /// The source was looked up before, so an equal request that has moved an earlier reading away is visible here.
    pub(super) async fn check_reading(
        &self,
        access: &BucketAccess,
        source: &CommitSource,
        taken: &ObjectKey,
        destination: &ObjectKey,
    ) -> Result<u64, S3Error> {
        if source.alternatives.is_empty() {
            return Ok(0);
        }
        let replaced = self
            .named_row(access, to_bytes(destination), Version::Newest)
            .await?;
        let Some(replaced) = replaced.filter(|row| !row.delete_marker) else {
            return Ok(record_of(source, taken));
        };
        let recorded = replaced.attributes.map_or(0, |row| row.rename_reading);
        for other in source.keys() {
            if other == taken || other == destination {
                continue;
            }
            let (other_name, taken_name) = (other.as_str(), taken.as_str());
            if record_of(source, other) == recorded {
                let message = format!(
                    "The source {other_name} was already renamed to {}. It can also mean {taken_name}, which would \
                     replace that result. {ADVICE}",
                    destination.as_str()
                );
                return Err(S3Error::because(Code::NoSuchKey, message).with("Key", other_name));
            }
            // SDKs leave the encoding to their callers, and many callers send the key as it is.
            if percent_decode_str(other_name).eq(taken_name.bytes())
                && self.has_readable(access, other).await?
            {
                return Err(invalid(format!(
                    "The source can mean {taken_name} or {other_name}. Both exist, and the rename would replace an \
                     object. {ADVICE}"
                )));
            }
        }
        Ok(record_of(source, taken))
    }

    /// Returns whether a key has an object. The caller must not learn of an object that it may not read.
    async fn has_readable(&self, access: &BucketAccess, key: &ObjectKey) -> Result<bool, S3Error> {
        match self.newest_row(access, key).await {
            Ok(Some(object)) => {
                let read = reading(key, Facet::Content, Existing::Found(&object));
                self.allows(access, read).await
            }
            Err(error) if error.code() != Code::AccessDenied => Err(error),
            Ok(None) | Err(_) => Ok(false),
        }
    }
}
