//! The client of the metadata group, with timeouts and retries. It tells a refusal from a failure.
//!
//! Queries are linearizable and can be repeated. Commands go through a session ([`crate::session`]), because a command
//! may only be repeated under its own operation number.

use std::sync::Arc;
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_rpc::{MetadataError, MetadataService, read_index, trace};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query;
use cairn_world::Clock;

use crate::{response_memory, tuning};

/// Why a query was not answered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The metadata cannot be reached. The client can try again later.
    #[error("metadata is unavailable: {0}")]
    Unavailable(String),
    /// A new cluster has no view yet. This is part of every first start, which says what the cluster waits for.
    #[error(
        "metadata is unavailable: the cluster has no partition table, because it waits for disks"
    )]
    AwaitsDisks,
    /// Other requests hold the memory that the answer can need. The client can try again later.
    #[error("no memory is free for the response")]
    NoMemory,
    /// The query or its answer is malformed, or one side does not know it.
    #[error("metadata protocol error: {0}")]
    Protocol(&'static str),
}

/// Why a command was not committed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// The state machine refused the command, and nothing was changed.
    #[error("the metadata refused the command: {refusal:?} {detail}")]
    Refused {
        /// The reason.
        refusal: wire::Refusal,
        /// An explanation for people.
        detail: String,
    },
    /// The session has ended, or what was written in it can no longer be committed. The client must repeat the whole
    /// request.
    #[error("the session has ended; the upload must be sent again")]
    RetryUpload,
    /// The command may or may not have been committed.
    #[error("it is unknown whether the command was committed")]
    Unknown,
    /// The metadata cannot be reached. Nothing was changed.
    #[error("metadata is unavailable: {0}")]
    Unavailable(String),
    /// The disk of the metadata is full. Nothing was changed.
    #[error("the disk of the metadata is full")]
    Full,
    /// The command or its answer is malformed, or one side does not know it. Nothing was changed.
    #[error("metadata protocol error: {0}")]
    Protocol(&'static str),
}

/// The pauses between the attempts at one call. They double up to [`tuning::METADATA_PAUSE_MAX`].
#[derive(Debug)]
pub(crate) struct Backoff(Duration);

impl Backoff {
    pub(crate) fn new() -> Self {
        Self(tuning::METADATA_PAUSE)
    }

    pub(crate) fn next(&mut self) -> Duration {
        let pause = self.0;
        self.0 = (pause * 2).min(tuning::METADATA_PAUSE_MAX);
        pause
    }
}

/// A client of the metadata group.
#[derive(Clone, Debug)]
pub struct Metadata {
    service: Arc<dyn MetadataService>,
    clock: Arc<dyn Clock>,
}

impl Metadata {
    /// Creates a client that calls `service` and measures its timeouts with `clock`.
    #[must_use]
    pub fn new(service: Arc<dyn MetadataService>, clock: Arc<dyn Clock>) -> Self {
        Self { service, clock }
    }

    /// Sends a command once. If the answer does not come in time, the outcome is unknown.
    ///
    /// A command is large, and an `async fn` would keep a copy of it in the future of every caller.
    pub(crate) fn propose(
        &self,
        session: u64,
        operation: u64,
        command: Command,
    ) -> impl Future<Output = Result<wire::Reply, MetadataError>> + Send {
        read_index::note_command();
        let name = trace::name("commit", &command);
        let call = self.service.propose(session, operation, command);
        async move {
            tokio::select! {
                biased;
                outcome = trace::call(name, call) => outcome,
                () = self.pause(tuning::METADATA_PATIENCE) => Err(MetadataError::Unknown),
            }
        }
    }

    async fn query(
        &self,
        query: wire::Query,
        patience: Duration,
    ) -> Result<wire::Answer, MetadataError> {
        let name = match &query.query {
            Some(asked) => trace::name("query", asked),
            None => "query".into(),
        };
        tokio::select! {
            biased;
            outcome = trace::call(name, self.service.query(query)) => outcome,
            () = self.pause(patience) => {
                Err(MetadataError::Unavailable("the leader did not answer in time".to_owned()))
            }
        }
    }

    /// Tells the leader that these sessions are in use.
    pub(crate) async fn keep_alive(&self, sessions: &[u64]) -> Result<(), MetadataError> {
        tokio::select! {
            biased;
            outcome = self.service.keep_alive(sessions, FEATURE_LEVEL) => outcome,
            () = self.pause(tuning::METADATA_PATIENCE) => {
                Err(MetadataError::Unavailable("the leader did not answer in time".to_owned()))
            }
        }
    }

