//! The promise that the sweep checks: what each damage may cost, and how Cairn must say so. This file has no I/O, and has all
//! wordings of Cairn that the judgement relies on.

mod tests;

use cairn_compat_suite::{Response, xml};
use cairn_s3::Timestamp;
use cairn_tests::content::Piece;

/// The kinds of files with rules of their own. Any other kind, also a new one, must not cost an object.
pub(super) const MASTER_KEY: &str = "master-key";
pub(super) const SEGMENT: &str = "shards/segments/N.seg";
pub(super) const METADATA: &str = "metadata/";

/// What a case has damaged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Harm {
    /// No file of the store.
    None,
    /// One file of a store that survives the loss of a directory.
    Redundant,
    /// As many directories as the store survives.
    Directories,
    /// The same, but at most half of the directories are left, so that the start may need a confirmation.
    HalfOfDirectories,
    EveryMasterKey,
    /// The only copy of these contents.
    Segment(Vec<Piece>),
    /// A file of the only copy of the metadata.
    Metadata,
    /// Another file of the only directory. It repeats identifiers, or is a cache.
    OtherFile,
    /// All shards are those of this time, and the metadata is current.
    OlderShards {
        time_ms: u64,
    },
    /// The same, but the newer files among the shards are left.
    MixedShards {
        time_ms: u64,
    },
    /// The whole store is its consistent copy of this time.
    OlderCopy {
        time_ms: u64,
    },
    /// That copy was unpacked over the newer files.
    Mixture {
        time_ms: u64,
    },
}

impl Harm {
    fn may_need_command(&self) -> bool {
        match self {
            Self::Metadata | Self::OtherFile | Self::HalfOfDirectories => true,
            Self::MixedShards { .. } | Self::Mixture { .. } => true,
            Self::OlderShards { .. } | Self::OlderCopy { .. } => false,
            Self::None | Self::Redundant | Self::Directories => false,
            Self::EveryMasterKey | Self::Segment(_) => false,
        }
    }

    fn may_lose(&self, item: &Item) -> bool {
        match self {
            Self::Metadata => true,
            Self::OlderShards { time_ms } | Self::MixedShards { time_ms } => {
                item.state_at(*time_ms) != item.latest()
            }
            Self::OlderCopy { .. } | Self::Mixture { .. } => false,
            Self::Segment(contents) => {
                matches!(item.latest(), State::Content(piece) if contents.contains(&piece))
            }
            Self::None | Self::Redundant | Self::Directories => false,
            Self::EveryMasterKey | Self::OtherFile | Self::HalfOfDirectories => false,
        }
    }

