//! `cairn verify`. It needs no store.

mod digests;
mod facts;
mod folders;

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use cairn_model::digest_kind::DigestKind;
use cairn_objects::Timestamp;
use cairn_tlog::conflict::{Evidence, Statement};
use cairn_tlog::content::{Cut, Digest, is_as_long_as_its_hashes, likely_cuts};
use cairn_tlog::{Checkpoint, Entry, Policy, Purpose, Receipt, Verifier};

use self::facts::Fact;
use crate::args::VerifyArgs;
use crate::console::{self, printable};
use crate::log_files::{LogFolder, read_statement, read_text};
use crate::{Fatal, cp};

const READ_AT_ONCE: usize = 1 << 20;

/// Prints what is proven. Nothing is printed unless all checks pass.
pub(crate) fn run(args: &VerifyArgs) -> Result<(), Fatal> {
    args.format.select();
    let policy = policy(args)?;
    let facts = match &args.receipt {
        Some(path) if path.is_dir() => folders::verify(path, &policy, args)?,
        Some(path) => verify(path, &policy, args)?,
        None => conflict(&args.conflict, &policy, args.evidence.as_deref())?,
    };
    for fact in &facts {
        console::report(fact, |fact| console::line(fact));
    }
    Ok(())
}

fn policy(args: &VerifyArgs) -> Result<Policy, Fatal> {
    let read = |path: &Path| {
        Policy::parse(&cairn_host::text::read(path)?).map_err(|why| Fatal::new(path.display(), why))
    };
    let policy = args
        .policy
        .as_deref()
        .map(read)
        .transpose()?
        .unwrap_or_default();
    let keys: Result<Vec<_>, _> = args
        .keys
        .iter()
        .map(|key| Verifier::parse(key, Purpose::Log))
        .collect();
    Ok(policy.with_logs(keys.map_err(|why| Fatal::new("--key", why))?))
}

/// Verifies the signatures of a checkpoint, and describes it.
fn signed_facts(path: &Path, checkpoint: &Checkpoint, policy: &Policy) -> Result<Vec<Fact>, Fatal> {
    let head = checkpoint.head();
    let witnesses = policy
        .verify(checkpoint)
        .map_err(|why| Fatal::new(path.display(), why))?;
    let mut facts = vec![
        Fact::Log {
            origin: head.origin.clone(),
        },
        Fact::Entries { count: head.size },
    ];
    for (witness, seconds) in witnesses {
        let time = Timestamp::from_millis(seconds.saturating_mul(1_000)).to_iso8601();
        facts.push(Fact::Witness {
            name: witness.name.clone(),
            time,
        });
    }
    Ok(facts)
}

/// Verifies a receipt or a checkpoint.
fn verify(path: &Path, policy: &Policy, args: &VerifyArgs) -> Result<Vec<Fact>, Fatal> {
    let statement = read_statement(path)?;
    if args.allow_removed || args.allow_lost || args.allow_newer_files {
        let why =
            "it is no folder, which --allow-removed, --allow-lost and --allow-newer-files are for";
        return Err(Fatal::new(path.display(), why));
    }
    let mut facts = signed_facts(path, statement.checkpoint(), policy)?;
    if let Some(earlier) = &args.extends {
        let earlier = read_statement(earlier)?;
        check_extends(path, &statement, earlier.checkpoint(), policy)?;
        facts.push(Fact::Extends {
            entries: earlier.checkpoint().head().size,
        });
    }
    let entry = match &statement {
        Statement::Receipt(receipt) => receipt.entry().map(|entry| (receipt.index(), entry)),
        Statement::Checkpoint(_) => None,
    };
    if let Some((index, entry)) = entry {
        facts.extend([
            Fact::Index { index },
            Fact::Entry {
                entry: String::from_utf8_lossy(entry).into_owned(),
            },
        ]);
    }
    if let Some(file) = &args.file {
        let (_, entry) = entry
            .ok_or_else(|| Fatal::new(path.display(), "it has no entry that a file could fit"))?;
        let entry = Entry::parse(entry).map_err(|why| Fatal::new(path.display(), why))?;
        check_file(file, &entry, args)?;
        facts.push(file_fact(file, &entry));
    }
    Ok(facts)
}

/// Says what it means that a file fits an entry. The receipt of a deletion must not read like that of an upload.
fn file_fact(file: &Path, entry: &Entry) -> Fact {
    let path = file.to_string_lossy().into_owned();
    if matches!(
        entry.event.as_str(),
        "ObjectRemoved:Delete" | "LifecycleExpiration:Delete" | "ObjectAnnotation:Delete"
    ) {
        Fact::Deleted { path }
    } else {
        Fact::File { path }
    }
}

