//! Applies the revocations in a record of another site, while its grants wait for their round.
//!
//! The interim record is a change of the receiving site, so it is relayed and stays if the sender is lost. Its parts have only
//! stamps that the sender has seen, so the sender's change still replaces them without a conflict. A policy can therefore have
//! two texts with the same stamps, and a merge keeps what both allow.

use super::{PartStamps, PartedRow};
use crate::grants::{INTERIM_DENIALS, text_in};
use crate::parts::{PartConflict, PartValues};
use crate::vector::Stamp;

impl PartedRow {
    /// Returns this row with interim parts. Returns `None` unless `received` replaces all that is changed, because
    /// the result would last then. `draw` returns a new stamp of this site.
    #[must_use]
    pub fn until_merge_of(
        &self,
        received: &Self,
        values: PartValues,
        draw: impl FnOnce() -> Stamp,
    ) -> Option<Self> {
        let floor = self.history.floor.max(received.history.floor);
        let is_comparable = self.history.reaches(floor) && received.history.reaches(floor);
        if !is_comparable || !self.outlives(received) || !received.outlives(self) {
            return None;
        }
        if !self.history.is_unseen(received.stamp) {
            return None;
        }
        for (name, value) in self.values.as_ref()? {
            let stamps = self.part(name)?.stamps;
            let mut all = stamps.added.stamps().chain(stamps.changed.stamps());
            if values.get(name) != Some(value) && all.any(|one| received.history.is_unseen(one)) {
                return None;
            }
        }
        let mut taken = Vec::new();
        for (name, value) in &values {
            if self.part(name).is_some_and(|own| own.value == *value) {
                continue;
            }
            if name == INTERIM_DENIALS {
                taken.push((name.clone(), PartStamps::at(received.stamp)));
            } else if text_in(name, value).is_none() {
                let stamps = received.part(name)?.stamps;
                // This site may have removed the part.
                if !stamps
                    .changed
                    .stamps()
                    .any(|one| self.history.is_unseen(one))
                {
                    return None;
                }
                taken.push((name.clone(), stamps));
            }
        }
        let mut interim = self.with_old_stamps(values, draw());
        interim.history.parts.extend(taken);
        Some(interim)
    }

    /// Restricts this result of a merge by the interim texts in its two rows. `draw` returns a new stamp of this site.
    pub fn keep_interim(&mut self, own: &Self, received: &Self, draw: impl FnOnce() -> Stamp) {
        let Some(mut values) = self.values.clone() else {
            return;
        };
        for (name, value) in &mut values {
            if let Some((one, other)) = own.part(name).zip(received.part(name))
                && one.stamps.changed == other.stamps.changed
                && one.value != other.value
                && text_in(name, value).is_some()
            {
                let earlier = if *value == one.value { other } else { one };
                let conflict = PartConflict {
                    name,
                    earlier: &earlier.value,
                    later: value,
                    is_added_twice: false,
                };
                *value = conflict.resolve();
            }
        }
        if self.values.as_ref() != Some(&values) {
            *self = self.with_old_stamps(values, draw());
        }
    }

