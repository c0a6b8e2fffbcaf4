//! Tells health checks and operators whether a site should get clients, and whether it is cut off from the others.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_api::sites::State;
use cairn_boxed::boxed;
use cairn_objects::S3Error;
use cairn_wire::metadata::{self as wire, Fitness, SiteProgress};
use cairn_world::lock;

use crate::absence::{Moment, Obstacle};
use crate::line_state::LineState;
use crate::{Exchange, tuning};

/// How often a site looks at its lines just after its return, so that a restart does not cost seconds.
const LOOK_SOON: Duration = Duration::from_millis(250);
/// The time limit for the heartbeats of the other gateways, and their greatest age.
const STATUS_PATIENCE: Duration = Duration::from_millis(500);
const HEARD_MS: u64 = 2_000;
/// How long a failed health check counts for the peers.
const UNABLE_FOR: Duration = Duration::from_secs(15);

const CATCHES_UP: &str = "this site was down, and may lack changes of the other sites";
const MERGES: &str = "this site is finishing a merge that was interrupted";
const JOINS_AGAIN: &str = "this store is joining its sites again, and has not caught up with them";
const NO_NETWORK: &str = "this site has other sites, but no server or gateway of it runs with --sites or --site-listen, so nothing is replicated in either direction. Restart it with one of these options";
const REMOVED: &str = "another site has removed this site, so nothing is replicated. Run `cairn site join` with a new token, or `cairn site leave`";

/// The place of a gateway among the sites.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SiteStanding {
    /// The state of its cluster.
    pub state: State,
    /// Why load balancers should use another site, although this one answers requests.
    pub unready: Option<&'static str>,
    /// Why the state or the options of this cluster keep it from replicating, with the remedy.
    pub cut_off: Option<String>,
}

impl Exchange {
    /// Reads the state of the site, and what follows from it for clients and operators.
    ///
    /// # Errors
    /// The metadata cannot be reached.
    #[boxed]
    pub async fn standing(&self) -> Result<SiteStanding, S3Error> {
        let (progress, state) = self.read_state().await?;
        let clock = &self.service.clock;
        let now = Moment {
            monotonic: clock.monotonic(),
            wall_ms: clock.wall(),
        };
        let mut lines = BTreeMap::new();
        for peer in &progress.peers {
            let line = LineState::read(&self.service, peer.member).await?;
            lines.insert(peer.member, line);
        }
        let lacks_network = self.lacks_network(&lines, now).await?;
        // A store that joins with data serves buckets that no peer has. The others get nothing, so they need not wait.
        let is_unreleased = !lines.is_empty() && self.service.path.views.is_unreleased().await?;
        if progress.is_joining || lacks_network || is_unreleased {
            lines.clear();
        }
        let mut unready = self.follow_comeback(now, &lines, &progress).await;
        if state == State::Uniting && progress.is_joining && self.was_member().await? {
            unready = Some(JOINS_AGAIN);
        }
        let mut memory = lock(&self.memory);
        let is_ready = unready.is_none() && !state.is_closed();
        memory.ready_since = is_ready.then(|| memory.ready_since.unwrap_or(now.monotonic));
        let cut_off = match state {
            State::Removed => Some(REMOVED.to_owned()),
            _ if lacks_network => Some(NO_NETWORK.to_owned()),
            _ if progress.peers.is_empty() => memory.caller_warning(now.monotonic),
            _ => None,
        };
        Ok(SiteStanding {
            state,
            unready,
            cut_off,
        })
    }

