//! When the access keys in an export end.

use cairn_objects::Timestamp;
use serde_json::Value;

/// The times that stand for no end. MinIO writes the first one, and the other is the one that Go has by default.
const NEVER: [&str; 2] = ["1970-01-01T00:00:00", "0001-01-01T00:00:00"];

/// When an access key ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum End {
    Never,
    /// In the future.
    At(Timestamp),
    /// It does not work any more, for this reason.
    Over(String),
    /// The export has no valid time, for this reason.
    Unreadable(String),
}

impl End {
    /// Reads the end that an export gives. A key is not taken over if its end cannot be read.
    pub(super) fn read(expiration: &Value, now: Timestamp) -> Self {
        let text = match expiration {
            Value::Null => return Self::Never,
            Value::String(text) if text.trim().is_empty() => return Self::Never,
            Value::String(text) => text.trim(),
            other => return Self::Unreadable(format!("its end cannot be read: {other}")),
        };
        let is_never = |never: &&str| text.strip_prefix(*never).is_some_and(is_zero);
        if NEVER.iter().any(is_never) {
            return Self::Never;
        }
        match Timestamp::from_rfc3339(text) {
            Some(end) if end > now => Self::At(end),
            Some(_) => Self::Over(format!("it ended at {text}")),
            None => Self::Unreadable(format!("its end cannot be read: {text}")),
        }
    }
}

/// Returns whether the rest of a time adds nothing to its seconds.
fn is_zero(rest: &str) -> bool {
    let rest = rest.trim_end_matches(['Z', 'z']);
    let rest = rest.strip_suffix("+00:00").unwrap_or(rest);
    rest.chars().all(|c| c == '.' || c == '0')
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_key_ends_when_its_export_says_so() {
        let now = Timestamp::from_rfc3339("2026-06-01T12:00:00Z").unwrap();
        let read = |text: &str| End::read(&json!(text), now);
        for never in [
            "",
            "1970-01-01T00:00:00Z",
            "1970-01-01T00:00:00.000Z",
            "1970-01-01T00:00:00+00:00",
            "0001-01-01T00:00:00Z",
        ] {
            assert_eq!(read(never), End::Never, "{never}");
        }
        assert_eq!(End::read(&Value::Null, now), End::Never);
        for (later, utc) in [
            ("2026-06-01T12:00:01Z", "2026-06-01T12:00:01Z"),
            ("2026-06-01T12:00:00.5+00:00", "2026-06-01T12:00:00.5Z"),
            (
                "2026-06-01T11:30:00.123456789-01:00",
                "2026-06-01T12:30:00.123Z",
            ),
        ] {
            let end = Timestamp::from_iso8601(utc).unwrap();
            assert_eq!(read(later), End::At(end), "{later}");
        }
        for over in [
            "2026-06-01T12:00:00Z",
            "2026-06-01T13:30:00+02:00",
            "1970-01-01T00:00:01Z",
        ] {
            assert!(matches!(read(over), End::Over(_)), "{over}");
        }
        for text in ["soon", "1969-12-31T23:59:59Z"] {
            assert!(matches!(read(text), End::Unreadable(_)), "{text}");
        }
        assert!(matches!(End::read(&json!(5), now), End::Unreadable(_)));
    }
}
