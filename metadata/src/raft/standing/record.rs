//! The file `standing`: a member's incarnation and recent runs, and the counters of the other members.

use cairn_digest::Sha256;
use cairn_wire::raft as wire;
use cairn_world::{Disk, Entropy};
use prost::Message;
use std::collections::BTreeMap;
use std::{fmt, io};

use crate::journal::LogPosition;
use crate::journal::two_slot::TwoSlot;
use crate::raft::salvage::{Damage, Remedy};
use crate::raft::types::Incarnation;

const FILE: &str = "standing";
const KIND: &[u8] = b"cairn standing 1";
/// How many of its own runs a member remembers.
pub(super) const RUNS_KEPT: usize = 32;
/// How many counters of other members the file has.
pub(super) const OTHERS_KEPT: usize = 16;

/// The time from one start of a member to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::raft) struct Run {
    pub(in crate::raft) number: u64,
    /// Tells the runs with one number apart, which follow a rollback.
    pub(in crate::raft) token: u64,
    /// How far the journal has got in this run.
    pub(in crate::raft) progress: Option<LogPosition>,
}

/// The counter of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::raft) struct Mark {
    pub(in crate::raft) incarnation: Option<Incarnation>,
    pub(in crate::raft) run: Run,
    /// See [`Secret::seal`]. It is 0 if the member has no secret, or if an older release has passed the mark on.
    pub(in crate::raft) seal: u64,
}

/// The key with which a member seals its counters. It stays in the member's files, and a restore replaces it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::raft) struct Secret([u8; 32]);

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Secret")
    }
}

impl Secret {
    pub(in crate::raft) fn draw(entropy: &dyn Entropy) -> Self {
        let mut bytes = [0; 32];
        entropy.fill(&mut bytes);
        Self(bytes)
    }

    /// The MAC of a mark that is sent to `holder`. The digest is truncated, so it cannot be extended.
    pub(super) fn seal(&self, mark: Mark, holder: u64) -> u64 {
        let unsealed = wire::Mark::from(Mark { seal: 0, ..mark }).encode_to_vec();
        let digest = Sha256::of([&self.0[..], &holder.to_be_bytes(), &unsealed].concat());
        let [b0, b1, b2, b3, b4, b5, b6, b7, ..] = digest;
        u64::from_le_bytes([b0, b1, b2, b3, b4, b5, b6, b7]).max(1)
    }
}

impl Mark {
    pub(super) fn is_same_count(&self, other: &Self) -> bool {
        self.incarnation == other.incarnation && self.run == other.run
    }

    pub(super) fn is_same_run(&self, other: &Self) -> bool {
        self.incarnation == other.incarnation && self.run.token == other.run.token
    }
}

impl From<Mark> for wire::Mark {
    fn from(mark: Mark) -> Self {
        Self {
            incarnation: mark.incarnation.map(Into::into),
            run: mark.run.number,
            token: mark.run.token,
            progress: mark.run.progress.map(Into::into),
            seal: mark.seal,
        }
    }
}

impl From<wire::Mark> for Mark {
    fn from(message: wire::Mark) -> Self {
        Self {
            incarnation: message.incarnation.map(Into::into),
            run: Run {
                number: message.run,
                token: message.token,
                progress: message.progress.as_ref().map(Into::into),
            },
            seal: message.seal,
        }
    }
}

/// What the journal, the snapshots and the store of a member are. A rejoin passes through the phases in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::raft) enum Phase {
    /// The member's state.
    #[default]
    InUse = 0,
    /// To be set aside, in place of the files that an earlier rejoin has set aside.
    Unusable = 1,
    /// Partly set aside.
    Moving = 2,
    /// Worthless. The member has no incarnation.
    Waiting = 3,
    /// The state of a new incarnation, which has not applied its own admission yet.
    CatchingUp = 4,
}

/// The content of the file. A member without the file has the default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::raft) struct Record {
    pub(in crate::raft) phase: Phase,
    pub(in crate::raft) incarnation: Option<Incarnation>,
    /// The oldest comes first. The last is the current one, whose progress is in the journal.
    pub(in crate::raft) runs: Vec<Run>,
    /// Whether another member may know the current run.
    pub(in crate::raft) is_heard: bool,
    pub(in crate::raft) others: BTreeMap<u64, Mark>,
    pub(in crate::raft) secret: Option<Secret>,
    /// The seal of the mark with which an unknown member has proven a rollback, until the rejoin has ended.
    pub(in crate::raft) witness: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct RecordMessage {
    #[prost(uint32, tag = "1")]
    phase: u32,
    #[prost(message, optional, tag = "2")]
    incarnation: Option<wire::Incarnation>,
    #[prost(message, repeated, tag = "3")]
    runs: Vec<wire::Mark>,
    #[prost(bool, tag = "4")]
    is_heard: bool,
    #[prost(btree_map = "fixed64, message", tag = "5")]
    others: BTreeMap<u64, wire::Mark>,
    #[prost(bytes = "vec", tag = "6")]
    secret: Vec<u8>,
    #[prost(fixed64, optional, tag = "7")]
    witness: Option<u64>,
}

