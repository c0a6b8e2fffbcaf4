//! `cairn cp`, `sync`, `mv`, `ls`, `find`, `du` and the other commands for objects and buckets.
//!
//! The crate `cairn-transfer` does the work; this module connects and prints.

mod anonymous;
mod connection;
mod find;
mod lifecycle;
mod ls;
mod mv;
pub(crate) mod objects;
mod output;
mod presign;
mod stat;

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_model::typed;
use cairn_placement::amounts;
pub(crate) use cairn_transfer::digest_by_rule;
use cairn_transfer::{
    FolderOptions, RemoteStore, StoreOptions, TransferError, TransferRun, TransferTotals,
    WantedAttributes,
};
use serde::Serialize;

use self::connection::SignedLine;
pub(crate) use self::find::{entry_line, find, show_sizes};
pub(crate) use self::ls::{bucket_line, lines_of, list, print};
pub(crate) use self::mv::rename;
pub(crate) use self::output::TerminalOutput;
use crate::args::{AccessArgs, CpArgs, Place, SyncArgs, TransferArgs};
use crate::bucket_settings::fatal;
use crate::{Fatal, console};

/// No more is read of a file with a key.
const KEY_FILE_LEN_MAX: u64 = 1_024;

/// What `cairn cp` or `cairn sync` was asked to do.
struct Order<'a> {
    command: &'static str,
    /// At least one source.
    from: Vec<&'a Place>,
    to: &'a Place,
    args: &'a TransferArgs,
    version_id: Option<String>,
    /// `None` for a single file.
    folder: Option<FolderOptions>,
    lists_changes: bool,
}

/// Copies, and prints how much has travelled.
pub(crate) fn run(args: &CpArgs) -> Result<(), Fatal> {
    let mut from: Vec<_> = [&args.from, &args.to]
        .into_iter()
        .chain(&args.more)
        .collect();
    let to = from.pop().unwrap_or(&args.to);
    let order = Order {
        command: "cp",
        from,
        to,
        args: &args.transfer,
        version_id: args.version_id.clone(),
        folder: args.recursive.then(|| folder_options(&args.transfer)),
        lists_changes: args.transfer.dry_run,
    };
    order.carry_out()
}

/// Makes one side equal to the other, and prints each change.
pub(crate) fn sync(args: &SyncArgs) -> Result<(), Fatal> {
    let order = Order {
        command: "sync",
        from: vec![&args.from],
        to: &args.to,
        args: &args.transfer,
        version_id: None,
        folder: Some(FolderOptions {
            deletes: args.delete,
            deletions_max: args.max_delete,
            cache: if args.checksum {
                None
            } else {
                cache_folder("sync")
            },
            ..folder_options(&args.transfer)
        }),
        lists_changes: true,
    };
    order.carry_out()
}

fn cache_folder(name: &str) -> Option<PathBuf> {
    let named = std::env::var_os("XDG_CACHE_HOME")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute());
    let caches = named.or_else(|| Some(std::env::home_dir()?.join(".cache")))?;
    Some(caches.join("cairn").join(name))
}

fn folder_options(args: &TransferArgs) -> FolderOptions {
    FolderOptions {
        mount_cache: cache_folder("mounts"),
        filter: args.filter.0.clone(),
        skips_links: args.no_follow_symlinks,
        ..FolderOptions::default()
    }
}

fn store_options(args: &AccessArgs, line: &SignedLine, version_id: Option<String>) -> StoreOptions {
    StoreOptions {
        retry_for: Duration::from_secs(args.retry_for),
        attempts_max: line.attempts_max,
        as_of: args.as_of.clone(),
        allows_incomplete: args.allow_incomplete,
        version_id,
    }
}

fn check_failures(command: &str, failures: u64) -> Result<(), Fatal> {
    match failures {
        0 => Ok(()),
        1 => Err(Fatal::new(command, "1 failure, which is named above")),
        _ => Err(Fatal::new(
            command,
            format_args!("{failures} failures, which are named above"),
        )),
    }
}

pub(crate) fn customer_key(path: &Path) -> Result<[u8; 32], Fatal> {
    // The errors do not repeat the value, which may be the key itself.
    let refuse = |why: &dyn std::fmt::Display| Fatal::new("the file of --sse-c-key", why);
    let of_aws_cli = path.to_str().and_then(|path| path.strip_prefix("fileb://"));
    let file = std::fs::File::open(of_aws_cli.map_or(path, Path::new));
    let mut bytes = Vec::new();
    file.and_then(|file| file.take(KEY_FILE_LEN_MAX).read_to_end(&mut bytes))
        .map_err(|error| refuse(&error))?;
    let decoded = || {
        STANDARD
            .decode(typed::trim(str::from_utf8(&bytes).ok()?))
            .ok()?
            .try_into()
            .ok()
    };
    let key = bytes.as_slice().try_into().ok().or_else(decoded);
    key.ok_or_else(|| refuse(&"it must have 32 bytes, or their base64"))
}

