//! Checks each row by itself and against the row that belongs to it.
//!
//! The index keys of missing shards are derived here by code of their own. So a mistake in the code
//! that writes them is noticed.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_keyspace::KeyKind;
use cairn_keyspace::bucket::{BucketKey, BucketNameKey, BucketSettingKey};
use cairn_keyspace::check::CheckKey;
use cairn_keyspace::chunk::{ChunkKey, ChunkRow, ChunkState};
use cairn_keyspace::chunk_index::TotalKey;
use cairn_keyspace::cluster::ClusterKey;
use cairn_keyspace::commit_token::CommitTokenKey;
use cairn_keyspace::condemned::CondemnedKey;
use cairn_keyspace::disk_counter::DiskCounterKey;
use cairn_keyspace::due_chunk::{DueChunkKey, DueTotalKey};
use cairn_keyspace::history_gap::{HistoryGapsKey, HistorySeedKey};
use cairn_keyspace::lease::{LeaseEndKey, LeaseKey, LeaseRow, TargetLeaseEndKey, TargetLeaseKey};
use cairn_keyspace::missing::{MissingDiskKey, MissingKey, MissingSlotKey, RepairKey};
use cairn_keyspace::pin::{PinKey, SessionPinKey};
use cairn_keyspace::site::{ShadowedKey, SharedBucketKey};
use cairn_keyspace::user::{AccountKey, RecordKey, UserKey};
use cairn_model::ChunkId;
use cairn_store::View;

use super::references::stamp_of;
use super::{Audit, Discrepancy, Fault, decode, get, has};

impl Audit {
    pub(super) fn check_row(
        &mut self,
        view: &dyn View,
        kind: u8,
        key: &Bytes,
        value: &Bytes,
    ) -> Result<(), Fault> {
        match kind {
            BucketNameKey::PREFIX => {
                let (name, row) = decode::<BucketNameKey>(key, value)?;
                let bucket = get(view, &BucketKey(row.id))?;
                if bucket.is_none_or(|bucket| bucket.name != name.0) {
                    self.wrong(Discrepancy::BucketName { id: row.id });
                }
            }
            BucketKey::PREFIX => {
                let (BucketKey(id), row) = decode::<BucketKey>(key, value)?;
                let name = match get(view, &ShadowedKey(SharedBucketKey::of(&row)))?
                    .filter(|_| !row.is_local)
                {
                    None => get(view, &BucketNameKey(row.name))?,
                    shadowed => shadowed,
                };
                if row.id != id || name.is_none_or(|name| name.id != id) {
                    self.wrong(Discrepancy::BucketName { id });
                }
            }
            BucketSettingKey::PREFIX => {
                let (BucketSettingKey { bucket, kind }, _) = decode(key, value)?;
                let row = get(view, &BucketKey(bucket))?;
                if row.is_none_or(|row| row.settings.is_empty()) {
                    self.wrong(Discrepancy::SettingAlone { bucket, kind });
                }
            }
            CheckKey::PREFIX => drop(decode::<CheckKey>(key, value)?),
            DiskCounterKey::PREFIX => drop(decode::<DiskCounterKey>(key, value)?),
            ChunkKey::PREFIX => {
                let (ChunkKey(chunk), row) = decode::<ChunkKey>(key, value)?;
                self.check_chunk(view, chunk, &row)?;
            }
            CommitTokenKey::PREFIX => drop(decode::<CommitTokenKey>(key, value)?),
            HistoryGapsKey::PREFIX => drop(decode::<HistoryGapsKey>(key, value)?),
            HistorySeedKey::PREFIX => drop(decode::<HistorySeedKey>(key, value)?),
            TotalKey::PREFIX => self.check_total(key, value)?,
            DueTotalKey::PREFIX => self.check_due_total(key, value)?,
            DueChunkKey::PREFIX => decode::<DueChunkKey>(key, value).map(drop)?,
            CondemnedKey::PREFIX => self.check_condemned(view, key, value)?,
            LeaseKey::PREFIX
            | LeaseEndKey::PREFIX
            | TargetLeaseKey::PREFIX
            | TargetLeaseEndKey::PREFIX => self.check_lease(view, kind, key, value)?,
            PinKey::PREFIX => {
                let PinKey { target, session } = PinKey::decode(key)?;
                if !has(view, &SessionPinKey { session, target })? {
                    self.wrong(Discrepancy::PinAlone { target, session });
                }
            }
            SessionPinKey::PREFIX => {
                let SessionPinKey { session, target } = SessionPinKey::decode(key)?;
                if !has(view, &PinKey { target, session })? {
                    self.wrong(Discrepancy::PinAlone { target, session });
                }
            }
            UserKey::PREFIX | AccountKey::PREFIX | RecordKey::PREFIX => {
                self.check_account(view, kind, key, value)?;
            }
            _ => {
                self.check_version(view, kind, key, value)?;
                self.check_index(view, kind, key)?;
            }
        }
        Ok(())
    }

