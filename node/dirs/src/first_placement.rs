//! The erasure code and the placement table with which a store on the directories of one server begins.

use bytes::Bytes;
use cairn_host::Fatal;
use cairn_metadata::planner::placement::DiskWeights;
use cairn_model::{Coding, DiskId, DomainLevel, NodeId, limits};
use cairn_placement::{Candidate, first_table};
use cairn_wire::metadata::{Disk, InitCluster, StorageClass};

use crate::identity::Directories;

/// The generation of a new cluster. A restore from a backup increases it.
pub const GENERATION: u32 = 1;

/// The default erasure code for a number of disks.
pub fn default_coding(disks: usize) -> Result<Coding, Fatal> {
    cairn_placement::advice::usual_coding(disks)
        .ok_or_else(|| Fatal::new("coding", "there is none for these disks"))
}

/// The command that creates a store on these disks.
pub fn init(
    directories: &Directories,
    disks: &[DiskId],
    weights: &DiskWeights,
    coding: Coding,
) -> Result<InitCluster, Fatal> {
    if let Some(dir) = directories.left_out.first() {
        let why = "it was named at a first start that failed, and is empty: put an empty file cairn-new-disk there";
        return Err(Fatal::new(dir.display(), why));
    }
    if disks.len() != directories.paths.len() {
        return Err(Fatal::new(
            "first start",
            "a directory could not be opened, see the log",
        ));
    }
    if disks.len() < coding.shards() {
        let why = format!(
            "it needs {} directories, one for each shard, and there are {}",
            coding.shards(),
            disks.len()
        );
        return Err(Fatal::new(format!("--coding {coding}"), why));
    }
    let candidates: Vec<Candidate> = disks
        .iter()
        .map(|disk| Candidate {
            disk: *disk,
            node: directories.node,
            zone: String::new(),
            weight: weights.of(*disk),
        })
        .collect();
    let bits = limits::PARTITION_BITS_DEFAULT;
    let seed = u64::from_be_bytes(std::array::from_fn(|at| {
        directories.cluster.get(at).copied().unwrap_or(0)
    }));
    let table = first_table(&candidates, DomainLevel::Disk, bits, coding.shards(), seed).map_err(
        |error| {
            Fatal::new(
                format!("coding {}+{}", coding.data(), coding.parity()),
                error,
            )
        },
    )?;
    let mut slots = Vec::new();
    for row in table.rows() {
        for slot in &row.slots {
            let index = disks.iter().position(|disk| *disk == slot.current);
            let index = index.and_then(|index| u16::try_from(index).ok());
            let index = index.ok_or_else(|| Fatal::new("placement", "a slot on no disk"))?;
            slots.extend_from_slice(&index.to_be_bytes());
        }
    }
    let class = StorageClass {
        name: "STANDARD".into(),
        coding: Some(coding.into()),
        domain: DomainLevel::Disk.name().into(),
    };
    Ok(InitCluster {
        cluster: Bytes::copy_from_slice(&directories.cluster),
        generation: GENERATION,
        disks: disks
            .iter()
            .map(|disk| row(*disk, directories.node))
            .collect(),
        classes: vec![class],
        partition_bits: bits,
        slots: slots.into(),
    })
}

/// The row of a server's own disk.
pub fn row(disk: DiskId, node: NodeId) -> Disk {
    Disk {
        disk: Bytes::copy_from_slice(&disk.0),
        node: node.0,
        zone: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first entry for disks of equal size.
    fn init(ours: &Directories, disks: &[DiskId], coding: Coding) -> Result<InitCluster, Fatal> {
        super::init(ours, disks, &DiskWeights::new([]), coding)
    }

    fn directories(disks: u8) -> (Directories, Vec<DiskId>) {
        let paths = (1..=disks).map(|name| format!("/d{name}").into()).collect();
        let disks = (1..=disks).map(|name| DiskId([name; 16])).collect();
        (
            Directories {
                cluster: [9; 16],
                node: NodeId(1),
                paths,
                left_out: Vec::new(),
                reasons: Default::default(),
            },
            disks,
        )
    }

    #[test]
    fn the_default_coding_follows_the_number_of_directories() {
        let coding = |disks| {
            let coding = default_coding(disks).unwrap();
            (coding.data(), coding.parity())
        };
        let expected = [(1, 0), (1, 1), (2, 1), (2, 2), (2, 2), (4, 2), (4, 2)];
        assert_eq!((1..=7).map(coding).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_first_table_names_every_slot() {
        let (directories, disks) = directories(6);
        let init = init(&directories, &disks, default_coding(6).unwrap()).unwrap();
        assert_eq!(init.slots.len(), (6 << limits::PARTITION_BITS_DEFAULT) * 2);
    }

    #[test]
    fn a_larger_directory_gets_more_slots_of_the_first_table() {
        let (directories, disks) = directories(2);
        let weights = DiskWeights::new([(disks[0], limits::GIB), (disks[1], 3 * limits::GIB)]);
        let coding = Coding::new(1, 0).unwrap();
        let init = super::init(&directories, &disks, &weights, coding).unwrap();
        let on_first = init.slots.chunks(2).filter(|slot| slot[1] == 0).count();
        assert!(on_first.abs_diff(256) <= 4, "{on_first}");
    }

    #[test]
    fn a_coding_wider_than_the_disks_is_refused() {
        let (directories, disks) = directories(3);
        let error = init(&directories, &disks, Coding::new(4, 2).unwrap()).unwrap_err();
        assert_eq!(
            error.to_string(),
            "--coding 4+2: it needs 6 directories, one for each shard, and there are 3"
        );
        assert!(init(&directories, &disks[..2], Coding::new(1, 1).unwrap()).is_err());
        // A directory is missing, and the cluster would be created without it for good.
        let some = Directories {
            left_out: vec!["/d4".into()],
            ..directories
        };
        assert!(init(&some, &disks, Coding::new(2, 1).unwrap()).is_err());
    }
}
