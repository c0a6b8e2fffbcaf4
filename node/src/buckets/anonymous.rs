//! The access that a declaration gives to requests without credentials.

use serde::Deserialize;
use serde_json::{Map, Value, json};

/// Marks the statement, so that a later declaration can replace it and keep the others.
pub(super) const SID: &str = "DeclaredAnonymousAccess";
const DOWNLOAD: &[&str] = &["s3:GetObject", "s3:ListBucket"];
const UPLOAD: &[&str] = &[
    "s3:AbortMultipartUpload",
    "s3:DeleteObject",
    "s3:ListBucketMultipartUploads",
    "s3:ListMultipartUploadParts",
    "s3:PutObject",
];
const LOCATE: &[&str] = &["s3:GetBucketLocation"];

/// All but `read` mean the same as in `mc anonymous set`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum AnonymousAccess {
    #[serde(alias = "private")]
    None,
    Read,
    Download,
    Upload,
    Public,
}

impl AnonymousAccess {
    /// Returns `policy` with this access, or `None` if no statement is left.
    pub(super) fn merge_into(
        self,
        policy: Option<&str>,
        bucket: &str,
    ) -> serde_json::Result<Option<String>> {
        let policy = policy.unwrap_or(r#"{"Version": "2012-10-17"}"#);
        let mut document: Map<String, Value> =
            serde_json::from_str(policy.trim_start_matches('\u{feff}'))?;
        let mut statements = match document.remove("Statement") {
            Some(Value::Array(statements)) => statements,
            single => Vec::from_iter(single),
        };
        statements.retain(|statement| statement.get("Sid").is_none_or(|sid| sid != SID));
        let actions = match self {
            Self::None => Vec::new(),
            Self::Read => vec!["s3:GetObject"],
            Self::Download => [LOCATE, DOWNLOAD].concat(),
            Self::Upload => [LOCATE, UPLOAD].concat(),
            Self::Public => [LOCATE, DOWNLOAD, UPLOAD].concat(),
        };
        if !actions.is_empty() {
            let resources = ["", "/*"].map(|keys| format!("arn:aws:s3:::{bucket}{keys}"));
            statements.push(json!({
                "Sid": SID, "Effect": "Allow", "Principal": { "AWS": ["*"] },
                "Action": actions, "Resource": resources,
            }));
        }
        if statements.is_empty() {
            return Ok(None);
        }
        document.insert("Statement".to_owned(), statements.into());
        serde_json::to_string(&document).map(Some)
    }
}
