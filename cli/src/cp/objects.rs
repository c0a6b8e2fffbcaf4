//! `cairn rm`, `cat`, `undo`, `mb`, `rb` and `versioning`.

use std::io::{self, ErrorKind, Write};

use cairn_objects::Timestamp;
use cairn_transfer::{
    BucketRemoval, BucketVersioning, ObjectName, RemoteStore, TransferError, TransferRun, Undone,
    UndoneChange, WantedAttributes,
};
use serde_json::json;

use super::output::TerminalOutput;
use super::{SignedLine, check_failures, customer_key, presign, stat, store_options};
use crate::Fatal;
use crate::args::FormatArgs;
use crate::args::objects::{
    CatArgs, DeletionArgs, ObjectCommand, OneBucketArgs, PresentAccessArgs, RbArgs, RmArgs,
    UndoArgs, VersioningCommand,
};
use crate::bucket_settings::fatal;
use crate::client::Client;
use crate::console::{self, printable};

pub(crate) fn run(command: &ObjectCommand) -> Result<(), Fatal> {
    match command {
        ObjectCommand::Rm(args) => remove(args),
        ObjectCommand::Cat(args) => concatenate(args),
        ObjectCommand::Stat(args) => stat::run(args),
        ObjectCommand::Undo(args) => undo(args),
        ObjectCommand::Presign(args) => presign::run(args),
        ObjectCommand::Anonymous(command) => super::anonymous::run(command),
        ObjectCommand::Lifecycle(command) => super::lifecycle::run(command),
        ObjectCommand::Mb(args) => make_bucket(args),
        ObjectCommand::Rb(args) => remove_bucket(args),
        ObjectCommand::Versioning(VersioningCommand::Show(args)) => versioning(args, None),
        ObjectCommand::Versioning(VersioningCommand::Enable(args)) => {
            versioning(args, Some(BucketVersioning::Enabled))
        }
        ObjectCommand::Versioning(VersioningCommand::Suspend(args)) => {
            versioning(args, Some(BucketVersioning::Suspended))
        }
    }
}

fn check_version(version_id: Option<&String>, objects: &[ObjectName]) -> Result<(), Fatal> {
    if version_id.is_some() && objects.len() > 1 {
        return Err(Fatal::new(
            "--version-id",
            "a version belongs to one object",
        ));
    }
    Ok(())
}

fn remove(args: &RmArgs) -> Result<(), Fatal> {
    let filter = &args.filter.0;
    if !args.recursive && !filter.is_empty() {
        return Err(Fatal::new("rm", "--exclude and --include need --recursive"));
    }
    if filter.only_includes() {
        let why = "--include alone would delete everything. To delete only some names, put --exclude '*' before it";
        return Err(Fatal::new("rm", why));
    }
    check_version(args.version_id.as_ref(), &args.objects)?;
    delete("rm", &args.deletion, args.version_id.clone(), |run| {
        args.objects.iter().try_for_each(|object| {
            if args.recursive {
                run.remove_folder(object, filter)
            } else {
                run.remove_object(object)
            }
        })
    })
}

fn remove_bucket(args: &RbArgs) -> Result<(), Fatal> {
    let removal = match (args.force, args.all_versions) {
        (false, _) => BucketRemoval::Empty,
        (true, false) => BucketRemoval::WithObjects,
        (true, true) => BucketRemoval::WithVersions,
    };
    delete("rb", &args.deletion, None, |run| {
        run.remove_bucket(&args.bucket, removal)
    })
}

/// Runs deletions, and prints their number even if they end early.
fn delete(
    command: &str,
    args: &DeletionArgs,
    version_id: Option<String>,
    step: impl FnOnce(&TransferRun<'_>) -> Result<(), TransferError>,
) -> Result<(), Fatal> {
    args.format.select();
    let access = args.access.checked()?;
    let line = SignedLine::new(access)?;
    let output = TerminalOutput::of_run(&args.output, args.dry_run);
    let store = RemoteStore::new(&line, &output, store_options(access, &line, version_id));
    let run = TransferRun::new(&store, WantedAttributes::default(), args.dry_run);
    let outcome = step(&run);
    output.clear_status();
    let totals = run.totals();
    if args.format.json {
        console::json(&json!({
            "deleted": totals.deleted,
            "failures": totals.failures + u64::from(outcome.is_err()),
            "dry_run": args.dry_run,
        }));
    } else if !args.output.quiet && (totals.deleted > 0 || (command == "rm" && outcome.is_ok())) {
        output.result(&format!("{} deleted", totals.deleted));
    }
    outcome.map_err(|error| fatal(&error))?;
    check_failures(command, totals.failures)
}

/// The connection of a command that reads objects.
pub(super) struct Reading<'a> {
    pub(super) client: &'a Client,
    pub(super) store: &'a RemoteStore<'a>,
    pub(super) run: TransferRun<'a>,
    pub(super) output: &'a TerminalOutput,
}

/// Runs a step with a connection that reads the objects of the arguments.
pub(super) fn read(
    args: &CatArgs,
    step: impl FnOnce(&Reading<'_>) -> Result<(), Fatal>,
) -> Result<(), Fatal> {
    check_version(args.version_id.as_ref(), &args.objects)?;
    let wanted = WantedAttributes {
        customer_key: args.sse_c_key.as_deref().map(customer_key).transpose()?,
        ..WantedAttributes::default()
    };
    let line = SignedLine::new(&args.access)?;
    let output = TerminalOutput::default();
    let options = store_options(&args.access, &line, args.version_id.clone());
    let store = RemoteStore::new(&line, &output, options);
    step(&Reading {
        client: &line.client,
        store: &store,
        run: TransferRun::new(&store, wanted, false),
        output: &output,
    })
}

/// Standard output, which notices that its reader has left, as `head` does.
#[derive(Default)]
struct PipedOutput {
    is_closed: bool,
}

impl PipedOutput {
    fn watch<T>(&mut self, outcome: io::Result<T>) -> io::Result<T> {
        outcome.inspect_err(|error| self.is_closed = error.kind() == ErrorKind::BrokenPipe)
    }
}

impl Write for PipedOutput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.watch(console::output().write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.watch(console::output().flush())
    }
}

