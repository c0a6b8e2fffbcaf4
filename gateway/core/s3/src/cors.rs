//! Cross-origin requests of browsers: what they ask for, and the answer to a preflight.
//!
//! ```text
//!   OPTIONS   Origin, Access-Control-Request-*     preflight: 200 with the headers of the rule, or 403
//!   others    Origin                               the same headers on the response, or none
//! ```

use cairn_objects::settings::{Cors, CorsRequest};
use http::header::{
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, HeaderName, HeaderValue, ORIGIN,
};
use http::{HeaderMap, Method};

use crate::api::Response;
use crate::error::{Code, S3Error};
use crate::target::Kind;

/// The methods that S3 accepts in a preflight.
const METHODS: [&str; 7] = ["DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT"];

/// Returns what a browser says about a cross-origin request, or `None` for any other request.
///
/// S3 also obeys the headers of a preflight in other requests, where browsers do not send them.
#[must_use]
pub fn request(method: &Method, headers: &HeaderMap) -> Option<CorsRequest> {
    let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    let origin = text(ORIGIN)?;
    let announced = text(ACCESS_CONTROL_REQUEST_HEADERS).unwrap_or_default();
    let names = announced.split(',').map(str::trim);
    Some(CorsRequest {
        origin: origin.to_owned(),
        method: text(ACCESS_CONTROL_REQUEST_METHOD)
            .unwrap_or(method.as_str())
            .to_owned(),
        headers: names
            .filter(|name| !name.is_empty())
            .map(str::to_ascii_lowercase)
            .collect(),
    })
}

/// Parses a preflight.
///
/// # Errors
/// `BadRequest` without an origin, or with a method that S3 does not know.
pub fn preflight(headers: &HeaderMap) -> Result<CorsRequest, S3Error> {
    let Some(request) = request(&Method::OPTIONS, headers) else {
        let message = "Insufficient information. Origin request header needed.";
        return Err(S3Error::because(Code::BadRequest, message));
    };
    if !METHODS.contains(&request.method.as_str()) {
        return Err(invalid_method(&request.method));
    }
    Ok(request)
}

/// Answers a preflight by the rules of its bucket.
///
/// # Errors
/// `AccessForbidden` if no rule allows the request or the bucket has none, and `BadRequest` if the
/// preflight announces no method.
pub fn answer(
    request: &CorsRequest,
    rules: Option<&Cors>,
    target: Kind,
) -> Result<Response, S3Error> {
    let refuse = |error: S3Error, target: Kind| {
        let kind = match target {
            Kind::Object => "OBJECT",
            Kind::Bucket | Kind::Service => "BUCKET",
        };
        error
            .with("Method", request.method.as_str())
            .with("ResourceType", kind)
    };
    let Some(rules) = rules else {
        return Err(refuse(S3Error::new(Code::AccessForbidden), Kind::Bucket));
    };
    if request.method == Method::OPTIONS.as_str() {
        return Err(invalid_method("null"));
    }
    let mut response = Response::default();
    if !add_headers(response.headers_mut(), request, rules) {
        // The message of AWS, including its spelling.
        let message = "CORSResponse: This CORS request is not allowed. This is usually because the evalution of Origin, \
                       request method / Access-Control-Request-Method or Access-Control-Request-Headers are not \
                       whitelisted by the resource's CORS spec.";
        let error = S3Error::because(Code::AccessForbidden, message);
        return Err(refuse(error, target));
    }
    Ok(response)
}

/// Adds the headers of the rule that allows a request, and returns whether there is one.
pub fn add_headers(headers: &mut HeaderMap, request: &CorsRequest, rules: &Cors) -> bool {
    let Some(rule) = rules.rule_for(request) else {
        return false;
    };
    for (name, value) in rule.response_headers(request) {
        if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
            headers.insert(HeaderName::from_static(name), value);
        }
    }
    true
}

