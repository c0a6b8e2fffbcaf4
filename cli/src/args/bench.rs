//! Arguments of `cairn bench`.

use cairn_model::typed;
use clap::{Parser, ValueEnum};

use super::setting::Setting;
use super::{ConnectArgs, parse};

/// The kinds of work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Work {
    /// Create new objects
    Put,
    /// Overwrite random existing objects
    Overwrite,
    /// Read whole objects
    Get,
    /// Read ranges of --range-size bytes at random offsets
    Range,
    /// Read object metadata
    Head,
    /// List pages of up to 1,000 keys
    List,
    /// Delete existing objects
    Delete,
    /// 45% GET, 30% HEAD, 15% PUT, 10% DELETE
    Mixed,
    /// 45% GET, 25% HEAD, 10% overwrite, 10% PUT, 10% DELETE, on a bounded set of keys
    Churn,
}

impl Work {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Overwrite => "overwrite",
            Self::Get => "get",
            Self::Range => "range",
            Self::Head => "head",
            Self::List => "list",
            Self::Delete => "delete",
            Self::Mixed => "mixed",
            Self::Churn => "churn",
        }
    }
}

const ENDPOINTS: &str = "URL of the store. Defaults to the address stored in --dir, or http://127.0.0.1:9000. With a comma-separated list, the clients are spread across the URLs";

/// Options of a benchmark.
#[derive(Clone, Debug, Parser)]
// A benchmark of another store must not get the credentials of the local server from `CAIRN_DIR`.
#[command(mut_arg("data_dir", |option| option.env(None)), mut_arg("endpoint", |option| option.help(ENDPOINTS)))]
pub(crate) struct BenchArgs {
    /// Workloads to run, in order
    #[arg(value_enum, required = true)]
    pub(crate) work: Vec<Work>,
    #[command(flatten)]
    pub(crate) store: ConnectArgs,
    /// Region used to sign requests. Defaults to the region of the profile, or us-east-1
    #[arg(long)]
    pub(crate) region: Option<String>,
    /// Bucket to use, created if it does not exist
    #[arg(long, default_value = "cairn-bench")]
    pub(crate) bucket: String,
    /// Object size, for example 4096, 4KiB or 64MiB
    #[arg(long, value_parser = parse_size, default_value = "4KiB")]
    pub(crate) size: u64,
    /// Vary object sizes from --size up to this size, with a log-uniform distribution
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    pub(crate) max_size: Option<u64>,
    /// Bytes per request in the range workload
    #[arg(long, value_name = "SIZE", value_parser = parse_size, default_value = "64KiB")]
    pub(crate) range_size: u64,
    /// Number of concurrent connections, each with one request in flight
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=4096))]
    pub(crate) clients: u16,
    /// Number of threads that generate the load. Defaults to the number of CPUs
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=4096))]
    pub(crate) threads: Option<u16>,
    /// Number of objects to create before measuring. Not used by the put workload
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    pub(crate) objects: u64,
    /// Scatter the keys over the whole bucket, instead of numbering them in a folder
    #[arg(long)]
    pub(crate) random_keys: bool,
    /// Duration of the measurement in seconds
    #[arg(long, default_value_t = 10, value_parser = |text: &str| parse::whole(text, 1, "seconds", 1..=86_400))]
    pub(crate) seconds: u64,
    /// Duration of the warm-up in seconds
    #[arg(long, default_value_t = 1, value_parser = |text: &str| parse::whole(text, 1, "seconds", 0..=3_600))]
    pub(crate) warm_up: u64,
    /// Send this many requests, without a warm-up, instead of measuring for a fixed time
    #[arg(long, conflicts_with_all = ["seconds", "warm_up"], value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) requests: Option<u64>,
    /// Report the results of each interval of this length instead of the whole measurement
    #[arg(long, value_name = "SECONDS", value_parser = |text: &str| parse::whole(text, 1, "seconds", 1..=86_400))]
    pub(crate) interval: Option<u64>,
    /// Sign the hash of every request body, as clients do over plain HTTP, instead of sending `UNSIGNED-PAYLOAD`
    #[arg(long)]
    pub(crate) signed: bool,
    /// Send request bodies in signed chunks of 64 KiB, as MinIO's warp does over plain HTTP
    #[arg(long, conflicts_with = "signed")]
    pub(crate) signed_chunks: bool,
    /// Process IDs of the server on this machine, for reporting CPU time and memory
    #[arg(
        long,
        value_name = "PID",
        value_delimiter = ',',
        env = "CAIRN_SERVER_PID",
        value_parser = Setting(clap::value_parser!(u32))
    )]
    pub(crate) server_pid: Vec<u32>,
    /// Keep the objects afterwards. A later run with the same object size and count reuses them
    #[arg(long)]
    pub(crate) keep: bool,
    /// Print one JSON object per workload instead of a table
    #[arg(long)]
    pub(crate) json: bool,
}

/// Parses the size of an object.
fn parse_size(text: &str) -> Result<u64, String> {
    match typed::size(text)? {
        bytes if bytes <= LARGEST => Ok(bytes),
        _ => Err("one PUT takes 5 GiB at most".to_owned()),
    }
}

/// Largest size of a PUT.
const LARGEST: u64 = 5 << 30;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_and_refused() {
        for (text, bytes) in [
            ("0", 0),
            ("4096", 4096),
            ("4 KiB", 4096),
            ("64MiB", 64 << 20),
            ("5GiB", 5 << 30),
        ] {
            assert_eq!(parse_size(text), Ok(bytes), "{text}");
        }
        for bad in [
            "",
            "KiB",
            "4 kilos",
            "-1",
            "6GiB",
            "99999999999999999999",
            "18446744073709551615GiB",
        ] {
            assert!(parse_size(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn work_is_named() {
        let parsed = BenchArgs::try_parse_from([
            "bench",
            "put",
            "get",
            "--size",
            "1MiB",
            "--server-pid",
            "1,2",
        ])
        .unwrap();
        assert_eq!(parsed.work, [Work::Put, Work::Get]);
        assert_eq!((parsed.size, parsed.server_pid), (1 << 20, vec![1, 2]));
        assert!(BenchArgs::try_parse_from(["bench"]).is_err());
        assert!(BenchArgs::try_parse_from(["bench", "post"]).is_err());
        assert!(BenchArgs::try_parse_from(["bench", "put", "--clients", "0"]).is_err());
        assert!(BenchArgs::try_parse_from(["bench", "put", "--requests=9"]).is_ok());
        assert!(
            BenchArgs::try_parse_from(["bench", "put", "--requests=9", "--seconds=1"]).is_err()
        );
    }
}
