//! The properties of the metadata commands, one line for each command.

use crate::metadata::commit_operation::Operation;
use crate::metadata::entry::Command;
use crate::metadata::{Claim, Commit, Content, content::Place};

/// What is known of a command without its fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Properties {
    /// The feature level from which on the command exists.
    pub level: u32,
    /// The most disk space that it needs. See [`space`].
    pub space: Space,
    /// Its permitted senders.
    pub sender: Sender,
    /// What it changes.
    pub scope: Scope,
}

/// The disk space that a command needs. A disk that is nearly full accepts only the first kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Space {
    /// A little. Commands that delete, end or repair something must always work.
    Deletes,
    /// That of new rows.
    Rows,
    /// That of the bytes of small objects.
    Contents,
}

/// The permitted senders of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sender {
    /// Gateways, for their clients and for jobs.
    Gateway,
    /// Gateways, and every process for its own data.
    Node,
    /// Voters, because the command admits nodes or changes which history is valid.
    Voter,
    /// Only the planners of the leader. What they have checked cannot be proven by a message.
    Leader,
}

/// What a command changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// What exists once in a cluster: accounts, names of buckets, nodes, jobs.
    Cluster,
    /// The contents of buckets, with their chunks and the sessions that use them.
    Bucket,
}

/// Defines [`properties`] from the table.
macro_rules! commands {
    ($($command:ident $level:literal $space:ident $sender:ident $scope:ident)+) => {
        /// Returns the properties of a command.
        #[must_use]
        pub const fn properties(command: &Command) -> Properties {
            match command {
                $(Command::$command(_) => Properties {
                    level: $level,
                    space: Space::$space,
                    sender: Sender::$sender,
                    scope: Scope::$scope,
                },)+
            }
        }
    };
}

commands! {
    InitCluster          0  Deletes  Leader   Cluster
    BeginSession         0  Deletes  Gateway  Bucket
    EndSession           0  Deletes  Gateway  Bucket
    PutUser              0  Rows     Gateway  Cluster
    RemoveUser           0  Deletes  Gateway  Cluster
    PutSettings          0  Deletes  Gateway  Cluster
    RaiseLevel           0  Deletes  Leader   Cluster
    UseMasterKey         5  Deletes  Leader   Cluster
    SealSecrets          5  Deletes  Leader   Cluster
    ChangeAccount        5  Rows     Gateway  Cluster
    CreateBucket         0  Rows     Gateway  Cluster
    DeleteBucket         0  Deletes  Gateway  Cluster
    PutObject            0  Contents Gateway  Bucket
    DeleteObjects        0  Deletes  Gateway  Bucket
    StagePage            0  Rows     Gateway  Bucket
    CopyObject           0  Rows     Gateway  Bucket
    Commit               16 Contents Gateway  Bucket
    ExpireTokens         16 Deletes  Leader   Bucket
    PutBucketSetting     4  Rows     Gateway  Bucket
    DeleteBucketSetting  4  Deletes  Gateway  Bucket
    PutObjectAcl         5  Rows     Gateway  Bucket
    RecordKeyUse         5  Rows     Gateway  Cluster
    CreateUpload         0  Rows     Gateway  Bucket
    PutPart              0  Contents Gateway  Bucket
    CompleteUpload       0  Deletes  Gateway  Bucket
    AbortUpload          0  Deletes  Gateway  Bucket
    DeleteVersions       6  Deletes  Gateway  Bucket
    PutObjectTags        6  Rows     Gateway  Bucket
    PutObjectLock        6  Rows     Gateway  Bucket
    PutVersioning        6  Deletes  Gateway  Bucket
    PutLockConfiguration 6  Deletes  Gateway  Bucket
    PutQuota             6  Deletes  Gateway  Cluster
    BeginDelete          0  Deletes  Leader   Bucket
    FinishDelete         0  Deletes  Leader   Bucket
    ReleasePage          0  Deletes  Leader   Bucket
    MarkSuspect          0  Deletes  Node     Bucket
    AcceptClock          0  Deletes  Gateway  Cluster
    JudgeOrphans         0  Deletes  Leader   Bucket
    ForgetBucket         0  Deletes  Leader   Bucket
    PinRead              0  Deletes  Gateway  Bucket
    CountUsage           6  Deletes  Leader   Bucket
    TrimChanges          6  Deletes  Leader   Bucket
    PutLeases            0  Rows     Gateway  Bucket
    EndLeases            13 Deletes  Gateway  Bucket
    ExpireLeases         0  Deletes  Leader   Bucket
    PutAnnotation        7  Contents Gateway  Bucket
    DeleteAnnotation     7  Deletes  Gateway  Bucket
    SubmitJob            7  Rows     Gateway  Cluster
    PutReader            6  Deletes  Gateway  Cluster
    StepJob              7  Deletes  Gateway  Cluster
    SteerJob             7  Deletes  Gateway  Cluster
    ChangeEncryptionKey  7  Rows     Gateway  Cluster
    PutJoinToken         0  Deletes  Voter    Cluster
    RegisterNode         0  Deletes  Voter    Cluster
    MoveNode             0  Deletes  Node     Cluster
    AddDisks             0  Deletes  Node     Cluster
    PlaceTable           0  Deletes  Leader   Cluster
    PutObjectEncryption  7  Rows     Gateway  Bucket
    RecordRepairs        0  Deletes  Leader   Bucket
    ClearSuspect         0  Deletes  Leader   Bucket
    BeginMove            0  Deletes  Leader   Cluster
    CutOver              0  Deletes  Leader   Cluster
    AbandonMove          0  Deletes  Leader   Cluster
    MarkDisk             0  Deletes  Gateway  Cluster
    RemoveDisk           0  Deletes  Gateway  Cluster
    RemoveNode           0  Deletes  Gateway  Cluster
    AdoptStaged          0  Deletes  Gateway  Bucket
    ApplyLifecycle       7  Deletes  Gateway  Bucket
    RecodeChunk          7  Deletes  Gateway  Bucket
    BumpGeneration       0  Deletes  Voter    Cluster
    RecordMissing        0  Deletes  Voter    Bucket
    LiftFreeze           0  Deletes  Voter    Cluster
    PutStorageClass      7  Rows     Gateway  Cluster
    PutTarget            9  Deletes  Gateway  Cluster
    MarkReplicating      9  Deletes  Gateway  Cluster
    PutReplication       9  Deletes  Gateway  Bucket
    StepReplication      9  Rows     Gateway  Bucket
    AskReplication       9  Deletes  Gateway  Bucket
    ForgetDestination    9  Deletes  Gateway  Bucket
    ChangeSites          10 Deletes  Gateway  Cluster
    MergeDelta           10 Contents Gateway  Cluster
    PurgeTombstones      10 Deletes  Leader   Cluster
    SumVersions          10 Deletes  Leader   Bucket
    PutSiteOptions       10 Deletes  Gateway  Bucket
    CreateBucketSnapshot 16 Rows     Gateway  Bucket
    DeleteBucketSnapshot 16 Deletes  Gateway  Bucket
    IndexChunks          12 Rows     Leader   Bucket
    RecordMoves          12 Deletes  Leader   Cluster
    RecordChecks         15 Deletes  Leader   Cluster
    RecordRepairBatch    12 Deletes  Leader   Bucket
    BeginReleases        12 Deletes  Leader   Cluster
    EndReleases          12 Deletes  Leader   Cluster
    WeighDisks           12 Deletes  Leader   Cluster
    MarkAbsent           12 Deletes  Leader   Cluster
    PutRepairSettings    12 Deletes  Gateway  Cluster
    AnnounceMaintenance  12 Deletes  Gateway  Cluster
    SetCoding            14 Deletes  Gateway  Cluster
    RecodeChunks         14 Deletes  Gateway  Bucket
    CompressChunk        17 Deletes  Gateway  Bucket
    ClosePool            14 Deletes  Leader   Cluster
    DropPool             14 Deletes  Leader   Cluster
    RecoverPool          14 Deletes  Leader   Cluster
    AdoptSuccessors      14 Deletes  Leader   Bucket
    PutDiskKinds         14 Deletes  Gateway  Cluster
}

