//! What the digest of a content was computed from (`docs/internals/formats/keyspace.md`).
//!
//! A hash alone does not tell whether it is that of bytes or of other hashes, so a list of hashes could pass for the
//! content. A stored digest is therefore followed by its kind, as text.

use std::fmt::{self, Write as _};

use crate::limits::{DIGEST_PIECES_MAX, DIGEST_RUNS_MAX};

/// The length of a digest without its kind.
pub const HASH_LEN: usize = 32;

/// How the digest of a content, or of a piece of it, is computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PieceKind {
    /// The SHA-256 of the bytes.
    Bytes,
    /// The SHA-256 of the SHA-256s of two or more chunks.
    Chunks,
    /// The HMAC of the SHA-256 of the bytes, with the salt of an encrypted object as the key.
    Salted,
}

impl PieceKind {
    const ALL: [Self; 3] = [Self::Bytes, Self::Chunks, Self::Salted];

    /// Returns the name of a digest of this kind.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Bytes => "bytes",
            Self::Chunks => "chunks",
            Self::Salted => "salted",
        }
    }

    fn letter(self) -> char {
        match self {
            Self::Bytes => 'b',
            Self::Chunks => 'c',
            Self::Salted => 's',
        }
    }
}

/// Consecutive pieces of one kind and one length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PieceRun {
    /// The number of pieces.
    pub count: u64,
    /// The length of each, unless the content has too many different ones.
    pub length: Option<u64>,
    /// How the digest of each is computed.
    pub kind: PieceKind,
}

impl PieceRun {
    fn parse(text: &str) -> Option<Self> {
        let mut kinds = PieceKind::ALL.into_iter();
        let kind = kinds.find(|kind| text.ends_with(kind.letter()))?;
        let (count, length) = text.strip_suffix(kind.letter())?.split_once('x')?;
        let count = count.parse().ok()?;
        let length = match length {
            "" => None,
            digits => Some(digits.parse().ok()?),
        };
        (1..=DIGEST_PIECES_MAX).contains(&count).then_some(Self {
            count,
            length,
            kind,
        })
    }

    /// Joins equal neighbours among pieces with their lengths. Returns `None` if a kind cannot name them all.
    #[must_use]
    pub fn join(pieces: impl Iterator<Item = (PieceKind, Option<u64>)>) -> Option<Vec<Self>> {
        let mut runs: Vec<Self> = Vec::new();
        for (number, (kind, length)) in (1..).zip(pieces) {
            match runs.last_mut() {
                Some(last) if last.kind == kind && last.length == length => last.count += 1,
                _ => runs.push(Self {
                    count: 1,
                    length,
                    kind,
                }),
            }
            if runs.len() > DIGEST_RUNS_MAX || DIGEST_PIECES_MAX < number {
                return None;
            }
        }
        Some(runs)
    }
}

/// How the digest of a content is computed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DigestKind {
    /// From the content as one piece.
    Whole(PieceKind),
    /// It is the SHA-256 of the digests of these pieces. There are none if they are too irregular to be named.
    List(Vec<PieceRun>),
}

impl DigestKind {
    /// Reads a kind, such as `bytes` or `list:2x8388608b,1x5b`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let Some(runs) = text.strip_prefix("list:") else {
            let mut kinds = PieceKind::ALL.into_iter();
            return kinds.find(|kind| kind.name() == text).map(Self::Whole);
        };
        let runs = runs.split_terminator(',').take(DIGEST_RUNS_MAX + 1);
        let runs: Vec<_> = runs.map(PieceRun::parse).collect::<Option<_>>()?;
        let kind = (runs.len() <= DIGEST_RUNS_MAX).then_some(Self::List(runs));
        // Without signs and leading zeros, the length of the text has a limit too.
        kind.filter(|kind| kind.to_string() == text)
    }

    /// Returns the kind of an object whose parts have these stored digests and lengths. It has none if a part has none.
    #[must_use]
    pub fn of_parts<'a>(parts: impl Iterator<Item = (&'a [u8], u64)>) -> Option<Self> {
        let mut pieces = Vec::new();
        for (digest, length) in parts {
            let kind = match Self::parse(StoredDigest::split(digest).kind)? {
                Self::Whole(kind) => kind,
                Self::List(_) => PieceKind::Chunks,
            };
            pieces.push((kind, Some(length)));
        }
        let runs = PieceRun::join(pieces.iter().copied())
            .or_else(|| PieceRun::join(pieces.iter().map(|(kind, _)| (*kind, None))));
        Some(Self::List(runs.unwrap_or_default()))
    }

    /// Returns whether the digest can be computed only with the salt of its object.
    #[must_use]
    pub fn is_salted(&self) -> bool {
        match self {
            Self::Whole(kind) => *kind == PieceKind::Salted,
            Self::List(runs) => runs.iter().any(|run| run.kind == PieceKind::Salted),
        }
    }

    /// Returns a digest of this kind as commands and rows have it.
    #[must_use]
    pub fn stored(&self, hash: &[u8]) -> Vec<u8> {
        match self {
            Self::Whole(kind) => [hash, kind.name().as_bytes()].concat(),
            Self::List(_) => [hash, self.to_string().as_bytes()].concat(),
        }
    }
}

