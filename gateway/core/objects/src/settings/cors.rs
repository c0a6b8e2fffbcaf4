//! The CORS rules of a bucket: which web pages of other origins may use it from a browser.
//!
//! The first rule that matches origin, method and requested headers decides. Its fields become the
//! headers of the response.

use cairn_model::limits::{CORS_ID_LEN_MAX, CORS_RULES_MAX, HEADERS_COUNT_MAX};
use serde::{Deserialize, Serialize};

use super::{Check, malformed, trim};
use crate::error::{Code, S3Error};

const METHODS: [&str; 5] = ["GET", "PUT", "POST", "DELETE", "HEAD"];

/// The CORS rules of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cors {
    /// The rules, at least one.
    #[serde(rename = "CORSRule")]
    pub rules: Vec<CorsRule>,
}

/// A CORS rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CorsRule {
    /// Names of request headers, each with at most one `*`.
    #[serde(
        rename = "AllowedHeader",
        default,
        skip_serializing_if = "Vec::is_empty"
    )]
    pub headers: Vec<String>,
    /// Methods.
    #[serde(rename = "AllowedMethod")]
    pub methods: Vec<String>,
    /// Origins, each with at most one `*`.
    #[serde(rename = "AllowedOrigin")]
    pub origins: Vec<String>,
    /// Names of response headers that scripts may read.
    #[serde(
        rename = "ExposeHeader",
        default,
        skip_serializing_if = "Vec::is_empty"
    )]
    pub exposed: Vec<String>,
    /// A name for people.
    #[serde(rename = "ID", default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// How long browsers may cache the answer to a preflight.
    #[serde(
        rename = "MaxAgeSeconds",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub max_age: Option<String>,
}

/// What a browser says about a cross-origin request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CorsRequest {
    /// The origin of the page.
    pub origin: String,
    /// The method of the request, or of the one that a preflight announces.
    pub method: String,
    /// The request headers that a preflight announces, in lower case.
    pub headers: Vec<String>,
}

impl Check for Cors {
    fn checked(mut self) -> Result<Self, S3Error> {
        if self.rules.len() > CORS_RULES_MAX {
            return Err(malformed(format_args!(
                "{} rules, expected at most {CORS_RULES_MAX}",
                self.rules.len()
            )));
        }
        self.rules.iter_mut().try_for_each(check)?;
        Ok(self)
    }
}

fn check(rule: &mut CorsRule) -> Result<(), S3Error> {
    for texts in [
        &mut rule.headers,
        &mut rule.methods,
        &mut rule.origins,
        &mut rule.exposed,
    ] {
        trim(texts);
    }
    let is_unknown = |method: &&String| !METHODS.contains(&method.as_str());
    if let Some(method) = rule.methods.iter().find(is_unknown) {
        let message = "Found unsupported HTTP method in CORS config. Unsupported method is";
        return invalid(format!("{message} {method}"));
    }
    for (element, texts) in [
        ("AllowedOrigin", &rule.origins),
        ("AllowedHeader", &rule.headers),
    ] {
        let mut texts = texts.iter();
        texts.try_for_each(|text| check_pattern(element, text))?;
    }
    if let Some(name) = rule.exposed.iter().find(|name| !is_header_name(name)) {
        return invalid(format!(
            "ExposeHeader \"{name}\" is not the name of a header."
        ));
    }
    if let Some(id) = &mut rule.id {
        *id = id.trim().to_owned();
        check_text("ID", id)?;
        if id.chars().count() > CORS_ID_LEN_MAX {
            return invalid(format!(
                "The ID of a rule has more than {CORS_ID_LEN_MAX} characters."
            ));
        }
    }
    if let Some(text) = &rule.max_age {
        let seconds = text.trim().parse::<u32>().ok();
        let Some(seconds) = seconds.filter(|seconds| i32::try_from(*seconds).is_ok()) else {
            return Err(malformed(format_args!(
                "<MaxAgeSeconds> is {text:?}, expected a number of seconds"
            )));
        };
        rule.max_age = Some(seconds.to_string());
    }
    Ok(())
}

/// Checks an origin or the name of a header, which may have one `*`.
fn check_pattern(element: &str, text: &str) -> Result<(), S3Error> {
    check_text(element, text)?;
    if text.matches('*').count() > 1 {
        let message = "can not have more than one wildcard.";
        return invalid(format!("{element} \"{text}\" {message}"));
    }
    Ok(())
}

/// Refuses control characters, which no origin and no name of a header can contain.
fn check_text(element: &str, text: &str) -> Result<(), S3Error> {
    if text.chars().any(char::is_control) {
        return invalid(format!("{element} {text:?} has a control character."));
    }
    Ok(())
}

fn invalid<T>(message: String) -> Result<T, S3Error> {
    Err(S3Error::because(Code::InvalidRequest, message))
}

