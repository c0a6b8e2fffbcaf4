//! The cost of the server's processes as the kernel counts it.

use std::time::Duration;

use cairn_world::real::proc_files;

use crate::Fatal;

/// Processor time and memory of several processes together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Usage {
    /// Processor time in user and system mode.
    pub(super) cpu: Duration,
    /// Sum of the highest memory use of each process in bytes.
    pub(super) peak: u64,
}

/// Reads the cost of processes on this machine.
pub(super) fn usage(pids: &[u32]) -> Result<Usage, Fatal> {
    let mut all = Usage::default();
    for pid in pids {
        let missing = || Fatal::new(format!("process {pid}"), "it does not run here");
        let read = |file: &str| std::fs::read_to_string(format!("/proc/{pid}/{file}"));
        let stat = read("stat").map_err(|_| missing())?;
        let status = read("status").map_err(|_| missing())?;
        all.cpu += cpu(&stat).ok_or_else(missing)?;
        all.peak += proc_files::size(&status, "VmHWM").ok_or_else(missing)?;
    }
    Ok(all)
}

/// Reads the processor time of this process, which is the load.
pub(super) fn own_cpu() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    cpu(&stat).unwrap_or_default()
}

fn cpu(stat: &str) -> Option<Duration> {
    proc_files::cpu_times(stat).map(|(user, system)| user + system)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_has_a_cost_and_no_process_has_none() {
        let own = usage(&[std::process::id()]).unwrap();
        assert!(own.peak > 1 << 20);
        assert!(usage(&[u32::MAX]).is_err());
        assert_eq!(usage(&[]).unwrap(), Usage::default());
    }
}
