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

/// Former names of modules, and the names that their code has now. A filter for a former name applies to that code too.
const MOVED: [(&str, &str); 14] = [
    ("cairn_gateway", "cairn_data"),
    ("cairn_gateway", "cairn_service"),
    ("cairn_gateway::gateway", "cairn_gateway::background"),
    ("cairn_gateway::gateway", "cairn_gateway::metrics::watch"),
    ("cairn_metadata", "cairn_state"),
    ("cairn_node", "cairn_declarations"),
    ("cairn_node", "cairn_dirs"),
    ("cairn_node", "cairn_host"),
    ("cairn_node::data_dirs", "cairn_dirs::metadata_files"),
    ("cairn_node::dir_probe", "cairn_dirs::hung_dirs"),
    ("cairn_node::from_minio", "cairn_node::takeover"),
    ("cairn_node::member", "cairn_membership"),
    (
        "cairn_node::member::node_dir",
        "cairn_dirs::identity::node_dir",
    ),
    ("cairn_node::recovery", "cairn_recovery"),
];

/// The directives that select the moved code which `directive` has selected under its former name.
fn for_moved_code(directive: &str) -> impl Iterator<Item = String> {
    let (target, rest) = directive.split_at(target_of(directive).len());
    MOVED.into_iter().filter_map(move |(former, present)| {
        // A target is a prefix, and `cairn` selects all crates anyway.
        let is_above = former.starts_with(target) && !present.starts_with(target);
        let below = target.strip_prefix(former).or(is_above.then_some(""))?;
        Some(format!("{present}{below}{rest}"))
    })
}

fn target_of(directive: &str) -> &str {
    directive.split(['=', '[']).next().unwrap_or_default()
}

/// Completes a filter: former names select moved modules, and some libraries log less.
fn directives(wanted: &str) -> String {
    // The parser refuses blanks. Only a filter for spans, in brackets, can contain a meaningful one.
    let wanted = &if wanted.contains('[') {
        wanted.to_owned()
    } else {
        wanted.split_whitespace().collect()
    };
    // Of two directives for one target the later one counts, so the more specific ones and the operator's own come last.
    let mut given: Vec<&str> = wanted.split(',').collect();
    given.sort_by_key(|directive| target_of(directive).len());
    let mut all: Vec<String> = given.into_iter().flat_map(for_moved_code).collect();
    all.push(wanted.clone());
    with_quiet_libraries(&all.join(","))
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

    /// Whether the filter lets a debug line of a module through.
    macro_rules! selects {
        ($filter:expr, $module:literal) => {{
            let subscriber = tracing_subscriber::fmt().with_env_filter(read($filter).unwrap());
            tracing::subscriber::with_default(subscriber.finish(), || {
                tracing::enabled!(target: $module, tracing::Level::DEBUG)
            })
        }};
    }

    #[test]
    fn former_names_select_moved_modules() {
        for (filter, selected) in [
            ("cairn_node=debug", "budget peers node_dir restore iam"),
            ("cairn_node", "budget peers node_dir restore iam"),
            ("cairn=debug", "budget peers node_dir restore data iam"),
            ("info, cairn_node::budget = debug", "budget"),
            ("cairn_node::member=debug", "peers node_dir"),
            ("cairn_node::member::peers=debug", "peers"),
            ("cairn_node::member::links=debug", ""),
            (
                "cairn_node::member=warn,cairn_node=debug",
                "budget restore iam",
            ),
            (
                "debug,cairn_node::recovery=off",
                "budget peers node_dir data iam",
            ),
            ("cairn_node::from_minio::iam=debug", "iam"),
            ("cairn_gateway=debug", "data"),
            ("cairn_data=warn,cairn_gateway=debug", ""),
            ("cairn_gateway[request{a=1}]=debug", ""),
        ] {
            let modules = [
                ("budget", selects!(filter, "cairn_dirs::budget")),
                ("peers", selects!(filter, "cairn_membership::peers")),
                (
                    "node_dir",
                    selects!(filter, "cairn_dirs::identity::node_dir"),
                ),
                ("restore", selects!(filter, "cairn_recovery::restore")),
                ("data", selects!(filter, "cairn_data::writer")),
                ("iam", selects!(filter, "cairn_node::takeover::iam")),
            ];
            let found = modules.iter().filter(|(_, is_selected)| *is_selected);
            let found: Vec<&str> = found.map(|(name, _)| *name).collect();
            assert_eq!(found.join(" "), selected, "{filter}");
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
