//! A machine, with the data that survives its processes, and the effects of a crash.
//!
//! ```text
//!   power cut    unsynced sectors: any subset survives;  stores: the last persist point and a few more batches
//!   kill -9      all written data survives, but unsynced data stays unsynced
//! ```

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use cairn_keys::MasterKey;
use cairn_metadata::keys::{HeldKey, KeyStore};
use cairn_metadata::raft::StoreFactory;
use cairn_store::memory::MemoryStore;
use cairn_store::{OrderedStore, StoreError};
use cairn_wire::metadata::MembersAnswer;
use cairn_world::sim::{SeededRng, SimDisk};

use crate::clock::MachineTime;
use crate::ssd::Ssd;

/// The sizes of data disks in bytes. They differ, so that the disks get different numbers of slots.
const CAPACITIES: [u64; 4] = [3 << 38, 1 << 40, 1 << 40, 3 << 39];

/// The generations of a store, kept in memory.
#[derive(Clone, Default)]
pub(crate) struct Generations(Arc<Mutex<BTreeMap<String, MemoryStore>>>);

impl StoreFactory for Generations {
    fn open(&self, name: &str) -> Result<Arc<dyn OrderedStore>, StoreError> {
        let mut stores = self.0.lock().unwrap();
        Ok(Arc::new(stores.entry(name.to_owned()).or_default().clone()))
    }

    fn remove(&self, name: &str) -> Result<(), StoreError> {
        self.0.lock().unwrap().remove(name);
        Ok(())
    }
}

impl Generations {
    /// The state of each store after a crash: `batches` batches after its persist point survive, except the
    /// lost one.
    fn after(&self, batches: u64, lost: Option<u64>) -> Self {
        let stores = self.0.lock().unwrap();
        let kept = stores
            .iter()
            .map(|(name, store)| (name.clone(), store.crash_without(batches, lost)))
            .collect();
        Self(Arc::new(Mutex::new(kept)))
    }
}

/// How a process ends abruptly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// The machine loses power.
    PowerCut,
    /// The process is killed.
    Kill,
}

/// The file with the master key. It is durable as soon as it is written.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyFile(Arc<Mutex<Option<MasterKey>>>);

impl KeyFile {
    /// The stored key, as the next start finds it.
    pub(crate) fn read(&self) -> Option<HeldKey> {
        let key = self.0.lock().unwrap().clone()?;
        Some(HeldKey {
            key,
            is_given: false,
        })
    }

    fn copy(&self) -> Self {
        Self(Arc::new(Mutex::new(self.0.lock().unwrap().clone())))
    }
}

impl KeyStore for KeyFile {
    fn store(&self, key: &MasterKey) -> std::io::Result<()> {
        *self.0.lock().unwrap() = Some(key.clone());
        Ok(())
    }
}

/// The disk and the stores of a voter.
#[derive(Clone)]
pub(crate) struct VoterDisk {
    pub(crate) disk: SimDisk,
    pub(crate) stores: Generations,
    pub(crate) key: KeyFile,
}

impl VoterDisk {
    /// Copies the directory of a stopped voter.
    pub(crate) fn copy(&self) -> Self {
        Self {
            disk: self.disk.after_kill(),
            stores: self.stores.after(u64::MAX, None),
            // Operators keep a copy of the master key beside their backups.
            key: self.key.copy(),
        }
    }
}

/// A copy of all disks of a machine.
pub(crate) struct MachineImage {
    shards: SimDisk,
    index: MemoryStore,
    voter: Option<VoterDisk>,
}

/// A data disk besides the first one of its machine.
pub(crate) struct FurtherDisk {
    pub(crate) shards: SimDisk,
    pub(crate) index: MemoryStore,
}

/// A machine. The random faults of data disks hit its first one.
pub(crate) struct Machine {
    pub(crate) id: u64,
    /// The disk with the shard segments.
    pub(crate) shards: SimDisk,
    /// The size of this disk while no fault fills it.
    pub(crate) capacity: u64,
    /// The index of the segments, which is a cache.
    pub(crate) index: MemoryStore,
    pub(crate) further: Vec<FurtherDisk>,
    /// The SSD with the mirrors of all indexes. The disk of the voter is a part of it.
    pub(crate) ssd: Option<Ssd>,
    /// The metadata, if the machine votes.
    pub(crate) voter: Option<VoterDisk>,
    pub(crate) time: MachineTime,
    /// The list of members that its processes stored last.
    pub(crate) members: Arc<Mutex<MembersAnswer>>,
    /// Whether a voter with this id has had a journal. The journal must then never be missing.
    pub(crate) has_joined: bool,
    /// Whether a fault has given the voter a reason to rebuild its metadata from the others.
    pub(crate) may_rejoin: bool,
    pub(crate) boots: u64,
    losing: Option<u64>,
    random: SeededRng,
}

