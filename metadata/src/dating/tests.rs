use super::StampDecision::{Done, Propose, Refuse};
use super::*;

const STORE: u64 = 1_795_000_000_000;
const MORNING: u64 = STORE + 10 * HOUR_MS;

fn start(wall_ms: u64, is_synchronised: bool) -> ClockWatch {
    ClockWatch::new(TimeReading {
        wall_ms,
        monotonic: Duration::ZERO,
        is_synchronised,
        store_ms: STORE,
        is_suspended: false,
    })
}

fn change(watch: &mut ClockWatch, change: impl FnOnce(&mut TimeReading)) {
    let mut now = watch.last;
    change(&mut now);
    watch.see(now);
}

/// Dates a write, and moves the store as the state machine does.
fn write(watch: &mut ClockWatch) {
    assert_eq!(watch.decide(TimeNeed::Right), Propose(watch.last.wall_ms));
    change(watch, |now| {
        now.is_suspended |= now.wall_ms > now.store_ms + CLOCK_JUMP_MAX_MS;
        now.store_ms = now.store_ms.max(now.wall_ms);
    });
}

fn is_refused(watch: &mut ClockWatch) -> bool {
    !watch.passes(TimeNeed::Right, watch.last.wall_ms)
        && matches!(watch.decide(TimeNeed::Right), Refuse(why) if why.contains("clock accept"))
}

#[test]
fn a_write_far_from_the_time_of_the_store_is_refused_with_the_remedy() {
    for (days, is_synchronised) in [(31, false), (401, true)] {
        let wall_ms = STORE + days * DAY_MS;
        let mut watch = start(wall_ms, is_synchronised);
        assert!(is_refused(&mut watch));
        assert_eq!(watch.decide(TimeNeed::Wanted), Propose(STORE));
        assert_eq!(watch.decide(TimeNeed::Accepted), Propose(wall_ms));
    }
    write(&mut start(STORE + 30 * DAY_MS, false));
    write(&mut start(STORE + 400 * DAY_MS, true));
}

#[test]
fn a_clock_that_is_ahead_for_a_while_leaves_no_trace() {
    let mut watch = start(STORE, true);
    change(&mut watch, |now| now.wall_ms += 200 * DAY_MS);
    assert!(is_refused(&mut watch));
    change(&mut watch, |now| {
        now.monotonic += Duration::from_millis(2 * HOUR_MS);
        now.wall_ms += 2 * HOUR_MS;
    });
    assert_eq!(
        watch.decide(TimeNeed::Background),
        Propose(STORE + 2 * HOUR_MS)
    );
    change(&mut watch, |now| now.wall_ms -= 200 * DAY_MS);
    assert_eq!(watch.status(), ClockStatus::default());
}

#[test]
fn changes_of_another_site_confirm_a_clock_only_up_to_their_own_time() {
    use cairn_model::RowVersion;
    use cairn_wire::metadata::entry::Command;
    use cairn_wire::metadata::{MergeDelta, SiteDelta, SiteHead};

    let merge = |time_ms| {
        let newest = RowVersion::from(cairn_model::TimedVersion::last_of(time_ms));
        let head = SiteHead {
            vector: newest.to_bytes().to_vec().into(),
            ..SiteHead::default()
        };
        let delta = SiteDelta {
            head: Some(head),
            ..SiteDelta::default()
        };
        cairn_wire::commands::time_need(&Command::MergeDelta(MergeDelta { delta: Some(delta) }))
    };
    let mut watch = start(MORNING, false);
    assert_eq!(watch.decide(merge(STORE - 5)), Propose(STORE));
    assert_eq!(watch.decide(merge(MORNING - 5)), Propose(MORNING - 5));
    assert_eq!(watch.decide(merge(MORNING + DAY_MS)), Propose(MORNING));
}

#[test]
fn a_night_is_accepted_once_the_clock_is_synchronised() {
    assert!(start(MORNING, true).accepts_alone());
    let mut with_battery = start(MORNING, false);
    assert!(matches!(with_battery.decide(TimeNeed::Settled), Refuse(_)));
    write(&mut with_battery);
    let mut without = start(STORE, false);
    change(&mut without, |now| now.wall_ms = MORNING);
    for mut watch in [with_battery, without] {
        assert!(watch.status().suspended && !watch.accepts_alone());
        change(&mut watch, |now| now.is_synchronised = true);
        assert!(watch.accepts_alone());
    }
}