fn check_extends(
    path: &Path,
    later: &Statement,
    earlier: &Checkpoint,
    policy: &Policy,
) -> Result<(), Fatal> {
    policy
        .signers(earlier)
        .map_err(|why| Fatal::new("--extends", why))?;
    let check = |receipt: &Receipt| {
        receipt
            .check_extends(earlier.head())
            .map_err(|why| Fatal::new(path.display(), why))
    };
    match later {
        Statement::Receipt(receipt) => check(receipt),
        Statement::Checkpoint(later) if later.head() == earlier.head() => Ok(()),
        Statement::Checkpoint(later) if path.is_dir() => {
            check(&LogFolder(path.to_owned()).extension(earlier.head().size, later)?)
        }
        Statement::Checkpoint(_) => Err(Fatal::new(
            path.display(),
            "a checkpoint alone has no proof: use `cairn receipt get --extends`",
        )),
    }
}

fn check_file(path: &Path, entry: &Entry, args: &VerifyArgs) -> Result<(), Fatal> {
    let failed = |why: &dyn std::fmt::Display| Fatal::new(path.display(), why);
    let Some(size) = entry.size else {
        let event = printable(&entry.event);
        return Err(failed(&format_args!(
            "the entry is about {event}, and has no content"
        )));
    };
    if entry.digest.is_empty() {
        return Err(failed(
            &"the entry has no digest of its content: it is about a delete marker, or the content was written below feature level 13 or copied in parts into a bucket without receipts",
        ));
    }
    let found = path.metadata().map_err(|error| failed(&error))?;
    if !found.is_file() || found.len() != size {
        return Err(failed(&format_args!(
            "it is not a file of {size} bytes, as the entry says"
        )));
    }
    let is_salted = DigestKind::parse(&entry.digest_kind).is_some_and(|kind| kind.is_salted());
    if args.salt.is_some() && !is_salted {
        return Err(Fatal::new("--salt", "the digest of this entry has no salt"));
    }
    if !entry.digest_kind.is_empty() {
        return digests::check(path, entry, args.salt).map_err(|why| failed(&why));
    }
    let part_size = args.part_size;
    for cut in part_size.map_or_else(|| likely_cuts(entry), |length| vec![Cut::Parts(length)]) {
        if digest(path, cut).map_err(|error| failed(&error))? == entry.digest {
            return Ok(());
        }
    }
    let by_rule = || cp::digest_by_rule(path).map_err(|error| failed(&error));
    if entry.etag.contains('-') && !is_as_long_as_its_hashes(entry) && by_rule()? == entry.digest {
        return Ok(());
    }
    Err(if entry.etag.contains('-') && part_size.is_none() {
        failed(
            &"its content is not that of the entry, or the parts of the upload had another length: see --part-size",
        )
    } else {
        failed(&"its content is not that of the entry")
    })
}

fn digest(path: &Path, cut: Cut) -> std::io::Result<String> {
    let mut file = BufReader::with_capacity(READ_AT_ONCE, File::open(path)?);
    let mut digest = Digest::new(cut);
    loop {
        let bytes = file.fill_buf()?;
        if bytes.is_empty() {
            return Ok(digest.finish());
        }
        digest.update(bytes);
        let length = bytes.len();
        file.consume(length);
    }
}

/// Returns the statements of two histories. The folder of the longer one shows what it had at the size of the shorter one.
fn compared(paths: [&Path; 2]) -> Result<Evidence, Fatal> {
    let [one, other] = paths.map(|path| read_statement(path).map(|statement| (path, statement)));
    let mut both = [one?, other?];
    both.sort_by_key(|(_, statement)| statement.checkpoint().head().size);
    let [(_, shorter), (path, mut longer)] = both;
    let size = shorter.checkpoint().head().size;
    if path.is_dir() && size != 0 {
        longer =
            Statement::Receipt(LogFolder(path.to_owned()).extension(size, longer.checkpoint())?);
    }
    Ok(Evidence([shorter, longer]))
}

fn conflict(paths: &[PathBuf], policy: &Policy, saved: Option<&Path>) -> Result<Vec<Fact>, Fatal> {
    let evidence = match paths {
        [one, other] => compared([one, other])?,
        [file] => {
            Evidence::parse(&read_text(file)?).map_err(|why| Fatal::new(file.display(), why))?
        }
        _ => {
            return Err(Fatal::new(
                "--conflict",
                "it takes two histories, or one file with evidence",
            ));
        }
    };
    let conflict = evidence
        .verify(policy)
        .map_err(|why| Fatal::new("--conflict", why))?;
    if let Some(path) = saved {
        std::fs::write(path, evidence.to_string())
            .map_err(|error| Fatal::new(path.display(), error))?;
    }
    let first = conflict.entries.start;
    let last = conflict.entries.end.saturating_sub(1);
    let origin = conflict.origin.clone();
    let mut facts = vec![Fact::Conflict {
        origin,
        first,
        last,
    }];
    let names = conflict
        .witnesses
        .iter()
        .map(|witness| witness.name.clone());
    facts.extend(names.map(|name| Fact::WitnessOfBoth { name }));
    Ok(facts)
}
