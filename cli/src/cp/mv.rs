//! `cairn mv`.

use cairn_transfer::{MoveOrder, MovedFolder, MovedObject, RemoteStore, TransferOutput as _};
use serde_json::json;

use super::connection::SignedLine;
use super::output::TerminalOutput;
use super::store_options;
use crate::Fatal;
use crate::args::{MvArgs, Place, Waiting};
use crate::bucket_settings::fatal;
use crate::console::{self, printable};

/// Renames an object or moves a folder. It is an error if an object stays behind.
pub(crate) fn rename(args: &MvArgs) -> Result<(), Fatal> {
    args.format.select();
    let refuse = |why: &str| Err(Fatal::new("mv", printable(why)));
    let (Place::Stored(from), Place::Stored(to)) = (&args.from, &args.to) else {
        return refuse("both sides must begin with s3://. `cairn cp` uploads and downloads files");
    };
    if from.bucket != to.bucket {
        return refuse(
            "both sides must be in one bucket. Between buckets, use `cairn cp` and then `cairn rm`",
        );
    }
    if args.access.as_of.is_some() {
        return refuse("--as-of is for commands that read");
    }
    if args.output.progress && !args.recursive {
        return refuse("--progress needs --recursive");
    }
    let line = SignedLine::new(&args.access)?;
    let output = TerminalOutput::of_changes(&args.output);
    let order = MoveOrder {
        store: &RemoteStore::new(&line, &output, store_options(&args.access, &line, None)),
        from: from.clone(),
        to: to.clone(),
        overwrites: !args.no_clobber,
    };
    let report = Report {
        args,
        output: &output,
    };
    if !args.recursive {
        let moved = if args.dry_run {
            order.plan_object()
        } else {
            order.rename_object()
        };
        report.object(&moved.map_err(|error| fatal(&error))?);
        return Ok(());
    }
    let mut job = None;
    let moved = if args.dry_run {
        order.plan_folder(&mut |object| report.object(object))
    } else {
        let started = order.start_folder().map_err(|error| fatal(&error))?;
        job.clone_from(&started.job);
        if let Some(name) = &job {
            if !args.waiting.waits(Waiting::Wait) {
                console::report(&json!({ "job": name }), |_| console::line(name));
                return Ok(());
            }
            report.line(&format!(
                "job: {name}, which goes on if this command is stopped"
            ));
        }
        started.finish()
    };
    output.clear_status();
    let moved = moved.map_err(|error| fatal(&error))?;
    report.folder(&moved, job.as_deref());
    if moved.problems.is_empty() {
        Ok(())
    } else {
        refuse(&moved.problems.join("; "))
    }
}

/// Prints what was moved. What was replaced is a warning, so it goes to standard error and ignores `--quiet`.
struct Report<'a> {
    args: &'a MvArgs,
    output: &'a TerminalOutput,
}

impl Report<'_> {
    fn line(&self, text: &str) {
        if !self.args.output.quiet {
            self.output.clear_status();
            let mark = if self.args.dry_run { "(dry run) " } else { "" };
            console::line(format_args!("{mark}{}", printable(text)));
        }
    }

    fn object(&self, moved: &MovedObject) {
        let MovedObject { from, to, replaced } = moved;
        if console::is_json() {
            let (from, to) = (from.to_string(), to.to_string());
            console::json(
                &json!({ "action": "move", "from": from, "to": to, "replaced": replaced }),
            );
            return;
        }
        self.line(&format!("moved: {from} to {to}"));
        match (*replaced, self.args.dry_run) {
            (Some(true), true) => self.line(&format!("replaced: {to}")),
            (Some(true), false) => self.output.note(&format!("replaced {to}")),
            (None, true) => self
                .output
                .note(&format!("you may not see whether {to} exists")),
            (Some(false), _) | (None, false) => {}
        }
    }

    fn folder(&self, moved: &MovedFolder, job: Option<&str>) {
        let bytes = (!self.args.dry_run).then_some(moved.bytes);
        if console::is_json() {
            console::json(&json!({
                "job": job,
                "objects": moved.objects,
                "bytes": bytes,
                "replaced": moved.replaced,
                "failures": moved.failures,
                "dry_run": self.args.dry_run,
            }));
            return;
        }
        let bytes = bytes.map_or_else(String::new, |bytes| format!(", {bytes} bytes"));
        self.line(&format!("moved: {}{bytes}", objects(moved.objects)));
        match moved.replaced {
            None | Some(0) => {}
            Some(count) if self.args.dry_run => self.line(&format!("replaced: {}", objects(count))),
            Some(count) => self.output.note(&format!("replaced {}", objects(count))),
        }
    }
}

fn objects(count: u64) -> String {
    console::counted(count, "object")
}
