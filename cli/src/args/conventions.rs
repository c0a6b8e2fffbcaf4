//! Checks the conventions of `docs/reference/command-line.md` for every command.

use std::collections::BTreeMap;

use clap::{Arg, Command, CommandFactory as _};

use self::Feature::{Bulk, Job, Report, Store};
use super::Args;

/// What a command does, and the options that it therefore needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Feature {
    /// It calls a store.
    Store,
    /// It prints a result.
    Report,
    /// It starts work that continues in the store.
    Job,
    /// It deletes or replaces many objects.
    Bulk,
}

impl Feature {
    fn options(self) -> &'static [&'static str] {
        match self {
            Store => &[
                "endpoint",
                "endpoint-url",
                "dir",
                "profile",
                "cacert",
                "ca-bundle",
            ],
            Report => &["json"],
            Job => &["wait", "no-wait"],
            Bulk => &["dry-run"],
        }
    }
}

const CALL: &[Feature] = &[Store, Report];
const JOB: &[Feature] = &[Store, Report, Job];
const BULK: &[Feature] = &[Store, Report, Bulk];
const BULK_JOB: &[Feature] = &[Store, Report, Job, Bulk];

/// Every command: its parent, the names below that parent, and their features.
const COMMANDS: &[(&str, &str, &[Feature])] = &[
    // These commands run until they are stopped, or their output is a file.
    (
        "",
        "server storage-node gateway witness completions manual",
        &[],
    ),
    ("dev", "server cluster", &[]),
    ("", "cat", &[Store]),
    ("dev", "reset", &[Store]),
    (
        "",
        "token root-keys restore export doctor verify",
        &[Report],
    ),
    (
        "",
        "status health profile bench ls find du stat presign mb",
        CALL,
    ),
    ("", "cp sync rm undo rb", BULK),
    ("", "mv", BULK_JOB),
    ("versioning", "show enable suspend", CALL),
    ("anonymous", "show set", CALL),
    ("lifecycle", "show expire remove", CALL),
    ("backup", "list ls verify restore", &[Report]),
    ("backup", "schedule forget release", CALL),
    ("backup", "create", JOB),
    ("backup", "prune recover", BULK_JOB),
    ("snapshot", "create list diff delete schedule", CALL),
    ("snapshot", "fork", JOB),
    ("snapshot", "restore", BULK_JOB),
    ("receipt", "get salt", CALL),
    (
        "site",
        "token leave list remove address conflicts defaults options bandwidth",
        CALL,
    ),
    ("site", "compare share", JOB),
    ("site", "join", BULK_JOB),
    (
        "admin",
        "import-iam backup cluster space purge repair lost trace",
        CALL,
    ),
    ("admin", "import", JOB),
    ("admin omission", "list accept", CALL),
    ("admin", "apply rotate-master-key", CALL),
    ("admin user", "add list show usage quota remove", CALL),
    (
        "admin key",
        "add list deactivate activate expire remove",
        CALL,
    ),
    (
        "admin key",
        "create show rotate disable enable delete",
        CALL,
    ),
    (
        "admin kms-key",
        "list create show rotate disable enable delete",
        CALL,
    ),
    ("admin group", "add list remove join leave", CALL),
    ("admin role", "add list remove", CALL),
    ("admin policy", "add list remove attach detach", CALL),
    ("admin provider", "list map unmap keys revoke", CALL),
    ("admin lease", "list end", CALL),
    ("admin limit", "set show clear", CALL),
    ("admin bucket", "usage quota", CALL),
    ("admin bucket", "abort-uploads", BULK),
    ("admin bucket", "compression", JOB),
    ("admin bucket", "restore", BULK_JOB),
    ("admin job", "list pause cancel", CALL),
    ("admin job", "show resume", JOB),
    ("admin job submit", "tag verify", JOB),
    ("admin job submit", "copy move delete restore", BULK_JOB),
    ("admin target", "add list remove", CALL),
    ("admin replication", "show failures", CALL),
    ("admin replication", "retry copy-existing verify", JOB),
    ("admin replication key", "add list remove", CALL),
    (
        "admin receipts",
        "enable show list disable erase resume witnesses",
        CALL,
    ),
    ("admin witness", "enable show add remove", CALL),
    ("admin coding", "list", CALL),
    ("admin coding", "set", JOB),
    ("admin storage-class", "list", CALL),
    ("admin storage-class", "set reset", JOB),
    ("admin clock", "show accept", CALL),
    ("admin change-log", "show keep", CALL),
    ("admin cors", "show set clear", CALL),
    ("admin disk", "kind stay remove", CALL),
    ("admin disk", "leave lost", JOB),
    ("admin node", "maintenance remove", CALL),
    ("admin node", "ok-to-stop lost", JOB),
];

