//! Translates rules into conditions that the metadata checks while it reads.
//!
//! They hold for all versions for which [`Rules::decide`] has something to do, and for few others.

use cairn_objects::lifecycle::{Action, Deed, Rules, Subject, Terms};
use cairn_objects::storage_class;
use cairn_service::attributes;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::VersionState;

/// Returns the conditions for the selected actions.
pub(super) fn of(
    rules: &Rules,
    terms: &Terms<'_>,
    selected: impl Fn(&Action) -> bool,
) -> Vec<wire::DueCondition> {
    let actions = rules.actions.iter().filter(|action| selected(action));
    actions
        .filter_map(|action| condition(rules, terms, action))
        .collect()
}

/// Returns the condition for an action, unless it cannot be due for any version yet.
fn condition(rules: &Rules, terms: &Terms<'_>, action: &Action) -> Option<wire::DueCondition> {
    let (state, newer) = match action.on {
        Subject::Current => (VersionState::Current, 0),
        Subject::LoneMarker => (VersionState::LoneMarker, 0),
        Subject::Noncurrent(newer) => (VersionState::Noncurrent, newer),
        Subject::Upload => return None,
    };
    let filter = &action.filter;
    let longer = filter.longer_than.map(|length| length.saturating_add(1));
    let shortest = rules.shortest(action, terms.own_classes);
    Some(wire::DueCondition {
        state: state.into(),
        prefix: filter.prefix.clone().into_bytes().into(),
        since_ms: action.since(terms)?.millis(),
        least: longer.unwrap_or(0).max(shortest),
        most: filter.shorter_than.map(|length| length.saturating_sub(1)),
        tags: attributes::tag_rows(&filter.tags),
        done: match &action.deed {
            Deed::Delete => Vec::new(),
            Deed::Move(class) => not_moving_to(class),
        },
        newer,
    })
}

/// Returns the classes from which no object moves to `class`.
fn not_moving_to(class: &str) -> Vec<String> {
    let colder = storage_class::from_rank_of(class).map(str::to_owned);
    let mut all: Vec<String> = colder.collect();
    if all.is_empty() {
        all.push(class.to_owned());
    }
    all
}

#[cfg(test)]
mod tests {
    use cairn_objects::Timestamp;
    use cairn_objects::lifecycle::{Day, Filter, When};

    use super::*;

    fn action(on: Subject, deed: Deed) -> Action {
        Action {
            rule: String::new(),
            filter: Filter {
                prefix: "a/".to_owned(),
                shorter_than: Some(1),
                ..Filter::default()
            },
            on,
            when: When::Days(1),
            deed,
        }
    }

    #[test]
    fn an_action_becomes_a_condition_once_it_can_be_due() {
        let rules = Rules {
            actions: vec![
                action(Subject::Current, Deed::Move("GLACIER".to_owned())),
                action(Subject::Noncurrent(2), Deed::Delete),
                action(Subject::Upload, Deed::Delete),
            ],
            archives_small: false,
        };
        let day = Day::REAL.millis();
        let terms = |now| Terms {
            now: Timestamp::from_millis(now),
            day: Day::REAL,
            own_classes: &[],
        };
        assert!(of(&rules, &terms(day - 1), |_| true).is_empty());
        let all = of(&rules, &terms(5 * day + 7), |_| true);
        let [moved, deleted] = all.as_slice() else {
            panic!("{all:?}")
        };
        assert_eq!((moved.since_ms, moved.most), (4 * day, Some(0)));
        assert_eq!(moved.done, ["GLACIER", "DEEP_ARCHIVE"]);
        assert_eq!(deleted.state(), VersionState::Noncurrent);
        assert_eq!((deleted.newer, deleted.done.len()), (2, 0));
        assert_eq!(not_moving_to("FAST"), ["FAST"]);
    }
}
