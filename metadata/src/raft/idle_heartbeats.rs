//! Sends the heartbeats of an idle leader less often, and at the moments of the pings, so that both share their wake-ups.
//!
//! Failover does not get slower, because a follower counts its timeout from the last heartbeat. While a member runs an older
//! release, the feature level waits, and the leader is never idle.

use super::host::WeakHost;

/// Runs for as long as the host does.
pub(super) async fn run(host: WeakHost) {
    let mut was_idle = false;
    while let Some(host) = host.get().filter(|host| !host.is_stopped()) {
        let (raft, clock) = (&host.inner.raft, &host.inner.clock);
        let is_idle = clock.is_idle();
        if is_idle != std::mem::replace(&mut was_idle, is_idle) {
            raft.runtime_config().heartbeat(!is_idle);
        }
        let interval = host.inner.settings.idle_heartbeat();
        let pause = if host.is_leader() && host.membership().membership().nodes().count() > 1 {
            if is_idle {
                // If openraft has stopped, the next round finds out.
                let _ = raft.trigger().heartbeat().await;
            }
            clock.tick(interval)
        } else {
            // A new leader and a new member both cause an entry.
            clock.next_round(interval)
        };
        drop(host);
        pause.await;
    }
}
