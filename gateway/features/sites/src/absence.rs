//! Keeps a site that was down away from load balancers until it has caught up. This module does no I/O.
//!
//! A site *returns* when its first gateway starts, or when it goes on after it has stood still. It then waits for each peer
//! that has been ready since before that moment, for as long as the peer answers. A peer that became ready later is itself
//! the one that was down, so a survivor never waits for it, and two sites never wait for each other.
//!
//! A broken link is no absence. Both sites may have served clients meanwhile, and neither can tell which one did.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_wire::metadata::MergingRound;

use crate::line_state::LineState;

/// How long a returning site waits for the first answer of a peer.
const PATIENCE: Duration = Duration::from_secs(10);
/// The same while no call has failed. Taking over from a dead gateway takes 25 seconds, and each dead address of the peer 10.
const PATIENCE_WITHOUT_FAILURE: Duration = Duration::from_secs(40);
/// How long a site looks at its lines often.
const YOUTH: Duration = Duration::from_secs(15);
/// A peer is gone if a call has failed, and its last answer is this old.
const FAILING_MS: u64 = 10_000;
/// The same without a failure. One batch can take long on a slow line.
const SILENT_MS: u64 = 120_000;
/// A site that has not reached its metadata for this long was down.
pub(crate) const STANDSTILL_MS: u64 = 30_000;

/// A moment by both clocks. The monotonic one stops while a machine is suspended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) monotonic: Duration,
    pub(crate) wall_ms: u64,
}

impl Moment {
    /// Returns whether a gateway that has last looked at `before` has stood still.
    pub(crate) fn follows_standstill(self, before: Self) -> bool {
        self.monotonic.saturating_sub(before.monotonic) > Duration::from_millis(STANDSTILL_MS)
            || self.wall_ms.saturating_sub(before.wall_ms) > STANDSTILL_MS
    }
}

/// The return of a site, as one gateway sees it.
#[derive(Clone, Debug)]
pub(crate) struct Comeback {
    at: Moment,
    /// The peers that may have changes from before the return, and whether they had answered until the site went down.
    peers: BTreeMap<u32, PeerBefore>,
    /// The rounds that were merged in part.
    merging: Vec<MergingRound>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PeerBefore {
    Answered,
    Failed,
}

/// What a returning site does about a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Wait,
    /// The peer serves no clients now. The site waits again if the peer turns out to have served them all along.
    NotNow,
    Never,
}

/// Why a returning site is not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    Peer,
    Merge,
}

impl Comeback {
    pub(crate) fn new(
        at: Moment,
        lines: &BTreeMap<u32, LineState>,
        merging: &[MergingRound],
    ) -> Self {
        let before = |line: &LineState| match line.problem {
            None => PeerBefore::Answered,
            Some(_) => PeerBefore::Failed,
        };
        Self {
            at,
            peers: lines
                .iter()
                .map(|(member, line)| (*member, before(line)))
                .collect(),
            merging: merging.to_vec(),
        }
    }

    /// Returns whether the site has only just returned.
    pub(crate) fn is_young(&self, now: Duration) -> bool {
        now < self.at.monotonic + YOUTH
    }

    /// Returns whether nothing can make the site wait any more.
    pub(crate) fn is_over(&self) -> bool {
        self.peers.is_empty() && self.merging.is_empty()
    }

    /// Takes the present state of the lines and of the rounds, and returns what the site waits for.
    pub(crate) fn look(
        &mut self,
        now: Moment,
        lines: &BTreeMap<u32, LineState>,
        merging: &[MergingRound],
    ) -> Option<Obstacle> {
        let (at, mut waits) = (self.at, false);
        self.peers.retain(|member, before| {
            let verdict = lines.get(member).map(|line| judge(line, *before, at, now));
            waits |= verdict == Some(Verdict::Wait);
            verdict.is_some_and(|verdict| verdict != Verdict::Never)
        });
        self.merging.retain(|round| merging.contains(round));
        if waits {
            return Some(Obstacle::Peer);
        }
        (!self.merging.is_empty()).then_some(Obstacle::Merge)
    }
}

