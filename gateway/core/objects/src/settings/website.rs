//! The website of a bucket: its index document, its error document, and where it redirects requests.
//!
//! ```text
//!   request for a key ──> redirection ──> document ──> object, or an error
//!                                                         └─> redirection_after ──> error document
//! ```

use cairn_model::limits::{KEY_LEN_MAX, WEBSITE_RULES_MAX};
use serde::{Deserialize, Serialize};

use super::{Check, malformed};
use crate::error::{Code, S3Error};

/// The status of a redirection without a code.
const MOVED_PERMANENTLY: u16 = 301;

/// The website of a bucket. It redirects all requests, or it has an index document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Website {
    #[serde(
        rename = "ErrorDocument",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    error: Option<ErrorDocument>,
    #[serde(
        rename = "IndexDocument",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    index: Option<IndexDocument>,
    #[serde(
        rename = "RedirectAllRequestsTo",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    elsewhere: Option<Elsewhere>,
    #[serde(
        rename = "RoutingRules",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    rules: Option<Rules>,
}

/// The object that is sent with the status of an error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ErrorDocument {
    #[serde(rename = "Key")]
    key: String,
}

/// The object that is sent for a folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct IndexDocument {
    /// The name, which is appended to the path of the folder.
    #[serde(rename = "Suffix")]
    suffix: String,
}

/// The website to which all requests are redirected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Elsewhere {
    #[serde(rename = "HostName")]
    host: String,
    #[serde(rename = "Protocol", default, skip_serializing_if = "Option::is_none")]
    protocol: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Rules {
    #[serde(rename = "RoutingRule")]
    list: Vec<Rule>,
}

/// A routing rule: which requests it redirects, and where.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Rule {
    #[serde(rename = "Condition", default, skip_serializing_if = "Option::is_none")]
    condition: Option<Condition>,
    #[serde(rename = "Redirect")]
    redirect: Redirect,
}

/// What a request must have in common with a rule. A missing field matches every request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Condition {
    /// The status of the error that the request would get.
    #[serde(
        rename = "HttpErrorCodeReturnedEquals",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    status: Option<String>,
    #[serde(
        rename = "KeyPrefixEquals",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    prefix: Option<String>,
}

/// The parts of the URL that a rule replaces.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Redirect {
    #[serde(rename = "HostName", default, skip_serializing_if = "Option::is_none")]
    host: Option<String>,
    #[serde(
        rename = "HttpRedirectCode",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    code: Option<String>,
    #[serde(rename = "Protocol", default, skip_serializing_if = "Option::is_none")]
    protocol: Option<String>,
    #[serde(
        rename = "ReplaceKeyPrefixWith",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    prefix: Option<String>,
    #[serde(
        rename = "ReplaceKeyWith",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    key: Option<String>,
}

/// Where a website redirects a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Destination<'a> {
    /// The status of the response.
    pub status: u16,
    /// `http` or `https`. `None` keeps the protocol of the request.
    pub protocol: Option<&'a str>,
    /// The host. `None` keeps the host of the request.
    pub host: Option<&'a str>,
    /// The beginning of the path from the website configuration. It is part of a URL, for example `#!/`.
    pub written: &'a str,
    /// The rest of the path, which is a part of the requested key.
    pub kept: &'a str,
}

impl Check for Website {
    fn checked(mut self) -> Result<Self, S3Error> {
        if let Some(all) = &mut self.elsewhere {
            if self.index.is_some() || self.error.is_some() || self.rules.is_some() {
                let message = "RedirectAllRequestsTo cannot be provided in conjunction with other Routing Rules.";
                return Err(S3Error::argument(
                    "RedirectAllRequestsTo",
                    "not null",
                    message,
                ));
            }
            check_host(&mut all.host)?;
            check_protocol(&mut all.protocol)?;
            return Ok(self);
        }
        let Some(index) = &mut self.index else {
            let message = "A value for IndexDocument Suffix must be provided if RedirectAllRequestsTo is empty";
            return Err(S3Error::argument("IndexDocument", "null", message));
        };
        index.suffix = index.suffix.trim().to_owned();
        if !is_key(&index.suffix) || index.suffix.contains('/') {
            let message = "The IndexDocument Suffix is not well formed";
            return Err(S3Error::argument("IndexDocument", &index.suffix, message));
        }
        if let Some(error) = &mut self.error {
            error.key = error.key.trim().to_owned();
            if !is_key(&error.key) {
                return Err(malformed("the Key of the ErrorDocument is not a key"));
            }
        }
        if let Some(rules) = &mut self.rules {
            let count = rules.list.len();
            if count > WEBSITE_RULES_MAX {
                return invalid(format!(
                    "{count} routing rules provided, the number of routing rules in a website configuration is \
                     limited to {WEBSITE_RULES_MAX}."
                ));
            }
            rules.list.iter_mut().try_for_each(check_rule)?;
        }
        Ok(self)
    }
}