/// Returns the disk space that a command needs with these fields.
#[must_use]
pub fn space(command: &Command) -> Space {
    let is_inline = |content: &Option<Content>| {
        let place = content.as_ref().and_then(|content| content.place.as_ref());
        matches!(place, Some(Place::Inline(_)))
    };
    let needs_most = match command {
        Command::PutObject(put) => is_inline(&put.content),
        Command::Commit(commit) => return space_of_commit(commit),
        Command::PutPart(put) => is_inline(&put.content),
        Command::PutAnnotation(put) => is_inline(&put.content),
        // Tags, permissions and records can be taken away on a full disk.
        Command::PutObjectTags(put) => !put.tags.is_empty(),
        Command::PutObjectAcl(put) => put.acl.is_some(),
        Command::ChangeAccount(change) => {
            let mut records = change.records.iter();
            records.any(|record| !record.document.is_empty())
        }
        // Leases of existing chunks are only renewed.
        Command::PutLeases(put) => put.chunks.iter().any(|one| one.claim() == Claim::Written),
        _ => true,
    };
    match properties(command).space {
        most if needs_most => most,
        Space::Contents => Space::Rows,
        Space::Rows | Space::Deletes => Space::Deletes,
    }
}

fn space_of_commit(commit: &Commit) -> Space {
    let spaces = commit.operations.iter().map(|one| match one.operation {
        Some(Operation::Put(_)) => Space::Contents,
        Some(Operation::Copy(_) | Operation::Rename(_)) => Space::Rows,
        _ => Space::Deletes,
    });
    spaces.max().unwrap_or(Space::Deletes)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::metadata::{CreateBucket, DeleteObjects, PutObject, PutObjectTags, SubmitJob, Tag};

    #[test]
    fn only_deletions_use_the_space_that_is_reserved_for_them() {
        let new = [
            Command::CreateBucket(CreateBucket::default()),
            Command::SubmitJob(SubmitJob::default()),
            Command::PutObject(PutObject::default()),
        ];
        for command in new {
            assert_eq!(space(&command), Space::Rows, "{command:?}");
        }
        let delete = Command::DeleteObjects(DeleteObjects::default());
        assert_eq!(space(&delete), Space::Deletes);
    }

    #[test]
    fn the_space_depends_on_the_fields() {
        let put = |place| {
            let content = Some(Content {
                place,
                ..Content::default()
            });
            Command::PutObject(PutObject {
                content,
                ..PutObject::default()
            })
        };
        let inline = Place::Inline(Bytes::from_static(b"text"));
        assert_eq!(space(&put(Some(inline))), Space::Contents);
        assert_eq!(space(&put(None)), Space::Rows);
        let tag = |tags| {
            Command::PutObjectTags(PutObjectTags {
                tags,
                ..PutObjectTags::default()
            })
        };
        assert_eq!(space(&tag(vec![Tag::default()])), Space::Rows);
        assert_eq!(space(&tag(vec![])), Space::Deletes);
    }
}
