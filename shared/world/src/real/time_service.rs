//! Finds out whether a time service keeps the clock of the machine right.

use std::sync::LazyLock;
use std::time::SystemTime;

use crate::clock::WallMillis;

/// systemd-timesyncd touches this file at each synchronisation, which is at least every 35 minutes.
const TIMESYNCD_FILE: &str = "/run/systemd/timesync/synchronized";
const TIMESYNCD_VALID_SECS: u64 = 3_600;
/// By how much two readings of the same clock may differ.
const READINGS_APART_SECS: u64 = 5;

/// The usual filter of systemd ends a process that calls `adjtimex`, even to read. A unit that allows the call says so.
static MAY_ASK_KERNEL: LazyLock<bool> = LazyLock::new(|| {
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let is_unfiltered = status.lines().any(|line| line == "Seccomp:\t0");
    is_unfiltered || !is_set("INVOCATION_ID") || is_set("ADJTIMEX_ALLOWED")
});

/// What the operator says. The kernel of a virtual machine may not know that its host keeps the time.
static DECLARED: LazyLock<Option<bool>> = LazyLock::new(|| {
    let value = std::env::var("CAIRN_CLOCK_SYNCHRONISED").ok()?;
    let value = value.trim().to_ascii_lowercase();
    (!value.is_empty()).then_some(matches!(value.as_str(), "true" | "yes" | "on" | "1"))
});

/// Returns whether `wall` is the time of a synchronised clock.
pub(super) fn confirms(wall: WallMillis) -> bool {
    let seconds = wall / 1_000;
    let answer = DECLARED
        .or_else(|| by_kernel(seconds))
        .or_else(|| by_timesyncd(seconds));
    answer.unwrap_or(false)
}

/// Time services tell the kernel that the clock is right. It forgets this when somebody sets the clock.
#[expect(unsafe_code, reason = "neither std nor rustix has adjtimex")]
fn by_kernel(seconds: u64) -> Option<bool> {
    if !*MAY_ASK_KERNEL {
        return None;
    }
    // SAFETY: `timex` consists of integers, for which zero is valid.
    let mut clock: libc::timex = unsafe { std::mem::zeroed() };
    // SAFETY: The pointer is valid during the call. With `modes` zero, the call changes nothing but `clock`.
    let state = unsafe { libc::adjtimex(&raw mut clock) };
    if state < 0 {
        return None;
    }
    // A preloaded library can give this process another time than the kernel has.
    let apart = u64::try_from(clock.time.tv_sec).ok()?.abs_diff(seconds);
    Some(state != libc::TIME_ERROR && apart <= READINGS_APART_SECS)
}

fn by_timesyncd(seconds: u64) -> Option<bool> {
    let touched = std::fs::metadata(TIMESYNCD_FILE).ok()?.modified().ok()?;
    let touched = touched.duration_since(SystemTime::UNIX_EPOCH).ok()?;
    Some(seconds.checked_sub(touched.as_secs())? <= TIMESYNCD_VALID_SECS)
}
