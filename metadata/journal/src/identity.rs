//! The identity file of the journal. It says which cluster and member the journal belongs to, whether the journal was
//! completely created, and which lap was the newest. The newest lap lets recovery notice that the newest segment is
//! missing.

use bytes::{Buf, BufMut};
use cairn_world::{Disk, Entropy};

use super::format::{NUMBER_MAX, Seed};
use super::two_slot::TwoSlot;
use super::{JournalError, JournalSettings};

const KIND: &[u8] = b"cairn journal identity 1";

/// The content of the identity file.
#[derive(Debug)]
pub(super) enum Identity {
    /// There is no file.
    Missing,
    /// The file has no valid content.
    Unreadable,
    /// The journal was not completely created, and has acknowledged nothing.
    Unfinished(TwoSlot, Seed),
    /// The journal is in use.
    Ready(Keeper),
}

/// The identity of a journal in use.
#[derive(Debug)]
pub(super) struct Keeper {
    slots: TwoSlot,
    pub(super) seed: Seed,
    /// The newest lap that was recorded. There may be a newer one.
    pub(super) newest_lap: u64,
}

impl Keeper {
    /// Records a lap whose first group is durable.
    pub(super) fn note_lap(&mut self, lap: u64) -> std::io::Result<()> {
        self.slots.write(&encode(true, &self.seed, lap))?;
        self.newest_lap = lap;
        Ok(())
    }

    pub(super) fn has_invalid_slot(&self) -> bool {
        self.slots.has_invalid_slot()
    }

    /// Writes the identity to a new file, which takes the place of a damaged or missing one on every replica of the disk.
    pub(super) fn replace_file(
        &mut self,
        disk: &dyn Disk,
        settings: &JournalSettings,
    ) -> std::io::Result<()> {
        let (name, value) = (name(settings), encode(true, &self.seed, self.newest_lap));
        let unfinished = format!("{name}-new");
        let mut slots = TwoSlot::create(disk, &unfinished, KIND, &value)?;
        slots.write(&value)?;
        disk.rename(&unfinished, &name)?;
        self.slots = slots;
        disk.sync_dir(&settings.dir)
    }
}

/// Makes the segments with this seed the journal, whatever the identity file contained. One write decides.
pub(super) fn overwrite(
    disk: &dyn Disk,
    settings: &JournalSettings,
    seed: &Seed,
    newest_lap: u64,
) -> Result<(), JournalError> {
    let (name, value) = (name(settings), encode(true, seed, newest_lap));
    let write = || match TwoSlot::open(disk, &name, KIND)? {
        Some((mut slots, _)) => slots.write_both(&value),
        None => TwoSlot::create(disk, &name, KIND, &value)?.write(&value),
    };
    write().map_err(|error| JournalError::failed("write identity", &error))
}

pub(super) fn name(settings: &JournalSettings) -> String {
    format!("{}/identity", settings.dir)
}

/// Reads the identity file, and checks that the journal belongs to this member.
pub(super) fn load(disk: &dyn Disk, settings: &JournalSettings) -> Result<Identity, JournalError> {
    let opened = TwoSlot::open(disk, &name(settings), KIND)
        .map_err(|error| JournalError::failed("open identity", &error))?;
    let Some((slots, value)) = opened else {
        return Ok(Identity::Missing);
    };
    let Some((ready, seed, newest_lap)) = value.as_deref().and_then(decode) else {
        return Ok(Identity::Unreadable);
    };
    if seed.cluster_id != settings.cluster_id || seed.node_id != settings.node_id {
        return Err(JournalError::Foreign {
            cluster: hex::encode(seed.cluster_id),
            node: seed.node_id,
        });
    }
    Ok(if ready {
        Identity::Ready(Keeper {
            slots,
            seed,
            newest_lap,
        })
    } else {
        Identity::Unfinished(slots, seed)
    })
}

/// The cluster and the member that the journal on `disk` belongs to, whichever `settings` names. Returns `None` if its
/// identity cannot be read.
pub fn owner(disk: &dyn Disk, settings: &JournalSettings) -> Option<([u8; 16], u64)> {
    let (_slots, value) = TwoSlot::open(disk, &name(settings), KIND).ok()??;
    let (_ready, seed, _newest_lap) = decode(&value?)?;
    Some((seed.cluster_id, seed.node_id))
}

/// Creates the identity file of a new journal with a random salt. The journal counts as unfinished until [`finish`] is
/// called.
pub(super) fn begin(
    disk: &dyn Disk,
    settings: &JournalSettings,
    entropy: &dyn Entropy,
) -> Result<(TwoSlot, Seed), JournalError> {
    let mut salt = [0; 16];
    entropy.fill(&mut salt);
    let seed = Seed {
        salt,
        cluster_id: settings.cluster_id,
        node_id: settings.node_id,
    };
    let slots = TwoSlot::create(disk, &name(settings), KIND, &encode(false, &seed, 0))
        .map_err(|error| JournalError::failed("write identity", &error))?;
    Ok((slots, seed))
}

/// Records that the journal was completely created. The record is written twice, so that both slots have it in case a
/// block goes bad.
pub(super) fn finish(slots: TwoSlot, seed: Seed, lap: u64) -> Result<Keeper, JournalError> {
    let mut keeper = Keeper {
        slots,
        seed,
        newest_lap: lap,
    };
    for _ in 0..2 {
        keeper
            .note_lap(lap)
            .map_err(|error| JournalError::failed("write identity", &error))?;
    }
    Ok(keeper)
}

fn encode(ready: bool, seed: &Seed, newest_lap: u64) -> Vec<u8> {
    let mut out = Vec::with_capacity(49);
    out.put_u8(u8::from(ready));
    out.put_slice(&seed.cluster_id);
    out.put_u64_le(seed.node_id);
    out.put_slice(&seed.salt);
    out.put_u64_le(newest_lap);
    out
}

fn decode(mut value: &[u8]) -> Option<(bool, Seed, u64)> {
    let ready = match value.try_get_u8().ok()? {
        0 => false,
        1 => true,
        _ => return None,
    };
    let mut seed = Seed {
        salt: [0; 16],
        cluster_id: [0; 16],
        node_id: 0,
    };
    value.try_copy_to_slice(&mut seed.cluster_id).ok()?;
    seed.node_id = value.try_get_u64_le().ok()?;
    value.try_copy_to_slice(&mut seed.salt).ok()?;
    let newest_lap = value.try_get_u64_le().ok()?;
    (value.is_empty() && newest_lap <= NUMBER_MAX).then_some((ready, seed, newest_lap))
}
