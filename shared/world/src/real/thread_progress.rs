//! Tells a thread that works from a thread that is blocked, by the counters of the kernel.

use super::proc_files;

/// The milliseconds of CPU time that count as one step. A thread that only waits uses far fewer.
const STEP_MS: u128 = 50;

/// How far a thread of this process has come. Two values are equal if the thread was blocked in between.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ThreadProgress {
    /// Not every kernel counts them.
    bytes_read: Option<u64>,
    cpu_steps: u64,
}

impl ThreadProgress {
    /// The ID of the calling thread in `/proc`, or 0 if it is unknown.
    #[must_use]
    pub fn own_id() -> i32 {
        thread_local! {
            static ID: i32 = read_own_id().unwrap_or(0);
        }
        ID.with(|id| *id)
    }

    /// Reads the counters of a thread. This never waits for a disk.
    #[must_use]
    pub fn of(thread: i32) -> Option<Self> {
        let read = |name| std::fs::read_to_string(format!("/proc/self/task/{thread}/{name}")).ok();
        let (user, _) = proc_files::cpu_times(&read("stat")?)?;
        let bytes_read = read("io").and_then(|io| {
            io.lines()
                .find_map(|line| line.strip_prefix("rchar: ")?.parse().ok())
        });
        Some(Self {
            bytes_read,
            cpu_steps: u64::try_from(user.as_millis() / STEP_MS).ok()?,
        })
    }
}

fn read_own_id() -> Option<i32> {
    std::fs::read_link("/proc/thread-self")
        .ok()?
        .file_name()?
        .to_str()?
        .parse()
        .ok()
}
