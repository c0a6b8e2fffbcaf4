//! `cairn restore`: the offline commands after a disaster, described in `docs/internals/restore.md`.

mod absent;
mod complete;

use cairn_dirs::identity::sealed;
use cairn_dirs::{damaged_metadata, master_key};
use cairn_keys::MasterKey;
use cairn_recovery::restore::in_place::Refilled;
use cairn_recovery::restore::{self, Clock, LogPosition, Restored};
use serde::Serialize;

use crate::args::RestoreArgs;
use crate::{Fatal, console};

/// The result for `--json`. The next steps are text, which goes to standard error.
#[derive(Serialize)]
#[serde(tag = "action", rename_all = "snake_case")]
enum Outcome {
    Rejoin,
    DisksOnly,
    JoinAgain,
    Look {
        term: u64,
        index: u64,
    },
    Restore {
        term: u64,
        index: u64,
        /// Whether a salvage has lost acknowledged changes.
        salvage_lost_changes: bool,
        /// `None` if the other directories were not looked at.
        absent_disks: Option<Vec<String>>,
        /// What was copied from a complete backup.
        #[serde(flatten)]
        data: Option<Refilled>,
    },
}

/// Runs the command on a directory that no process uses.
pub(crate) fn run(args: &RestoreArgs) -> Result<(), Fatal> {
    args.format.select();
    if args.dir.starts_with("s3:") {
        let why = "this command recovers a server's data directory. `cairn undo s3://BUCKET/KEY` brings back an object, \
                   `cairn undo -r s3://BUCKET/FOLDER` a deleted folder, and `cairn admin bucket restore` an earlier state";
        return Err(Fatal::new("restore", why));
    }
    if args.target.are_given() && !complete::is_named(args) {
        let why = "--region and --thumbprint need the URL of a bucket in --backup";
        return Err(Fatal::new("restore", why));
    }
    let outcome = carry_out(args)?;
    console::report(&outcome, |_| {});
    if let Outcome::Restore {
        data: Some(data), ..
    } = &outcome
    {
        complete::check(&args.dir, data)?;
    }
    Ok(())
}

fn carry_out(args: &RestoreArgs) -> Result<Outcome, Fatal> {
    let dir = &args.dir;
    let key = master_key::given(args.master_key.file.as_deref())?;
    sealed::note_supplied(key.as_ref());
    if args.rejoin {
        restore::rejoin(dir)?;
        console::line(format_args!(
            "{} discards its metadata, and keeps its shards. Start it as before: it waits for the restored voter, rebuilds its metadata from there, and votes again.",
            dir.display()
        ));
        return Ok(Outcome::Rejoin);
    }
    if args.disks_only {
        restore::keep_disks_only(dir)?;
        console::line(format_args!(
            "{} is a storage node now; its metadata is put aside in {}. Start it without --metadata and --init. A server starts as before, and goes on serving clients.",
            dir.display(),
            restore::PUT_ASIDE
        ));
        return Ok(Outcome::DisksOnly);
    }
    if args.join_again {
        restore::join_again(dir)?;
        console::line(format_args!(
            "{} joins again at its next start, with the data that it has. Give it a new token: `cairn token` on the restored voter makes one.",
            dir.display()
        ));
        return Ok(Outcome::JoinAgain);
    }
    if args.look {
        let last = restore::look(dir)?;
        let (term, index) = (last.term, last.index);
        console::line(format_args!(
            "the log ends at term {term}, index {index}: of several voters take the highest term, then the highest index"
        ));
        return Ok(Outcome::Look { term, index });
    }
    restore_metadata(args, key.as_ref())
}

fn restore_metadata(args: &RestoreArgs, key: Option<&MasterKey>) -> Result<Outcome, Fatal> {
    let dir = &args.dir;
    let clock = if args.clock_is_behind {
        Clock::MayBeBehind
    } else {
        Clock::MustBeRight
    };
    crate::runtime::block_on(restore::refuse_beside_majority(dir))?;
    let generation = args.generation;
    let mut data = None;
    let (end, absent_disks, salvage_lost_changes) = match &args.backup {
        Some(target) if complete::is_named(args) => {
            let (restored, refilled) = complete::restore(args, target, key, clock)?;
            complete::tell(dir, refilled.as_ref());
            data = refilled;
            (restored.end, restored.absent_disks, false)
        }
        Some(backup) => {
            let restored = restore::from_backup(dir, backup, generation, key, clock)?;
            (restored.end, restored.absent_disks, false)
        }
        None => {
            let restored = restore::restore_cluster(dir, generation, key, clock)?;
            let salvaged = restored.salvaged.as_ref();
            let has_loss = salvaged.is_some_and(|salvaged| salvaged.loss.is_some());
            (told(restored), Some(Vec::new()), has_loss)
        }
    };
    tell_next_steps(args, end, key.is_some());
    absent::tell(dir, absent_disks.as_deref());
    Ok(Outcome::Restore {
        term: end.term,
        index: end.index,
        salvage_lost_changes,
        absent_disks: absent_disks.map(|disks| disks.iter().map(ToString::to_string).collect()),
        data,
    })
}

fn tell_next_steps(args: &RestoreArgs, end: LogPosition, has_key: bool) {
    let dir = &args.dir;
    let is_member = restore::is_member(dir);
    let (state, start) = if is_member {
        ("is a cluster of one voter now", "it as before")
    } else {
        ("is restored", "the server with all its directories")
    };
    console::line(format_args!(
        "{} {state}, from log index {} on. Start {start}. Nothing is deleted until every disk has been looked at.",
        dir.display(),
        end.index
    ));
    if has_key {
        console::line("The master key fits and was not stored: provide it at every start, too.");
    }
    if is_member {
        console::line(
            "Run `cairn restore --rejoin DIR` on each other voter before you start it. It keeps its shards, and votes again.",
        );
        console::line(
            "Disks that joined after the backup may hold the only copies of shards, so do not empty them. Start a server with all its directories, and run `cairn restore --join-again DIR` on members that joined later.",
        );
    } else if args.backup.is_some() {
        console::line(
            "Directories that were added after the backup may hold the only copies of shards, so do not empty them.",
        );
    }
}

/// Says what a salvage has lost. Returns where the log ends.
fn told(restored: Restored) -> LogPosition {
    let Some(salvaged) = restored.salvaged else {
        return restored.end;
    };
    console::line(format_args!(
        "The metadata was salvaged: {}.",
        salvaged.cause
    ));
    match &salvaged.loss {
        None => console::line("No acknowledged change is missing."),
        Some(loss) => {
            console::line(format_args!(
                "{}. Objects that were written since are gone, and their shards are deleted after the next start has checked the disks. Objects that were deleted since are listed again, but may lack their data.",
                damaged_metadata::describe(loss)
            ));
            for (id, key) in &loss.keys {
                let key = String::from_utf8_lossy(key);
                let bucket = match loss.buckets.get(id) {
                    Some(name) => format!("the bucket {name}"),
                    None => format!("the bucket with the id {id}"),
                };
                console::line(format_args!(
                    "A change of this key in {bucket} is among the lost ones: {key:?}"
                ));
            }
        }
    }
    for folder in &salvaged.kept_in {
        console::line(format_args!(
            "The previous files are kept in {}. Delete that folder once the store works.",
            folder.display()
        ));
    }
    restored.end
}
