//! The options with which a command finds its store and its credentials.

use std::path::PathBuf;

use clap::{Args, Parser};

use super::parse;
use super::setting::{self, Setting};

#[derive(Clone, Debug, Default, Parser)]
pub(crate) struct ConnectArgs {
    /// URL of the store. Defaults to the address stored in --dir, or http://127.0.0.1:9000
    #[arg(long, alias = "endpoint-url", global = true, value_name = "URL", env = "CAIRN_ENDPOINT", value_parser = setting::word())]
    pub(crate) endpoint: Option<String>,
    /// CA certificates for HTTPS (PEM). Defaults to the self-signed certificate in --dir, or the system's trusted
    /// certificates
    #[arg(long, alias = "ca-bundle", global = true, value_name = "FILE", env = "CAIRN_CACERT", value_parser = setting::path())]
    pub(crate) cacert: Option<PathBuf>,
    /// Server data directory from which the address and root credentials are read. By default, the credentials come
    /// from `CAIRN_ROOT_ACCESS_KEY` and `CAIRN_ROOT_SECRET_KEY` (or their `_FILE` variants), or from
    /// `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`
    #[arg(
        id = "data_dir",
        long = "dir",
        global = true,
        value_name = "DIR",
        env = "CAIRN_DIR",
        value_parser = setting::path()
    )]
    pub(crate) dir: Option<PathBuf>,
    /// aws-cli profile to take the credentials, endpoint and CA certificates from
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) profile: Option<String>,
}

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct AccessArgs {
    /// Read the bucket as it was at this time, for example 2026-03-01T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = parse::time_or_any_number)]
    pub(crate) as_of: Option<String>,
    #[command(flatten)]
    pub(crate) store: ConnectArgs,
    /// Retry a request if its connection is idle for this long
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = Setting(parse::duration))]
    pub(crate) timeout: u64,
    /// Keep retrying a failed request for this long
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = Setting(parse::duration))]
    pub(crate) retry_for: u64,
}
