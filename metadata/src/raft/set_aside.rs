//! Moves the unusable files of a member into a folder, and back for `cairn restore`.
//!
//! The folder has the layout of a member's directory, and there is only one. The [`Phase`] is stored before each step, and
//! every step can be repeated, so a start continues after a crash.

use cairn_world::Disk;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use super::LogPosition;
use super::errors::OpenError;
use super::generations::{self, StoreFactory};
use super::salvage::Damage;
use super::settings::RaftSettings;
use super::standing::{Phase, Record};
use crate::journal::{self, JournalSettings, Survey};
use crate::snapshot::is_own_file;

/// The folder with the files that a member had before it last rebuilt its metadata from the other voters.
pub const SET_ASIDE: &str = "set-aside";

/// Whether the stopped member on `disk` has given up its files, and has not rebuilt its metadata yet.
#[must_use]
pub fn is_rejoining(disk: &dyn Disk) -> bool {
    Record::load(disk).is_ok_and(|record| record.phase != Phase::InUse)
}

/// Whether a start answers this damage by rebuilding the metadata from the other voters.
#[must_use]
pub fn rejoins_after(damage: &Damage, disk: &dyn Disk) -> bool {
    Record::load(disk).is_ok_and(|record| record.can_rejoin(damage))
}

/// Makes the next start of a stopped member set its files aside, if it has any, and rebuild them from the other voters.
///
/// # Errors
/// The disk failed.
pub fn give_up_files(disk: &dyn Disk) -> io::Result<()> {
    let mut record = Record::load(disk)?;
    record.give_up();
    record.save(disk)
}

fn within(folder: &str, name: &str) -> String {
    match folder {
        "" => name.to_owned(),
        _ => format!("{folder}/{name}"),
    }
}

/// The journal, the snapshots and the stores of a member.
struct Files<'a> {
    settings: &'a RaftSettings,
    disk: &'a dyn Disk,
    stores: &'a dyn StoreFactory,
}

impl Files<'_> {
    /// The files below `root`, as paths from there.
    fn list(&self, root: &str) -> io::Result<Vec<String>> {
        let list = |folder: &str| match self.disk.list(folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            listed => listed,
        };
        let mut files = list(root)?;
        files.retain(|name| is_own_file(name) && name.starts_with(&self.settings.pointer));
        for folder in self.folders() {
            let names = list(&within(root, folder))?;
            let own = names.iter().filter(|name| is_own_file(name));
            let unlocked = own.filter(|name| *name != "lock");
            files.extend(unlocked.map(|name| within(folder, name)));
        }
        Ok(files)
    }

    fn folders(&self) -> [&str; 2] {
        [&self.settings.journal.dir, &self.settings.snapshot_dir]
    }

    fn create_folders(&self, root: &str) -> io::Result<()> {
        let mut folders = self.folders().into_iter();
        folders.try_for_each(|folder| self.disk.create_dir(&within(root, folder)))
    }

    fn sync(&self, root: &str) -> io::Result<()> {
        for folder in self.folders() {
            self.disk.sync_dir(&within(root, folder))?;
        }
        self.disk.sync_dir(root)
    }

    fn store_names(&self, root: &str) -> io::Result<BTreeSet<String>> {
        if root == SET_ASIDE {
            return Ok(self.stores.existing_in(root).into_iter().collect());
        }
        let mut names: BTreeSet<String> = self.stores.existing().into_iter().collect();
        names.extend(generations::find(
            self.disk,
            &self.settings.pointer,
            self.stores,
        )?);
        Ok(names)
    }

    fn remove(&self, root: &str) -> Result<(), OpenError> {
        self.create_folders(root)?;
        for name in self.store_names(root)? {
            self.stores.remove(&within(root, &name))?;
        }
        for name in self.list(root)? {
            self.disk.remove(&within(root, &name))?;
        }
        Ok(self.sync(root)?)
    }

    fn transfer(&self, from: &str, to: &str) -> Result<(), OpenError> {
        self.create_folders(from)?;
        self.create_folders(to)?;
        for name in self.store_names(from)? {
            let (from, to) = (within(from, &name), within(to, &name));
            self.stores.rename(&from, &to)?;
        }
        for name in self.list(from)? {
            self.disk.rename(&within(from, &name), &within(to, &name))?;
        }
        self.sync(to)?;
        Ok(self.sync(from)?)
    }
}

