//! Reads one backup: its rows, all its chunks, or single chunks.

use std::ops::RangeInclusive;
use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_keys::MasterKey;
use cairn_keyspace::KeyKind as _;
use cairn_keyspace::chunk::ChunkRow;
use cairn_keyspace::master_key::MasterKeyKey;
use cairn_model::ChunkId;

use crate::context::{Context, Copies};
use crate::damage::KnownDamage;
use crate::error::Fuse;
use crate::fetcher::{Check, Fetched, Fetcher};
use crate::locator::{Located, Locator, Sought};
use crate::manifest::Manifest;
use crate::names::{self, FileId, FileKind};
use crate::pack_set::PackSet;
use crate::row_reader::LiveChunks;
use crate::{
    ArchiveError, BackupInfo, ErrorKind, Fault, Location, Loss, RowStream, StoredChunk, tuning,
};

/// A finished backup.
#[derive(Clone, Debug)]
pub struct Backup {
    pub(crate) context: Arc<Context>,
    pub(crate) manifest: Arc<Manifest>,
}

/// A chunk of a backup.
#[derive(Debug)]
pub struct ReadChunk {
    /// The chunk.
    pub chunk: ChunkId,
    /// Its row, whose frames may differ from those of the stored form.
    pub row: ChunkRow,
    /// The authenticated bytes.
    pub stored: Result<StoredChunk, Loss>,
}

/// Where the target has a chunk of a backup.
#[derive(Debug)]
pub struct ChunkPlaces {
    /// The chunk.
    pub chunk: ChunkId,
    /// At least one location.
    pub places: Result<Vec<Location>, Loss>,
}

fn pack_loss(context: &Context, pack: FileId, fault: Fault) -> Loss {
    let file = context.path(&pack.name(FileKind::Pack));
    match fault {
        Fault::Damaged => Loss::Damaged { file },
        Fault::Missing => Loss::Missing { file: Some(file) },
    }
}

impl Backup {
    pub(crate) fn new(context: &Context, manifest: Manifest) -> Self {
        Self {
            context: context.fresh(manifest.target),
            manifest: Arc::new(manifest),
        }
    }

    /// What the manifest says.
    #[must_use]
    pub fn info(&self) -> &BackupInfo {
        &self.manifest.info
    }

    /// All rows in key order.
    #[must_use]
    pub fn rows(&self) -> RowStream {
        RowStream::new(&self.context, &self.manifest.lists, Copies::AsNeeded)
    }

    /// Returns the `supplied` keys as the restored store would use them, or `None` if that store has no master key yet. The
    /// newest key alone opens every backup in a target, but a store starts only with the key that was active at its backup.
    ///
    /// # Errors
    /// [`ErrorKind::WrongKey`] if that key is not supplied. The first rows cannot be read.
    #[boxed]
    pub async fn keys_of_store(
        &self,
        supplied: &MasterKey,
    ) -> Result<Option<MasterKey>, ArchiveError> {
        let failed =
            |kind, why: &str| ArchiveError::new(kind, format!("backup {}", self.info().id), why);
        let (mut stream, wanted) = (self.rows(), MasterKeyKey.encode());
        while let Some(page) = stream.next().await? {
            let Some((key, value)) = page.iter().find(|(key, _)| key[..] >= wanted[..]) else {
                continue;
            };
            if key[..] != wanted[..] {
                break;
            }
            let row = MasterKeyKey::decode_row(value).map_err(|_| {
                failed(
                    ErrorKind::Invalid,
                    "its record of the master key cannot be decoded",
                )
            })?;
            let why = "it cannot be restored with the supplied keys, because it needs an earlier master key. Nothing was changed. Supply a key file with all its lines";
            let keys = supplied.activate(&row.check);
            return keys
                .map(Some)
                .ok_or_else(|| failed(ErrorKind::WrongKey, why));
        }
        Ok(None)
    }

    /// Each live chunk once. The order is that of the keys only from window to window, and only if the index is intact.
    ///
    /// # Errors
    /// The target cannot be listed.
    #[boxed]
    pub async fn chunks(&self) -> Result<ChunkStream, ArchiveError> {
        ChunkStream::new(self, Check::Tag).await
    }

    /// The locations of all live chunks, for [`Backup::read_chunk`].
    ///
    /// # Errors
    /// The target cannot be listed.
    #[boxed]
    pub async fn locations(&self) -> Result<LocationStream, ArchiveError> {
        Ok(LocationStream {
            backup: self.clone(),
            rows: LiveChunks::new(&self.context, &self.manifest.lists, tuning::PIECES, |row| {
                row
            }),
            window: Vec::new(),
            locator: Locator::load(&self.context).await?,
            fuse: Fuse::default(),
        })
    }

    /// Reads the chunk at a location.
    ///
    /// # Errors
    /// The target cannot be read.
    #[boxed]
    pub async fn read_chunk(
        &self,
        place: &Location,
    ) -> Result<Result<StoredChunk, Loss>, ArchiveError> {
        let stored = place.fetch(&self.context).await?;
        Ok(stored.map_err(|fault| pack_loss(&self.context, place.pack, fault)))
    }

    /// Records the damage that reads of this backup have met, with its effect on all backups.
    ///
    /// # Errors
    /// The target cannot be read or written.
    #[boxed]
    pub async fn record_damage(&self) -> Result<(), ArchiveError> {
        self.check_exists().await?;
        let mut damage = KnownDamage::load(&self.context).await?;
        damage.report().await?;
        damage.update().await
    }

