//! Defines for each planted bug which faults, rare branches and requests a run needs to find it. A run with the
//! bug always includes them. All other choices are random as usual.

use cairn_model::planted::Bug;
use cairn_tests::simulated::workload::Kind as Call;

use crate::faults::Kind;
use crate::promises::Loss;

/// What a run always includes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Focus {
    pub(crate) kinds: &'static [Kind],
    /// Points of `cairn_world::buggify`.
    pub(crate) points: &'static [&'static str],
    /// Points that fire more often.
    pub(crate) pressed: &'static [&'static str],
    /// Kinds of requests that together are half of all requests.
    pub(crate) calls: &'static [Call],
    /// A period without faults, in which every request must succeed.
    pub(crate) calm: bool,
    /// Only bodies that are stored in the metadata.
    pub(crate) small: bool,
    /// Multipart uploads with large parts.
    pub(crate) parts: bool,
    /// Uploads that take minutes.
    pub(crate) slow: bool,
    /// Renames and atomic changes. Runs without a planted bug always include them.
    pub(crate) commits: bool,
    /// A restore from a backup after each storm.
    pub(crate) restore: bool,
    /// A chunk that is damaged beyond repair, tested at the end.
    pub(crate) ruin: bool,
    /// Uploads that start before a move and end after it, tested at the end.
    pub(crate) late: bool,
    /// Commands and uploads that outlive their sessions, tested at the end.
    pub(crate) outlived: bool,
    /// A server whose replica lags or hangs, tested at the start. Runs without a planted bug always include it.
    pub(crate) own_replica: bool,
    /// Versions, locks and the change log. Runs without a planted bug always include them.
    pub(crate) versions: bool,
    /// Jobs, in storms and in all rare situations. Runs without a planted bug always include those in storms.
    pub(crate) jobs: bool,
    /// The test of replication, and nothing else.
    pub(crate) replication: bool,
    /// Slots that leave their disks and return, tested at the start, and an early automatic repair in the storms.
    pub(crate) moves: bool,
    /// The check of a disk that has lost its segments, tested at the start.
    pub(crate) checks: bool,
    /// Three machines with several disks, whose coding changes at the start and in the storms.
    pub(crate) codings: bool,
    /// The losses that the status allows, and no other test.
    pub(crate) promises: &'static [Loss],
    /// The first line of the status in a layout that the seed chooses, and no other test.
    pub(crate) layouts: bool,
}

impl Focus {
    const NONE: Self = Self {
        kinds: &[],
        points: &[],
        pressed: &[],
        calls: &[],
        small: false,
        calm: false,
        parts: false,
        slow: false,
        commits: false,
        restore: false,
        ruin: false,
        late: false,
        outlived: false,
        own_replica: false,
        versions: false,
        jobs: false,
        replication: false,
        moves: false,
        checks: false,
        codings: false,
        promises: &[],
        layouts: false,
    };

    /// The promises of the status in many layouts.
    pub(crate) const LAYOUTS: Self = Self {
        layouts: true,
        ..Self::NONE
    };

    /// Moves, releases and automatic repair, under changing leaders.
    pub(crate) const MOVES: Self = Self {
        moves: true,
        ..Self::on(
            &[
                Kind::Growth,
                Kind::DiskReturns,
                Kind::NodeAbsent,
                Kind::LateReleases,
                Kind::LeaderCutOff,
            ],
            &["repair-page-of-one"],
        )
    };

    /// Changes of codings, and several shards on a machine.
    pub(crate) const CODINGS: Self = Self {
        codings: true,
        ..Self::NONE
    };

    const fn on(kinds: &'static [Kind], points: &'static [&'static str]) -> Self {
        Self {
            kinds,
            points,
            ..Self::NONE
        }
    }

    const fn pressing(self, pressed: &'static [&'static str]) -> Self {
        Self { pressed, ..self }
    }

    const fn with(self, calls: &'static [Call]) -> Self {
        Self { calls, ..self }
    }

    /// What a run needs to find `bug`.
    pub(crate) fn of(bug: Bug) -> Self {
        Self::of_voters(bug)
            .or_else(|| Self::of_commits(bug))
            .or_else(|| Self::of_garbage(bug))
            .or_else(|| Self::of_versions(bug))
            .or_else(|| Self::of_jobs(bug))
            .or_else(|| Self::of_replication(bug))
            .unwrap_or_else(|| Self::of_shards(bug))
    }

