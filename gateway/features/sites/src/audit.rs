//! Compares the sums of all buckets and of the accounts with those of a peer regularly, and has differences repaired.
//!
//! Sums also differ while changes are on their way. A gap counts only if it is still the same when both sites have all that
//! either of them had when it was first seen.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_api::sites::State;
use cairn_model::limits;
use cairn_model::planted::{Bug, planted};
use cairn_sites::Vector;
use cairn_wire::metadata::{DigestAnswer, ListUsage};
use cairn_world::lock;

use crate::error::ExchangeFault;
use crate::line::{DigestPair, OwnedBucket, PeerLine};
use crate::position::vector;
use crate::{orders, repair, tuning};

/// The name under which sites ask each other for the sum of all accounts.
const ACCOUNTS: OwnedBucket = OwnedBucket {
    name: String::new(),
    owner: String::new(),
};

/// The difference of two digests. Versions that reach both sites leave it as it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Gap {
    versions: u128,
    settings: u128,
}

impl DigestPair {
    fn gap(&self) -> Option<Gap> {
        let is_summing = |digest: &DigestAnswer| digest.exists && digest.versions.is_empty();
        if is_summing(&self.here) || is_summing(&self.there) {
            return None;
        }
        let sum = |bytes: &[u8]| bytes.try_into().map_or(0, u128::from_be_bytes);
        let gap = Gap {
            versions: sum(&self.here.versions).wrapping_sub(sum(&self.there.versions)),
            settings: sum(&self.here.settings).wrapping_sub(sum(&self.there.settings)),
        };
        (gap != Gap::default()).then_some(gap)
    }
}

/// A bucket whose sums were not equal.
#[derive(Clone, Debug)]
struct Suspect {
    gap: Gap,
    /// What either site had when the gap was first seen.
    seen: Vector,
    is_certain: bool,
}

fn judge(before: Option<&Suspect>, digests: &DigestPair) -> Option<Suspect> {
    let gap = digests.gap()?;
    let here = vector(&digests.here.vector);
    let there = vector(&digests.there.vector);
    if let Some(before) = before
        && before.gap == gap
    {
        let mut suspect = before.clone();
        suspect.is_certain |= here.meet(&there).covers_all(&before.seen);
        return Some(suspect);
    }
    let mut seen = here;
    seen.join(&there);
    // Changes on their way must not end the alert of a bucket that differs.
    let is_certain = before.is_some_and(|before| before.is_certain);
    Some(Suspect {
        gap,
        seen,
        is_certain,
    })
}

#[derive(Default)]
struct Auditor {
    suspects: BTreeMap<OwnedBucket, Suspect>,
    next_look: Duration,
    next_repair: Duration,
    repair_pause: Duration,
}

/// Compares and repairs for as long as the future is polled.
pub(crate) async fn run(line: Arc<PeerLine>) {
    let clock = &line.service().clock;
    let status = line.service().tasks.task("site-comparison");
    let mut auditor = Auditor {
        next_look: clock.monotonic() + tuning::AUDIT_SOON,
        ..Auditor::default()
    };
    loop {
        clock.sleep(tuning::RENEW).await;
        let compared = auditor.step(&line).await;
        status.end_with(&compared);
        if let Err(error) = compared {
            tracing::debug!(%error, "the sites cannot be compared now");
        }
    }
}

impl Auditor {
    async fn step(&mut self, line: &Arc<PeerLine>) -> Result<(), ExchangeFault> {
        let exchange = &line.all.exchange;
        let clock = &exchange.service.clock;
        let state = lock(&line.state).clone();
        if state.problem.is_some() || planted(Bug::ExchangePutBackUnnoticed) {
            return Ok(());
        }
        let own = orders::read(&exchange.service, line.peer.member).await?;
        let asked = lock(&line.asked).clone();
        let mut due = Vec::new();
        if own.id > state.repaired_own {
            due.push(&own);
        }
        if asked.id > state.repaired_asked {
            due.push(&asked);
        }
        let has_work = !due.is_empty() || clock.monotonic() >= self.next_look;
        if !has_work || exchange.state().await? != State::Ready {
            return Ok(());
        }
        if !due.is_empty() {
            repair::read_again(line, &due).await;
            self.suspects.clear();
            self.repair_pause =
                (2 * self.repair_pause).clamp(tuning::REPAIR_PAUSE, tuning::REPAIR_PAUSE_MAX);
            self.next_repair = clock.monotonic() + self.repair_pause;
            self.next_look = clock.monotonic();
            let mut state = lock(&line.state);
            state.repaired_own = state.repaired_own.max(own.id);
            state.repaired_asked = state.repaired_asked.max(asked.id);
            return Ok(());
        }
        if self.look(line).await? > 0 && clock.monotonic() >= self.next_repair {
            orders::give(&exchange.service, line.peer.member, None).await?;
        }
        Ok(())
    }

