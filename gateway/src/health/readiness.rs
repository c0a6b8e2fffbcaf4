//! Decides whether a load balancer should use this gateway. This module does no I/O.
//!
//! A gateway that cannot serve is not ready while others can. But a fault never takes all gateways out of the load
//! balancer while any of them could serve: the best ones stay. Gateways learn of each other through their heartbeats.

use std::time::Duration;

use cairn_wire::metadata as wire;
use cairn_world::Fitness;

use crate::tuning;

/// What a gateway can do for clients, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ability {
    Nothing,
    /// The metadata does not answer, although a majority of the voters does. Requests wait for the next leader.
    AwaitsLeader,
    ReadsSome,
    ReadsAll,
    Full,
}

impl Ability {
    /// What the heartbeats tell the other gateways.
    pub(super) fn fitness(self) -> Fitness {
        match self {
            Self::Nothing | Self::AwaitsLeader => Fitness::Unable,
            Self::ReadsSome => Fitness::ReadsSome,
            Self::ReadsAll => Fitness::ReadsAll,
            Self::Full => Fitness::Full,
        }
    }

    /// The best ability among the gateways that are still heard. A gateway that has just died must not push out the rest.
    pub(super) fn best_of(processes: &[wire::NodeHealth]) -> Self {
        let is_heard = |process: &&wire::NodeHealth| {
            Duration::from_millis(process.silent_ms) <= tuning::READY_OTHERS_HEARD
        };
        let heard = processes.iter().filter(is_heard);
        let of = |health: &wire::Health| match health.fitness() {
            wire::Fitness::Unknown | wire::Fitness::Unable | wire::Fitness::Stopped => {
                Self::Nothing
            }
            wire::Fitness::ReadsSome => Self::ReadsSome,
            wire::Fitness::ReadsAll => Self::ReadsAll,
            wire::Fitness::Full => Self::Full,
        };
        let abilities = heard.filter_map(|process| process.health.as_ref()).map(of);
        abilities.max().unwrap_or(Self::Nothing)
    }
}

/// What the earlier checks of a gateway have found. Times are those of the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct Readiness {
    /// The last check at which it could read.
    served_at: Option<Duration>,
    /// The first of the checks in a row at which it could not do everything.
    impaired_since: Option<Duration>,
}

impl Readiness {
    /// Takes the result of a check and the ability of the best gateway, and returns whether this gateway is ready.
    pub(super) fn decide(&mut self, own: Ability, best: Ability, now: Duration) -> bool {
        self.impaired_since = (own < Ability::Full).then(|| self.impaired_since.unwrap_or(now));
        if own >= Ability::ReadsSome {
            self.served_at = Some(now);
        }
        let is_within = |moment: Option<Duration>, span: Duration| {
            moment.is_some_and(|moment| now.saturating_sub(moment) < span)
        };
        // The others need some time to notice a fault that affects all gateways.
        let is_needed = best <= own || is_within(self.impaired_since, tuning::READY_YIELDS_AFTER);
        match own {
            Ability::Nothing => false,
            Ability::AwaitsLeader => {
                is_needed && is_within(self.served_at, tuning::READY_THROUGH_ELECTION)
            }
            Ability::ReadsSome | Ability::ReadsAll => is_needed,
            Ability::Full => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Ability::{AwaitsLeader, Full, Nothing, ReadsAll, ReadsSome};
    use super::*;

    /// Whether a gateway that was healthy is ready when its ability has been `own` for `time`.
    fn is_ready(own: Ability, best: Ability, time: Duration) -> bool {
        let mut readiness = Readiness::default();
        assert!(readiness.decide(Full, Full, Duration::ZERO));
        readiness.decide(own, best, Duration::ZERO);
        readiness.decide(own, best, time)
    }

    #[test]
    fn exactly_the_best_gateways_stay_if_they_can_serve() {
        let all = [Nothing, AwaitsLeader, ReadsSome, ReadsAll, Full];
        for own in all {
            for other in all {
                let stays = is_ready(own, other, Duration::from_secs(60));
                assert_eq!(stays, own >= ReadsSome && own >= other, "{own:?} {other:?}");
            }
        }
    }

    #[test]
    fn a_short_impairment_is_no_reason_to_leave() {
        assert!(is_ready(ReadsSome, Full, tuning::READY_YIELDS_AFTER / 2));
        assert!(is_ready(AwaitsLeader, Full, Duration::ZERO));
        assert!(!is_ready(Nothing, Full, Duration::ZERO));
    }

    #[test]
    fn an_election_does_not_empty_the_load_balancer() {
        let election = Duration::from_secs(7);
        assert!(is_ready(AwaitsLeader, Nothing, election));
        assert!(
            !is_ready(AwaitsLeader, Full, election),
            "others have a leader"
        );
        let has_just_started = Readiness::default().decide(AwaitsLeader, Nothing, election);
        assert!(!has_just_started);
    }

    #[test]
    fn a_gateway_that_is_no_longer_heard_does_not_count() {
        let process = |silent_ms, fitness: wire::Fitness| wire::NodeHealth {
            node: 1,
            silent_ms,
            health: Some(wire::Health {
                fitness: fitness.into(),
                ..Default::default()
            }),
        };
        let processes = [
            process(5_000, wire::Fitness::Full),
            process(0, wire::Fitness::Stopped),
            process(400, wire::Fitness::ReadsAll),
        ];
        assert_eq!(Ability::best_of(&processes), ReadsAll);
        assert_eq!(Ability::best_of(&[]), Nothing);
    }
}
