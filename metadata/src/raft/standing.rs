//! Decides whether a member's files went back in time. The module is pure.
//!
//! A member cannot see its own rollback, so the members record each other's counters, and send them with every call and
//! answer. A counter, the [`Mark`], names a *run*, which lasts from one start to the next, and the durable progress of the
//! journal. Each member remembers where its recent runs ended:
//!
//! ```text
//!   run 4 ──────┬─────── 100 │ run 5 ────── 180       what the others have recorded
//!               └ copy at 60 │ run 5' ─────────── 900  run 4 ends too early, and run 5 has another token
//! ```
//!
//! So a member that was put back can never catch up with a recorded mark, however often it starts and however much it
//! writes. Only the member itself gives that verdict, because a recorded mark is always one of its past, whereas a
//! message may be late. The others just refuse a new run until the member has confirmed that the run continues their record.
//!
//! A member that was put back may not know the members that hold its mark, and cannot tell them from removed ones by their
//! certificates. So it seals each mark that it sends, and believes an unknown node only if the seal is its own.

mod record;

use cairn_model::planted::{Bug, planted};
use cairn_wire::raft as wire;
use std::collections::BTreeMap;
use std::time::Duration;

use super::LogPosition;
use super::settings::REPORT_VALID;
use super::types::Incarnation;
use crate::journal::{JournalState, Vote};

pub(super) use record::{Mark, Phase, Record, Run, Secret};

/// The progress that a vote stands for: above the entries of all earlier leaders, and below those of its own.
pub(super) fn progress_of_vote(vote: Vote) -> LogPosition {
    LogPosition {
        term: vote.term,
        leader: vote.leader,
        index: 0,
    }
}

/// The progress of a journal. It never falls, because entries are truncated only under a higher vote.
pub(super) fn progress_of(journal: &JournalState) -> Option<LogPosition> {
    journal.last.max(journal.vote.map(progress_of_vote))
}

/// Why a call or an answer does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Distrust {
    #[error("this member's metadata is outdated or damaged, and it waits for a new incarnation")]
    Unusable,
    #[error("the other member has not confirmed that its metadata is current")]
    Unconfirmed,
    #[error("a call for another incarnation of this member")]
    OtherIncarnation,
}

/// A member's request to the leader for a new incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Request {
    /// The incarnation that the leader called. The request is void once the membership has another one.
    pub(super) replaces: Option<Incarnation>,
    pub(super) ticket: u64,
}

/// What another member last said about itself.
#[derive(Clone, Copy, Debug)]
struct Report {
    at: Duration,
    is_rejoining: bool,
    incarnation: Option<Incarnation>,
}

/// What a running member knows about its own files and those of the others.
#[derive(Debug)]
pub(super) struct Standing {
    /// The phase, the incarnation and the runs change only after they are durable.
    pub(super) record: Record,
    progress: Option<LogPosition>,
    /// Drawn at each start and never stored, so that no incarnation is given to two sets of files.
    ticket: u64,
    /// The incarnation that a leader has added for the ticket.
    pub(super) offer: Option<Incarnation>,
    /// Why the files are unusable.
    pub(super) verdict: Option<String>,
    /// The marks of earlier runs that other members have shown, and that the files continue.
    continued: BTreeMap<u64, Mark>,
    reports: BTreeMap<u64, Report>,
    pub(super) requests: BTreeMap<u64, Request>,
}

impl Standing {
    pub(super) fn new(record: Record, progress: Option<LogPosition>, ticket: u64) -> Self {
        Self {
            record,
            progress,
            ticket: ticket.max(1),
            offer: None,
            verdict: None,
            continued: BTreeMap::new(),
            reports: BTreeMap::new(),
            requests: BTreeMap::new(),
        }
    }

    /// Notes a durable change of the journal.
    pub(super) fn advance(&mut self, to: LogPosition) {
        self.progress = self.progress.max(Some(to));
    }