    /// Compares the accounts and all buckets of this site, and returns how many certainly differ. The peer finds those that only it has.
    async fn look(&mut self, line: &PeerLine) -> Result<u64, ExchangeFault> {
        let service = line.service();
        let mut suspects = BTreeMap::new();
        let mut query = ListUsage {
            limit: limits::LIST_KEYS_MAX,
            ..ListUsage::default()
        };
        loop {
            let page = service.path.metadata.usages(query.clone()).await?;
            for usage in page.usages {
                query.after.clone_from(&usage.name);
                let bucket = OwnedBucket {
                    name: usage.name,
                    owner: usage.account,
                };
                let digests = line.digests(&bucket).await?;
                if let Some(suspect) = judge(self.suspects.get(&bucket), &digests) {
                    suspects.insert(bucket, suspect);
                }
            }
            if !page.truncated {
                break;
            }
        }
        // Sites with very many users have no such sum.
        let digests = line.digests(&ACCOUNTS).await?;
        if digests.here.exists
            && digests.there.exists
            && let Some(suspect) = judge(self.suspects.get(&ACCOUNTS), &digests)
        {
            suspects.insert(ACCOUNTS, suspect);
        }
        let is_first_sight = self.suspects.is_empty() && !suspects.is_empty();
        self.suspects = suspects;
        if is_first_sight {
            self.next_look = service.clock.monotonic() + tuning::AUDIT_SOON;
            return Ok(0);
        }
        self.next_look = service.clock.monotonic() + tuning::AUDIT_EVERY;
        let certain = self.suspects.values().filter(|one| one.is_certain).count() as u64;
        let accounts_differ = self
            .suspects
            .get(&ACCOUNTS)
            .is_some_and(|one| one.is_certain);
        lock(&line.state).accounts_differ = accounts_differ;
        let buckets = certain - u64::from(accounts_differ);
        if certain == 0 {
            self.repair_pause = Duration::ZERO;
        }
        let before = std::mem::replace(&mut lock(&line.state).different_buckets, buckets);
        if buckets > before {
            tracing::warn!(
                site = line.peer.name,
                buckets,
                "buckets differ from those of another site"
            );
        }
        Ok(certain)
    }
}

#[cfg(test)]
mod tests {
    use cairn_sites::Stamp;

    use super::*;

    fn digest(sum: u128, time_ms: u64) -> DigestAnswer {
        DigestAnswer {
            exists: true,
            versions: sum.to_be_bytes().to_vec().into(),
            vector: Vector::from_iter([Stamp::last_of(time_ms)])
                .to_bytes()
                .into(),
            ..DigestAnswer::default()
        }
    }

    #[test]
    fn a_gap_is_certain_only_if_it_outlasts_the_changes_that_were_on_their_way() {
        let first = judge(
            None,
            &DigestPair {
                here: digest(7, 20),
                there: digest(4, 10),
            },
        );
        let next = |here, there| {
            judge(first.as_ref(), &DigestPair { here, there }).map(|one| one.is_certain)
        };
        assert_eq!(next(digest(7, 20), digest(7, 20)), None);
        assert_eq!(next(digest(7, 20), digest(4, 19)), Some(false));
        assert_eq!(next(digest(9, 30), digest(7, 20)), Some(false));
        assert_eq!(next(digest(9, 30), digest(6, 25)), Some(true));
    }
}
