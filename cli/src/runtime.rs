//! The runtime of the commands that do asynchronous work.

use std::time::Duration;

use cairn_host::Fatal;

/// How long the end of a process waits for calls of the operating system that block.
const BLOCKED_MAX: Duration = Duration::from_secs(5);

/// Runs a process on a runtime with one thread for each processor.
pub(crate) fn block_on<T>(process: impl Future<Output = Result<T, Fatal>>) -> Result<T, Fatal> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_name("cairn")
        // Otherwise the few blocking calls of an idle process would keep their threads for most of the time.
        .thread_keep_alive(Duration::from_secs(3))
        .build()
        .map_err(|error| Fatal::new("runtime", error))?;
    let outcome = runtime.block_on(process);
    // Dropping the runtime would wait without limit for a file or a pipe that takes no more data.
    runtime.shutdown_timeout(BLOCKED_MAX);
    outcome
}
