//! Finds environment variables that look like settings and have no effect.
//!
//! Most cause a warning. A variable that should protect data stops the start that would create a store. An existing
//! store must still start, so its status reports the variable.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::path::PathBuf;

use cairn_dirs::dir_probe;
use cairn_dirs::identity::{new_store, node_dir};
use cairn_dirs::world::IGNORED_VARIABLES;
use cairn_host::{Fatal, text};
use cairn_world::{Fault, FaultKind, FaultSource as _};
use clap::CommandFactory as _;

use crate::args::{Args, Command};
use crate::minio;
use crate::service_links::is_service_link;

/// The variables that no option has: those of the log and the clock, and secrets, which other users would see on a command line.
const WITHOUT_OPTION: [&str; 25] = [
    "CAIRN_CONSOLE_OIDC_SECRET",
    "CAIRN_CLOCK_SYNCHRONISED",
    "CAIRN_DEV_RESTARTED",
    "CAIRN_LDAP_BIND_PASSWORD",
    "CAIRN_LOG",
    "CAIRN_LOG_FORMAT",
    "CAIRN_MASTER_KEY",
    "CAIRN_METRICS_TOKEN",
    "CAIRN_MINIO_IDENTITY",
    "CAIRN_MINIO_POLICY_PREFIX",
    "CAIRN_MINIO_VARIABLES",
    "CAIRN_NOTIFY_CREDENTIALS",
    "CAIRN_OUTPUT",
    "CAIRN_PARENT_PID",
    "CAIRN_ROOT_ACCESS_KEY",
    "CAIRN_ROOT_ACCESS_KEY_FILE",
    "CAIRN_ROOT_SECRET_KEY",
    "CAIRN_ROOT_SECRET_KEY_FILE",
    "CAIRN_SOURCE_ACCESS_KEY",
    "CAIRN_SOURCE_SECRET_KEY",
    "CAIRN_SOURCE_SESSION_TOKEN",
    "CAIRN_TARGET_ACCESS_KEY",
    "CAIRN_TARGET_SECRET_KEY",
    "CAIRN_TARGET_SESSION_TOKEN",
    "CAIRN_VAULT_CREDENTIALS",
];

/// Variables of `docker/compose.yaml`, of the build and of the project's own tests.
const OF_OTHERS: &[&str] = &[
    "CAIRN_ACCEPT",
    "CAIRN_BIN",
    "CAIRN_CLIENTS",
    "CAIRN_COMMIT",
    "CAIRN_CONFORMANCE",
    "CAIRN_CONSOLE_PORT",
    "CAIRN_CROSS_RUSTC",
    "CAIRN_FOREIGN_BIN",
    "CAIRN_FOREIGN_RUNNER",
    "CAIRN_IMAGE",
    "CAIRN_INSTALL_PACKAGES",
    "CAIRN_LONG",
    "CAIRN_NOFILE",
    "CAIRN_RECORD_RELEASE",
    "CAIRN_RELEASED",
    "CAIRN_RELEASE_ARCHIVE",
    "CAIRN_SEED",
    "CAIRN_SEEDS",
    "CAIRN_STORE_KILL_DIR",
];

/// Names made after the settings of MinIO, with their counterparts.
const OF_MINIO: [(&str, &str); 2] = [
    ("CAIRN_ROOT_USER", "CAIRN_ROOT_ACCESS_KEY"),
    ("CAIRN_ROOT_PASSWORD", "CAIRN_ROOT_SECRET_KEY"),
];

/// Parts of the names of settings that protect data or restrict access. Other unknown names may belong to the operator's
/// own scripts, such as `CAIRN_VERSION` in a Compose file.
const PROTECTIVE: [&str; 21] = [
    "_AUDIT",
    "_CLUSTER_SECRET",
    "_CODING",
    "_ENCRYPT",
    "_KMS",
    "_LDAP",
    "_LISTEN",
    "_MASTER_KEY",
    "_METADATA_COPIES",
    "_METRICS_TOKEN",
    "_NO_NEW_STORE",
    "_NO_SIGNATURE",
    "_OUTBOUND_PROXY",
    "_ROOT_ACCESS",
    "_ROOT_PASSWORD",
    "_ROOT_SECRET",
    "_ROOT_USER",
    "_SSE",
    "_SSL",
    "_TLS",
    "_VAULT",
];