fn concatenate(args: &CatArgs) -> Result<(), Fatal> {
    if let Some(folder) = args.objects.iter().find(|object| object.is_folder()) {
        return Err(Fatal::new(printable(&folder.to_string()), "it is a folder"));
    }
    read(args, |Reading { run, .. }| {
        let mut output = PipedOutput::default();
        let written = args
            .objects
            .iter()
            .try_for_each(|object| run.download_stream(object, &mut output));
        match written {
            Err(error) if !output.is_closed => Err(fatal(&error)),
            _ => Ok(()),
        }
    })
}

fn undo(args: &UndoArgs) -> Result<(), Fatal> {
    args.format.select();
    if args.object.bucket.is_empty() || (args.object.key.is_empty() && !args.recursive) {
        let why = "name an object, or a folder or bucket with --recursive";
        return Err(Fatal::new("undo", why));
    }
    let since = args.since.as_deref().map(|text| {
        Timestamp::from_rfc3339(text)
            .ok_or_else(|| Fatal::new("--since", "the time is out of range"))
    });
    let since = since.transpose()?;
    let access = args.access.checked()?;
    let line = SignedLine::new(access)?;
    let output = TerminalOutput::of_results(args.dry_run);
    let store = RemoteStore::new(&line, &output, store_options(access, &line, None));
    let run = TransferRun::new(&store, WantedAttributes::default(), args.dry_run);
    let report = |undone: &Undone| print_undone(&output, undone, args);
    if !args.recursive {
        let undone = run.undo(&args.object);
        let name = printable(&args.object.to_string());
        report(&undone.map_err(|error| Fatal::new(name, fatal(&error)))?);
        return Ok(());
    }
    let outcome = run.undo_folder(&args.object, since, &report);
    let totals = run.totals();
    let failures = totals.failures + u64::from(outcome.is_err());
    let summary =
        json!({ "restored": totals.files, "failures": failures, "dry_run": args.dry_run });
    console::report(&summary, |_| {
        if totals.files > 0 {
            output.result(&format!("{} restored", totals.files));
        }
    });
    outcome.map_err(|error| fatal(&error))?;
    check_failures("undo", totals.failures)
}

fn print_undone(output: &TerminalOutput, undone: &Undone, args: &UndoArgs) {
    let (name, version_id) = (undone.object.to_string(), &undone.version_id);
    let deleted = undone.deleted.map(Timestamp::to_iso8601);
    let document = json!({
        "action": "undo", "name": name, "undone": undone.change, "source_version_id": version_id,
        "deleted": deleted, "dry_run": args.dry_run,
    });
    let verb = match undone.change {
        UndoneChange::Overwrite => "overwritten",
        UndoneChange::Deletion => "deleted",
    };
    let when = deleted
        .map(|time| format!(" at {time}"))
        .unwrap_or_default();
    console::report(&document, |_| {
        output.result(&format!(
            "restored: {name} as it was before it was {verb}{when} (version {version_id})"
        ));
    });
}

/// Runs a step with a connection to the store. The step gets the region of the connection too.
pub(super) fn with_store<T>(
    format: &FormatArgs,
    access: &PresentAccessArgs,
    step: impl FnOnce(&RemoteStore<'_>, &str) -> Result<T, Fatal>,
) -> Result<T, Fatal> {
    format.select();
    let access = access.checked()?;
    let line = SignedLine::new(access)?;
    let output = TerminalOutput::default();
    let store = RemoteStore::new(&line, &output, store_options(access, &line, None));
    step(&store, line.client.signer()?.region)
}

fn with_bucket<T>(
    args: &OneBucketArgs,
    step: impl FnOnce(&RemoteStore<'_>, &str) -> Result<T, TransferError>,
) -> Result<T, Fatal> {
    with_store(&args.format, &args.access, |store, region| {
        step(store, region).map_err(|error| fatal(&error))
    })
}

fn make_bucket(args: &OneBucketArgs) -> Result<(), Fatal> {
    with_bucket(args, |store, region| {
        store.create_bucket(&args.bucket, region)
    })?;
    let name = format!("s3://{}", args.bucket);
    console::report(&json!({ "action": "make_bucket", "name": name }), |_| {
        console::line(format_args!("make_bucket: {}", printable(&name)));
    });
    Ok(())
}

/// Prints the versioning of a bucket, after it has set the `wanted` one.
fn versioning(args: &OneBucketArgs, wanted: Option<BucketVersioning>) -> Result<(), Fatal> {
    let state = with_bucket(args, |store, _| match wanted {
        Some(state) => store.set_versioning(&args.bucket, state).map(|()| state),
        None => store.versioning(&args.bucket),
    })?;
    console::report(
        &json!({ "bucket": args.bucket, "versioning": state }),
        |_| {
            let state = state.name().to_lowercase();
            console::line(format_args!(
                "s3://{}: versioning is {state}",
                printable(&args.bucket)
            ));
        },
    );
    Ok(())
}
