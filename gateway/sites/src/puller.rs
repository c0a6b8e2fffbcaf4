//! Pulls the deltas of one peer, and merges them.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_model::planted::{Bug, planted};
use cairn_sites::Vector;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::site_delta::Extent;
use cairn_wire::metadata::{
    ExaminedVersion, GetSiteProgress, SharedVersion, SiteDelta, SiteHead, SiteProgress,
};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::backlog::Backlog;
use crate::contents::has_chunks;
use crate::error::Fault;
use crate::exchange::UNEXPECTED;
use crate::line::Line;
use crate::position::{Position, vector};
use crate::transfer::{self, Transfer};
use crate::{entries, tuning};

/// Pulls for as long as the future is polled.
pub(crate) async fn pull(line: Arc<Line>) {
    let (mut puller, mut failures) = (Puller::default(), 0);
    loop {
        let fault = puller.round(&line).await.err();
        failures = if fault.is_some() { failures + 1 } else { 0 };
        // A single failure is usual when a connection is replaced.
        if failures != 1 {
            line.note(fault.as_ref());
        }
        if let Some(fault) = fault {
            if matches!(fault, Fault::Outdated(_)) {
                puller = Puller::default();
            }
            line.service().clock.sleep(tuning::retry(failures)).await;
        }
    }
}

/// All of this can be dropped at any time. The next deltas then begin at the stored vector, and repeat what was not merged.
#[derive(Default)]
struct Puller {
    position: Position,
    /// The stored vector in the last round.
    stored: Vector,
    backlog: Backlog,
    /// Each returns the number of its delta.
    transfers: JoinSet<Result<u64, Fault>>,
    /// For ordered buckets, by name and owner, whether the last waiting change is merged.
    queues: BTreeMap<(String, String), watch::Receiver<bool>>,
}

impl Puller {
    async fn round(&mut self, line: &Arc<Line>) -> Result<(), Fault> {
        self.store_positions(line).await?;
        let (service, peer) = (line.service(), line.peer.member);
        if self.transfers.len().max(self.backlog.len()) >= tuning::WAITING_MAX {
            service.clock.sleep(tuning::PULL_LOOK).await;
            return Ok(());
        }
        let progress = service
            .path
            .metadata
            .site_progress(GetSiteProgress {})
            .await?;
        let before = std::mem::replace(&mut self.stored, vector(&progress.vector));
        if !self.stored.covers_all(&before) {
            return Err(Fault::Outdated(
                "this site was restored from a backup".to_owned(),
            ));
        }
        if self.backlog.is_empty() {
            self.position = Position::stored(&progress, peer);
        } else {
            self.position.add(&progress);
        }
        let asked_ms = service.clock.wall();
        let mut has_caught_up = true;
        for delta in line.pull(self.position.request()).await? {
            has_caught_up = delta.extent == Some(Extent::Whole(true));
            if !has_caught_up || !self.backlog.is_empty() || !is_known(&delta, &progress) {
                self.receive(line, delta).await?;
            }
        }
        if has_caught_up && self.backlog.is_empty() {
            line.note_caught_up(asked_ms);
        }
        if has_caught_up {
            service.clock.sleep(tuning::PULL_PAUSE).await;
        }
        Ok(())
    }

    /// Stores the positions of the deltas whose versions have all been merged.
    async fn store_positions(&mut self, line: &Line) -> Result<(), Fault> {
        while let Some(ended) = self.transfers.try_join_next() {
            self.backlog
                .finish(ended.map_err(|error| Fault::Outdated(error.to_string()))??);
        }
        self.queues.retain(|_, is_merged| !*is_merged.borrow());
        self.backlog.compact();
        while let Some((head, extent)) = self.backlog.due() {
            entries::merge(
                &line.service().enter().await?,
                &head,
                Vec::new(),
                Some(extent),
            )
            .await?;
            self.backlog.stored();
        }
        Ok(())
    }