    /// Whether the member cannot vote, because it has no state or has not caught up.
    pub(super) fn is_rejoining(&self) -> bool {
        self.verdict.is_some() || self.record.phase != Phase::InUse
    }

    /// Fails while the member may take no part in the group.
    pub(super) fn check_usable(&self) -> Result<(), Distrust> {
        match (&self.verdict, self.record.phase) {
            (None, Phase::InUse | Phase::CatchingUp) => Ok(()),
            (Some(_), _) | (None, Phase::Unusable | Phase::Moving | Phase::Waiting) => {
                Err(Distrust::Unusable)
            }
        }
    }

    /// Declares the files unusable, unless the member has none.
    pub(super) fn condemn(&mut self, reason: String) {
        if self.check_usable().is_ok() {
            self.verdict = Some(reason);
        }
    }

    fn own_mark(&self) -> Option<Mark> {
        self.check_usable().ok()?;
        Some(Mark {
            incarnation: self.record.incarnation,
            run: Run {
                progress: self.progress,
                ..*self.record.runs.last()?
            },
            seal: 0,
        })
    }

    fn sealed(&self, mark: Mark, holder: u64) -> Mark {
        let secret = self.record.secret;
        let seal = secret.map_or(0, |secret| secret.seal(mark, holder));
        Mark { seal, ..mark }
    }

    /// Takes note of a mark from a node that may be no member. Returns whether the mark proves that the files went back in
    /// time, in which case they are condemned. The same proof holds until the rejoin has ended, and no other proof does,
    /// because empty files continue no mark at all.
    pub(super) fn hear_stranger(&mut self, from: u64, seen: Mark) -> bool {
        if seen.seal == 0 || self.sealed(seen, from) != seen {
            return false;
        }
        if self.is_rejoining() {
            return self.record.witness == Some(seen.seal);
        }
        if (self.own_mark()).is_some_and(|own| self.continues(&own, &seen)) {
            return false;
        }
        self.went_back(from);
        self.record.witness = Some(seen.seal);
        true
    }

    /// The part of a message for `member`. `to` is the incarnation that a call is for.
    pub(super) fn tell(&self, member: u64, to: Option<Incarnation>) -> wire::Standing {
        let is_waiting = self.record.phase == Phase::Waiting;
        wire::Standing {
            own: self.own_mark().map(|own| self.sealed(own, member).into()),
            seen: self.record.others.get(&member).copied().map(Into::into),
            continues: self.continued.get(&member).copied().map(Into::into),
            to: to.map(Into::into),
            ticket: if is_waiting { self.ticket } else { 0 },
            is_rejoining: self.is_rejoining(),
        }
    }

    /// Takes note of a call or an answer of member `from`, and decides whether the sender can be believed.
    pub(super) fn hear(
        &mut self,
        from: u64,
        told: &wire::Standing,
        now: Duration,
    ) -> Result<(), Distrust> {
        if planted(Bug::LostJournalVotes) {
            return Ok(());
        }
        let theirs = told.own.map(Mark::from);
        let report = Report {
            at: now,
            is_rejoining: told.is_rejoining,
            incarnation: theirs.and_then(|mark| mark.incarnation),
        };
        self.reports.insert(from, report);
        // The files of an earlier incarnation may be from before a restore, and know this member in the abandoned history.
        let known = self.record.others.get(&from);
        let is_replaced = (known.zip(theirs))
            .is_some_and(|(known, theirs)| theirs.incarnation < known.incarnation);
        if let Some(seen) = told.seen.filter(|_| !is_replaced) {
            self.compare(from, seen.into());
        }
        self.record.is_heard |= !self.record.runs.is_empty();
        let confirmed = told.continues.map(Mark::from);
        let newest = match (self.record.others.get(&from).copied(), theirs) {
            (None, None) => return Ok(()),
            (None, Some(theirs)) => theirs,
            (Some(known), Some(theirs)) if known.is_same_run(&theirs) => {
                std::cmp::max_by_key(known, theirs, |mark| mark.run.progress)
            }
            (Some(known), Some(theirs))
                if confirmed.is_some_and(|mark| mark.is_same_count(&known)) =>
            {
                theirs
            }
            (Some(_), _) => {
                // A stale member learns of its rollback from the answer, and is then silent while it replaces its files.
                let is_rejoining = true;
                self.reports.insert(
                    from,
                    Report {
                        is_rejoining,
                        ..report
                    },
                );
                return Err(Distrust::Unconfirmed);
            }
        };
        self.record.others.insert(from, newest);
        Ok(())
    }

