//! Three sites create, delete, publish and write to buckets with one name, and give them lifecycle and replication rules.
//!
//! A policy or a rule may apply to a version only if a client has set it for a bucket that had or could get this version.

use std::collections::{BTreeMap, BTreeSet};

use cairn_sites::settings::{self, CREATION, LIFECYCLE, POLICY, SHARED_REPLICATION};
use cairn_sites::{Bucket, BucketSide, Member, MergedBucket, Progress, Row as _, Stamp, Vector};
use serde_json::json;

use crate::random::Random;
use crate::users::{Clock, heal};

const SITES: usize = 3;

type Side = BucketSide<Vec<u8>>;

/// For each document that a client has set, the creations of its bucket at that moment. No two documents are equal.
type Intentions = BTreeMap<Vec<u8>, BTreeSet<Stamp>>;

#[derive(Clone, Default)]
struct Site {
    bucket: Option<Side>,
    former: Option<Side>,
    vector: Vector,
    /// The versions, each with the creations of the bucket that it was written to.
    versions: BTreeMap<Stamp, BTreeSet<Stamp>>,
    deleted: BTreeSet<Stamp>,
}

fn stricter(kind: u32, earlier: Option<&Vec<u8>>, later: &[u8]) -> Option<Vec<u8>> {
    let document = settings::stricter(kind, earlier.map_or(&[], Vec::as_slice), later);
    (!document.is_empty()).then_some(document)
}

impl Site {
    fn change(&mut self, random: &mut Random, stamp: Stamp, intentions: &mut Intentions) {
        self.vector.include(stamp);
        let has_versions = !self.versions.is_empty();
        let Some(bucket) = self
            .bucket
            .as_mut()
            .filter(|one| has_versions || !one.row.is_tombstone())
        else {
            return self.create(stamp);
        };
        let mut set = |kind, document: serde_json::Value| {
            let document = document.to_string().into_bytes();
            let present = self.versions.values().flatten().chain(&bucket.creations);
            intentions.insert(document.clone(), present.copied().collect());
            bucket.row.set(stamp, kind, document);
        };
        match random.below(5) {
            0 => {
                let policy = json!({"Statement": {"Effect": "Allow", "Principal": stamp.time_ms}});
                set(POLICY, json!({ "Policy": policy.to_string() }));
            }
            1 => {
                set(
                    LIFECYCLE,
                    json!({"Rule": [{"Status": "Enabled", "Expiration": stamp.time_ms}]}),
                );
                set(
                    SHARED_REPLICATION,
                    json!({"Rule": [{"Status": "Enabled", "Destination": stamp.time_ms}]}),
                );
            }
            2 => {
                self.deleted
                    .extend(std::mem::take(&mut self.versions).into_keys());
                bucket.row.delete(stamp);
            }
            _ => drop(self.versions.insert(stamp, bucket.creations.clone())),
        }
    }

    fn create(&mut self, stamp: Stamp) {
        self.former = self.bucket.take();
        let earlier = self.former.as_ref().map(|former| &former.row);
        let mut row = Bucket::create(stamp, earlier, &Progress::first(Member(1), stamp));
        row.set(stamp, CREATION, Vec::new());
        self.bucket = Some(Side {
            row,
            creations: BTreeSet::from([stamp]),
            known: Vector::default(),
            has_unknown_versions: false,
        });
    }

    fn side(&self) -> Option<Side> {
        Some(Side {
            known: self.vector.clone(),
            ..self.bucket.clone()?
        })
    }

    /// Stores a merged bucket. `stored` has the creations that its row names so far.
    fn store(&mut self, mut merged: MergedBucket<Vec<u8>>, stored: &Side, stamp: Stamp) {
        if merged.creations != stored.creations {
            merged.corrections.insert(CREATION, Vec::new());
        }
        for (kind, document) in merged.corrections {
            merged.row.set(stamp, kind, document);
            self.vector.include(stamp);
        }
        self.bucket = Some(Side {
            row: merged.row,
            creations: merged.creations,
            known: Vector::default(),
            has_unknown_versions: false,
        });
    }

