use super::*;

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;

/// Ten days after the epoch, at noon.
const NOW: Timestamp = Timestamp::from_millis(10 * DAY + 12 * HOUR);

fn action(on: Subject, days: u32, deed: Deed) -> Action {
    Action {
        rule: format!("{days}"),
        filter: Filter::default(),
        on,
        when: When::Days(days),
        deed,
    }
}

fn to(class: &str) -> Deed {
    Deed::Move(class.to_owned())
}

fn rules(actions: Vec<Action>) -> Rules {
    Rules {
        actions,
        archives_small: false,
    }
}

/// A long object that was written on the first day.
fn version(state: State) -> Version<'static> {
    Version {
        key: "logs/a",
        size: SMALL,
        tags: &[],
        class: "STANDARD",
        state,
        since: Timestamp::from_millis(HOUR),
    }
}

const CURRENT: State = State::Current { is_kept: false };

fn terms(own_classes: &[String]) -> Terms<'_> {
    Terms {
        now: NOW,
        day: Day::REAL,
        own_classes,
    }
}

fn decided(rules: &Rules, version: &Version<'_>) -> Option<Deed> {
    let action = rules.decide(version, &terms(&[]))?;
    Some(action.deed.clone())
}

#[test]
fn an_object_expires_at_the_midnight_after_its_days() {
    let version = version(CURRENT);
    for (days, is_due) in [(8, true), (9, true), (10, false)] {
        let rules = rules(vec![action(Subject::Current, days, Deed::Delete)]);
        assert_eq!(decided(&rules, &version).is_some(), is_due, "{days}");
        let expiry = rules.expiry(&version).unwrap();
        assert_eq!(expiry.date.millis(), (u64::from(days) + 1) * DAY);
        assert_eq!(expiry.rule, days.to_string());
        assert_eq!(expiry.date <= NOW, is_due);
    }
}

#[test]
fn a_date_concerns_all_objects_for_as_long_as_the_rule_exists() {
    let at = |date| Action {
        when: When::Date(date),
        ..action(Subject::Current, 0, Deed::Delete)
    };
    let later = Timestamp::from_millis(NOW.millis() + 1);
    let version = Version {
        since: NOW,
        ..version(CURRENT)
    };
    assert!(decided(&rules(vec![at(NOW)]), &version).is_some());
    assert_eq!(decided(&rules(vec![at(later)]), &version), None);
}

#[test]
fn all_conditions_of_a_filter_must_hold() {
    let tag = |value: &str| Tag {
        key: "team".to_owned(),
        value: value.to_owned(),
    };
    let (blue, both) = ([tag("blue")], [tag("red"), tag("blue")]);
    let version = Version {
        tags: &both,
        ..version(CURRENT)
    };
    let filter = Filter {
        prefix: "logs/".to_owned(),
        tags: blue.to_vec(),
        longer_than: Some(SMALL - 1),
        shorter_than: Some(SMALL + 1),
    };
    let is_due = |filter: &Filter| {
        let expire = action(Subject::Current, 1, Deed::Delete);
        let filter = filter.clone();
        decided(&rules(vec![Action { filter, ..expire }]), &version).is_some()
    };
    assert!(is_due(&filter));
    for other in [
        Filter {
            prefix: "log/".to_owned(),
            ..filter.clone()
        },
        Filter {
            tags: vec![tag("green")],
            ..filter.clone()
        },
        Filter {
            longer_than: Some(SMALL),
            ..filter.clone()
        },
        Filter {
            shorter_than: Some(SMALL),
            ..filter.clone()
        },
    ] {
        assert!(!is_due(&other), "{other:?}");
    }
}

#[test]
fn a_deletion_for_good_has_precedence_and_a_delete_marker_has_not() {
    let rules = rules(vec![
        action(Subject::Current, 1, to("GLACIER")),
        action(Subject::Current, 2, Deed::Delete),
    ]);
    assert_eq!(decided(&rules, &version(CURRENT)), Some(Deed::Delete));
    let kept = version(State::Current { is_kept: true });
    assert_eq!(decided(&rules, &kept), Some(to("GLACIER")));
    let moved = Version {
        class: "GLACIER",
        ..kept
    };
    assert_eq!(decided(&rules, &moved), Some(Deed::Delete));
}

