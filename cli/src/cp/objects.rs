//! `cairn rm`, `cat`, `undo`, `mb`, `rb` and `versioning`.

use std::io::{self, ErrorKind, Write};

use cairn_transfer::{
    BucketRemoval, BucketVersioning, ObjectName, RemoteStore, TransferError, TransferRun,
    UndoneChange, WantedAttributes,
};
use serde_json::json;

use super::output::TerminalOutput;
use super::{SignedLine, check_failures, customer_key, fatal, presign, stat, store_options};
use crate::admin::printable;
use crate::args::objects::{
    CatArgs, DeletionArgs, ObjectCommand, OneBucketArgs, RbArgs, RmArgs, UndoArgs,
    VersioningCommand,
};
use crate::client::Client;
use crate::{Fatal, console};

pub(crate) fn run(command: &ObjectCommand) -> Result<(), Fatal> {
    match command {
        ObjectCommand::Rm(args) => remove(args),
        ObjectCommand::Cat(args) => concatenate(args),
        ObjectCommand::Stat(args) => stat::run(args),
        ObjectCommand::Undo(args) => undo(args),
        ObjectCommand::Presign(args) => presign::run(args),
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
    let access = args.access.checked()?;
    let line = SignedLine::new(access)?;
    let output = TerminalOutput::default();
    let store = RemoteStore::new(&line, &output, store_options(access, &line, None));
    let name = args.object.to_string();
    let undone = store.undo(&args.object);
    let (change, version_id) =
        undone.map_err(|error| Fatal::new(printable(&name), fatal(&error)))?;
    let document = json!({ "action": "undo", "name": name, "undone": change, "source_version_id": version_id });
    let verb = match change {
        UndoneChange::Overwrite => "overwritten",
        UndoneChange::Deletion => "deleted",
    };
    console::report(&document, |_| {
        output.result(&format!(
            "restored: {name} as it was before it was {verb} (version {version_id})"
        ));
    });
    Ok(())
}

/// Runs a step for the bucket of the arguments. It gets the region of the connection too.
fn with_bucket<T>(
    args: &OneBucketArgs,
    step: impl FnOnce(&RemoteStore<'_>, &str) -> Result<T, TransferError>,
) -> Result<T, Fatal> {
    args.format.select();
    let access = args.access.checked()?;
    let line = SignedLine::new(access)?;
    let output = TerminalOutput::default();
    let store = RemoteStore::new(&line, &output, store_options(access, &line, None));
    step(&store, line.client.signer()?.region).map_err(|error| fatal(&error))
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
