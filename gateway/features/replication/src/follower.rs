//! Watches a destination, and begins a turn when it has work that no other gateway does.
//!
//! The row names the session of its holder, and has no holder once that has ended. [`cairn_data::takeover`] decides the rest.

use std::sync::Arc;
use std::time::Duration;

use cairn_data::takeover::TakeoverWatch;
use cairn_objects::S3Error;
use cairn_service::changes::ChangeReader;
use cairn_wire::metadata as wire;

use crate::progress::StoredProgress;
use crate::replicator::GatewayRunner;
use crate::rows::{self, DestinationSnapshot};
use crate::tuning;
use crate::turn::{DestinationTurn, LogMark, TurnEnd};

struct Follower<'a> {
    runner: &'a GatewayRunner,
    watch: TakeoverWatch,
    /// The end of the log when the destination last had nothing to do.
    quiet: LogMark,
    /// The session of the last turn. One that has ended with an error has not released the destination.
    session: u64,
}

/// Follows a destination until its rows are gone or the gateway stops.
pub(crate) async fn follow(runner: Arc<GatewayRunner>, row: wire::Destination) {
    let mut follower = Follower {
        runner: &runner,
        watch: TakeoverWatch::default(),
        quiet: LogMark::default(),
        session: 0,
    };
    while !runner.is_stopping() {
        match follower.step(&row).await {
            Ok(true) => {}
            Ok(false) => return,
            Err(error) => {
                let bucket = row.bucket_name.as_str();
                let destination = row.arn.as_str();
                tracing::warn!(bucket, destination, %error, "replication was interrupted and begins again");
                runner.rest(tuning::RENEW).await;
            }
        }
    }
}

impl Follower<'_> {
    /// Does a turn, or waits. Returns whether the destination still exists.
    async fn step(&mut self, row: &wire::Destination) -> Result<bool, S3Error> {
        let runner = self.runner;
        let service = &self.runner.replicator.service;
        let mut news = runner.replicator.news.subscribe();
        let Some(snapshot) = rows::one(service, row.bucket, &row.id).await? else {
            return Ok(false);
        };
        if snapshot.row.removed {
            rows::forget(service, row).await?;
            return Ok(false);
        }
        if runner
            .replicator
            .reason_to_rest(&snapshot.row)
            .await?
            .is_some()
        {
            runner.rest(tuning::RENEW).await;
            return Ok(true);
        }
        let now = service.clock.monotonic();
        let is_held_by_another = snapshot.row.session != 0 && snapshot.row.session != self.session;
        if !self
            .watch
            .may_take(&snapshot.row.revision, is_held_by_another, now)
        {
            runner.rest(tuning::RENEW).await;
            return Ok(true);
        }
        if snapshot.end.changes == snapshot.reading.changes {
            self.quiet = LogMark::of(&snapshot.end);
        }
        if !self.has_work(&snapshot, self.watch.unchanged_for()).await? {
            let mut reader = ChangeReader::of_bucket(row.bucket, snapshot.end.position);
            tokio::select! {
                biased;
                () = runner.rest(tuning::IDLE) => {}
                _ = news.changed() => {}
                changes = service.next_changes(&mut reader, 1) => drop(changes?),
            }
            return Ok(true);
        }
        if let Err(error) = runner.require_clock_for(row).await {
            tracing::debug!(bucket = row.bucket_name, %error, "replication waits");
            runner.rest(tuning::IDLE).await;
            return Ok(true);
        }
        let begin = self.begin(&snapshot);
        let end = match DestinationTurn::new(runner, snapshot, begin).await? {
            Some(mut turn) => {
                let end = turn.run().await;
                self.session = turn.session();
                end?
            }
            None => TurnEnd::Lost,
        };
        match end {
            TurnEnd::Idle => {}
            TurnEnd::Stuck => runner.rest(tuning::YIELD).await,
            TurnEnd::Lost => runner.rest(tuning::PAUSE).await,
        }
        Ok(true)
    }

    async fn has_work(
        &self,
        snapshot: &DestinationSnapshot,
        unchanged: Duration,
    ) -> Result<bool, S3Error> {
        let service = &self.runner.replicator.service;
        let mut progress = StoredProgress::of(snapshot);
        let is_stale =
            unchanged >= tuning::STORE_EVERY && snapshot.end.position != snapshot.reading.position;
        if snapshot.end.changes != snapshot.reading.changes
            || snapshot.row.session != 0
            || is_stale
            || progress.open_pass().is_some()
            || progress.wants_release(snapshot)
            || progress.wants_retry(snapshot, service.clock.wall())
        {
            return Ok(true);
        }
        let rules = rows::rules(service, &snapshot.row).await?;
        Ok(rules.is_some_and(|(_, rules)| {
            progress.plan_pass(snapshot, &rules, &snapshot.reading.position)
        }))
    }

    /// Returns where a turn begins to read. It need not read the changes of other buckets that it has seen go by.
    fn begin(&self, snapshot: &DestinationSnapshot) -> LogMark {
        let stored = LogMark::of(&snapshot.reading);
        let is_later = (&stored.position..=&snapshot.end.position).contains(&&self.quiet.position);
        if is_later && self.quiet.changes == stored.changes {
            self.quiet.clone()
        } else {
            stored
        }
    }
}
