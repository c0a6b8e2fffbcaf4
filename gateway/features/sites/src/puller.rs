//! Pulls the deltas of one peer into its inbox. This never waits for chunks, so neither do revocations.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use cairn_data::session::Entered;
use cairn_model::planted::{Bug, planted};
use cairn_sites::Vector;
use cairn_wire::metadata::change_rounds::Step;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::site_delta::Extent;
use cairn_wire::metadata::{
    GetDelta, GetSiteProgress, Inbox, ListQueues, ReceiveDelta, SharedVersion, SiteDelta, SiteHead,
    SiteProgress,
};
use cairn_world::lock;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use crate::error::{ExchangeFault, UNEXPECTED};
use crate::line::PeerLine;
use crate::position::{self, PullPosition, vector};
use crate::{entries, returning, transfer, tuning};

/// Pulls for as long as the future is polled.
pub(crate) async fn pull(line: Arc<PeerLine>) {
    let mut puller = Puller {
        line: Arc::clone(&line),
        stored: Vector::default(),
        has_own_changes: false,
        received_ms: 0,
        ahead: None,
    };
    let mut failures = 0;
    loop {
        let fault = Box::pin(puller.step()).await.err();
        failures = if fault.is_some() { failures + 1 } else { 0 };
        // A single failure is usual when a connection is replaced.
        if failures != 1 || fault == Some(ExchangeFault::Full) {
            line.note(fault.as_ref());
        }
        if let Some(fault) = fault {
            puller.has_own_changes = false;
            Box::pin(puller.pause(&fault, failures)).await;
        }
    }
}

/// All of this can be dropped at any time. The next deltas then begin at the stored position.
struct Puller {
    line: Arc<PeerLine>,
    /// The vector of this site in the last step.
    stored: Vector,
    /// Whether the end of the log of the peer was reached since the start and since the last failure. Until then this site
    /// may have been put back to an earlier state, and asks for its own changes too.
    has_own_changes: bool,
    /// When the peer was asked for the last moment that is stored, or 0.
    received_ms: u64,
    /// How far the urgent rows are merged, while the other rows are held up.
    ahead: Option<PullPosition>,
}

/// Deltas that follow each other.
struct Pulled {
    deltas: Vec<SiteDelta>,
    /// The time at which they were requested, by the slower of both clocks.
    asked_ms: u64,
    asked_at: std::time::Duration,
}

impl Pulled {
    fn is_whole(&self) -> bool {
        let last = self.deltas.last();
        last.is_some_and(|delta| delta.extent == Some(Extent::Whole(true)))
    }
}

/// A delta whose rows have known kinds.
struct Parts {
    head: SiteHead,
    rows: Vec<Row>,
    extent: Extent,
}

impl Parts {
    fn of(delta: SiteDelta) -> Result<Self, ExchangeFault> {
        let rows: Option<Vec<Row>> = delta.rows.into_iter().map(|row| row.row).collect();
        Ok(Self {
            head: delta.head.ok_or(UNEXPECTED)?,
            rows: rows.ok_or(ExchangeFault::Invalid("a row has an unknown kind"))?,
            extent: delta.extent.ok_or(UNEXPECTED)?,
        })
    }
}

impl Puller {
    async fn progress(&self) -> Result<SiteProgress, ExchangeFault> {
        let metadata = &self.line.service().path.metadata;
        Ok(metadata.site_progress(GetSiteProgress {}).await?)
    }

    /// Takes all that the peer has now.
    async fn step(&mut self) -> Result<(), ExchangeFault> {
        let progress = self.progress().await?;
        if returning::takes_turn(&self.line, &progress).await? {
            return Ok(());
        }
        let before = std::mem::replace(&mut self.stored, vector(&progress.vector));
        if !self.stored.covers_all(&before) {
            return Err(ExchangeFault::Outdated(
                "this site was restored from a backup".to_owned(),
            ));
        }
        self.fill_inbox(&progress).await?;
        self.has_own_changes = true;
        self.ahead = None;
        self.line.service().clock.sleep(tuning::PULL_PAUSE).await;
        Ok(())
    }

