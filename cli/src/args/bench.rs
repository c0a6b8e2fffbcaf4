//! Arguments of `cairn bench`.

use std::path::PathBuf;

use cairn_model::typed;
use clap::{Parser, ValueEnum};

use super::setting::{self, Setting};

/// The kinds of work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Work {
    /// Create new objects
    Put,
    /// Replace existing objects at random
    Overwrite,
    /// Read whole objects
    Get,
    /// Read ranges of --range-size bytes at random offsets
    Range,
    /// Read the metadata of objects
    Head,
    /// List pages of up to 1,000 keys
    List,
    /// Delete existing objects
    Delete,
    /// 45 % GET, 30 % HEAD, 15 % PUT, 10 % DELETE
    Mixed,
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
        }
    }
}

/// Put load on an S3 endpoint and measure it from outside
#[derive(Clone, Debug, Parser)]
pub(crate) struct BenchArgs {
    /// Kinds of work, which run one after another
    #[arg(value_enum, required = true)]
    pub(crate) work: Vec<Work>,
    /// Address of the store, http://HOST:PORT or https://HOST:PORT. By default the address in --dir, or
    /// http://127.0.0.1:9000. The clients are spread over several addresses, which commas separate
    #[arg(long, value_name = "URL", env = "CAIRN_ENDPOINT", value_parser = setting::word())]
    pub(crate) endpoint: Option<String>,
    /// Trusted certificates for https (PEM). By default the self-signed one in --dir, or those that the system trusts
    #[arg(long, value_name = "FILE", env = "CAIRN_CACERT", value_parser = setting::path())]
    pub(crate) cacert: Option<PathBuf>,
    /// Region in the signature of the requests
    #[arg(long, default_value = "us-east-1")]
    pub(crate) region: String,
    /// Data directory of the server, which has the root credentials. By default they come from `CAIRN_ROOT_ACCESS_KEY`
    /// and `CAIRN_ROOT_SECRET_KEY` (or `_FILE`)
    #[arg(long)]
    pub(crate) dir: Option<PathBuf>,
    /// Bucket for the objects. It is created if it does not exist
    #[arg(long, default_value = "cairn-bench")]
    pub(crate) bucket: String,
    /// Size of an object, for example 4096, 4KiB or 64MiB
    #[arg(long, value_parser = parse_size, default_value = "4KiB")]
    pub(crate) size: u64,
    /// Give the objects sizes from --size up to this one, with equally many between each size and its double
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    pub(crate) max_size: Option<u64>,
    /// Length of the ranges that the work range reads
    #[arg(long, value_name = "SIZE", value_parser = parse_size, default_value = "64KiB")]
    pub(crate) range_size: u64,
    /// Number of connections, each with one request at a time
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=4096))]
    pub(crate) clients: u16,
    /// Number of objects that exist before the measurement, except for put
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    pub(crate) objects: u64,
    /// Seconds of the measurement
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(crate) seconds: u64,
    /// Seconds of warm-up before the measurement
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(0..=3_600))]
    pub(crate) warm_up: u64,
    /// Sign the hash of every body, as clients do over HTTP. By default it is `UNSIGNED-PAYLOAD`
    #[arg(long)]
    pub(crate) signed: bool,
    /// Ids of the server's processes on this machine, to show their processor time and memory
    #[arg(
        long,
        value_name = "PID",
        value_delimiter = ',',
        env = "CAIRN_SERVER_PID",
        value_parser = Setting(clap::value_parser!(u32))
    )]
    pub(crate) server_pid: Vec<u32>,
    /// Keep the objects. A later run with the same size and number uses them again
    #[arg(long)]
    pub(crate) keep: bool,
    /// Print one JSON object for each kind of work instead of a table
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
    }
}
