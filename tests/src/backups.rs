//! Takes complete backups of servers, and restores them.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::binary;
use crate::server::{Server, Site, give_credentials, without_settings};
use crate::tools::must_run;

/// The folder `backup` with a target of complete backups, and the file `key` with the master key.
#[derive(Clone, Debug)]
pub struct SavedStore {
    /// The target.
    pub target: PathBuf,
    /// The copy of the master key.
    pub key: PathBuf,
}

impl SavedStore {
    /// Names both in a folder.
    #[must_use]
    pub fn at(home: &Path) -> Self {
        Self {
            target: home.join("backup"),
            key: home.join("key"),
        }
    }

    /// Backs up the running `server` of `site` into the site's temporary folder.
    ///
    /// # Panics
    /// The backup fails.
    #[must_use]
    pub fn take(site: &Site, server: &Server<'_>) -> Self {
        let saved = Self::at(site.home());
        let first = site.directories.first().expect("the site has a directory");
        must_run(with_key_copy(
            backup(server, "create").arg(&saved.target),
            first,
        ));
        std::fs::copy(first.join("master-key"), &saved.key).expect("the key is copied");
        saved
    }

    /// Creates the directories of a server that gets the master key at its start.
    #[must_use]
    pub fn new_site(&self, directories: usize) -> Site {
        let mut site = Site::new(directories);
        site.credentials_given = false;
        site.add_arguments(&["--master-key-file", &self.key.to_string_lossy()]);
        site
    }

    /// Returns the command that restores the backup into the directories of `site`.
    #[must_use]
    pub fn restore(&self, site: &Site) -> Command {
        let mut command = Command::new(binary::cairn());
        without_settings(&mut command);
        command.args(["backup", "restore"]).arg(&self.target);
        command.args(&site.directories);
        command.arg("--master-key-file").arg(&self.key);
        command
    }
}

/// Returns a subcommand of `cairn backup` that calls a server.
#[must_use]
pub fn backup(server: &Server<'_>, subcommand: &str) -> Command {
    let mut command = Command::new(binary::cairn());
    give_credentials(&mut command);
    command.args(["backup", subcommand, "--endpoint", &server.endpoint]);
    command
}

/// Pipes the master key of a data directory into `--key-copy`, as a password manager would. The command can run only once.
///
/// # Panics
/// The directory has no master key.
pub fn with_key_copy<'c>(command: &'c mut Command, data_dir: &Path) -> &'c mut Command {
    let key = std::fs::read(data_dir.join("master-key")).expect("the directory has the key");
    let (reader, mut writer) = std::io::pipe().expect("a pipe is created");
    writer.write_all(&key).expect("the key fits into the pipe");
    command.args(["--key-copy", "-"]).stdin(reader)
}
