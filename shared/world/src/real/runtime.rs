//! Builds tokio runtimes that survive a limit on threads.
//!
//! `spawn_blocking` panics if it cannot start a thread while the blocking pool is empty. So do `block_in_place`, `tokio::fs`
//! and every lookup of a host name, also inside libraries. If the pool has a thread, the call waits for that thread instead.

use std::io;
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};

/// Builds a runtime whose blocking pool is never empty.
///
/// # Errors
/// The operating system refuses the resources of the runtime.
pub fn build(builder: &mut Builder) -> io::Result<Runtime> {
    // tokio has no minimum size for the pool, so no thread may end. An idle thread never wakes up.
    let runtime = builder.thread_keep_alive(Duration::MAX).build()?;
    drop(runtime.spawn_blocking(|| ()));
    Ok(runtime)
}
