//! Reads a log from its files, wherever they are stored.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry as Place;

use cairn_model::limits::RECEIPT_SEARCH_BUNDLES;

use crate::checkpoint::Checkpoint;
use crate::entry::Entry;
use crate::growth::Growth;
use crate::receipt::Receipt;
use crate::tile::{self, HEIGHT, Tile, WIDTH};
use crate::tree::{self, Hash, Node};
use crate::{Invalid, require};

/// The files of a log.
pub trait Files: Sync {
    /// Why a file cannot be read, or is not accepted.
    type Error: From<Invalid> + Send;

    /// Reads the file with a path such as `tile/0/000`. Returns `None` if there is none.
    fn read(&self, path: &str)
    -> impl Future<Output = Result<Option<Vec<u8>>, Self::Error>> + Send;

    /// Reads the checkpoint, if there is one yet. Its signatures are not verified.
    fn checkpoint(&self) -> impl Future<Output = Result<Option<Checkpoint>, Self::Error>> + Send {
        async {
            let note = self.read(tile::CHECKPOINT).await?;
            let read = note.map(|note| Checkpoint::parse(&String::from_utf8_lossy(&note)));
            Ok(read.transpose()?)
        }
    }
}

/// The entry that a search looks for. Positions are in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// The change at this position.
    Position(String),
    /// The change that has created a version. It is later than the ID if another site has written the version.
    Version {
        /// The key of the object.
        key: String,
        /// The position at which the version was written.
        from: String,
        /// The ID of the version, which can be `null`.
        version: String,
    },
    /// The last change that has written an object with this key. The search can read the whole log.
    Newest(String),
}

/// The first `size` entries of a log. The tiles that were read are remembered.
#[derive(Debug)]
pub struct LogCopy<'f, F> {
    files: &'f F,
    size: u64,
    tiles: BTreeMap<Tile, Vec<Hash>>,
}

fn damaged(tile: Tile, size: u64) -> Invalid {
    Invalid(format!(
        "the file {} is missing or damaged",
        tile.path(size)
    ))
}

impl<'f, F: Files> LogCopy<'f, F> {
    /// Begins to read a log.
    pub fn new(files: &'f F, size: u64) -> Self {
        let tiles = BTreeMap::new();
        Self { files, size, tiles }
    }

    /// Reads a file. A partial one may have been replaced by the full one.
    async fn file(files: &F, tile: Tile, size: u64) -> Result<Option<Vec<u8>>, F::Error> {
        match files.read(&tile.path(size)).await? {
            None if tile.width(size) < WIDTH => files.read(&tile.full_path()).await,
            found => Ok(found),
        }
    }

    pub(crate) async fn read_tile(files: &F, tile: Tile, size: u64) -> Result<Vec<Hash>, F::Error> {
        let file = Self::file(files, tile, size).await?;
        let mut hashes = file
            .and_then(|file| tile::hashes(&file))
            .unwrap_or_default();
        hashes.truncate(tile.width(size) as usize);
        if hashes.len() as u64 == tile.width(size) {
            Ok(hashes)
        } else {
            Err(damaged(tile, size).into())
        }
    }

    async fn tile(&mut self, tile: Tile) -> Result<&[Hash], F::Error> {
        let hashes = match self.tiles.entry(tile) {
            Place::Occupied(known) => known.into_mut(),
            Place::Vacant(place) => {
                place.insert(Self::read_tile(self.files, tile, self.size).await?)
            }
        };
        Ok(hashes)
    }

    /// Reads the entries of a bundle. Removed entries are empty, and a bundle that has expired is missing.
    pub(crate) async fn bundle(&self, index: u64) -> Result<Option<Vec<Vec<u8>>>, F::Error> {
        let tile = Tile::of_entries(index);
        let Some(file) = Self::file(self.files, tile, self.size).await? else {
            return Ok(None);
        };
        let entries = tile::entries(&file).unwrap_or_default();
        let entries = entries.get(..tile.width(self.size) as usize);
        let entries = entries.ok_or_else(|| damaged(tile, self.size))?;
        Ok(Some(entries.iter().map(|entry| entry.to_vec()).collect()))
    }

