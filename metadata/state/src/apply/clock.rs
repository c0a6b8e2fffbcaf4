//! State-machine time: the highest time stamp of all applied entries.
//!
//! ```text
//!   stamp of an entry ──> behind or equal?    the time stays, the next entry of the same millisecond
//!                    ├──> ahead               the time follows
//!                    ├──> more than an hour   it follows, and nothing is deleted because of its age  ─┐
//!                    └──> more than 400 days  it stays, from feature level 8 on                      ─┴─> AcceptClock
//! ```
//!
//! From feature level 8 on, row versions contain the time and a counter of the entries in one millisecond. If the counter
//! is used up, the time moves on by a millisecond.

use cairn_model::planted::{Bug, planted};
use cairn_model::{TimedVersion, limits};
use cairn_wire::metadata::{AcceptClock, ChangeEvent, ChangeRecord, Refusal, Reply};

use super::{Context, Stop, Transaction, changes, refuse};

/// The number of entries in one millisecond that can assign row versions.
const ENTRIES_MAX: u32 = u8::MAX as u32 + 1;

/// Moves state-machine time forward to the stamp of an entry. The time never goes back, and a stamp of 0 changes nothing.
///
/// A jump by more than `CLOCK_JUMP_MAX_MS` may be a fault of the leader's clock. Until an operator accepts it, nothing is
/// deleted because of its age.
pub(super) fn advance(txn: &mut Transaction<'_>, stamp_ms: u64, has_stamps: bool) {
    let counters = txn.counters();
    let jump = match counters.time_ms {
        0 => 0,
        time_ms => stamp_ms.saturating_sub(time_ms),
    };
    let is_followed = !has_stamps
        || (jump <= limits::CLOCK_FOLLOWED_MAX_MS && stamp_ms <= TimedVersion::TIME_MAX);
    let mut time_ms = if !is_followed {
        counters.time_ms
    } else if planted(Bug::ClockFalls) && stamp_ms != 0 {
        stamp_ms
    } else {
        counters.time_ms.max(stamp_ms)
    };
    let is_full = time_ms == counters.time_ms && counters.entries >= ENTRIES_MAX;
    if has_stamps && is_full && !planted(Bug::ClockCounterOverflows) {
        time_ms += 1;
    }
    let jumped = jump > limits::CLOCK_JUMP_MAX_MS;
    txn.set_time(time_ms, counters.clock_suspended || jumped);
}

/// Refuses a command that deletes something because of its age, while expiry is suspended.
pub(super) fn require_expiry(txn: &Transaction<'_>, context: &Context) -> Result<(), Stop> {
    let counters = txn.counters();
    let is_suspended = match &context.cluster {
        Some(cluster) => cluster.suspends_expiry(&counters),
        None => counters.clock_suspended,
    };
    if is_suspended {
        return refuse(Refusal::ClockSuspended);
    }
    Ok(())
}

/// An operator has accepted a forward jump of the clock. State-machine time follows it, however far it is.
pub(super) fn accept(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: &AcceptClock,
) -> Result<Reply, Stop> {
    if !context.has_stamps() {
        txn.counters_mut().clock_suspended = false;
        return Ok(Reply::default());
    }
    let stamp_ms = context.stamp_ms.min(TimedVersion::TIME_MAX);
    let time_ms = txn.counters().time_ms.max(stamp_ms);
    txn.set_time(time_ms, false);
    let record = ChangeRecord {
        event: ChangeEvent::ClockAccepted.into(),
        ..ChangeRecord::default()
    };
    changes::log(txn, context, record, command.origin.as_ref())?;
    Ok(Reply::default())
}