fn is_key(text: &str) -> bool {
    (1..=KEY_LEN_MAX).contains(&text.len()) && !text.contains('\0')
}

fn check_rule(rule: &mut Rule) -> Result<(), S3Error> {
    if let Some(condition) = &mut rule.condition {
        if *condition == Condition::default() {
            return invalid(
                "Condition cannot be empty. To redirect all requests without a condition, the condition element \
                 shouldn't be present.",
            );
        }
        if let Some(status) = &mut condition.status {
            let message = "The provided HTTP error code";
            check_status(status, &(400..=599), message, "Valid codes are 4XX or 5XX.")?;
        }
    }
    let redirect = &mut rule.redirect;
    if *redirect == Redirect::default() {
        return invalid("Redirect cannot be empty. It must name a part of the URL to replace.");
    }
    if redirect.prefix.is_some() && redirect.key.is_some() {
        return invalid("You can only define ReplaceKeyPrefix or ReplaceKey but not both.");
    }
    if let Some(code) = &mut redirect.code {
        let message = "The provided HTTP redirect code";
        check_status(
            code,
            &(301..=399),
            message,
            "Valid codes are 3XX except 300.",
        )?;
    }
    check_protocol(&mut redirect.protocol)?;
    redirect.host.as_mut().map_or(Ok(()), check_host)
}

fn check_status(
    text: &mut String,
    valid: &std::ops::RangeInclusive<u16>,
    what: &str,
    expected: &str,
) -> Result<(), S3Error> {
    let status = text.trim().parse::<u16>().ok();
    let Some(status) = status.filter(|status| valid.contains(status)) else {
        return invalid(format!("{what} ({text}) is not valid. {expected}"));
    };
    *text = status.to_string();
    Ok(())
}

fn check_protocol(protocol: &mut Option<String>) -> Result<(), S3Error> {
    let Some(text) = protocol else {
        return Ok(());
    };
    *text = text.trim().to_ascii_lowercase();
    if !["http", "https"].contains(&text.as_str()) {
        return invalid(
            "Invalid protocol, protocol can be http or https. If not defined the protocol will be selected \
             automatically.",
        );
    }
    Ok(())
}

/// Checks a host, which can have a port and the beginning of a path.
fn check_host(host: &mut String) -> Result<(), S3Error> {
    *host = host.trim().to_owned();
    let is_allowed = |byte: u8| byte.is_ascii_graphic() && !br#""<>\^`{|}@?#"#.contains(&byte);
    let is_valid = !host.is_empty()
        && !host.starts_with('/')
        && !host.contains("://")
        && host.bytes().all(is_allowed);
    if is_valid {
        Ok(())
    } else {
        let message = "The HostName must be a host name without a protocol.";
        Err(S3Error::argument("HostName", host.as_str(), message))
    }
}

fn invalid<T>(message: impl Into<std::borrow::Cow<'static, str>>) -> Result<T, S3Error> {
    Err(S3Error::because(Code::InvalidRequest, message))
}

impl Website {
    /// Returns where a request for a key is redirected before the object is read.
    #[must_use]
    pub fn redirection<'a>(&'a self, key: &'a str) -> Option<Destination<'a>> {
        if let Some(all) = &self.elsewhere {
            return Some(Destination {
                status: MOVED_PERMANENTLY,
                protocol: all.protocol.as_deref(),
                host: Some(&all.host),
                written: "",
                kept: key,
            });
        }
        self.by_rule(key, None)
    }

