use cairn_fakes::{FakeMetadata, Fault, HANG_LIMIT, HandClock};
use cairn_model::Coding;
use cairn_world::real::OsEntropy;

use super::*;

struct World {
    fake: Arc<FakeMetadata>,
    clock: Arc<HandClock>,
    sessions: Arc<Sessions>,
}

fn world() -> World {
    let fake = Arc::new(FakeMetadata::new(Coding::new(1, 0).unwrap(), 1));
    let clock = Arc::new(HandClock::new());
    let metadata = Metadata::new(fake.clone(), clock.clone());
    let sessions = Sessions::new(metadata, clock.clone(), &OsEntropy, "test".to_owned());
    let sessions = Arc::new(sessions);
    let keeper = Arc::clone(&sessions);
    let tasks = TaskBoard::new(clock.clone());
    tokio::spawn(async move { keeper.keep(&tasks).await });
    World {
        fake,
        clock,
        sessions,
    }
}

async fn settle() {
    for _ in 0..50 {
        tokio::task::yield_now().await;
    }
}

fn create(name: &str) -> Command {
    Command::CreateBucket(wire::CreateBucket {
        name: name.to_owned(),
        owner: "root".to_owned(),
        ..wire::CreateBucket::default()
    })
}

const MINUTE: Duration = Duration::from_secs(limits::SESSION_SECS);

#[tokio::test]
async fn one_session_serves_a_minute_and_its_numbers_are_unique() {
    let world = world();
    let (one, two) = (
        world.sessions.enter().await.unwrap(),
        world.sessions.enter().await.unwrap(),
    );
    assert_eq!(one.id(), two.id());
    let stamps = [one.stamp(1), two.stamp(1), one.stamp(1)];
    assert_eq!(stamps.map(|stamp| stamp.counter), [1, 2, 3]);
    one.propose(create("one")).await.unwrap();
    two.propose(create("two")).await.unwrap();
    assert_eq!(world.fake.open_sessions(), [one.id()]);
}

#[tokio::test]
async fn only_the_degraded_upload_keeps_its_mark() {
    let world = world();
    let download = world.sessions.enter().await.unwrap();
    let job = Lease::new(world.sessions.enter().await.unwrap());
    let uploads = [world.sessions.enter().await.unwrap(), job.session()];
    for upload in &uploads {
        let chunk_writer = upload.clone();
        chunk_writer.mark_degraded().await;
    }
    let is_mark = |command: &&Command| matches!(command, Command::MarkSessionDegraded(_));
    assert_eq!(world.fake.log().iter().filter(is_mark).count(), 1);
    assert!(!download.session.degraded.initialized());
    settle().await;
    world.clock.advance(tuning::MARKER_SESSION);
    for upload in uploads {
        settle().await;
        assert_eq!(world.fake.open_sessions().len(), 2);
        drop(upload);
    }
    settle().await;
    assert_eq!(world.fake.open_sessions(), [download.id()]);
}

/// A restore ends every session and begins a new generation. A gateway that was running before it recovers.
#[tokio::test]
async fn a_gateway_of_an_older_generation_is_refused_once_and_begins_a_new_session() {
    let world = world();
    let old = world.sessions.enter().await.unwrap();
    let bump = Command::BumpGeneration(wire::BumpGeneration {
        site: 2,
        ..Default::default()
    });
    old.propose(bump).await.unwrap();
    assert_eq!(
        old.propose(create("one")).await,
        Err(CommitError::RetryUpload)
    );
    let new = world.sessions.enter().await.unwrap();
    assert_ne!(new.id(), old.id());
    let generations = [&old, &new].map(|session| session.stamp(1).generation);
    assert_eq!(generations, [1, 2]);
    new.propose(create("one")).await.unwrap();
}

#[tokio::test]
async fn a_session_ends_only_after_its_last_guard() {
    let world = world();
    let slow = world.sessions.enter().await.unwrap();
    world.clock.advance(MINUTE);
    settle().await;
    let next = world.sessions.enter().await.unwrap();
    assert!(next.id() > slow.id());
    let copy = slow.clone();
    drop(slow);
    settle().await;
    assert_eq!(
        world.fake.open_sessions(),
        [copy.id(), next.id()],
        "one guard remains"
    );
    let ended = copy.id();
    drop(copy);
    settle().await;
    assert_eq!(world.fake.open_sessions(), [next.id()]);
    assert!(ended < next.id());
}

#[tokio::test]
async fn a_session_with_one_long_upload_is_kept_alive() {
    let world = world();
    let slow = world.sessions.enter().await.unwrap();
    for _ in 0..6 {
        settle().await;
        world.clock.advance(tuning::KEEP_ALIVE);
    }
    settle().await;
    let calls = world.fake.kept_alive();
    let times = calls
        .iter()
        .filter(|call| call.contains(&slow.id()))
        .count();
    assert!(times >= 5, "{calls:?}");
}

