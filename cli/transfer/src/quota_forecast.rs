//! Foresees whether the writes of a dry run fit into the quotas of their bucket and its account.

use std::sync::Mutex;

use cairn_api::caller::Permissions;
use cairn_api::usage::{Quota, UploadRoom};
use cairn_model::quota::{Amount, QuotaHolder, QuotaRoom};
use cairn_s3::client::parse_annotations;
use cairn_world::lock;

use crate::store::NO_HEADERS;
use crate::{ObjectName, RemoteStore, Result, StoreAnswer, TransferError};

/// The writes that a dry run has pretended. All of them go to one bucket.
pub(crate) struct QuotaForecast<'a> {
    store: RemoteStore<'a>,
    writes: Mutex<PlannedWrites>,
}

/// Where the content of a pretended write comes from.
#[derive(Clone, Copy)]
pub(crate) enum WriteSource<'a> {
    Request,
    /// An upload of chunks can take over or give up the leased chunks of an interrupted upload.
    Chunks,
    /// A copy gets the annotations of this object and version.
    Copy(&'a ObjectName, Option<&'a str>),
}

#[derive(Clone, Copy, Default)]
struct PlannedWrites {
    /// What the writes add to the usage, not counting those that replace a longer version.
    growth: Amount,
    /// What the writes that replace a longer version give back.
    freed_bytes: u64,
    room: Option<UploadRoom>,
    may_use_chunks: bool,
}

impl<'a> QuotaForecast<'a> {
    pub(crate) fn new(store: &RemoteStore<'a>) -> Self {
        Self {
            store: store.for_destination(),
            writes: Mutex::default(),
        }
    }

    /// Counts a write of `size` bytes, if the `permissions` for its key name a quota.
    pub(crate) fn plan_write(
        &self,
        permissions: Option<Permissions>,
        size: u64,
        source: WriteSource<'_>,
    ) {
        let Some(room) = permissions.and_then(|permissions| permissions.upload_room) else {
            return;
        };
        let length = match source {
            WriteSource::Request | WriteSource::Chunks => size,
            WriteSource::Copy(from, version_id) => size + self.annotated_bytes(from, version_id),
        };
        let replaced = room.replaced_bytes;
        let mut writes = lock(&self.writes);
        writes.may_use_chunks |= matches!(source, WriteSource::Chunks);
        writes.room = Some(room);
        let growth = Amount::of_version(length, replaced);
        writes.growth.bytes += growth.bytes;
        writes.growth.versions += growth.versions;
        writes.freed_bytes += replaced.unwrap_or(0).saturating_sub(length);
    }

    /// Fails if the writes would exceed a quota, in whichever order they arrive. Says what remains uncertain.
    pub(crate) fn check(&self) -> Result<()> {
        let (writes, output) = (*lock(&self.writes), self.store.output);
        let Some(mut room) = writes.room else {
            return Ok(());
        };
        if !writes.may_use_chunks {
            let bytes = room.account.bytes;
            room.account.bytes = bytes.map(|bytes| bytes.saturating_sub(room.leased_bytes));
        }
        let net_growth = Amount {
            bytes: writes.growth.bytes.saturating_sub(writes.freed_bytes),
            ..writes.growth
        };
        for (holder, Quota { bytes, versions }) in [
            (QuotaHolder::Bucket, room.bucket),
            (QuotaHolder::Account, room.account),
        ] {
            let (quota, holder) = (QuotaRoom { bytes, versions }, holder.name());
            if quota.is_exceeded_by(net_growth) {
                let why = format!("the uploads would exceed the quota of the {holder}");
                return Err(TransferError::new("QuotaExceeded", why));
            }
            if quota.is_exceeded_by(writes.growth) {
                output.note(&format!(
                    "the uploads fit into the quota of the {holder} only after some have replaced longer objects. If others fail, a second run copies them"
                ));
            }
        }
        Ok(())
    }

    /// Returns the length of the annotations that this user can list. One page has all of them.
    fn annotated_bytes(&self, object: &ObjectName, version_id: Option<&str>) -> u64 {
        let separator = if version_id.is_some() { '&' } else { '?' };
        let path = format!(
            "{}{separator}annotation",
            object.path_of_version(version_id)
        );
        let listing = self.store.send("GET", &path, NO_HEADERS, &[]);
        let listing = listing.and_then(StoreAnswer::success).ok();
        let page = listing.and_then(|response| parse_annotations(&response.body));
        let (annotations, _) = page.unwrap_or_default();
        annotations.iter().map(|annotation| annotation.length).sum()
    }
}
