//! `cairn verify FOLDER`: the audit of one log, or of all logs of a bucket.

use std::path::{Path, PathBuf};

use cairn_objects::Timestamp;
use cairn_tlog::Policy;
use cairn_tlog::chain::{AuditFinding, AuditedLog, ChainAudit, FindingKind, SignedCopy};
use cairn_tlog::conflict::Statement;
use cairn_tlog::tile::CHECKPOINT;
use cairn_world::Clock as _;
use cairn_world::real::RealClock;

use super::{Fact, check_extends, signed_facts};
use crate::Fatal;
use crate::args::VerifyArgs;
use crate::console::printable;
use crate::log_files::{LogFolder, read_statement};

pub(super) fn verify(path: &Path, policy: &Policy, args: &VerifyArgs) -> Result<Vec<Fact>, Fatal> {
    if args.file.is_some() {
        let why = "it has no entry that a file could fit. To check several logs, name the folder that contains them";
        return Err(Fatal::new(path.display(), why));
    }
    let mut copies = Vec::new();
    let mut descriptions = Vec::new();
    for folder in log_folders(path)? {
        let checkpoint = read_statement(&folder)?.checkpoint().clone();
        descriptions.push(signed_facts(&folder, &checkpoint, policy)?);
        let files = LogFolder(folder);
        let paths = files.tile_paths()?;
        copies.push(SignedCopy {
            files,
            paths,
            checkpoint,
        });
    }
    let now = Timestamp::from_millis(RealClock::new().wall()).to_iso8601();
    let mut audit = LogFolder(path.to_owned()).run(ChainAudit::of(&copies, &now))?;
    if !is_log(path) {
        audit.require_all_logs(policy);
    }
    let refusals: Vec<String> = audit
        .findings
        .iter()
        .filter_map(|finding| refusal(finding, args))
        .collect();
    if !refusals.is_empty() {
        return Err(Fatal::new(path.display(), refusals.join("\n")));
    }
    let mut facts = Vec::new();
    for ((description, log), copy) in descriptions.into_iter().zip(&audit.logs).zip(&copies) {
        facts.extend(description);
        if log.head != *copy.checkpoint.head() {
            facts.push(Fact::Checked {
                entries: log.head.size,
            });
        }
        facts.extend(summary_facts(log, &audit.logs));
    }
    for finding in &audit.findings {
        facts.push(Fact::Allowed {
            finding: finding.text.clone(),
        });
    }
    if let Some(earlier) = &args.extends {
        facts.push(extends_fact(&copies, earlier, policy)?);
    }
    Ok(facts)
}

fn is_log(folder: &Path) -> bool {
    folder.join(CHECKPOINT).is_file() || folder.join("tile").is_dir()
}

/// Returns the folder itself if it has a log, and otherwise the logs in it.
fn log_folders(path: &Path) -> Result<Vec<PathBuf>, Fatal> {
    if is_log(path) {
        return Ok(vec![path.to_owned()]);
    }
    let failed = |error: std::io::Error| Fatal::new(path.display(), error);
    let mut folders = Vec::new();
    for entry in path.read_dir().map_err(failed)? {
        let folder = entry.map_err(failed)?.path();
        if is_log(&folder) {
            folders.push(folder);
        }
    }
    if folders.is_empty() {
        let why =
            "it has no checkpoint and no logs: name the folder BUCKET or BUCKET/LOG-ID of the copy";
        return Err(Fatal::new(path.display(), why));
    }
    folders.sort();
    Ok(folders)
}

/// Returns why a finding fails the audit, unless the auditor has allowed it.
fn refusal(finding: &AuditFinding, args: &VerifyArgs) -> Option<String> {
    let advice = match finding.kind {
        FindingKind::Removed if !args.allow_removed => {
            "Check a new copy of all logs of the bucket, or accept this with --allow-removed"
        }
        FindingKind::NewerFiles if !args.allow_newer_files => {
            "Copy the log again with `aws s3 sync --exact-timestamps`, or accept this with --allow-newer-files"
        }
        FindingKind::Lost if !args.allow_lost => "Accept this with --allow-lost",
        FindingKind::Removed | FindingKind::NewerFiles | FindingKind::Lost => return None,
    };
    Some(format!("{}. {advice}", printable(&finding.text)))
}

fn summary_facts(log: &AuditedLog, all: &[AuditedLog]) -> Vec<Fact> {
    let summary = &log.summary;
    let mut named = all.iter().filter_map(|one| one.summary.previous.as_ref());
    let state = if summary.is_closed {
        "closed"
    } else if named.any(|previous| previous.origin == log.head.origin) {
        "replaced"
    } else {
        "open"
    };
    let mut facts = vec![
        Fact::Removed {
            count: summary.lacks.removed,
        },
        Fact::Gaps {
            count: summary.lacks.gaps,
        },
        Fact::State { state },
    ];
    if let Some(days) = summary.keep_days {
        facts.push(Fact::Keep { days });
    }
    if let Some(previous) = &summary.previous {
        facts.push(Fact::Previous {
            origin: previous.origin.clone(),
            entries: previous.size,
            source: previous.source.clone(),
        });
    }
    facts
}

/// Checks that the log of an earlier checkpoint still has its entries.
fn extends_fact(
    copies: &[SignedCopy<LogFolder>],
    earlier: &Path,
    policy: &Policy,
) -> Result<Fact, Fatal> {
    let earlier = read_statement(earlier)?;
    let head = earlier.checkpoint().head();
    let Some(copy) = copies
        .iter()
        .find(|copy| copy.checkpoint.head().origin == head.origin)
    else {
        let why = format!("there is no copy of its log {}", printable(&head.origin));
        return Err(Fatal::new("--extends", why));
    };
    let later = Statement::Checkpoint(copy.checkpoint.clone());
    check_extends(&copy.files.0, &later, earlier.checkpoint(), policy)?;
    Ok(Fact::Extends { entries: head.size })
}
