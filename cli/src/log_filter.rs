//! Reads `CAIRN_LOG`, which selects the lines of the log.

use cairn_model::typed;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

use crate::Fatal;

/// The name of the variable.
pub(crate) const VARIABLE: &str = "CAIRN_LOG";

/// Libraries that can be named without a level, besides the crates of Cairn. `hyper` alone selects all of its lines.
const LIBRARIES: [&str; 14] = [
    "async_nats",
    "aws_sigv4",
    "axum",
    "h2",
    "hyper",
    "hyper_util",
    "lapin",
    "lsm_tree",
    "openraft",
    "quinn",
    "quinn_proto",
    "rdkafka",
    "rustls",
    "tower",
];

/// Returns the filter for the value of the variable, by default `info`.
///
/// # Errors
/// A word that is neither a level nor a module, and a text that is no filter.
pub(crate) fn read(value: &str) -> Result<EnvFilter, Fatal> {
    let wanted = typed::unquoted(value);
    let wanted = if wanted.is_empty() { "info" } else { wanted };
    if !wanted.contains('[')
        && let Some(word) = wanted
            .split(',')
            .map(str::trim)
            .find(|word| !is_known(word))
    {
        return Err(refused(word, "is neither a level nor a module"));
    }
    let filter = EnvFilter::try_new(directives(wanted));
    filter.map_err(|_| refused(wanted, "is no filter"))
}

fn refused(text: &str, why: &str) -> Fatal {
    let levels = "the levels are error, warn, info, debug, trace and off, alone or for a module as in info,cairn_gateway=debug";
    Fatal::new(VARIABLE, format_args!("`{text}` {why}: {levels}"))
}

/// Returns whether a part of the filter is a level, names a module, or sets the level of one.
fn is_known(word: &str) -> bool {
    let module = word.split("::").next().unwrap_or(word);
    word.is_empty()
        || word.contains('=')
        || word.parse::<LevelFilter>().is_ok()
        || module.starts_with("cairn")
        || LIBRARIES.contains(&module)
}

/// Completes a filter, so that some libraries log less.
fn directives(wanted: &str) -> String {
    // The parser refuses blanks. Only a filter for spans, in brackets, can contain a meaningful one.
    if wanted.contains('[') {
        with_quiet_libraries(wanted)
    } else {
        with_quiet_libraries(&wanted.split_whitespace().collect::<String>())
    }
}

/// Libraries with their own filter: openraft logs its whole state at `info`, and lapin every message that a broker
/// returns. What fails is logged by the crates that use them.
const QUIET: [(&str, &str); 2] = [("openraft", "error"), ("lapin", "off")];

/// Adds the filters of [`QUIET`], except for a library that the filter names.
fn with_quiet_libraries(wanted: &str) -> String {
    let is_loud = |directive: &str| {
        let level = directive.trim().parse::<LevelFilter>();
        level.is_ok_and(|level| level > LevelFilter::ERROR)
    };
    let mut all = wanted.to_owned();
    if wanted.split(',').any(is_loud) {
        for (library, level) in QUIET {
            if !wanted.contains(library) {
                all = format!("{all},{library}={level}");
            }
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_levels_are_refused() {
        for known in [
            "",
            "warn",
            "WARN",
            "\"info\"",
            "info, cairn_gateway=debug",
            "cairn_membership",
            "hyper",
            "off",
            "3",
            "info,cairn_gateway[request{bucket=\"a b\"}]=trace",
        ] {
            assert!(read(known).is_ok(), "{known}");
        }
        for unknown in [
            "warning",
            "verbose",
            "trce",
            "info,debugg",
            "cairn_node=loud",
        ] {
            let refused = read(unknown).unwrap_err().to_string();
            assert!(refused.contains("the levels are"), "{refused}");
        }
    }

    #[test]
    fn some_libraries_are_quiet_unless_they_are_named() {
        for (wanted, filter) in [
            ("info", "info,openraft=error,lapin=off"),
            (
                "info,cairn_jobs=debug",
                "info,cairn_jobs=debug,openraft=error,lapin=off",
            ),
            (
                "cairn_jobs=debug,DEBUG",
                "cairn_jobs=debug,DEBUG,openraft=error,lapin=off",
            ),
            ("info,openraft=info", "info,openraft=info,lapin=off"),
            ("info,lapin=debug", "info,lapin=debug,openraft=error"),
            ("off", "off"),
            ("error", "error"),
            ("cairn_jobs=debug", "cairn_jobs=debug"),
        ] {
            assert_eq!(directives(wanted), filter);
        }
    }
}
