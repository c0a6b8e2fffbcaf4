//! Decides which shards may be orphans, that is, shards that no chunk row names. This module does no I/O.
//!
//! Orphans are left behind by uploads that failed before their commit, and by disks that were away while
//! their shards were deleted.
//!
//! ```text
//!  inventory page ──> session ended, and no chunk row names the incarnation ──> suspect ──> JudgeOrphans
//! ```
//!
//! The evidence is a linearizable read that shows both that the session has ended and that no row names
//! the incarnation. The state machine checks both again before it condemns the shard. The entry names the
//! disks that hold the shard but do not belong to its partition, because the deletion would not reach them
//! otherwise.
//!
//! An incarnation from before a restore is spared while its chunk lacks shards, because it may be the only one left.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_model::{ChunkId, DiskId, Incarnation, limits};
use cairn_rpc::ShardFound;
use cairn_wire::metadata::{Chunk, JudgeOrphans, Orphan, SessionsAnswer};
use cairn_wire::successors::lacks_shards;

use super::inventory;

/// An incarnation of a chunk.
pub type Suspect = (ChunkId, Incarnation);

/// Incarnations that may be orphans, each with the disks outside its partition that hold it.
pub type Suspects = BTreeMap<Suspect, BTreeSet<DiskId>>;

/// The possible orphans in one page of an inventory. `sessions` and `rows` must be read after the page.
#[must_use]
pub fn suspects(
    found: &[ShardFound],
    sessions: &SessionsAnswer,
    rows: &[Chunk],
) -> BTreeSet<Suspect> {
    let named: BTreeSet<(u64, &[u8], &[u8])> = rows
        .iter()
        .map(|row| (row.domain, row.sha256.as_ref(), row.incarnation.as_ref()))
        .collect();
    let needy: BTreeSet<ChunkId> = rows
        .iter()
        .filter(|row| row.live && (row.suspect || lacks_shards(&row.missing)))
        .filter_map(|row| inventory::incarnation_of(row).map(|(_, chunk)| chunk))
        .collect();
    let is_spared = |shard: &ShardFound| {
        u32::from(shard.incarnation.generation) < sessions.generation
            && needy.contains(&shard.chunk)
    };
    found
        .iter()
        .filter(|shard| !is_spared(shard))
        .filter(|shard| has_ended(shard.incarnation, sessions))
        .filter(|shard| {
            let (chunk, incarnation) = (shard.chunk, shard.incarnation.to_bytes());
            !named.contains(&(
                chunk.domain.0,
                chunk.sha256.0.as_slice(),
                incarnation.as_slice(),
            ))
        })
        .map(|shard| (shard.chunk, shard.incarnation))
        .collect()
}

/// Whether the session that wrote an incarnation has ended. An open session may still commit it.
pub(super) fn has_ended(incarnation: Incarnation, sessions: &SessionsAnswer) -> bool {
    let session = incarnation.session.0;
    let generation = u32::from(incarnation.generation);
    let ended = generation == sessions.generation
        && session <= sessions.last
        && !is_open(session, sessions);
    // All sessions of older generations have ended, also those of another history of the cluster.
    ended || generation < sessions.generation
}

fn is_open(session: u64, sessions: &SessionsAnswer) -> bool {
    sessions.open.contains(&session) && !planted(Bug::OrphanWithoutSessionCheck)
}

/// The entries that condemn the suspects.
#[must_use]
pub fn verdicts(suspects: &Suspects) -> Vec<JudgeOrphans> {
    let all: Vec<Orphan> = suspects
        .iter()
        .map(|((chunk, incarnation), disks)| orphan(*chunk, *incarnation, disks))
        .collect();
    all.chunks(limits::DELETE_CHUNKS_PER_ENTRY)
        .map(|orphans| JudgeOrphans {
            orphans: orphans.to_vec(),
        })
        .collect()
}

fn orphan(chunk: ChunkId, incarnation: Incarnation, disks: &BTreeSet<DiskId>) -> Orphan {
    // Disks beyond the limit are found again by a later search.
    let named = disks.iter().take(limits::ORPHAN_DISKS_MAX);
    Orphan {
        disks: named.map(|disk| Bytes::copy_from_slice(&disk.0)).collect(),
        domain: chunk.domain.0,
        sha256: Bytes::copy_from_slice(&chunk.sha256.0),
        incarnation: Bytes::copy_from_slice(&incarnation.to_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_model::{DomainId, SessionId, Sha256};

    fn found(name: u8, session: u64, counter: u64) -> ShardFound {
        ShardFound {
            chunk: ChunkId {
                domain: DomainId(1),
                sha256: Sha256([name; 32]),
            },
            incarnation: Incarnation {
                group: 1,
                generation: 1,
                session: SessionId(session),
                counter,
            },
            shard: 0,
        }
    }

    fn row(shard: ShardFound) -> Chunk {
        Chunk {
            domain: shard.chunk.domain.0,
            sha256: shard.chunk.sha256.0.to_vec().into(),
            incarnation: shard.incarnation.to_bytes().to_vec().into(),
            ..Chunk::default()
        }
    }

    #[test]
    fn only_unknown_incarnations_of_ended_sessions_are_suspect() {
        let sessions = SessionsAnswer {
            open: vec![5],
            last: 6,
            generation: 1,
            gateways: 1,
        };
        let (known, lost, young, never) = (
            found(1, 3, 1),
            found(2, 3, 2),
            found(3, 5, 1),
            found(4, 7, 1),
        );
        let superseded = found(1, 3, 9);
        let all = [known, lost, young, never, superseded];
        let expected: BTreeSet<Suspect> = [lost, superseded]
            .iter()
            .map(|shard| (shard.chunk, shard.incarnation))
            .collect();
        assert_eq!(suspects(&all, &sessions, &[row(known)]), expected);
    }

    #[test]
    fn an_incarnation_from_before_a_restore_is_spared_while_its_chunk_lacks_shards() {
        let sessions = SessionsAnswer {
            generation: 2,
            ..SessionsAnswer::default()
        };
        let count =
            |row: &Chunk| suspects(&[found(1, 9, 1)], &sessions, std::slice::from_ref(row)).len();
        let mut row = row(found(1, 3, 1));
        row.live = true;
        assert_eq!(count(&row), 1);
        row.missing.push(Default::default());
        assert_eq!(count(&row), 0);
        row.live = false;
        assert_eq!(count(&row), 1);
    }

    #[test]
    fn a_verdict_names_a_limited_number_of_disks() {
        let suspect = |name| (found(name, 1, 1).chunk, found(name, 1, 1).incarnation);
        let strange: BTreeSet<DiskId> = (0..20).map(|name| DiskId([name; 16])).collect();
        let judged = verdicts(&Suspects::from([(suspect(1), strange)]));
        assert_eq!(judged.len(), 1);
        assert_eq!(judged[0].orphans.len(), 1);
        let disks = &judged[0].orphans[0].disks;
        assert_eq!(disks.len(), limits::ORPHAN_DISKS_MAX, "{disks:?}");
    }
}
