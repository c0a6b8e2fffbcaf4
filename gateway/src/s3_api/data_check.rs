//! `Prefer: cairn-check-data`: tells a client that compares files with objects whether the objects can still be read.
//!
//! The request uses a preference of RFC 7240, because other stores and 0.2.0 ignore it. They would refuse an unknown header
//! that begins with `x-cairn-`. Requests without the preference pay nothing for the check.

use cairn_s3::S3Error;
use cairn_s3::api::Response;
use cairn_wire::metadata as wire;
use http::HeaderValue;

use crate::call::Call;

const PREFERENCE: &str = "cairn-check-data";
const VERDICT: &str = "x-cairn-data";

/// Whether the request asks for the check.
pub(super) fn is_wanted(call: &Call) -> bool {
    call.prefers(PREFERENCE)
}

/// Adds the verdict on an object to the response to a HEAD.
pub(super) async fn of_object(
    call: &Call,
    object: &wire::Object,
    response: &mut Response,
) -> Result<(), S3Error> {
    let verdict = call.service().readability(call.access()?, object).await?;
    let verdict = HeaderValue::from_static(verdict.name());
    response.headers_mut().insert(VERDICT, verdict);
    Ok(())
}

/// Tells the reader of a listing whether it has to ask about each object.
pub(super) async fn of_listing(call: &Call, response: &mut Response) -> Result<(), S3Error> {
    let is_doubtful = call.service().path.may_have_unreadable_data().await;
    let verdict = if is_doubtful? { "unknown" } else { "readable" };
    let verdict = HeaderValue::from_static(verdict);
    response.headers_mut().insert(VERDICT, verdict);
    Ok(())
}
