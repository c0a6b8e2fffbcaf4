//! What the tasks of a turn share: the source, the destination, and the way back for their results.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cairn_identity::{Origin, User};
use cairn_model::{RowVersion, limits};
use cairn_objects::settings::{DestinationBucket, Replication, ReplicationRule};
use cairn_objects::{BucketName, Code, ObjectKey, S3Error, VersionId};
use cairn_policy::Unknown;
use cairn_service::access::{BucketRequest, Entry};
use cairn_service::objects::{Found, FoundFor, Version};
use cairn_service::replication::route;
use cairn_service::{BucketAccess, Service};
use cairn_wire::metadata as wire;
use cairn_world::lock;
use http::HeaderMap;
use tokio::sync::mpsc;

use crate::configure::test_key;
use crate::fault::CopyFault;
use crate::key::rule_headers;
use crate::line::StoreLine;
use crate::remote::{RemoteBucket, SendPermit};
use crate::tuning;
use crate::versioning::VersioningGuard;

/// What a task tells its turn. The turn stores them in this order.
#[derive(Debug)]
pub(crate) enum TaskReport {
    /// A replica row has changed.
    Replica(Box<wire::ReplicaChange>),
    /// An event for the change log.
    Event(Box<wire::ChangeRecord>),
    /// The rule with this ID has left out a version that its filter selects.
    Skipped(String),
    /// The key waits for another attempt, for this reason.
    Trouble { key: Bytes, fault: CopyFault },
    /// All reports about the key were sent.
    Done(Bytes),
}

/// The last test of whether the destination accepts uploads.
#[derive(Clone, Copy, Debug)]
struct HealthTest {
    ended_at: Duration,
    has_passed: bool,
}

/// A destination while this gateway works on it.
#[derive(Debug)]
pub(crate) struct DestinationLink {
    pub(crate) service: Arc<Service>,
    /// The row of the destination when the turn began.
    pub(crate) row: wire::Destination,
    /// An earlier turn may have sent versions up to this one without storing their rows.
    pub(crate) doubt: Bytes,
    pub(crate) permit: SendPermit,
    versioning: VersioningGuard,
    source: BucketName,
    origin: Origin,
    rules: Mutex<Arc<Replication>>,
    line: Mutex<Arc<StoreLine>>,
    reports: mpsc::UnboundedSender<TaskReport>,
    health: tokio::sync::Mutex<Option<HealthTest>>,
}

impl DestinationLink {
    pub(crate) fn new(
        service: &Arc<Service>,
        row: &wire::Destination,
        doubt: &Bytes,
        rules: Arc<Replication>,
        line: Arc<StoreLine>,
        reports: mpsc::UnboundedSender<TaskReport>,
    ) -> Result<Self, S3Error> {
        Ok(Self {
            service: Arc::clone(service),
            source: BucketName::parse(&row.bucket_name)?,
            row: row.clone(),
            doubt: doubt.max(&row.id).clone(),
            permit: SendPermit::new(&service.clock, Duration::ZERO),
            versioning: VersioningGuard::default(),
            origin: Origin {
                user: Arc::new(User::cluster()),
                conditions: Arc::new(Unknown),
            },
            rules: Mutex::new(rules),
            line: Mutex::new(line),
            reports,
            health: tokio::sync::Mutex::default(),
        })
    }

    pub(crate) fn rules(&self) -> Arc<Replication> {
        Arc::clone(&lock(&self.rules))
    }

    pub(crate) fn line(&self) -> Arc<StoreLine> {
        Arc::clone(&lock(&self.line))
    }

    /// Replaces the rules and the line for all attempts that begin from now on.
    pub(crate) fn update(&self, rules: Arc<Replication>, line: Arc<StoreLine>) {
        *lock(&self.rules) = rules;
        *lock(&self.line) = line;
    }

    /// Returns the destination as a rule addresses it.
    pub(crate) fn remote<'a>(&'a self, rule: Option<&'a ReplicationRule>) -> RemoteBucket<'a> {
        RemoteBucket {
            line: self.line(),
            permit: &self.permit,
            bucket: DestinationBucket::parse(&self.row.arn).map_or("", |named| named.bucket),
            account: rule.and_then(ReplicationRule::account),
            route: None,
        }
    }

    /// Returns whether a change with this origin has come from or through the destination. What was learnt about the destination
    /// before `since` does not count.
    pub(crate) async fn is_origin(&self, origin: &str, since: Duration) -> Result<bool, CopyFault> {
        if !route::is_route(origin) {
            return Ok(!origin.is_empty() && (origin == self.row.target || origin == self.row.arn));
        }
        let fingerprint = self.versioning.require(&self.remote(None), since).await?;
        Ok(fingerprint.is_some_and(|fingerprint| route::has_passed(origin, &fingerprint)))
    }

    pub(crate) fn report(&self, report: TaskReport) {
        // Without a receiver the turn has ended, and this task is about to be aborted.
        self.reports.send(report).ok();
    }

    /// Finds a version of the source, ready to be read.
    pub(crate) async fn find(
        &self,
        key: &ObjectKey,
        version: &[u8],
    ) -> Result<(BucketAccess, Found), CopyFault> {
        let version = RowVersion::from_bytes(version);
        let version = version.ok_or_else(|| S3Error::new(Code::InternalError))?;
        let request = BucketRequest {
            entry: Entry::Store,
            ..BucketRequest::new(&self.origin, &self.source)
        };
        let version = Version::Id(VersionId::Id(version));
        Ok(self
            .service
            .find_object(&request, key, version, FoundFor::Bytes)
            .await?)
    }

    /// Returns the page of failed versions and waiting delete markers that follows a row.
    pub(crate) async fn failures_after(
        &self,
        last: wire::Replica,
    ) -> Result<wire::ReplicasAnswer, S3Error> {
        let query = wire::ListReplicas {
            destination: self.row.id.clone(),
            key: last.key,
            after: last.version,
            failed: true,
            limit: limits::LIST_KEYS_MAX,
        };
        Ok(self.service.path.metadata.replicas(query).await?)
    }

    /// Checks that the destination keeps versions. What was learnt before `since` does not count.
    pub(crate) async fn require_versioning(&self, since: Duration) -> Result<(), CopyFault> {
        self.versioning
            .require(&self.remote(None), since)
            .await
            .map(drop)
    }

    /// Checks that the destination keeps versions at this moment.
    pub(crate) async fn require_versioning_now(&self) -> Result<(), CopyFault> {
        self.require_versioning(self.service.clock.monotonic())
            .await
    }

    /// Returns whether the destination accepts uploads. The test leaves nothing behind.
    pub(crate) async fn works(&self, rule: &ReplicationRule) -> bool {
        let mut health = self.health.lock().await;
        let clock = &self.service.clock;
        if let Some(test) = *health
            && clock.monotonic().saturating_sub(test.ended_at) < tuning::HEALTH_KNOWN
        {
            return test.has_passed;
        }
        let remote = self.remote(Some(rule));
        let key = test_key(rule);
        let mut headers = HeaderMap::new();
        rule_headers(&mut headers, rule, true);
        let created = remote.create_upload(&key, headers).await;
        if let Ok(upload) = &created {
            remote.abort(&key, upload).await;
        }
        *health = Some(HealthTest {
            ended_at: clock.monotonic(),
            has_passed: created.is_ok(),
        });
        created.is_ok()
    }
}
