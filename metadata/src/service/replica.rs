//! Gives the background tasks what they need from this replica.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_maintenance::check_ledger::CheckPositions;
use cairn_maintenance::replica::{LeaderClock, Replica, ReportedRoom, read_rows};
use cairn_model::DiskId;
use cairn_rpc::MetadataError;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::session::SessionKey;
use cairn_state::query;
use cairn_store::{StoreError, View};
use cairn_wire::metadata::{CheckKind, DiskKind, MarkStatus, SessionsAnswer};
use cairn_world::{Clock, Entropy, TaskBoard, lock};

use super::Metadata;

#[boxed]
impl Replica for Metadata {
    fn clock(&self) -> &Arc<dyn Clock> {
        &self.clock
    }

    fn tasks(&self) -> &TaskBoard {
        &self.tasks
    }

    fn entropy(&self) -> &dyn Entropy {
        self.host.entropy()
    }

    fn leadership(&self) -> Option<u64> {
        self.host.leadership()
    }

    fn voter_count(&self) -> usize {
        self.host.members().voters.len()
    }

    fn stale_view(&self) -> Box<dyn View> {
        self.host.stale_view()
    }

    fn saved_view(&self) -> Result<Box<dyn View>, StoreError> {
        self.host.saved_view()
    }

    async fn linearizable_view(&self) -> Result<Box<dyn View>, MetadataError> {
        self.view_for(None).await
    }

    async fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        let work = move || {
            work();
            Ok(())
        };
        self.host.blocking(work).await
    }

    fn watch_clock(&self) -> Option<LeaderClock> {
        self.leader_clock()
    }

    fn own_level(&self) -> u32 {
        self.host.level()
    }

    fn common_level(&self) -> (u32, u64) {
        self.host.common_level()
    }

    fn oldest_gateway(&self, open: &[u64]) -> Option<(u32, u64)> {
        self.calls.oldest_gateway(open)
    }

    fn gateway_of(&self, session: u64) -> String {
        let row = self.host.stale_view().get(&SessionKey(session).encode());
        let row = row.ok().flatten();
        let row = row.and_then(|value| SessionKey::decode_row(&value).ok());
        row.map(|row| row.gateway).unwrap_or_default()
    }

    fn silent(&self, sessions: &SessionsAnswer) -> Vec<u64> {
        let now = self.clock.monotonic();
        if self.calls.is_any_overdue(now) {
            self.clock.note_activity();
        }
        self.calls.silent(sessions, now)
    }

    fn forget_calls(&self) {
        self.calls.forget();
    }

    fn doubts(&self) -> BTreeMap<DiskId, u64> {
        self.reports.doubts()
    }

    fn reported_rooms(&self) -> BTreeMap<Bytes, ReportedRoom> {
        self.reports.rooms(self.clock.monotonic())
    }

    fn fences(&self) -> BTreeMap<DiskId, u32> {
        self.reports.fences()
    }

    fn reported_kinds(&self) -> BTreeMap<DiskId, DiskKind> {
        self.reports.kinds()
    }

    async fn due_chunks(&self) -> Result<query::DueChunks, MetadataError> {
        let view = self.host.stale_view();
        read_rows(self, move || query::due_chunks(view.as_ref())).await
    }

    fn ready_disks(&self) -> BTreeSet<DiskId> {
        self.reports.ready()
    }

    fn note_audit(&self, status: MarkStatus) {
        *lock(&self.audited) = Some(status);
    }

    fn note_positions(&self, kind: CheckKind, positions: Option<CheckPositions>) {
        lock(&self.check_notes).positions.insert(kind, positions);
    }

    fn note_audited_rows(&self, rows: Option<u64>) {
        lock(&self.check_notes).audited_rows = rows;
    }
}