    /// Pulls the next deltas, and moves the position behind them.
    async fn next(
        &self,
        position: &mut PullPosition,
        progress: &SiteProgress,
    ) -> Result<Pulled, ExchangeFault> {
        let mut request: GetDelta = position.request();
        if !self.has_own_changes && !planted(Bug::ExchangePutBackUnnoticed) {
            position::doubt_own_changes(&mut request, progress, self.line.peer.member);
        }
        let clock = &self.line.service().clock;
        let (asked_ms, asked_at) = (clock.wall(), clock.monotonic());
        let deltas = self.line.pull(request).await?;
        if deltas.is_empty() {
            return Err(UNEXPECTED);
        }
        deltas.iter().for_each(|delta| position.pass(delta));
        // One of both clocks can be wrong.
        let offset_ms = lock(&self.line.state).clock_offset_ms.min(0);
        Ok(Pulled {
            deltas,
            asked_ms: asked_ms.saturating_add_signed(offset_ms),
            asked_at,
        })
    }

    async fn inbox(&self) -> Result<Inbox, ExchangeFault> {
        let query = ListQueues {
            member: self.line.peer.member,
            ..ListQueues::default()
        };
        let answer = self.line.service().path.metadata.queues(query).await?;
        Ok(*answer.inbox.unwrap_or_default())
    }

    /// Stores deltas up to the next moment of the peer. Each batch travels while the one before it is stored.
    async fn fill_inbox(&mut self, progress: &SiteProgress) -> Result<(), ExchangeFault> {
        let inbox = self.inbox().await?;
        let mut position = PullPosition::of_inbox(progress, &inbox);
        let mut pulled = self.next(&mut position, progress).await?;
        let mut writer = InboxWriter {
            line: &self.line,
            revision: inbox.revision.clone(),
            previous_ms: self.received_ms,
            unsettled: BTreeSet::new(),
        };
        while !pulled.is_whole() {
            let (stored, next) = tokio::join!(
                Box::pin(writer.store(pulled)),
                Box::pin(self.next(&mut position, progress))
            );
            stored?;
            self.line.note(None);
            pulled = next?;
        }
        let (asked_ms, asked_at) = (pulled.asked_ms, pulled.asked_at);
        let has_nothing = |delta| is_in_inbox(delta, &inbox, progress);
        if writer.revision != inbox.revision || !pulled.deltas.iter().all(has_nothing) {
            writer.store(pulled).await?;
        }
        self.received_ms = asked_ms;
        lock(&self.line.state).received_ms = asked_ms;
        self.line.moments.send_replace(asked_at);
        Ok(())
    }

    /// Waits before the next attempt. If this site is full, the urgent rows that it cannot store are merged meanwhile.
    async fn pause(&mut self, fault: &ExchangeFault, failures: u32) {
        let clock = Arc::clone(&self.line.service().clock);
        if *fault != ExchangeFault::Full {
            self.ahead = None;
            return clock.sleep(tuning::retry(failures)).await;
        }
        let until = clock.monotonic() + tuning::retry(failures).max(tuning::FULL_PAUSE / 2);
        while clock.monotonic() < until {
            match Box::pin(self.merge_urgent_rows()).await {
                Ok(position) => self.ahead = Some(position),
                Err(error) => tracing::debug!(%error, "the urgent rows of a site cannot be merged"),
            }
            clock.sleep(tuning::PULL_LOOK).await;
        }
    }

    /// Merges the revocations in the next batch, and returns the position behind it.
    async fn merge_urgent_rows(&self) -> Result<PullPosition, ExchangeFault> {
        let progress = self.progress().await?;
        let mut position = match self.ahead.clone() {
            Some(position) => position,
            None => PullPosition::of_inbox(&progress, &self.inbox().await?),
        };
        let pulled = self.next(&mut position, &progress).await?;
        let session = self.line.service().enter().await?;
        for delta in pulled.deltas {
            let Parts {
                head,
                mut rows,
                extent,
            } = Parts::of(delta)?;
            rows.retain(|row| match row {
                Row::Version(version) => may_restrict(version),
                Row::Annotation(_) | Row::BucketSnapshot(_) => false,
                _ => true,
            });
            // The vector of the peer tells what the peer lacks, which this site shows also while it is full.
            let is_heard = progress
                .peers
                .iter()
                .any(|peer| peer.member == head.member && peer.heard == head.vector);
            let extent = (extent == Extent::Whole(true) && !is_heard).then_some(extent);
            for delta in entries::split(&head, rows, extent) {
                let command = ReceiveDelta {
                    delta: Some(delta),
                    only_urgent: true,
                    ..ReceiveDelta::default()
                };
                entries::change_rounds(&session, Step::Receive(Box::new(command))).await?;
            }
        }
        Ok(position)
    }
}

