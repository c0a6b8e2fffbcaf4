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