impl Machine {
    pub(crate) fn new(id: u64, is_voter: bool, time: MachineTime, seed: u64) -> Self {
        let mut random = SeededRng::new(seed);
        let voter = is_voter.then(|| VoterDisk {
            disk: SimDisk::new(random.next_u64()),
            stores: Generations::default(),
            key: KeyFile::default(),
        });
        let shards = SimDisk::new(random.next_u64());
        let capacity = *random.pick(&CAPACITIES).unwrap();
        shards.set_capacity(capacity);
        Self {
            id,
            shards,
            capacity,
            index: MemoryStore::new(),
            further: Vec::new(),
            ssd: None,
            voter,
            time,
            members: Arc::default(),
            has_joined: false,
            may_rejoin: false,
            boots: 0,
            losing: None,
            random,
        }
    }

    /// Adds an empty data disk for the next start.
    pub(crate) fn add_disk(&mut self) {
        let shards = SimDisk::new(self.random.next_u64());
        shards.set_capacity(*self.random.pick(&CAPACITIES).unwrap());
        let index = MemoryStore::new();
        self.further.push(FurtherDisk { shards, index });
    }

    /// Returns a new random seed for a start.
    pub(crate) fn next_boot(&mut self) -> u64 {
        self.boots += 1;
        self.random.next_u64()
    }

    /// Prepares the state for the next start. All further calls of the old process to its disks fail.
    pub(crate) fn end(&mut self, how: End) {
        let seed = self.random.next_u64();
        let kept = |random: &mut SeededRng| match how {
            End::Kill => u64::MAX,
            // Usually the store loses everything after its last persist point. Otherwise some batches
            // survive.
            End::PowerCut => random.below(4) * random.below(30),
        };
        let index_kept = kept(&mut self.random);
        let after = |disk: &SimDisk| {
            let next = match how {
                End::PowerCut => disk.after_crash(seed),
                End::Kill => disk.after_kill(),
            };
            disk.power_off();
            next
        };
        self.shards = after(&self.shards);
        self.index = self.index.crash_keeping(index_kept);
        for disk in &mut self.further {
            disk.shards = after(&disk.shards);
            disk.index = disk.index.crash_keeping(kept(&mut self.random));
        }
        if let Some(ssd) = &mut self.ssd {
            *ssd = ssd.after_crash(kept(&mut self.random));
        }
        if let Some(voter) = &mut self.voter {
            let batches = kept(&mut self.random);
            voter.disk = after(&voter.disk);
            voter.stores = voter.stores.after(batches, self.losing.take());
        }
    }

    /// Copies the disks. No process may run.
    pub(crate) fn image(&self) -> MachineImage {
        assert!(self.further.is_empty(), "an image has one data disk");
        MachineImage {
            shards: self.shards.after_kill(),
            index: self.index.crash_keeping(u64::MAX),
            voter: self.voter.as_ref().map(VoterDisk::copy),
        }
    }

    /// Replaces the disks by an earlier copy. No process may run.
    pub(crate) fn put_back(&mut self, image: MachineImage) {
        self.shards = image.shards;
        self.index = image.index;
        self.voter = image.voter;
    }

    /// Makes the store of the voter silently lose one batch at the next crash, counted from its last sync.
    pub(crate) fn lose_batch(&mut self, batch: u64) {
        self.losing = Some(batch);
    }

    /// Replaces the disk of the voter by an empty one.
    pub(crate) fn empty_voter(&mut self) {
        if let Some(voter) = &mut self.voter {
            voter.disk.power_off();
            *voter = VoterDisk {
                disk: SimDisk::new(self.random.next_u64()),
                stores: Generations::default(),
                key: KeyFile::default(),
            };
        }
    }

    /// Removes the I/O errors that random faults have injected.
    pub(crate) fn clear_faults(&self) {
        self.shards.clear_faults();
        if let Some(voter) = &self.voter {
            voter.disk.clear_faults();
        }
    }
}