/// Every request drops a guard of the current session, which must not wake the task that maintains the sessions.
#[tokio::test]
async fn only_time_wakes_the_maintenance_task_while_no_session_is_retired() {
    let world = world();
    for _ in 0..20 {
        drop(world.sessions.enter().await.unwrap());
        settle().await;
    }
    let keep_alives = |world: &World| world.fake.kept_alive().len();
    assert_eq!(keep_alives(&world), 0);
    world.clock.advance(tuning::KEEP_ALIVE);
    settle().await;
    assert_eq!(keep_alives(&world), 1);
}

#[tokio::test]
async fn an_idle_gateway_holds_no_session() {
    let world = world();
    settle().await;
    drop(world.sessions.enter().await.unwrap());
    world.clock.advance(MINUTE * 2);
    settle().await;
    assert!(world.fake.open_sessions().is_empty());
}

#[tokio::test]
async fn an_unknown_outcome_is_resolved_under_the_same_number() {
    let world = world();
    let entered = world.sessions.enter().await.unwrap();
    for fault in [
        Fault::Unavailable,
        Fault::DoneButUnknown,
        Fault::Hangs,
        Fault::LostAndUnknown,
    ] {
        world.fake.fault(fault);
    }
    let clock = Arc::clone(&world.clock);
    tokio::spawn(async move {
        loop {
            clock.advance(Duration::from_millis(10));
            tokio::task::yield_now().await;
        }
    });
    entered.propose(create("once")).await.unwrap();
    let created = world
        .fake
        .log()
        .iter()
        .filter(|command| **command == create("once"))
        .count();
    assert_eq!(created, 1, "the command is applied once");
}

#[tokio::test]
async fn an_unresolved_outcome_is_returned_as_unknown_and_keeps_the_session_open() {
    let world = world();
    let entered = world.sessions.enter().await.unwrap();
    for _ in 0..tuning::RESOLVE_PATIENCE + 2 {
        world.fake.fault(Fault::LostAndUnknown);
    }
    let proposal = entered.clone();
    let outcome = tokio::spawn(async move { proposal.propose(create("later")).await });
    for _ in 1..tuning::RESOLVE_PATIENCE {
        settle().await;
        world.clock.advance(tuning::METADATA_PAUSE_MAX);
    }
    settle().await;
    assert_eq!(outcome.await.unwrap().unwrap_err(), CommitError::Unknown);
    let id = entered.id();
    drop(entered);
    world.sessions.retire_stale(&mut world.sessions.held());
    // The session was replaced because of its age, but it must not end while the outcome is being resolved.
    let passed = tuning::METADATA_PAUSE_MAX * (tuning::RESOLVE_PATIENCE - 1);
    world.clock.advance(MINUTE - passed);
    assert_eq!(world.fake.open_sessions(), [id]);
    for _ in 0..4 {
        settle().await;
        world.clock.advance(tuning::METADATA_PAUSE_MAX);
    }
    settle().await;
    assert!(
        world.fake.log().contains(&create("later")),
        "the outcome is resolved after the answer"
    );
    world.clock.advance(MINUTE);
    settle().await;
    assert!(
        world.fake.open_sessions().is_empty(),
        "the session ends once the outcome is known"
    );
}

#[tokio::test]
async fn a_waiter_that_goes_away_neither_cancels_its_command_nor_frees_its_session() {
    let world = world();
    let entered = world.sessions.enter().await.unwrap();
    world.fake.fault(Fault::LostAndUnknown);
    {
        let proposal = entered.propose(create("gone"));
        tokio::pin!(proposal);
        tokio::select! {
            biased;
            _ = &mut proposal => panic!("the first send is lost"),
            () = settle() => {}
        }
    }
    let id = entered.id();
    drop(entered);
    let closing = tokio::spawn({
        let sessions = Arc::clone(&world.sessions);
        async move { sessions.close().await }
    });
    settle().await;
    assert_eq!(
        world.fake.open_sessions(),
        [id],
        "the outcome is not known yet"
    );
    world.clock.advance(tuning::METADATA_PAUSE_MAX);
    closing.await.unwrap();
    assert!(world.fake.log().contains(&create("gone")));
    assert!(world.fake.open_sessions().is_empty());
}