    /// Returns why the site is not ready after an absence, if it is not.
    async fn follow_comeback(
        &self,
        now: Moment,
        lines: &BTreeMap<u32, LineState>,
        progress: &SiteProgress,
    ) -> Option<&'static str> {
        let (obstacle, is_young) = {
            let mut memory = lock(&self.memory);
            memory.begin_comeback(now, lines, progress);
            let first = memory.looks.map_or(now.monotonic, |(first, _)| first);
            memory.looks = Some((first, now));
            let comeback = memory.comeback.as_mut()?;
            let obstacle = comeback.look(now, lines, &progress.merging);
            let is_young = comeback.is_young(now.monotonic);
            memory.comeback.take_if(|one| one.is_over());
            (obstacle?, is_young)
        };
        if is_young && self.has_serving_gateway().await {
            lock(&self.memory).comeback = None;
            return None;
        }
        Some(match obstacle {
            Obstacle::Peer => CATCHES_UP,
            Obstacle::Merge => MERGES,
        })
    }

    /// Returns whether the site has peers, and no gateway that could talk to them.
    async fn lacks_network(
        &self,
        lines: &BTreeMap<u32, LineState>,
        now: Moment,
    ) -> Result<bool, S3Error> {
        if lines.is_empty() || self.network().is_ok() {
            return Ok(false);
        }
        let view = self.service.path.views.get().await?;
        let valid = Duration::from_millis(tuning::STATE_VALID_MS);
        // In a cluster, the gateway with these options may start later.
        let looks = lock(&self.memory).looks;
        let has_waited = looks.is_some_and(|(first, _)| now.monotonic > first + valid);
        let is_outdated = |line: &LineState| line.stored_ms + tuning::STATE_VALID_MS < now.wall_ms;
        let is_only_server = view.addresses().is_empty();
        Ok(is_only_server || has_waited && lines.values().all(is_outdated))
    }

    /// Returns whether another gateway of this site serves clients. Then only this one was down, and not the site.
    async fn has_serving_gateway(&self) -> bool {
        let query = wire::query::Query::GetStatus(wire::GetStatus {});
        let answer = self
            .service
            .path
            .metadata
            .ask_once(query, STATUS_PATIENCE)
            .await;
        let Some(wire::answer::Answer::Status(status)) = answer else {
            return false;
        };
        let own = self.node.get().copied();
        let others = status.health.iter();
        others
            .filter(|process| process.silent_ms <= HEARD_MS && Some(process.node) != own)
            .filter_map(|process| process.health.as_ref())
            .any(|health| {
                matches!(
                    health.fitness(),
                    Fitness::ReadsSome | Fitness::ReadsAll | Fitness::Full
                )
            })
    }

    async fn was_member(&self) -> Result<bool, S3Error> {
        let mut keys = self.former_keys().await?;
        Ok(self.members().await?.is_some_and(|members| {
            keys.push(members.own.public_key.clone());
            let mut all = members.answer.members.iter();
            all.any(|row| row.removed && keys.contains(&row.public_key))
        }))
    }

    /// Tells the exchange which process it belongs to. A second call has no effect.
    pub fn belong_to(&self, node: u64) {
        self.node.get_or_init(|| node);
    }

    /// Notes whether a health check has found that this gateway can serve reads. Other sites do not wait for it otherwise.
    pub fn note_ability(&self, can_serve: bool) {
        lock(&self.memory).unable_at = (!can_serve).then(|| self.service.clock.monotonic());
    }

    /// Returns for how many milliseconds this gateway has been ready, or 0 if it is not.
    pub(crate) fn ready_for_ms(&self) -> u64 {
        let clock = &self.service.clock;
        let now = Moment {
            monotonic: clock.monotonic(),
            wall_ms: clock.wall(),
        };
        let memory = lock(&self.memory);
        let is_unable = memory
            .unable_at
            .is_some_and(|at| now.monotonic < at + UNABLE_FOR);
        let has_stood_still = memory
            .looks
            .is_none_or(|(_, last)| now.follows_standstill(last));
        let since = memory
            .ready_since
            .filter(|_| !is_unable && !has_stood_still);
        since.map_or(0, |since| {
            let millis = now.monotonic.saturating_sub(since).as_millis();
            u64::try_from(millis).unwrap_or(u64::MAX).max(1)
        })
    }

    /// Notes that a site which this cluster does not know has asked for its changes.
    pub(crate) fn note_unknown_caller(&self, member: Option<u32>) {
        let now = self.service.clock.monotonic();
        lock(&self.memory).note_caller(member, now);
    }

    /// Returns the pause before the state of the lines is stored and read again.
    pub(crate) fn pause_of_looks(&self) -> Duration {
        let now = self.service.clock.monotonic();
        let memory = lock(&self.memory);
        let is_young = memory
            .comeback
            .as_ref()
            .is_some_and(|one| one.is_young(now));
        if is_young || memory.looks.is_none() {
            LOOK_SOON
        } else {
            tuning::RENEW
        }
    }

    /// Notices what other gateways have done or learnt.
    pub(crate) async fn watch_state(&self) {
        let status = self.service.tasks.task("site-state");
        lock(&self.memory).is_watched = true;
        let mut before = SiteStanding::default();
        loop {
            let standing = self.standing().await;
            status.end_with(&standing);
            match standing {
                Ok(standing) => {
                    log_change(&before, &standing);
                    if standing.state != State::Alone {
                        self.is_site.notify_one();
                        // Another gateway may have rotated the master key. The next round tries again.
                        drop(self.current_key().await);
                    }
                    before = standing;
                }
                Err(error) => tracing::debug!(%error, "the state of the site cannot be read now"),
            }
            self.service.clock.next_round(self.pause_of_looks()).await;
        }
    }
}

fn log_change(before: &SiteStanding, now: &SiteStanding) {
    match (&before.cut_off, &now.cut_off) {
        (None, Some(why)) => tracing::warn!("{why}"),
        (Some(_), None) => tracing::info!("this store is no longer cut off from other sites"),
        (None, None) | (Some(_), Some(_)) => {}
    }
    match (before.unready, now.unready) {
        (None, Some(why)) => tracing::info!("not ready: {why}"),
        (Some(_), None) => tracing::info!("this site no longer waits for other sites"),
        (None, None) | (Some(_), Some(_)) => {}
    }
}
