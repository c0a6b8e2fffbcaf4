//! Writes sizes, rates and durations for operators, in forms that options accept again.

/// Writes a size, such as `512 B` or `1.5 GiB`.
#[must_use]
pub fn size(bytes: u64) -> String {
    scaled(bytes, 1_024, ["KiB", "MiB", "GiB", "TiB", "PiB"])
}

/// Writes bytes per second with decimal units, as rates are usually given: `200 MB/s`.
#[must_use]
pub fn rate(bytes_per_second: u64) -> String {
    let amount = scaled(bytes_per_second, 1_000, ["kB", "MB", "GB", "TB", "PB"]);
    format!("{amount}/s")
}

/// Writes a duration with its two largest units, such as `45s`, `1h30m` or `2d`.
#[must_use]
pub fn duration(seconds: u64) -> String {
    let (large, large_name, small, small_name) = match seconds {
        0..60 => return format!("{seconds}s"),
        60..3_600 => (60, "m", 1, "s"),
        3_600..86_400 => (3_600, "h", 60, "m"),
        _ => (86_400, "d", 3_600, "h"),
    };
    let rounded = seconds.saturating_add(small / 2);
    match rounded % large / small {
        0 => format!("{}{large_name}", rounded / large),
        rest => format!("{}{large_name}{rest}{small_name}", rounded / large),
    }
}

fn scaled(amount: u64, step: u128, names: [&str; 5]) -> String {
    let mut text = format!("{amount} B");
    let mut unit = step;
    for name in names {
        if u128::from(amount) < unit {
            break;
        }
        let tenths = (u128::from(amount) * 10 + unit / 2) / unit;
        text = match tenths % 10 {
            0 => format!("{} {name}", tenths / 10),
            tenth => format!("{}.{tenth} {name}", tenths / 10),
        };
        unit *= step;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_binary_and_rates_are_decimal() {
        assert_eq!([0, 1_023, 3 << 29].map(size), ["0 B", "1023 B", "1.5 GiB"]);
        assert_eq!(size(u64::MAX), "16384 PiB");
        assert_eq!([200_000_000, 1_250].map(rate), ["200 MB/s", "1.3 kB/s"]);
    }

    #[test]
    fn a_duration_is_rounded_to_its_two_largest_units() {
        let written = [0, 59, 61, 5_400, 43_199, 90_000].map(duration);
        assert_eq!(written, ["0s", "59s", "1m1s", "1h30m", "12h", "1d1h"]);
    }
}
