//! Parsing of decimal numbers.

use std::str::FromStr;

/// Parses an integer that has only digits. The parser of the standard library also accepts a sign.
pub(crate) fn decimal<T: FromStr>(text: &str) -> Option<T> {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| digits)
}
