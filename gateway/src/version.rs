//! The version of an object that a request means.

use cairn_requests::HttpConditions;
use cairn_s3::api::bucket_setting::POLICY_MEANING;
use cairn_s3::api::configuration;
use cairn_s3::as_of::{self, AS_OF};
use cairn_s3::sigv4::is_unsigned;
use cairn_s3::{Code, Head, Op, S3Error, Timestamp};
use cairn_service::objects::Version;
use cairn_service::past::IfIncomplete;

/// The header with which a reader asks for the salt of the digest in the receipts of an encrypted object.
pub(crate) const SALT_MODE: &str = "x-cairn-salt-mode";

/// Returns the version that a request names with `versionId`, or the newest one of a time that it names
/// with `x-cairn-as-of`, or the newest one.
///
/// # Errors
/// `InvalidArgument`, and the errors of [`time`].
pub(crate) fn of_request(head: &HttpConditions) -> Result<Version, S3Error> {
    at_time(head, time(head)?)
}

/// Like [`of_request`], with the result of [`time`].
pub(crate) fn at_time(head: &HttpConditions, time: Option<Timestamp>) -> Result<Version, S3Error> {
    if let Some(time) = time {
        return Ok(Version::AsOf(time));
    }
    let id = configuration::version_id(head)?;
    Version::named(id.as_deref())
}

/// Returns the point in time at which a request reads. `None` means the present.
///
/// # Errors
/// As [`as_of::requested`]. `InvalidRequest` for an anonymous request with the header instead of the query
/// parameter. A cache in front of the server could otherwise show the past to everyone.
pub(crate) fn time(head: &HttpConditions) -> Result<Option<Timestamp>, S3Error> {
    let Some(op) = head.op.filter(|_| as_of::has_own(head)) else {
        return Ok(None);
    };
    let own_header = match op {
        Op::GetObject | Op::HeadObject => Some(SALT_MODE),
        Op::PutBucketPolicy | Op::DeleteBucketPolicy => Some(POLICY_MEANING),
        _ => None,
    };
    let own_header = own_header.filter(|name| head.headers().contains_key(*name));
    let time = as_of::requested_beside(head, op, head.now, own_header.as_slice())?;
    if time.is_some() && head.headers().contains_key(AS_OF) && is_unsigned(head) {
        let message = format!("Anonymous requests can name {AS_OF} only in the query.");
        return Err(S3Error::because(Code::InvalidRequest, message));
    }
    Ok(time)
}

/// Returns what a request wants if versions from its time may be gone.
///
/// # Errors
/// `InvalidArgument`.
pub(crate) fn if_incomplete(head: &Head) -> Result<IfIncomplete, S3Error> {
    if !as_of::has_own(head) {
        return Ok(IfIncomplete::Fail);
    }
    let is_allowed = as_of::allows_incomplete(head)?;
    Ok(IfIncomplete::allowed(is_allowed == Some(true)))
}
