//! Adds disks to a node, at its start or later, and lists the directories that are not open yet.

use std::sync::Arc;

use cairn_model::DiskId;
use cairn_world::{lock, write_lock};

use super::isolation::Delay;
use super::reopen::DiskSlot;
use super::{DiskSource, OpenDisk, StorageNode};
use crate::activity::{Activity, Evidence, WatchedDisk};
use crate::settings::Drive;
use crate::volume::{OpenError, Volume};

/// A directory of the node whose disk is not open.
#[derive(Clone, Debug, Default)]
pub(super) struct LeftOut {
    /// The data directory. It is empty in simulation.
    pub(super) directory: String,
    pub(super) why: String,
    /// The operations of an attempt to open the disk that is in progress.
    opening: Option<Arc<Activity>>,
    is_hung: bool,
}

impl StorageNode {
    /// Records why the directory at `position` is not open. The node reports it until [`StorageNode::add_disk`] succeeds.
    pub fn note_left_out(&self, position: usize, directory: String, why: String) {
        let left_out = LeftOut {
            directory,
            why,
            ..LeftOut::default()
        };
        lock(&self.left_out).insert(position, left_out);
    }

    /// Opens a disk, which serves calls from then on. An empty directory is initialised. This function blocks while it
    /// scans segments.
    ///
    /// # Errors
    /// If the disk cannot be used. [`StorageNode::disks`] then reports the reason.
    pub fn add_disk(&self, position: usize, mut source: DiskSource) -> Result<DiskId, OpenError> {
        let activity = Activity::new(&self.clock);
        if self.settings.drive == Drive::Threads {
            source.disk = Arc::new(WatchedDisk {
                inner: source.disk,
                activity: Arc::clone(&activity),
            });
        }
        lock(&self.left_out).entry(position).or_default().opening = Some(Arc::clone(&activity));
        let added = self.open_slot(position, source, activity);
        let mut all = lock(&self.left_out);
        let before = all.remove(&position).unwrap_or_default();
        if let Err(error) = &added {
            let left_out = LeftOut {
                directory: before.directory,
                why: error.to_string(),
                ..LeftOut::default()
            };
            all.insert(position, left_out);
        }
        added
    }

    fn open_slot(
        &self,
        position: usize,
        source: DiskSource,
        activity: Arc<Activity>,
    ) -> Result<DiskId, OpenError> {
        let volume = Volume::open(
            &source,
            (self.cluster, self.node),
            self.settings.clone(),
            Arc::clone(&self.entropy),
            &activity,
        )?;
        let id = volume.id();
        self.keep_fence(&volume);
        let disk = OpenDisk::start(volume, &self.clock)?;
        let slot = Arc::new(DiskSlot::new(position, source, disk, activity, self));
        let known = Arc::clone(
            write_lock(&self.disks)
                .entry(id)
                .or_insert(Arc::clone(&slot)),
        );
        if !Arc::ptr_eq(&known, &slot) {
            return Err(OpenError::Twice);
        }
        // The known rows name only the disks that the node had when it read them.
        self.partitions.want(0);
        self.added.notify_one();
        self.state_changed.notify_one();
        Ok(id)
    }

    /// Whether [`StorageNode::review`] has found that [`StorageNode::add_disk`] hangs for this position.
    #[must_use]
    pub fn is_hung_while_opening(&self, position: usize) -> bool {
        let all = lock(&self.left_out);
        all.get(&position).is_some_and(|one| one.is_hung)
    }

    pub(super) fn review_openings(&self) {
        for left_out in lock(&self.left_out).values_mut() {
            let Some(activity) = &left_out.opening else {
                continue;
            };
            activity.tick();
            // The caller gives up on a disk only while another one works.
            let delay = Delay::hang(&activity.evidence(), &[&Evidence::default()]);
            left_out.is_hung = delay.is_some();
            left_out.why = delay.map_or_else(|| "it is being opened".to_owned(), Delay::describe);
        }
    }
}
