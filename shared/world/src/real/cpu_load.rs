//! Tells whether threads are waiting for a CPU right now.

use std::fs::File;
use std::os::unix::fs::FileExt;

/// Compares the runnable threads of the machine with its CPUs. The kernel counts both across all containers, so a
/// CPU quota must not enter the comparison.
#[derive(Debug)]
pub struct CpuLoad {
    file: Option<File>,
    cpus: usize,
}

impl CpuLoad {
    /// Opens the counters of the kernel. Without them, the CPUs never count as busy.
    #[must_use]
    pub fn open() -> Self {
        let stat = std::fs::read_to_string("/proc/stat").unwrap_or_default();
        // The first line is the sum of all CPUs.
        let cpus = stat
            .lines()
            .skip(1)
            .filter(|line| line.starts_with("cpu"))
            .count();
        Self {
            file: File::open("/proc/loadavg").ok().filter(|_| cpus > 0),
            cpus,
        }
    }

    /// Returns whether all CPUs would have work if the calling thread slept. This never waits for a disk.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.runnable().is_some_and(|threads| threads > self.cpus)
    }

    /// The fourth field is `runnable/existing`: see proc_loadavg(5).
    fn runnable(&self) -> Option<usize> {
        let mut line = [0; 128];
        self.file.as_ref()?.read_at(&mut line, 0).ok()?;
        let field = str::from_utf8(&line).ok()?.split(' ').nth(3)?;
        field.split_once('/')?.0.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counter_can_be_read_repeatedly() {
        let load = CpuLoad::open();
        assert!(load.runnable().is_some());
        assert!(load.runnable().is_some());
    }
}
