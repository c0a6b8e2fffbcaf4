//! Implements openraft's state machine and snapshot builder.

use cairn_store::View;
use cairn_world::{SHORTAGE_PAUSE, buggify, is_shortage};
use futures_util::{Stream, StreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use std::io;
use std::sync::Arc;

use super::StateMachine;
use super::healing::Healer;
use super::network::RaftSnapshot;
use super::rows;
use super::settings::{APPLY_BYTES, APPLY_ENTRIES, INSTALL_PAUSE_MAX};
use super::stores::Stores;
use super::types::{EntryBytes, RaftEntry, RaftLogId, RaftMembership, Reply, TypeConfig, log_id};
use crate::journal::Journal;
use crate::snapshot::{SnapshotHandle, SnapshotMeta};

type SnapshotMetaOf = openraft::alias::SnapshotMetaOf<TypeConfig>;

/// Entries that are applied together.
#[derive(Default)]
struct Group {
    entries: Vec<RaftEntry>,
    responders: Vec<Option<ApplyResponder<TypeConfig>>>,
    bytes: usize,
}

impl Group {
    fn push(&mut self, (entry, responder): EntryResponder<TypeConfig>) {
        if let EntryPayload::Normal(EntryBytes(bytes)) = &entry.payload {
            self.bytes += bytes.len();
        }
        self.entries.push(entry);
        self.responders.push(responder);
    }

    fn is_full(&self) -> bool {
        let full = self.entries.len() >= APPLY_ENTRIES || self.bytes >= APPLY_BYTES;
        full || buggify("apply-batch-small")
    }
}

/// The state machine that openraft calls. It passes committed entries in groups to the [`StateMachine`].
pub struct Applier {
    stores: Arc<Stores>,
    /// Has the state machine.
    pub(super) healer: Arc<Healer>,
    /// Entries are applied only after they are durable in the journal, so that the store never gets ahead of it. On a
    /// follower an entry may be committed by the others before it is durable here.
    journal: Option<Journal>,
}

impl std::fmt::Debug for Applier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Applier")
            .field("applied", &self.stores.applied())
            .finish_non_exhaustive()
    }
}

impl Applier {
    pub(super) fn new(
        stores: Arc<Stores>,
        machine: Box<dyn StateMachine>,
        journal: Option<Journal>,
    ) -> Self {
        Self {
            healer: Arc::new(Healer::new(stores.clone(), machine, journal.clone())),
            stores,
            journal,
        }
    }

    /// Makes the applier wait until entries are durable in `journal`.
    #[cfg(test)]
    pub(super) fn waiting_for(self, journal: Journal) -> Self {
        Self {
            journal: Some(journal),
            ..self
        }
    }

    async fn flush(&mut self, group: &mut Group) -> io::Result<()> {
        let Some(last) = group.entries.last() else {
            return Ok(());
        };
        if let Some(journal) = &self.journal {
            journal
                .wait_durable(last.log_id.index)
                .await
                .map_err(io::Error::other)?;
        }
        let mut may_heal = true;
        let mut replies = Vec::with_capacity(group.entries.len());
        loop {
            let repairs = self.healer.repairs();
            let mut machine = self.healer.machine.lock().await;
            let open = group.entries.get(replies.len()..).unwrap_or_default();
            let applied = self.stores.apply(machine.as_mut(), open, &mut replies);
            drop(machine);
            match applied {
                // The store could not open a table. Only real stores have files, so the time is real too.
                Err(error) if is_shortage(&error) => tokio::time::sleep(SHORTAGE_PAUSE).await,
                Err(_) if may_heal && self.healer.heal_since(repairs).await => may_heal = false,
                applied => break applied?,
            }
        }
        group.entries.clear();
        group.bytes = 0;
        for (responder, reply) in group.responders.drain(..).zip(replies) {
            if let Some(responder) = responder {
                responder.send(Reply(reply));
            }
        }
        Ok(())
    }
}

impl RaftStateMachine<TypeConfig> for Applier {
    type SnapshotData = SnapshotHandle;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<RaftLogId>, RaftMembership), io::Error> {
        let (applied, membership) = self.stores.applied_state();
        Ok((applied.map(log_id), membership))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut group = Group::default();
        while let Some(item) = entries.next().await {
            group.push(item?);
            if group.is_full() {
                self.flush(&mut group).await?;
            }
        }
        self.flush(&mut group).await
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder {
            stores: self.stores.clone(),
            frozen: Some(self.stores.freeze()),
        }
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMetaOf,
        snapshot: SnapshotHandle,
    ) -> Result<(), io::Error> {
        let mut machine = self.healer.machine.lock().await;
        let mut pause = SHORTAGE_PAUSE;
        loop {
            let (stores, snapshot) = (self.stores.clone(), snapshot.clone());
            match blocking(self.stores.inline, move || stores.install(&snapshot)).await {
                // An error would stop the member for good. The snapshot is on the shelf, and the old store is intact.
                Err(error) if is_shortage(&error) => {
                    if pause == SHORTAGE_PAUSE {
                        tracing::warn!(%error, "a received snapshot cannot be installed for now");
                    }
                    tokio::time::sleep(pause).await;
                    pause = INSTALL_PAUSE_MAX.min(2 * pause);
                }
                installed => break installed?,
            }
        }
        machine
            .reset(self.stores.view().as_ref())
            .map_err(io::Error::other)
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<RaftSnapshot>, io::Error> {
        self.stores.shelf.newest().map(raft_snapshot).transpose()
    }
}

pub(super) fn raft_snapshot(handle: SnapshotHandle) -> io::Result<RaftSnapshot> {
    let meta = SnapshotMetaOf {
        last_log_id: handle.meta().position.map(log_id),
        last_membership: rows::membership(&handle.meta().membership).map_err(io::Error::other)?,
    };
    Ok(RaftSnapshot {
        meta,
        snapshot: handle,
    })
}

/// Gives openraft the snapshot that the housekeeper has built, or builds one from a view.
pub struct Builder {
    stores: Arc<Stores>,
    frozen: Option<(SnapshotMeta, Box<dyn View>)>,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotHandle;

    async fn build_snapshot(&mut self) -> Result<RaftSnapshot, io::Error> {
        let Some((meta, view)) = self.frozen.take() else {
            return Err(io::Error::other(
                "this builder has built its snapshot already",
            ));
        };
        if let Some(prebuilt) = self.stores.take_prebuilt() {
            return raft_snapshot(prebuilt);
        }
        let stores = self.stores.clone();
        let build = move || stores.build(&meta, view.as_ref());
        raft_snapshot(blocking(self.stores.inline, build).await?)
    }
}

/// Runs `work` on a thread that may block, or on the calling task if `inline`.
pub(super) async fn blocking<T: Send + 'static>(
    inline: bool,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    if inline {
        return work();
    }
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => Err(io::Error::other(error)),
    }
}
