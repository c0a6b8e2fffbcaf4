//! Three sites grant and revoke access to one bucket, and tag one version. Restrictions can arrive before their rows.

use std::collections::BTreeSet;

use cairn_sites::settings::{ACL, CREATION, POLICY};
use cairn_sites::{
    Bucket, BucketSide, Edit, EditedTags, Member, MergedBucket, Progress, Row as _, Stamp, Stamped,
    Vector,
};

use crate::random::Random;
use crate::users::{Clock, heal};

const SITES: usize = 3;
const KINDS: [u32; 2] = [POLICY, ACL];

/// One bit for each reader.
type Grants = u8;

/// A setting as a client has written it.
struct Change {
    stamp: Stamp,
    kind: u32,
    grants: Grants,
    /// The readers that had no access at its site before.
    added: Grants,
    /// The changes that can have reached its site before.
    heard: BTreeSet<Stamp>,
}

#[derive(Clone)]
struct Site {
    bucket: Bucket<Grants>,
    seen: Vector,
    vector: Vector,
    heard: BTreeSet<Stamp>,
    has_conflict: bool,
}

fn stricter(_: u32, earlier: Option<&Grants>, later: &Grants) -> Option<Grants> {
    Some(earlier.map_or(0, |earlier| earlier & later))
}

impl Site {
    fn new(created: Stamp) -> Self {
        let mut bucket = Bucket::create(created, None, &Progress::first(Member(1), created));
        for kind in [CREATION, POLICY, ACL] {
            bucket.set(created, kind, Grants::MAX);
        }
        Self {
            bucket,
            seen: Vector::default(),
            vector: Vector::from_iter([created]),
            heard: BTreeSet::new(),
            has_conflict: false,
        }
    }

    fn grants(&self, kind: u32) -> Grants {
        self.bucket.settings[&kind].value
    }

    fn side(&self) -> BucketSide<Grants> {
        let known = self.vector.stamps().chain(self.seen.stamps());
        BucketSide {
            row: self.bucket.clone(),
            creations: BTreeSet::from([self.bucket.exists.stamp]),
            known: known.chain(self.bucket.stamps()).collect(),
            has_unknown_versions: false,
        }
    }

    fn merged_with(&self, other: &Self) -> MergedBucket<Grants> {
        let mut merged = self.side().merge(&other.side(), stricter);
        self.side().break_ties(&other.side(), &mut merged, stricter);
        merged
    }

    fn store(&mut self, mut merged: MergedBucket<Grants>, stamp: Stamp) {
        self.has_conflict |= !merged.conflicts.is_empty();
        for (kind, grants) in merged.corrections {
            merged.row.set(stamp, kind, grants);
            self.vector.include(stamp);
        }
        self.bucket = merged.row;
    }

    fn restrict(&mut self, other: &Self, stamp: Stamp) -> Result<(), String> {
        let (before, merged) = (self.clone(), self.merged_with(other));
        let mut whole = self.clone();
        whole.store(merged.clone(), stamp);
        let both = |_, one: Option<&Grants>, other: Option<&Grants>| Some(one? & other?);
        if let Some(restricted) = self
            .side()
            .restrictions(&other.side(), merged, &KINDS, both)
        {
            self.store(restricted, stamp);
        }
        self.heard.extend(&other.heard);
        let is_exact = |kind| self.grants(kind) == before.grants(kind) & whole.grants(kind);
        if KINDS.into_iter().all(is_exact) {
            Ok(())
        } else {
            Err("a waiting row does not take away exactly what its merge would".to_owned())
        }
    }

    /// Returns whether the site has learnt something.
    fn merge(&mut self, other: &Self, stamp: Stamp) -> bool {
        let before = self.bucket.clone();
        if !other.bucket.is_known_to(&self.vector) {
            self.store(self.merged_with(other), stamp);
            self.seen.join(&other.seen);
            self.seen.join(&other.bucket.stamps().into_iter().collect());
        }
        self.heard.extend(&other.heard);
        self.vector.join(&other.vector) | (self.bucket != before)
    }
}

/// A reader that a change has left out has access only by a later change, or by a concurrent change that added the reader.
/// The client of that change can have seen the same revocation from a third site.
fn check_grants(site: &Site, changes: &[Change]) -> Result<(), String> {
    for change in changes.iter().filter(|one| site.vector.covers(one.stamp)) {
        let mut granted = change.grants;
        for other in changes.iter().filter(|other| other.kind == change.kind) {
            if other.heard.contains(&change.stamp) {
                granted |= other.grants;
            } else if !change.heard.contains(&other.stamp) {
                granted |= other.added;
            }
        }
        if site.grants(change.kind) & !granted != 0 {
            return Err(format!(
                "a merge has undone a revocation in the setting {}",
                change.kind
            ));
        }
    }
    Ok(())
}

