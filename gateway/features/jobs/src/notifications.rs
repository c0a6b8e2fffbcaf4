//! Sends the events of buckets to the targets of this gateway.
//!
//! ```text
//!   PUT ?notification ──> are the ARNs those of targets? ── test message ──> the setting is stored
//!
//!   change log ──> delivery, one for each target ── lanes ──> webhook, or a broker
//!                     │  └─ renews its row, which tells the other gateways that it reads
//!                     └─ a failure: stores the position, waits, and begins there again
//! ```
//!
//! Uploads and deletions never wait for a target: the change log has the events, and a delivery holds a page of it.
//! A message can arrive more than once. Those of an object arrive in order, because they share a lane.

mod delivery;
mod listened;
mod message;
mod metrics;
mod notices;

use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_objects::settings::{Notification, NotificationRule};
use cairn_objects::{BucketName, Code, S3Error};
use cairn_remote::notifications::{NotificationTarget, Outlet, outlet};
use cairn_remote::tuning::NOTIFY_PATIENCE;
use cairn_service::Service;
use cairn_service::document_lease::DocumentLease;
use cairn_telemetry::Registry;
use cairn_world::Clock;
use futures_util::future::join_all;
use tokio::sync::{Mutex, Notify, watch};

use self::delivery::Delivery;
pub use self::listened::Listened;
use self::message::test_message;
use self::metrics::Metrics;

/// The place of the region in an ARN.
const REGION_AT: usize = 3;

/// A target and the way to it.
#[derive(Debug)]
struct Channel {
    target: NotificationTarget,
    outlet: Box<dyn Outlet>,
    metrics: Metrics,
    region: String,
    clock: Arc<dyn Clock>,
    /// Notified when the target has taken a test message, so that its events do not wait for the next attempt.
    works: Notify,
}

impl Channel {
    fn is_named_by(&self, arn: &str) -> bool {
        self.target.is_named_by(arn, &self.region)
    }

    /// Creates the reader of the target.
    fn reader(&self, service: &Service) -> DocumentLease {
        let name = format!("notifications/{}", self.target.name());
        DocumentLease::new(name, service)
    }

    /// Sends a message, and waits for a limited time until the target has taken it.
    async fn send(&self, lane: usize, object: String, message: Bytes) -> Result<(), String> {
        tokio::select! {
            biased;
            sent = self.outlet.send(lane, object, message) => sent,
            () = self.clock.sleep(NOTIFY_PATIENCE) => {
                self.outlet.disconnect().await;
                Err("it did not answer in time".to_owned())
            }
        }
    }
}

/// The targets of a gateway.
#[derive(Debug)]
pub struct Notifications {
    channels: Vec<Channel>,
    /// Becomes true when the gateway stops.
    stop: watch::Sender<bool>,
    /// Held while events are delivered.
    running: Mutex<()>,
}

impl Notifications {
    /// Prepares the targets of a gateway in this region. `allows_private` is whether they may have private addresses.
    #[must_use]
    pub fn new(
        targets: &[NotificationTarget],
        region: &str,
        allows_private: bool,
        clock: &Arc<dyn Clock>,
        registry: &Registry,
    ) -> Self {
        let channel = |target: &NotificationTarget| Channel {
            outlet: outlet(target, allows_private, clock),
            metrics: Metrics::new(registry, target.name()),
            target: target.clone(),
            region: region.to_owned(),
            clock: Arc::clone(clock),
            works: Notify::new(),
        };
        Self {
            channels: targets.iter().map(channel).collect(),
            stop: watch::Sender::new(false),
            running: Mutex::default(),
        }
    }

    /// Delivers events until [`Notifications::stop`] is called.
    #[boxed]
    pub async fn keep(&self, service: &Service) {
        if self.channels.is_empty() {
            return;
        }
        let _running = self.running.lock().await;
        let deliver = |channel| Delivery::new(channel, service, self.stop.subscribe()).run();
        join_all(self.channels.iter().map(deliver)).await;
    }

    /// Stores the positions of all deliveries and ends them.
    #[boxed]
    pub async fn stop(&self) {
        self.stop.send_replace(true);
        drop(self.running.lock().await);
    }

