//! Faults of disks.

use cairn_rpc::ShardFound;
use cairn_storage_node::DiskState;
use cairn_world::Disk as _;
use cairn_world::sim::{Fault, FaultOn, SeededRng, SimDisk};

use crate::cluster::Cluster;

const SEGMENTS: &str = "segments";
const JOURNAL: &str = "journal";
/// Number of bytes in a journal file that are searched for data to damage.
const JOURNAL_LOOK: u64 = 512 << 10;
const BLOCK: u64 = 4_096;

/// Selects a block with data in the segments.
fn spot(disk: &SimDisk, random: &mut SeededRng) -> Option<(String, u64)> {
    let names = disk.list(SEGMENTS).ok()?;
    for _ in 0..200 {
        let name = format!("{SEGMENTS}/{}", random.pick(&names)?);
        let mut length = 8 << 20;
        while length > BLOCK && disk.peek(&name, length - 1, 1).is_err() {
            length /= 2;
        }
        // The beginning of a segment has more data.
        let below = 1 + random.below(length / BLOCK);
        let block = random.below(below) * BLOCK;
        let bytes = disk.peek(&name, block, BLOCK).ok()?;
        if bytes.iter().any(|byte| *byte != 0) {
            return Some((name, block));
        }
    }
    None
}

/// Flips bits at some places in the segments.
pub(super) fn rot(cluster: &Cluster, id: u64, random: &mut SeededRng) -> bool {
    let Some(machine) = cluster.machines.get(&id) else {
        return false;
    };
    let mut done = false;
    for _ in 0..=random.below(24) {
        let Some((name, block)) = spot(&machine.shards, random) else {
            return done;
        };
        let bit = random.below(8) as u8;
        let at = block + random.below(BLOCK);
        machine.shards.flip(&name, at, bit).unwrap();
        done = true;
    }
    done
}

/// Flips a bit in the used part of a voter's journal.
pub(super) fn rot_journal(cluster: &Cluster, id: u64, random: &mut SeededRng) -> bool {
    let voter = cluster
        .machines
        .get(&id)
        .and_then(|machine| machine.voter.as_ref());
    let Some(voter) = voter else {
        return false;
    };
    let Ok(names) = voter.disk.list(JOURNAL) else {
        return false;
    };
    for _ in 0..200 {
        let Some(name) = random.pick(&names) else {
            return false;
        };
        let name = format!("{JOURNAL}/{name}");
        let offset = random.below(JOURNAL_LOOK);
        if voter
            .disk
            .peek(&name, offset, 1)
            .is_ok_and(|byte| byte != [0])
        {
            let bit = random.below(8) as u8;
            return voter.disk.flip(&name, offset, bit).is_ok();
        }
    }
    false
}

/// Copies a block over another one, as if it was written to the wrong place.
pub(super) fn misdirect(cluster: &Cluster, id: u64, random: &mut SeededRng) -> bool {
    let Some(machine) = cluster.machines.get(&id) else {
        return false;
    };
    let disk = &machine.shards;
    let (Some(from), Some(to)) = (spot(disk, random), spot(disk, random)) else {
        return false;
    };
    let bytes = disk.peek(&from.0, from.1, BLOCK).unwrap();
    disk.poke(&to.0, to.1, &bytes).unwrap();
    from != to
}

/// Returns the shards on the disk of a running node.
pub(super) fn inventory(cluster: &Cluster, id: u64) -> Option<Vec<ShardFound>> {
    let node = cluster.nodes.get(&id)?;
    node.storage.inventory(node.disk, None, usize::MAX).ok()
}

/// Leaves little or no free space.
pub(super) fn fill(cluster: &Cluster, id: u64, random: &mut SeededRng) -> bool {
    let Some(machine) = cluster.machines.get(&id) else {
        return false;
    };
    let Ok(space) = machine.shards.space() else {
        return false;
    };
    let used = space.total - space.free;
    machine.shards.set_capacity(used + random.below(40 << 20));
    true
}

/// Restores the original capacity.
pub(super) fn give_room(cluster: &Cluster, id: u64) {
    if let Some(machine) = cluster.machines.get(&id) {
        machine.shards.set_capacity(machine.capacity);
    }
}

/// Makes a later call to the data disk fail.
pub(super) fn fail_shards(cluster: &Cluster, id: u64, random: &mut SeededRng) -> bool {
    let Some(machine) = cluster.machines.get(&id) else {
        return false;
    };
    let on = [
        FaultOn::Read,
        FaultOn::Write,
        FaultOn::Sync,
        FaultOn::SyncDir,
    ];
    let on = random.pick(&on).copied().unwrap_or(FaultOn::Read);
    if matches!(on, FaultOn::Read) {
        // A recovery leaves out the records that it cannot read, and the leader learns that only from the next report.
        cluster.network.truth().note_damage(id);
    }
    let mut fault = Fault::new(on).nth(1 + random.below(20));
    if random.chance(1, 2) {
        fault = fault.lasting();
    }
    machine.shards.inject(fault);
    true
}

/// Makes a later call to the disk of a voter fail.
pub(super) fn fail_journal(cluster: &Cluster, id: u64, random: &mut SeededRng) -> bool {
    let voter = cluster
        .machines
        .get(&id)
        .and_then(|machine| machine.voter.as_ref());
    let Some(voter) = voter else {
        return false;
    };
    let on = [FaultOn::Write, FaultOn::Sync, FaultOn::SyncDir];
    let on = random.pick(&on).copied().unwrap_or(FaultOn::Sync);
    voter.disk.inject(Fault::new(on).nth(1 + random.below(10)));
    true
}

/// Whether a disk or the metadata replica of a node has failed and needs a restart.
pub(super) fn has_failed(cluster: &Cluster, id: u64) -> bool {
    let Some(node) = cluster.nodes.get(&id) else {
        return false;
    };
    let ready = |state: &DiskState| *state == DiskState::Ready;
    let metadata = node.metadata.as_ref();
    let failure = metadata.and_then(|metadata| metadata.host().metrics().failure);
    failure.is_some() || node.storage.disks().iter().any(|disk| !ready(&disk.state))
}
