//! The parameters of a reader: `?bucket=B&after=POSITION&limit=N&wait=SECONDS`.

use std::time::Duration;

use cairn_model::limits;
use cairn_requests::json::JsonError;
use cairn_s3::{BucketName, Head};
use cairn_service::changes::{Position, Start};

/// The header with which a browser continues a stream of server-sent events.
const LAST_EVENT: &str = "last-event-id";

/// What a reader asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Asked {
    /// The bucket. `None` means the changes of all buckets and of the cluster.
    pub(super) bucket: Option<BucketName>,
    pub(super) start: Start,
    /// The maximum number of changes in a page.
    pub(super) limit: u32,
    /// How long to wait for changes at the end of the log.
    pub(super) wait: Duration,
}

impl Asked {
    /// Reads the parameters. Unknown ones are refused, except for those of the signature.
    ///
    /// # Errors
    /// 400 with the name of the parameter.
    pub(super) fn parse(head: &Head) -> Result<Self, JsonError> {
        let mut asked = Self {
            bucket: None,
            start: Start::Oldest,
            limit: limits::CHANGES_PER_ANSWER,
            wait: Duration::ZERO,
        };
        let longest = limits::CHANGES_WAIT_SECS;
        for (name, value) in head.query().pairs() {
            let value = value.trim();
            match name {
                "bucket" => asked.bucket = Some(BucketName::parse(value)?),
                "after" => asked.start = start(value)?,
                "limit" => {
                    let most = u64::from(limits::CHANGES_PER_ANSWER);
                    let limit = number(name, value, 1, most)?;
                    asked.limit = u32::try_from(limit).unwrap_or(asked.limit);
                }
                "wait" => asked.wait = Duration::from_secs(number(name, value, 0, longest)?),
                _ if name.to_ascii_lowercase().starts_with("x-amz-") => {}
                _ => return Err(invalid(name, "this parameter is unknown")),
            }
        }
        // A browser repeats the URL when it connects again, so the header counts.
        if let Some(last) = head.header(LAST_EVENT)?.filter(|last| !last.is_empty()) {
            asked.start = start(last)?;
        }
        Ok(asked)
    }
}

fn invalid(name: &str, message: impl Into<String>) -> JsonError {
    JsonError::invalid(message.into()).with("parameter", name)
}

fn start(text: &str) -> Result<Start, JsonError> {
    if text.eq_ignore_ascii_case("now") {
        return Ok(Start::End);
    }
    let position = Position::parse(text).map(Start::After);
    position.ok_or_else(|| {
        let message = "after is the position of an earlier line, or now for the end of the log";
        invalid("after", message)
    })
}

fn number(name: &str, text: &str, least: u64, most: u64) -> Result<u64, JsonError> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_digit());
    let number = text.parse().ok().filter(|_| is_plain);
    number
        .filter(|number| (least..=most).contains(number))
        .ok_or_else(|| invalid(name, format!("{name} is a number from {least} to {most}")))
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, Method};

    use super::*;

    const POSITION: &str = "000100000000123456780009";

    fn parse(query: &str, last: Option<&str>) -> Result<Asked, JsonError> {
        let uri = format!("/v1/changes?{query}").parse().unwrap();
        let mut headers = HeaderMap::new();
        if let Some(last) = last {
            headers.insert(LAST_EVENT, last.parse().unwrap());
        }
        Asked::parse(&Head::new(Method::GET, &uri, headers).unwrap())
    }

    #[test]
    fn all_parameters_are_read() {
        let asked = parse("", None).unwrap();
        assert_eq!((asked.bucket, asked.start), (None, Start::Oldest));
        assert_eq!((asked.limit, asked.wait), (1_000, Duration::ZERO));
        let query = format!("bucket=photos&after={POSITION}&limit=5&wait=60&X-Amz-Date=x");
        let asked = parse(&query, None).unwrap();
        assert_eq!(asked.bucket.unwrap().as_str(), "photos");
        let position = Position::parse(POSITION).unwrap();
        assert_eq!(asked.start, Start::After(position.clone()));
        assert_eq!((asked.limit, asked.wait), (5, Duration::from_secs(60)));
        let asked = parse("after=Now", None).unwrap();
        assert_eq!(asked.start, Start::End);
        let asked = parse("after=now", Some(POSITION)).unwrap();
        assert_eq!(asked.start, Start::After(position));
    }

    #[test]
    fn invalid_parameters_are_refused() {
        for query in [
            "bucket=B",
            "after=",
            "after=1234",
            "limit=0",
            "limit=1001",
            "limit=%2B5",
            "wait=61",
            "wait=",
            "prefix=a",
        ] {
            let refused = parse(query, None).unwrap_err();
            assert_eq!(refused.status().as_u16(), 400, "{query}");
        }
    }
}
