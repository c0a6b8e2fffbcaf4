//! Appends entries to a log. Only the partial tiles at its right edge are needed for that.

use crate::Invalid;
use crate::tile::{self, HEIGHT, Tile, WIDTH};
use crate::tree::{self, Hash};

/// A log to which entries are being added. The default one is empty.
#[derive(Clone, Debug, Default)]
pub struct Growth {
    /// The size before the first new entry.
    begun: u64,
    size: u64,
    /// The hashes of the partial tile of each level.
    levels: Vec<Vec<Hash>>,
    /// The partial bundle.
    bundle: Vec<u8>,
    /// The tiles and bundles that have become full.
    full: Vec<(Tile, Vec<u8>)>,
}

/// A log after new entries.
#[derive(Clone, Debug)]
pub struct Grown {
    /// The number of its entries.
    pub size: u64,
    /// The root of their tree.
    pub root: Hash,
    /// The files that must be stored before a checkpoint is signed, by their paths.
    pub files: Vec<(String, Vec<u8>)>,
    /// The tiles whose partial files are not needed once that checkpoint is published.
    pub completed: Vec<Tile>,
}

impl Growth {
    pub(crate) fn at(size: u64, levels: Vec<Vec<Hash>>, bundle: Vec<u8>) -> Self {
        let (begun, full) = (size, Vec::new());
        Self {
            begun,
            size,
            levels,
            bundle,
            full,
        }
    }

    /// Adds an entry.
    ///
    /// # Errors
    /// The entry is too long for a bundle.
    pub fn push(&mut self, entry: &[u8]) -> Result<(), Invalid> {
        tile::push_entry(&mut self.bundle, entry)?;
        self.push_hash(tree::leaf_hash(entry));
        if self.size.is_multiple_of(WIDTH) {
            // A bundle that is one byte longer than its capacity would be copied.
            let next = Vec::with_capacity(self.bundle.len() + self.bundle.len() / 8);
            let bundle = std::mem::replace(&mut self.bundle, next);
            self.full
                .push((Tile::of_entries(self.size / WIDTH - 1), bundle));
        }
        Ok(())
    }

    pub(crate) fn push_hash(&mut self, mut hash: Hash) {
        let mut index = self.size;
        self.size += 1;
        for (level, hashes) in (0..).zip(&mut self.levels) {
            hashes.push(hash);
            if (hashes.len() as u64) < WIDTH {
                return;
            }
            index /= WIDTH;
            hash = tree::root(hashes);
            self.full
                .push((Tile::of_hashes(level, index), hashes.concat()));
            hashes.clear();
        }
        self.levels.push(vec![hash]);
    }

    /// Takes the tiles that have become full so far.
    pub(crate) fn take_full(&mut self) -> Vec<(Tile, Vec<u8>)> {
        std::mem::take(&mut self.full)
    }

    pub(crate) fn root(&self) -> Hash {
        let subtrees = self.levels.iter().rev().flat_map(|hashes| {
            let mut rest = hashes.as_slice();
            std::iter::from_fn(move || rest.split_off(..1 << rest.len().checked_ilog2()?))
        });
        tree::join(subtrees.map(tree::root).collect())
    }

    /// Returns what has to be stored.
    #[must_use]
    pub fn finish(mut self) -> Grown {
        let (begun, size, root) = (self.begun, self.size, self.root());
        let mut files = self.take_full();
        let full = files.iter().map(|(tile, _)| *tile);
        let completed = full.filter(|tile| tile.width(begun) != 0).collect();
        let tiles = (0..).zip(&self.levels).map(|(level, hashes)| {
            let index = size.unbounded_shr(HEIGHT * (level + 1));
            (Tile::of_hashes(level, index), hashes.concat())
        });
        let partial = tiles.chain([(Tile::of_entries(size / WIDTH), self.bundle)]);
        files.extend(partial.filter(|(tile, _)| tile.width(size) != tile.width(begun)));
        let files = files
            .into_iter()
            .map(|(tile, bytes)| (tile.path(size), bytes))
            .collect();
        Grown {
            size,
            root,
            files,
            completed,
        }
    }
}