/// Whether the ACL, the tags or the lock of a version has changed since its creation.
fn may_restrict(version: &SharedVersion) -> bool {
    let stamps = version.stamps.as_ref();
    stamps.is_some_and(|stamps| {
        !stamps.acl.is_empty() || !stamps.tags.is_empty() || !stamps.protections.is_empty()
    })
}

/// Stores deltas that follow each other.
struct InboxWriter<'a> {
    line: &'a PeerLine,
    revision: Bytes,
    /// As in [`ReceiveDelta`].
    previous_ms: u64,
    /// The buckets with annotations that have changed after their version was read.
    unsettled: BTreeSet<String>,
}

impl InboxWriter<'_> {
    async fn store(&mut self, pulled: Pulled) -> Result<(), ExchangeFault> {
        let session = self.line.service().enter().await?;
        for delta in pulled.deltas {
            let Parts {
                mut head,
                rows,
                extent,
            } = Parts::of(delta)?;
            let pages = self.read_annotations(&head, &rows).await?;
            head.unsettled.extend(self.unsettled.iter().cloned());
            let mut deltas;
            if pages.is_empty() {
                deltas = entries::split(&head, rows, Some(extent));
            } else {
                deltas = entries::split(&head, rows, None);
                deltas.extend(pages);
                deltas.extend(entries::split(&head, Vec::new(), Some(extent)));
            }
            for delta in deltas {
                self.send(&session, delta, pulled.asked_ms).await?;
            }
        }
        Ok(())
    }

    async fn send(
        &mut self,
        session: &Entered,
        delta: SiteDelta,
        time_ms: u64,
    ) -> Result<(), ExchangeFault> {
        let command = ReceiveDelta {
            delta: Some(delta),
            revision: self.revision.clone(),
            time_ms,
            only_urgent: false,
            previous_ms: self.previous_ms,
        };
        let reply = entries::change_rounds(session, Step::Receive(Box::new(command))).await?;
        self.revision = reply.version;
        if self.revision.is_empty() {
            let why = "the other site has gone back to an earlier state";
            return Err(ExchangeFault::Outdated(why.to_owned()));
        }
        Ok(())
    }

    /// Reads the annotations that have not come with their versions.
    async fn read_annotations(
        &mut self,
        head: &SiteHead,
        rows: &[Row],
    ) -> Result<Vec<SiteDelta>, ExchangeFault> {
        let mut reads = Vec::new();
        for row in rows {
            if let Row::Version(version) = row
                && version.has_annotations
            {
                reads.push(transfer::read_new_annotations(self.line, version));
            }
        }
        let pages: Vec<Vec<SiteDelta>> = stream::iter(reads)
            .buffered(tuning::ROWS_AT_ONCE)
            .try_collect()
            .await?;
        let mut pages = pages.concat();
        pages.retain(|page| !page.rows.is_empty());
        let newest = vector(&head.vector).newest();
        for row in pages.iter().flat_map(|page| &page.rows) {
            if let Some(Row::Annotation(annotation)) = &row.row
                && vector(&annotation.stamp).newest() > newest
            {
                self.unsettled.insert(annotation.bucket.clone());
            }
        }
        Ok(pages)
    }
}

/// Returns whether a delta only repeats the last moment. Idle sites write no entries for it.
fn is_in_inbox(delta: &SiteDelta, inbox: &Inbox, progress: &SiteProgress) -> bool {
    let (Some(head), Some(moment)) = (&delta.head, &inbox.latest) else {
        return false;
    };
    let is_repeated = moment.head.as_ref().is_some_and(|last| {
        last.vector == head.vector
            && last.unsettled == head.unsettled
            && last.sender_level == head.sender_level
    });
    // Only the answer to a request from after a restore ends the wait for the peer.
    let mut peers = progress.peers.iter();
    let is_awaited = peers.any(|peer| peer.member == head.member && peer.is_awaited);
    is_repeated && delta.rows.is_empty() && moment.position == inbox.revision && !is_awaited
}
