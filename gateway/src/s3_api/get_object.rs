//! `GET /bucket/key`

use axum::body::Body;
use cairn_requests::ResponseBody;
use cairn_s3::api::get_object::{GetObject, render_head};
use cairn_s3::object_headers::Overrides;
use cairn_s3::results::ObjectInfo;
use cairn_s3::sigv4::is_unsigned;
use cairn_s3::{Code, Head, S3Error, encryption};
use cairn_service::objects::{Found, ReadObject};
use cairn_service::replication::ReplicationStatus;
use http::{HeaderValue, Response};

use super::passed_on;
use crate::call::Call;
use crate::version::SALT_MODE;

/// The parts of a request that only affect the headers of the response.
#[derive(Default)]
pub(crate) struct Shown {
    overrides: Overrides,
    checksum: bool,
}

pub(super) async fn get(call: &Call, found: Found) -> Result<Response<Body>, S3Error> {
    let (read, shown) = input_of(call)?;
    if found.is_elsewhere() {
        // Boxed, because reads rarely take this path and would all reserve the memory for it.
        let (info, body) = Box::pin(passed_on::read(call)).await?;
        return Ok(output(info, &shown).map(|()| body));
    }
    let service = call.service();
    let status = service
        .replication_status(call.access()?, found.row())
        .await?;
    let read = service.get_object(call.access()?, call.key()?, found, read);
    let (info, body) = read.await?;
    let (limits, clock) = (&call.origin.user.limits, &call.gateway.clock);
    let body = ResponseBody::send(body, limits, clock);
    Ok(with_status(output(info, &shown), status).map(|()| body))
}

/// Adds the replication status of a version to a response.
pub(super) fn with_status(
    mut response: Response<()>,
    status: Option<ReplicationStatus>,
) -> Response<()> {
    if let Some(status) = status {
        let value = HeaderValue::from_static(status.name());
        response
            .headers_mut()
            .insert("x-amz-replication-status", value);
    }
    response
}

/// Parses the GET or HEAD of a call.
///
/// # Errors
/// As [`input`], and `InvalidRequest` if an anonymous request chooses headers of the response. A link could
/// otherwise turn a public file into a page.
pub(super) fn input_of(call: &Call) -> Result<(ReadObject, Shown), S3Error> {
    let (read, shown) = input(&call.head)?;
    if is_unsigned(&call.head) && !shown.overrides.is_empty() {
        let message =
            "Request specific response headers cannot be used for anonymous GET requests.";
        return Err(S3Error::because(Code::InvalidRequest, message));
    }
    Ok((read, shown))
}

/// Parses a GET or HEAD. Returns the input of the object service, and the parts that affect the
/// response.
pub(crate) fn input(head: &Head) -> Result<(ReadObject, Shown), S3Error> {
    let input = GetObject::from_head(head)?;
    encryption::check_read(head)?;
    let read = ReadObject {
        part_number: input.part_number,
        range: input.range,
        if_range: input.if_range,
        conditions: input.conditions,
        customer_key: encryption::customer_key(head)?,
        wants_salt: wants_salt(head)?,
    };
    let shown = Shown {
        overrides: input.overrides,
        checksum: input.checksum_mode,
    };
    Ok((read, shown))
}

fn wants_salt(head: &Head) -> Result<bool, S3Error> {
    match head.header(SALT_MODE)? {
        None => Ok(false),
        Some(mode) if mode.eq_ignore_ascii_case("ENABLED") => Ok(true),
        Some(mode) => Err(S3Error::argument(
            SALT_MODE,
            mode.to_owned(),
            "The only mode is ENABLED.",
        )),
    }
}

/// Renders the head of the response, with the status 200, 206 or 304.
pub(crate) fn output(mut info: ObjectInfo, shown: &Shown) -> Response<()> {
    if !shown.checksum {
        info.checksum = None;
    }
    render_head(&info, &shown.overrides)
}
