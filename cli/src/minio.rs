//! The command lines and variables of containers that were written for MinIO.
//!
//! In the image, `minio` and `mc` are links to this program, because scripts and health checks call them.

mod ldap;
mod openid;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use cairn_declarations::buckets;
use cairn_dirs::credentials::Credentials;
use cairn_gateway::BaseUrl;
use cairn_host::text;
use cairn_model::typed;
use cairn_node::minio_settings;
use cairn_node::settings::ServeSettings;

use crate::args::ldap::LdapArgs;
use crate::args::{Args, Command, ServerArgs};
use crate::{Fatal, directories, help};

/// The image sets this switch. On other machines MinIO may run too, and its variables must not open ports of Cairn.
const SWITCH: &str = "CAIRN_MINIO_VARIABLES";
/// Lets MinIO's variables for identity providers count. They admit people, so the image does not set this switch.
const IDENTITY_SWITCH: &str = "CAIRN_MINIO_IDENTITY";
/// The variables that this switch enables.
const IDENTITY_VARIABLES: &[&[&str]] = &[&openid::VARIABLES, &ldap::VARIABLES];
/// Variables of MinIO, and the options of a server for which they stand.
const OPTIONS: [(&str, &str); 4] = [
    ("MINIO_ADDRESS", "listen"),
    ("MINIO_CONSOLE_ADDRESS", "console"),
    ("MINIO_DEFAULT_BUCKETS", "buckets"),
    ("MINIO_DOMAIN", "domain"),
];

/// The variable with the public URL of the console.
const BROWSER_URL: &str = "MINIO_BROWSER_REDIRECT_URL";
/// The variable that stands for `--encrypt`. Its value `off` is MinIO's default, and switches nothing off.
const AUTO_ENCRYPTION: &str = "MINIO_KMS_AUTO_ENCRYPTION";
/// The variable with the data directories.
const VOLUMES: &str = "MINIO_VOLUMES";
/// The directories that one pattern may stand for.
const PATTERN_DIRS_MAX: u32 = 256;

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
        if is_minio || reads_variables()? {
            respell_server(&mut words);
        }
        Ok(Self { words, is_minio })
    }

    /// Adds what MinIO finds outside of its command line.
    pub(crate) fn complete(&self, args: &mut Args) -> Result<(), Fatal> {
        let Command::Server(server) = &mut args.command else {
            return Ok(());
        };
        if reads_variables()? {
            if server.dirs.is_empty() {
                let volumes = text::setting(VOLUMES)?.unwrap_or_default();
                server.dirs = volumes.split_whitespace().map(PathBuf::from).collect();
            }
            server.dirs = server.dirs.iter().flat_map(|dir| expanded(dir)).collect();
            if server.certs_dir.is_none()
                && server.serve.tls_cert.is_none()
                && !server.serve.tls_self_signed
            {
                server.certs_dir = usual_certificates();
            }
        }
        if self.is_minio {
            // Scripts create buckets with `mkdir -p /data/photos && minio server /data`.
            for dir in &server.dirs {
                server.new_store.add_buckets(buckets::take_folders(dir));
            }
        }
        Ok(())
    }
}

/// MinIO also takes options with one hyphen, and switches before the word `server`.
fn respell_server(words: &mut [OsString]) {
    let Some((_, words)) = words.split_first_mut() else {
        return;
    };
    let is_switch = |word: &&OsString| *word == "--quiet" || *word == "--json";
    let switches = words.iter().take_while(is_switch).count();
    if words.get(switches).is_none_or(|word| word != "server") {
        return;
    }
    words.swap(0, switches);
    for word in words {
        let text = word.to_str().unwrap_or_default();
        if let Some("-address" | "-console-address" | "-certs-dir") = text.split('=').next() {
            *word = format!("-{text}").into();
        }
    }
}

/// The directories of a pattern. A store that has such a name keeps it.
fn expanded(dir: &Path) -> Vec<PathBuf> {
    let pattern = dir.to_str().filter(|_| !directories::holds_files(dir));
    match pattern.and_then(|name| directories::expand(name, PATTERN_DIRS_MAX)) {
        Some(names) => names.into_iter().map(PathBuf::from).collect(),
        None => vec![dir.to_owned()],
    }
}

