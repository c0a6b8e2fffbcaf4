//! Merges an account, a record or an access key part by part, so that no change undoes a revocation.
//!
//! A row has a vector of all changes that it has seen. What it has seen and no longer has was removed, so a removed part
//! needs no tombstone. A change of a part keeps the stamp of its addition, so a removal wins over it.
//!
//! A result that differs from the newer row is a change of the merging site, and gets a stamp. Rows with the same stamp
//! therefore have the same parts, also at sites that only keep the newest row.

mod interim;
mod policy_versions;
mod revoked_subjects;

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::planted::{Bug, planted};

use crate::parts::{self, PartConflict, PartValues};
use crate::vector::{Stamp, Vector};

/// The stamps of one part. Each vector has several stamps only if sites have acted without knowing of each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartStamps {
    /// The changes that have added the part.
    pub added: Vector,
    /// The changes that its value comes from.
    pub changed: Vector,
}

/// How the parts of a row came about.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartHistory {
    /// The stamp of the last change that was stored without a history. It stands for all earlier changes.
    pub floor: Stamp,
    /// The last change of this row by each site.
    pub seen: Vector,
    /// The changes that have created the row. A tombstone has none.
    pub created: Vector,
    /// The stamps by the names of the parts.
    pub parts: BTreeMap<String, PartStamps>,
}

/// A row with its history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartedRow {
    /// The newest change.
    pub stamp: Stamp,
    /// The parts, or `None` for a tombstone.
    pub values: Option<PartValues>,
    /// Their history.
    pub history: PartHistory,
}

/// The vectors of the two sites of a merge.
#[derive(Clone, Copy, Debug)]
pub struct SiteVectors<'a> {
    /// That of the merging site.
    pub own: &'a Vector,
    /// That of the sender.
    pub sender: &'a Vector,
}

/// The result of a merge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MergedRow {
    /// The row.
    pub row: PartedRow,
    /// Whether a conflict has taken away access that one of the rows gave.
    pub is_restricted: bool,
}

impl PartStamps {
    fn at(stamp: Stamp) -> Self {
        Self {
            added: Vector::from_iter([stamp]),
            changed: Vector::from_iter([stamp]),
        }
    }
}

impl PartHistory {
    fn reaches(&self, floor: Stamp) -> bool {
        self.floor == floor || self.seen.covers(floor)
    }

    fn is_unseen(&self, stamp: Stamp) -> bool {
        stamp > self.floor && !self.seen.covers(stamp)
    }

    /// Returns the stamps of another row that this one has too, among `own`, or has never seen.
    fn leaves(&self, own: &Vector, others: &Vector) -> Vector {
        others
            .stamps()
            .filter(|stamp| own.get(stamp.site) == Some(*stamp) || self.is_unseen(*stamp))
            .collect()
    }

    fn raise_floor(&mut self, floor: Stamp) {
        let raised = |vector: &Vector| vector.stamps().map(|stamp| stamp.max(floor)).collect();
        self.floor = floor;
        self.created = raised(&self.created);
        for part in self.parts.values_mut() {
            part.added = raised(&part.added);
            part.changed = raised(&part.changed);
        }
    }
}

impl PartedRow {
    /// Describes a row that has no history.
    #[must_use]
    pub fn whole(stamp: Stamp, values: Option<PartValues>) -> Self {
        let mut row = Self::default();
        row.write(stamp, values);
        row.history.floor = stamp;
        row
    }

    /// Notes the change of a client.
    pub fn write(&mut self, stamp: Stamp, values: Option<PartValues>) {
        let mut parts = BTreeMap::new();
        for (name, value) in values.iter().flatten() {
            let mut stamps = PartStamps::at(stamp);
            if let Some(before) = self.part(name) {
                stamps.added = before.stamps.added;
                if before.value == *value {
                    stamps.changed = before.stamps.changed;
                }
            }
            parts.insert(name.clone(), stamps);
        }
        if values.is_none() {
            self.history.created = Vector::default();
        } else if self.values.is_none() {
            self.history.created = Vector::from_iter([stamp]);
        }
        self.history.parts = parts;
        self.history.seen.include(stamp);
        self.stamp = stamp;
        self.values = values;
    }