fn enter(phase: Phase, record: &mut Record, disk: &dyn Disk) -> io::Result<()> {
    record.phase = phase;
    record.save(disk)
}

/// Makes a stopped member give up its files, because another voter was restored. It also forgets the counters of the other
/// members, which that history does not continue. The next start sets the files aside.
///
/// # Errors
/// The member runs, or the disk failed.
pub fn abandon_history(settings: &RaftSettings, disk: &dyn Disk) -> Result<(), OpenError> {
    let _lock = journal::lock(disk, &settings.journal)?;
    let mut record = Record::load(disk)?;
    record.give_up();
    record.others.clear();
    Ok(record.save(disk)?)
}

/// Empties the directory of a member that has given up its files. Does nothing for any other member.
pub(super) fn make_room(
    settings: &RaftSettings,
    disk: &dyn Disk,
    stores: &dyn StoreFactory,
) -> Result<(), OpenError> {
    let _lock = journal::lock(disk, &settings.journal)?;
    let mut record = Record::load(disk)?;
    if matches!(record.phase, Phase::InUse | Phase::CatchingUp) {
        return Ok(());
    }
    let files = Files {
        settings,
        disk,
        stores,
    };
    let former = generations::find(disk, &settings.pointer, stores)?;
    if record.phase == Phase::Unusable {
        files.remove(SET_ASIDE)?;
        enter(Phase::Moving, &mut record, disk)?;
    }
    if record.phase == Phase::Moving {
        files.transfer("", SET_ASIDE)?;
        enter(Phase::Waiting, &mut record, disk)?;
    }
    files.remove("")?;
    generations::begin_after(former.as_deref(), disk, &settings.pointer, stores)?;
    Ok(())
}

fn survey(settings: &RaftSettings, disk: &Arc<dyn Disk>, root: &str) -> Option<Survey> {
    let journal = JournalSettings {
        dir: within(root, &settings.journal.dir),
        ..settings.journal.clone()
    };
    Survey::read(disk, &journal).ok()
}

/// Where the longer log of a rejoining member ends. `None` for any other member.
pub(super) fn end_of_log(settings: &RaftSettings, disk: &Arc<dyn Disk>) -> Option<LogPosition> {
    if !is_rejoining(disk.as_ref()) {
        return None;
    }
    let end = |root| survey(settings, disk, root)?.state().last;
    end("").max(end(SET_ASIDE))
}

/// Gives a stopped member that has not finished its rejoin the files that it set aside, unless it has received a later
/// state. Returns whether the member was rejoining, so that its state may lack acknowledged changes. The next start sets
/// the files aside again, unless a restore makes the member a cluster of its own.
///
/// # Errors
/// The member runs, or the disk failed. The call can be repeated.
pub fn take_back(
    settings: &RaftSettings,
    disk: &Arc<dyn Disk>,
    stores: &dyn StoreFactory,
) -> Result<bool, OpenError> {
    if !is_rejoining(disk.as_ref()) {
        return Ok(false);
    }
    let _lock = journal::lock(disk.as_ref(), &settings.journal)?;
    let mut record = Record::load(disk.as_ref())?;
    let files = Files {
        settings,
        disk: disk.as_ref(),
        stores,
    };
    if record.phase == Phase::CatchingUp {
        let received = survey(settings, disk, "").and_then(|found| found.state().last);
        // A damaged journal does not tell how far its store is, but the admission came later than all of it.
        let aside = match survey(settings, disk, SET_ASIDE) {
            Some(intact) if intact.damage.is_none() => intact.state().last,
            _ => record.incarnation.map(|own| own.admitted),
        };
        if received > aside {
            return Ok(true);
        }
        record.give_up();
        record.save(files.disk)?;
    }
    if record.phase == Phase::Waiting {
        files.remove("")?;
        enter(Phase::Moving, &mut record, files.disk)?;
    }
    if record.phase == Phase::Moving {
        files.transfer(SET_ASIDE, "")?;
    }
    Ok(true)
}
