//! Splits text at an ASCII character. `str::split` confirms each match with a call of `memcmp`, which takes longer than the
//! search in the short texts of a request.

/// Like `str::split_once`.
pub(crate) fn split_once(text: &str, separator: u8) -> Option<(&str, &str)> {
    around(text, memchr::memchr(separator, text.as_bytes())?)
}

/// Like `str::rsplit_once`.
pub(crate) fn rsplit_once(text: &str, separator: u8) -> Option<(&str, &str)> {
    around(text, text.bytes().rposition(|byte| byte == separator)?)
}

/// Like `str::split`.
pub(crate) fn split(text: &str, separator: u8) -> impl Iterator<Item = &str> {
    let mut rest = Some(text);
    std::iter::from_fn(move || {
        let text = rest?;
        let (field, after) = split_once(text, separator).unzip();
        rest = after;
        field.or(Some(text))
    })
}

fn around(text: &str, at: usize) -> Option<(&str, &str)> {
    Some((text.get(..at)?, text.get(at + 1..)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_results_are_those_of_the_standard_library() {
        for text in ["", "/", "a", "a/", "/a", "a//b", "ä/ö/ü"] {
            assert_eq!(split_once(text, b'/'), text.split_once('/'));
            assert_eq!(rsplit_once(text, b'/'), text.rsplit_once('/'));
            assert!(split(text, b'/').eq(text.split('/')), "{text}");
        }
    }
}
