//! The properties of the metadata commands, one line for each command.
//!
//! Every question that is asked of all commands is a column of the table, so a new command does not compile until each
//! question has an answer. Other modules do not sort commands with a `match` that has a wildcard arm.

use bytes::Bytes;

use crate::metadata::entry::Command;
use crate::metadata::{self as wire, Origin};

mod space_of;
mod time_of;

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
    /// What exists once in a cluster: names of buckets, nodes, jobs.
    Cluster,
    /// The users, records and access keys of an account, which also exist once in a cluster.
    Account,
    /// The contents of buckets, with their chunks and the sessions that use them.
    Bucket,
}

/// What the time means to a command. It decides the stamp of the entry while the leader's clock is in doubt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeNeed {
    /// Nothing. The store sends the command by itself, so the command must not move the store's time to a doubtful clock.
    /// This also holds for a command that both operators and background work send.
    Background,
    /// It orders the change, but nothing is lost by an old time. The start and the operator need these commands.
    Wanted,
    /// A deletion or the end of a lock is counted from it.
    Right,
    /// It deletes by age, and is no reason to follow a doubtful clock.
    Settled,
    /// The command makes the clock the time of the store.
    Accepted,
    /// It brings the changes of another site, which confirm a doubtful clock only up to their own time, in milliseconds.
    ConfirmedUpTo(u64),
}

/// The fields that have the same meaning in several commands. A field is `None` if the command does not have it.
#[derive(Debug, Default)]
pub struct CommonFields<'a> {
    /// The cause of the command, for the change log.
    pub origin: Option<&'a mut Option<Origin>>,
    /// The revision of the bucket's settings with which the request was authorised.
    pub settings: Option<&'a mut Option<Bytes>>,
    /// The session from which the command moves pins or staged pages.
    pub from: Option<&'a mut u64>,
}