/// Makes the status report each protective variable that this process ignores.
pub(crate) fn report_ignored(command: &Command) {
    let known: LazyCell<_> = LazyCell::new(known);
    let mut faults = Vec::new();
    for (name, value) in std::env::vars_os() {
        let (name, value) = (name.to_string_lossy(), value.to_string_lossy());
        let remedy = if text::is_blank(&value) {
            None
        } else if name.starts_with("CAIRN_") {
            remedy_if_ignored(&name, &known).or_else(|| remedy_for_spelling(&name, &known))
        } else {
            let of_minio = minio::remedy_if_ignored(command, &name, &value).map(str::to_owned);
            of_minio.or_else(|| remedy_for_spelling(&name, &known))
        };
        faults.extend(remedy.map(|remedy| {
            Fault {
                kind: FaultKind::Variable,
                part: name.into_owned(),
                problem:
                    "the variable has no effect, so the store lacks the protection that it asks for"
                        .to_owned(),
                remedy,
            }
        }));
    }
    IGNORED_VARIABLES.set(faults);
}

/// Refuses to create a store in `dirs` while a protective variable is ignored. [`report_ignored`] must come first.
pub(crate) fn refuse_ignored_at_first_start(dirs: &[PathBuf]) -> Result<(), Fatal> {
    let Some(fault) = IGNORED_VARIABLES.faults().into_iter().next() else {
        return Ok(());
    };
    if !have_no_store(dirs) {
        return Ok(());
    }
    let why = format!(
        "the variable has no effect, so the new store would lack the protection that it asks for. {}",
        fault.remedy
    );
    Err(Fatal::new(fault.part, why))
}

/// Whether a start on `dirs` would create a store.
pub(crate) fn have_no_store(dirs: &[PathBuf]) -> bool {
    dirs.iter().cloned().all(|dir| {
        let probe = move || {
            new_store::lacks_identity(&new_store::store_dir(&dir)) && !node_dir::is_node_dir(&dir)
        };
        dir_probe::unless_hung(probe) == Some(true)
    })
}

fn is_protective(name: &str) -> bool {
    PROTECTIVE.iter().any(|part| name.contains(part))
}

/// Returns what the operator can do, if `name` is a protective setting in lower case, or with a typo in its prefix.
fn remedy_for_spelling(name: &str, known: &LazyCell<BTreeSet<String>>) -> Option<String> {
    let upper = name.to_ascii_uppercase();
    let (prefix, rest) = upper.split_once('_')?;
    let meant = format!("CAIRN_{rest}");
    let is_meant = strsim::damerau_levenshtein(prefix, "CAIRN") <= 1
        && meant != name
        && is_protective(&meant)
        && known.contains(&meant);
    is_meant.then(|| renaming_to(&meant))
}

fn renaming_to(meant: &str) -> String {
    let caution = if meant.contains("MASTER_KEY") {
        ". An existing store keeps its master key, so the variable must then have a copy of that key"
    } else {
        ""
    };
    format!("Rename the variable to {meant}{caution}")
}

/// Returns what the operator can do, if `name` is a mistake for a protective setting.
fn remedy_if_ignored(name: &str, known: &BTreeSet<String>) -> Option<String> {
    let meant = mistake(name, known)?;
    // Three edits are enough for a hint, but also turn unrelated words into each other, such as FILTER and LISTEN.
    let is_typo =
        |meant: &str| is_protective(meant) && strsim::damerau_levenshtein(name, meant) <= 2;
    if !is_protective(name) && !meant.is_some_and(is_typo) {
        return None;
    }
    // The nearest name of an unrelated setting is no remedy.
    Some(match meant.filter(|meant| is_protective(meant)) {
        Some(meant) => renaming_to(meant),
        None => {
            "Remove the variable, and look up the setting with `cairn server --help`".to_owned()
        }
    })
}

/// Logs a warning for each variable that is probably a mistake.
pub(crate) fn warn_of_unknown() {
    let set: Vec<String> = std::env::vars_os()
        .filter_map(|(name, _)| name.into_string().ok())
        .filter(|name| name.starts_with("CAIRN_"))
        .collect();
    if set.is_empty() {
        return;
    }
    let known = known();
    for name in &set {
        let value = std::env::var(name).unwrap_or_default();
        if text::before_comment(&value).is_some() {
            tracing::warn!(
                "{name} seems to end with a comment. In a path, a name or a secret it is a part of the value: put comments on lines of their own"
            );
        }
        match mistake(name, &known) {
            Some(Some(meant)) => tracing::warn!("{name} has no effect: the variable is {meant}"),
            Some(None) => tracing::warn!("{name} has no effect: there is no such variable"),
            None => {}
        }
    }
}