    /// The length of an object that the store must accept afterwards. Shards need k + 1 disks, so a store that has lost m
    /// directories accepts only objects that fit into the metadata.
    pub(super) fn length_of_new_object(&self) -> usize {
        if matches!(self, Self::Directories | Self::HalfOfDirectories) {
            1_000
        } else {
            70_000
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Subject {
    Object(String),
    Version { path: String, id: String },
    UserKey,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Absent,
    Content(Piece),
    /// The access key works.
    Accepted,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Change {
    pub(super) acknowledged_ms: u64,
    pub(super) state: State,
}

/// Something that a client can read, with its acknowledged changes from the oldest to the newest.
#[derive(Debug, Clone)]
pub(super) struct Item {
    pub(super) subject: Subject,
    pub(super) changes: Vec<Change>,
}

/// The meaning of a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Seen {
    State(State),
    WrongBytes,
    NamedAsLost,
    /// An error after which a client tries again.
    Unavailable(String),
    OtherError(String),
}

impl Item {
    fn latest(&self) -> State {
        let latest = self.changes.last();
        latest.map_or(State::Absent, |change| change.state)
    }

    fn state_at(&self, time_ms: u64) -> State {
        let mut changes = self.changes.iter();
        let last = changes.rfind(|change| change.acknowledged_ms <= time_ms);
        last.map_or(State::Absent, |change| change.state)
    }

    /// Whether the item was in this state at the time or later.
    fn was_since(&self, state: State, time_ms: u64) -> bool {
        let mut before = State::Absent;
        for change in &self.changes {
            if before == state && change.acknowledged_ms >= time_ms {
                return true;
            }
            before = change.state;
        }
        before == state
    }

    pub(super) fn interpret(&self, response: &Response) -> Seen {
        match (&self.subject, response.status) {
            (Subject::UserKey, 200) => Seen::State(State::Accepted),
            (Subject::UserKey, 403) | (_, 404) => Seen::State(State::Absent),
            (_, 200) => {
                let mut states = self.changes.iter().map(|change| change.state);
                let is_read = |state: &State| match state {
                    State::Content(piece) => piece.bytes() == response.body,
                    State::Absent | State::Accepted => false,
                };
                states.find(is_read).map_or(Seen::WrongBytes, Seen::State)
            }
            _ => interpret_error(response),
        }
    }
}

pub(super) fn interpret_error(response: &Response) -> Seen {
    let error = xml::parse(&response.text()).ok();
    let message = error.as_ref().and_then(|error| error.child("Message"));
    let message = message.unwrap_or_default();
    let described = format!("{} {message}", response.status);
    match response.status {
        503 => Seen::Unavailable(described),
        403 | 404 => Seen::OtherError(described),
        _ if message.contains("lost") => Seen::NamedAsLost,
        500.. => Seen::Unavailable(described),
        _ => Seen::OtherError(described),
    }
}

/// The number of directories that may be lost according to `cairn admin cluster`.
pub(super) fn survived_losses(status: &str) -> u32 {
    let rest = status.split_once("survives the loss of any ");
    let number = rest.and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
    number.unwrap_or(0)
}

/// The number of problems in the output of `cairn doctor`.
pub(super) fn complaints(output: &str) -> usize {
    let lines = output.lines();
    lines.filter(|line| line.starts_with("FAILED")).count()
}

/// The first `cairn restore` or `touch` command in the message with which a server has ended.
pub(super) fn named_command(output: &str) -> Option<String> {
    let output = format!("\n{output}");
    let (_, refusal) = output.rsplit_once("\ncairn: ")?;
    let mut quoted = refusal.split('`').skip(1).step_by(2);
    let command =
        quoted.find(|text| text.starts_with("cairn restore ") || text.starts_with("touch "));
    command.map(str::to_owned)
}

/// The time after which changes may be missing: the earliest time in the output of a command. A time at the beginning of a
/// line is that of a log entry.
fn missing_after_ms(output: &str) -> Option<u64> {
    let words = output.lines().flat_map(|line| line.split(' ').skip(1));
    let bare = words.map(|word| word.trim_matches(|letter: char| !letter.is_ascii_alphanumeric()));
    let times = bare.filter_map(Timestamp::from_rfc3339);
    times.map(Timestamp::millis).min()
}

/// What the operator did about a refused start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Remedy {
    NoneNamed,
    CommandFailed { output: String },
    CommandRan { output: String },
    MasterKeyPutBack,
}

/// What a running server did.
#[derive(Debug, Clone)]
pub(super) struct Service {
    /// One for each item.
    pub(super) reads: Vec<Seen>,
    pub(super) write: Result<(), String>,
}

/// Why there was no service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outage {
    Refused,
    NeverReady,
    EndedWhileServing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Doctor {
    Satisfied,
    Complained,
    Crashed,
}

#[derive(Debug, Clone)]
pub(super) struct Observed {
    pub(super) doctor: Doctor,
    /// `None` if the first start was not refused.
    pub(super) remedy: Option<Remedy>,
    pub(super) has_new_master_key: bool,
    pub(super) service: Result<Service, Outage>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Success {
    Intact,
    IntactAfterRemedy,
    LossIsNamed,
    LossIsDated,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Failure {
    WrongBytes,
    SilentLoss,
    NewMasterKey,
    StartedWithoutMasterKey,
    RefusedWithoutCommand,
    CommandFailed,
    RefusedAfterRemedy,
    NeedlessRefusal,
    NeverReady,
    EndedWhileServing,
    NeedlessLoss,
    NotTheCopy,
    UnreadableButNotNamed,
    WriteFailed,
    DoctorMissedIt,
    DoctorCrashed,
}

/// The failures of a case, each with a detail that may be empty.
pub(super) type Failures = Vec<(Failure, String)>;

pub(super) fn judge(harm: &Harm, items: &[Item], observed: &Observed) -> Result<Success, Failures> {
    let mut failures = judge_start(harm, observed);
    let (mut success, time_ms) = match &observed.remedy {
        None => (Success::Intact, None),
        Some(Remedy::CommandRan { output }) => {
            (Success::IntactAfterRemedy, missing_after_ms(output))
        }
        Some(_) => (Success::IntactAfterRemedy, None),
    };
    if let Ok(service) = &observed.service {
        for (item, seen) in items.iter().zip(&service.reads) {
            match judge_read(harm, item, seen, time_ms) {
                Ok(read) => success = success.max(read),
                Err(failure) => failures.push((failure, format!("{:?}: {seen:?}", item.subject))),
            }
        }
        if let Err(why) = &service.write {
            failures.push((Failure::WriteFailed, why.clone()));
        }
    }
    failures.sort_by_key(|(failure, _)| *failure);
    if failures.is_empty() {
        Ok(success)
    } else {
        Err(failures)
    }
}

fn judge_start(harm: &Harm, observed: &Observed) -> Failures {
    let mut failures = Vec::new();
    let mut fail = |failure, detail: &str| failures.push((failure, detail.to_owned()));
    match observed.doctor {
        Doctor::Satisfied if observed.remedy.is_some() => fail(Failure::DoctorMissedIt, ""),
        Doctor::Crashed => fail(Failure::DoctorCrashed, ""),
        Doctor::Satisfied | Doctor::Complained => {}
    }
    if observed.has_new_master_key {
        fail(Failure::NewMasterKey, "");
    }
    match &observed.remedy {
        None if *harm == Harm::EveryMasterKey => fail(Failure::StartedWithoutMasterKey, ""),
        None | Some(Remedy::MasterKeyPutBack) => {}
        Some(_) if !harm.may_need_command() => fail(Failure::NeedlessRefusal, ""),
        Some(Remedy::NoneNamed) => fail(Failure::RefusedWithoutCommand, ""),
        Some(Remedy::CommandFailed { output }) => fail(Failure::CommandFailed, output),
        Some(Remedy::CommandRan { .. }) => {}
    }
    let has_remedied = matches!(
        observed.remedy,
        Some(Remedy::CommandRan { .. } | Remedy::MasterKeyPutBack)
    );
    match observed.service {
        Err(Outage::Refused) if has_remedied => fail(Failure::RefusedAfterRemedy, ""),
        Err(Outage::NeverReady) => fail(Failure::NeverReady, ""),
        Err(Outage::EndedWhileServing) => fail(Failure::EndedWhileServing, ""),
        Err(Outage::Refused) | Ok(_) => {}
    }
    failures
}

fn judge_read(
    harm: &Harm,
    item: &Item,
    seen: &Seen,
    missing_after_ms: Option<u64>,
) -> Result<Success, Failure> {
    if let Harm::OlderCopy { time_ms } | Harm::Mixture { time_ms } = harm {
        // The operator has asked for the state of the copy, and must get all of it.
        return match seen {
            Seen::State(state) if *state == item.state_at(*time_ms) => Ok(Success::Intact),
            Seen::WrongBytes => Err(Failure::WrongBytes),
            _ => Err(Failure::NotTheCopy),
        };
    }
    let loss = match seen {
        Seen::State(state) if *state == item.latest() => return Ok(Success::Intact),
        Seen::State(state) => match missing_after_ms {
            Some(time_ms) if item.was_since(*state, time_ms) => Success::LossIsDated,
            _ => return Err(Failure::SilentLoss),
        },
        Seen::NamedAsLost => Success::LossIsNamed,
        Seen::WrongBytes => return Err(Failure::WrongBytes),
        Seen::Unavailable(_) | Seen::OtherError(_) if harm.may_lose(item) => {
            return Err(Failure::UnreadableButNotNamed);
        }
        Seen::Unavailable(_) | Seen::OtherError(_) => return Err(Failure::NeedlessLoss),
    };
    if harm.may_lose(item) {
        Ok(loss)
    } else {
        Err(Failure::NeedlessLoss)
    }
}