    /// Merges as a delta does: the bucket, and then its versions. Returns whether the site has learnt something.
    fn merge(&mut self, other: &Self, mut draw: impl FnMut() -> Stamp) -> bool {
        let Some(received) = other.side() else {
            return false;
        };
        if let Some(mut own) = self.side() {
            if own.is_replaced_by(&received) {
                own.has_unknown_versions = self.versions.keys().any(|id| !other.vector.covers(*id));
                self.former = Some(own.clone());
            }
            let merged = own.merge(&received, |kind, one, other| stricter(kind, one, other));
            let newer =
                std::cmp::max_by_key(&own, &received, |side| side.row.settings[&CREATION].stamp);
            self.store(merged, newer, draw());
        } else {
            self.bucket = Some(received.clone());
        }
        self.deleted.extend(&other.deleted);
        self.versions.retain(|id, _| !self.deleted.contains(id));
        for (id, written_to) in &other.versions {
            if self.deleted.contains(id) || self.versions.insert(*id, written_to.clone()).is_some()
            {
                continue;
            }
            for &creation in &received.creations {
                if let Some(own) = self.side()
                    && Side::is_foreign(&own.creations, creation)
                {
                    let merged =
                        own.unite_with_former(self.former.clone(), creation, |kind, one, other| {
                            stricter(kind, one, other)
                        });
                    self.store(merged, &own, draw());
                }
            }
        }
        self.vector.join(&other.vector)
    }

    fn show(&self, event: &str) {
        let times =
            |stamps: &BTreeSet<Stamp>| stamps.iter().map(|one| one.time_ms).collect::<Vec<_>>();
        let Some(bucket) = &self.bucket else {
            return;
        };
        let settings = bucket.row.settings.iter().map(|(kind, one)| {
            format!(
                "{kind}@{} {}",
                one.stamp.time_ms,
                String::from_utf8_lossy(&one.value)
            )
        });
        println!(
            "{event}: exists {}, creations {:?}, versions {:?}, settings {}",
            bucket.row.exists.value,
            times(&bucket.creations),
            times(&self.versions.keys().copied().collect()),
            settings.collect::<Vec<_>>().join(" "),
        );
    }

    fn check(&self, intentions: &Intentions) -> Result<(), String> {
        for (kind, setting) in self.bucket.iter().flat_map(|bucket| &bucket.row.settings) {
            if let Some(meant_for) = intentions.get(&setting.value)
                && let Some((id, _)) = self
                    .versions
                    .iter()
                    .find(|(_, written_to)| written_to.is_disjoint(meant_for))
            {
                return Err(format!(
                    "the setting {kind} of another bucket applies to the version {}",
                    id.time_ms
                ));
            }
        }
        Ok(())
    }
}

pub(crate) fn run(seed: u64, is_shown: bool) -> Result<(), String> {
    let mut random = Random::new(seed);
    let mut clock = Clock::default();
    let mut intentions = Intentions::new();
    let mut sent = vec![Site::default()];
    let mut sites = vec![Site::default(); SITES];
    for _ in 0..random.below(40) {
        let at = random.index(SITES);
        let merged = random.one_in(3).then(|| random.index(sent.len()));
        if let Some(event) = merged {
            sites[at].merge(&sent[event], || clock.draw(at));
        } else {
            sites[at].change(&mut random, clock.draw(at), &mut intentions);
        }
        if is_shown {
            sites[at].show(&format!(
                "event {}, site {at}, merges {merged:?}",
                sent.len()
            ));
        }
        sites[at].check(&intentions)?;
        sent.push(sites[at].clone());
    }
    heal(&mut sites, |at, site, other| {
        let has_learnt = site.merge(other, || clock.draw(at));
        if is_shown {
            site.show(&format!("event of the healing, site {at}"));
        }
        site.check(&intentions).map(|()| has_learnt)
    })?;
    let row = |site: &Site| Some(site.side()?.row);
    if sites.iter().all(|site| row(site) == row(&sites[0])) {
        Ok(())
    } else {
        Err("the sites have different buckets".to_owned())
    }
}

#[test]
fn a_version_is_foreign_if_the_bucket_lacks_any_creation_of_its_sender() {
    run(612_310, false).unwrap();
}
