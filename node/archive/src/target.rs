//! Where backups are kept, and how users spell that place.

use std::fmt::{self, Display};
use std::path::{Path, PathBuf};

use cairn_model::typed::shell_word;
use serde::{Deserialize, Serialize};

use crate::ArchiveError;
use crate::names::{BACKUPS, BackupId, DESCRIPTION};

const DEFAULT_REGION: &str = "us-east-1";
/// The longest path or URL. The name of a file must fit into an S3 key behind it.
const TEXT_LEN_MAX: usize = 900;
const THUMBPRINTS_MAX: usize = 8;
const SPELLING: &str = "name a directory, or the URL of a bucket with an optional prefix, such as https://s3.example:9000/BUCKET/PREFIX";

/// A directory or a bucket. The value has no secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// An absolute path.
    Directory(PathBuf),
    /// A bucket of any S3 store.
    Bucket(BucketTarget),
}

/// A prefix in a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketTarget {
    /// The scheme, the host and the port.
    pub endpoint: String,
    /// The name of the bucket.
    pub bucket: String,
    /// The folder in the bucket, without a slash at either end. It can be empty.
    pub prefix: String,
    /// The region for which requests are signed.
    pub region: String,
    /// The SHA-1 fingerprints of certificates that are trusted besides those of public authorities.
    pub thumbprints: Vec<String>,
    /// The access key.
    pub access_key: String,
}

impl BucketTarget {
    /// The object key of a file.
    pub(crate) fn key(&self, name: &str) -> String {
        if self.prefix.is_empty() {
            name.to_owned()
        } else {
            format!("{}/{name}", self.prefix)
        }
    }
}

impl Display for BucketTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.prefix.is_empty() { "" } else { "/" };
        write!(f, "{}/{}{slash}{}", self.endpoint, self.bucket, self.prefix)
    }
}

impl Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => path.display().fmt(f),
            Self::Bucket(bucket) => bucket.fmt(f),
        }
    }
}

/// The text is not repeated, because it may contain a password.
pub(crate) fn refusal(why: impl Display) -> ArchiveError {
    ArchiveError::invalid("the target", why)
}

impl Target {
    /// Parses a path, or the URL of a bucket with an optional prefix. A bucket gets the default region and no access key.
    ///
    /// # Errors
    /// `Invalid`.
    pub fn parse(text: &str) -> Result<Self, ArchiveError> {
        if text.is_empty() || text.len() > TEXT_LEN_MAX || text.contains(char::is_control) {
            return Err(refusal(format_args!(
                "it must have 1 to {TEXT_LEN_MAX} bytes and no control characters"
            )));
        }
        let Some((scheme, rest)) = text.split_once("://") else {
            let path = std::path::absolute(text).map_err(refusal)?;
            return Ok(Self::Directory(path.components().collect()));
        };
        if rest.contains(['@', '?', '#']) {
            return Err(refusal(
                "the URL must not contain `@`, `?` or `#`. The credentials belong in CAIRN_TARGET_ACCESS_KEY and CAIRN_TARGET_SECRET_KEY",
            ));
        }
        let scheme = scheme.to_ascii_lowercase();
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        let path = path.trim_end_matches('/');
        let is_plain = path.split('/').all(|part| !matches!(part, "" | "." | ".."));
        if !matches!(scheme.as_str(), "http" | "https") || host.is_empty() || !is_plain {
            return Err(refusal(SPELLING));
        }
        let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
        Ok(Self::Bucket(BucketTarget {
            endpoint: format!("{scheme}://{}", host.to_ascii_lowercase()),
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            region: DEFAULT_REGION.to_owned(),
            thumbprints: Vec::new(),
            access_key: String::new(),
        }))
    }

    /// Checks a value that was not made by [`Target::parse`], or was changed afterwards.
    ///
    /// # Errors
    /// `Invalid`.
    pub fn check(&self) -> Result<(), ArchiveError> {
        match (self, Self::parse(&self.to_string())?) {
            (Self::Directory(path), Self::Directory(_)) if path.is_absolute() => Ok(()),
            (Self::Directory(_), _) => Err(refusal("a directory needs an absolute path")),
            (Self::Bucket(given), Self::Bucket(parsed))
                if (&given.bucket, &given.prefix) == (&parsed.bucket, &parsed.prefix) =>
            {
                let is_word = |text: &str| {
                    (1..=128).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_graphic())
                };
                if !is_word(&given.region) || !is_word(&given.access_key) {
                    return Err(refusal("its region or its access key is not valid"));
                }
                if given.thumbprints.len() > THUMBPRINTS_MAX {
                    return Err(refusal(format_args!(
                        "it can have at most {THUMBPRINTS_MAX} thumbprints"
                    )));
                }
                given.certificates().map(drop)
            }
            (Self::Bucket(_), _) => Err(refusal(SPELLING)),
        }
    }

    /// The words that name this target in a shell command.
    #[must_use]
    pub fn arguments(&self) -> String {
        let mut words = shell_word(&self.to_string());
        if let Self::Bucket(bucket) = self {
            if bucket.region != DEFAULT_REGION {
                words += &format!(" --region {}", shell_word(&bucket.region));
            }
            for thumbprint in &bucket.thumbprints {
                words += &format!(" --thumbprint {}", shell_word(thumbprint));
            }
        }
        words
    }

    /// Whether a directory has complete backups, as far as the names of its files tell.
    #[must_use]
    pub fn is_in(directory: &Path) -> bool {
        let mut manifests = directory
            .join(BACKUPS)
            .read_dir()
            .into_iter()
            .flatten()
            .flatten();
        directory.join(DESCRIPTION).is_file()
            || manifests.any(|entry| {
                let name = format!("{BACKUPS}/{}", entry.file_name().to_string_lossy());
                BackupId::of_manifest(&name).is_some()
            })
    }
}

impl BucketTarget {
    /// The thumbprints in the form in which they are compared.
    pub(crate) fn certificates(&self) -> Result<Vec<String>, ArchiveError> {
        let each = self.thumbprints.iter();
        each.map(|text| cairn_remote::s3::thumbprint(text).map_err(|e| refusal(e.message())))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_has_one_spelling() {
        for (text, expected) in [
            ("/mnt//usb/./b/", "/mnt/usb/b"),
            ("/mnt/my disk", "'/mnt/my disk'"),
            ("HTTPS://S3.example:9000/b/", "https://s3.example:9000/b"),
            ("http://s3.example/b/A/c//", "http://s3.example/b/A/c"),
        ] {
            assert_eq!(Target::parse(text).unwrap().arguments(), expected);
        }
        assert!(Target::parse("relative").unwrap().check().is_ok());
        assert!(Target::Directory("relative".into()).check().is_err());
    }

    #[test]
    fn other_spellings_are_refused_without_being_repeated() {
        for text in [
            "",
            "s3://bucket/prefix",
            "https://s3.example",
            "https:///bucket",
            "https://s3.example/b/../c",
            "https://user:hunter2@s3.example/b",
            "/mnt/a\nb",
            &"a".repeat(1_000),
        ] {
            let refused = Target::parse(text).unwrap_err().to_string();
            assert!(!refused.contains("hunter2"), "{refused}");
        }
    }
}
