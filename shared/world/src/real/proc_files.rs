//! Reads single values from the files in `/proc`. Sandboxes such as gVisor omit many of the other values.

use std::time::Duration;

/// The unit of CPU time in `/proc`, which does not depend on the kernel's timer frequency.
const TICK_MS: u64 = 10;

/// Returns the CPU time in user mode and in system mode from a `stat` file.
#[must_use]
pub fn cpu_times(stat: &str) -> Option<(Duration, Duration)> {
    // The name of the program, which precedes the fields, can contain spaces and parentheses.
    let (_, after_name) = stat.rsplit_once(')')?;
    let mut fields = after_name.split_whitespace().skip(11);
    let mut time = || {
        Some(Duration::from_millis(
            fields.next()?.parse::<u64>().ok()? * TICK_MS,
        ))
    };
    Some((time()?, time()?))
}

/// Returns a size from `meminfo` or from a `status` file, in bytes.
#[must_use]
pub fn size(file: &str, name: &str) -> Option<u64> {
    let mut lines = file.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    let kibibytes: u64 = value.split_whitespace().next()?.parse().ok()?;
    kibibytes.checked_mul(1_024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_the_program_does_not_shift_the_fields() {
        let stat = "7 (a) b (c) S 1 7 7 0 -1 4194304 90 0 0 0 120 35 9 9 20 0 1";
        let expected = (Duration::from_millis(1_200), Duration::from_millis(350));
        assert_eq!(cpu_times(stat), Some(expected));
        assert_eq!(cpu_times("7 (cairn) S 1"), None);
    }

    #[test]
    fn a_size_needs_no_other_lines() {
        let file = "VmHWM:\t 9 kB\nVmRSS:\t  3 kB\n";
        for (name, expected) in [("VmRSS", Some(3_072)), ("Vm", None), ("MemTotal", None)] {
            assert_eq!(size(file, name), expected, "{name}");
        }
    }
}