/// Returns the names of all variables that Cairn reads.
pub(crate) fn known() -> BTreeSet<String> {
    let mut known: BTreeSet<String> = WITHOUT_OPTION.map(str::to_owned).into();
    let mut commands = vec![Args::command()];
    while let Some(command) = commands.pop() {
        let variables = command.get_arguments().filter_map(clap::Arg::get_env);
        known.extend(variables.map(|name| name.to_string_lossy().into_owned()));
        commands.extend(command.get_subcommands().cloned());
    }
    known
}

/// Returns `None` for a variable that is no mistake. Otherwise returns the name that was probably meant, if there is
/// one.
fn mistake<'n>(name: &str, known: &'n BTreeSet<String>) -> Option<Option<&'n str>> {
    if known.contains(name) || OF_OTHERS.contains(&name) || is_service_link(name) {
        return None;
    }
    if let Some((_, own)) = OF_MINIO.iter().find(|(other, _)| *other == name) {
        return Some(Some(own));
    }
    let distances = known
        .iter()
        .map(|known| (strsim::damerau_levenshtein(name, known), known.as_str()));
    let nearest = distances.min();
    Some(nearest.and_then(|(distance, known)| (distance <= 3).then_some(known)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mistakes_for_protective_settings_stop_a_first_start() {
        let known = known();
        let remedy = |name: &str| remedy_if_ignored(name, &known);
        assert_eq!(
            remedy("CAIRN_ENCRYPTION").unwrap(),
            "Rename the variable to CAIRN_ENCRYPT"
        );
        assert!(remedy("CAIRN_SSE").unwrap().starts_with("Remove"));
        let lazy: LazyCell<_> = LazyCell::new(super::known);
        for (name, is_reported) in [
            ("cairn_encrypt", true),
            ("CARIN_ENCRYPT", true),
            ("CAIRN_encrypt", true),
            ("CAIRN_ENCRYPT", false),
            ("RESTIC_ENCRYPT", false),
            ("cairn_memory", false),
        ] {
            assert_eq!(
                remedy_for_spelling(name, &lazy).is_some(),
                is_reported,
                "{name}"
            );
        }
        for name in [
            "CAIRN_ENCRPYT",
            "CAIRN_AUTO_ENCRYPTION",
            "CAIRN_MASTERKEY_FILE",
            "CAIRN_TLS_CERTIFICATE",
            "CAIRN_ROOT_PASSWORD",
            "CAIRN_LISTN",
            "CAIRN_NO_NEWSTORE",
        ] {
            assert!(remedy(name).is_some(), "{name}");
        }
        for name in [
            "CAIRN_ENCRYPT",
            "CAIRN_SECRET_KEY",
            "CAIRN_VERSION",
            "CAIRN_URL",
            "CAIRN_BUCKET",
            "CAIRN_HOST",
            "CAIRN_PORT",
            "CAIRN_PORT_9000_TCP",
            "CAIRN_HEADLESS_SERVICE_HOST",
            "CAIRN_TLS_SERVICE_PORT_HTTPS",
            "CAIRN_VAULT_PORT_8200_TCP_ADDR",
            "CAIRN_S3_1",
            "CAIRN_ARCHIVE",
            "CAIRN_FILTER",
            "CAIRN_PICTURES",
            "CAIRN_SITES_SEED",
            "CAIRN_SUBJECT",
            "CAIRN_SWEEP",
            "CAIRN_TEST_BUCKET",
            "CAIRN_TEST_QUOTA",
            "CAIRN_TEST_RERUN",
        ] {
            assert_eq!(remedy(name), None, "{name}");
        }
    }

    #[test]
    fn mistyped_variables_are_named_with_the_right_one() {
        let known = known();
        let meant = |name: &str| mistake(name, &known);
        assert_eq!(meant("CAIRN_LISTN"), Some(Some("CAIRN_LISTEN")));
        assert_eq!(meant("CAIRN_ENDPOIN"), Some(Some("CAIRN_ENDPOINT")));
        assert_eq!(
            meant("CAIRN_ROOT_USER"),
            Some(Some("CAIRN_ROOT_ACCESS_KEY"))
        );
        assert_eq!(meant("CAIRN_FAVOURITE_COLOUR"), Some(None));
        for right in [
            "CAIRN_LISTEN",
            "CAIRN_LOG",
            "CAIRN_PORT",
            "CAIRN_SERVICE_HOST",
            "CAIRN_SERVICE_PORT_S3",
            "CAIRN_NODES_PORT_9100_UDP_ADDR",
        ] {
            assert_eq!(meant(right), None, "{right}");
        }
    }
}