/// Whether a text can be the name of a header. `*` is none, because browsers take it literally if the
/// request has credentials.
fn is_header_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'+-.^_`|~".contains(&byte);
    !name.is_empty() && name.bytes().all(is_allowed)
}

impl Cors {
    /// Returns a rule that allows all methods and request headers for these origins.
    ///
    /// # Errors
    /// `InvalidRequest` for too many origins, or for a text that no browser sends as its origin.
    pub fn of_origins(origins: Vec<String>) -> Result<Self, S3Error> {
        if origins.len() > CORS_RULES_MAX {
            return invalid(format!("There can be at most {CORS_RULES_MAX} origins."));
        }
        for origin in &origins {
            let host = match origin.split_once("://") {
                Some((_, host)) => host,
                None if origin.contains('*') || origin == "null" => origin,
                None => "",
            };
            let is_plain = origin
                .bytes()
                .all(|byte| byte.is_ascii_graphic() && byte != b',');
            if host.is_empty() || host.contains('/') || !is_plain || origin.len() > CORS_ID_LEN_MAX
            {
                return invalid(format!(
                    "\"{origin:.80}\" is not an origin such as https://app.example, without a path."
                ));
            }
        }
        let rule = CorsRule {
            headers: vec!["*".to_owned()],
            methods: METHODS.map(str::to_owned).into(),
            origins,
            ..CorsRule::default()
        };
        Self { rules: vec![rule] }.checked()
    }

    /// Returns the first rule that allows a request.
    #[must_use]
    pub fn rule_for(&self, request: &CorsRequest) -> Option<&CorsRule> {
        // Comparing more headers than a request can have would only take time.
        if request.headers.len() > HEADERS_COUNT_MAX {
            return None;
        }
        self.rules.iter().find(|rule| rule.allows(request))
    }
}

impl CorsRule {
    fn allows(&self, request: &CorsRequest) -> bool {
        let is_header = |name: &String| self.headers.iter().any(|pattern| matches(pattern, name));
        self.methods.contains(&request.method)
            && (self.origins.iter()).any(|pattern| matches(pattern, &request.origin))
            && request.headers.iter().all(is_header)
    }

    /// Returns the headers of the response to a request that the rule allows.
    #[must_use]
    pub fn response_headers(&self, request: &CorsRequest) -> Vec<(&'static str, String)> {
        let mut headers = Vec::with_capacity(6);
        if self.origins.iter().any(|origin| origin == "*") {
            headers.push(("access-control-allow-origin", "*".to_owned()));
        } else {
            headers.push(("access-control-allow-origin", request.origin.clone()));
            headers.push(("access-control-allow-credentials", "true".to_owned()));
        }
        let lists = [
            ("access-control-allow-methods", &self.methods),
            ("access-control-allow-headers", &request.headers),
            ("access-control-expose-headers", &self.exposed),
        ];
        let lists = lists.into_iter().filter(|(_, list)| !list.is_empty());
        headers.extend(lists.map(|(name, list)| (name, list.join(", "))));
        if let Some(seconds) = &self.max_age {
            headers.push(("access-control-max-age", seconds.clone()));
        }
        headers
    }
}

