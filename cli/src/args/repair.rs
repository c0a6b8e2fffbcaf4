//! Arguments of `cairn admin repair`, `cairn admin lost` and `cairn admin node maintenance`.

use cairn_model::typed;
use clap::Parser;

const HOUR: u64 = 3_600;

#[derive(Debug, Parser)]
pub(crate) struct RepairArgs {
    /// Limit repair, rebalancing, re-encoding, class transitions and compression to this many bytes per second, for
    /// example 200MB, or `unlimited`. Replaces any deadline
    #[arg(long, value_name = "SIZE", value_parser = rate)]
    pub(crate) rate: Option<String>,
    /// Pace the work to finish within this time, for example 12h, or `none`. Replaces any rate limit. Data with no
    /// redundancy left is not throttled
    #[arg(long, value_name = "TIME", value_parser = deadline)]
    pub(crate) deadline: Option<String>,
    /// How long a disk can be offline before its shards are rebuilt on other disks: a duration such as 30m, `never`, or
    /// `default` (1h)
    #[arg(long, value_name = "TIME", value_parser = wait)]
    pub(crate) begin_after: Option<String>,
}

#[derive(Debug, Parser)]
pub(crate) struct LostArgs {
    /// Resume an interrupted search at the position that it printed
    #[arg(long, value_name = "POSITION")]
    pub(crate) after: Option<String>,
}

#[derive(Debug, Parser)]
pub(crate) struct MaintenanceArgs {
    /// Node ID, or the name that `cairn status` shows
    pub(crate) id: String,
    /// Duration of the maintenance window, starting now. At most 366d
    #[arg(long = "for", value_name = "TIME", default_value = "4h", value_parser = seconds)]
    pub(crate) seconds: u64,
    /// End maintenance mode
    #[arg(long, conflicts_with = "seconds")]
    pub(crate) end: bool,
}

/// Parses a duration. A number alone counts hours.
fn seconds(text: &str) -> Result<u64, String> {
    super::parse::duration_in(text, HOUR)
}

fn rate(text: &str) -> Result<String, String> {
    let text = typed::trim(text);
    let size = text.strip_suffix("/s").unwrap_or(text);
    word_or(size, &["unlimited"], typed::size)
}

fn deadline(text: &str) -> Result<String, String> {
    word_or(text, &["none"], seconds)
}

fn wait(text: &str) -> Result<String, String> {
    word_or(text, &["never", "default"], seconds)
}

/// Parses one of `words` or an amount. Returns it as the JSON API takes it: an amount is in bytes or seconds.
fn word_or(
    text: &str,
    words: &[&str],
    amount: fn(&str) -> Result<u64, String>,
) -> Result<String, String> {
    let word = typed::trim(text).to_ascii_lowercase();
    if words.contains(&word.as_str()) {
        return Ok(word);
    }
    let amount = amount(text).map_err(|why| format!("{why}; or write {}", words.join(" or ")))?;
    Ok(amount.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_an_amount_or_a_word() {
        assert_eq!(rate("200MB").unwrap(), "200000000");
        assert_eq!(rate("1 MiB/s").unwrap(), "1048576");
        assert_eq!(rate("Unlimited").unwrap(), "unlimited");
        assert_eq!(deadline("12").unwrap(), deadline("12h").unwrap());
        assert_eq!(wait("30m").unwrap(), "1800");
        assert!(deadline("never").unwrap_err().ends_with("or write none"));
        assert!(wait("off").unwrap_err().ends_with("never or default"));
    }

    #[test]
    fn a_maintenance_lasts_four_hours_or_is_ended() {
        let parse =
            |words: &[&str]| MaintenanceArgs::try_parse_from([&["x", "5e"], words].concat());
        assert_eq!(parse(&[]).unwrap().seconds, 4 * HOUR);
        assert_eq!(parse(&["--for", "20m"]).unwrap().seconds, 1_200);
        assert!(parse(&["--end"]).unwrap().end);
        assert!(parse(&["--end", "--for", "1h"]).is_err());
    }
}
