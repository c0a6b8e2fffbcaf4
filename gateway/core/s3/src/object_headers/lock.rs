//! The lock of an object in headers, `x-amz-object-lock-*`. Requests and responses have the same ones.

use cairn_model::object_lock::RetentionMode;
use cairn_objects::ObjectLock;
use cairn_objects::lock::Retention;
use http::header::{HeaderMap, HeaderName, HeaderValue};

use crate::dates::Timestamp;
use crate::error::{Code, S3Error};
use crate::head::Head;

const MODE: &str = "x-amz-object-lock-mode";
const RETAIN_UNTIL: &str = "x-amz-object-lock-retain-until-date";
const LEGAL_HOLD: &str = "x-amz-object-lock-legal-hold";

/// Parses the lock that a request gives a new object.
///
/// # Errors
/// `InvalidArgument`.
pub fn of_head(head: &Head) -> Result<ObjectLock, S3Error> {
    let value = |name: &'static str| {
        let text = head.header(name);
        text.map(|text| text.filter(|text| !text.is_empty()))
    };
    let retention = match (value(MODE)?, value(RETAIN_UNTIL)?) {
        (None, None) => None,
        (Some(mode), Some(until)) => Some(retention(mode, until)?),
        (mode, _) => {
            let message = "x-amz-object-lock-retain-until-date and x-amz-object-lock-mode must both be supplied";
            let missing = match mode {
                None => MODE,
                Some(_) => RETAIN_UNTIL,
            };
            let error = S3Error::because(Code::InvalidArgument, message);
            return Err(error.with("ArgumentName", missing));
        }
    };
    let legal_hold = match value(LEGAL_HOLD)? {
        None | Some("OFF") => false,
        Some("ON") => true,
        Some(other) => {
            let message = "Legal Hold must be either of 'ON' or 'OFF'";
            return Err(S3Error::argument(LEGAL_HOLD, other, message));
        }
    };
    Ok(ObjectLock {
        retention,
        legal_hold,
    })
}

fn retention(mode: &str, until: &str) -> Result<Retention, S3Error> {
    let parsed = RetentionMode::parse(mode);
    let mode =
        parsed.ok_or_else(|| S3Error::argument(MODE, mode, "Unknown wormMode directive."))?;
    let parsed = Timestamp::from_any_zone(until);
    let until = parsed.ok_or_else(|| {
        let message = "The retain until date must be provided in ISO 8601 format";
        S3Error::argument(RETAIN_UNTIL, until, message)
    })?;
    Ok(Retention { mode, until })
}

/// Adds the lock to a response.
pub(super) fn write(lock: &ObjectLock, out: &mut HeaderMap) {
    if let Some(retention) = lock.retention {
        let mode = HeaderValue::from_static(retention.mode.name());
        out.insert(HeaderName::from_static(MODE), mode);
        if let Ok(until) = HeaderValue::try_from(retention.until.to_iso8601()) {
            out.insert(HeaderName::from_static(RETAIN_UNTIL), until);
        }
    }
    if lock.legal_hold {
        let name = HeaderName::from_static(LEGAL_HOLD);
        out.insert(name, HeaderValue::from_static("ON"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::head;

    #[test]
    fn a_lock_comes_back_as_it_was_sent() {
        let sent = [
            (MODE, "GOVERNANCE"),
            (RETAIN_UNTIL, "2140-01-01T00:00:00.000Z"),
            (LEGAL_HOLD, "ON"),
        ];
        let lock = of_head(&head("PUT", "/b/k", &sent)).unwrap();
        let mut out = HeaderMap::new();
        write(&lock, &mut out);
        for (name, value) in sent {
            assert_eq!(out[name], value);
        }
        let nothing = [(MODE, ""), (RETAIN_UNTIL, ""), (LEGAL_HOLD, "OFF")];
        let lock = of_head(&head("PUT", "/b/k", &nothing)).unwrap();
        assert_eq!(lock, ObjectLock::default());
    }

    #[test]
    fn a_wrong_lock_names_the_header() {
        let date = (RETAIN_UNTIL, "2140-01-01T00:00:00Z");
        for (sent, name) in [
            (&[(MODE, "GOVERNANCE")][..], RETAIN_UNTIL),
            (&[date], MODE),
            (&[(MODE, "governance"), date], MODE),
            (
                &[(MODE, "GOVERNANCE"), (RETAIN_UNTIL, "soon")],
                RETAIN_UNTIL,
            ),
            (&[(LEGAL_HOLD, "wrong")], LEGAL_HOLD),
        ] {
            let error = of_head(&head("PUT", "/b/k", sent)).unwrap_err();
            assert_eq!(error.code(), Code::InvalidArgument, "{sent:?}");
            assert_eq!(error.field("ArgumentName"), Some(name), "{sent:?}");
        }
    }
}
