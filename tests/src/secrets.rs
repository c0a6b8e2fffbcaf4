//! Searches files for secrets, in clear text and in the usual encodings.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The file with generated credentials of the root user, which contains them in clear text on purpose.
const CREDENTIALS: &str = "root-credentials";

/// The files below `directory` that contain one of the secrets: as text, in hexadecimal, or in base64. Uses grep, which
/// skips the holes of sparse files.
///
/// # Panics
/// grep cannot be run.
#[must_use]
pub fn files_with(directory: &Path, secrets: &[&str]) -> Vec<PathBuf> {
    let secrets: Vec<&[u8]> = secrets.iter().map(|secret| secret.as_bytes()).collect();
    let mut found = files_with_bytes(directory, &secrets);
    found.retain(|file| !file.ends_with(CREDENTIALS));
    found
}

/// Like [`files_with`], without the exception for the root credentials, and also for secrets that are not text.
///
/// # Panics
/// grep cannot be run.
#[must_use]
pub fn files_with_bytes(directory: &Path, secrets: &[&[u8]]) -> Vec<PathBuf> {
    let mut grep = Command::new("grep");
    grep.env("LC_ALL", "C");
    // With -z a zero byte ends a line, so that no line is as long as a file.
    grep.args(["-r", "-l", "-a", "-z", "-s", "-F"]);
    for form in secrets.iter().flat_map(|secret| forms(secret)) {
        grep.arg("-e").arg(OsString::from_vec(form));
    }
    let found = grep.arg("--").arg(directory).output();
    let found = found.expect("grep runs").stdout;
    let found = String::from_utf8_lossy(&found).into_owned();
    found.lines().map(PathBuf::from).collect()
}

/// The forms of a secret. Its base64 depends on the position in the encoded bytes, so there are three. The characters at
/// both ends also depend on the bytes beside it, and are left out.
fn forms(secret: &[u8]) -> Vec<Vec<u8>> {
    let base64 = (0..3).map(|shift| {
        let before = b"??".get(..shift).unwrap_or_default();
        let shifted = [before, secret].concat();
        let text = cairn_compat_suite::checksums::base64(&shifted);
        let end = text.len().saturating_sub(4);
        text.get(4..end).unwrap_or_default().to_owned()
    });
    let hex = hex::encode(secret);
    let texts = [hex.to_uppercase(), hex].into_iter().chain(base64);
    // A pattern of grep has no line ends and no zero bytes.
    let parts = secret.split(|byte| matches!(byte, 0 | b'\n'));
    let longest = parts.max_by_key(|part| part.len()).map(<[u8]>::to_vec);
    texts.map(String::into_bytes).chain(longest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_found_in_every_form_but_not_in_the_credentials() {
        let directory = tempfile::tempdir().expect("the directory is created");
        let secret = "a secret of some length";
        let inner = directory.path().join("a/b");
        std::fs::create_dir_all(&inner).expect("the directory is created");
        let encoded = |text: &str| cairn_compat_suite::checksums::base64(text.as_bytes());
        let texts = [
            format!("\0\0x{secret}\0"),
            hex::encode(secret),
            hex::encode(secret).to_uppercase(),
            encoded(&format!("{secret}!")),
            encoded(&format!("1{secret}")),
            encoded(&format!("12{secret}..")),
        ];
        for (number, text) in texts.iter().enumerate() {
            std::fs::write(inner.join(number.to_string()), text).expect("the file is writable");
        }
        for (name, text) in [(CREDENTIALS, secret), ("other", "a secret")] {
            std::fs::write(inner.join(name), text).expect("the file is writable");
        }
        assert_eq!(files_with(directory.path(), &[secret]).len(), texts.len());
        assert!(files_with(directory.path(), &["another"]).is_empty());
    }
}
