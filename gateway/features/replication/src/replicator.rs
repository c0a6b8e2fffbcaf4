//! Finds the destinations of all buckets, and gives each a follower.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_identity::User;
use cairn_objects::settings::DestinationBucket;
use cairn_objects::{Code, S3Error};
use cairn_service::Service;
use cairn_telemetry::Registry;
use cairn_wire::metadata as wire;
use cairn_world::lock;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

use crate::line::{Loopback, StoreEndpoint, StoreLine};
use crate::{follower, metrics, rows, tuning};

/// The replication of a gateway.
#[derive(Debug)]
pub struct Replicator {
    pub(crate) service: Arc<Service>,
    /// Whether targets may have private addresses, or addresses of this machine.
    pub(crate) allows_private: bool,
    /// The wall time at which the gateway has started.
    pub(crate) started_ms: u64,
    /// The lines to targets by name.
    pub(crate) lines: Mutex<BTreeMap<String, CachedLine>>,
    /// Changes when this gateway has stored rules or a request.
    pub(crate) news: watch::Sender<()>,
    /// The runner while the gateway replicates.
    pub(crate) runner: Mutex<Weak<GatewayRunner>>,
    /// Becomes true when the gateway stops.
    stop: watch::Sender<bool>,
    /// Held while the gateway replicates.
    running: tokio::sync::Mutex<()>,
}

/// The line to a target, with the row that it was made of.
#[derive(Debug)]
pub(crate) struct CachedLine {
    pub(crate) row: wire::Target,
    pub(crate) line: Arc<StoreLine>,
}

/// What the followers of a gateway share.
#[derive(Debug)]
pub(crate) struct GatewayRunner {
    pub(crate) replicator: Arc<Replicator>,
    gateway: Arc<dyn Loopback>,
    /// The IDs of the destinations on which this gateway works.
    held: Mutex<BTreeSet<Bytes>>,
}

/// Counts a destination as one of this gateway until it is dropped.
pub(crate) struct HeldDestination<'a> {
    runner: &'a GatewayRunner,
    id: Bytes,
}

impl Drop for HeldDestination<'_> {
    fn drop(&mut self) {
        lock(&self.runner.held).remove(&self.id);
    }
}

impl Replicator {
    /// Prepares the replication of a gateway. `allows_private` is whether targets may have private addresses.
    #[must_use]
    pub fn new(service: Arc<Service>, allows_private: bool) -> Self {
        Self {
            started_ms: service.clock.wall(),
            service,
            allows_private,
            lines: Mutex::default(),
            runner: Mutex::default(),
            news: watch::Sender::new(()),
            stop: watch::Sender::new(false),
            running: tokio::sync::Mutex::default(),
        }
    }

    /// Replicates and updates the metrics until [`Replicator::stop`] is called.
    #[boxed]
    pub async fn keep(self: &Arc<Self>, gateway: Arc<dyn Loopback>, registry: &Registry) {
        let _running = self.running.lock().await;
        let runner = Arc::new(GatewayRunner {
            replicator: Arc::clone(self),
            gateway,
            held: Mutex::default(),
        });
        *lock(&self.runner) = Arc::downgrade(&runner);
        let mut followers = JoinSet::new();
        let mut stop = self.stop.subscribe();
        let working =
            async { tokio::join!(runner.find(&mut followers), metrics::run(self, registry)) };
        tokio::select! {
            biased;
            _ = stop.wait_for(|stops| *stops) => {}
            _ = working => {}
        }
        tokio::select! {
            biased;
            _ = followers.join_all() => {}
            () = self.service.clock.sleep(tuning::STOP) => {}
        }
    }

    /// Stores the positions of this gateway and releases its destinations.
    #[boxed]
    pub async fn stop(&self) {
        self.stop.send_replace(true);
        drop(self.running.lock().await);
    }

    /// Returns the destinations of all buckets.
    pub(crate) async fn destinations(&self) -> Result<Vec<wire::Destination>, S3Error> {
        rows::all(&self.service).await
    }

