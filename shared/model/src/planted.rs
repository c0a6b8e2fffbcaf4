//! Planted bugs. Each one switches off a safety rule, and the simulation must detect this.
//!
//! A checker that has never failed proves nothing. So each rule that Cairn's guarantees depend on
//! has a switch, `planted(Bug::X)`, in the function that implements the rule. With one bug planted,
//! a simulation with many seeds must fail. Without a bug it must succeed.
//!
//! In builds without debug assertions, such as release builds, [`planted()`] is always `false` and
//! the optimiser removes the switch, so released binaries do not contain the bugs. In other builds,
//! a process can plant at most one bug, at its start.

/// Defines all bugs, each with its variant, its name in kebab case and its effect.
macro_rules! bugs {
    ($($(#[$doc:meta])+ $bug:ident = $name:literal,)+) => {
        /// A safety rule that can be switched off. [`Bug::name`] returns its name in kebab case.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Bug {
            $($(#[$doc])+ $bug,)+
        }

        impl Bug {
            /// All bugs, grouped by component.
            pub const ALL: &'static [Self] = &[$(Self::$bug,)+];

            /// The name of the bug, as `cargo xtask sim --plant` expects it.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$bug => $name,)+
                }
            }
        }
    };
}

bugs! {
    // The journal and the store of a metadata replica.
    /// The journal acknowledges entries before fdatasync has returned.
    JournalAckBeforeFsync = "journal-ack-before-fsync",
    /// The journal continues after a failed fdatasync.
    JournalSyncErrorIgnored = "journal-sync-error-ignored",
    /// A vote is sent before it is durable.
    VoteNotSynced = "vote-not-synced",
    /// A damaged record below `durable_upto` is truncated like an incomplete write at the end.
    CorruptionTakenForTornTail = "corruption-taken-for-torn-tail",
    /// A voter that has lost its journal continues under its old id.
    LostJournalVotes = "lost-journal-votes",
    /// The journal is truncated up to the last applied entry, although the store is only durable up
    /// to an earlier one.
    PurgeBeforePersist = "purge-before-persist",
    /// The marker rows of the store are not checked when it is opened.
    MarkersUnchecked = "markers-unchecked",
    /// An installed snapshot is activated before it is synced.
    SnapshotNotSynced = "snapshot-not-synced",
    /// A table is deleted with the oldest checkpoint that has it, although a newer one needs it.
    NeededTableDeleted = "needed-table-deleted",

    // Reads and commits.
    /// Listings are read from the local replica without ReadIndex.
    StaleList = "stale-list",
    /// GET and HEAD read from the local replica without ReadIndex.
    StaleRead = "stale-read",
    /// A read does not wait until its replica has applied the entry that ReadIndex returned.
    ReadsBeforeApplied = "reads-before-applied",
    /// A read uses a read index that was requested before the read began.
    ReadIndexTooOld = "read-index-too-old",
    /// The gateway checks the condition of a PUT before the commit, and the state machine does not
    /// check it again.
    ConditionOutsideApply = "condition-outside-apply",
    /// Outcomes are not stored, so a repeated commit is executed twice.
    OutcomesForgotten = "outcomes-forgotten",
    /// A commit with an unknown outcome or of an ended session is repeated in a new session.
    CommitRetriedInNewSession = "commit-retried-in-new-session",
    /// The state machine accepts commands of an ended session.
    EndedSessionAccepted = "ended-session-accepted",
    /// CompleteMultipartUpload uses the current parts, even if they have changed since the gateway
    /// read them.
    PartSetUnchecked = "part-set-unchecked",

    // References and garbage collection.
    /// The state machine accepts an incarnation that was written in another session, which may have
    /// ended.
    IncarnationOfClosedSession = "incarnation-of-closed-session",
    /// A read that moves to a new session takes its pin in the old one.
    PinOfAnotherSession = "pin-of-another-session",
    /// Deduplication reuses an incarnation that is condemned or being deleted.
    AdoptsCondemned = "adopts-condemned",
    /// Deduplication reuses an incarnation that may be damaged.
    AdoptsSuspect = "adopts-suspect",
    /// The deletion of a condemned incarnation begins although sessions that may use it are open.
    DeletesUnderSessions = "deletes-under-sessions",
    /// The deletion of a condemned incarnation begins although it is pinned.
    DeletesPinned = "deletes-pinned",
    /// A read fetches the manifest before it enters a session.
    ManifestBeforeSession = "manifest-before-session",
    /// A storage node deletes all incarnations of a chunk and not only the one named.
    DeletesByChunk = "deletes-by-chunk",
    /// Orphans are deleted without checking that their session has ended.
    OrphanWithoutSessionCheck = "orphan-without-session-check",
    /// Overwriting an object does not release the chunks of the old version.
    ReferencesLeak = "references-leak",

    // Versions, locks and the change log.
    /// A write in a bucket with versions replaces the newest version instead of keeping it.
    OverwriteLosesVersion = "overwrite-loses-version",
    /// A caller that may bypass governance mode can also delete versions with a legal hold.
    BypassIgnoresHolds = "bypass-ignores-holds",
    /// A retention ends by a jump of the clock that no operator has accepted.
    RetentionEndsInClockJump = "retention-ends-in-clock-jump",
    /// A rename copies the object in one entry and deletes its source in another.
    RenameInTwoEntries = "rename-in-two-entries",
    /// A refused commit keeps the operations before the one that was refused.
    CommitKeptInPart = "commit-kept-in-part",
    /// The deletion of a version is not in the change log.
    DeletionNotLogged = "deletion-not-logged",
    /// A change of an existing version is logged at the position of the version and not at the end.
    ChangeAtOldPosition = "change-at-old-position",
    /// State-machine time goes back if the clock of the leader does.
    ClockFalls = "clock-falls",
    /// Two entries of one millisecond can assign the same row version.
    ClockCounterOverflows = "clock-counter-overflows",
    /// A read of the past leaves out the versions of the last millisecond.
    PastBorderOffByOne = "past-border-off-by-one",
    /// A snapshot of a bucket holds a version only while that is the newest one of its key.
    BucketSnapshotLosesVersion = "bucket-snapshot-loses-version",
    /// A change of annotations that a copy shares with its source also changes the other one of both.
    SharedAnnotationsChanged = "shared-annotations-changed",

    // Jobs.
    /// The metadata accepts a step from a session that does not hold the job any more.
    JobLeaseUnchecked = "job-lease-unchecked",
    /// The commands of a job are sent in the newest session of the gateway, which may not hold the job.
    JobOutsideLease = "job-outside-lease",
    /// A step ends while the gateway still repeats one of its commands.
    JobLeavesCommands = "job-leaves-commands",
    /// A job moves to newer sessions without leaving the old ones.
    JobKeepsSession = "job-keeps-session",

    // Replication.
    /// The position of a destination moves past changes whose versions have not arrived there yet.
    PositionBeforeReplica = "position-before-replica",
    /// A delete marker is sent although somebody else has written the current version in the destination.
    MarkerOverForeignObject = "marker-over-foreign-object",
    /// After an interruption, versions are sent again without looking whether they have arrived.
    ReplicaSentTwice = "replica-sent-twice",
    /// A version counts as replicated although the destination does not keep versions.
    ReplicaWithoutVersion = "replica-without-version",

    // Restoring from a backup.
    /// Garbage is deleted although the restore has suspended deletion.
    FreezeIgnored = "freeze-ignored",
    /// A storage node accepts writes of generations that it should refuse.
    FenceForgotten = "fence-forgotten",

    // Checks of the disks.
    /// Some chunks are left out of the index by incarnation.
    IndexLacksChunk = "index-lacks-chunk",
    /// A new leader continues a check behind its stored position.
    CheckSkipsRange = "check-skips-range",

    // Placement.
    /// A commit with an outdated partition epoch does not record the shards that are on the wrong
    /// disks.
    MoveNotRecorded = "move-not-recorded",
    /// A partition switches to its new disks without waiting for sessions that may have written to
    /// the old ones, and forgets those places.
    CutOverWithoutSessions = "cut-over-without-sessions",
    /// A partition switches to its new disks before all shards on them were verified.
    CutOverUnverified = "cut-over-unverified",
    /// A rebuild verifies neither the existing record nor the new one.
    RebuildUnverified = "rebuild-unverified",
    /// A storage node carries out a release that was delayed until the slot has returned to its disk.
    ReleaseIgnoresEpoch = "release-ignores-epoch",
    /// The old disk of a slot is released when the move begins, and not at the cut-over.
    ReleaseBeforeCutOver = "release-before-cut-over",
    /// The state claims full protection for a slot of a lost disk as soon as its move has begun.
    ProtectionClaimedEarly = "protection-claimed-early",
    /// The status counts the machines that are missing, and not the shards that wait for their repair.
    StatusIgnoresRepair = "status-ignores-repair",
    /// `ok-to-stop` considers only the voters and the gateways.
    StopIgnoresDisks = "stop-ignores-disks",
    /// The first line of the status counts only the shards.
    StatusIgnoresVoters = "status-ignores-voters",
    /// `ok-to-stop` believes the reports about disks that nothing has touched.
    StopTrustsIdleDisks = "stop-trusts-idle-disks",
    /// The table of an old coding is dropped although chunks still need it.
    PoolDroppedEarly = "pool-dropped-early",
    /// A failure domain gets one shard of a chunk more than its pool allows.
    TooManyShardsInDomain = "too-many-shards-in-domain",
    /// A recoded chunk is committed before its new shards are durable.
    RecodedBeforeDurable = "recoded-before-durable",

    // Gateways and storage nodes.
    /// A gateway commits with only k receipts and does not report the missing shards.
    WeakAck = "weak-ack",
    /// Shards that were not written are not recorded as missing.
    MissingShardsNotRecorded = "missing-shards-not-recorded",
    /// A storage node acknowledges a shard before fdatasync has returned.
    StoreAckBeforeFsync = "store-ack-before-fsync",
    /// A storage node acknowledges a delete without a durable tombstone.
    DeleteWithoutTombstone = "delete-without-tombstone",
    /// Storage nodes and gateways do not verify the checksums of cells.
    CellsUnchecked = "cells-unchecked",
    /// A gateway returns data cells in the wrong order without checking them.
    ShardsPermuted = "shards-permuted",

    // Several sites. The names begin with `site-`.
    /// A site takes the value that arrives last instead of the one with the newest stamp.
    SiteLastArrivalWins = "site-last-arrival-wins",
    /// A newer change of another site ends a retention in compliance mode.
    SiteComplianceShortened = "site-compliance-shortened",
    /// A deletion removes a version that another site has locked in the meantime.
    SiteDeletionBreaksLock = "site-deletion-breaks-lock",
    /// A lock undoes a deletion only if it is newer than all locks that the deleting site knew.
    SiteOnlyNewerLockCounts = "site-only-newer-lock-counts",
    /// The release of a legal hold undoes a deletion.
    SiteReleaseUndoesDeletion = "site-release-undoes-deletion",
    /// A tombstone forgets the attributes that were changed after the creation.
    SiteTombstoneForgetsAttributes = "site-tombstone-forgets-attributes",
    /// A deleted bucket stays deleted although another site has written to it.
    SiteVersionsLoseBucket = "site-versions-lose-bucket",
    /// A deleted bucket comes back because the tombstones of its versions arrive after its own.
    SiteEmptiedBucketKept = "site-emptied-bucket-kept",
    /// A deleted bucket with versions waits for changes that were lost with the deleting site.
    SiteBucketWaitsForLostSite = "site-bucket-waits-for-lost-site",
    /// A version is sent without the row of its bucket.
    SiteVersionWithoutBucket = "site-version-without-bucket",
    /// A new bucket gets the settings of an earlier one whose tombstone its site has purged.
    SiteNewBucketGetsOldSettings = "site-new-bucket-gets-old-settings",
    /// The sum of a bucket is not updated for a deletion.
    SiteSumKeepsDeleted = "site-sum-keeps-deleted",
    /// Sums do not depend on the changes after the creation of a row.
    SiteSumMissesChanges = "site-sum-misses-changes",
    /// The sums of a comparison leave out tombstones.
    SiteRangesWithoutTombstones = "site-ranges-without-tombstones",
    /// A comparison accepts a page that does not follow the one before.
    SiteComparisonSkipsPages = "site-comparison-skips-pages",
    /// A comparison ends with the vector of its last page.
    SiteComparisonTakesLastVector = "site-comparison-takes-last-vector",
    /// A site sends from a change log that does not reach back to the position of the receiver.
    SiteTrimmedLogUsed = "site-trimmed-log-used",
    /// A site applies a delta that leaves out rows which it lacks.
    SiteGapAccepted = "site-gap-accepted",
    /// Received stamps do not raise the clock.
    SiteClockIgnored = "site-clock-ignored",
    /// Changes from far in the future do not wait.
    SiteFutureAccepted = "site-future-accepted",
    /// A tombstone is purged when one peer has confirmed it.
    SiteTombstonePurgedEarly = "site-tombstone-purged-early",
    /// A delta confirms tombstones although it does not reach the end of the change log.
    SitePartConfirms = "site-part-confirms",
    /// A site exchanges rows with one that lacks deletions whose tombstones are purged.
    SiteHorizonIgnored = "site-horizon-ignored",
    /// A joining site does not take over the horizon of the site that it copies.
    SiteHorizonNotInherited = "site-horizon-not-inherited",
    /// A removed site is still heard.
    SiteRemovedStillHeard = "site-removed-still-heard",
    /// A restored site accepts writes before it has caught up.
    SiteWritesAfterRestore = "site-writes-after-restore",
    /// The later change of a user, a group or an access key replaces all of its parts.
    SiteRecordMergedWhole = "site-record-merged-whole",
    /// The later setting of a bucket wins although it gives more access.
    SiteLaterSettingWins = "site-later-setting-wins",
    /// A shared replication rule copies the versions of a bucket that was united with its own.
    SiteReplicationSpreads = "site-replication-spreads",
    /// A site accepts temporary credentials under a key that a removed site has got.
    SiteCredentialKeyKept = "site-credential-key-kept",
    /// A returning site keeps the rows whose deletions the others have forgotten.
    SiteReturnUnchecked = "site-return-unchecked",
    /// A returning site drops its own rows that never reached the others.
    SiteUnconfirmedDropped = "site-unconfirmed-dropped",
    /// A tombstone is purged although a removed site would take its row for one that it has never sent.
    SiteUncoveredPurged = "site-uncovered-purged",
    /// A returning site catches up with another peer than the one that has checked its rows.
    SiteReturnsToAny = "site-returns-to-any",
    /// The versions of a deleted bucket get the settings of a new one with its name.
    SiteRecreationUnnoticed = "site-recreation-unnoticed",
    /// A null version replaces all older ones, also those that its site did not have.
    SiteLoserReplaced = "site-loser-replaced",
    /// A null version does not take over what the one before it has replaced.
    SiteReplacementForgotten = "site-replacement-forgotten",
    /// A null version replaces one that another site has locked.
    SiteOverwriteBreaksLock = "site-overwrite-breaks-lock",
    /// A tombstone is merged when it arrives, and does not wait for its round.
    ExchangeDeletionPassesCopy = "exchange-deletion-passes-copy",
    /// The changes of a local bucket are sent to other sites.
    ExchangeLocalBucketSent = "exchange-local-bucket-sent",
    /// The versions of a bucket that is shared later keep the stamps that other sites cover already.
    ExchangeSharingUnstamped = "exchange-sharing-unstamped",
    /// The KMS keys of a joining store get no stamps, so their versions count as those of the sponsor.
    ExchangeJoinedKeyUnstamped = "exchange-joined-key-unstamped",
    /// A join is not checked for access that it would give.
    ExchangeJoinGrantsAccess = "exchange-join-grants-access",
    /// A site leaves before it has exchanged the last changes.
    ExchangeLeavesEarly = "exchange-leaves-early",
    /// A site that was put back from a copy claims the own changes that it has lost, and no comparison repairs that.
    ExchangePutBackUnnoticed = "exchange-put-back-unnoticed",
    /// A round waits for ever for a version that was deleted on its way.
    ExchangeWaitsForDeleted = "exchange-waits-for-deleted",
    /// The vector of a site covers rows that still wait for their round.
    ExchangePositionFirst = "exchange-position-first",
    /// The first rows of a round are merged while later rows still lack chunks.
    ExchangeOrderIgnored = "exchange-order-ignored",
    /// A round is sealed before the receiver has reached the end of the sender's change log.
    ExchangeSealsEarly = "exchange-seals-early",
    /// A site relays a round of which it has merged only a part.
    ExchangeRelaysHalfRound = "exchange-relays-half-round",
    /// A sender keeps no chunks for the rounds of its peers.
    ExchangeHoldIgnored = "exchange-hold-ignored",
    /// Every site carries out the lifecycle rules for all versions.
    ExchangeLifecycleEverywhere = "exchange-lifecycle-everywhere",
    /// Lifecycle rules do not wait for the changes of other sites.
    ExchangeLifecycleAlone = "exchange-lifecycle-alone",
    /// A site keeps only one of two versions of a KMS key that have the same number.
    ExchangeKeyVersionLost = "exchange-key-version-lost",
    /// A gateway keeps the lease for pulling although a site without an address reaches only another one.
    ExchangeLeaseStays = "exchange-lease-stays",

    // Receipts.
    /// A log lacks one of the changes that were read together.
    ReceiptEntrySkipped = "receipt-entry-skipped",
    /// Two changes are in the wrong order in a log.
    ReceiptEntriesSwapped = "receipt-entries-swapped",
    /// A checkpoint is published before its tiles and its size are stored.
    ReceiptSignedBeforeStored = "receipt-signed-before-stored",
    /// A log goes on after a restore from a backup.
    ReceiptLogOutlivesRestore = "receipt-log-outlives-restore",
    /// A witness does not check that a checkpoint extends the last one.
    WitnessSignsEveryHistory = "witness-signs-every-history",

    // Entry points. The names begin with `access-`.
    /// A gRPC call is decided without the address of its client.
    AccessGrpcForgetsClient = "access-grpc-forgets-client",
    /// A read of the past ignores a Deny of the plain action.
    AccessPastIgnoresDeny = "access-past-ignores-deny",
    /// The parts of an upload are decided without the encryption of the upload.
    AccessPartForgetsEncryption = "access-part-forgets-encryption",
    /// A job is decided without the address from which it was submitted.
    AccessJobForgetsClient = "access-job-forgets-client",
    /// A request below `/cas` has no line in the access log.
    AccessChunksNotLogged = "access-chunks-not-logged",
}

/// The kind of test that can find a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Area {
    /// One cluster.
    Cluster,
    /// The model of the rules of sites. Several clusters find some of these bugs too.
    SiteRules,
    /// Several clusters that are sites of each other.
    Exchange,
    /// Several clusters that are witnesses of each other.
    Receipts,
    /// The gateway's table of rules against entry points.
    Access,
}