/// The directory from which MinIO serves HTTPS without an option, if it has a certificate.
fn usual_certificates() -> Option<PathBuf> {
    let dir = Path::new(&std::env::var_os("HOME")?).join(".minio/certs");
    dir.join("public.crt").exists().then_some(dir)
}

fn is_on(switch: &str) -> Result<bool, Fatal> {
    let value = text::variable(switch)?.unwrap_or_default();
    typed::switch(&value).map_err(|why| Fatal::new(switch, why))
}

fn reads_variables() -> Result<bool, Fatal> {
    is_on(SWITCH)
}

fn reads_identity() -> Result<bool, Fatal> {
    is_on(IDENTITY_SWITCH)
}

/// Whether MinIO's settings for access and protection are meant for this server.
pub(crate) fn is_replaced_by(server: &ServerArgs) -> bool {
    server.from_minio
        || matches!(reads_variables(), Ok(true))
        || server.dirs.iter().all(|dir| Credentials::follow_minio(dir))
}

/// Returns what the operator can do, if a process that replaces no MinIO ignores a protective variable of MinIO.
pub(crate) fn remedy_if_ignored(
    command: &Command,
    name: &str,
    value: &str,
) -> Option<&'static str> {
    let is_read = matches!(command, Command::Server(server) if is_replaced_by(server));
    // The variables may belong to a MinIO on the same machine, so only the clearest wish counts.
    (!is_read && name == AUTO_ENCRYPTION && typed::switch(value) == Ok(true))
        .then_some("Replace the variable with CAIRN_ENCRYPT=true")
}

/// Adds the LDAP directory, and the identity providers and the console's URL in the variables of MinIO, to the settings of a
/// server or a gateway.
pub(crate) fn add_identity(serve: &mut ServeSettings, mut ldap: LdapArgs) -> Result<(), Fatal> {
    if reads_identity()? {
        openid::apply(serve, &text::setting)?;
        ldap::fill(&mut ldap, &text::setting)?;
    }
    if serve.console.url.is_none()
        && reads_variables()?
        && let Some(url) = text::setting(BROWSER_URL)?
    {
        // S3 works without the console, so a value that only MinIO accepts does not stop the start.
        match BaseUrl::parse_console(&url) {
            Ok(url) => serve.console.url = Some(url),
            Err(why) => tracing::warn!("{BROWSER_URL} has no effect: the console needs {why}"),
        }
    }
    serve.gateway.ldap = ldap.settings()?;
    Ok(())
}

/// Lets the variables of MinIO that are set take the place of those of Cairn, for which the image has defaults.
pub(crate) fn with_variables(command: clap::Command) -> Result<clap::Command, Fatal> {
    if !reads_variables()? {
        return Ok(command);
    }
    let has_volumes = text::variable(VOLUMES)?.is_some();
    let replace = |option: clap::Arg| {
        if option.get_id() == "dirs" {
            return option.required(!has_volumes);
        }
        let found = OPTIONS.into_iter().find(|(name, long)| {
            option.get_long() == Some(*long) && !matches!(text::variable(name), Ok(None))
        });
        match found {
            Some((name, "domain")) => option.env(name).value_delimiter(','),
            Some((name, _)) => option.env(name),
            None => option,
        }
    };
    Ok(help::with_servers(command, &|server| {
        server.mut_args(replace)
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
            || name == VOLUMES
            || name == BROWSER_URL
            || KEYS.contains(&rest.trim_end_matches("_FILE"))
            || crate::service_links::is_service_link(&name)
        {
            continue;
        }
        let has_identity = matches!(reads_identity(), Ok(true));
        if IDENTITY_VARIABLES.concat().contains(&name.as_ref()) {
            if is_image && !has_identity {
                tracing::warn!("{name} has no effect without {IDENTITY_SWITCH}=on");
            }
            continue;
        }
        match OPTIONS.iter().find(|(known, _)| *known == name) {
            Some((_, long)) if !is_image => {
                tracing::warn!("{name} has no effect without {SWITCH}=on: the option is --{long}")
            }
            None if is_image && minio_settings::is_examined(&name) => {}
            None if is_image || has_identity && rest.starts_with("IDENTITY_") => {
                tracing::warn!("{name} has no effect: `cairn server --help` lists the settings")
            }
            _ => {}
        }
    }
}