/// The commands that have no subcommands, by names such as `admin user add`.
fn leaves() -> BTreeMap<String, Command> {
    let mut program = Args::command();
    program.build();
    let mut leaves = BTreeMap::new();
    let mut pending = vec![(String::new(), &program)];
    while let Some((name, command)) = pending.pop() {
        if !command.has_subcommands() {
            leaves.insert(name.trim().to_owned(), command.clone());
        }
        let below = command
            .get_subcommands()
            .filter(|one| one.get_name() != "help");
        pending.extend(below.map(|one| (format!("{name} {}", one.get_name()), one)));
    }
    leaves
}

fn has_option(command: &Command, name: &str) -> bool {
    command.get_arguments().any(|option| {
        let aliases = option.get_all_aliases().unwrap_or_default();
        option.get_long() == Some(name) || aliases.contains(&name)
    })
}

#[test]
fn every_command_is_classified_and_has_the_options_of_its_features() {
    let mut leaves = leaves();
    let mut faults = Vec::new();
    for (parent, names, features) in COMMANDS {
        for name in names.split(' ').map(|name| format!("{parent} {name}")) {
            let name = name.trim();
            let Some(command) = leaves.remove(name) else {
                faults.push(format!("{name} does not exist, or is classified twice"));
                continue;
            };
            let needed = features.iter().flat_map(|feature| feature.options());
            let missing = needed.filter(|option| !has_option(&command, option));
            faults.extend(missing.map(|option| format!("{name} lacks --{option}")));
            for (feature, sign) in [(Store, "cacert"), (Job, "no-wait")] {
                if has_option(&command, sign) && !features.contains(&feature) {
                    faults.push(format!(
                        "{name} has --{sign}, but not the feature {feature:?}"
                    ));
                }
            }
        }
    }
    faults.extend(
        leaves
            .keys()
            .map(|name| format!("{name} is not classified")),
    );
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

#[test]
fn restores_to_a_time_take_both_names_of_the_option() {
    let leaves = leaves();
    for name in ["admin bucket restore", "admin job submit restore"] {
        assert!(
            has_option(&leaves[name], "to") && has_option(&leaves[name], "time"),
            "{name}"
        );
    }
}

const TIMES: [&str; 9] = [
    "2026-03-01",
    "2026-03-01T12:00:00Z",
    "2026-03-01T13:00:00.5+01:00",
    "2026-03-01 12:00:00",
    "Sun, 01 Mar 2026 12:00:00 GMT",
    "1772366400",
    "7d ago",
    "in 7d",
    "now",
];

/// Two durations in several spellings. The range of each option contains at least one of the two.
const DURATIONS: [[&str; 4]; 2] = [
    ["6s", "6 seconds", "0m6s", "0.1m"],
    ["1w", "7d", "168 hours", "6d24h"],
];

/// Whether the name or the help of an argument suggests a time or a duration.
fn is_about_time(argument: &Arg) -> bool {
    const NAMES: [&str; 8] = [
        "TIME", "WHEN", "DATE", "DURATION", "SECONDS", "MINUTES", "HOURS", "DAYS",
    ];
    const PHRASES: [&str; 7] = [
        " in seconds",
        " in minutes",
        " in hours",
        " in days",
        "how long",
        "interval between",
        "point in time",
    ];
    let id = argument.get_id().as_str().to_ascii_uppercase();
    let names = argument.get_value_names().unwrap_or_default();
    let help = argument
        .get_help()
        .map(ToString::to_string)
        .unwrap_or_default();
    let is_named =
        NAMES.contains(&id.as_str()) || names.iter().any(|name| NAMES.contains(&name.as_str()));
    let is_described = PHRASES
        .iter()
        .any(|phrase| help.to_lowercase().contains(phrase));
    argument.get_action().takes_values() && (is_named || is_described)
}

fn accepts(argument: &Arg, value: &str) -> bool {
    let alone = Arg::new("value").value_parser(argument.get_value_parser().clone());
    Command::new("test")
        .arg(alone)
        .try_get_matches_from(["test", value])
        .is_ok()
}

#[test]
fn every_time_and_every_duration_takes_all_spellings() {
    let mut faults = Vec::new();
    let mut checked = 0;
    for (name, command) in leaves() {
        for argument in command.get_arguments().filter(|one| is_about_time(one)) {
            let accepts_all = |values: &[&str]| values.iter().all(|value| accepts(argument, value));
            let is_time = accepts(argument, TIMES[1]);
            let takes_all = if is_time {
                accepts_all(&TIMES)
            } else {
                DURATIONS.iter().any(|spellings| accepts_all(spellings))
            };
            // An option that takes any text leaves the spellings to a server, which may be older.
            if !takes_all || accepts(argument, "soon") {
                faults.push(format!("{name}: {argument}"));
            }
            if name.ends_with("schedule") && accepts(argument, "1M") {
                faults.push(format!("{name}: {argument} takes a month for a minute"));
            }
            checked += 1;
        }
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
    assert!(checked > 50, "only {checked} options were recognised");
}
