//! Shard 0 of a chunk is on disk 4, which was admitted after a restore. Its slot is on disk 1.

use super::*;
use crate::moves::tests::{bytes, cluster, id, lose, moving, seats};
use cairn_wire::metadata::ClusterAnswer;

/// The verdict if no other disk has answered.
fn judge(cluster: &ClusterAnswer, missing: Vec<MissingShard>) -> StrayVerdict {
    let row = Chunk {
        domain: 1,
        sha256: vec![8; 32].into(),
        incarnation: bytes(0),
        coding: cluster.classes[0].coding,
        live: true,
        missing,
        ..Chunk::default()
    };
    let (incarnation, chunk) = inventory::incarnation_of(&row).unwrap();
    let shard = ShardFound {
        chunk,
        incarnation,
        shard: 0,
    };
    let strays = StrayShards {
        disk: id(4),
        shards: &[shard],
        seats: &seats(cluster),
        sessions: &SessionsAnswer::default(),
        rows: &[row],
    };
    strays.judge(&BTreeMap::new())
}

#[test]
fn a_shard_that_is_listed_as_missing_is_named_although_its_slot_moves_or_is_lost() {
    let mut moves = cluster(1, 5);
    moving(&mut moves, 0, 0, 5, 0);
    moving(&mut moves, 1, 0, 5, 0);
    let mut lost = cluster(1, 5);
    lose(&mut lost, 1, true);
    for cluster in [moves, lost] {
        let verdict = judge(&cluster, vec![MissingShard::default()]);
        assert!(verdict.delete.is_empty());
        assert_eq!(verdict.needed[0].missing[0].found, bytes(4));
        let unlisted = judge(&cluster, Vec::new());
        assert!(unlisted.needed.is_empty() && unlisted.delete.is_empty());
    }
}
