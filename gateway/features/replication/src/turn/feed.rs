//! Fills the window of a turn from the change log, a pass and the list of failures.

use std::sync::Arc;

use cairn_model::limits;
use cairn_objects::S3Error;
use cairn_objects::settings::{Candidate, Replication};
use cairn_service::Service;
use cairn_service::changes::{ChangePage, ChangeReader};
use cairn_service::replication::is_waiting_deletion;
use cairn_service::replication::route::is_route;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::ChangeEvent;
use tokio::sync::mpsc;

use super::DestinationTurn;
use super::window::{is_marker, is_write};
use crate::link::TaskReport;
use crate::progress::LogPosition;
use crate::tuning;

/// A repetition of all failures.
#[derive(Debug)]
pub(super) struct FailureRetry {
    /// The requests that it serves.
    pub(super) serves: u64,
    /// The failure after which the next page begins, unless the last one was read.
    pub(super) next: Option<wire::Replica>,
}

/// Reads the changes of a bucket until there is a gap, or nobody wants them any more.
pub(super) async fn read_log(
    service: Arc<Service>,
    mut reader: ChangeReader,
    pages: mpsc::Sender<ChangePage>,
) {
    loop {
        match service
            .next_changes(&mut reader, limits::CHANGES_PER_ANSWER)
            .await
        {
            Ok(page) => {
                let is_gap = page.is_gap;
                if pages.send(page).await.is_err() || is_gap {
                    return;
                }
            }
            Err(error) => {
                tracing::debug!(%error, "replication waits until the change log can be read");
                service.clock.sleep(tuning::PAUSE).await;
            }
        }
    }
}

/// Returns whether a rule may be about a change. A delete marker that no rule sends must not hold up its key.
fn is_selected(rules: &Replication, arn: &str, change: &wire::ChangeRecord) -> bool {
    if !is_marker(change) {
        return rules.rule_for_key(arn, &change.key).is_some();
    }
    let marker = Candidate {
        key: std::str::from_utf8(&change.key).unwrap_or_default(),
        is_delete_marker: true,
        ..Candidate::default()
    };
    rules.rule_for(arn, &marker).is_some()
}

impl DestinationTurn<'_> {
    /// Adds the changes that were read. Returns whether the log has a gap.
    pub(super) async fn feed_changes(&mut self) -> Result<bool, S3Error> {
        while self.feed_held_back()
            && self.window.open_changes() < tuning::WINDOW
            && let Ok(page) = self.pages.try_recv()
        {
            if page.is_gap {
                return Ok(true);
            }
            if page
                .changes
                .iter()
                .any(|one| one.event() == ChangeEvent::BucketChanged)
            {
                self.refresh().await?;
            }
            self.held_back.extend(page.changes);
        }
        Ok(false)
    }

    /// Adds the changes that need not wait for another site. Returns whether none is left.
    fn feed_held_back(&mut self) -> bool {
        let rules = self.link.rules();
        let now_ms = self.link.service.clock.wall();
        let is_allowed = |change: &&Arc<wire::ChangeRecord>| {
            self.precedence.allows_change(&change.position, now_ms)
        };
        let allowed = self.held_back.iter().take_while(is_allowed).count();
        for change in self.held_back.drain(..allowed) {
            let is_selected = is_selected(&rules, &self.link.row.arn, &change);
            self.window.add(change, is_selected);
        }
        self.held_back.is_empty()
    }

    /// Adds the next keys of the pass, and ends it after the last one.
    pub(super) async fn feed_pass(&mut self) -> Result<(), S3Error> {
        let (Some(walk), Some(pass)) = (&mut self.walk, &mut self.progress.pass) else {
            return Ok(());
        };
        let service = &self.link.service;
        if !self
            .precedence
            .allows_pass(&pass.until.bytes, service.clock.wall())
        {
            return Ok(());
        }
        let keys = walk.list_keys(service, pass).await;
        let rules = self.link.rules();
        for key in keys? {
            match rules.rule_for_key(&self.link.row.arn, &key) {
                Some(_) if walk.has_work(&key, pass) => self.window.walk(&key),
                Some(_) | None => walk.finish(&key, pass),
            }
        }
        if walk.is_done() {
            // Clients may have deleted versions since the pass began.
            pass.total_versions = pass.versions;
            pass.total_bytes = pass.bytes;
            pass.ended_ms = service.clock.wall();
            self.walk = None;
        }
        Ok(())
    }

    /// Adds the next failures, and ends their repetition after the last one.
    pub(super) async fn feed_failures(&mut self) -> Result<(), S3Error> {
        let Some(retry) = &mut self.retry else {
            return Ok(());
        };
        let open = self.window.retries();
        match retry.next.clone() {
            Some(last) if open < tuning::WALKED => {
                let page = self.link.failures_after(last).await?;
                retry.next = if page.truncated {
                    page.replicas.last().cloned()
                } else {
                    None
                };
                for failed in page.replicas.iter().filter(|row| !is_waiting_deletion(row)) {
                    self.window.retry(&failed.key, &failed.version);
                }
            }
            None if open == 0 => {
                self.progress.retries = retry.serves;
                self.progress.retried_ms = self.link.service.clock.wall();
                self.retry = None;
            }
            _ => {}
        }
        Ok(())
    }

    /// Adds an event for each new object that has waited for too long.
    pub(super) fn report_delays(&mut self) {
        let before_ms = self
            .link
            .service
            .clock
            .wall()
            .saturating_sub(tuning::THRESHOLD_MS);
        let rules = self.link.rules();
        let reported = self.progress.reported.bytes.clone();
        for change in self.window.overdue(&reported, before_ms) {
            let rule = rules.rule_for_key(&self.link.row.arn, &change.key);
            let is_own_write =
                is_write(change) && change.replica_of.as_deref().is_none_or(is_route);
            if is_own_write && let Some(rule) = rule.filter(|rule| rule.reports_delays()) {
                self.unsaved
                    .push_back(TaskReport::Event(Box::new(wire::ChangeRecord {
                        event: ChangeEvent::ReplicationMissedThreshold.into(),
                        name: rule.id().to_owned(),
                        ..change.clone()
                    })));
            }
            self.progress.reported = LogPosition {
                bytes: change.position.clone(),
            };
        }
    }
}
