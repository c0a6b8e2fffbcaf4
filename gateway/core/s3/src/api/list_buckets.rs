//! `GET /`

use cairn_model::limits::LIST_BUCKETS_MAX;

use super::head_bucket::arn;
use super::reply;
use super::{ContinuationToken, Owner, Response};
use crate::error::S3Error;
use crate::head::Head;
use crate::results::ListedBucket;
use crate::xml::write;

/// Input of `ListBuckets`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListBuckets {
    /// The prefix of the bucket names to list.
    pub prefix: Option<String>,
    /// The region of the buckets to list.
    pub bucket_region: Option<String>,
    /// The maximum number of buckets in the response, 1 to 10,000.
    pub max_buckets: u32,
    /// The end of the previous page.
    pub continuation: Option<ContinuationToken>,
}

impl ListBuckets {
    /// Parses the request head.
    ///
    /// # Errors
    /// `InvalidArgument`.
    pub fn from_head(head: &Head) -> Result<Self, S3Error> {
        let query = head.query();
        let max_buckets = match query.integer("max-buckets")? {
            None => LIST_BUCKETS_MAX,
            Some(number) if (1..=LIST_BUCKETS_MAX).contains(&number) => number,
            Some(number) => {
                let message = format!(
                    "Argument max-buckets must be an integer between 1 and {LIST_BUCKETS_MAX}"
                );
                return Err(S3Error::argument(
                    "max-buckets",
                    number.to_string(),
                    message,
                ));
            }
        };
        Ok(Self {
            prefix: query.non_empty("prefix").map(str::to_owned),
            bucket_region: query.non_empty("bucket-region").map(str::to_owned),
            max_buckets,
            continuation: ContinuationToken::from_query(query)?,
        })
    }
}

/// Output of `ListBuckets`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListBucketsOutput {
    /// The owner of the buckets.
    pub owner: Owner,
    /// The buckets, sorted by name.
    pub buckets: Vec<ListedBucket>,
    /// The requested prefix.
    pub prefix: Option<String>,
    /// The start of the next page, if there is one.
    pub next: Option<ContinuationToken>,
}

impl ListBucketsOutput {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        reply::xml(write::document("ListAllMyBucketsResult", |xml| {
            xml.owner("Owner", &self.owner);
            xml.nest("Buckets", |xml| {
                for bucket in &self.buckets {
                    xml.nest("Bucket", |xml| {
                        xml.text("Name", &bucket.name);
                        xml.date("CreationDate", bucket.created);
                        xml.text("BucketRegion", &bucket.region);
                        xml.text("BucketArn", &arn(&bucket.name));
                    });
                }
            });
            xml.optional("Prefix", self.prefix.as_deref());
            let next = self.next.as_ref().map(ContinuationToken::to_text);
            xml.optional("ContinuationToken", next.as_deref());
        }))
    }
}
