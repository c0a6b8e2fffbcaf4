//! The table of rules against entry points: does a rule hold at every way to reach an object, as it does in plain S3?
//!
//! ```text
//!   rule ── allowed and denied example ─┬─ entry point ─────── response, effect, audit log, access log
//!                                       └─ plain S3 request ── the same, unless an exception says otherwise
//! ```
//!
//! Each rule gets a gateway of its own, which uses the fakes. Each cell has its own client address, by which its log lines
//! are found, and each cell that writes has its own folder. `CAIRN_RULE=TEXT` runs only the rules and the kinds of callers
//! whose names contain the text.

mod callers;
mod cell;
mod chunks;
mod classification;
mod comparison;
mod console;
mod entries;
mod exceptions;
mod json_api;
mod observation;
mod plain;
mod rules;
mod s3;
mod store;

use self::callers::Caller;
use self::comparison::Difference;
use self::exceptions::Exception;
use self::rules::Rule;

const SELECTION: &str = "CAIRN_RULE";
/// The bug that a process of this test plants.
#[cfg(debug_assertions)]
const PLANT: &str = "CAIRN_PLANTED_IN_TABLE";

/// Fills the rows of the table. Fails for a difference without an exception, and for an exception without a difference.
async fn check(
    rows: Vec<(&str, Rule, Caller)>,
    entries: &[entries::Entry],
    exceptions: &[Exception],
) {
    #[cfg(debug_assertions)]
    if let Ok(name) = std::env::var(PLANT) {
        cairn_model::planted::plant(name.parse().unwrap());
    }
    let selection = std::env::var(SELECTION).unwrap_or_default();
    let mut differences: Vec<Difference> = Vec::new();
    for (name, rule, caller) in rows {
        if name.contains(&selection) {
            differences.extend(Box::pin(comparison::compare(name, &rule, caller, entries)).await);
        }
    }
    let mut faults = Vec::new();
    for difference in &differences {
        if !exceptions.iter().any(|one| one.explains(difference)) {
            faults.push(difference.to_string());
        }
    }
    if selection.is_empty() {
        faults.extend(exceptions.iter().flat_map(|one| one.unused(&differences)));
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn each_rule_holds_at_each_entry_point() {
    let row = |rule: Rule| (rule.name, rule.clone(), rule.caller);
    let rows = rules::all().into_iter().map(row).collect();
    check(rows, &entries::all(), exceptions::OF_RULES).await;
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn each_kind_of_caller_keeps_to_its_policy() {
    let row = |caller: &Caller| (caller.name(), rules::one_folder(), *caller);
    let rows = Caller::ALL.iter().map(row).collect();
    check(
        rows,
        &entries::one_of_each_protocol(),
        exceptions::OF_CALLERS,
    )
    .await;
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn each_way_of_reading_an_object_reaches_the_audit_log() {
    let unaudited = comparison::unaudited_reads(&rules::unrestricted(), &entries::all()).await;
    // These show no content, and their lines name only the bucket.
    let listings = [
        "metadata in a listing",
        "metadata in a search",
        "tags in a search",
        "digest in the change log",
    ];
    assert_eq!(unaudited, listings);
}

/// A process can plant only one bug, so each bug has a process of its own.
#[cfg(debug_assertions)]
#[test]
#[ignore = "full check: slow"]
fn each_planted_omission_is_found() {
    use cairn_model::planted::{Area, Bug};

    for bug in Bug::ALL.iter().filter(|bug| bug.area() == Area::Access) {
        let (rule, entry) = match bug {
            Bug::AccessGrpcForgetsClient => (rules::ADDRESS, "gRPC download"),
            Bug::AccessJobForgetsClient => (rules::ADDRESS, "delete job"),
            Bug::AccessPastIgnoresDeny => (rules::DENIED_READ, "GET of the past"),
            Bug::AccessPartForgetsEncryption => (rules::ENCRYPTION, "multipart upload"),
            Bug::AccessChunksNotLogged => (rules::DENIED_READ, "chunk list"),
            other => panic!("no rule is named for {other}"),
        };
        let output = std::process::Command::new(std::env::current_exe().unwrap())
            .args([
                "--include-ignored",
                "--exact",
                "entry_points::each_rule_holds_at_each_entry_point",
            ])
            .envs([(PLANT, bug.name()), (SELECTION, rule)])
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let is_found = !output.status.success() && text.contains(&format!("\n{rule} | {entry} |"));
        assert!(is_found, "the table does not find {bug}: {text}");
    }
}