impl Bug {
    /// Returns where the bug is, by the first word of its name.
    #[must_use]
    pub fn area(self) -> Area {
        match self.name().split('-').next() {
            Some("site") => Area::SiteRules,
            Some("exchange") => Area::Exchange,
            Some("receipt" | "witness") => Area::Receipts,
            Some("access") => Area::Access,
            _ => Area::Cluster,
        }
    }
}

/// Whether `bug` is planted. It is always false in builds without debug assertions.
#[cfg(not(debug_assertions))]
#[inline(always)]
#[must_use]
pub const fn planted(_bug: Bug) -> bool {
    false
}

// The optimiser removes branches on constants.
#[cfg(not(debug_assertions))]
const _: () = assert!(
    !planted(Bug::WeakAck),
    "release binaries have no planted bugs"
);

/// Whether `bug` is planted in this process.
#[cfg(debug_assertions)]
#[inline(always)]
#[must_use]
pub fn planted(bug: Bug) -> bool {
    PLANTED.get() == Some(&bug)
}

#[cfg(debug_assertions)]
static PLANTED: std::sync::OnceLock<Bug> = std::sync::OnceLock::new();

/// Plants `bug` in this process. This cannot be undone.
///
/// # Panics
/// If another bug is planted already. With two bugs, a failure would prove neither.
#[cfg(debug_assertions)]
pub fn plant(bug: Bug) {
    let planted = *PLANTED.get_or_init(|| bug);
    assert_eq!(planted, bug, "only one bug can be planted per process");
}

/// There is no bug with this name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownBug(pub String);

impl std::fmt::Display for UnknownBug {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "there is no planted bug with the name {:?}", self.0)
    }
}

impl std::error::Error for UnknownBug {}

impl std::fmt::Display for Bug {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

impl std::str::FromStr for Bug {
    type Err = UnknownBug;

    fn from_str(name: &str) -> Result<Self, UnknownBug> {
        let mut named = Self::ALL.iter().filter(|bug| bug.name() == name);
        named
            .next()
            .copied()
            .ok_or_else(|| UnknownBug(name.to_owned()))
    }
}

#[cfg(test)]
mod tests;
