//! Backups beside the prune of another copy of the store.

use std::time::Duration;

use cairn_world::Clock as _;

use super::*;
use crate::lease::DeletionLease;

fn context_with(rig: &Rig, clock: &SimClock) -> Arc<Context> {
    let connection = Connection {
        clock: Arc::new(clock.clone()),
        ..rig.connection.clone()
    };
    let lease_wait = Tuning::DEFAULT.lease_wait;
    Context::new(
        &connection,
        rig.memory.clone(),
        Tuning {
            lease_wait,
            ..SMALL
        },
    )
}

/// Returns how long a backup waits before it relies on any file.
async fn delay_of_a_backup(rig: &Rig, clock: &SimClock) -> Duration {
    let archive = Archive::open_in(&context_with(rig, clock)).await.unwrap();
    let began = clock.monotonic();
    let mut begin = std::pin::pin!(archive.begin(PLAN));
    loop {
        let idle = async {
            for _ in 0..50 {
                tokio::task::yield_now().await;
            }
        };
        tokio::select! {
            biased;
            writer = &mut begin => break drop(writer.unwrap()),
            () = idle => clock.advance(Duration::from_secs(10)),
        }
    }
    clock.monotonic().saturating_sub(began)
}

#[tokio::test]
async fn a_backup_outwaits_a_prune_that_stalls_at_any_deletion() {
    let (before, clock) = (Rig::new().await, SimClock::new());
    Store::of(0..8).back_up(&before.archive).await.unwrap();
    Store::of(8..10).back_up(&before.archive).await.unwrap();
    let mut stalls = 0;
    for changes in 0.. {
        let rig = before.copy().await;
        rig.crash_after(changes);
        drop(rig.prune(1).await);
        if !rig.restart() {
            assert_eq!(delay_of_a_backup(&rig, &clock).await, Duration::ZERO);
            break;
        }
        if rig.names("backups/") != before.names("backups/") {
            stalls += 1;
            assert_eq!(delay_of_a_backup(&rig, &clock).await.as_secs(), 90);
            assert_eq!(delay_of_a_backup(&rig, &clock).await, Duration::ZERO);
        }
    }
    assert!(stalls > 5);
}

#[tokio::test]
async fn a_lease_that_was_outwaited_deletes_nothing() {
    let (rig, clock) = (Rig::new().await, SimClock::new());
    let store = Store::of(0..3);
    let made = store.back_up(&rig.archive).await.unwrap();
    let context = context_with(&rig, &clock);
    let lease = DeletionLease::take(&context).await.unwrap();
    delay_of_a_backup(&rig, &clock).await;
    let removed = lease.remove_all(&context, rig.names("packs/")).await;
    assert_eq!(kind(removed), Some(ErrorKind::Unavailable));
    store.assert_is_in(&rig.archive, made.id).await;
}

#[tokio::test]
async fn a_prune_that_may_not_delete_delays_no_backup() {
    let rig = Rig::new().await;
    for seeds in [0..3, 3..6] {
        Store::of(seeds).back_up(&rig.archive).await.unwrap();
    }
    rig.memory.state().denies_removal = true;
    assert_eq!(rig.prune(1).await.unwrap().retained.len(), 1);
    assert_eq!(
        delay_of_a_backup(&rig, &SimClock::new()).await,
        Duration::ZERO
    );
}
