//! The query parameters of signatures.

use crate::query::Query;

/// The parameters of Version 2. Their names are case-sensitive.
pub(crate) const VERSION_2: [&str; 3] = ["AWSAccessKeyId", "Expires", "Signature"];

/// The parameters of Version 4.
pub(crate) const VERSION_4: [&str; 7] = [
    "X-Amz-Algorithm",
    "X-Amz-Credential",
    "X-Amz-Date",
    "X-Amz-Expires",
    "X-Amz-SignedHeaders",
    "X-Amz-Signature",
    "X-Amz-Security-Token",
];

/// Returns whether a query parameter belongs to a signature of either version.
pub(crate) fn is_of_signature(name: &str) -> bool {
    is_of_version_4(name) || VERSION_2.contains(&name)
}

/// Returns whether a query parameter belongs to a signature of Version 4, in any letter case.
pub(crate) fn is_of_version_4(name: &str) -> bool {
    VERSION_4
        .iter()
        .any(|parameter| parameter.eq_ignore_ascii_case(name))
}

/// Returns whether a query has a signature of Version 2. `Expires` alone does not count, because it
/// may be a parameter of the application.
pub(crate) fn has_version_2(query: &Query) -> bool {
    query.has("AWSAccessKeyId") || query.has("Signature")
}