    pub(crate) async fn hash(&mut self, node: Node) -> Result<Hash, F::Error> {
        let (mut subtrees, size) = (Vec::new(), self.size);
        for subtree in tree::complete_subtrees(node) {
            let height = (subtree.end - subtree.start).ilog2();
            let (level, count) = (height / HEIGHT, 1_usize << (height % HEIGHT));
            let first = subtree.start >> (level * HEIGHT);
            let (tile, first) = (
                Tile::of_hashes(level, first / WIDTH),
                (first % WIDTH) as usize,
            );
            let hashes = self.tile(tile).await?.get(first..first + count);
            subtrees.push(tree::root(hashes.ok_or_else(|| damaged(tile, size))?));
        }
        Ok(tree::join(subtrees))
    }

    async fn hashes(&mut self, nodes: Vec<Node>) -> Result<Vec<Hash>, F::Error> {
        let mut hashes = Vec::new();
        for node in nodes {
            hashes.push(self.hash(node).await?);
        }
        Ok(hashes)
    }

    /// Returns the proof that the log extends its first `old` entries.
    ///
    /// # Errors
    /// A tile cannot be read.
    pub async fn consistency(&mut self, old: u64) -> Result<Vec<Hash>, F::Error> {
        self.hashes(tree::consistency_nodes(old, self.size)).await
    }

    /// Returns whether the log with this root has an entry at an index.
    ///
    /// # Errors
    /// A tile cannot be read.
    pub async fn has_entry(
        &mut self,
        index: u64,
        entry: &[u8],
        root: &Hash,
    ) -> Result<bool, F::Error> {
        let mut hash = tree::leaf_hash(entry);
        for node in tree::inclusion_nodes(index, self.size) {
            let is_left = node.start < index;
            let sibling = self.hash(node).await?;
            hash = if is_left {
                tree::node_hash(&sibling, &hash)
            } else {
                tree::node_hash(&hash, &sibling)
            };
        }
        Ok(index < self.size && hash == *root)
    }

    /// Returns whether a path is that of a file with later entries than those of this copy.
    pub(crate) fn is_later(&self, path: &str) -> bool {
        tile::of_path(path).is_some_and(|(tile, width)| width > tile.width(self.size))
    }

    /// Returns whether a file that is not later belongs to this copy, or is an earlier form of one that does.
    pub(crate) async fn covers(&self, path: &str) -> Result<bool, F::Error> {
        let Some((tile, width)) = tile::of_path(path) else {
            return Ok(false);
        };
        if path == tile.path(self.size) {
            return Ok(true);
        }
        let file = self.files.read(path).await?.unwrap_or_default();
        let hashes = Tile::of_hashes(tile.level.unwrap_or(0), tile.index);
        let hashes = Self::read_tile(self.files, hashes, self.size).await?;
        let hashes = hashes.get(..width as usize).unwrap_or_default();
        if tile.level.is_some() {
            return Ok(file == hashes.concat());
        }
        let entries = tile::entries(&file).unwrap_or_default();
        let entries: Vec<_> = entries.into_iter().map(<[u8]>::to_vec).collect();
        Ok(entries.len() == hashes.len() && fit(&entries, hashes))
    }

    /// Prepares the log for more entries, after a check of its edge against the root that it must have.
    ///
    /// # Errors
    /// A file cannot be read, or has been changed.
    pub async fn grow(mut self, root: &Hash) -> Result<Growth, F::Error> {
        let (mut levels, mut rest) = (Vec::new(), self.size);
        while rest != 0 {
            let tile = Tile::of_hashes(levels.len() as u32, rest / WIDTH);
            levels.push(match rest % WIDTH {
                0 => Vec::new(),
                _ => self.tile(tile).await?.to_vec(),
            });
            rest /= WIDTH;
        }
        let mut bundle = Vec::new();
        if let Some(leaves) = levels.first().filter(|leaves| !leaves.is_empty()) {
            let tile = Tile::of_entries(self.size / WIDTH);
            let entries = self
                .bundle(tile.index)
                .await?
                .filter(|entries| fit(entries, leaves));
            for entry in entries.ok_or_else(|| damaged(tile, self.size))? {
                tile::push_entry(&mut bundle, &entry)?;
            }
        }
        let growth = Growth::at(self.size, levels, bundle);
        require(
            growth.root() == *root,
            "the newest tiles of the log have been changed",
        )?;
        Ok(growth)
    }

    async fn receipt(
        &mut self,
        extra: Vec<u8>,
        index: u64,
        checkpoint: &Checkpoint,
    ) -> Result<Receipt, F::Error> {
        let proof = self.hashes(tree::inclusion_nodes(index, self.size)).await?;
        Ok(Receipt::new(extra, index, proof, checkpoint.clone())?)
    }