#[tokio::test]
async fn an_ended_session_is_never_retried_elsewhere() {
    let world = world();
    let entered = world.sessions.enter().await.unwrap();
    for refused in [Refusal::SessionEnded, Refusal::RetryUpload] {
        world.fake.fault(Fault::Refuse(refused));
        let proposal = entered.propose(create("no"));
        let outcome = tokio::time::timeout(HANG_LIMIT, proposal).await;
        let error = outcome
            .expect("the error is returned at once, without a retry")
            .unwrap_err();
        assert_eq!(error, CommitError::RetryUpload);
    }
    assert_eq!(
        world.fake.log().len(),
        1,
        "nothing but the session was committed"
    );
}

#[tokio::test]
async fn closed_sessions_cannot_be_entered() {
    let world = world();
    drop(world.sessions.enter().await.unwrap());
    world.sessions.close().await;
    assert!(world.fake.open_sessions().is_empty());
    assert!(world.sessions.enter().await.is_err());
    settle().await;
    assert!(world.fake.open_sessions().is_empty());
}

#[tokio::test]
async fn without_metadata_no_session_is_entered() {
    let world = world();
    world.fake.set_down(true);
    let clock = Arc::clone(&world.clock);
    tokio::spawn(async move {
        loop {
            clock.advance(Duration::from_millis(100));
            tokio::task::yield_now().await;
        }
    });
    let error = world.sessions.enter().await.unwrap_err();
    assert!(matches!(error, CommitError::Unavailable(_)));
}

#[tokio::test]
async fn resources_are_counted_in_their_session() {
    let world = world();
    let mut slow = world.sessions.enter().await.unwrap();
    let mut other = world.sessions.enter().await.unwrap();
    slow.hold(700);
    slow.hold(300);
    other.hold(5);
    drop(slow.clone());
    let occupied = world.sessions.occupied();
    assert_eq!((occupied.sessions, occupied.bytes), (1, 1_005));
    world.clock.advance(2 * MINUTE);
    let mut reader = world.sessions.enter().await.unwrap();
    reader.hold(40);
    let occupied = world.sessions.occupied();
    let expected = Occupied {
        sessions: 2,
        bytes: 1_045,
        oldest: 2 * MINUTE,
        oldest_bytes: 1_005,
    };
    assert_eq!(occupied, expected);
    slow.carry(None).await.unwrap();
    assert_eq!(slow.id(), reader.id());
    let occupied = world.sessions.occupied();
    assert_eq!((occupied.bytes, occupied.oldest_bytes), (1_045, 5));
    other.renew(Needs::default()).await.unwrap();
    settle().await;
    let occupied = world.sessions.occupied();
    assert_eq!((occupied.sessions, occupied.oldest_bytes), (1, 1_045));
    drop((slow, other, reader));
    assert_eq!(world.sessions.occupied().bytes, 0);
}

#[tokio::test]
async fn work_on_a_job_stays_in_the_session_that_holds_it() {
    let world = world();
    let held = world.sessions.enter().await.unwrap();
    let (first, lease) = (held.id(), Lease::new(held));
    world.clock.advance(MINUTE);
    let entered = lease
        .follow(async { world.sessions.enter().await.unwrap().id() })
        .await;
    assert_eq!(entered, first);
    let newer = lease
        .follow(async { world.sessions.enter_newest().await.unwrap() })
        .await;
    assert_ne!(newer.id(), first);
    let second = newer.id();
    lease.moved_to(newer);
    let entered = lease.follow(async { world.sessions.enter().await.unwrap().id() });
    assert_eq!(entered.await, second);
    settle().await;
    assert_eq!(world.fake.open_sessions(), [second]);
}

#[tokio::test]
async fn a_job_waits_for_a_command_that_is_still_repeated() {
    let world = world();
    let lease = Lease::new(world.sessions.enter().await.unwrap());
    lease.settled().await;
    world.fake.fault(Fault::LostAndUnknown);
    let step = lease.follow(async {
        let session = world.sessions.enter().await.unwrap();
        session.propose(create("late")).await
    });
    tokio::select! {
        biased;
        _ = step => panic!("the first send is lost"),
        () = settle() => {}
    }
    let waiting = Arc::clone(&lease);
    let settled = tokio::spawn(async move { waiting.settled().await });
    settle().await;
    assert!(!settled.is_finished(), "the command can still take effect");
    world.clock.advance(tuning::METADATA_PAUSE_MAX);
    settled.await.unwrap();
    assert!(world.fake.log().contains(&create("late")));
}

#[tokio::test]
async fn a_session_from_before_a_rebuild_takes_no_more_chunks() {
    let world = world();
    let old = world.sessions.enter().await.unwrap().id();
    world.sessions.retire_up_to(old);
    let new = world.sessions.enter().await.unwrap().id();
    assert!(new > old);
    world.sessions.retire_up_to(old);
    assert_eq!(world.sessions.enter().await.unwrap().id(), new);
}
