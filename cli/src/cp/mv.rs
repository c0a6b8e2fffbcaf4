//! `cairn mv`.

use cairn_transfer::{MoveOrder, RemoteStore, TransferOutput as _};

use super::connection::SignedLine;
use super::output::TerminalOutput;
use super::{fatal, store_options};
use crate::Fatal;
use crate::admin::printable;
use crate::args::{MvArgs, Place};

/// Renames an object or moves a folder. It is an error if an object stays behind.
pub(crate) fn rename(args: &MvArgs) -> Result<(), Fatal> {
    let refuse = |why: &str| Err(Fatal::new("mv", printable(why)));
    let (Place::Stored(from), Place::Stored(to)) = (&args.from, &args.to) else {
        return refuse("both sides must begin with s3://. `cairn cp` uploads and downloads files");
    };
    if from.bucket != to.bucket {
        return refuse(
            "both sides must be in one bucket. Between buckets, use `aws s3 mv`, or `cairn admin job submit copy` and \
             then `cairn admin job submit delete`",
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
    if !args.recursive {
        let to = order.rename_object().map_err(|error| fatal(&error))?;
        output.change("moved", &format!("{from} to {to}"));
        return Ok(());
    }
    let moved = order.move_folder();
    output.clear_status();
    let moved = moved.map_err(|error| fatal(&error))?;
    let noun = if moved.objects == 1 {
        "object"
    } else {
        "objects"
    };
    output.change(
        "moved",
        &format!("{} {noun}, {} bytes", moved.objects, moved.bytes),
    );
    if moved.problems.is_empty() {
        Ok(())
    } else {
        refuse(&moved.problems.join("; "))
    }
}
