//! Reads lost chunks from the targets of complete backups.
//!
//! Opening a large target takes one request for each file of its index. So a target stays open from one lost object to the
//! next, as long as its document does not change.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::lost_chunks::LostChunk;
use cairn_objects::S3Error;
use cairn_service::spare_copies::{CopyKeeper, CopyMiss, SpareCopy};
use cairn_wire::metadata as wire;
use tokio::sync::Mutex;

use crate::target::{self, Target};
use crate::{BackupError, Backups, OpenTarget, tuning};

/// A target that was opened, or that has not responded.
struct ReadTarget {
    known: Target,
    opened: Option<Arc<dyn OpenTarget>>,
    until: Duration,
}

/// The targets that were opened for lost chunks, by their names.
#[derive(Default)]
pub(crate) struct ReadTargets(Mutex<BTreeMap<String, ReadTarget>>);

impl std::fmt::Debug for ReadTargets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ReadTargets(..)")
    }
}

/// The backups in one target.
struct SpareBackup<'k> {
    backups: &'k Backups,
    known: Target,
}

#[boxed]
impl CopyKeeper for Backups {
    async fn copies_of<'k>(
        &'k self,
        _: &wire::Bucket,
        _: &wire::Object,
    ) -> Result<Vec<Box<dyn SpareCopy + 'k>>, S3Error> {
        let mut copies: Vec<Box<dyn SpareCopy + 'k>> = Vec::new();
        for stored in target::all(&self.service).await? {
            if !stored.document.is_forgotten {
                copies.push(Box::new(SpareBackup {
                    backups: self,
                    known: stored.document,
                }));
            }
        }
        Ok(copies)
    }
}

impl SpareBackup<'_> {
    async fn open(&self) -> Result<Arc<dyn OpenTarget>, String> {
        const SILENT: &str = "it does not respond";
        let (service, known) = (&self.backups.service, &self.known);
        let mut all = self.backups.read_targets.0.lock().await;
        let now = service.clock.monotonic();
        all.retain(|_, one| now < one.until);
        if let Some(one) = all.get_mut(&known.name).filter(|one| one.known == *known) {
            let opened = one.opened.clone().ok_or(SILENT)?;
            one.until = now + tuning::READ_TARGET_KEPT;
            return Ok(opened);
        }
        let opened = tokio::select! {
            biased;
            opened = self.backups.open_known(known) => Some(opened),
            () = service.clock.sleep(tuning::OPEN_WITHIN) => None,
        };
        let (opened, kept): (Option<Arc<dyn OpenTarget>>, _) = match opened {
            Some(Ok(opened)) => (Some(opened.into()), tuning::READ_TARGET_KEPT),
            Some(Err(BackupError::Absent(_))) => {
                return Err("the gateway of this job does not find them, so check that their disk is mounted there".to_owned());
            }
            Some(Err(error)) => return Err(error.to_string()),
            // The next objects need not wait for it again.
            None => (None, tuning::OPEN_WITHIN),
        };
        let one = ReadTarget {
            known: known.clone(),
            opened: opened.clone(),
            until: service.clock.monotonic() + kept,
        };
        all.insert(known.name.clone(), one);
        opened.ok_or_else(|| SILENT.to_owned())
    }
}

#[boxed]
impl SpareCopy for SpareBackup<'_> {
    fn kind(&self) -> &'static str {
        "a complete backup"
    }

    fn name(&self) -> String {
        format!("the backups in {}", self.known.name)
    }

    async fn chunk(&self, lost: &LostChunk) -> Result<Bytes, CopyMiss> {
        let target = self.open().await.map_err(CopyMiss::Unreachable)?;
        let read = target.chunk(lost.chunk, lost.length).await;
        if read.is_err() {
            // An open target refuses a directory that was mounted again as another device.
            let mut all = self.backups.read_targets.0.lock().await;
            all.remove(&self.known.name);
        }
        let read = read.map_err(|error| CopyMiss::Unreachable(error.to_string()))?;
        read.map_err(CopyMiss::Lacks)
    }
}