    /// Compares the files with the mark that member `from` has recorded for them.
    fn compare(&mut self, from: u64, seen: Mark) {
        let Some(own) = self.own_mark().filter(|own| self.continues(own, &seen)) else {
            self.went_back(from);
            return;
        };
        if own.is_same_run(&seen) {
            self.continued.remove(&from);
        } else {
            self.continued.insert(from, seen);
        }
    }

    fn went_back(&mut self, witness: u64) {
        self.condemn(format!(
            "the metadata went back in time: node {witness:016x} has seen a later state of it"
        ));
    }

    fn continues(&self, own: &Mark, seen: &Mark) -> bool {
        if seen.incarnation != own.incarnation {
            return seen.incarnation < own.incarnation;
        }
        let runs = &self.record.runs;
        // Other members have accepted every run since a forgotten one.
        let is_forgotten = runs.first().is_some_and(|run| seen.run.number < run.number);
        let reaches = |run: &Run| run.token == seen.run.token && run.progress >= seen.run.progress;
        is_forgotten || reaches(&own.run) || runs.iter().any(reaches)
    }

    /// Checks that a call of the consensus is for this incarnation. `leader` is the progress of a calling leader's vote.
    pub(super) fn check_called(
        &mut self,
        to: Option<Incarnation>,
        leader: Option<LogPosition>,
    ) -> Result<(), Distrust> {
        if self.record.phase == Phase::Waiting && to.is_some_and(|to| to.ticket == self.ticket) {
            self.offer = self.offer.max(to);
        }
        self.check_usable()?;
        let own = self.record.incarnation;
        if to == own {
            return Ok(());
        }
        // The call of an earlier leader is merely late. A later leader lacks the entry that added this incarnation.
        let is_unknown = own.is_some_and(|own| leader > Some(own.admitted));
        if leader.is_some() && (to > own || is_unknown) {
            self.condemn("the leader knows this member under another Raft identity".to_owned());
        }
        Err(Distrust::OtherIncarnation)
    }

    /// Notes the answer of `member` to a leader that has called the incarnation `called`.
    pub(super) fn note_ticket(&mut self, member: u64, called: Option<Incarnation>, ticket: u64) {
        if ticket != 0 && called.is_none_or(|called| called.ticket != ticket) {
            let request = Request {
                replaces: called,
                ticket,
            };
            self.requests.insert(member, request);
        }
    }

    /// The other members whose last message showed that they cannot vote. Voters call each other, so the message of a voter
    /// holds until its next one.
    pub(super) fn reported_rejoining(
        &self,
        now: Duration,
        is_voter: impl Fn(u64) -> bool,
    ) -> impl Iterator<Item = u64> {
        self.reports.iter().filter_map(move |(member, report)| {
            let holds = is_voter(*member) || now.saturating_sub(report.at) < REPORT_VALID;
            (report.is_rejoining && holds).then_some(*member)
        })
    }

    /// Whether this incarnation of `member` has said that it has caught up.
    pub(super) fn has_caught_up(&self, member: u64, incarnation: Incarnation) -> bool {
        let report = self.reports.get(&member);
        report.is_some_and(|report| !report.is_rejoining && report.incarnation == Some(incarnation))
    }
}

#[cfg(test)]
mod tests;