    /// Bugs in journals, stores and reads.
    fn of_voters(bug: Bug) -> Option<Self> {
        Some(match bug {
            Bug::JournalAckBeforeFsync | Bug::PurgeBeforePersist => {
                Self::on(&[Kind::Outage, Kind::NodeEnds], &[])
            }
            Bug::JournalSyncErrorIgnored => {
                Self::on(&[Kind::JournalFails, Kind::Outage, Kind::NodeEnds], &[])
            }
            Bug::VoteNotSynced => Self::on(&[Kind::Elections, Kind::DiesAfterVoting], &[]),
            Bug::CorruptionTakenForTornTail => Self::on(&[Kind::JournalRot], &[]),
            Bug::LostJournalVotes => Self::on(&[Kind::JournalEmptied], &[]),
            Bug::MarkersUnchecked => Self::on(&[Kind::BatchLost], &[]),
            Bug::SnapshotNotSynced => Self::on(
                &[Kind::Outage, Kind::NodeEnds, Kind::Lag],
                &["snapshot-now", "purge-to-the-limit"],
            ),
            Bug::NeededTableDeleted => {
                Self::on(&[Kind::BatchLost], &["snapshot-now", "purge-to-the-limit"])
            }
            Bug::StaleList => {
                Self::on(&[Kind::Lag, Kind::LeaderCutOff], &["query-asks-a-follower"]).with(&[
                    Call::List,
                    Call::Put,
                    Call::Delete,
                ])
            }
            Bug::StaleRead | Bug::ReadsBeforeApplied => Self {
                own_replica: true,
                ..Self::on(&[Kind::Lag, Kind::LeaderCutOff], &["query-asks-a-follower"])
                    .with(&[Call::Get, Call::Put])
            },
            Bug::ReadIndexTooOld => Self {
                own_replica: true,
                ..Self::on(&[Kind::Lag, Kind::Weather], &[]).with(&[Call::Get, Call::Put])
            },
            _ => return None,
        })
    }

    /// Bugs in the execution of commands.
    fn of_commits(bug: Bug) -> Option<Self> {
        Some(match bug {
            Bug::ConditionOutsideApply => Self::on(&[Kind::Weather], &["put-pauses"]).with(&[
                Call::PutIfAbsent,
                Call::PutIfMatch,
                Call::Delete,
            ]),
            Bug::OutcomesForgotten | Bug::CommitRetriedInNewSession => Self::on(
                &[Kind::Weather, Kind::LeaderCutOff],
                &["commit-answer-lost", "outcome-asked-again"],
            )
            .with(&[Call::Put, Call::PutIfAbsent, Call::Delete, Call::Get]),
            Bug::EndedSessionAccepted => Self {
                small: true,
                outlived: true,
                ..Self::on(
                    &[Kind::GatewayCutOff],
                    &[
                        "commit-answer-lost",
                        "outcome-asked-late",
                        "keep-alive-lost",
                    ],
                )
            }
            .with(&[Call::Put, Call::Delete, Call::Get]),
            Bug::PartSetUnchecked => Self {
                parts: true,
                pressed: &["complete-pauses"],
                ..Self::NONE
            }
            .with(&[Call::UploadCreate, Call::UploadPart, Call::UploadRace]),
            Bug::IncarnationOfClosedSession => Self {
                outlived: true,
                ..Self::NONE
            },
            _ => return None,
        })
    }

    /// Bugs in references and garbage collection.
    fn of_garbage(bug: Bug) -> Option<Self> {
        Some(match bug {
            Bug::PinOfAnotherSession
            | Bug::DeletesPinned
            | Bug::DeletesUnderSessions
            | Bug::ManifestBeforeSession => Self {
                calm: true,
                ..Self::NONE
            }
            .with(&[Call::Get, Call::Put, Call::Delete]),
            Bug::AdoptsCondemned => Self::on(&[Kind::Pause], &[]),
            Bug::AdoptsSuspect => Self {
                ruin: true,
                ..Self::NONE
            },
            Bug::OrphanWithoutSessionCheck => {
                let lingering = Self::NONE.pressing(&["orphans-early", "put-lingers"]);
                lingering.with(&[Call::Put, Call::Delete])
            }
            Bug::DeletesByChunk | Bug::ReferencesLeak => Self::NONE,
            Bug::FreezeIgnored | Bug::FenceForgotten => Self {
                restore: true,
                ..Self::NONE
            },
            _ => return None,
        })
    }