    /// Merges the row of another site. `draw` returns a new stamp of this site.
    #[must_use]
    pub fn merge(
        &self,
        received: &Self,
        vectors: SiteVectors<'_>,
        draw: impl FnOnce() -> Stamp,
    ) -> MergedRow {
        let mut rows = RowPair::of(self, received);
        let floor = self.history.floor.max(received.history.floor);
        let is_comparable = self.is_comparable(received);
        let is_replaced = !is_comparable && self.is_older_known(received, vectors);
        if is_replaced || planted(Bug::SiteRecordMergedWhole) {
            return MergedRow {
                row: rows.newer,
                is_restricted: false,
            };
        }
        if !is_comparable {
            return self.intersect(received, draw);
        }
        rows.older.history.raise_floor(floor);
        rows.newer.history.raise_floor(floor);
        let mut merged = rows.merge();
        if merged.row.values != rows.newer.values {
            merged.row.stamp = draw();
            merged.row.history.seen.include(merged.row.stamp);
        }
        merged
    }

    /// Returns whether two rows have a common history.
    fn is_comparable(&self, other: &Self) -> bool {
        let floor = self.history.floor.max(other.history.floor);
        self.history.reaches(floor) && other.history.reaches(floor)
    }

    /// Returns whether the site of the newer row has had the older row.
    fn is_older_known(&self, received: &Self, vectors: SiteVectors<'_>) -> bool {
        if received.stamp > self.stamp {
            vectors.sender.covers(self.stamp)
        } else {
            vectors.own.covers(received.stamp)
        }
    }

    /// Merges two conflicting rows without their histories. An addition cannot be told from a removal then, so only what
    /// both grant stays.
    #[must_use]
    pub fn intersect(&self, received: &Self, draw: impl FnOnce() -> Stamp) -> MergedRow {
        let RowPair { older, newer } = RowPair::of(self, received);
        let both = older.values.as_ref().zip(newer.values.as_ref());
        let values = both.map(|(older, newer)| parts::intersect(older, newer));
        if values == newer.values {
            return MergedRow {
                row: newer,
                is_restricted: false,
            };
        }
        MergedRow {
            is_restricted: values.is_some(),
            row: Self::whole(draw(), values),
        }
    }

    /// Returns the changes that have added a part, if the row has it.
    #[must_use]
    pub fn additions_of(&self, name: &str) -> Option<Vector> {
        self.part(name).map(|part| part.stamps.added)
    }

    /// Returns whether the row exists, and the site of another form of it has not deleted it since its creation.
    #[must_use]
    pub fn outlives(&self, other: &Self) -> bool {
        let (mut own, mut other) = (self.history.clone(), other.history.clone());
        let floor = own.floor.max(other.floor);
        own.raise_floor(floor);
        other.raise_floor(floor);
        !other.leaves(&other.created, &own.created).is_empty()
    }

    /// Returns whether this row replaces an older one with its name, whose last change it has not seen.
    #[must_use]
    pub fn has_missed_changes_of(&self, older: &Self) -> bool {
        !older.outlives(self) && self.history.is_unseen(older.stamp)
    }

    fn part(&self, name: &str) -> Option<Part> {
        let value = self.values.as_ref()?.get(name)?.clone();
        let stamps = self.history.parts.get(name).cloned();
        Some(Part {
            value,
            stamps: stamps.unwrap_or_else(|| PartStamps::at(self.stamp)),
        })
    }
}

struct Part {
    value: Vec<u8>,
    stamps: PartStamps,
}

struct RowPair {
    older: PartedRow,
    newer: PartedRow,
}

