//! A Raft host with a single voter and a small state machine.

#[cfg(test)]
#[path = "raft_host/crashes.rs"]
mod crashes;
#[cfg(test)]
#[path = "raft_host/engine.rs"]
mod engine;
#[cfg(test)]
#[path = "raft_host/full_disk.rs"]
mod full_disk;
#[cfg(test)]
#[path = "raft_host/losses.rs"]
mod losses;
#[cfg(test)]
#[path = "raft_host/salvage.rs"]
mod salvage;
#[cfg(test)]
#[path = "raft_host/serving.rs"]
mod serving;
#[cfg(test)]
#[path = "raft_host/world.rs"]
mod world;
