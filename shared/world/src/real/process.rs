//! Measures the CPU time, memory and file descriptors of this process.
//!
//! Only `/proc/self` is read, because the systemd units hide the rest of `/proc`. The files stay open, so that a process
//! that has run out of descriptors can still report that.

use std::fs::File;
use std::io::{self, Seek as _};
use std::sync::Mutex;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

use super::{RealClock, proc_files};
use crate::{Clock as _, WallMillis, lock};

/// How long a measurement is reused. A process sends heartbeats to all members at the same moment.
const REUSED_FOR: Duration = Duration::from_secs(1);
const DESCRIPTORS: &str = "/proc/self/fd";

/// The resources that a process uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessUsage {
    /// When the process started. A later change of the system clock does not move this time.
    pub started_ms: WallMillis,
    /// User and system CPU time.
    pub cpu_ms: u64,
    /// The resident set size.
    pub resident_bytes: u64,
    /// Open file descriptors.
    pub open_files: u64,
    /// The soft limit of open file descriptors.
    pub open_files_max: u64,
}

/// Measures this process.
#[derive(Debug)]
pub struct ProcessMeter {
    clock: RealClock,
    started_ms: WallMillis,
    stat: File,
    status: File,
    /// The last measurement with its time. The lock also protects the positions of the files.
    last: Mutex<Option<(Duration, ProcessUsage)>>,
}

impl ProcessMeter {
    /// Creates the meter of a process that starts now.
    ///
    /// # Errors
    /// `/proc` is not mounted.
    pub fn start() -> io::Result<Self> {
        let clock = RealClock::new();
        Ok(Self {
            started_ms: clock.wall(),
            clock,
            stat: File::open("/proc/self/stat")?,
            status: File::open("/proc/self/status")?,
            last: Mutex::default(),
        })
    }

    /// Returns a measurement that is at most a second old, or `None` if the kernel does not provide the values.
    #[must_use]
    pub fn usage(&self) -> Option<ProcessUsage> {
        let (mut last, now) = (lock(&self.last), self.clock.monotonic());
        if let Some((at, usage)) = *last
            && now.saturating_sub(at) < REUSED_FOR
        {
            return Some(usage);
        }
        let open_files_max = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let (user, system) = proc_files::cpu_times(&reread(&self.stat).ok()?)?;
        let usage = ProcessUsage {
            started_ms: self.started_ms,
            cpu_ms: u64::try_from((user + system).as_millis()).ok()?,
            resident_bytes: proc_files::size(&reread(&self.status).ok()?, "VmRSS")?,
            open_files: open_files(open_files_max)?,
            open_files_max,
        };
        *last = Some((now, usage));
        Some(usage)
    }
}

fn reread(mut file: &File) -> io::Result<String> {
    file.rewind()?;
    io::read_to_string(file)
}

fn open_files(limit: u64) -> Option<u64> {
    // Since Linux 6.2, the size of the directory is the number of its entries.
    if let count @ 1.. = std::fs::metadata(DESCRIPTORS).ok()?.len() {
        return Some(count);
    }
    match std::fs::read_dir(DESCRIPTORS) {
        // The listing includes its own descriptor.
        Ok(entries) => Some(entries.skip(1).count() as u64),
        Err(error) => (Errno::from_io_error(&error) == Some(Errno::MFILE)).then_some(limit),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_measurement_sees_new_files_and_the_same_start() {
        let meter = ProcessMeter::start().unwrap();
        let first = meter.usage().unwrap();
        let files: Vec<_> = (0..200).map(|_| File::open("/dev/null").unwrap()).collect();
        *lock(&meter.last) = None;
        let second = meter.usage().unwrap();
        assert!(second.open_files > files.len() as u64, "{second:?}");
        assert_eq!(second.started_ms, first.started_ms);
    }
}
