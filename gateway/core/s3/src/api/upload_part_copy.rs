//! `PUT /bucket/key?partNumber&uploadId` with `x-amz-copy-source`.
//!
//! The response is rendered by [`super::copy_object::render_part`].

use super::upload_part::UploadPart;
use crate::conditions::{self, ReadConditions};
use crate::copy_source::{CopySource, copy_range};
use crate::error::S3Error;
use crate::head::{FromHead, Head};

const RANGE: &str = "x-amz-copy-source-range";

/// Input of `UploadPartCopy`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UploadPartCopy {
    /// The upload and the part number.
    pub part: UploadPart,
    /// The object to copy from.
    pub source: CopySource,
    /// The conditions on the source. `NotModified` counts as a failure too.
    pub source_conditions: ReadConditions,
    /// The account that must own the bucket of the source.
    pub source_owner: Option<String>,
    /// The first and last byte to copy. `None` copies the whole object.
    pub range: Option<(u64, u64)>,
}

impl UploadPartCopy {
    /// Parses the request head.
    ///
    /// # Errors
    /// The errors of [`UploadPart::from_head`], [`CopySource::from_head`] and [`copy_range`].
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        let owner = head.header("x-amz-source-expected-bucket-owner")?;
        Ok(Self {
            part: UploadPart::from_head(head)?,
            source: CopySource::from_head(head)?,
            source_conditions: conditions::of_copy_source(head)?,
            source_owner: owner.map(str::to_owned),
            range: head.header(RANGE)?.map(copy_range).transpose()?,
        })
    }
}
