//! Keeps secrets out of the trace. Headers and query parameters show their values only if they are listed here.

use crate::access_log::secrets::SECRET_ENDINGS;

const REDACTED: &str = "REDACTED";
/// The maximum number of characters of a text. It leaves room for a message about the longest key.
const TEXT_LEN_MAX: usize = 2_048;
/// The headers and query parameters whose values are no secrets.
const SHOWN: &str = "accept accept-encoding access-control-request-headers access-control-request-method action \
    amz-sdk-request bucket cache-control connection content-encoding content-length content-type date delimiter \
    encoding-type errors expect expires fetch-owner host if-match if-modified-since if-none-match if-unmodified-since \
    key-marker limit list-type marker max-keys origin partnumber prefix range start-after transfer-encoding uploadid \
    user-agent version versionid x-amz-acl x-amz-algorithm x-amz-bypass-governance-retention x-amz-checksum-mode \
    x-amz-content-sha256 x-amz-copy-source x-amz-copy-source-range x-amz-date x-amz-decoded-content-length \
    x-amz-expected-bucket-owner x-amz-expires x-amz-metadata-directive x-amz-object-lock-legal-hold x-amz-object-lock-mode \
    x-amz-object-lock-retain-until-date x-amz-sdk-checksum-algorithm x-amz-server-side-encryption \
    x-amz-server-side-encryption-aws-kms-key-id x-amz-server-side-encryption-customer-algorithm x-amz-signedheaders \
    x-amz-storage-class x-amz-trailer x-forwarded-for x-forwarded-host x-forwarded-proto x-id";

fn is_shown(name: &str) -> bool {
    SHOWN.split(' ').any(|one| one.eq_ignore_ascii_case(name))
}

/// Returns the value of a header or a query parameter.
pub(super) fn value(name: &str, value: &str) -> String {
    if value.is_empty() || is_shown(name) {
        text(value)
    } else {
        REDACTED.to_owned()
    }
}

/// Returns a query string. A name that is no word may be a token itself.
pub(super) fn query(query: &str) -> String {
    let is_of_word = |one: char| one.is_ascii_alphabetic() || "-_.;".contains(one);
    let pairs = query.split('&').map(|pair| match pair.split_once('=') {
        Some((name, rest)) if is_shown(name) || name.chars().all(is_of_word) => {
            format!("{name}={}", value(name, rest))
        }
        None if pair.chars().all(is_of_word) => pair.to_owned(),
        _ => REDACTED.to_owned(),
    });
    format!("{:.TEXT_LEN_MAX$}", pairs.collect::<Vec<_>>().join("&"))
}

/// Returns a line of the text that a signature covers. Its first separator tells a header from a query and a resource.
pub(super) fn signed_line(line: &str) -> String {
    let separators: &[char] = if line.starts_with('/') {
        &['?']
    } else {
        &[':', '=']
    };
    match line
        .matches(separators)
        .next()
        .zip(line.split_once(separators))
    {
        Some((":", (name, rest))) => format!("{}:{}", text(name), value(name, rest)),
        Some(("?", (path, rest))) => format!("{}?{}", text(path), query(rest)),
        Some(_) => query(line),
        None => text(line),
    }
}

/// Returns an error message. That of a form can end with a condition of its policy, as in `["eq", "$field", "value"]`.
pub(super) fn message(message: &str) -> String {
    match message
        .split_once("\"$")
        .and_then(|(start, rest)| Some((start, rest.split_once('"')?.0)))
    {
        Some((start, field)) if field != "key" && !is_shown(field) => {
            text(&format!("{start}\"${field}\", {REDACTED}]"))
        }
        _ => text(message),
    }
}

/// Returns free text of limited length and without control characters. A word is cut where it assigns a secret, because a
/// presigned URL that was encoded once too often ends up in the path, and from there in messages.
pub(super) fn text(text: &str) -> String {
    let mut shown = String::new();
    for word in format!("{text:.TEXT_LEN_MAX$}").split_inclusive(' ') {
        match secret_start(word).and_then(|start| word.get(..start)) {
            Some(name) => shown.extend([name, "=", REDACTED, " "]),
            None => shown.push_str(word),
        }
    }
    shown.replace(char::is_control, "\u{fffd}")
}

/// Finds the first equals sign after the name of a secret, however often the sign is percent-encoded.
fn secret_start(word: &str) -> Option<usize> {
    let word = word.to_ascii_lowercase();
    let mut signs = word.match_indices(['=', '%']).map(|(at, _)| at);
    signs.find(|at| {
        let (name, rest) = word.split_at(*at);
        let is_sign = rest
            .strip_prefix('%')
            .is_none_or(|code| code.trim_start_matches("25").starts_with("3d"));
        is_sign && SECRET_ENDINGS.iter().any(|end| name.ends_with(end))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_has_neither_secret_conditions_nor_control_characters() {
        for (sent, shown) in [
            (
                r#"failed: ["eq", "$x-amz-security-token", "t"]"#,
                r#"failed: ["eq", "$x-amz-security-token", REDACTED]"#,
            ),
            (r#"["eq", "$key", "a"]"#, r#"["eq", "$key", "a"]"#),
            ("a\n\u{1b}[2J", "a\u{fffd}\u{fffd}[2J"),
        ] {
            assert_eq!(message(sent), shown);
        }
    }
}
