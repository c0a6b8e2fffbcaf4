//! The traits implemented by the operating system.
//!
//! Only the files below may use the time, the random numbers and the files of the operating system.
//! All other code uses the traits.

pub mod clock;
mod cpu_load;
pub mod disk;
pub mod entropy;
pub mod flushes;
pub mod io_errors;
pub mod proc_files;
mod process;
pub mod runtime;
pub mod signals;
mod thread_progress;
mod time_service;

pub use clock::RealClock;
pub use cpu_load::CpuLoad;
pub use disk::RealDisk;
pub use entropy::OsEntropy;
pub use process::{ProcessMeter, ProcessUsage};
pub use thread_progress::ThreadProgress;
