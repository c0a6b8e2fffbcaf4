//! `cairn backup`: complete backups. The crate `cairn-archive` has their format.

mod contents;
mod create;
mod list;
mod recover;
mod release;
mod restore;
mod schedule;
mod verify;

use cairn_archive::Archive;
use cairn_dirs::master_key;
use cairn_keys::MasterKey;

use crate::Fatal;
use crate::args::backup::fatal;
use crate::args::{BackupCommand, OpenTargetArgs, ReadBackupsArgs};
use crate::console::{self, counted};
use crate::runtime::block_on;

pub(crate) fn run(command: BackupCommand) -> Result<(), Fatal> {
    command.format().select();
    match command {
        BackupCommand::Create(args) => create::create(&args),
        BackupCommand::Schedule(args) => schedule::schedule(&args),
        BackupCommand::Prune(args) => create::prune(&args),
        BackupCommand::Forget(args) => schedule::forget(&args),
        BackupCommand::List(args) => block_on(list::run(&args)),
        BackupCommand::Ls(args) => block_on(contents::run(&args)),
        BackupCommand::Recover(args) => recover::run(&args),
        BackupCommand::Verify(args) => block_on(verify::run(&args)),
        BackupCommand::Restore(args) => block_on(restore::run(args)),
        BackupCommand::Release(args) => release::run(&args),
    }
}

async fn open(args: &ReadBackupsArgs) -> Result<Archive, Fatal> {
    open_with(&args.target, supplied_key(args)?).await
}

fn supplied_key(args: &ReadBackupsArgs) -> Result<MasterKey, Fatal> {
    let key = match (
        master_key::given(args.master_key_file.as_deref())?,
        &args.dir,
    ) {
        (None, Some(dir)) => master_key::read(dir)?,
        (given, _) => given,
    };
    let why = "backups are encrypted with the master key of their store. Name the key with --master-key-file, or a data directory that has the file master-key with --dir";
    key.ok_or_else(|| Fatal::new("backup", why))
}

async fn open_with(target: &OpenTargetArgs, key: MasterKey) -> Result<Archive, Fatal> {
    Archive::open(&target.connection(key)?).await.map_err(fatal)
}

fn warn_of_imports(importing_buckets: u64) {
    if let Some(warning) = cairn_archive::import_warning(importing_buckets) {
        console::notice(warning);
    }
}
