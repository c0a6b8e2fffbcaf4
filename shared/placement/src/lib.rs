//! The partition table, and the planning of moves.
//!
//! ```text
//!   incarnation ── top bits of its hash ──► partition ──► row: one disk per shard, each in another
//!                                                              failure domain
//!   view (disks, nodes, zones, weights) ── first_table ──► table of a new cluster
//!   changed view + table                ── plan_moves  ──► moves: the least that restore
//!                                                          membership, separation, balance
//!   move:  current ──begin──► current + next ──(every shard verified on next)── cut_over ──► next
//! ```
//!
//! The crate does no I/O and is deterministic. The same view, table and seed give the same result
//! on all machines, and the order of the view does not matter. The metadata service decides when
//! moves begin, how many run at the same time, and when a cut-over is allowed
//! (`docs/internals/placement.md`).

pub mod advice;
pub mod amounts;
pub mod capacity;
mod chain;
pub mod founding;
mod loss;
pub mod plan;
mod planned_table;
mod pool_tables;
mod shares;
pub mod store_model;
pub mod survival;
pub mod table;
mod topology;
pub mod writable;

pub use loss::LossRule;
pub use plan::{Move, MoveReason, PlacementError, first_table, plan_moves};
pub use pool_tables::PoolTables;
pub use survival::Survival;
pub use table::{PartitionRow, PartitionTable, Slot, TableError};
pub use topology::{Candidate, ShardSpread};
pub use writable::{ShardState, Writable, draw_by, draws_by, writable};
