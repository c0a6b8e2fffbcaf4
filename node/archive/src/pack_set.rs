//! A set of packs. A run numbers its packs consecutively, so a set needs about half a byte for each pack.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf as _, BufMut as _};

use crate::BackupId;
use crate::names::FileId;

/// The packs in a [`Block`].
pub(crate) const BLOCK_LEN: usize = u64::BITS as usize;

/// Consecutive packs of one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Block {
    run: BackupId,
    number: u32,
}

impl Block {
    /// The block of a pack, and the position of the pack in it.
    pub(crate) fn of(pack: FileId) -> (Self, usize) {
        let (run, number) = (pack.run, pack.sequence / u64::BITS);
        (Self { run, number }, pack.sequence as usize % BLOCK_LEN)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PackSet(BTreeMap<Block, u64>);

impl PackSet {
    pub(crate) fn insert(&mut self, pack: FileId) {
        let (block, at) = Block::of(pack);
        *self.0.entry(block).or_default() |= 1 << at;
    }

    pub(crate) fn add_all(&mut self, other: &Self) {
        for (block, bits) in &other.0 {
            *self.0.entry(*block).or_default() |= bits;
        }
    }

    pub(crate) fn keep_only(&mut self, other: &Self) {
        self.0.retain(|block, bits| {
            *bits &= other.0.get(block).unwrap_or(&0);
            *bits != 0
        });
    }

    pub(crate) fn without(&self, other: &Self) -> Self {
        let mut rest = self.0.clone();
        rest.retain(|block, bits| {
            *bits &= !other.0.get(block).unwrap_or(&0);
            *bits != 0
        });
        Self(rest)
    }

    pub(crate) fn keep_runs(&mut self, runs: &BTreeSet<BackupId>) {
        self.0.retain(|block, _| runs.contains(&block.run));
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for (block, bits) in &self.0 {
            block.run.write(&mut out);
            out.put_u32(block.number);
            out.put_u64(*bits);
        }
        out
    }

    pub(crate) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mut blocks = BTreeMap::new();
        while !bytes.is_empty() {
            let (run, number) = (BackupId::read(&mut bytes)?, bytes.try_get_u32().ok()?);
            blocks.insert(Block { run, number }, bytes.try_get_u64().ok()?);
        }
        Some(Self(blocks))
    }

    pub(crate) fn contains(&self, pack: FileId) -> bool {
        let (block, at) = Block::of(pack);
        self.0.get(&block).is_some_and(|bits| bits >> at & 1 == 1)
    }

    /// Whether every pack of this set is also in `other`.
    pub(crate) fn is_within(&self, other: &Self) -> bool {
        let has =
            |(block, bits): (&Block, &u64)| other.0.get(block).is_some_and(|has| bits & !has == 0);
        self.0.iter().all(has)
    }

    /// Divides the set into at least one part, each with a limited number of blocks.
    pub(crate) fn split(mut self, blocks: usize) -> Vec<Self> {
        let mut parts = Vec::new();
        while let Some(block) = self.0.keys().nth(blocks).copied() {
            let rest = Self(self.0.split_off(&block));
            parts.push(std::mem::replace(&mut self, rest));
        }
        parts.push(self);
        parts
    }
}