pub(crate) fn run(seed: u64) -> Result<(), String> {
    let (mut random, mut clock) = (Random::new(seed), Clock::default());
    let mut sites = vec![Site::new(clock.draw(0)); SITES];
    let mut sent = vec![sites[0].clone()];
    let mut changes = Vec::new();
    let has_one_writer = random.one_in(3);
    for _ in 0..random.below(30) {
        let at = random.index(SITES);
        let (site, stamp) = (&mut sites[at], clock.draw(at));
        let other = &sent[random.index(sent.len())];
        match random.below(3) {
            0 if at == 0 || !has_one_writer => {
                let (kind, grants) = (KINDS[random.index(2)], random.below(16) as Grants);
                let added = grants & !site.grants(kind);
                site.bucket.set(stamp, kind, grants);
                site.vector.include(stamp);
                changes.push(Change {
                    stamp,
                    kind,
                    grants,
                    added,
                    heard: site.heard.clone(),
                });
                site.heard.insert(stamp);
            }
            1 => site.restrict(other, stamp)?,
            _ => drop(site.merge(other, stamp)),
        }
        check_grants(site, &changes)?;
        sent.push(site.clone());
    }
    let written = sites[0].bucket.clone();
    let lost = usize::from(random.one_in(3));
    let survivors = &mut sites[lost..];
    heal(survivors, |at, site, other| {
        let has_learnt = site.merge(other, clock.draw(at + lost));
        check_grants(site, &changes).map(|()| has_learnt)
    })?;
    let expected = if has_one_writer && lost == 0 {
        &written
    } else {
        &survivors[0].bucket
    };
    if survivors.iter().any(|site| site.bucket != *expected) {
        return Err("the sites have different grants, or not those of the only writer".to_owned());
    }
    if has_one_writer && survivors.iter().any(|site| site.has_conflict) {
        return Err("the changes of one site conflict with each other".to_owned());
    }
    run_tags(&mut random)
}

/// Merges the tags of another site. Returns whether they have changed.
fn merge_tags(own: &mut EditedTags<u64>, other: &EditedTags<u64>, stamp: Stamp) -> bool {
    let mut both = [own.clone(), other.clone()];
    both.sort_by_key(|side| side.edit.stamp);
    let [earlier, mut later] = both;
    if later.edit.conflicts_with(&earlier.edit) {
        let tags = later.merged_with(&earlier, |one, other| one == other);
        if tags != later.tags {
            later.tags = tags;
            later.edit.stamp = stamp;
            later.edit.known.include(stamp);
        }
    }
    later.edit.known.join(&earlier.edit.known);
    let is_changed = later.edit != own.edit;
    *own = later;
    is_changed
}

/// Each tag is added once, so exactly the tags remain that no client has removed.
fn run_tags(random: &mut Random) -> Result<(), String> {
    let mut clock = Clock::default();
    let untagged = EditedTags {
        edit: Edit {
            stamp: Stamp::default(),
            known: Vector::default(),
        },
        tags: Vec::new(),
    };
    let (mut sites, mut sent) = (vec![untagged.clone(); SITES], vec![untagged]);
    let mut expected = BTreeSet::new();
    for number in 0..random.below(20) {
        let at = random.index(SITES);
        let (site, stamp) = (&mut sites[at], clock.draw(at));
        if random.one_in(2) {
            merge_tags(site, &sent[random.index(sent.len())], stamp);
        } else {
            if !site.tags.is_empty() && random.one_in(2) {
                expected.remove(&site.tags.remove(random.index(site.tags.len())).value);
            }
            site.tags.push(Stamped::new(stamp, number));
            expected.insert(number);
            site.edit.stamp = stamp;
            site.edit.known.include(stamp);
        }
        sent.push(site.clone());
    }
    heal(&mut sites, |at, site, other| {
        Ok(merge_tags(site, other, clock.draw(at)))
    })?;
    let tags = |site: &EditedTags<u64>| site.tags.iter().map(|tag| tag.value).collect();
    if sites
        .iter()
        .map(tags)
        .all(|found: BTreeSet<_>| found == expected)
    {
        Ok(())
    } else {
        Err("a removed tag is back, or an added tag is lost".to_owned())
    }
}