impl Record {
    /// Reads the file. If it is missing or damaged, the other members take that for a rollback.
    pub(in crate::raft) fn load(disk: &dyn Disk) -> io::Result<Self> {
        let value = TwoSlot::open(disk, FILE, KIND)?.and_then(|(_, value)| value);
        Ok(value.as_deref().and_then(Self::decode).unwrap_or_default())
    }

    /// Writes the file durably.
    pub(in crate::raft) fn save(&self, disk: &dyn Disk) -> io::Result<()> {
        let value = self.encode();
        match TwoSlot::open(disk, FILE, KIND)? {
            Some((mut file, _)) => file.write_both(&value),
            None => TwoSlot::create(disk, FILE, KIND, &value)?.write(&value),
        }
    }

    /// Forgets everything, because the member begins a history of its own. The seals of the abandoned history
    /// become invalid.
    pub(in crate::raft) fn reset(disk: &dyn Disk, entropy: &dyn Entropy) -> io::Result<()> {
        if Self::load(disk)? == Self::default() {
            return Ok(());
        }
        let record = Self {
            secret: Some(Secret::draw(entropy)),
            ..Self::default()
        };
        record.save(disk)
    }

    /// Begins a run after a start that found the journal at `found`. A run that no member has heard of continues instead,
    /// so that starts in isolation cannot displace the runs that the others know.
    pub(in crate::raft) fn restart(&mut self, found: Option<LogPosition>, token: u64) {
        let Some(last) = self.runs.last_mut().filter(|_| self.is_heard) else {
            return;
        };
        last.progress = found;
        let number = last.number + 1;
        self.runs.push(Run {
            number,
            token,
            progress: None,
        });
        self.runs.drain(..self.runs.len().saturating_sub(RUNS_KEPT));
        self.is_heard = false;
    }

    /// Gives up the files and the incarnation. What the member knows about the others stays.
    pub(in crate::raft) fn give_up(&mut self) {
        self.phase = match self.phase {
            Phase::InUse | Phase::Unusable => Phase::Unusable,
            Phase::Moving => Phase::Moving,
            // The files that were set aside stay, because no complete state has followed them.
            Phase::Waiting | Phase::CatchingUp => Phase::Waiting,
        };
        self.incarnation = None;
        self.runs.clear();
        self.is_heard = false;
    }

    /// Whether the other voters can rebuild the member after this damage. A member has runs only in a cluster whose
    /// feature level has incarnations.
    pub(in crate::raft) fn can_rejoin(&self, damage: &Damage) -> bool {
        let has_others = match damage.remedy {
            Remedy::Replace => true,
            Remedy::Backup => !self.others.is_empty(),
            Remedy::Salvage => false,
        };
        self.phase != Phase::InUse || has_others && !self.runs.is_empty()
    }

    /// Drops the counters that the file has no room for. Those of voters go last.
    pub(in crate::raft) fn trimmed(mut self, is_voter: impl Fn(u64) -> bool) -> Self {
        let mut members: Vec<u64> = self.others.keys().copied().collect();
        members.sort_by_key(|member| !is_voter(*member));
        for member in members.iter().skip(OTHERS_KEPT) {
            self.others.remove(member);
        }
        self
    }

    fn encode(&self) -> Vec<u8> {
        let run = |run: &Run| {
            wire::Mark::from(Mark {
                incarnation: None,
                run: *run,
                seal: 0,
            })
        };
        let others = self.others.iter();
        let message = RecordMessage {
            phase: self.phase as u32,
            incarnation: self.incarnation.map(Into::into),
            runs: self.runs.iter().map(run).collect(),
            is_heard: self.is_heard,
            others: others.map(|(id, mark)| (*id, (*mark).into())).collect(),
            secret: self
                .secret
                .map_or_else(Vec::new, |secret| secret.0.to_vec()),
            witness: self.witness,
        };
        message.encode_to_vec()
    }

    fn decode(value: &[u8]) -> Option<Self> {
        use Phase::{CatchingUp, InUse, Moving, Unusable, Waiting};
        let message = RecordMessage::decode(value).ok()?;
        let mut phases = [InUse, Unusable, Moving, Waiting, CatchingUp].into_iter();
        let (runs, others) = (message.runs.into_iter(), message.others.into_iter());
        Some(Self {
            phase: phases.find(|phase| *phase as u32 == message.phase)?,
            incarnation: message.incarnation.map(Into::into),
            runs: runs.map(|run| Mark::from(run).run).collect(),
            is_heard: message.is_heard,
            others: others.map(|(id, mark)| (id, mark.into())).collect(),
            secret: message.secret.try_into().ok().map(Secret),
            witness: message.witness,
        })
    }
}
