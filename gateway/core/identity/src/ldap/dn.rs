//! Distinguished names (RFC 4514), in one spelling.
//!
//! Directories and administrators write one name with different letter case, blanks and escapes. Policies and keys belong
//! to the normalised name, so a change of these rules would separate people from both.

use std::fmt::{self, Write as _};

/// The maximum length of a name in bytes.
const LEN_MAX: usize = 1_024;

/// A normalised distinguished name, which has at least one component.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dn(String);

impl Dn {
    /// Normalises a name. Returns `None` if the text is no distinguished name.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        if text.len() > LEN_MAX {
            return None;
        }
        let mut components = Vec::new();
        for component in split(text, ',') {
            let pairs = split(component, '+').map(normal_pair);
            let mut pairs: Vec<String> = pairs.collect::<Option<_>>()?;
            pairs.sort();
            components.push(pairs.join("+"));
        }
        let name = components.join(",");
        (name.len() <= LEN_MAX).then_some(Self(name))
    }

    /// Returns the name as a text that a directory accepts.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the name of the entry above this entry.
    #[must_use]
    pub fn parent(&self) -> Option<Self> {
        let first = split(&self.0, ',').next()?;
        let rest = self.0.get(first.len() + 1..)?;
        Some(Self(rest.to_owned()))
    }

    /// Returns whether a search from `base` can find this entry.
    #[must_use]
    pub fn is_within(&self, base: &Self) -> bool {
        std::iter::successors(Some(self.clone()), Self::parent).any(|above| above == *base)
    }
}

impl fmt::Display for Dn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Splits a text at the separators that are not escaped.
fn split(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let mut is_escaped = false;
    text.split(move |c: char| {
        let separates = !is_escaped && c == separator;
        is_escaped = !is_escaped && c == '\\';
        separates
    })
}

fn normal_pair(pair: &str) -> Option<String> {
    let (attribute, value) = pair.split_once('=')?;
    let attribute = attribute.trim_matches(' ');
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-.".contains(c);
    if attribute.is_empty() || !attribute.chars().all(is_allowed) {
        return None;
    }
    let value = unescape(value.trim_start_matches(' '))?;
    let mut normal = attribute.to_ascii_lowercase() + "=";
    for (at, c) in value.char_indices() {
        let is_outer_blank = c == ' ' && (at == 0 || at + 1 == value.len());
        if c.is_control() {
            for byte in c.encode_utf8(&mut [0; 4]).bytes() {
                write!(normal, "\\{byte:02x}").ok()?;
            }
        } else if is_outer_blank || (c == '#' && at == 0) || "\"+,;<>\\".contains(c) {
            normal.extend(['\\', c]);
        } else {
            normal.push(lower(c));
        }
    }
    (!value.is_empty()).then_some(normal)
}

/// Resolves the escapes of a value, and removes the blanks at its end that are not escaped.
fn unescape(value: &str) -> Option<String> {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let (mut plain, mut significant) = (Vec::new(), 0);
    let mut bytes = value.bytes();
    while let Some(byte) = bytes.next() {
        if byte == b'\\' {
            let escaped = bytes.next()?;
            plain.push(match digit(escaped) {
                Some(high) => u8::try_from(high * 16 + digit(bytes.next()?)?).ok()?,
                None => escaped,
            });
        } else {
            plain.push(byte);
        }
        if byte != b' ' {
            significant = plain.len();
        }
    }
    plain.truncate(significant);
    String::from_utf8(plain).ok()
}

/// Returns a letter in lower case. A lookalike such as the Kelvin sign stays, because a directory may treat it as a
/// different letter, and its entry must not get the policies of another entry.
fn lower(c: char) -> char {
    let lower = c.to_lowercase().next();
    lower
        .filter(|lower| lower.to_uppercase().eq([c]))
        .unwrap_or(c)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dn(text: &str) -> Dn {
        Dn::parse(text).unwrap()
    }

    #[test]
    fn all_spellings_of_a_name_are_equal() {
        for (text, expected) in [
            (
                " UID = Anna , OU=People,dc=org ",
                "uid=anna,ou=people,dc=org",
            ),
            (r"cn=Team\2C A,dc=org", r"cn=team\, a,dc=org"),
            (r"CN=Team\, A,dc=org", r"cn=team\, a,dc=org"),
            (r"cn=\C3\84rzte,dc=org", "cn=ärzte,dc=org"),
            ("sn=B+cn=A,dc=org", "cn=a+sn=b,dc=org"),
            (r"cn=a\\,dc=org", r"cn=a\\,dc=org"),
            (r"cn=a\20 ,dc=org", r"cn=a\ ,dc=org"),
            (r"cn=a\0ACNF:1,dc=org", r"cn=a\0acnf:1,dc=org"),
        ] {
            assert_eq!(dn(text).as_str(), expected);
            assert_eq!(dn(expected).as_str(), expected);
        }
    }

    #[test]
    fn different_entries_stay_different() {
        assert_ne!(dn(r"cn=a\,ou=b,dc=org"), dn("cn=a,ou=b,dc=org"));
        assert_ne!(dn("cn=\u{212a}eys,dc=org"), dn("cn=keys,dc=org"));
        assert!(!dn(r"cn=a\,ou=b,dc=org").is_within(&dn("ou=b,dc=org")));
        assert!(dn("cn=a,ou=b,dc=org").is_within(&dn("DC=org")));
        assert_eq!(dn(r"cn=a\\,dc=org").parent(), Some(dn("dc=org")));
        assert_eq!(dn("dc=org").parent(), None);
    }

    #[test]
    fn other_texts_are_refused() {
        let long = format!("cn={}", "a".repeat(LEN_MAX));
        for text in [
            "", "anna", "cn=", "=a", "cn=a,", r"cn=a\", r"cn=\ff", "c n=a", &long,
        ] {
            assert_eq!(Dn::parse(text), None, "{text}");
        }
    }
}