    /// Sleeps. The timer is created only when the future is first polled, so a call that is answered at once needs
    /// none.
    pub(crate) async fn pause(&self, duration: Duration) {
        self.clock.sleep(duration).await;
    }

    /// Returns when a wait that begins now has to end.
    pub(crate) fn deadline(&self) -> Duration {
        self.clock.monotonic().saturating_add(tuning::METADATA_WAIT)
    }

    pub(crate) fn is_past(&self, deadline: Duration) -> bool {
        self.clock.monotonic() >= deadline
    }

    async fn ask(&self, mut query: Query) -> Result<Answer, QueryError> {
        match response_memory::needed_for(&mut query) {
            // Boxed, so that other queries reserve no memory for it.
            Some((share, bytes)) => {
                Box::pin(response_memory::ask(self, query, &share, bytes)).await
            }
            None => self.ask_with_retries(query).await,
        }
    }

    pub(crate) async fn ask_with_retries(&self, query: Query) -> Result<Answer, QueryError> {
        let mut backoff = Backoff::new();
        let mut attempt = 1;
        let deadline = self.deadline();
        let mut left = tuning::METADATA_WAIT;
        loop {
            let sent = wire::Query {
                query: Some(query.clone()),
            };
            let why = match self.query(sent, left).await {
                Ok(answer) => {
                    return answer
                        .answer
                        .ok_or(QueryError::Protocol("the answer is empty"));
                }
                Err(MetadataError::Refused(why)) => return Err(QueryError::Protocol(why)),
                Err(MetadataError::TooLarge) => {
                    return Err(QueryError::Protocol("the query is too large"));
                }
                Err(
                    why @ (MetadataError::NotLeader { .. }
                    | MetadataError::Unavailable(_)
                    | MetadataError::Full
                    | MetadataError::Unknown),
                ) => why,
            };
            if attempt == tuning::METADATA_ATTEMPTS || self.is_past(deadline) {
                return Err(QueryError::Unavailable(why.to_string()));
            }
            attempt += 1;
            self.pause(backoff.next()).await;
            left = deadline.saturating_sub(self.clock.monotonic());
        }
    }

    /// Returns whether the metadata answers a query within `patience`. The query is sent once.
    #[boxed]
    pub async fn answers_within(&self, patience: Duration) -> bool {
        let query = Query::GetSessions(wire::GetSessions {});
        self.ask_once(query, patience).await.is_some()
    }

    /// Sends a query once. Returns `None` if it is not answered within `patience`.
    #[boxed]
    pub async fn ask_once(&self, query: Query, patience: Duration) -> Option<Answer> {
        let query = wire::Query { query: Some(query) };
        self.query(query, patience).await.ok()?.answer
    }
}