    fn with_old_stamps(&self, values: PartValues, stamp: Stamp) -> Self {
        let stamps = |name: &String| Some((name.clone(), self.part(name)?.stamps));
        let mut history = self.history.clone();
        history.parts = values.keys().filter_map(stamps).collect();
        history.seen.include(stamp);
        Self {
            stamp,
            values: Some(values),
            history,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::parts::{self, USER};
    use crate::vector::{Vector, stamp};
    use crate::{RecordChange, RecordTiming, SiteVectors};

    fn changed(row: &PartedRow, at: Stamp, name: &str, resources: &[&str]) -> PartedRow {
        let policy = json!({"Statement": [{"Effect": "Allow", "Resource": resources}]});
        let user = json!({"name": name, "policies": {"inline": {"p": policy.to_string()}}});
        let mut row = row.clone();
        row.write(at, Some(parts::split(USER, &parts::bytes(&user))));
        row
    }

    fn merged(own: &PartedRow, received: &PartedRow, at: Stamp) -> PartedRow {
        let none = Vector::default();
        let vectors = SiteVectors {
            own: &none,
            sender: &none,
        };
        let merged = own.merge(received, vectors, || at);
        assert!(!merged.is_restricted);
        let mut row = merged.row;
        row.keep_interim(own, received, || stamp(at.site, at.time_ms + 1));
        row
    }

    fn interim(own: &PartedRow, received: &PartedRow) -> Option<PartedRow> {
        let change = RecordChange {
            kind: USER,
            id: "anna",
            own: own.values.as_ref(),
            received: received.values.as_ref(),
        };
        let RecordTiming::WaitsAfter(values) = change.timing::<()>(&|_| Ok(None)).unwrap() else {
            return None;
        };
        own.until_merge_of(received, values, || stamp(2, 10))
    }

    #[test]
    fn an_interim_record_lasts_until_the_change_is_merged_and_no_longer() {
        let base = changed(&PartedRow::default(), stamp(1, 1), "anna", &["a", "b"]);
        let sent = changed(&base, stamp(1, 2), "anna", &["b", "c"]);
        let waiting = interim(&base, &sent).unwrap();
        assert_eq!(
            waiting.values,
            changed(&base, stamp(9, 9), "anna", &["b"]).values
        );
        assert_eq!(interim(&waiting, &sent), None);
        assert_eq!(merged(&waiting, &sent, stamp(2, 30)).values, sent.values);
        assert_eq!(merged(&sent, &waiting, stamp(1, 30)).values, sent.values);

        let renamed = changed(&base, stamp(3, 20), "ann", &["a", "b"]);
        let both = merged(&waiting, &renamed, stamp(2, 30));
        assert_eq!(
            both.values,
            changed(&base, stamp(9, 9), "ann", &["b"]).values
        );
        assert_eq!(merged(&renamed, &both, stamp(3, 40)).stamp, both.stamp);
        let complete = changed(&base, stamp(9, 9), "ann", &["b", "c"]);
        assert_eq!(merged(&both, &sent, stamp(2, 50)).values, complete.values);
    }

    #[test]
    fn an_interim_trust_policy_gives_way_to_the_change_at_both_sites() {
        let trusting = |row: &PartedRow, at, user: &str| {
            let policy = json!({"Statement": {"Effect": "Allow", "Principal": {"AWS": user}}});
            let role = json!({"name": "backup", "trust": policy.to_string()});
            let mut row = row.clone();
            row.write(at, Some(parts::split(USER, &parts::bytes(&role))));
            row
        };
        let base = trusting(&PartedRow::default(), stamp(1, 1), "anna");
        let sent = trusting(&base, stamp(1, 2), "bob");
        let waiting = interim(&base, &sent).unwrap();
        assert_eq!(merged(&waiting, &sent, stamp(2, 30)).values, sent.values);
        assert_eq!(merged(&sent, &waiting, stamp(1, 30)).values, sent.values);
    }

    #[test]
    fn interim_denials_are_relayed_and_end_with_the_merge() {
        let base = changed(&PartedRow::default(), stamp(1, 1), "anna", &["a"]);
        let both = json!({"Statement": [{"Effect": "Allow"}, {"Effect": "Deny"}]}).to_string();
        let user = json!({"name": "ann", "policies": {"inline": {"q": both}}});
        let mut sent = base.clone();
        sent.write(stamp(1, 2), Some(parts::split(USER, &parts::bytes(&user))));
        let waiting = interim(&base, &sent).unwrap();
        let names: Vec<_> = waiting.values.as_ref().unwrap().keys().collect();
        assert_eq!(names, [INTERIM_DENIALS, "name"]);
        assert_eq!(merged(&base, &waiting, stamp(3, 30)).values, waiting.values);
        assert_eq!(merged(&waiting, &sent, stamp(2, 30)).values, sent.values);
        assert_eq!(merged(&sent, &waiting, stamp(1, 30)).values, sent.values);
    }

    #[test]
    fn a_concurrent_change_of_the_same_policy_gets_no_interim_record() {
        let base = changed(&PartedRow::default(), stamp(1, 1), "anna", &["a"]);
        let sent = changed(&base, stamp(1, 2), "anna", &["b"]);
        let own = changed(&base, stamp(2, 3), "anna", &["c"]);
        assert_eq!(interim(&own, &sent), None);
    }
}
