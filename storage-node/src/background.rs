//! Background work of one disk. It runs in small steps, so that a client request waits for at most
//! one of them.
//!
//! ```text
//!  Reclaim   dead large records: punch holes, sync, forget             frees blocks at once
//!  Compact   mostly dead segments: copy live records, verify, remove   frees the space of small records
//!  Erase     other dead records and torn ones: punch or zero           bounds the life of deleted data
//!  Scrub     all live records: read and verify                         fills the damage log
//! ```
//!
//! None of these decides that a shard should be deleted. They only reclaim records that a committed
//! delete or a newer record on this disk has replaced.

mod compact;
mod erase;
mod pace;
mod reclaim;
mod scrub;

pub(crate) use compact::Compact;
pub(crate) use erase::{Erase, EraseWatch};
pub(crate) use pace::{Backlog, Urgency};
pub(crate) use reclaim::Reclaim;
pub use scrub::ScrubReport;
pub(crate) use scrub::{Scrub, ScrubWatch, verify_all};

/// The result of one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// There was no work.
    Idle,
    /// The step read, wrote or freed about this many bytes. There may be more to do.
    Worked(u64),
    /// The disk accepts no background work: it failed, it is closing, or it has no free space at
    /// the moment.
    Stopped,
}

/// Background work that is done one bounded step at a time.
pub trait BackgroundStep: Send {
    /// Does one step. A step moves a few MiB or one record at most.
    fn step(&mut self) -> Progress;
}
