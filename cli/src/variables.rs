//! Warns of environment variables that look like settings and have no effect.

use std::collections::BTreeSet;

use cairn_host::text;
use clap::CommandFactory as _;

use crate::args::Args;

/// The variables that no option has: those of the log and the clock, and secrets, which other users would see on a command line.
const WITHOUT_OPTION: [&str; 23] = [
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
    "CAIRN_TARGET_ACCESS_KEY",
    "CAIRN_TARGET_SECRET_KEY",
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

/// Returns whether Kubernetes or Docker sets this variable for a service whose name begins with `cairn`, for example
/// `CAIRN_SERVICE_HOST`, `CAIRN_SERVICE_PORT_S3` or `CAIRN_PORT_9000_TCP_ADDR`.
pub(crate) fn is_service_link(name: &str) -> bool {
    let of_port = name.split_once("_PORT").is_some_and(|(_, rest)| {
        let digits = rest.trim_start_matches('_');
        rest.is_empty() || digits.starts_with(|c: char| c.is_ascii_digit())
    });
    of_port || name.ends_with("_SERVICE_HOST") || name.contains("_SERVICE_PORT")
}

#[cfg(test)]
mod tests {
    use super::*;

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
