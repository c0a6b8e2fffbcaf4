//! What a request is about.

use std::fmt;

use crate::arn;
use crate::bytes::Joined;
use crate::services::Service;

/// What a request is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    /// All buckets of an account, for `ListBuckets`.
    Buckets,
    /// A bucket.
    Bucket(&'a str),
    /// An object: its bucket and its key.
    Object(&'a str, &'a str),
    /// The ARN of a resource outside of S3, for example of a user.
    Other(&'a str),
}

/// The longest name of an object: bucket, slash and key.
const NAME_MAX: usize = 63 + 1 + 1024;

/// The parts of the ARN of a resource that patterns are compared with.
pub(crate) struct Target<'a> {
    /// `None` for a service that no policy can name.
    pub(crate) service: Option<Service>,
    pub(crate) region: &'a str,
    pub(crate) account: &'a str,
    name: Joined<NAME_MAX>,
}

impl<'a> Target<'a> {
    pub(crate) fn new(resource: Resource<'a>) -> Self {
        let in_s3 = |name: &[&str]| Self {
            service: Some(Service::S3),
            region: "",
            account: "",
            name: Joined::new(name),
        };
        match resource {
            Resource::Buckets => in_s3(&["*"]),
            Resource::Bucket(bucket) => in_s3(&[bucket]),
            Resource::Object(bucket, key) => in_s3(&[bucket, "/", key]),
            Resource::Other(arn) => {
                let parts = arn::split(arn, false).unwrap_or_default();
                let [_, _, service, region, account, name] = parts;
                Self {
                    service: Service::find(service),
                    region,
                    account,
                    name: Joined::new(&[name]),
                }
            }
        }
    }

    /// Whether this is one bucket or an object in it.
    pub(crate) fn is_in_bucket(&self) -> bool {
        self.service == Some(Service::S3) && self.name() != b"*"
    }

    pub(crate) fn name(&self) -> &[u8] {
        self.name.as_bytes()
    }
}

/// Displays the ARN.
impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Buckets => f.write_str("arn:aws:s3:::*"),
            Self::Bucket(bucket) => write!(f, "arn:aws:s3:::{bucket}"),
            Self::Object(bucket, key) => write!(f, "arn:aws:s3:::{bucket}/{key}"),
            Self::Other(arn) => f.write_str(arn),
        }
    }
}