/// Returns the `Vary` header for the response to a request with these headers.
///
/// Every response of a bucket needs it, even if no rule applies. A cache would otherwise reuse a response without CORS headers
/// for a page that a rule allows, or will allow after the next change of the rules.
#[must_use]
pub fn vary(request: &HeaderMap) -> HeaderValue {
    const ALL: &str = "Origin, Access-Control-Request-Headers, Access-Control-Request-Method";
    if request.contains_key(ORIGIN) {
        const { HeaderValue::from_static(ALL) }
    } else {
        const { HeaderValue::from_static("Origin") }
    }
}

fn invalid_method(method: &str) -> S3Error {
    let message = format!("Invalid Access-Control-Request-Method: {method}");
    S3Error::because(Code::BadRequest, message)
}

#[cfg(test)]
mod tests {
    use cairn_objects::settings::{Kind as SettingKind, Setting};

    use super::*;
    use crate::api::bucket_setting;
    use crate::testing::head;

    const ORIGIN: (&str, &str) = ("origin", "https://app.example");

    fn rules() -> Cors {
        let document = "<CORSConfiguration><CORSRule><AllowedOrigin>https://*.example</AllowedOrigin>\
                        <AllowedMethod>PUT</AllowedMethod><AllowedHeader>x-amz-*</AllowedHeader></CORSRule>\
                        </CORSConfiguration>";
        match bucket_setting::parse(
            SettingKind::Cors,
            &head("PUT", "/b", &[]),
            document.as_bytes(),
        ) {
            Ok(Setting::Cors(rules)) => rules,
            other => panic!("{other:?}"),
        }
    }

    fn ask(headers: &[(&str, &str)], rules: Option<&Cors>) -> Result<Response, S3Error> {
        let head = head("OPTIONS", "/bkt/k", headers);
        answer(&preflight(head.headers())?, rules, Kind::Object)
    }

    #[test]
    fn a_preflight_gets_the_headers_of_its_rule() {
        let method = ("access-control-request-method", "PUT");
        let names = ("access-control-request-headers", "X-Amz-Date, ,x-amz-acl");
        let response = ask(&[ORIGIN, method, names], Some(&rules())).unwrap();
        assert_eq!(response.status(), 200);
        let headers = response.headers();
        assert_eq!(headers["access-control-allow-origin"], ORIGIN.1);
        assert_eq!(
            headers["access-control-allow-headers"],
            "x-amz-date, x-amz-acl"
        );
        assert_eq!(headers["access-control-allow-methods"], "PUT");
        let other = ("access-control-request-headers", "content-type");
        let refused = ask(&[ORIGIN, method, other], Some(&rules())).unwrap_err();
        assert_eq!(refused.status(), 403);
        let begins = "CORSResponse: This CORS request is not allowed.";
        assert!(refused.message().starts_with(begins), "{refused}");
        assert_eq!(refused.field("Method"), Some("PUT"));
        assert_eq!(refused.field("ResourceType"), Some("OBJECT"));
    }

    #[test]
    fn a_bucket_without_rules_allows_nothing() {
        for (headers, method) in [
            (
                &[ORIGIN, ("access-control-request-method", "GET")][..],
                "GET",
            ),
            (&[ORIGIN][..], "OPTIONS"),
        ] {
            let refused = ask(headers, None).unwrap_err();
            let message = "CORSResponse: CORS is not enabled for this bucket.";
            assert_eq!((refused.status(), refused.message()), (403, message));
            assert_eq!(refused.field("Method"), Some(method));
            assert_eq!(refused.field("ResourceType"), Some("BUCKET"));
        }
    }

    #[test]
    fn an_invalid_preflight_is_a_bad_request() {
        for wrong in [
            &[][..],
            &[("access-control-request-method", "PUT")],
            &[ORIGIN, ("access-control-request-method", "put")],
            &[ORIGIN],
        ] {
            let refused = ask(wrong, Some(&rules())).unwrap_err();
            assert_eq!(refused.code(), Code::BadRequest, "{wrong:?}");
        }
    }
}
