//! Object contents that can be recreated from a seed and a length.

use cairn_compat_suite::checksums;
use cairn_world::sim::seeded_bytes;

/// Bytes that follow from a seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Piece {
    /// Seed of the random generator.
    pub seed: u64,
    /// Number of bytes.
    pub length: usize,
}

impl Piece {
    /// The bytes.
    #[must_use]
    pub fn bytes(self) -> Vec<u8> {
        seeded_bytes(self.seed, self.length)
    }
}

/// Content of an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    /// Uploaded with one PutObject.
    Whole(Piece),
    /// Completed from these parts.
    Parts(Vec<Piece>),
}

impl Content {
    fn pieces(&self) -> &[Piece] {
        match self {
            Self::Whole(piece) => std::slice::from_ref(piece),
            Self::Parts(pieces) => pieces,
        }
    }

    /// Number of bytes.
    #[must_use]
    pub fn length(&self) -> usize {
        self.pieces().iter().map(|piece| piece.length).sum()
    }

    /// Returns all bytes.
    #[must_use]
    pub fn bytes(&self) -> Vec<u8> {
        // Collecting single bytes would take most of the time of a test, because this crate is not optimised.
        let mut pieces = self.pieces().iter().map(|piece| piece.bytes());
        let mut bytes = pieces.next().unwrap_or_default();
        for piece in pieces {
            bytes.extend_from_slice(&piece);
        }
        bytes
    }

    /// The ETag that S3 assigns to such an object, with its quotes.
    #[must_use]
    pub fn etag(&self) -> String {
        match self {
            Self::Whole(piece) => checksums::etag(&piece.bytes()),
            Self::Parts(pieces) => {
                let parts: Vec<Vec<u8>> = pieces.iter().map(|piece| piece.bytes()).collect();
                checksums::multipart_etag(parts.iter().map(Vec::as_slice))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_are_repeatable_and_differ() {
        let piece = Piece {
            seed: 3,
            length: 21,
        };
        assert_eq!(piece.bytes(), piece.bytes());
        assert_eq!(piece.bytes().len(), 21);
        assert_ne!(
            piece.bytes(),
            Piece {
                seed: 4,
                length: 21
            }
            .bytes()
        );
        assert_eq!(Piece { seed: 3, length: 0 }.bytes(), b"");
    }

    /// The data directories of releases contain such pieces.
    #[test]
    fn the_bytes_of_a_seed_never_change() {
        let piece = Piece {
            seed: 0,
            length: 11,
        };
        assert_eq!(hex::encode(piece.bytes()), "afcd1d7b39a820e2f465b9");
    }

    #[test]
    fn parts_are_joined_and_have_a_dashed_etag() {
        let (a, b) = (
            Piece {
                seed: 1,
                length: 10,
            },
            Piece { seed: 2, length: 5 },
        );
        let content = Content::Parts(vec![a, b]);
        assert_eq!(content.length(), 15);
        assert_eq!(content.bytes(), [a.bytes(), b.bytes()].concat());
        assert!(content.etag().ends_with("-2\""));
        assert_eq!(Content::Whole(a).etag(), checksums::etag(&a.bytes()));
    }
}
