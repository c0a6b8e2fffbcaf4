//! Reads the entries after a base, to tell who votes after them and what a salvage would lose.

use bytes::Bytes;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::bucket::BucketKey;
use cairn_state::keyspace::cluster::ClusterKey;
use cairn_store::View;
use cairn_wire::Codec as _;
use cairn_wire::metadata::Entry;
use cairn_wire::metadata::entry::Command;
use cairn_world::WallMillis;
use openraft::EntryPayload;
use std::collections::{BTreeMap, BTreeSet};

use super::{Base, Candidate, index_after};
use crate::journal::Survey;
use crate::raft::errors::OpenError;
use crate::raft::types::{EntryBytes, entry_in};
use crate::raft::{checkpoints, last_time, rebuild};

/// Most keys that are reported.
const KEYS_MAX: usize = 100;

/// What is missing from the newest intact state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Loss {
    /// The time of the last change in the state. Later changes may be missing.
    pub after_ms: WallMillis,
    /// How many entries of the log are missing. `None` if the end of the log is lost too.
    pub entries: Option<u64>,
    /// Some keys whose changes are missing, with the ids of their buckets. Their entries can be read, but follow a lost one.
    pub keys: BTreeSet<(u64, Bytes)>,
    /// The names of these buckets, as far as the store has them.
    pub buckets: BTreeMap<u64, String>,
    /// Whether the state includes the creation of the cluster. Otherwise a start would create a new one.
    pub has_cluster: bool,
}

pub(super) struct Reading {
    pub(super) loss: Loss,
    /// Whether the member is the only voter at the end. `None` if no membership is left.
    pub(super) is_alone: Option<bool>,
    /// Whether it has been so since the base. Then no other member can have truncated its log or asked for its vote.
    pub(super) was_always_alone: bool,
}

pub(super) fn read(
    survey: &mut Survey,
    best: &Candidate,
    node_id: u64,
) -> Result<Reading, OpenError> {
    let (after_ms, has_cluster) = match &best.base {
        Base::Store(store) => {
            let view = store.view();
            let has_cluster = view.get(&ClusterKey.encode())?.is_some();
            (checkpoints::time_of(view.as_ref()), has_cluster)
        }
        Base::Snapshot(snapshot) => (last_time::time_in_snapshot(snapshot).unwrap_or(0), true),
        Base::Empty => (0, false),
    };
    let end = index_after(best.end);
    let mut loss = Loss {
        after_ms,
        // A log that ends before the state is an older one, and says nothing about later entries.
        entries: survey.log_end.and_then(|log_end| log_end.checked_sub(end)),
        keys: BTreeSet::new(),
        buckets: BTreeMap::new(),
        has_cluster,
    };
    let mut is_alone = (best.position).map(|_| rebuild::is_only_voter(&best.membership, node_id));
    let mut had_others = is_alone == Some(false);
    let mut next = index_after(best.position);
    loop {
        let entries = survey.entries(next..u64::MAX)?;
        let Some(last) = entries.last() else {
            break;
        };
        next = last.position.index + 1;
        for entry in &entries {
            let is_kept = entry.position.index < end;
            match entry_in(entry)?.payload {
                EntryPayload::Blank => {}
                EntryPayload::Membership(members) => {
                    is_alone = Some(members.voter_ids().eq([node_id]));
                    had_others |= is_alone == Some(false);
                }
                EntryPayload::Normal(EntryBytes(bytes)) => match Entry::from_bytes(bytes) {
                    Ok(entry) if is_kept => loss.note_kept(&entry),
                    Ok(entry) => loss.note_dropped(entry),
                    Err(_) => {}
                },
            }
        }
    }
    Ok(Reading {
        loss,
        is_alone,
        was_always_alone: is_alone.is_some() && !had_others,
    })
}

impl Loss {
    /// Looks up the names of the buckets. Their ids are never reused, so an older or damaged store will do.
    pub(super) fn name_buckets(&mut self, view: &dyn View) {
        let name = |id: u64| {
            let row = view.get(&BucketKey(id).encode()).ok()??;
            Some((id, BucketKey::decode_row(&row).ok()?.name))
        };
        self.buckets = self.keys.iter().filter_map(|(id, _)| name(*id)).collect();
    }

    fn note_kept(&mut self, entry: &Entry) {
        self.after_ms = self.after_ms.max(entry.stamp_ms);
        self.has_cluster |= matches!(entry.command, Some(Command::InitCluster(_)));
    }

    fn note_dropped(&mut self, entry: Entry) {
        let (bucket, keys) = match entry.command {
            Some(Command::PutObject(put)) => (put.bucket, vec![put.key]),
            Some(Command::CopyObject(copy)) => (copy.bucket, vec![copy.key]),
            Some(Command::CompleteUpload(upload)) => (upload.bucket, vec![upload.key]),
            Some(Command::DeleteObjects(delete)) => {
                let keys = delete.items.into_iter().map(|item| item.key);
                (delete.bucket, keys.collect())
            }
            _ => return,
        };
        let room = KEYS_MAX.saturating_sub(self.keys.len());
        // A slice would keep the whole read buffer in memory.
        let copies = keys
            .iter()
            .take(room)
            .map(|key| (bucket, Bytes::copy_from_slice(key)));
        self.keys.extend(copies);
    }
}
