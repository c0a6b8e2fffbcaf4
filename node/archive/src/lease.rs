//! Keeps a run from relying on files that another copy of the store is deleting.
//!
//! A marker stops a prune only at the prune's next check. So a prune writes a lease before that check, and deletes only for
//! a short time after it. A run writes its marker, and then outwaits the leases that it finds. Each side measures only a
//! duration, so their clocks need not agree.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;

use crate::context::Context;
use crate::names::LEASES;
use crate::{ArchiveError, ErrorKind};

/// Ends a lease that the target does not delete.
const ENDED: &str = ".ended";
const RENEW_AFTER: Duration = Duration::from_secs(15);
/// `Tuning::lease_wait` adds the time in which a request that was already sent can arrive.
const TERM: Duration = Duration::from_mins(1);
const POLL_EVERY: Duration = Duration::from_secs(1);

pub(crate) struct DeletionLease {
    /// The file of the lease, unless the target was too full for it.
    name: Option<String>,
    taken: Duration,
}

impl DeletionLease {
    pub(crate) async fn take(context: &Context) -> Result<Self, ArchiveError> {
        let taken = context.clock.monotonic();
        let (now_ms, random) = (context.clock.wall(), context.entropy.next_u64());
        let name = format!("{LEASES}/{now_ms}-{random:016x}");
        let name = match context.files.write(&name, Bytes::new()).await {
            Ok(()) => Some(name),
            // A prune must work on a full target, where no other run can write its marker either.
            Err(error) if matches!(error.kind(), ErrorKind::Full | ErrorKind::Refused) => None,
            Err(error) => return Err(error),
        };
        Ok(Self { name, taken })
    }

    fn age(&self, context: &Context) -> Duration {
        context.clock.monotonic().saturating_sub(self.taken)
    }

    pub(crate) fn needs_renewal(&self, context: &Context) -> bool {
        self.name.is_none() || self.age(context) >= RENEW_AFTER
    }

    /// Like [`Context::remove_all`], but gives up when the lease expires.
    pub(crate) async fn remove_all(
        &self,
        context: &Context,
        names: Vec<String>,
    ) -> Result<BTreeMap<String, ArchiveError>, ArchiveError> {
        let too_slow = || context.error(ErrorKind::Unavailable, "deleting files takes too long");
        let remaining = TERM.checked_sub(self.age(context)).ok_or_else(too_slow)?;
        tokio::select! {
            biased;
            refused = context.remove_all(names) => refused,
            () = context.clock.sleep(remaining) => Err(too_slow()),
        }
    }

    pub(crate) async fn release(self, context: &Context) {
        if let Some(name) = self.name {
            end(context, name).await;
        }
    }
}

/// If this fails, the next run waits once.
async fn end(context: &Context, lease: String) {
    let ended = format!("{lease}{ENDED}");
    if !context.tidy(vec![lease]).await {
        drop(context.files.write(&ended, Bytes::new()).await);
    }
}

/// Returns the leases that have not ended, and the files of the other leases.
async fn list(context: &Context) -> Result<(BTreeSet<String>, BTreeSet<String>), ArchiveError> {
    let files = context.list(LEASES).all().await?;
    let names: BTreeSet<String> = files.into_iter().map(|file| file.name).collect();
    let is_open =
        |name: &String| !name.ends_with(ENDED) && !names.contains(&format!("{name}{ENDED}"));
    Ok(names.iter().cloned().partition(is_open))
}

/// Waits until no prune that has missed the caller's marker can delete a file.
pub(crate) async fn outwait(context: &Context) -> Result<(), ArchiveError> {
    let (mut open, _) = list(context).await?;
    let deadline = context.clock.monotonic() + context.tuning.lease_wait;
    while !open.is_empty() && context.clock.monotonic() < deadline {
        context.clock.sleep(POLL_EVERY).await;
        open = &open & &list(context).await?.0;
    }
    for lease in open {
        end(context, lease).await;
    }
    Ok(())
}

/// Removes the ended leases that the target has kept so far.
pub(crate) async fn tidy(context: &Context) -> Result<(), ArchiveError> {
    let (_, ended) = list(context).await?;
    context.tidy(Vec::from_iter(ended)).await;
    Ok(())
}
