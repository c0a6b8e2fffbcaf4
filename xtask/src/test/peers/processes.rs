//! Reads from `/proc` what the processes of a store use. Commas separate their IDs.

/// Microseconds in the unit of `/proc/PID/stat` (`USER_HZ`, proc(5)).
const TICK: f64 = 10_000.0;

/// The CPU time in microseconds.
pub(super) fn processor_time(pids: &str) -> Result<f64, String> {
    sum(pids, |pid| parse_stat(&read(pid, "stat")?))
}

/// The resident memory in bytes, without the pages of files.
pub(super) fn memory(pids: &str) -> Result<f64, String> {
    sum(pids, |pid| {
        Some(field(pid, "status", "RssAnon:")? * 1_024.0)
    })
}

/// The highest resident memory so far in bytes.
pub(super) fn peak_memory(pids: &str) -> Result<f64, String> {
    sum(pids, |pid| Some(field(pid, "status", "VmHWM:")? * 1_024.0))
}

/// The bytes that were written to disks.
pub(super) fn written(pids: &str) -> Result<f64, String> {
    sum(pids, |pid| field(pid, "io", "write_bytes:"))
}

/// Like [`written`], for the running threads with this name.
pub(super) fn written_by(pids: &str, name: &str) -> Result<f64, String> {
    sum(pids, |pid| {
        let threads = std::fs::read_dir(format!("/proc/{pid}/task")).ok()?;
        let of_thread = |thread: std::fs::DirEntry| {
            let thread = format!("{pid}/task/{}", thread.file_name().display());
            let is_named = read(&thread, "comm")?.trim_end() == name;
            field(&thread, "io", "write_bytes:").filter(|_| is_named)
        };
        Some(threads.flatten().filter_map(of_thread).sum())
    })
}

fn field(pid: &str, file: &str, name: &str) -> Option<f64> {
    let text = read(pid, file)?;
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_whitespace().next()?.parse().ok()
}

/// The number of open files, including sockets.
pub(super) fn open_files(pids: &str) -> Result<f64, String> {
    sum(pids, |pid| {
        Some(std::fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count() as f64)
    })
}

fn sum(pids: &str, of_process: impl Fn(&str) -> Option<f64>) -> Result<f64, String> {
    let or_error = |pid| of_process(pid).ok_or_else(|| format!("process {pid} has ended"));
    pids.split(',').map(or_error).sum()
}

fn read(pid: &str, file: &str) -> Option<String> {
    std::fs::read_to_string(format!("/proc/{pid}/{file}")).ok()
}

/// Adds fields 14 and 15. The name of the process before them can contain any character.
fn parse_stat(stat: &str) -> Option<f64> {
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let mut ticks = || fields.next()?.parse::<f64>().ok();
    Some((ticks()? + ticks()?) * TICK)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processor_time_is_that_of_user_and_system_mode() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 100 0 0 0 250 50 9 9 20 0";
        assert_eq!(parse_stat(stat), Some(3e6));
        assert!(processor_time(&format!("{},0", std::process::id())).is_err());
    }

    #[test]
    fn a_process_has_memory_and_files() {
        assert!(memory("self").unwrap() > 50_000.0);
        assert!(open_files("self,self").unwrap() >= 6.0);
    }
}