    /// Returns where a request for a key is redirected because it would get an error with this status.
    #[must_use]
    pub fn redirection_after<'a>(&'a self, key: &'a str, status: u16) -> Option<Destination<'a>> {
        self.by_rule(key, Some(&status.to_string()))
    }

    fn by_rule<'a>(&'a self, key: &'a str, status: Option<&str>) -> Option<Destination<'a>> {
        let rules = self.rules.iter().flat_map(|rules| &rules.list);
        let mut matching = rules.filter_map(|rule| {
            let condition = rule.condition.as_ref();
            let prefix = condition.and_then(|condition| condition.prefix.as_deref());
            let wanted = condition.and_then(|condition| condition.status.as_deref());
            let rest = key.strip_prefix(prefix.unwrap_or_default())?;
            (wanted == status).then(|| rule.redirect.destination(key, rest))
        });
        matching.next()
    }

    /// Returns the key of the object that is sent for a path. A path that is empty or ends with a slash is a
    /// folder.
    #[must_use]
    pub fn document(&self, path: &str) -> String {
        match &self.index {
            Some(index) if path.is_empty() || path.ends_with('/') => [path, &index.suffix].concat(),
            _ => path.to_owned(),
        }
    }

    /// Returns the key of the error document.
    #[must_use]
    pub fn error_document(&self) -> Option<&str> {
        self.error.as_ref().map(|error| error.key.as_str())
    }
}

