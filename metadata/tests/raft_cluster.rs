//! Raft groups of several members in one process, with simulated clocks, disks and networks.

#[cfg(test)]
#[path = "raft_cluster/agreement.rs"]
mod agreement;
#[cfg(test)]
#[path = "raft_cluster/clocks.rs"]
mod clocks;
#[cfg(test)]
#[path = "raft_cluster/cluster.rs"]
mod cluster;
#[cfg(test)]
#[path = "raft_cluster/delays.rs"]
mod delays;
#[cfg(test)]
#[path = "raft_cluster/erasure.rs"]
mod erasure;
#[cfg(test)]
#[path = "raft_cluster/failover.rs"]
mod failover;
#[cfg(test)]
#[path = "raft_cluster/faults.rs"]
mod faults;
#[cfg(test)]
#[path = "raft_cluster/forced.rs"]
mod forced;
#[cfg(test)]
#[path = "raft_cluster/levels.rs"]
mod levels;
#[cfg(test)]
#[path = "raft_cluster/membership.rs"]
mod membership;
#[cfg(test)]
#[path = "raft_cluster/network.rs"]
mod network;
#[cfg(test)]
#[path = "raft_cluster/partitions.rs"]
mod partitions;
#[cfg(test)]
#[path = "raft_cluster/pieces.rs"]
mod pieces;
#[cfg(test)]
#[path = "raft_cluster/refusals.rs"]
mod refusals;
#[cfg(test)]
#[path = "raft_cluster/rollbacks.rs"]
mod rollbacks;
#[cfg(test)]
#[path = "raft_cluster/room.rs"]
mod room;
#[cfg(test)]
#[path = "raft_cluster/secrets.rs"]
mod secrets;
#[cfg(test)]
#[path = "raft_cluster/slow_disks.rs"]
mod slow_disks;
#[cfg(test)]
#[path = "raft_cluster/snapshots.rs"]
mod snapshots;
#[cfg(test)]
#[path = "raft_cluster/voters.rs"]
mod voters;
#[cfg(test)]
#[path = "raft_cluster/votes.rs"]
mod votes;
#[cfg(test)]
#[path = "raft_host/world.rs"]
#[expect(
    dead_code,
    reason = "shared with the one-voter tests, which use all of it"
)]
mod world;
