//! The options of `cairn dev server`.

use std::path::PathBuf;
use std::time::Duration;

use cairn_dirs::fast_dirs::FastDirSettings;
use cairn_node::settings::{ConsoleAddress, MachineSettings, ServerSettings};
use clap::Parser;

use super::{NewStoreArgs, ServeArgs};
use crate::{notices, version};

#[derive(Debug, Parser)]
pub(crate) struct DevServerArgs {
    /// Directory that keeps the data between runs. Defaults to a temporary directory, which is removed on exit
    dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) serve: ServeArgs,
    #[command(flatten)]
    new_store: NewStoreArgs,
    /// Bootstrap file (TOML) with users, buckets and settings
    #[arg(long, value_name = "FILE")]
    bootstrap: Option<PathBuf>,
    /// Accept every access key and secret as root, like moto. Stored keys, and temporary keys with their token, are still checked
    #[arg(long)]
    accept_any_key: bool,
}

impl DevServerArgs {
    pub(crate) fn settings(self) -> ServerSettings {
        let mut serve = self.serve.settings(ConsoleAddress::Default);
        serve.gateway.transient_keys.accepts_any = self.accept_any_key;
        ServerSettings {
            dirs: Vec::from_iter(self.dir),
            // The disks of laptops and CI runners are often nearly full.
            keep_free: 0,
            scrub_period: Duration::from_secs(365 * 86_400),
            memory: None,
            serve,
            bootstrap: self.bootstrap,
            buckets: self.new_store.buckets(),
            forbids_new_store: self.new_store.is_forbidden,
            coding: None,
            domain: None,
            fast_dirs: FastDirSettings::default(),
            machine: MachineSettings::default(),
            master_key_file: None,
            build: version::build_name(),
            notify: notices::show_development,
        }
    }
}