    /// Returns the receipt that shows the root of the first `old` entries. It has only the hash of its entry.
    ///
    /// # Errors
    /// The log is shorter, or a tile cannot be read or does not fit the checkpoint.
    pub async fn extension(
        &mut self,
        old: u64,
        checkpoint: &Checkpoint,
    ) -> Result<Receipt, F::Error> {
        require(old != 0, "the earlier checkpoint has no entries")?;
        require(
            old <= self.size,
            "the log is shorter than the earlier checkpoint",
        )?;
        let hash = self.hash(old - 1..old).await?;
        self.receipt(hash.to_vec(), old - 1, checkpoint).await
    }

    /// Returns the receipt of an entry, if the log has it.
    ///
    /// # Errors
    /// A file cannot be read or does not fit the checkpoint.
    pub async fn find(
        &mut self,
        wanted: &Wanted,
        checkpoint: &Checkpoint,
    ) -> Result<Option<Receipt>, F::Error> {
        let found = match wanted {
            Wanted::Position(position) => {
                let first = self.first_from(position, |_| true).await?;
                first.filter(|found| found.entry.position == *position)
            }
            Wanted::Version { key, from, version } => {
                self.first_from(from, |entry| entry.has_created(key, version))
                    .await?
            }
            Wanted::Newest(key) => self.newest(key).await?,
        };
        match found {
            Some(found) => self
                .receipt(found.bytes, found.index, checkpoint)
                .await
                .map(Some),
            None => Ok(None),
        }
    }

    /// Returns the entries of a bundle that were not removed, unless it has expired.
    async fn present(&self, bundle: u64) -> Result<Option<Vec<Found>>, F::Error> {
        let Some(entries) = self.bundle(bundle).await? else {
            return Ok(None);
        };
        let present = (bundle * WIDTH..)
            .zip(entries)
            .filter(|(_, bytes)| !bytes.is_empty());
        let read = present.map(|(index, bytes)| {
            Entry::parse(&bytes).map(|entry| Found {
                index,
                bytes,
                entry,
            })
        });
        Ok(Some(read.collect::<Result<_, _>>()?))
    }

    async fn newest(&self, key: &str) -> Result<Option<Found>, F::Error> {
        let has_written = |one: &Found| one.entry.has_written(key);
        for bundle in (0..self.size.div_ceil(WIDTH)).rev() {
            let entries = self.present(bundle).await?.unwrap_or_default();
            if let Some(found) = entries.into_iter().rfind(has_written) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Returns the first change at or soon after a position that `fits`.
    async fn first_from(
        &self,
        position: &str,
        fits: impl Fn(&Entry) -> bool + Send,
    ) -> Result<Option<Found>, F::Error> {
        let bundles = self.size.div_ceil(WIDTH);
        // All entries before the bundle `low` are older than the position, and none from `high` on is. Most requests are
        // for new entries, so the last bundle is tried first.
        let (mut low, mut high, mut probe) = (0, bundles, bundles.saturating_sub(1));
        while high - low > 1 {
            match self.older_bundle(probe..high, position).await? {
                Some(older) => low = older,
                None => high = probe,
            }
            probe = low.midpoint(high);
        }
        for bundle in low..bundles.min(low + RECEIPT_SEARCH_BUNDLES) {
            let mut entries = self.present(bundle).await?.unwrap_or_default().into_iter();
            if let Some(found) =
                entries.find(|one| one.entry.position.as_str() >= position && fits(&one.entry))
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Returns the first of these bundles that has an entry left, if it begins before a position. Expired bundles are at
    /// the beginning of the log, so they count as older.
    async fn older_bundle(&self, bundles: Node, position: &str) -> Result<Option<u64>, F::Error> {
        for bundle in bundles {
            let Some(entries) = self.bundle(bundle).await? else {
                return Ok(Some(bundle));
            };
            if let Some(first) = entries.iter().find(|entry| !entry.is_empty()) {
                return Ok((Entry::parse(first)?.place() < position).then_some(bundle));
            }
        }
        Ok(None)
    }
}

struct Found {
    index: u64,
    bytes: Vec<u8>,
    entry: Entry,
}

/// Returns whether the entries that were not removed have these hashes.
pub(crate) fn fit(entries: &[Vec<u8>], hashes: &[Hash]) -> bool {
    let mut pairs = entries.iter().zip(hashes);
    pairs.all(|(entry, hash)| entry.is_empty() || tree::leaf_hash(entry) == *hash)
}