    /// A lease and its entry in the order of ends belong together.
    fn check_lease(
        &mut self,
        view: &dyn View,
        kind: u8,
        key: &Bytes,
        value: &Bytes,
    ) -> Result<(), Fault> {
        match kind {
            LeaseKey::PREFIX => {
                let (LeaseKey(chunk), row) = decode::<LeaseKey>(key, value)?;
                let end_ms = row.end_ms;
                if !has(view, &LeaseEndKey { end_ms, chunk })? {
                    self.wrong(Discrepancy::LeaseNotInOrder { chunk, end_ms });
                }
            }
            LeaseEndKey::PREFIX => {
                let LeaseEndKey { end_ms, chunk } = LeaseEndKey::decode(key)?;
                let lease = get(view, &LeaseKey(chunk))?;
                if lease.is_none_or(|lease| lease.end_ms != end_ms) {
                    self.wrong(Discrepancy::LeaseEndAlone { chunk, end_ms });
                }
            }
            TargetLeaseKey::PREFIX => {
                let (lease, LeaseRow { end_ms, .. }) = decode::<TargetLeaseKey>(key, value)?;
                let chunk = lease.chunk;
                if !has(view, &TargetLeaseEndKey { end_ms, lease })? {
                    self.wrong(Discrepancy::LeaseNotInOrder { chunk, end_ms });
                }
            }
            _ => {
                let TargetLeaseEndKey { end_ms, lease } = TargetLeaseEndKey::decode(key)?;
                let chunk = lease.chunk;
                if get(view, &lease)?.is_none_or(|row| row.end_ms != end_ms) {
                    self.wrong(Discrepancy::LeaseEndAlone { chunk, end_ms });
                }
            }
        }
        Ok(())
    }

    /// Checks that access keys and records belong to an account, and that an account has the access
    /// key that it names.
    fn check_account(
        &mut self,
        view: &dyn View,
        kind: u8,
        key: &Bytes,
        value: &Bytes,
    ) -> Result<(), Fault> {
        let account_of = |id: String| get(view, &AccountKey(id));
        // Sites merge an account and its access keys one by one, so they need not name each other there.
        let is_alone = || get(view, &ClusterKey).map(|row| row.is_none_or(|row| !row.has_merged()));
        match kind {
            UserKey::PREFIX => {
                let (UserKey(access_key), row) = decode::<UserKey>(key, value)?;
                let is_root = row.user.is_empty();
                let account = account_of(row.id)?;
                let is_named = account.map(|account| !is_root || account.access_key == access_key);
                if is_named.is_none() || is_named == Some(false) && is_alone()? {
                    self.wrong(Discrepancy::AccessKeyAlone { access_key });
                }
            }
            AccountKey::PREFIX => {
                let (AccountKey(account), row) = decode::<AccountKey>(key, value)?;
                let is_closed = row.access_key.is_empty();
                if !is_closed && !has(view, &UserKey(row.access_key))? && is_alone()? {
                    self.wrong(Discrepancy::AccountWithoutKey { account });
                }
            }
            _ => {
                let (RecordKey { account, kind, .. }, _) = decode::<RecordKey>(key, value)?;
                let row = account_of(account.clone())?;
                if row.is_none_or(|row| row.revision.is_empty()) {
                    self.wrong(Discrepancy::RecordAlone { account, kind });
                }
            }
        }
        Ok(())
    }