#[test]
fn noncurrent_versions_are_kept_while_too_few_are_newer() {
    let rules = rules(vec![action(Subject::Noncurrent(2), 1, Deed::Delete)]);
    for (newer, is_due) in [(0, false), (1, false), (2, true), (3, true)] {
        let version = version(State::Noncurrent { newer });
        assert_eq!(decided(&rules, &version).is_some(), is_due, "{newer}");
    }
    assert_eq!(decided(&rules, &version(CURRENT)), None);
    assert_eq!(rules.expiry(&version(CURRENT)), None);
}

#[test]
fn objects_only_move_to_colder_classes() {
    let rules = rules(vec![
        action(Subject::Current, 1, to("GLACIER")),
        action(Subject::Current, 2, to("STANDARD_IA")),
    ]);
    for (class, expected) in [
        ("STANDARD", Some("GLACIER")),
        ("STANDARD_IA", Some("GLACIER")),
        ("GLACIER", None),
        ("DEEP_ARCHIVE", None),
    ] {
        let version = Version {
            class,
            ..version(CURRENT)
        };
        assert_eq!(decided(&rules, &version), expected.map(to), "{class}");
    }
}

#[test]
fn own_classes_follow_each_other_by_age() {
    let rules = rules(vec![
        action(Subject::Current, 2, to("SLOW")),
        action(Subject::Current, 1, to("FAST")),
    ]);
    let own = ["FAST".to_owned(), "SLOW".to_owned()];
    for (class, expected) in [
        ("STANDARD", Some("SLOW")),
        ("FAST", Some("SLOW")),
        ("SLOW", None),
    ] {
        let version = Version {
            class,
            size: 1,
            ..version(CURRENT)
        };
        let action = rules.decide(&version, &terms(&own));
        assert_eq!(action.map(|one| one.deed.clone()), expected.map(to));
    }
}

#[test]
fn short_objects_do_not_move_to_classes_of_aws() {
    let short = Version {
        size: SMALL - 1,
        ..version(CURRENT)
    };
    let glacier = action(Subject::Current, 1, to("GLACIER"));
    let mut rules = rules(vec![glacier.clone()]);
    assert_eq!(decided(&rules, &short), None);
    rules.archives_small = true;
    assert_eq!(decided(&rules, &short), Some(to("GLACIER")));
    rules.archives_small = false;
    let own = ["GLACIER".to_owned()];
    assert!(rules.decide(&short, &terms(&own)).is_some());
    rules.actions[0].filter.longer_than = Some(1);
    assert_eq!(decided(&rules, &short), Some(to("GLACIER")));
}

#[test]
fn uploads_are_aborted_by_rules_for_uploads_only() {
    let rules = rules(vec![
        action(Subject::Current, 1, Deed::Delete),
        action(Subject::Upload, 3, Deed::Delete),
    ]);
    let abortion = rules.abortion("a", Timestamp::from_millis(HOUR)).unwrap();
    assert_eq!(
        (abortion.date.millis(), abortion.rule.as_str()),
        (4 * DAY, "3")
    );
    let upload = version(State::Upload);
    assert_eq!(rules.decide(&upload, &terms(&[])).unwrap().rule, "3");
}

#[test]
fn a_pass_reads_each_key_once() {
    let with = |prefix: &str| {
        let mut one = action(Subject::Current, 1, Deed::Delete);
        one.filter.prefix = prefix.to_owned();
        one
    };
    let rules = rules(["b/", "a", "a/b", "ab", "c"].map(with).to_vec());
    assert_eq!(rules.prefixes(|_| true), ["a", "b/", "c"]);
    assert_eq!(rules.prefixes(|one| one.filter.prefix == "ab"), ["ab"]);
}