    /// Returns the way to the destinations of a bucket in the same cluster. The root user of its account writes there.
    pub(crate) async fn line_within(
        &self,
        gateway: &Arc<dyn Loopback>,
        source: &wire::Bucket,
    ) -> Result<Arc<StoreLine>, S3Error> {
        let owner = self
            .service
            .identities
            .present_user(&source.owner, "")
            .await?;
        let closed = || {
            S3Error::because(
                Code::AccessDenied,
                "The account that owns the bucket is closed.",
            )
        };
        let user = User {
            replica_of: Some(DestinationBucket::arn_of(&source.name)),
            ..owner.ok_or_else(closed)?
        };
        let endpoint = StoreEndpoint::Cluster(Arc::clone(gateway), Arc::new(user));
        Ok(Arc::new(StoreLine::new(
            endpoint,
            None,
            &self.service.clock,
        )))
    }
}

impl GatewayRunner {
    pub(crate) fn is_stopping(&self) -> bool {
        *self.replicator.stop.borrow()
    }

    /// Waits, but not longer than until the gateway stops.
    pub(crate) async fn rest(&self, pause: Duration) {
        let mut stop = self.replicator.stop.subscribe();
        tokio::select! {
            biased;
            _ = stop.wait_for(|stops| *stops) => {}
            () = self.replicator.service.clock.sleep(pause) => {}
        }
    }

    /// Fails if the replicas of a destination would take the time of this store to a doubtful clock.
    pub(crate) async fn require_clock_for(&self, row: &wire::Destination) -> Result<(), S3Error> {
        if row.target.is_empty() {
            self.replicator.service.require_followed_clock().await?;
        }
        Ok(())
    }

    pub(crate) fn hold(&self, id: &Bytes) -> HeldDestination<'_> {
        lock(&self.held).insert(id.clone());
        HeldDestination {
            runner: self,
            id: id.clone(),
        }
    }

    /// Returns the way from a bucket to a target. Without a name, it leads into the same cluster.
    pub(crate) async fn line(
        &self,
        source: &wire::Bucket,
        target: &str,
    ) -> Result<Arc<StoreLine>, S3Error> {
        if target.is_empty() {
            return self.replicator.line_within(&self.gateway, source).await;
        }
        let (line, _) = self.replicator.line_to(target).await?;
        Ok(line)
    }

    /// Starts a follower for each new destination.
    async fn find(self: &Arc<Self>, followers: &mut JoinSet<()>) {
        let mut followed: BTreeMap<Bytes, AbortHandle> = BTreeMap::new();
        let mut news = self.replicator.news.subscribe();
        let status = self.replicator.service.tasks.task("replication-scheduler");
        loop {
            while followers.try_join_next().is_some() {}
            followed.retain(|_, follower| !follower.is_finished());
            let destinations = self.replicator.destinations().await;
            status.end_with(&destinations);
            match destinations {
                Ok(all) => {
                    self.share_bandwidth(&all);
                    for row in all {
                        let place = followed.entry(row.id.clone());
                        place.or_insert_with(|| {
                            followers.spawn(follower::follow(Arc::clone(self), row))
                        });
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, "the destinations of replication cannot be read now")
                }
            }
            let shares_rules = self.replicator.write_note().await.unwrap_or_else(|error| {
                tracing::debug!(%error, "the note for other sites cannot be written now");
                false
            });
            let pause = if followed.is_empty() && !shares_rules {
                tuning::LOOK_RARELY
            } else {
                // Destinations change without an entry in this store.
                self.replicator.service.clock.note_activity();
                tuning::LOOK_EVERY
            };
            tokio::select! {
                biased;
                _ = news.changed() => {}
                () = self.replicator.service.clock.next_round(pause) => {}
            }
        }
    }

    /// Gives this gateway its part of each bandwidth limit, by the destinations on which gateways work.
    fn share_bandwidth(&self, all: &[wire::Destination]) {
        let held = lock(&self.held).clone();
        for (name, cached) in lock(&self.replicator.lines).iter() {
            let at_work = || {
                all.iter()
                    .filter(|row| row.target == *name && row.session != 0)
            };
            let own = at_work().filter(|row| held.contains(&row.id)).count();
            cached.line.share(own as u64, at_work().count() as u64);
        }
    }
}
