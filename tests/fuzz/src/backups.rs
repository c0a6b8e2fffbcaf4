//! The files of a complete backup in a directory, and [backups of the metadata](crate::metadata_backups).
//!
//! ```text
//!   0 | pieces: the number of a file of the original backup, and a plain text for it
//!   1 | the input of a backup of the metadata
//! ```
//!
//! A pack or an index file has one piece for each part, and the last one is its trailer. Rows are not compressed.

mod files;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use cairn_archive::{
    Archive, ArchiveError, Backup, BackupPlan, ChunkFinder, Connection, ErrorKind, History,
    PruneMode, Retention, RowPieces, StoredChunk, Target,
};
use cairn_compression::FrameEncoder;
use cairn_digest::Sha256;
use cairn_keys::MasterKey;
use cairn_keyspace::KeyKind as _;
use cairn_keyspace::chunk::{ChunkKey, ChunkRow, ChunkState};
use cairn_model::{ChunkId, DomainId};
use cairn_store::View as _;
use cairn_world::sim::{SimClock, SimEntropy};

use crate::input::{joined, pieces};
use crate::{Verdict, block_on, metadata_backups};
use files::{File, MASTER_KEY};

const COMPLETE: u8 = 0;
const OF_METADATA: u8 = 1;
const HISTORY: History = History {
    cluster: [1; 16],
    generation: 3,
};

/// The files of a backup that the product has written.
static ORIGINAL: LazyLock<Vec<File>> = LazyLock::new(|| {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let archive = block_on(back_up(folder.path())).expect("a backup");
    File::read_all(folder.path(), archive.id())
});

fn connection(folder: &Path) -> Connection {
    Connection {
        target: Target::Directory(folder.to_owned()),
        secret_key: None,
        session_token: None,
        master_key: MasterKey::from_bytes(&MASTER_KEY).expect("a key"),
        clock: Arc::new(SimClock::new()),
        entropy: Arc::new(SimEntropy::new(1)),
    }
}

/// Backs up a plain chunk, a compressed one and a gap.
async fn back_up(folder: &Path) -> Result<Archive, ArchiveError> {
    let (plain, long) = (b"a chunk", b"compressed ".repeat(9));
    let mut encoder = FrameEncoder::new().expect("an encoder");
    encoder.push(&long).expect("a short chunk");
    let compressed = encoder.finish().expect("a short chunk");
    let stored = |bytes: Vec<u8>, frame_ends| {
        let bytes = bytes.into();
        Some(StoredChunk { bytes, frame_ends })
    };
    let mut rows = BTreeMap::from([(Bytes::from_static(b"0key"), Bytes::from("an object"))]);
    let mut chunks = BTreeMap::new();
    for (content, stored) in [
        (&plain[..], stored(plain.into(), Vec::new())),
        (&long, stored(compressed.frames.concat(), compressed.ends)),
        (b"a gap", None),
    ] {
        let chunk = ChunkId {
            domain: DomainId(1),
            sha256: cairn_model::Sha256(Sha256::of(content)),
        };
        let row = ChunkKey::encode_row(&ChunkRow {
            length: content.len() as u32,
            state: ChunkState::Live as i32,
            ..ChunkRow::default()
        });
        rows.insert(ChunkKey(chunk).encode().into(), row);
        chunks.insert(chunk, stored);
    }
    let archive = Archive::create(&connection(folder), HISTORY).await?;
    let plan = BackupPlan {
        history: HISTORY,
        time_ms: 1_000,
        feature_level: 20,
        rate: None,
    };
    let mut writer = archive.begin(plan).await?;
    writer.push_rows(&Vec::from_iter(rows)).await?;
    writer.end_rows().await?;
    while let Some(batch) = writer.next_batch().await? {
        for wanted in batch {
            match chunks.remove(&wanted.chunk).flatten() {
                Some(stored) => writer.put_chunk(wanted.chunk, stored).await?,
                None => writer.put_gap(wanted.chunk)?,
            }
        }
    }
    writer.finish().await?;
    Ok(archive)
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let without = |left_out: &str| {
        let mut pieces = Vec::new();
        for (number, file) in (0..).zip(&*ORIGINAL) {
            if !file.name.starts_with(left_out) {
                pieces.extend(file.parts.iter().map(|part| [&[number][..], part].concat()));
            }
        }
        [&[COMPLETE][..], &joined(&pieces)].concat()
    };
    let complete = ["nothing", "index", "cairn-target"].map(without);
    let of_metadata = metadata_backups::seeds().map(|seed| [&[OF_METADATA][..], &seed].concat());
    complete.into_iter().chain(of_metadata).collect()
}

pub(crate) fn check(input: &[u8]) -> Verdict {
    let input = match input.split_first() {
        Some((&COMPLETE, rest)) => rest,
        Some((&OF_METADATA, rest)) => return metadata_backups::check(rest),
        _ => return Verdict::Refused,
    };
    let folder = tempfile::tempdir().expect("a temporary directory");
    for (number, file) in (0..).zip(&*ORIGINAL) {
        let parts = pieces(input).filter_map(|piece| piece.strip_prefix(&[number]));
        file.write(folder.path(), &parts.collect::<Vec<_>>());
    }
    block_on(read(folder.path())).unwrap_or(Verdict::Refused)
}

/// The verification of a backup tells how many chunks a restore lacks.
async fn read(folder: &Path) -> Result<Verdict, ArchiveError> {
    let archive = Archive::open(&connection(folder)).await?;
    archive.list().await?;
    let backup = archive.backup(None).await?;
    let restored = restore(&backup).await;
    let verified = backup.verify(&|_| {}).await;
    let whole = verified.ok().filter(|found| found.lost_pieces == 0);
    if let Some(found) = &whole {
        assert_eq!(restored, Ok(found.gaps + found.lost_chunks), "{found:?}");
    }
    if let Ok(pieces) = RowPieces::load(&backup).await {
        // The view blocks while it reads.
        let view = pieces.view();
        let found = tokio::task::spawn_blocking(move || view.get(b"0key").is_ok());
        found.await.expect("a lookup does not panic");
    }
    archive
        .prune(&Retention::last(1), PruneMode::DryRun)
        .await?;
    Ok(Verdict::accepted_if(
        whole.is_some_and(|found| found.lost_chunks == 0),
    ))
}

/// Reads all rows and chunks, and returns the number of chunks that are lost.
async fn restore(backup: &Backup) -> Result<u64, ErrorKind> {
    let kind = |error: ArchiveError| error.kind();
    let mut rows = backup.rows();
    while rows.next().await.map_err(kind)?.is_some() {}
    let (finder, mut lost) = (ChunkFinder::of_backup(backup), 0);
    let mut chunks = backup.chunks().await.map_err(kind)?;
    while let Some(read) = chunks.next().await.map_err(kind)? {
        match read.stored {
            Ok(stored) if stored.matches(read.chunk) => {}
            Ok(_) | Err(_) => lost += 1,
        }
        if let Ok(Ok(content)) = finder.read(read.chunk, read.row.length.into()).await {
            assert_eq!(Sha256::of(&content), read.chunk.sha256.0);
        }
    }
    Ok(lost)
}