/// Defines one method for each query: its name, the query message, the variant of the answer and the returned message.
macro_rules! queries {
    ($($(#[$doc:meta])* $name:ident($query:ident) -> $answer:ident: $returned:ty;)*) => {
        impl Metadata {
            $($(#[$doc])*
            #[boxed]
            pub async fn $name(&self, query: wire::$query) -> Result<$returned, QueryError> {
                match self.ask(Query::$query(query)).await? {
                    Answer::$answer(answer) => Ok(answer),
                    _ => Err(QueryError::Protocol(concat!("the answer does not match the query ", stringify!($query)))),
                }
            })*
        }
    };
}

queries! {
    /// Returns the disks, the storage classes and the partition table.
    cluster(GetCluster) -> Cluster: wire::ClusterAnswer;
    /// Returns the open sessions, and the number of their gateways.
    sessions(GetSessions) -> Sessions: wire::SessionsAnswer;
    /// Returns whether the garbage up to a session is collected.
    collection(GetCollection) -> Collection: wire::CollectionAnswer;
    /// Returns the latest status reports of the nodes.
    status(GetStatus) -> Status: wire::StatusAnswer;
    /// Returns the protection of the data and the work that is left.
    repair(GetRepair) -> Repair: wire::RepairAnswer;
    /// Returns whether the cluster can do without a node.
    check_stop(CheckStop) -> Stop: wire::StopAnswer;
    /// Returns what another coding would mean, and the command that sets it.
    plan_coding(PlanCoding) -> CodingPlan: wire::CodingPlan;
    /// Returns a page of the rows of all chunks.
    chunk_rows(GetChunkRows) -> ChunkPage: wire::ChunkPage;
    /// Returns a page of the chunks that are suspect or lack shards.
    chunks_to_repair(GetMissingShards) -> ChunkPage: wire::ChunkPage;
    /// Returns the user with an access key, if there is one.
    user(GetUser) -> Users: wire::UsersAnswer;
    /// Returns all users.
    users(ListUsers) -> Users: wire::UsersAnswer;
    /// Reads a part of a copy of all rows.
    backup(GetBackup) -> Backup: wire::BackupPiece;
    /// Returns the master key of the cluster.
    master_key(GetMasterKey) -> MasterKey: wire::MasterKeyAnswer;
    /// Returns an encryption key, or a page of all of them.
    encryption_keys(GetEncryptionKeys) -> EncryptionKeys: wire::EncryptionKeysAnswer;
    /// Returns an account and some of its records.
    account(GetAccount) -> Account: wire::AccountAnswer;
    /// Returns the bucket with a name, if there is one.
    bucket(GetBucket) -> Buckets: wire::BucketsAnswer;
    /// Returns the buckets of an owner.
    buckets(ListBuckets) -> Buckets: wire::BucketsAnswer;
    /// Returns the current version of an object, if there is one.
    object(GetObject) -> Object: wire::ObjectAnswer;
    /// Returns a bucket, an object in it and the chunk rows of the object from one consistent state.
    find(FindObject) -> Found: wire::FoundAnswer;
    /// Like `find`, for a version that is named by its id or by a point in time.
    find_version(FindVersion) -> Found: wire::FoundAnswer;
    /// Returns a page of a listing of objects.
    objects(ListObjects) -> List: wire::ListAnswer;
    /// Returns a page of a listing of versions.
    versions(ListVersions) -> Versions: wire::VersionsAnswer;
    /// Returns the sums and the best matches among the next rows of a bucket.
    find_objects(FindObjects) -> Catalog: wire::CatalogAnswer;
    /// Returns the attributes of some versions.
    describe(DescribeObjects) -> Described: wire::DescribedObjects;
    /// Returns an annotation of a version, or a page of them.
    annotations(GetAnnotations) -> Annotations: wire::AnnotationsAnswer;
    /// Returns the changes after a position of the change log.
    changes(GetChanges) -> Changes: wire::ChangesAnswer;
    /// Returns where a reader of the change log is.
    reader(GetReader) -> Reader: wire::ReaderAnswer;
    /// Returns the commit that has used a token.
    earlier_commit(GetCommit) -> Commit: wire::CommitAnswer;
    /// Returns a page of the rows of readers.
    readers(ListReaders) -> Readers: wire::ReadersAnswer;
    /// Returns a page of the jobs.
    jobs(ListJobs) -> Jobs: wire::JobsAnswer;
    /// Returns a job and pages of its data.
    job(GetJob) -> Job: wire::JobAnswer;
    /// Returns versions for which lifecycle rules have something to do.
    due(FindDue) -> Due: wire::DueAnswer;
    /// Returns the buckets that have a setting of a kind.
    configured(ListConfigured) -> Configured: wire::ConfiguredAnswer;
    /// Returns versions whose chunks may have another coding than their storage class.
    recodings(ListRecodings) -> Recodings: wire::RecodingsAnswer;
    /// Returns a bucket and its snapshots.
    bucket_snapshots(GetBucketSnapshots) -> BucketSnapshots: wire::BucketSnapshotsAnswer;
    /// Returns the next keys that differ from a snapshot.
    bucket_snapshot_diff(DiffBucketSnapshot) -> BucketSnapshotDiff: wire::BucketSnapshotDiff;
    /// Returns the targets of replication.
    targets(ListTargets) -> Targets: wire::TargetsAnswer;
    /// Returns the destinations of a bucket, or a page of all destinations.
    destinations(ListDestinations) -> Destinations: wire::DestinationsAnswer;
    /// Returns what a destination has of the versions of a key, or a page of its failures.
    replicas(ListReplicas) -> Replicas: wire::ReplicasAnswer;
    /// Returns what each destination of a bucket has of a version.
    find_replicas(FindReplicas) -> FoundReplicas: wire::FoundReplicas;
    /// Returns the other sites, and what they lack.
    sites(GetSites) -> Sites: wire::SitesAnswer;
    /// Returns what this site has of the other ones.
    site_progress(GetSiteProgress) -> SiteProgress: wire::SiteProgress;
    /// Returns rows that another site lacks.
    delta(GetDelta) -> Delta: wire::DeltaAnswer;
    /// Returns what this site needs in order to merge versions of another one.
    examine(ExamineVersions) -> Examined: wire::ExaminedVersions;
    /// Returns the inbox of a peer, and a page of the buckets whose rows wait in it.
    queues(ListQueues) -> Queues: wire::QueuesAnswer;
    /// Returns the next rows of a round that lack chunks.
    round(GetRound) -> Round: wire::RoundAnswer;
    /// Returns a page of the versions that other sites owe.
    owed(ListOwed) -> Owed: wire::OwedAnswer;
    /// Returns what this site keeps for the rounds of other sites.
    holds(GetHolds) -> Holds: wire::HoldsAnswer;
    /// Returns the sums of a bucket.
    digest(GetDigest) -> Digest: wire::DigestAnswer;
    /// Returns the sum or the hashes of the next versions of a bucket.
    scan(ScanVersions) -> Scanned: wire::ScannedVersions;
    /// Returns a page of the conflicts between sites.
    conflicts(ListConflicts) -> Conflicts: wire::ConflictsAnswer;
    /// Returns a page of the shared rows of a returning site.
    held_rows(ListHeldRows) -> HeldRows: wire::HeldRows;
    /// Returns a page of the buckets, accounts, records and keys.
    store_names(ListStoreNames) -> StoreNames: wire::StoreNames;
    /// Returns what a bucket or an account contains, and its quota.
    usage(GetUsage) -> Usage: wire::UsageAnswer;
    /// Returns a page of all buckets or accounts with their usage and quotas.
    usages(ListUsage) -> UsagePage: wire::UsagePage;
    /// Returns the next target leases of an account.
    target_leases(FindTargetLeases) -> TargetLeases: wire::FoundTargetLeases;
    /// Returns pages of a manifest.
    pages(GetPages) -> Pages: wire::PagesAnswer;
    /// Returns chunk rows.
    chunks(GetChunks) -> Chunks: wire::ChunksAnswer;
    /// Returns a multipart upload, if it exists.
    upload(GetUpload) -> Uploads: wire::UploadsAnswer;
    /// Returns a page of a listing of multipart uploads.
    uploads(ListUploads) -> Uploads: wire::UploadsAnswer;
    /// Returns a page of the parts of a multipart upload.
    parts(ListParts) -> Parts: wire::PartsAnswer;
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

    use cairn_world::WallMillis;

    use super::*;

    /// A clock that advances only when a task sleeps.
    #[derive(Debug, Default)]
    struct Millis(AtomicU64);

    impl Clock for Millis {
        fn monotonic(&self) -> Duration {
            Duration::from_millis(self.0.load(Ordering::SeqCst))
        }

        fn wall(&self) -> WallMillis {
            1_795_000_000_000
        }

        fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
            let millis = u64::try_from(duration.as_millis()).unwrap();
            if duration <= tuning::METADATA_PAUSE_MAX {
                self.0.fetch_add(millis, Ordering::SeqCst);
                return Box::pin(std::future::ready(()));
            }
            Box::pin(std::future::pending())
        }
    }

    /// A service without a leader, which takes `takes` milliseconds to fail a query.
    #[derive(Debug)]
    struct Minority {
        clock: Arc<Millis>,
        takes: u64,
        asked: AtomicU32,
    }

    #[boxed]
    impl MetadataService for Minority {
        async fn propose(
            &self,
            _session: u64,
            _operation: u64,
            _command: Command,
        ) -> Result<wire::Reply, MetadataError> {
            Err(MetadataError::Unavailable("no quorum".to_owned()))
        }

        async fn query(&self, _query: wire::Query) -> Result<wire::Answer, MetadataError> {
            self.asked.fetch_add(1, Ordering::SeqCst);
            self.clock.0.fetch_add(self.takes, Ordering::SeqCst);
            Err(MetadataError::Unavailable("no quorum".to_owned()))
        }

        async fn keep_alive(&self, _sessions: &[u64], _level: u32) -> Result<(), MetadataError> {
            Err(MetadataError::Unavailable("no quorum".to_owned()))
        }
    }

    async fn sends(takes: u64) -> (u32, Duration) {
        let clock = Arc::new(Millis::default());
        let minority = Arc::new(Minority {
            clock: Arc::clone(&clock),
            takes,
            asked: AtomicU32::new(0),
        });
        let metadata = Metadata::new(Arc::clone(&minority) as _, Arc::clone(&clock) as _);
        let refused = metadata.users(wire::ListUsers::default()).await;
        assert!(matches!(refused, Err(QueryError::Unavailable(_))));
        (minority.asked.load(Ordering::SeqCst), clock.monotonic())
    }

    #[tokio::test]
    async fn a_query_that_waited_long_is_not_sent_again() {
        let (asked, waited) = sends(4_000).await;
        assert_eq!(asked, 2);
        assert!(waited < tuning::METADATA_WAIT * 2, "{waited:?}");
        assert_eq!(sends(1).await.0, tuning::METADATA_ATTEMPTS);
    }
}
