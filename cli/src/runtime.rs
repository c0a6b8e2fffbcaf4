//! The runtime of the commands that do asynchronous work.

use std::time::Duration;

use cairn_host::Fatal;
use tokio::runtime::{Builder, Runtime};

/// How long the end of a process waits for calls of the operating system that block.
const BLOCKED_MAX: Duration = Duration::from_secs(5);

/// Environment variable of tokio: the number of worker threads.
pub(crate) const THREADS: &str = "TOKIO_WORKER_THREADS";

/// Runs a process on a runtime with one thread for each processor, and at least two.
pub(crate) fn block_on<T>(process: impl Future<Output = Result<T, Fatal>>) -> Result<T, Fatal> {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let workers = std::env::var_os(THREADS).is_none().then_some(processors);
    let runtime = build(workers).map_err(|error| Fatal::new("runtime", error))?;
    let outcome = runtime.block_on(process);
    // Dropping the runtime would wait without limit for a file or a pipe that takes no more data.
    runtime.shutdown_timeout(BLOCKED_MAX);
    outcome
}

/// Without `processors`, tokio takes the number of workers from [`THREADS`].
fn build(processors: Option<usize>) -> std::io::Result<Runtime> {
    let mut builder = Builder::new_multi_thread();
    if let Some(processors) = processors {
        // The metadata is read on the workers, so a disk that hangs would silence a process with only one worker.
        builder.worker_threads(processors.max(2));
    }
    builder.on_thread_start(crate::allocator::prepare_thread);
    cairn_world::real::runtime::build(builder.enable_all().thread_name("cairn"))
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn a_process_with_one_cpu_responds_while_a_read_hangs() {
        let runtime = build(Some(1)).unwrap();
        let ((thaw, frozen), (events, seen)) = (channel::<()>(), channel());
        let read_events = events.clone();
        runtime.spawn(async move {
            read_events.send("read").unwrap();
            let _thawed = frozen.recv();
        });
        assert_eq!(seen.recv(), Ok("read"));
        runtime.spawn(async move { events.send("response") });
        assert_eq!(seen.recv_timeout(Duration::from_mins(1)), Ok("response"));
        drop(thaw);
    }
}