/// The stamps of each row that the other one has not removed or replaced.
struct Survivors {
    older: Vector,
    newer: Vector,
}

impl Survivors {
    fn all(&self) -> Vector {
        self.older.stamps().chain(self.newer.stamps()).collect()
    }
}

impl RowPair {
    fn of(own: &PartedRow, received: &PartedRow) -> Self {
        let mut pair = Self {
            older: received.clone(),
            newer: own.clone(),
        };
        if received.stamp > own.stamp {
            std::mem::swap(&mut pair.older, &mut pair.newer);
        }
        pair
    }

    fn survivors(&self, older: &Vector, newer: &Vector) -> Survivors {
        Survivors {
            older: self.newer.history.leaves(newer, older),
            newer: self.older.history.leaves(older, newer),
        }
    }

    fn merge(&self) -> MergedRow {
        let created = self.survivors(&self.older.history.created, &self.newer.history.created);
        // The parts of a deleted row do not pass to a new one with its name.
        let older = (!created.older.is_empty()).then_some(&self.older);
        let newer = (!created.newer.is_empty()).then_some(&self.newer);
        let living = older.iter().chain(&newer).flat_map(|row| &row.values);
        let names: BTreeSet<&String> = living.flat_map(BTreeMap::keys).collect();
        let mut history = PartHistory {
            created: created.all(),
            parts: BTreeMap::new(),
            ..self.newer.history.clone()
        };
        history.seen.join(&self.older.history.seen);
        let mut values = PartValues::new();
        let mut is_restricted = false;
        for name in names {
            let part = match (older, newer) {
                (Some(only), None) | (None, Some(only)) => only.part(name),
                _ => self.merge_part(name, &mut is_restricted),
            };
            if let Some(part) = part {
                values.insert(name.clone(), part.value);
                history.parts.insert(name.clone(), part.stamps);
            }
        }
        let row = PartedRow {
            stamp: self.newer.stamp,
            values: (!history.created.is_empty()).then_some(values),
            history,
        };
        MergedRow { row, is_restricted }
    }

    fn merge_part(&self, name: &str, is_restricted: &mut bool) -> Option<Part> {
        let older = self.older.part(name);
        let newer = self.newer.part(name);
        let additions = |part: &Option<Part>| {
            part.as_ref()
                .map_or_else(Vector::default, |part| part.stamps.added.clone())
        };
        let added = self.survivors(&additions(&older), &additions(&newer));
        let older = older.filter(|_| !added.older.is_empty());
        let newer = newer.filter(|_| !added.newer.is_empty());
        let mut part = match (older, newer) {
            (Some(older), Some(newer)) => self.merge_values(name, older, newer, is_restricted),
            (older, newer) => newer.or(older)?,
        };
        part.stamps.added = added.all();
        Some(part)
    }

    fn merge_values(&self, name: &str, older: Part, newer: Part, is_restricted: &mut bool) -> Part {
        let changed = self.survivors(&older.stamps.changed, &newer.stamps.changed);
        let older_has_news = !newer.stamps.changed.covers_all(&changed.older);
        let newer_has_news = !older.stamps.changed.covers_all(&changed.newer);
        if older_has_news != newer_has_news {
            return if older_has_news { older } else { newer };
        }
        let mut both = [older, newer];
        both.sort_by_key(|part| part.stamps.changed.newest());
        let [earlier, mut later] = both;
        if !older_has_news {
            return later;
        }
        let mut additions = earlier.stamps.added.stamps();
        let conflict = PartConflict {
            name,
            earlier: &earlier.value,
            later: &later.value,
            is_added_twice: !additions.any(|stamp| later.stamps.added.covers(stamp)),
        };
        *is_restricted |= conflict.restricts();
        later.value = conflict.resolve();
        later.stamps.changed = changed.all();
        later
    }
}

#[cfg(test)]
mod tests;