/// A command with the sender [`Sender::Node`].
#[derive(Clone, Copy, Debug)]
pub enum NodeCommand<'a> {
    MarkSuspect(&'a wire::MarkSuspect),
    MoveNode(&'a wire::MoveNode),
    AddDisks(&'a wire::AddDisks),
    RecordCounters(&'a wire::RecordCounters),
}

/// A command with the scope [`Scope::Account`].
#[derive(Clone, Copy, Debug)]
pub enum AccountCommand<'a> {
    PutUser(&'a wire::PutUser),
    RemoveUser(&'a wire::RemoveUser),
    ChangeAccount(&'a wire::ChangeAccount),
}

/// Defines the functions over all commands from the table. A name in parentheses is a function of [`space_of`] or
/// [`time_of`], for a property that depends on the fields.
macro_rules! commands {
    (@space $fields:ident $most:ident) => { Space::$most };
    (@space $fields:ident $most:ident $rule:ident) => { space_of::$rule($fields) };
    (@time $fields:ident $need:ident) => { TimeNeed::$need };
    (@time $fields:ident ($rule:ident)) => { time_of::$rule($fields) };
    (@node Node $command:ident $fields:ident) => { Some(NodeCommand::$command($fields)) };
    (@node $sender:ident $command:ident $fields:ident) => { None };
    (@account Account $command:ident $fields:ident) => { Some(AccountCommand::$command($fields)) };
    (@account $scope:ident $command:ident $fields:ident) => { None };
    ($(
        $command:ident $level:literal $space:ident $(($space_rule:ident))? $sender:ident $scope:ident $time:tt
        [$($field:ident)*]
    )+) => {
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

        /// Returns the disk space that a command needs with these fields.
        #[must_use]
        pub fn space(command: &Command) -> Space {
            match command {
                $(Command::$command(_fields) => commands!(@space _fields $space $($space_rule)?),)+
            }
        }

        /// Returns what the time means to a command with these fields.
        #[must_use]
        pub fn time_need(command: &Command) -> TimeNeed {
            match command {
                $(Command::$command(_fields) => commands!(@time _fields $time),)+
            }
        }

        /// Returns the command if a node may send it for its own data.
        #[must_use]
        pub fn node_command(command: &Command) -> Option<NodeCommand<'_>> {
            match command {
                $(Command::$command(_fields) => commands!(@node $sender $command _fields),)+
            }
        }

        /// Returns the command if it changes an account.
        #[must_use]
        pub fn account_command(command: &Command) -> Option<AccountCommand<'_>> {
            match command {
                $(Command::$command(_fields) => commands!(@account $scope $command _fields),)+
            }
        }

        /// Returns the fields that a command has in common with other commands.
        pub fn common_fields(command: &mut Command) -> CommonFields<'_> {
            let mut common = CommonFields::default();
            match command {
                $(Command::$command(_fields) => { $(common.$field = Some(&mut _fields.$field);)* })+
            }
            common
        }

        /// Returns the name of every command, and the command with empty fields.
        #[cfg(test)]
        fn every_command() -> Vec<(&'static str, Command)> {
            vec![$((stringify!($command), Command::$command(Default::default())),)+]
        }
    };
}

commands! {
    // command           level space                sender  scope   time       common fields
    InitCluster          0     Deletes              Leader  Cluster Background []
    BeginSession         0     Deletes              Gateway Bucket  Background []
    EndSession           0     Deletes              Gateway Bucket  Background []
    MarkSessionDegraded  21    Deletes              Gateway Bucket  Background []
    PutUser              0     Rows                 Gateway Account Wanted     [origin]
    RemoveUser           0     Deletes              Gateway Account Wanted     [origin]
    PutSettings          0     Deletes              Gateway Cluster Background [origin]
    RaiseLevel           0     Deletes              Leader  Cluster Background []
    UseMasterKey         5     Deletes              Leader  Cluster Background []
    RotateMasterKey      28    Deletes              Gateway Cluster Wanted     [origin]
    SealSecrets          5     Deletes              Leader  Cluster Background []
    ChangeAccount        5     Rows(account)        Gateway Account Wanted     [origin]
    CreateBucket         0     Rows                 Gateway Cluster Wanted     [origin]
    DeleteBucket         0     Deletes              Gateway Cluster Wanted     [origin]
    PutObject            0     Contents(object)     Gateway Bucket  Right      [origin settings]
    DeleteObjects        0     Deletes              Gateway Bucket  Right      [origin settings]
    StagePage            0     Rows                 Gateway Bucket  (page)     []
    CopyObject           0     Rows                 Gateway Bucket  Right      [origin]
    Commit               16    Contents(commit)     Gateway Bucket  Right      [origin]
    ExpireTokens         16    Deletes              Leader  Bucket  Background []
    PutBucketSetting     4     Rows                 Gateway Bucket  Wanted     [origin]
    DeleteBucketSetting  4     Deletes              Gateway Bucket  Wanted     [origin]
    PutObjectAcl         5     Rows(acl)            Gateway Bucket  Wanted     [origin]
    RecordKeyUse         5     Rows                 Gateway Cluster Background []
    CreateUpload         0     Rows                 Gateway Bucket  Right      []
    EncryptUpload        28    Rows                 Gateway Bucket  Right      []
    PutPart              0     Contents(part)       Gateway Bucket  Right      []
    CompleteUpload       0     Deletes              Gateway Bucket  Right      [origin]
    AbortUpload          0     Deletes              Gateway Bucket  Background []
    DeleteVersions       6     Deletes              Gateway Bucket  Right      [origin settings]
    PutObjectTags        6     Rows(tags)           Gateway Bucket  Wanted     [origin]
    PutObjectLock        6     Rows                 Gateway Bucket  Wanted     [origin]
    PutVersioning        6     Deletes              Gateway Bucket  Wanted     [origin]
    PutLockConfiguration 6     Deletes              Gateway Bucket  Wanted     [origin]
    PutQuota             6     Deletes              Gateway Cluster Wanted     [origin]
    BeginDelete          0     Deletes              Leader  Bucket  Background []
    FinishDelete         0     Deletes              Leader  Bucket  Background []
    ReleasePage          0     Deletes              Leader  Bucket  Background []
    MarkSuspect          0     Deletes              Node    Bucket  Background []
    AcceptClock          0     Deletes              Gateway Cluster Accepted   [origin]
    JudgeOrphans         0     Deletes              Leader  Bucket  Background []
    ForgetBucket         0     Deletes              Leader  Bucket  Background []
    PinRead              0     Deletes              Gateway Bucket  Background [from]
    CountUsage           6     Deletes              Leader  Bucket  Background []
    TrimChanges          6     Deletes              Leader  Bucket  Background []
    PutLeases            0     Rows(leases)         Gateway Bucket  (leases)   []
    EndLeases            13    Deletes              Gateway Bucket  Wanted     []
    ExpireLeases         0     Deletes              Leader  Bucket  Background []
    PutAnnotation        7     Contents(annotation) Gateway Bucket  Right      [origin]
    DeleteAnnotation     7     Deletes              Gateway Bucket  Wanted     [origin]
    SubmitJob            7     Rows                 Gateway Cluster Background []
    PutReader            6     Deletes              Gateway Cluster Background []
    StepJob              7     Deletes              Gateway Cluster Background []
    SteerJob             7     Deletes              Gateway Cluster Wanted     []
    ChangeEncryptionKey  7     Rows                 Gateway Cluster (key)      [origin]
    PutJoinToken         0     Deletes              Voter   Cluster Wanted     []
    RevokeJoinTokens     28    Deletes              Voter   Cluster Wanted     []
    RegisterNode         0     Deletes              Voter   Cluster Wanted     []
    MoveNode             0     Deletes              Node    Cluster Background []
    AddDisks             0     Deletes              Node    Cluster Background []
    PlaceTable           0     Deletes              Leader  Cluster Background []
    PutObjectEncryption  7     Rows                 Gateway Bucket  Wanted     [origin]
    RecordRepairs        0     Deletes              Leader  Bucket  Background []
    ClearSuspect         0     Deletes              Leader  Bucket  Background []
    BeginMove            0     Deletes              Leader  Cluster Background []
    CutOver              0     Deletes              Leader  Cluster Background []
    AbandonMove          0     Deletes              Leader  Cluster Background []
    MarkDisk             0     Deletes              Gateway Cluster Wanted     []
    RemoveDisk           0     Deletes              Gateway Cluster Background []
    LoseNode             21    Deletes              Gateway Cluster Wanted     []
    RemoveNode           0     Deletes              Gateway Cluster Wanted     []
    AdoptStaged          0     Deletes              Gateway Bucket  Background [from]
    ApplyLifecycle       7     Deletes              Gateway Bucket  Settled    [origin]
    RecodeChunk          7     Deletes              Gateway Bucket  Background []
    BumpGeneration       0     Deletes              Voter   Cluster Wanted     []
    RecordMissing        0     Deletes              Voter   Bucket  Background []
    LiftFreeze           0     Deletes              Voter   Cluster Background []
    ReleaseRestore       20    Deletes              Gateway Cluster Wanted     [origin]
    PutSafeguards        28    Deletes              Gateway Cluster Background [origin]
    PutStorageClass      7     Rows                 Gateway Cluster Wanted     [origin]
    PutTarget            9     Deletes              Gateway Cluster Wanted     [origin]
    MarkReplicating      9     Deletes              Gateway Cluster Wanted     [origin]
    PutReplication       9     Deletes              Gateway Bucket  Wanted     [origin]
    StepReplication      9     Rows                 Gateway Bucket  Background []
    AskReplication       9     Deletes              Gateway Bucket  Wanted     []
    ForgetDestination    9     Deletes              Gateway Bucket  Background []
    ChangeSites          10    Deletes              Gateway Cluster (sites)    [origin]
    MergeDelta           10    Contents             Gateway Cluster (merge)    []
    ChangeRounds         22    Contents(rounds)     Gateway Cluster (rounds)   []
    PurgeTombstones      10    Deletes              Leader  Cluster Background []
    SumVersions          10    Deletes              Leader  Bucket  Background []
    PutSiteOptions       10    Deletes              Gateway Bucket  Wanted     [origin]
    CreateBucketSnapshot 16    Rows                 Gateway Bucket  (snapshot) [origin]
    DeleteBucketSnapshot 16    Deletes              Gateway Bucket  Background [origin]
    SeedHistory          28    Deletes              Leader  Bucket  Background []
    IndexChunks          12    Rows                 Leader  Bucket  Background []
    RecordMoves          12    Deletes              Leader  Cluster Background []
    RecordChecks         15    Deletes              Leader  Cluster Background []
    RecordCounters       20    Deletes              Node    Cluster Background []
    RecordRepairBatch    12    Deletes              Leader  Bucket  Background []
    BeginReleases        12    Deletes              Leader  Cluster Background []
    EndReleases          12    Deletes              Leader  Cluster Background []
    WeighDisks           12    Deletes              Leader  Cluster Background []
    MarkAbsent           12    Deletes              Leader  Cluster Background []
    PutRepairSettings    12    Deletes              Gateway Cluster Wanted     [origin]
    AnnounceMaintenance  12    Deletes              Gateway Cluster Wanted     [origin]
    SetCoding            14    Deletes              Gateway Cluster Wanted     [origin]
    RecodeChunks         14    Deletes              Gateway Bucket  Background []
    CompressChunk        17    Deletes              Gateway Bucket  Background []
    HealChunk            22    Deletes              Gateway Bucket  Background []
    AssignClasses        21    Rows                 Gateway Bucket  Background []
    ClosePool            14    Deletes              Leader  Cluster Background []
    DropPool             14    Deletes              Leader  Cluster Background []
    RecoverPool          14    Deletes              Leader  Cluster Background []
    AdoptSuccessors      14    Deletes              Leader  Bucket  Background []
    PutDiskKinds         14    Deletes              Gateway Cluster Background [origin]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::change_encryption_key::Change as KeyChange;
    use crate::metadata::content::Place;
    use crate::metadata::{
        Content, CreateBucket, DeleteObjects, PutObject, PutObjectTags, SubmitJob, Tag,
    };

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

    /// Commands that jobs, or tasks of the leader, send although other senders may send them too.
    const SENT_IN_THE_BACKGROUND: [&str; 23] = [
        "AbortUpload",
        "AdoptStaged",
        "AssignClasses",
        "BeginSession",
        "CompressChunk",
        "DeleteBucketSnapshot",
        "EndSession",
        "ForgetDestination",
        "HealChunk",
        "LiftFreeze",
        "PinRead",
        "PutDiskKinds",
        "PutReader",
        "PutSafeguards",
        "PutSettings",
        "RecodeChunk",
        "RecodeChunks",
        "RecordKeyUse",
        "RecordMissing",
        "RemoveDisk",
        "StepJob",
        "StepReplication",
        "SubmitJob",
    ];

    #[test]
    fn background_work_does_not_need_the_clock() {
        let mut listed = 0;
        for (name, command) in every_command() {
            let is_listed = SENT_IN_THE_BACKGROUND.contains(&name);
            listed += usize::from(is_listed);
            if is_listed || matches!(properties(&command).sender, Sender::Leader | Sender::Node) {
                assert_eq!(time_need(&command), TimeNeed::Background, "{name}");
            }
        }
        assert_eq!(listed, SENT_IN_THE_BACKGROUND.len());
    }

    #[test]
    fn the_fields_tell_background_work_from_a_request() {
        let snapshot = |scheduled| {
            Command::CreateBucketSnapshot(wire::CreateBucketSnapshot {
                scheduled,
                ..Default::default()
            })
        };
        let leases = |for_site| {
            Command::PutLeases(wire::PutLeases {
                for_site,
                ..Default::default()
            })
        };
        let page = |bucket| {
            Command::StagePage(wire::StagePage {
                bucket,
                ..Default::default()
            })
        };
        let sites = |change| {
            Command::ChangeSites(wire::ChangeSites {
                change: Some(change),
                origin: None,
            })
        };
        let key = |change| {
            Command::ChangeEncryptionKey(wire::ChangeEncryptionKey {
                change: Some(change),
                ..Default::default()
            })
        };
        let checked = wire::change_sites::Change::Checked(wire::SiteReturn::default());
        for (background, request) in [
            (snapshot(true), snapshot(false)),
            (leases(true), leases(false)),
            (page(0), page(1)),
            (
                key(KeyChange::Delete(true)),
                key(KeyChange::DeleteAfterMs(1)),
            ),
            (sites(checked), sites(wire::change_sites::Change::Remove(2))),
        ] {
            assert_eq!(time_need(&background), TimeNeed::Background);
            assert_ne!(time_need(&request), TimeNeed::Background, "{request:?}");
        }
    }

    #[test]
    fn the_table_names_every_origin() {
        for (name, mut command) in every_command() {
            let has_origin = format!("{command:?}").contains(" origin: None");
            let is_named = common_fields(&mut command).origin.is_some();
            assert_eq!(is_named, has_origin, "{name}");
        }
    }
}
