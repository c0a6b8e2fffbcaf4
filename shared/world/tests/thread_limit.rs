//! Blocking calls work while no thread can start. The limit applies to the whole process, so this test has its own binary.

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cairn_world::real::runtime;
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    use tokio::runtime::Builder;

    const STACK_LEN: usize = 512 << 20;

    /// Leaves no address space for another stack. Unlike the limit on tasks, this also restricts root.
    fn forbid_threads() {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let size = status.lines().find_map(|line| line.strip_prefix("VmSize:"));
        let kibibytes = size.unwrap().trim_end_matches("kB").trim();
        let used = kibibytes.parse::<u64>().unwrap() << 10;
        let limit = Rlimit {
            current: Some(used + STACK_LEN as u64 / 2),
            ..getrlimit(Resource::As)
        };
        setrlimit(Resource::As, limit).unwrap();
        let thread = std::thread::Builder::new().stack_size(STACK_LEN);
        assert!(thread.spawn(|| ()).is_err());
    }

    #[test]
    fn a_rested_runtime_runs_blocking_calls_while_no_thread_can_start() {
        let builders = [Builder::new_multi_thread(), Builder::new_current_thread()];
        let runtimes = builders.map(|mut builder| {
            builder.worker_threads(1).thread_stack_size(STACK_LEN);
            runtime::build(builder.thread_keep_alive(Duration::from_millis(1))).unwrap()
        });
        std::thread::sleep(Duration::from_millis(200));
        forbid_threads();
        for runtime in &runtimes {
            let calls = [1, 2, 3].map(|number| runtime.spawn_blocking(move || number));
            assert_eq!(calls.map(|call| runtime.block_on(call).unwrap()), [1, 2, 3]);
        }
        let in_place = runtimes[0].spawn(async { tokio::task::block_in_place(|| 4) });
        assert_eq!(runtimes[0].block_on(in_place).unwrap(), 4);
    }
}