    /// Records that rows are unreadable, if the target is writable. Fails as [`Backup::check_exists`].
    pub(crate) async fn note_lost_rows(&self) -> Result<(), ArchiveError> {
        self.check_exists().await?;
        drop(KnownDamage::record_unreadable(&self.context, self.info().id).await);
        Ok(())
    }

    /// Fails if a prune has removed the backup, because its missing data is no damage then.
    pub(crate) async fn check_exists(&self) -> Result<(), ArchiveError> {
        let id = self.info().id;
        for name in names::copies(&id.manifest()) {
            if self.context.files.length(&name).await?.is_some()
                || !self.context.versions(&name).await?.is_empty()
            {
                return Ok(());
            }
        }
        let why = format!("the backup {id} was removed while it was being read");
        Err(self.context.error(ErrorKind::Changed, why))
    }
}

/// The locations of the chunks of a backup.
pub struct LocationStream {
    backup: Backup,
    rows: LiveChunks<ChunkRow>,
    /// Survives an error, so that the stream can continue behind damaged rows.
    window: Vec<Sought<ChunkRow>>,
    locator: Locator<ChunkRow>,
    fuse: Fuse,
}

impl std::fmt::Debug for LocationStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LocationStream(..)")
    }
}

impl LocationStream {
    async fn next_located(&mut self) -> Result<Option<Vec<Located<ChunkRow>>>, ArchiveError> {
        let Backup { context, manifest } = &self.backup;
        while self.window.len() < context.tuning.window
            && let Some((chunk, with)) = self.rows.next().await?
        {
            let is_gap = manifest.gaps.contains(&chunk);
            self.window.push(Sought {
                chunk,
                is_gap,
                with,
            });
        }
        let is_last = self.window.is_empty();
        let located = if is_last {
            self.locator.search().await?
        } else {
            self.locator
                .locate(std::mem::take(&mut self.window))
                .await?
        };
        if located.iter().any(|one| one.places.is_empty()) {
            self.backup.check_exists().await?;
        }
        Ok((!is_last || !located.is_empty()).then_some(located))
    }

    /// Returns the next chunks, which can be none.
    ///
    /// # Errors
    /// The target cannot be read. After `Damaged`, the next call continues behind the unreadable rows.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Vec<ChunkPlaces>>, ArchiveError> {
        self.fuse.enter()?;
        let located = self.next_located().await;
        let located = self.fuse.leave(located)?;
        let convert = |located: Located<ChunkRow>| ChunkPlaces {
            chunk: located.sought.chunk,
            places: if located.places.is_empty() {
                Err(located.loss(&self.backup.context))
            } else {
                Ok(located.places)
            },
        };
        Ok(located.map(|all| all.into_iter().map(convert).collect()))
    }
}

/// The chunks of a backup.
pub struct ChunkStream {
    locations: LocationStream,
    fetcher: Fetcher<ChunkRow>,
    nowhere: Vec<Located<ChunkRow>>,
    /// The chunks whose packs have disappeared since they were listed. A prune may have moved them.
    moved: Vec<Sought<ChunkRow>>,
    /// The packs from which chunks were read.
    pub(crate) packs: PackSet,
    /// If this is set, only the chunks in the packs of the runs with these numbers are returned.
    pub(crate) only_runs: Option<RangeInclusive<u32>>,
}

impl std::fmt::Debug for ChunkStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ChunkStream(..)")
    }
}

impl ChunkStream {
    pub(crate) async fn new(backup: &Backup, check: Check) -> Result<Self, ArchiveError> {
        Ok(Self {
            locations: backup.locations().await?,
            fetcher: Fetcher::new(&backup.context, check),
            nowhere: Vec::new(),
            moved: Vec::new(),
            packs: PackSet::default(),
            only_runs: None,
        })
    }

    /// The number of chunks that the index lacks and a pack has.
    pub(crate) fn recovered(&self) -> u64 {
        self.locations.locator.recovered
    }

    /// Returns the next chunk.
    ///
    /// # Errors
    /// The target or the chunk rows cannot be read. A lost chunk is no error.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<ReadChunk>, ArchiveError> {
        self.locations.fuse.enter()?;
        let read = self.read().await;
        self.locations.fuse.leave(read)
    }

    async fn read(&mut self) -> Result<Option<ReadChunk>, ArchiveError> {
        let context = Arc::clone(&self.locations.backup.context);
        let (sought, stored) = loop {
            if let Some(located) = self.nowhere.pop() {
                let loss = located.loss(&context);
                break (located.sought, Err(loss));
            }
            if let Some(Fetched { located, stored }) = self.fetcher.next().await? {
                if let Err((_, Fault::Missing)) = stored {
                    self.moved.push(located.sought);
                    continue;
                }
                located
                    .places
                    .iter()
                    .take(1)
                    .for_each(|place| self.packs.insert(place.pack));
                let stored = stored.map_err(|(pack, fault)| pack_loss(&context, pack, fault));
                break (located.sought, stored);
            }
            let located = if self.moved.is_empty() {
                self.locations.next_located().await?
            } else {
                self.moved.sort_by_key(|sought| sought.chunk);
                let locator = &mut self.locations.locator;
                locator.reload().await?;
                Some(locator.locate(std::mem::take(&mut self.moved)).await?)
            };
            let Some(mut located) = located else {
                return Ok(None);
            };
            if let Some(runs) = &self.only_runs {
                located.retain(|one| {
                    let mut packs = one.places.iter().map(|place| place.pack).chain(one.absent);
                    packs.any(|pack| runs.contains(&pack.run.number))
                });
            }
            self.nowhere = self.fetcher.add(located);
        };
        let Sought {
            chunk, with: row, ..
        } = sought;
        Ok(Some(ReadChunk { chunk, row, stored }))
    }
}
