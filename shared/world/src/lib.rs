//! The interfaces between Cairn and its environment: clocks, random numbers and disks.
//!
//! All code that waits, generates random numbers or writes files uses these traits. So the same
//! code runs on a real machine ([`real`]) and in a seeded simulation ([`sim`]). A lint forbids
//! direct use of the operating system elsewhere.
//!
//! Builds with debug assertions contain two kinds of switches for the simulation: planted bugs
//! ([`mod@cairn_model::planted`]) and rare branches ([`mod@buggify`]). The interface to the network is in
//! `cairn_rpc`, because the simulation replaces whole calls and not packets.
//!
//! The crate also has the functions with which all others take their locks, such as [`lock`], the rate limiter
//! ([`token_bucket`]), the status of background tasks ([`task_board`]), their sleep in an idle process ([`idle`]), and the
//! faults of a process ([`health`]).

pub mod aligned;
mod alignment;
pub mod buggify;
mod cache;
pub mod clock;
pub mod disk;
pub mod entropy;
mod error_message;
pub mod health;
pub mod idle;
mod locks;
mod name;
mod pooled;
pub mod real;
mod shortage;
pub mod sim;
pub mod slowness;
pub mod task_board;
pub mod token_bucket;
pub mod voter_clocks;

pub use aligned::AlignedBuf;
pub use buggify::buggify;
pub use cache::WeightedCache;
pub use clock::{Clock, Sleep, WallMillis};
pub use disk::{Access, Capabilities, Disk, DiskFile, DiskLock, OpenMode, Space};
pub use entropy::Entropy;
pub use error_message::{Errno, ErrorMessage, errno_of};
pub use health::{
    CheckedFaults, DiskErasure, Fault, FaultKind, FaultSource, Fitness, HealthBoard, PurgeReport,
    PurgeState,
};
pub use idle::IdleClock;
pub use locks::{ignore_poison, lock, read_lock, write_lock};
pub use pooled::PooledBuf;
pub use shortage::{SHORTAGE_PAUSE, is_shortage};
pub use task_board::{StepOutcome, TaskBoard, TaskStatus};
