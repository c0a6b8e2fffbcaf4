//! Reads text that people write: environment variables, and files with keys, tokens, certificates and settings.
//!
//! All such text is read here. A byte-order mark is removed. Text in another encoding than UTF-8 is refused with an
//! explanation. Callers remove white space around settings and keys with [`cairn_model::typed::trim`].

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use cairn_model::limits::MIB;
use cairn_model::typed;

use crate::Fatal;
use crate::certificate_formats::other_format;

/// The largest file that is read.
const FILE_LEN_MAX: u64 = 16 * MIB;
const MARK: &[u8] = b"\xef\xbb\xbf";

/// Why an empty variable for TLS, a key or a token is refused.
pub const NEEDS_VALUE: &str = "the variable is set and empty. Give it a value, or remove it";

/// Whether a variable is for TLS, a key or a token. If such a variable is empty, a secret has probably not arrived, and
/// the store would run with less protection than was meant. Every other empty variable counts as not set.
#[must_use]
pub fn needs_value(name: &str) -> bool {
    const WORDS: [&str; 7] = [
        "CACERT",
        "CREDENTIALS",
        "KEY",
        "ROOT",
        "SECRET",
        "TLS",
        "TOKEN",
    ];
    // Those of AWS are shared with its SDKs, for which an empty one is not set.
    !name.starts_with("AWS_") && name.split('_').any(|word| WORDS.contains(&word))
}

/// Whether the value of a variable has nothing but white space and a pair of quotes.
#[must_use]
pub fn is_blank(value: &str) -> bool {
    typed::trim(typed::unquoted(value)).is_empty()
}

/// Returns the value of a variable without what looks like a comment, or `None` if it has none. Docker and systemd pass on
/// the whole line of an env file, while a shell ends it at a `#` behind a blank and outside of quotes.
#[must_use]
pub fn before_comment(value: &str) -> Option<&str> {
    let mut quote = None;
    let mut follows_blank = false;
    let first = value.len() - value.trim_start().len();
    for (at, sign) in value.char_indices() {
        match sign {
            '"' | '\'' if at == first => quote = Some(sign),
            '#' if follows_blank && quote.is_none() => return value.get(..at),
            _ if quote == Some(sign) => quote = None,
            _ => {}
        }
        follows_blank = matches!(sign, ' ' | '\t');
    }
    None
}

/// Reads an environment variable. Returns `None` if it is not set or empty.
///
/// # Errors
/// A value that is not UTF-8, and an empty one if the variable [needs a value](needs_value).
pub fn variable(name: &str) -> Result<Option<String>, Fatal> {
    match std::env::var(name) {
        Ok(value) if !is_blank(&value) => Ok(Some(value)),
        Ok(_) if needs_value(name) => Err(Fatal::new(name, NEEDS_VALUE)),
        Ok(_) | Err(std::env::VarError::NotPresent) => Ok(None),
        Err(std::env::VarError::NotUnicode(_)) => Err(Fatal::new(name, "its value is not UTF-8")),
    }
}

/// Reads an environment variable like [`variable`], without white space and a pair of quotes around the value, which env
/// files of containers pass on.
///
/// # Errors
/// See [`variable`].
pub fn setting(name: &str) -> Result<Option<String>, Fatal> {
    let value = variable(name)?;
    Ok(value.map(|value| typed::unquoted(&value).to_owned()))
}

/// Reads a text file. Returns `None` if it does not exist.
pub fn find(path: &Path) -> Result<Option<String>, Fatal> {
    let bytes = match load(path) {
        Ok(bytes) => checked(path, bytes)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(Fatal::new(path.display(), error)),
    };
    let text = String::from_utf8(bytes).map_err(|error| {
        let valid = error.as_bytes().get(..error.utf8_error().valid_up_to());
        let lines = valid.into_iter().flatten().filter(|byte| **byte == b'\n');
        let why = format!(
            "line {} is not UTF-8: save the file as UTF-8",
            lines.count() + 1
        );
        Fatal::new(path.display(), why)
    });
    text.map(Some)
}

/// Reads a text file that has to exist.
pub fn read(path: &Path) -> Result<String, Fatal> {
    find(path)?.ok_or_else(|| Fatal::new(path.display(), "there is no such file"))
}

/// Reads a PEM file. The comments between its blocks may have any encoding.
///
/// # Errors
/// A file that cannot be read or is not text. Other formats of certificates and keys are named.
pub fn pem(path: &Path) -> Result<Vec<u8>, Fatal> {
    let bytes = load(path).map_err(|error| Fatal::new(path.display(), error))?;
    if let Some(why) = other_format(&bytes) {
        return Err(Fatal::new(path.display(), why));
    }
    // Pasted blocks are often indented, and a chain that was joined from several files has the mark of each.
    let bytes = checked(path, bytes)?;
    let lines = bytes.split(|byte| *byte == b'\n');
    let lines = lines.map(|line| line.strip_prefix(MARK).unwrap_or(line).trim_ascii());
    Ok(lines.collect::<Vec<_>>().join(&b'\n'))
}

fn load(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let file = File::open(path)?;
    file.take(FILE_LEN_MAX + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Removes the byte-order mark. Refuses files that are too long, that are in UTF-16, or that have zero bytes.
fn checked(path: &Path, mut bytes: Vec<u8>) -> Result<Vec<u8>, Fatal> {
    let refuse = |why: &str| Err(Fatal::new(path.display(), why));
    if bytes.len() as u64 > FILE_LEN_MAX {
        return refuse("it is longer than 16 MiB");
    }
    if bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff") {
        return refuse("it is in UTF-16: save it as UTF-8");
    }
    if bytes.starts_with(&[0; 4]) {
        return refuse("it begins with zeros, so it is damaged");
    }
    if bytes.contains(&0) {
        return refuse("it has zero bytes, as UTF-16 and binary files have: save it as UTF-8");
    }
    if bytes.starts_with(MARK) {
        bytes.drain(..MARK.len());
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_begins_behind_a_blank_and_outside_of_quotes() {
        for (value, before) in [
            ("key # of root\r", Some("key ")),
            ("it's\t#x", Some("it's\t")),
            ("\"a # b\" # c", Some("\"a # b\" ")),
            (" 'a # b'", None),
            ("#a#b", None),
        ] {
            assert_eq!(before_comment(value), before, "{value}");
        }
    }

    #[test]
    fn a_file_is_read_as_its_editor_shows_it_or_refused_by_its_cause() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("text");
        let read = |bytes: &[u8]| {
            std::fs::write(&path, bytes).unwrap();
            read(&path).map_err(|error| error.to_string())
        };
        assert_eq!(read(b"\xef\xbb\xbfa\r\n"), Ok("a\r\n".to_owned()));
        for (bytes, cause) in [
            (&b"\xff\xfea\0"[..], "UTF-16"),
            (b"\xfe\xff\0a", "UTF-16"),
            (b"a\0\n\0", "UTF-16"),
            (&[0; 65], "damaged"),
            (b"a\nb\xfc\n", "line 2 is not UTF-8"),
        ] {
            let refused = read(bytes).unwrap_err();
            assert!(refused.contains(cause), "{refused}");
        }
        let long = vec![b'x'; usize::try_from(FILE_LEN_MAX).unwrap() + 1];
        assert!(read(&long).unwrap_err().contains("longer"));
        assert!(find(&dir.path().join("none")).unwrap().is_none());
        std::fs::write(&path, b"M\xfcller\n-----BEGIN").unwrap();
        assert!(pem(&path).is_ok(), "comments of any encoding");
    }
}
