//! Three sites overwrite, delete and lock one key without versioning, and keep some losers. Single rows arrive in any order, and any number of times.

use std::collections::{BTreeMap, BTreeSet};

use cairn_model::RowVersion;
use cairn_sites::{Content, Defeat, Row as _, Stamp, Version};

use crate::random::Random;

#[derive(Clone)]
struct Body;

impl Content for Body {
    fn etag(&self) -> &[u8] {
        &[]
    }
}

type NullVersion = Version<Body, ()>;

#[derive(Default)]
struct Site {
    rows: BTreeMap<RowVersion, NullVersion>,
}

impl Site {
    fn versions(&self) -> Vec<NullVersion> {
        self.rows
            .values()
            .filter(|row| !row.is_tombstone())
            .cloned()
            .collect()
    }

    fn merge(&mut self, row: &NullVersion) {
        self.rows
            .entry(row.id)
            .or_insert_with(|| row.clone())
            .merge(row);
        let all = self.rows.clone();
        self.rows
            .retain(|_, row| row.is_tombstone() || !all.values().any(|other| other.replaces(row)));
    }
}

pub(crate) fn run(seed: u64) -> Result<(), String> {
    let mut random = Random::new(seed);
    let mut sites: [Site; 3] = Default::default();
    let mut sent: Vec<NullVersion> = Vec::new();
    let mut expected = BTreeSet::new();
    let mut locked = BTreeSet::new();
    let mut kept = BTreeSet::new();
    for time_ms in 1..30 {
        let place = random.index(sites.len());
        let site = &mut sites[place];
        let stamp = Stamp {
            time_ms,
            site: place as u32 + 1,
            ..Stamp::default()
        };
        let mut versions = site.versions();
        let event = random.below(30);
        // A site that knows a lock has versioning, and writes no null versions any more.
        if event >= 12 || versions.iter().any(|row| !row.lock.protections.is_empty()) {
            if let Some(row) = sent.get(random.index(sent.len().max(1))) {
                site.merge(row);
            }
            continue;
        }
        versions.retain(|row| !row.defeat.keeps_id);
        if event >= 9 && versions.len() > 1 {
            let mut loser = versions.remove(0);
            let defeat = Defeat {
                keeps_id: true,
                ..Defeat::default()
            };
            loser.note_defeat(stamp, defeat);
            kept.insert(loser.id);
            site.merge(&loser);
            sent.push(loser);
        }
        let mut row = NullVersion::new(stamp.into(), Body);
        if event < 4
            && let Some(current) = versions.pop()
        {
            row = current;
            if event == 0 {
                row.lock.set_legal_hold(stamp, true);
                locked.insert(row.id);
                versions.clear();
            } else {
                row.delete(stamp);
                expected.remove(&row.id);
            }
        } else {
            expected.insert(row.id);
        }
        for older in &versions {
            row.replace(older);
            expected.remove(&older.id);
        }
        site.merge(&row);
        sent.push(row);
    }
    expected.extend(locked);
    // Only a deletion of the version itself removes a loser that keeps its ID.
    kept.retain(|id| !sent.iter().any(|row| row.id == *id && row.is_tombstone()));
    expected.extend(kept);
    check(sites, sent, &expected)
}

fn check(
    mut sites: [Site; 3],
    sent: Vec<NullVersion>,
    expected: &BTreeSet<RowVersion>,
) -> Result<(), String> {
    // The late rows follow what the sites have at the end.
    let last: Vec<_> = sites
        .iter()
        .flat_map(|site| site.rows.values().cloned())
        .collect();
    for site in &mut sites {
        for rows in [&last, &sent] {
            rows.iter().for_each(|row| site.merge(row));
            let found: BTreeSet<_> = site.versions().iter().map(|row| row.id).collect();
            if found != *expected {
                return Err(format!(
                    "a key has the null versions {found:?} instead of {expected:?}"
                ));
            }
        }
    }
    Ok(())
}