impl fmt::Display for DigestKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs = match self {
            Self::Whole(kind) => return f.write_str(kind.name()),
            Self::List(runs) => runs,
        };
        f.write_str("list:")?;
        for (index, run) in runs.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            write!(f, "{comma}{}x", run.count)?;
            if let Some(length) = run.length {
                write!(f, "{length}")?;
            }
            f.write_char(run.kind.letter())?;
        }
        Ok(())
    }
}

/// The digest in a command or a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredDigest<'a> {
    /// The digest itself. It is empty if the content has none.
    pub hash: &'a [u8],
    /// The text of its [`DigestKind`]. It is empty in digests from before these had kinds.
    pub kind: &'a str,
}

impl<'a> StoredDigest<'a> {
    /// Separates a digest from its kind.
    #[must_use]
    pub fn split(stored: &'a [u8]) -> Self {
        let (hash, kind) = stored.split_at(stored.len().min(HASH_LEN));
        let kind = str::from_utf8(kind).unwrap_or_default();
        Self { hash, kind }
    }

    /// Returns whether the digest can be computed only with the salt of its object.
    #[must_use]
    pub fn is_salted(self) -> bool {
        DigestKind::parse(self.kind).is_some_and(|kind| kind.is_salted())
    }

    /// Returns the digest for a place that has no kinds. A salted one would seem to be that of another content there.
    #[must_use]
    pub fn without_kind(self) -> &'a [u8] {
        if self.is_salted() { &[] } else { self.hash }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_parts(parts: &[(&str, u64)]) -> Option<String> {
        let stored = |(kind, _): &(&str, u64)| [&[0; HASH_LEN][..], kind.as_bytes()].concat();
        let digests: Vec<_> = parts.iter().map(stored).collect();
        let lengths = parts.iter().map(|(_, length)| *length);
        let kind = DigestKind::of_parts(digests.iter().map(Vec::as_slice).zip(lengths))?;
        assert_eq!(DigestKind::parse(&kind.to_string()), Some(kind.clone()));
        Some(kind.to_string())
    }

    #[test]
    fn an_object_names_as_much_about_its_parts_as_fits() {
        let even = [("list:2x4b", 8), ("chunks", 8), ("bytes", 0)];
        assert_eq!(of_parts(&even).unwrap(), "list:2x8c,1x0b");
        let uneven: Vec<_> = (0..65).map(|length| ("salted", length)).collect();
        assert!(of_parts(&uneven[..64]).unwrap().ends_with(",1x63s"));
        assert_eq!(of_parts(&uneven).unwrap(), "list:65xs");
        assert_eq!(of_parts(&even.repeat(33)).unwrap(), "list:");
        assert_eq!(of_parts(&[("bytes", 8), ("", 8)]), None);
    }

    #[test]
    fn a_kind_has_one_spelling_and_a_limit() {
        let long = format!("{}1x1b", "1x1b,".repeat(DIGEST_RUNS_MAX));
        for runs in ["0x1b", "10001x1b", "1x01b", "1x1", "1x1b,", "é", &long] {
            assert_eq!(DigestKind::parse(&format!("list:{runs}")), None, "{runs}");
        }
    }
}