    /// Merges the rows of a delta that need nothing else, and begins a transfer for each other one.
    async fn receive(&mut self, line: &Arc<Line>, mut delta: SiteDelta) -> Result<(), Fault> {
        let (head, extent) = delta
            .head
            .clone()
            .zip(delta.extent.clone())
            .ok_or(UNEXPECTED)?;
        let rows = std::mem::take(&mut delta.rows)
            .into_iter()
            .map(|row| row.row);
        let mut rows = rows
            .collect::<Option<Vec<Row>>>()
            .ok_or(Fault::Invalid("a row has an unknown kind"))?;
        let (session, mut waiting) = (line.service().enter().await?, Vec::new());
        if rows
            .iter()
            .any(|row| matches!(row, Row::Version(version) if self.may_wait(version)))
        {
            // The account and the options of the bucket decide what a version needs.
            let (versions, others) = split(rows);
            entries::merge(&session, &head, others, None).await?;
            let needs = transfer::examine(line, &versions).await?;
            if needs.len() != versions.len() {
                return Err(Fault::Here(
                    "the metadata has not examined all versions".to_owned(),
                ));
            }
            (rows, waiting) = self.sort(versions.into_iter().zip(needs));
        }
        let is_complete = waiting.is_empty() && self.backlog.is_empty();
        entries::merge(
            &session,
            &head,
            rows,
            Some(extent.clone()).filter(|_| is_complete),
        )
        .await?;
        self.position.pass(&delta);
        if !is_complete {
            let number = self.backlog.push(head.clone(), extent, waiting.len());
            waiting
                .into_iter()
                .for_each(|version| self.begin(line, &head, number, version));
        }
        Ok(())
    }

    fn may_wait(&self, version: &SharedVersion) -> bool {
        has_chunks(version.content.as_ref())
            || version.has_annotations
            || self.queues.contains_key(&bucket_of(version))
    }

    /// Separates the rows that can be merged at once from the versions that wait.
    fn sort(&self, versions: impl Iterator<Item = Examined>) -> (Vec<Row>, Vec<Examined>) {
        let (mut ready, mut waiting) = (Vec::new(), Vec::<Examined>::new());
        for (version, mut need) in versions {
            need.is_ordered &= !planted(Bug::ExchangeOrderIgnored);
            let bucket = bucket_of(&version);
            let is_behind = || {
                self.queues.contains_key(&bucket)
                    || waiting
                        .iter()
                        .any(|(earlier, _)| bucket_of(earlier) == bucket)
            };
            if need.needs_content && has_chunks(version.content.as_ref())
                || version.has_annotations
                || need.is_ordered && is_behind()
            {
                waiting.push((version, need));
            } else {
                ready.push(transfer::without_chunks(version));
            }
        }
        (ready, waiting)
    }

    fn begin(&mut self, line: &Arc<Line>, head: &SiteHead, number: u64, (version, need): Examined) {
        let (merged, is_merged) = watch::channel(false);
        let before = need
            .is_ordered
            .then(|| self.queues.insert(bucket_of(&version), is_merged))
            .flatten();
        let transfer = Transfer::new(Arc::clone(line), head.clone(), (version, need), before);
        self.transfers.spawn(async move {
            transfer.run().await?;
            merged.send_replace(true);
            Ok(number)
        });
    }
}

type Examined = (SharedVersion, ExaminedVersion);

fn bucket_of(version: &SharedVersion) -> (String, String) {
    (version.bucket.clone(), version.bucket_owner.clone())
}

fn split(rows: Vec<Row>) -> (Vec<SharedVersion>, Vec<Row>) {
    let (mut versions, mut others) = (Vec::new(), Vec::new());
    for row in rows {
        match row {
            Row::Version(version) => versions.push(*version),
            other => others.push(other),
        }
    }
    (versions, others)
}

/// Returns whether a delta that reaches the end of the log would change nothing. Idle sites write no entries for it.
fn is_known(delta: &SiteDelta, progress: &SiteProgress) -> bool {
    let Some(head) = delta
        .head
        .as_ref()
        .filter(|_| delta.rows.is_empty() && !progress.is_joining)
    else {
        return false;
    };
    let peer = progress
        .peers
        .iter()
        .find(|peer| peer.member == head.member);
    peer.is_some_and(|peer| {
        !peer.is_awaited && peer.confirmed == head.vector && peer.heard == head.vector
    })
}
