//! The options with which a command finds its store and its credentials.

use std::path::PathBuf;
use std::sync::OnceLock;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Parser};

use super::parse;
use super::setting::{self, Setting};

static INHERITED: OnceLock<InheritedOptions> = OnceLock::new();

/// Which options of this process have their values from variables, which the user may have forgotten about.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct InheritedOptions {
    pub(crate) endpoint: bool,
    pub(crate) dir: bool,
}

impl InheritedOptions {
    /// Remembers the sources of the options, which the parsed arguments no longer show.
    pub(crate) fn remember(mut matches: &ArgMatches) {
        while let Some((_, inner)) = matches.subcommand() {
            matches = inner;
        }
        let is_inherited = |id: &str| {
            matches.ids().any(|known| known == id)
                && matches.value_source(id) == Some(ValueSource::EnvVariable)
        };
        INHERITED.get_or_init(|| Self {
            endpoint: is_inherited("endpoint"),
            dir: is_inherited("data_dir"),
        });
    }

    pub(crate) fn of_process() -> Self {
        INHERITED.get().copied().unwrap_or_default()
    }
}

#[derive(Clone, Debug, Default, Parser)]
pub(crate) struct ConnectArgs {
    /// URL of the store. Defaults to the address stored in --dir, or http://127.0.0.1:9000
    #[arg(long, alias = "endpoint-url", global = true, value_name = "URL", env = "CAIRN_ENDPOINT", hide_env_values = true, value_parser = setting::word())]
    pub(crate) endpoint: Option<String>,
    /// CA certificates for HTTPS (PEM). Defaults to the self-signed certificate in --dir, or the system's trusted
    /// certificates
    #[arg(long, alias = "ca-bundle", global = true, value_name = "FILE", env = "CAIRN_CACERT", value_parser = setting::path())]
    pub(crate) cacert: Option<PathBuf>,
    /// Server data directory from which the address and root credentials are read. By default, the credentials come
    /// from `CAIRN_ROOT_ACCESS_KEY` and `CAIRN_ROOT_SECRET_KEY` (or their `_FILE` variants), or from
    /// `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`. `AWS_ACCESS_KEY_ID` and `AWS_PROFILE` take precedence over the
    /// variable, but not over the option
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
    /// With --as-of, read what is left if versions from that time may have expired or been deleted
    #[arg(long, requires = "as_of")]
    pub(crate) allow_incomplete: bool,
    #[command(flatten)]
    pub(crate) store: ConnectArgs,
    /// Retry a request if its connection is idle for this long
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = Setting(parse::duration))]
    pub(crate) timeout: u64,
    /// Keep retrying a failed request for this long
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = Setting(parse::duration))]
    pub(crate) retry_for: u64,
}