/// Compares a text with a pattern. `*` stands for any characters, also none. The letter case does not
/// matter: browsers send the names of headers and hosts in lower case.
fn matches(pattern: &str, text: &str) -> bool {
    let (pattern, text) = (pattern.as_bytes(), text.as_bytes());
    let Some(at) = pattern.iter().position(|byte| *byte == b'*') else {
        return pattern.eq_ignore_ascii_case(text);
    };
    let (start, end) = pattern.split_at(at);
    let end = end.get(1..).unwrap_or_default();
    let Some((first, rest)) = text.split_at_checked(start.len()) else {
        return false;
    };
    let last = rest
        .len()
        .checked_sub(end.len())
        .and_then(|at| rest.get(at..));
    first.eq_ignore_ascii_case(start) && last.is_some_and(|last| last.eq_ignore_ascii_case(end))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(origins: &[&str], methods: &[&str]) -> CorsRule {
        let own = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
        CorsRule {
            origins: own(origins),
            methods: own(methods),
            ..CorsRule::default()
        }
    }

    fn cors(rules: Vec<CorsRule>) -> Result<Cors, S3Error> {
        let cors = Cors { rules };
        cors.checked()
    }

    fn request(origin: &str, method: &str, headers: &[&str]) -> CorsRequest {
        CorsRequest {
            origin: origin.to_owned(),
            method: method.to_owned(),
            headers: headers.iter().map(|name| (*name).to_owned()).collect(),
        }
    }

    #[test]
    fn one_wildcard_stands_for_any_characters() {
        for (pattern, text, expected) in [
            ("*", "", true),
            ("*", "https://a.example", true),
            ("start*end", "startend", true),
            ("start*end", "start-and-end", true),
            ("start*end", "starten", false),
            ("aba*ba", "aba", false),
            ("https://*.example", "https://app.EXAMPLE", true),
            ("https://*.example", "https://app.example.org", false),
            ("x-amz-*", "X-Amz-Date", true),
            ("", "", true),
            ("", "a", false),
            ("é*", "é", true),
            ("*a", "é", false),
        ] {
            assert_eq!(matches(pattern, text), expected, "{pattern:?} {text:?}");
        }
    }

    #[test]
    fn the_first_rule_that_matches_everything_answers() {
        let mut first = rule(&["https://a.example"], &["PUT"]);
        first.headers = vec!["x-amz-*".to_owned()];
        let mut second = rule(&["https://*.example"], &["GET", "PUT"]);
        second.exposed = vec!["ETag".to_owned()];
        second.max_age = Some(" 60\n".to_owned());
        let cors = cors(vec![first, second]).unwrap();
        let answer = |request: &CorsRequest| {
            let rule = cors.rule_for(request)?;
            Some(rule.response_headers(request))
        };
        let put = answer(&request("https://a.example", "PUT", &["x-amz-date"])).unwrap();
        let expected = [
            ("access-control-allow-origin", "https://a.example"),
            ("access-control-allow-credentials", "true"),
            ("access-control-allow-methods", "PUT"),
            ("access-control-allow-headers", "x-amz-date"),
        ];
        assert_eq!(put, expected.map(|(name, value)| (name, value.to_owned())));
        let get = answer(&request("https://a.example", "GET", &[])).unwrap();
        assert!(get.contains(&("access-control-allow-methods", "GET, PUT".to_owned())));
        assert!(get.contains(&("access-control-expose-headers", "ETag".to_owned())));
        assert!(get.contains(&("access-control-max-age", "60".to_owned())));
        for refused in [
            request("https://a.example", "PUT", &["x-amz-date", "content-type"]),
            request("https://a.example", "DELETE", &[]),
            request("http://a.example", "GET", &[]),
        ] {
            assert_eq!(answer(&refused), None, "{refused:?}");
        }
    }

    #[test]
    fn any_origin_gets_no_credentials() {
        let cors = cors(vec![rule(&["https://a.example", "*"], &["GET"])]).unwrap();
        let request = request("https://b.example", "GET", &[]);
        let headers = cors.rule_for(&request).unwrap().response_headers(&request);
        assert!(headers.contains(&("access-control-allow-origin", "*".to_owned())));
        assert!(
            headers
                .iter()
                .all(|(name, _)| !name.ends_with("credentials"))
        );
    }

    #[test]
    fn invalid_rules_are_refused_with_the_messages_of_s3() {
        type Change = fn(&mut CorsRule);
        let refusal = |change: Change| {
            let mut rule = rule(&["*"], &["GET"]);
            change(&mut rule);
            cors(vec![rule]).unwrap_err()
        };
        let changes: [(Change, Code, &str); 9] = [
            (
                |rule| rule.methods.push("PATCH".to_owned()),
                Code::InvalidRequest,
                "Unsupported method is PATCH",
            ),
            (
                |rule| rule.origins.push("*a*".to_owned()),
                Code::InvalidRequest,
                "AllowedOrigin \"*a*\" can not have more than one wildcard.",
            ),
            (
                |rule| rule.headers.push("**".to_owned()),
                Code::InvalidRequest,
                "AllowedHeader \"**\" can not have more than one wildcard.",
            ),
            (
                |rule| rule.origins.push("https://a\u{7}".to_owned()),
                Code::InvalidRequest,
                "AllowedOrigin \"https://a\\u{7}\" has a control character.",
            ),
            (
                |rule| rule.headers.push("x-a\nb".to_owned()),
                Code::InvalidRequest,
                "AllowedHeader \"x-a\\nb\" has a control character.",
            ),
            (
                |rule| rule.id = Some("a\tb".to_owned()),
                Code::InvalidRequest,
                "ID \"a\\tb\" has a control character.",
            ),
            (
                |rule| rule.exposed.push("a b".to_owned()),
                Code::InvalidRequest,
                "ExposeHeader \"a b\"",
            ),
            (
                |rule| rule.id = Some("é".repeat(256)),
                Code::InvalidRequest,
                "255 characters",
            ),
            (
                |rule| rule.max_age = Some("-1".to_owned()),
                Code::MalformedXML,
                "<MaxAgeSeconds> is \"-1\"",
            ),
        ];
        for (change, code, message) in changes {
            let refused = refusal(change);
            assert_eq!(refused.code(), code, "{refused}");
            assert!(refused.message().contains(message), "{refused}");
        }
        let many = vec![rule(&["*"], &["GET"]); CORS_RULES_MAX + 1];
        assert_eq!(cors(many).unwrap_err().code(), Code::MalformedXML);
        let most = vec![rule(&["*"], &["GET"]); CORS_RULES_MAX];
        assert!(cors(most).is_ok());
    }
}