    /// Bugs in versions, locks and the change log.
    fn of_versions(bug: Bug) -> Option<Self> {
        let kinds: &[Kind] = match bug {
            Bug::RenameInTwoEntries | Bug::CommitKeptInPart => {
                return Some(Self {
                    commits: true,
                    ..Self::NONE
                });
            }
            Bug::RetentionEndsInClockJump => &[Kind::ClockJump],
            Bug::OverwriteLosesVersion
            | Bug::BypassIgnoresHolds
            | Bug::BucketSnapshotLosesVersion
            | Bug::DeletionNotLogged
            | Bug::ChangeAtOldPosition
            | Bug::SharedAnnotationsChanged => &[],
            _ => return None,
        };
        Some(Self {
            versions: true,
            ..Self::on(kinds, &[])
        })
    }

    /// Bugs in jobs.
    fn of_jobs(bug: Bug) -> Option<Self> {
        match bug {
            Bug::JobLeaseUnchecked
            | Bug::JobOutsideLease
            | Bug::JobLeavesCommands
            | Bug::JobKeepsSession => Some(Self {
                jobs: true,
                ..Self::NONE
            }),
            _ => None,
        }
    }

    /// Bugs in replication.
    fn of_replication(bug: Bug) -> Option<Self> {
        match bug {
            Bug::PositionBeforeReplica
            | Bug::MarkerOverForeignObject
            | Bug::ReplicaSentTwice
            | Bug::ReplicaWithoutVersion => Some(Self {
                replication: true,
                ..Self::NONE
            }),
            _ => None,
        }
    }

    /// Bugs in placement, repair, acknowledgements and stored bytes.
    fn of_shards(bug: Bug) -> Self {
        match bug {
            Bug::StoreAckBeforeFsync => Self::on(&[Kind::Outage, Kind::NodeEnds], &[]),
            Bug::DeleteWithoutTombstone => {
                Self::on(&[Kind::IndexLost], &[]).with(&[Call::Put, Call::Delete])
            }
            Bug::MoveNotRecorded => Self {
                late: true,
                ..Self::NONE
            },
            Bug::CutOverWithoutSessions => Self::on(&[Kind::Growth], &[])
                .pressing(&["put-lingers", "view-late", "session-rotated", "pass-late"])
                .with(&[Call::Put]),
            Bug::CutOverUnverified => Self::on(&[Kind::Growth], &[])
                .pressing(&["rebuild-given-up", "rebuild-refused", "session-rotated"])
                .with(&[Call::Put]),
            Bug::WeakAck | Bug::MissingShardsNotRecorded => Self::on(
                &[
                    Kind::NodeEnds,
                    Kind::SlowDisks,
                    Kind::ShardDiskFails,
                    Kind::MachineLost,
                ],
                &["disk-falls-out", "prepare-left-out", "grace-left-out"],
            ),
            Bug::ReleaseIgnoresEpoch | Bug::ReleaseBeforeCutOver | Bug::ProtectionClaimedEarly => {
                Self::MOVES
            }
            Bug::PoolDroppedEarly | Bug::TooManyShardsInDomain | Bug::RecodedBeforeDurable => {
                Self::CODINGS
            }
            Bug::StatusIgnoresRepair => Self {
                promises: &[Loss::Machines; 3],
                ..Self::NONE
            },
            Bug::StopIgnoresDisks => Self {
                promises: &[Loss::Stop; 3],
                ..Self::NONE
            },
            Bug::StatusIgnoresVoters | Bug::StopTrustsIdleDisks => Self::LAYOUTS,
            Bug::IndexLacksChunk | Bug::CheckSkipsRange => Self {
                checks: true,
                ..Self::NONE
            },
            Bug::CellsUnchecked | Bug::RebuildUnverified => {
                Self::on(&[Kind::Rot, Kind::Misdirected], &[])
            }
            _ => Self::NONE,
        }
    }
}
