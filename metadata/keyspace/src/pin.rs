//! Pins of chunks and manifests, which a long read takes when it moves to a newer session.
//!
//! `0x54` (target, session) finds the pins that prevent a deletion. `0x13` (session, target) finds
//! the pins to remove when a session ends.

use cairn_model::ChunkId;

use super::encoding::{Encoding, Fixed, Nested, key_kind};
use super::{KeyKind, Present};

/// What is pinned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PinTarget {
    /// Every incarnation of a chunk.
    Chunk(ChunkId),
    /// The pages of a manifest, and so the chunks that they name.
    Manifest([u8; 16]),
}

impl PinTarget {
    const CHUNK: u8 = 1;
    const MANIFEST: u8 = 2;
}

impl Encoding<PinTarget> for Nested {
    fn write(target: &PinTarget, out: &mut Vec<u8>) {
        match target {
            PinTarget::Chunk(chunk) => {
                out.push(PinTarget::CHUNK);
                out.extend_from_slice(&chunk.to_bytes());
            }
            PinTarget::Manifest(manifest) => {
                out.push(PinTarget::MANIFEST);
                out.extend_from_slice(manifest);
            }
        }
    }

    fn read(rest: &mut &[u8]) -> Option<PinTarget> {
        match Fixed::read(rest)? {
            PinTarget::CHUNK => Fixed::read(rest).map(PinTarget::Chunk),
            PinTarget::MANIFEST => Fixed::read(rest).map(PinTarget::Manifest),
            _ => None,
        }
    }
}

/// A pin, found by its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PinKey {
    /// What is pinned.
    pub target: PinTarget,
    /// The session that pins it.
    pub session: u64,
}

impl PinKey {
    /// The start of every pin of `target`.
    #[must_use]
    pub fn of(target: &PinTarget) -> Vec<u8> {
        let mut prefix = vec![Self::PREFIX];
        Nested::write(target, &mut prefix);
        prefix
    }
}

key_kind!(0x54: PinKey { target: Nested, session: Fixed } => Present);

/// A pin, found by its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionPinKey {
    /// The session that pins it.
    pub session: u64,
    /// What is pinned.
    pub target: PinTarget,
}

key_kind!(0x13: SessionPinKey { session: Fixed, target: Nested } => Present);
