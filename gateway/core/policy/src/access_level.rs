//! What "read" and "read and write" mean wherever Cairn writes a policy for somebody.

use serde_json::{Value, json};

/// A copy or a rename also reads the tags and annotations. Each wildcard stands for `Version` or nothing, which saves
/// space in inline policies.
const READ_OBJECTS: &[&str] = &[
    "s3:GetObject",
    "s3:GetObjectVersion",
    "s3:GetObject*Attributes",
    "s3:GetObject*Tagging",
    "s3:GetObject*Annotation",
    "s3:ListObject*Annotations",
];
const READ_BUCKET: &[&str] = &[
    "s3:GetBucketLocation",
    "s3:GetBucketVersioning",
    "s3:ListBucket",
    "s3:ListBucketVersions",
];
const WRITE_OBJECTS: &[&str] = &[
    "s3:PutObject",
    "s3:DeleteObject",
    "s3:PutObjectTagging",
    "s3:DeleteObjectTagging",
    "s3:PutObjectAnnotation",
    "s3:DeleteObjectAnnotation",
    "s3:AbortMultipartUpload",
    "s3:ListMultipartUploadParts",
];
const WRITE_BUCKET: &[&str] = &["s3:ListBucketMultipartUploads"];

/// The access of a user to a bucket. No level deletes versions, or changes ACLs, locks or the settings of the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessLevel {
    /// List and read objects and their versions.
    Read,
    /// Also upload, copy, rename and delete objects.
    ReadWrite,
}

impl AccessLevel {
    /// Returns the actions on objects.
    #[must_use]
    pub fn object_actions(self) -> Vec<&'static str> {
        match self {
            Self::Read => READ_OBJECTS.to_vec(),
            Self::ReadWrite => [READ_OBJECTS, WRITE_OBJECTS].concat(),
        }
    }

    /// Returns the actions on the bucket itself.
    #[must_use]
    pub fn bucket_actions(self) -> Vec<&'static str> {
        match self {
            Self::Read => READ_BUCKET.to_vec(),
            Self::ReadWrite => [READ_BUCKET, WRITE_BUCKET].concat(),
        }
    }

    /// Returns the policy of a user with this access to some buckets, in the shape that the console's form can edit.
    #[must_use]
    pub fn policy(self, buckets: &[String]) -> Value {
        let sid = match self {
            Self::Read => "Read",
            Self::ReadWrite => "Write",
        };
        let actions = [self.object_actions(), self.bucket_actions()].concat();
        let arns = |bucket| ["", "/*"].map(|keys| format!("arn:aws:s3:::{bucket}{keys}"));
        let resources: Vec<String> = buckets.iter().flat_map(arns).collect();
        json!({ "Version": "2012-10-17", "Statement": [
            { "Sid": sid, "Effect": "Allow", "Action": actions, "Resource": resources },
        ] })
    }
}
