//! The command lines and variables of containers that were written for MinIO.
//!
//! In the image, `minio` and `mc` are links to this program, because scripts and health checks call them.

use std::ffi::OsString;
use std::path::Path;

use cairn_model::typed;
use cairn_node::{buckets, text};

use crate::Fatal;
use crate::args::{Args, Command};

/// The image sets this switch. On other machines MinIO may run too, and its variables must not open ports of Cairn.
const SWITCH: &str = "CAIRN_MINIO_VARIABLES";
/// Variables of MinIO, and the options of a server for which they stand.
const OPTIONS: [(&str, &str); 4] = [
    ("MINIO_ADDRESS", "listen"),
    ("MINIO_CONSOLE_ADDRESS", "console"),
    ("MINIO_DEFAULT_BUCKETS", "buckets"),
    ("MINIO_DOMAIN", "domain"),
];

/// A command line in the words of Cairn.
#[derive(Debug)]
pub(crate) struct Invocation {
    /// The program and its arguments.
    pub(crate) words: Vec<OsString>,
    is_minio: bool,
}

impl Invocation {
    /// Translates `minio server`, also as the arguments of the image, and `mc ready local`.
    pub(crate) fn new(mut words: Vec<OsString>) -> Result<Self, Fatal> {
        if words.get(1).is_some_and(|word| word == "minio") {
            words.remove(0);
        }
        let program = words.first().and_then(|word| Path::new(word).file_name());
        let program = program.unwrap_or_default();
        let is_minio = program == "minio";
        if program == "mc" {
            if !words.iter().skip(1).eq(["ready", "local"]) {
                let why = "this is Cairn, which answers only the health check `mc ready local`. Run other commands with the image of mc, or name buckets in CAIRN_BUCKETS";
                return Err(Fatal::new("mc", why));
            }
            words = ["cairn", "health", "--writes"].map(OsString::from).into();
        }
        Ok(Self { words, is_minio })
    }

    /// Adds the buckets of a script such as `mkdir -p /data/photos && minio server /data`.
    pub(crate) fn complete(&self, args: &mut Args) {
        if self.is_minio
            && let Command::Server(server) = &mut args.command
        {
            for dir in &server.dirs {
                server.new_store.add_buckets(buckets::take_folders(dir));
            }
        }
    }
}

fn reads_variables() -> Result<bool, Fatal> {
    let value = text::variable(SWITCH)?.unwrap_or_default();
    typed::switch(&value).map_err(|why| Fatal::new(SWITCH, why))
}

/// Lets the variables of MinIO that are set take the place of those of Cairn, for which the image has defaults.
pub(crate) fn with_variables(command: clap::Command) -> Result<clap::Command, Fatal> {
    if !reads_variables()? {
        return Ok(command);
    }
    let replace = |option: clap::Arg| {
        let found = OPTIONS.into_iter().find(|(name, long)| {
            option.get_long() == Some(*long) && !matches!(text::variable(name), Ok(None))
        });
        match found {
            Some((name, "domain")) => option.env(name).value_delimiter(','),
            Some((name, _)) => option.env(name),
            None => option,
        }
    };
    Ok(command.mut_subcommands(|one| {
        if one.get_name() == "server" {
            one.mut_args(replace)
        } else {
            one
        }
    }))
}

/// Logs the variables of MinIO that a server does not read. The start itself reports on those with the keys of root.
pub(crate) fn warn_of_unread() {
    const KEYS: [&str; 4] = ["ROOT_USER", "ROOT_PASSWORD", "ACCESS_KEY", "SECRET_KEY"];
    let is_image = matches!(reads_variables(), Ok(true));
    for (name, value) in std::env::vars_os() {
        let name = name.to_string_lossy();
        let Some(rest) = name.strip_prefix("MINIO_") else {
            continue;
        };
        if value.is_empty()
            || KEYS.contains(&rest.trim_end_matches("_FILE"))
            || crate::variables::is_service_link(&name)
        {
            continue;
        }
        match OPTIONS.iter().find(|(known, _)| *known == name) {
            Some((_, long)) if !is_image => {
                tracing::warn!("{name} has no effect without {SWITCH}=on: the option is --{long}")
            }
            None if is_image => {
                tracing::warn!("{name} has no effect: `cairn server --help` lists the settings")
            }
            _ => {}
        }
    }
}