#[test]
fn a_jump_that_could_end_something_early_waits_for_the_operator() {
    assert!(!start(STORE + 8 * DAY_MS, true).accepts_alone());
    let mut has_written = start(STORE, false);
    write(&mut has_written);
    for mut watch in [has_written, start(STORE, true)] {
        change(&mut watch, |now| now.wall_ms = MORNING);
        change(&mut watch, |now| now.is_synchronised = true);
        assert!(!watch.accepts_alone());
        write(&mut watch);
        assert!(!watch.accepts_alone());
        assert!(
            !ClockWatch::new(watch.last).accepts_alone(),
            "after a restart"
        );
    }
}

#[test]
fn a_store_that_is_ahead_of_the_clock_unlocks_nothing() {
    let mut watch = start(STORE - DAY_MS, false);
    assert!(is_refused(&mut watch));
    assert_eq!(watch.decide(TimeNeed::Accepted), Done);
    write(&mut watch);
    let mut watch = start(STORE - DAY_MS, true);
    write(&mut watch);
    assert!(watch.status().suspended && !watch.accepts_alone());
    assert!(is_refused(&mut start(STORE - 90 * DAY_MS, true)));
}

/// Lets time pass on both clocks.
fn wait(watch: &mut ClockWatch, millis: u64) {
    change(watch, |now| {
        now.monotonic += Duration::from_millis(millis);
        now.wall_ms += millis;
    });
}

#[test]
fn idle_time_is_passed_in_steps_and_a_jump_is_not() {
    let mut watch = start(STORE, false);
    wait(&mut watch, HOUR_MS);
    assert!(watch.passes(TimeNeed::Right, STORE + HOUR_MS));
    assert!(watch.steps_to(STORE + HOUR_MS).is_empty());
    wait(&mut watch, HOUR_MS + 1);
    let wall_ms = watch.last.wall_ms;
    assert!(!watch.passes(TimeNeed::Right, wall_ms));
    assert_eq!(
        watch.steps_to(wall_ms),
        [STORE + HOUR_MS, STORE + 2 * HOUR_MS]
    );
    change(&mut watch, |now| now.wall_ms += HOUR_MS + 1);
    assert!(watch.status().suspended);
    assert!(watch.steps_to(watch.last.wall_ms).is_empty());
    assert_eq!(watch.steps_to(watch.steady_ms()).len(), 2);
}

#[test]
fn an_idle_leader_writes_after_six_hours_and_sooner_during_an_upgrade() {
    let mut watch = start(STORE, false);
    assert!(!watch.needs_entry(Releases::Mixed));
    wait(&mut watch, HOUR_MS / 4);
    assert!(watch.needs_entry(Releases::Mixed));
    wait(&mut watch, 6 * HOUR_MS);
    assert!(!watch.needs_entry(Releases::Same));
    wait(&mut watch, HOUR_MS / 4);
    assert!(watch.needs_entry(Releases::Same));
}

#[test]
fn a_voter_that_leads_for_the_first_time_allows_for_idle_time() {
    let latest_ms = STORE + IDLE_MAX_MS + CLOCK_JUMP_MAX_MS;
    assert_eq!(start(latest_ms, false).status(), ClockStatus::default());
    assert!(start(latest_ms + 1, false).status().suspended);
}

#[test]
fn a_voter_that_leads_again_allows_for_idle_time_after_the_entries_of_others() {
    let mut watch = start(STORE, false);
    change(&mut watch, |now| now.wall_ms += 3 * DAY_MS);
    // Another leader has accepted the jump, and nothing was written for five hours.
    change(&mut watch, |now| {
        now.store_ms = now.wall_ms;
        now.wall_ms += 5 * HOUR_MS;
        now.monotonic += Duration::from_millis(5 * HOUR_MS);
    });
    assert_eq!(watch.status(), ClockStatus::default());
}