impl Redirect {
    /// Returns the destination of a request for `key`. `rest` is the key without the prefix of the condition.
    fn destination<'a>(&'a self, key: &'a str, rest: &'a str) -> Destination<'a> {
        let (written, kept) = match (&self.key, &self.prefix) {
            (Some(whole), _) => (whole.as_str(), ""),
            (None, Some(prefix)) => (prefix.as_str(), rest),
            (None, None) => ("", key),
        };
        let status = self.code.as_ref().and_then(|code| code.parse().ok());
        Destination {
            status: status.unwrap_or(MOVED_PERMANENTLY),
            protocol: self.protocol.as_deref(),
            host: self.host.as_deref(),
            written,
            kept,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn parse(document: Value) -> Result<Website, S3Error> {
        let read: Website = serde_json::from_value(document).map_err(malformed)?;
        read.checked()
    }

    fn with_rules(rules: Value) -> Result<Website, S3Error> {
        parse(json!({
            "IndexDocument": {"Suffix": "index.html"},
            "RoutingRules": {"RoutingRule": rules},
        }))
    }

    /// Returns the destination as (status, protocol, host, path).
    fn shown(to: Option<Destination<'_>>) -> Option<(u16, String)> {
        to.map(|to| {
            let (protocol, host) = (to.protocol.unwrap_or("-"), to.host.unwrap_or("-"));
            (
                to.status,
                format!("{protocol} {host} {}|{}", to.written, to.kept),
            )
        })
    }

    #[test]
    fn a_folder_is_its_index_document() {
        let site = parse(json!({"IndexDocument": {"Suffix": " index.html\n"}})).unwrap();
        for (path, key) in [
            ("", "index.html"),
            ("a/", "a/index.html"),
            ("a", "a"),
            ("a/b.html", "a/b.html"),
        ] {
            assert_eq!(site.document(path), key, "{path}");
        }
        assert_eq!(site.redirection("a"), None);
        assert_eq!(site.redirection_after("a", 404), None);
        assert_eq!(site.error_document(), None);
    }

    #[test]
    fn all_requests_can_go_elsewhere() {
        let all = json!({"HostName": " other.example ", "Protocol": "HTTPS"});
        let site = parse(json!({ "RedirectAllRequestsTo": all })).unwrap();
        let to = shown(site.redirection("a/b")).unwrap();
        assert_eq!(to, (301, "https other.example |a/b".to_owned()));
    }

    #[test]
    fn the_first_matching_rule_redirects() {
        let site = with_rules(json!([
            {"Condition": {"KeyPrefixEquals": "docs/"}, "Redirect": {"ReplaceKeyPrefixWith": "documents/"}},
            {"Condition": {"KeyPrefixEquals": "docs/a"}, "Redirect": {"ReplaceKeyWith": "never"}},
            {"Condition": {"KeyPrefixEquals": "img/", "HttpErrorCodeReturnedEquals": "404"},
             "Redirect": {"HostName": "img.example", "HttpRedirectCode": "302"}},
            {"Condition": {"HttpErrorCodeReturnedEquals": "404"}, "Redirect": {"ReplaceKeyPrefixWith": "#!/"}},
        ]))
        .unwrap();
        let text = |status: u16, text: &str| Some((status, text.to_owned()));
        let before = |key| shown(site.redirection(key));
        let after = |key, status| shown(site.redirection_after(key, status));
        assert_eq!(before("docs/a"), text(301, "- - documents/|a"));
        assert_eq!(before("img/a"), None);
        assert_eq!(after("img/a", 404), text(302, "- img.example |img/a"));
        assert_eq!(after("other", 404), text(301, "- - #!/|other"));
        assert_eq!(after("other", 403), None);
    }

    #[test]
    fn a_rule_without_a_condition_redirects_everything() {
        let site = with_rules(json!([{"Redirect": {"ReplaceKeyWith": "moved.html"}}])).unwrap();
        let to = shown(site.redirection("")).unwrap();
        assert_eq!(to, (301, "- - moved.html|".to_owned()));
    }

    #[test]
    fn an_invalid_website_is_refused_as_s3_does() {
        let index = json!({"Suffix": "i"});
        let to = |host: &str| json!({"RedirectAllRequestsTo": {"HostName": host}});
        for (document, code, message) in [
            (
                json!({}),
                Code::InvalidArgument,
                "A value for IndexDocument",
            ),
            (
                json!({"IndexDocument": {"Suffix": ""}}),
                Code::InvalidArgument,
                "The IndexDocument Suffix",
            ),
            (
                json!({"IndexDocument": {"Suffix": "a/b"}}),
                Code::InvalidArgument,
                "The IndexDocument Suffix",
            ),
            (
                json!({"IndexDocument": index, "RedirectAllRequestsTo": {"HostName": "a"}}),
                Code::InvalidArgument,
                "RedirectAllRequestsTo cannot be",
            ),
            (
                json!({"IndexDocument": index, "ErrorDocument": {"Key": ""}}),
                Code::MalformedXML,
                "The XML",
            ),
            (to(""), Code::InvalidArgument, "The HostName"),
            (to("http://a"), Code::InvalidArgument, "The HostName"),
            (to("a\r\nb: c"), Code::InvalidArgument, "The HostName"),
            (
                json!({"RedirectAllRequestsTo": {"HostName": "a", "Protocol": "ftp"}}),
                Code::InvalidRequest,
                "Invalid protocol",
            ),
        ] {
            let refused = parse(document.clone()).unwrap_err();
            assert_eq!(refused.code(), code, "{document}");
            assert!(refused.message().starts_with(message), "{refused}");
        }
    }

    #[test]
    fn an_invalid_rule_is_refused_as_s3_does() {
        let redirect = json!({"ReplaceKeyWith": "a"});
        let code = |code: &str| json!({"Redirect": {"HttpRedirectCode": code}});
        let on = |status: &str| json!({"Condition": {"HttpErrorCodeReturnedEquals": status}, "Redirect": redirect});
        for (rule, message) in [
            (code("300"), "The provided HTTP redirect code (300)"),
            (code("200"), "The provided HTTP redirect code (200)"),
            (on("302"), "The provided HTTP error code (302)"),
            (on("x"), "The provided HTTP error code (x)"),
            (
                json!({"Condition": {}, "Redirect": redirect}),
                "Condition cannot be empty.",
            ),
            (json!({"Redirect": {}}), "Redirect cannot be empty."),
            (
                json!({"Redirect": {"ReplaceKeyWith": "a", "ReplaceKeyPrefixWith": "b"}}),
                "You can only define",
            ),
        ] {
            let refused = with_rules(json!([rule])).unwrap_err();
            assert_eq!(refused.code(), Code::InvalidRequest, "{rule}");
            assert!(refused.message().starts_with(message), "{refused}");
        }
        assert!(with_rules(json!([code(" 308 "), on("404")])).is_ok());
        let many = vec![code("301"); WEBSITE_RULES_MAX + 1];
        let refused = with_rules(json!(many)).unwrap_err();
        assert!(refused.message().starts_with("51 routing rules provided"));
    }
}
