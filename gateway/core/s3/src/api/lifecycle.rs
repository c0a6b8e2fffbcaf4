//! The headers of the lifecycle: when an object expires, and when an upload is aborted.

use cairn_objects::lifecycle::Expiry;
use cairn_objects::settings::Lifecycle;
use http::HeaderMap;

use super::reply;
use crate::error::S3Error;
use crate::head::Head;
use crate::uri;

const MINIMUM: &str = "x-amz-transition-default-minimum-object-size";

/// Completes a configuration that a client sends with what is in its headers.
///
/// # Errors
/// `InvalidRequest`.
pub fn read_minimum(lifecycle: &mut Lifecycle, head: &Head) -> Result<(), S3Error> {
    lifecycle.set_minimum(head.header(MINIMUM)?)
}

/// Adds the header that belongs to a configuration.
pub fn show_minimum(lifecycle: &Lifecycle, headers: &mut HeaderMap) {
    reply::set(headers, MINIMUM, lifecycle.minimum());
}

/// Adds when an object will expire to the headers of a response.
pub fn show_expiry(expiry: Option<&Expiry>, headers: &mut HeaderMap) {
    if let Some(expiry) = expiry {
        let (date, rule) = (expiry.date.to_http_date(), shown(&expiry.rule));
        let value = format!("expiry-date=\"{date}\", rule-id=\"{rule}\"");
        reply::set(headers, "x-amz-expiration", &value);
    }
}

/// Adds when an upload will be aborted to the headers of a response.
pub fn show_abortion(expiry: Option<&Expiry>, headers: &mut HeaderMap) {
    if let Some(expiry) = expiry {
        let date = expiry.date.to_http_date();
        reply::set(headers, "x-amz-abort-date", &date);
        reply::set(headers, "x-amz-abort-rule-id", &shown(&expiry.rule));
    }
}

/// Returns the ID of a rule for a header. AWS documents that it is encoded, but sends blanks as they are.
fn shown(id: &str) -> std::borrow::Cow<'_, str> {
    let is_plain = |byte: u8| matches!(byte, b' '..=b'~') && byte != b'"' && byte != b'%';
    if id.bytes().all(is_plain) {
        id.into()
    } else {
        uri::encode(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timestamp;

    #[test]
    fn dates_and_rules_are_shown_as_s3_does() {
        let date = Timestamp::from_iso8601("2012-12-21T00:00:00Z").unwrap();
        for (rule, shown) in [
            ("Rule for testfile.txt", "Rule for testfile.txt"),
            ("50 % \"off\"", "50%20%25%20%22off%22"),
            ("é", "%C3%A9"),
        ] {
            let expiry = Expiry {
                date,
                rule: rule.to_owned(),
            };
            let mut headers = HeaderMap::new();
            show_expiry(Some(&expiry), &mut headers);
            show_abortion(Some(&expiry), &mut headers);
            let text = |name: &str| headers.get(name).unwrap().to_str().unwrap();
            assert_eq!(
                text("x-amz-expiration"),
                format!("expiry-date=\"Fri, 21 Dec 2012 00:00:00 GMT\", rule-id=\"{shown}\"")
            );
            assert_eq!(text("x-amz-abort-date"), "Fri, 21 Dec 2012 00:00:00 GMT");
            assert_eq!(text("x-amz-abort-rule-id"), shown);
        }
    }
}
