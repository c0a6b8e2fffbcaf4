//! Starts and stops real servers for the scenarios, the chaos runs, the compatibility suite and the benchmarks.
//!
//! ```text
//! ServerProcess   a server with a log file, which does not outlive its test
//! ports           ports that stay free until the server listens
//! scratch         a temporary folder, and commands without the settings of the user
//! patience        waits that are limited only to catch hangs
//! ```
//!
//! The crate depends on no product code, so a benchmark can start a released program without compiling Cairn.

pub mod patience;
pub mod ports;
pub mod scratch;
mod server_process;

pub use server_process::{ServerProcess, log_tail, read_log};
