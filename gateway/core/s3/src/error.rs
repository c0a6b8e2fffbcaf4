//! Renders an [`S3Error`] as an HTTP response with the error document of S3.
//!
//! Responses to `HEAD` and responses with the status 304 have no body.

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use http::{Method, Response, StatusCode};

pub use cairn_objects::error::{Code, S3Error};

use crate::xml::write;

/// The values in an error document that the server adds.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// The ID of the request, which is also sent as `x-amz-request-id`.
    pub request_id: &'a str,
    /// The host ID, which is also sent as `x-amz-id-2`.
    pub host_id: Option<&'a str>,
}

/// Renders the response, with an XML document unless the method or the status forbids a body.
#[must_use]
pub fn respond(error: &S3Error, method: &Method, context: &Context<'_>) -> Response<Bytes> {
    // Most errors about a method arise where only the operation is known.
    let is_unnamed = error.code() == Code::MethodNotAllowed && error.field("Method").is_none();
    let named = is_unnamed.then(|| error.clone().with("Method", method.as_str()));
    let error = named.as_ref().unwrap_or(error);
    let status = status(error);
    let bodyless = method == Method::HEAD || status == StatusCode::NOT_MODIFIED;
    let mut response = Response::new(if bodyless {
        Bytes::new()
    } else {
        to_xml(error, context)
    });
    *response.status_mut() = status;
    let headers = response.headers_mut();
    if !bodyless {
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/xml"));
    }
    for (name, value) in error.headers() {
        if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
            headers.append(HeaderName::from_static(name), value);
        }
    }
    response
}

/// Returns the HTTP status of an error.
#[must_use]
pub fn status(error: &S3Error) -> StatusCode {
    StatusCode::from_u16(error.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

/// Renders the error document. AWS documents the element `Resource`, but its answers name what they are about with
/// other elements, such as `BucketName` and `Key`.
#[must_use]
pub fn to_xml(error: &S3Error, context: &Context<'_>) -> Bytes {
    write::plain_document("Error", |xml| {
        xml.text("Code", error.code().as_str());
        xml.text("Message", error.message());
        for (name, text) in error.fields() {
            xml.text(name, text);
        }
        xml.text("RequestId", context.request_id);
        xml.optional("HostId", context.host_id);
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTEXT: Context<'static> = Context {
        request_id: "4442587FB7D0A2F9",
        host_id: None,
    };

    #[test]
    fn the_document_is_as_aws_writes_it() {
        let error = S3Error::new(Code::NoSuchBucket).with("BucketName", "b<\r>");
        let text = String::from_utf8(to_xml(&error, &CONTEXT).to_vec()).unwrap();
        assert_eq!(
            text,
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error><Code>NoSuchBucket</Code>\
             <Message>The specified bucket does not exist</Message>\
             <BucketName>b&lt;&#xD;&gt;</BucketName>\
             <RequestId>4442587FB7D0A2F9</RequestId></Error>"
        );
    }

    #[test]
    fn the_host_id_is_shown_when_known() {
        let context = Context {
            host_id: Some("host"),
            ..CONTEXT
        };
        let text = to_xml(&S3Error::new(Code::NoSuchKey), &context);
        let text = std::str::from_utf8(&text).unwrap();
        assert!(text.ends_with("<HostId>host</HostId></Error>"));
    }

    #[test]
    fn head_and_not_modified_have_no_body() {
        let missing = respond(&S3Error::new(Code::NoSuchKey), &Method::HEAD, &CONTEXT);
        assert_eq!((missing.status().as_u16(), missing.body().len()), (404, 0));
        assert!(missing.headers().get(CONTENT_TYPE).is_none());
        let unchanged = respond(&S3Error::new(Code::NotModified), &Method::GET, &CONTEXT);
        assert_eq!(
            (unchanged.status().as_u16(), unchanged.body().len()),
            (304, 0)
        );
        let get = respond(&S3Error::new(Code::NoSuchKey), &Method::GET, &CONTEXT);
        assert!(!get.body().is_empty());
    }

    #[test]
    fn an_error_about_the_method_names_it() {
        let error = S3Error::new(Code::MethodNotAllowed).with("ResourceType", "DeleteMarker");
        let response = respond(&error, &Method::PUT, &CONTEXT);
        let text = std::str::from_utf8(response.body()).unwrap();
        assert!(text.contains("<Method>PUT</Method>"), "{text}");
    }

    #[test]
    fn extra_headers_are_sent() {
        let error = S3Error::new(Code::NoSuchKey).header("x-amz-delete-marker", "true");
        let response = respond(&error, &Method::HEAD, &CONTEXT);
        assert_eq!(response.headers()["x-amz-delete-marker"], "true");
    }

    #[test]
    fn a_note_is_for_the_log_alone() {
        let error = S3Error::new(Code::SignatureDoesNotMatch).noting("host: a secret place");
        assert_eq!(error.note(), Some("host: a secret place"));
        let text = to_xml(&error, &CONTEXT);
        assert!(!std::str::from_utf8(&text).unwrap().contains("secret place"));
        assert!(!error.to_string().contains("secret place"));
    }
}
