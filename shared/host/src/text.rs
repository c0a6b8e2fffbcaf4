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

/// The largest file that is read.
const FILE_LEN_MAX: u64 = 16 * MIB;
const MARK: &str = "\u{feff}";
const NOT_TEXT: &str =
    "it is not text in UTF-8: if it has another encoding, such as UTF-16, save it as UTF-8";
const NOT_PEM: &str = "it contains no certificate or key in PEM: convert DER, PKCS#7 or PKCS#12 (.pfx, .p12) with `openssl`, and save UTF-16 as UTF-8";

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
    // Those of AWS are shared with its SDKs, for which an empty one is not set. Permanent keys have no session token.
    !name.starts_with("AWS_")
        && !name.ends_with("_SESSION_TOKEN")
        && name.split('_').any(|word| WORDS.contains(&word))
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
        // A power failure can leave such a file, and saving it again would not help.
        Ok(bytes) if bytes.starts_with(&[0; 4]) => {
            return Err(Fatal::new(
                path.display(),
                "it begins with zeros, so it is damaged",
            ));
        }
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(Fatal::new(path.display(), error)),
    };
    // Zero bytes are valid UTF-8, and would become a part of a key.
    match String::from_utf8(bytes) {
        Ok(mut text) if !text.contains('\0') => {
            text.drain(..text.len() - text.trim_start_matches(MARK).len());
            Ok(Some(text))
        }
        Ok(_) | Err(_) => Err(Fatal::new(path.display(), NOT_TEXT)),
    }
}

/// Reads a text file that has to exist.
pub fn read(path: &Path) -> Result<String, Fatal> {
    find(path)?.ok_or_else(|| Fatal::new(path.display(), "there is no such file"))
}

/// Reads a PEM file. The comments between its blocks may have any encoding.
///
/// # Errors
/// A file that cannot be read or has no block of PEM.
pub fn pem(path: &Path) -> Result<Vec<u8>, Fatal> {
    let bytes = load(path).map_err(|error| Fatal::new(path.display(), error))?;
    // Pasted blocks are often indented, and a chain that was joined from several files has the mark of each.
    let lines: Vec<&[u8]> = bytes
        .split(|byte| *byte == b'\n')
        .map(|line| {
            line.strip_prefix(MARK.as_bytes())
                .unwrap_or(line)
                .trim_ascii()
        })
        .collect();
    if !lines.iter().any(|line| line.starts_with(b"-----BEGIN")) {
        return Err(Fatal::new(path.display(), NOT_PEM));
    }
    Ok(lines.join(&b'\n'))
}

fn load(path: &Path) -> io::Result<Vec<u8>> {
    crate::dir_probe::call(path, |path| {
        let mut bytes = Vec::new();
        let file = File::open(path)?;
        if file.take(FILE_LEN_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_LEN_MAX {
            return Err(io::Error::other("it is longer than 16 MiB"));
        }
        Ok(bytes)
    })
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
            (b"a\nb\xfc\n", "not text in UTF-8"),
        ] {
            let refused = read(bytes).unwrap_err();
            assert!(refused.contains(cause), "{refused}");
        }
        let long = vec![b'x'; usize::try_from(FILE_LEN_MAX).unwrap() + 1];
        assert!(read(&long).unwrap_err().contains("longer"));
        assert!(find(&dir.path().join("none")).unwrap().is_none());
        std::fs::write(&path, b"M\xfcller\n-----BEGIN").unwrap();
        assert!(pem(&path).is_ok(), "comments of any encoding");
        for other in [&b"\x30\x82\x01\x02"[..], b"\xff\xfe-\0-\0", b""] {
            std::fs::write(&path, other).unwrap();
            assert!(pem(&path).unwrap_err().to_string().contains(NOT_PEM));
        }
    }
}
