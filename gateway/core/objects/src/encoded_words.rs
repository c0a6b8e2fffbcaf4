//! Encoded-words (RFC 2047), which represent text that is not allowed in a header.
//!
//! `=?UTF-8?B?R3LDvMOfZQ==?=` and `=?UTF-8?Q?Gr=C3=BC=C3=9Fe?=` both mean "Grüße".

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Returns the header with which a response shows a metadata value, as AWS does. Text that is not printable ASCII becomes
/// an encoded-word, and encoded-words that stand for printable ASCII are decoded.
#[must_use]
pub fn for_response(stored: &str) -> String {
    if let Some(decoded) = decoded(stored) {
        return decoded;
    }
    if stored
        .bytes()
        .all(|byte| matches!(byte, b' '..=b'~' | b'\t'))
    {
        stored.to_owned()
    } else {
        encoded(stored)
    }
}

/// Returns the header with which an upload gives a copy the value that a response has shown. The receiver would decode
/// a value that looks like encoded-words, so that value is encoded once more.
#[must_use]
pub fn for_upload(shown: &str) -> String {
    match decoded(shown) {
        Some(_) => encoded(shown),
        None => shown.to_owned(),
    }
}

/// Returns the bytes that a value counts towards the limit of metadata. These are the bytes of its text, so that the
/// encoded value of every response can be uploaded again.
#[must_use]
pub fn text_len(value: &str) -> usize {
    meaning(value).map_or(value.len(), |text| text.len())
}

fn encoded(text: &str) -> String {
    format!("=?UTF-8?B?{}?=", STANDARD.encode(text))
}

/// Decodes a value that contains encoded-words, if the decoded text is allowed in a header.
/// Otherwise it returns `None`, and the value is sent as the client encoded it. S3 does the same
/// with metadata.
#[must_use]
pub fn decoded(value: &str) -> Option<String> {
    let is_printable = |text: &str| text.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    meaning(value).filter(|text| is_printable(text) && text.trim() == text)
}

/// Returns whether a store shows the text that was sent to it. It can answer with other encoded-words than it has got.
#[must_use]
pub fn mean_the_same(sent: &str, shown: &str) -> bool {
    let text = |value: &str| meaning(value).unwrap_or_else(|| value.to_owned());
    text(sent) == shown || text(sent) == text(shown)
}

/// Decodes a value that contains encoded-words, if all of them are valid UTF-8.
#[must_use]
pub fn meaning(value: &str) -> Option<String> {
    if !value.contains("=?") {
        return None;
    }
    let (mut text, mut after_encoded, mut is_encoded) = (String::new(), false, false);
    for (at, word) in value.split(' ').enumerate() {
        let encoded = Encoded::parse(word);
        // RFC 2047: the space between two adjacent encoded-words is not part of the text.
        if at > 0 && !(after_encoded && encoded.is_some()) {
            text.push(' ');
        }
        after_encoded = encoded.is_some();
        is_encoded |= after_encoded;
        match encoded {
            Some(encoded) => text.push_str(&encoded.decode()?),
            None => text.push_str(word),
        }
    }
    is_encoded.then_some(text)
}