fn judge(line: &LineState, before: PeerBefore, at: Moment, now: Moment) -> Verdict {
    if line.contact_ms < at.wall_ms {
        let patience = match before {
            PeerBefore::Answered if line.failed_ms < at.wall_ms => PATIENCE_WITHOUT_FAILURE,
            PeerBefore::Answered | PeerBefore::Failed => PATIENCE,
        };
        return match before {
            _ if now.monotonic < at.monotonic + patience => Verdict::Wait,
            // The link often needs longer than the servers after a power failure.
            PeerBefore::Answered => Verdict::NotNow,
            PeerBefore::Failed => Verdict::Never,
        };
    }
    // The stored time is that of the slower clock.
    let behind_ms = line.clock_offset_ms.min(0).unsigned_abs();
    if line.caught_up_ms.saturating_add(behind_ms) >= at.wall_ms {
        return Verdict::Never;
    }
    let is_silent = now.wall_ms > line.contact_ms + SILENT_MS
        || line.failed_ms > line.contact_ms && now.wall_ms > line.contact_ms + FAILING_MS;
    if line.is_unready || is_silent {
        Verdict::NotNow
    } else if line.ready_since_ms > at.wall_ms {
        Verdict::Never
    } else {
        Verdict::Wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RETURN_S: u64 = 1_000;

    fn after(seconds: u64) -> Moment {
        Moment {
            monotonic: Duration::from_secs(seconds),
            wall_ms: (RETURN_S + seconds) * 1_000,
        }
    }

    /// The line to a peer that has always been ready, and has last answered at this second after the return.
    fn heard(seconds: u64) -> LineState {
        LineState {
            contact_ms: after(seconds).wall_ms,
            ..LineState::default()
        }
    }

    fn unheard() -> LineState {
        LineState {
            contact_ms: 1,
            failed_ms: after(1).wall_ms,
            ..heard(0)
        }
    }

    fn comeback(line: LineState) -> Comeback {
        Comeback::new(after(0), &[(7, line)].into(), &[])
    }

    fn waits(comeback: &mut Comeback, seconds: u64, line: LineState) -> bool {
        comeback
            .look(after(seconds), &[(7, line)].into(), &[])
            .is_some()
    }

    #[test]
    fn a_site_waits_until_it_has_caught_up_whatever_the_clock_of_its_peer() {
        let mut site = comeback(unheard());
        assert!(waits(&mut site, 1, unheard()) && waits(&mut site, 500, heard(499)));
        let caught_up = LineState {
            caught_up_ms: after(1).wall_ms - 600_000,
            clock_offset_ms: -600_000,
            ..heard(501)
        };
        assert!(!waits(&mut site, 502, caught_up) && site.is_over());
    }

    #[test]
    fn a_peer_that_is_silent_or_unready_is_awaited_again_only_if_it_has_served_all_along() {
        let mut site = comeback(unheard());
        assert!(!waits(&mut site, 11, unheard()));
        assert!(waits(&mut site, 60, heard(60)), "the link has come up");
        assert!(waits(&mut site, 90, heard(60)), "a batch is slow");
        let dead = LineState {
            failed_ms: after(89).wall_ms,
            ..heard(60)
        };
        assert!(!waits(&mut site, 90, dead));
        let unready = LineState {
            is_unready: true,
            ..heard(100)
        };
        assert!(!waits(&mut site, 100, unready));
        let restarted = LineState {
            ready_since_ms: after(105).wall_ms,
            ..heard(110)
        };
        assert!(!waits(&mut site, 110, restarted) && site.is_over());
    }

    #[test]
    fn a_call_that_first_tries_a_dead_address_is_awaited_but_not_for_ever() {
        let mut site = comeback(LineState::default());
        assert!(waits(&mut site, 20, LineState::default()));
        assert!(!waits(&mut site, 41, LineState::default()));
    }

    #[test]
    fn a_survivor_that_was_restarted_does_not_wait_when_the_lost_site_reconnects() {
        let mut site = comeback(LineState {
            problem: Some("it cannot be reached".to_owned()),
            ..unheard()
        });
        assert!(!waits(&mut site, 11, unheard()) && !waits(&mut site, 60, heard(60)));
    }

    #[test]
    fn only_a_merge_from_before_the_return_is_awaited() {
        let round = |bucket: &str| {
            [MergingRound {
                bucket: bucket.to_owned(),
                ..MergingRound::default()
            }]
        };
        let none = BTreeMap::new();
        let mut site = Comeback::new(after(0), &none, &round("old"));
        assert_eq!(
            site.look(after(99), &none, &round("old")),
            Some(Obstacle::Merge)
        );
        assert_eq!(site.look(after(100), &none, &round("new")), None);
    }
}