    /// Checks the state of a chunk against its references, and its index keys against its missing
    /// shards.
    fn check_chunk(
        &mut self,
        view: &dyn View,
        chunk: ChunkId,
        row: &ChunkRow,
    ) -> Result<(), Fault> {
        match (row.state(), row.refs) {
            (ChunkState::Live, 0) => self.wrong(Discrepancy::LiveWithoutReferences { chunk }),
            (ChunkState::Live, _) | (_, 0) => {}
            (state, refs) => self.wrong(Discrepancy::ReferencedButNotLive { chunk, refs, state }),
        }
        let expected = expected(chunk, row)?;
        if let Some(shard) = expected.twice {
            self.wrong(Discrepancy::MissingTwice { chunk, shard });
        }
        for key in expected.keys {
            let indexed = match &key {
                MissingKey::Chunk(key) => has(view, key)?,
                MissingKey::Slot(key) => has(view, key)?,
                MissingKey::Disk(key) => has(view, key)?,
            };
            if !indexed {
                self.wrong(Discrepancy::MissingNotIndexed { key });
            }
        }
        Ok(())
    }

    /// Checks the row of a condemned incarnation against the row of its chunk.
    fn check_condemned(
        &mut self,
        view: &dyn View,
        key: &Bytes,
        value: &Bytes,
    ) -> Result<(), Fault> {
        let (key, condemned) = decode::<CondemnedKey>(key, value)?;
        let (chunk, incarnation) = (key.chunk, key.incarnation);
        let Some(row) = get(view, &ChunkKey(chunk))? else {
            return Ok(());
        };
        if stamp_of(&row.incarnation)? != incarnation {
            return Ok(());
        }
        let (refs, state, deleting) = (row.refs, row.state(), condemned.deleting);
        if refs > 0 {
            self.wrong(Discrepancy::CondemnedButReferenced {
                chunk,
                incarnation,
                refs,
            });
        } else if deleting != (state == ChunkState::Deleting) {
            self.wrong(Discrepancy::DeletionDiffers {
                chunk,
                state,
                deleting,
            });
        }
        Ok(())
    }

    /// Checks that an index key follows from the row of its chunk.
    fn check_index(&mut self, view: &dyn View, kind: u8, key: &Bytes) -> Result<(), Fault> {
        let (chunk, key) = match kind {
            RepairKey::PREFIX => {
                let key = RepairKey::decode(key)?;
                (key.chunk, MissingKey::Chunk(key))
            }
            MissingSlotKey::PREFIX => {
                let key = MissingSlotKey::decode(key)?;
                (key.chunk, MissingKey::Slot(key))
            }
            MissingDiskKey::PREFIX => {
                let key = MissingDiskKey::decode(key)?;
                (key.chunk, MissingKey::Disk(key))
            }
            _ => return Ok(()),
        };
        let is_expected = match get(view, &ChunkKey(chunk))? {
            Some(row) => expected(chunk, &row)?.keys.contains(&key),
            None => false,
        };
        if !is_expected {
            self.wrong(Discrepancy::IndexedNotMissing { key });
        }
        Ok(())
    }
}

/// The index keys that a chunk must have.
#[derive(Default)]
struct Expected {
    keys: BTreeSet<MissingKey>,
    /// A shard that is listed more than once.
    twice: Option<u32>,
}

fn expected(chunk: ChunkId, row: &ChunkRow) -> Result<Expected, Fault> {
    let mut expected = Expected::default();
    let missing = row.missing.len() + usize::from(row.suspect);
    if row.state() != ChunkState::Live || missing == 0 {
        return Ok(expected);
    }
    let coding = row.coding.ok_or(Fault::Unreadable)?;
    let parity = usize::try_from(coding.parity).map_err(|_| Fault::Unreadable)?;
    let spare = parity.saturating_sub(missing);
    let spare = u8::try_from(spare).map_err(|_| Fault::Unreadable)?;
    expected
        .keys
        .insert(MissingKey::Chunk(RepairKey { spare, chunk }));
    let place = stamp_of(&row.incarnation)?.partition(32);
    for missing in &row.missing {
        let slot = MissingSlotKey {
            shard: u8::try_from(missing.shard).map_err(|_| Fault::Unreadable)?,
            place,
            chunk,
        };
        if !expected.keys.insert(MissingKey::Slot(slot)) {
            expected.twice = Some(missing.shard);
        }
        for disk in [&missing.disk, &missing.found] {
            if !disk.is_empty() {
                let disk = disk.as_ref().try_into().map_err(|_| Fault::Unreadable)?;
                expected
                    .keys
                    .insert(MissingKey::Disk(MissingDiskKey { disk, chunk }));
            }
        }
    }
    Ok(expected)
}
