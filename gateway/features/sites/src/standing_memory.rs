//! What a gateway remembers between two looks at the [standing](crate::standing) of its site.

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_wire::metadata::SiteProgress;

use crate::absence::{Comeback, Moment, STANDSTILL_MS};
use crate::line_state::LineState;
use crate::members;

/// How long an unknown site must have called. A sponsor calls a joining cluster a moment before that is a site.
const CALLS_AT_LEAST: Duration = Duration::from_secs(10);

/// How long its last call counts.
const CALL_VALID: Duration = Duration::from_secs(60);

const CALLED_AS_OTHER: &str = "a site keeps calling this address and expects another store here, so nothing is replicated. Check that the disks are mounted. If the old store is lost, remove it at that site with `cairn site remove`, and run `cairn site join` here with a new token";

/// What a gateway remembers about its site. Times are those of the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct StandingMemory {
    /// The first and the last successful look.
    pub(crate) looks: Option<(Duration, Moment)>,
    /// Whether a task looks regularly, so that a long pause means a standstill.
    pub(crate) is_watched: bool,
    pub(crate) comeback: Option<Comeback>,
    pub(crate) ready_since: Option<Duration>,
    /// The last health check at which the gateway could not serve.
    pub(crate) unable_at: Option<Duration>,
    caller: Option<UnknownCaller>,
}

/// A site that pulls from this cluster, which does not know it. Anybody can pretend that, so it only causes a warning.
#[derive(Clone, Copy, Debug)]
struct UnknownCaller {
    /// `None` if the caller has refused the key of this store.
    member: Option<u32>,
    first: Duration,
    last: Duration,
}

impl StandingMemory {
    pub(crate) fn begin_comeback(
        &mut self,
        now: Moment,
        lines: &BTreeMap<u32, LineState>,
        progress: &SiteProgress,
    ) {
        let was_down = match self.looks {
            None => true,
            // The site has gone on without this gateway if another one has stored the lines.
            Some((_, last)) if self.is_watched && now.follows_standstill(last) => {
                lines.values().any(|line| {
                    line.resumed_ms > last.wall_ms || line.stored_ms + STANDSTILL_MS < now.wall_ms
                })
            }
            Some(_) => false,
        };
        if was_down {
            self.comeback = Some(Comeback::new(now, lines, &progress.merging));
            self.ready_since = None;
        }
    }

    pub(crate) fn note_caller(&mut self, member: Option<u32>, now: Duration) {
        let recent = self.caller.filter(|caller| now < caller.last + CALL_VALID);
        self.caller = Some(UnknownCaller {
            member,
            first: recent.map_or(now, |caller| caller.first),
            last: now,
        });
    }

    pub(crate) fn caller_warning(&self, now: Duration) -> Option<String> {
        let caller = self.caller?;
        (caller.last >= caller.first + CALLS_AT_LEAST && now < caller.last + CALL_VALID).then(|| {
            let Some(member) = caller.member else {
                return CALLED_AS_OTHER.to_owned();
            };
            format!(
                "the site with the ID {} keeps calling this store as its peer, but this store does not know it, so nothing is replicated. This store may have been restored from an older backup. Remove it at that site with `cairn site remove`, and run `cairn site join` here with a new token",
                members::id(member)
            )
        })
    }
}