    /// Returns the ARNs of all targets.
    #[must_use]
    pub fn arns(&self) -> Vec<String> {
        let channels = self.channels.iter();
        channels.map(|one| one.target.arn(&one.region)).collect()
    }

    /// Returns the ARN of the target that has the name and the type in an ARN of another store, whose region can be
    /// another one.
    #[must_use]
    pub fn find(&self, arn: &str) -> Option<String> {
        let mut parts: Vec<&str> = arn.split(':').collect();
        *parts.get_mut(REGION_AT)? = "";
        let arn = parts.join(":");
        let channel = self.channels.iter().find(|one| one.is_named_by(&arn))?;
        Some(channel.target.arn(&channel.region))
    }

    /// Returns the targets of a configuration, each once.
    fn targets_of(&self, notification: &Notification) -> Result<Vec<&Channel>, S3Error> {
        for rule in notification.rules() {
            let arn = rule.target();
            if !self.channels.iter().any(|one| one.is_named_by(arn)) {
                return Err(refused(
                    arn,
                    "no target of this gateway has this ARN, see --notify",
                ));
            }
        }
        let is_used = |channel: &&Channel| {
            let mut rules = notification.rules();
            rules.any(|rule| channel.is_named_by(rule.target()))
        };
        Ok(self.channels.iter().filter(is_used).collect())
    }

    /// Waits until working targets have read the changes so far. A new rule applies to all changes that are still unread.
    pub async fn let_targets_catch_up(service: &Service) {
        service.clock.sleep(4 * crate::tuning::NOTIFY_EVERY).await;
    }

    /// Checks that this gateway has the targets of a configuration, and sends the test messages
    /// unless `is_skipped`. From then on, no event is missed.
    ///
    /// # Errors
    /// `InvalidArgument` with the ARN and the reason, and `ServiceUnavailable`.
    #[boxed]
    pub async fn check(
        &self,
        service: &Service,
        notification: &Notification,
        bucket: &str,
        request: &str,
        is_skipped: bool,
    ) -> Result<(), S3Error> {
        let mut targets = self.targets_of(notification)?;
        for channel in &targets {
            // A target that is new gets its position in the change log.
            channel.reader(service).position(service).await?;
        }
        if is_skipped {
            return Ok(());
        }
        let tested = arns_to_test(service, notification, bucket).await?;
        targets.retain(|channel| tested.iter().any(|arn| channel.is_named_by(arn)));
        if !targets.is_empty() {
            let views = &service.path.views;
            views.require_released("sends no test message").await?;
        }
        let test = |channel| test(channel, bucket, request);
        let tested = join_all(targets.into_iter().map(test)).await;
        tested.into_iter().collect()
    }
}

/// Returns the ARNs in a configuration whose targets must accept a test message.
///
/// MinIO sends no such message, so its deployments add rules before the receiver runs. Its clients also send the bucket's
/// other rules again, which have Cairn's form of the ARN after an import.
async fn arns_to_test<'n>(
    service: &Service,
    notification: &'n Notification,
    bucket: &str,
) -> Result<Vec<&'n str>, S3Error> {
    let others = notification.rules().filter(|rule| !rule.has_minio_arn());
    let mut tested: Vec<_> = others.map(NotificationRule::target).collect();
    if notification.rules().any(NotificationRule::has_minio_arn)
        && let Some(settings) = service
            .settings_of(&BucketName::parse_readable(bucket)?)
            .await?
        && let Some(stored) = &settings.notification
    {
        tested.retain(|arn| stored.rules().all(|rule| rule.target() != *arn));
    }
    Ok(tested)
}

/// Sends a test message.
async fn test(channel: &Channel, bucket: &str, request: &str) -> Result<(), S3Error> {
    let message = test_message(bucket, request, channel.clock.wall());
    let sent = channel.send(0, bucket.to_owned(), message).await;
    sent.map_err(|why| refused(&channel.target.arn(&channel.region), &why))?;
    channel.works.notify_one();
    Ok(())
}

fn refused(arn: &str, why: &str) -> S3Error {
    let message = format!("Unable to validate the following destination configurations: {why}");
    let error = S3Error::because(Code::InvalidArgument, message);
    error.with("ArgumentName", arn).with("ArgumentValue", why)
}