impl Order<'_> {
    fn is_upload(&self) -> bool {
        matches!(self.to, Place::Stored(_))
    }

    /// Returns why an option would have no effect.
    fn objection(&self) -> Option<&'static str> {
        let reads_store = self
            .from
            .iter()
            .all(|from| matches!(from, Place::Stored(_)));
        if self.command == "sync" && reads_store && self.is_upload() {
            Some("one side must be a local folder. `cairn cp --recursive` copies within the store")
        } else if !reads_store && (self.version_id.is_some() || self.args.access.as_of.is_some()) {
            Some("--version-id and --as-of are for downloads and for copies within the store")
        } else if reads_store && self.args.base.is_some() {
            Some("--base is for uploads")
        } else if self.args.no_follow_symlinks && (reads_store || self.folder.is_none()) {
            Some("--no-follow-symlinks is for uploads of folders")
        } else if self.folder.is_none() && !self.args.filter.0.is_empty() {
            Some("--exclude and --include need --recursive")
        } else if self.args.filter.0.only_includes() {
            Some(
                "--include alone would copy everything. To copy only some names, put --exclude '*' before it",
            )
        } else if self.from.len() > 1 && (self.folder.is_some() || self.version_id.is_some()) {
            Some("--recursive and --version-id take one source")
        } else if self.args.format.json && matches!(self.to, Place::Stream) {
            Some("--json and the content cannot share standard output")
        } else {
            None
        }
    }

    fn carry_out(&self) -> Result<(), Fatal> {
        self.args.format.select();
        let refuse = |why: &str| Fatal::new(self.command, why);
        if let Some(why) = self.objection() {
            return Err(refuse(why));
        }
        let wanted = WantedAttributes {
            headers: self
                .args
                .headers(self.is_upload())
                .map_err(|why| refuse(&why))?,
            customer_key: self
                .args
                .sse_c_key
                .as_deref()
                .map(customer_key)
                .transpose()?,
        };
        let line = SignedLine::new(&self.args.access)?;
        let output = TerminalOutput::new(self.args, self.lists_changes);
        let store = RemoteStore::new(
            &line,
            &output,
            store_options(&self.args.access, &line, self.version_id.clone()),
        );
        let run =
            TransferRun::new(&store, wanted, self.args.dry_run).with_base(self.args.base.clone());
        let copied = match self.from.as_slice() {
            [from] => self.copy(&run, from),
            _ => self.copy_several(&run),
        };
        let copied = copied.map_err(refuse)?;
        output.clear_status();
        self.report(&output, run.totals(), copied.as_ref().err());
        copied.map_err(|error| fatal(&error))?;
        check_failures(self.command, run.failures())
    }

    /// The outer error says why the two sides do not fit together.
    fn copy(
        &self,
        run: &TransferRun<'_>,
        from: &Place,
    ) -> Result<Result<(), TransferError>, &'static str> {
        Ok(match (from, self.to, &self.folder) {
            (Place::Local(from), Place::Stored(to), None) => run.upload_file(from, to),
            (Place::Local(from), Place::Stored(to), Some(options)) => {
                run.upload_folder(from, to, options)
            }
            (Place::Stream, Place::Stored(to), None) => run.upload_stream(std::io::stdin(), to),
            (Place::Stored(from), Place::Local(to), None) => run.download_file(from, to),
            (Place::Stored(from), Place::Local(to), Some(options)) => {
                run.download_folder(from, to, options)
            }
            (Place::Stored(from), Place::Stream, None) => {
                run.download_stream(from, console::output())
            }
            (Place::Stream, _, Some(_)) | (_, Place::Stream, Some(_)) => {
                return Err("- stands for one content, and not for a folder");
            }
            (Place::Stored(from), Place::Stored(to), None) => run.copy_object(from, to),
            (Place::Stored(from), Place::Stored(to), Some(options)) => {
                run.copy_folder(from, to, &options.filter)
            }
            _ => return Err("at least one side must begin with s3://"),
        })
    }

    fn copy_several(
        &self,
        run: &TransferRun<'_>,
    ) -> Result<Result<(), TransferError>, &'static str> {
        let (mut files, mut objects) = (Vec::new(), Vec::new());
        for from in &self.from {
            match from {
                Place::Local(path) => files.push(path.clone()),
                Place::Stored(object) => objects.push(object.clone()),
                Place::Stream => return Err("- cannot be one of several sources"),
            }
        }
        match self.to {
            Place::Stored(to) if objects.is_empty() => Ok(run.upload_files(&files, to)),
            Place::Stored(to) if files.is_empty() => Ok(run.copy_objects(&objects, to)),
            Place::Local(to) if files.is_empty() => Ok(run.download_files(&objects, to)),
            Place::Stream => Err("`cairn cat` writes several objects to standard output"),
            Place::Stored(_) => Err("the sources must be all files or all objects"),
            Place::Local(_) => Err("either all sources or the destination must begin with s3://"),
        }
    }

    /// Prints the counts. Those of losses are also printed if an `error` has ended the run.
    fn report(
        &self,
        output: &TerminalOutput,
        mut totals: TransferTotals,
        error: Option<&TransferError>,
    ) {
        #[derive(Serialize)]
        struct Summary {
            #[serde(flatten)]
            totals: TransferTotals,
            dry_run: bool,
        }
        let dry_run = self.args.dry_run;
        if self.args.format.json {
            totals.failures += u64::from(error.is_some());
            return console::json(&Summary { totals, dry_run });
        }
        if self.args.output.quiet || matches!(self.to, Place::Stream) {
            return;
        }
        if error.is_none() {
            output.result(&totals.summary(self.args.human_readable.then_some(amounts::size)));
        }
        let TransferTotals {
            replaced, deleted, ..
        } = totals;
        if replaced + deleted > 0 && (self.folder.is_some() || self.from.len() > 1) {
            let mark = if dry_run { "(dry run) " } else { "" };
            console::notice(format_args!("{mark}{replaced} replaced, {deleted} deleted"));
        }
    }
}
