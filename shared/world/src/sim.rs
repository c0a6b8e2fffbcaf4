//! A simulated implementation of the traits. The same seed always gives the same times, random
//! numbers, faults and crashes.
//!
//! ```text
//!   SimClock    advance ──► wakes sleepers in the order of their deadlines      no threads, no real time
//!   SimEntropy  seed ──► xoshiro256**
//!   SimDisk     write ──► unsynced ── sync ──► durable            survives every crash
//!                            │
//!                            └── after_crash(seed) ──► any subset of the unsynced sectors
//! ```

pub mod clock;
pub mod disk;
pub mod entropy;
pub mod faults;

pub use clock::SimClock;
pub use disk::SimDisk;
pub use entropy::{SeededRng, SimEntropy, seeded_bytes};
pub use faults::{Fault, FaultOn};