/// The encoded text of an encoded-word.
enum Encoded<'w> {
    Base64(&'w str),
    Quoted(&'w str),
}

impl<'w> Encoded<'w> {
    fn parse(word: &'w str) -> Option<Self> {
        let inside = word.strip_prefix("=?")?.strip_suffix("?=")?;
        let (charset, rest) = inside.split_once('?')?;
        let (encoding, text) = rest.split_once('?')?;
        // Clients see decoded text only if it is ASCII, and these character sets agree on ASCII.
        let is_known = ["utf-8", "us-ascii", "iso-8859-1"]
            .iter()
            .any(|known| known.eq_ignore_ascii_case(charset));
        match encoding {
            _ if !is_known || text.contains('?') => None,
            "B" | "b" => Some(Self::Base64(text)),
            "Q" | "q" => Some(Self::Quoted(text)),
            _ => None,
        }
    }

    fn decode(&self) -> Option<String> {
        let bytes = match self {
            Self::Base64(text) => STANDARD.decode(text).ok()?,
            Self::Quoted(text) => unquoted(text)?,
        };
        String::from_utf8(bytes).ok()
    }
}

/// Decodes the Q encoding: `_` means a space, and `=5F` the byte with this value.
fn unquoted(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let [first, behind @ ..] = rest {
        rest = behind;
        match first {
            b'_' => bytes.push(b' '),
            b'=' => {
                let (digits, behind) = rest.split_at_checked(2)?;
                bytes.extend(hex::decode(digits).ok()?);
                rest = behind;
            }
            other => bytes.push(*other),
        }
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn plain_text_is_decoded() {
        for (sent, text) in [
            ("=?UTF-8?B?YWJj?=", "abc"),
            ("=?utf-8?b?YWJj?=", "abc"),
            ("=?UTF-8?Q?actually-ascii?=", "actually-ascii"),
            ("=?US-ASCII?q?a_b=5Fc=3D?=", "a b_c="),
            ("=?UTF-8?Q?a?= =?UTF-8?Q?b?= c", "ab c"),
            ("=?UTF-8?B??=", ""),
        ] {
            assert_eq!(decoded(sent).as_deref(), Some(text), "{sent}");
        }
    }

    #[test]
    fn values_are_compared_by_their_text() {
        let sent = "=?UTF-8?B?R3LDvMOfZQ==?=";
        assert!(mean_the_same(sent, "=?UTF-8?Q?Gr=C3=BC=C3=9Fe?="));
        assert!(mean_the_same(
            sent,
            "=?UTF-8?Q?Gr?= =?UTF-8?Q?=C3=BC=C3=9Fe?="
        ));
        assert!(mean_the_same("=?UTF-8?Q?a_b?=", "a b"));
        assert!(!mean_the_same(sent, "=?UTF-8?Q?Gr=C3=BCsse?="));
        assert!(!mean_the_same("=?UTF-8?Q?=C4?=", "=?UTF-8?Q?=C5?="));
    }

    #[test]
    fn the_rest_stays_as_it_was_sent() {
        for sent in [
            "",
            "abc  def",
            "=?UTF-8?Q?=C3=84_S3?=",
            "=?UTF-8?Q?a?= =?UTF-8?Q?=C3=84?=",
            "=?ISO-8859-1?Q?=C4?=",
            "=?UTF-8?B?=GGG?=",
            "=?UTF-8?B?AAECAw==?=",
            "=?UTF-8?Q?a=0D=0Ab?=",
            "=?UTF-8?Q?=5?=",
            "=?UTF-8?Q?_a?=",
            "=?UTF-16?B?YWJj?=",
            "=?UTF-8?X?abc?=",
            "=?UTF-8?Q?a?b?=",
            "=?=",
        ] {
            assert_eq!(decoded(sent), None, "{sent}");
        }
    }

    proptest! {
        #[test]
        fn decoded_words_are_valid_in_a_header(value in "(=[?]UTF-8[?][QB][?][ -~]{0,12}[?]= ?){0,3}[ -~]{0,6}") {
            if let Some(text) = decoded(&value) {
                prop_assert!(text.bytes().all(|byte| matches!(byte, b' '..=b'~')));
            }
        }

        #[test]
        fn a_copy_shows_the_same_value_and_needs_no_more_space(text in "[!-~äß€🦀]{0,12}", layers in 0..4) {
            let stored = (0..layers).fold(text, |text, _| encoded(&text));
            let shown = for_response(&stored);
            let sent = for_upload(&shown);
            prop_assert_eq!(&for_response(&sent), &shown);
            prop_assert!(mean_the_same(&sent, &shown));
            prop_assert!(text_len(&sent) <= text_len(&stored));
        }
    }
}
