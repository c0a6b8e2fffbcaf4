//! Histories in which the third site joins with data, is removed, goes on writing, and returns.

use std::collections::BTreeSet;

use cairn_sites::{Attribute, Member, Request, Row as _, SumKey, Vector, Version};

use crate::checks::Outcome;
use crate::random::Random;
use crate::rows::{AnyRow, Etag, Name};
use crate::site::Site;

const AWAY: usize = 2;
const RETURNED: Member = Member(4);

struct History {
    random: Random,
    sites: [Site; 3],
    /// The versions that the returning site has not asked about yet.
    unchecked: Vec<Name>,
    written: BTreeSet<Name>,
    deleted: BTreeSet<Name>,
    locked: BTreeSet<Name>,
}

pub(crate) fn run(seed: u64) -> Outcome {
    let mut history = History::new(seed);
    history.wander();
    history.remove();
    history.wander();
    history.begin_return();
    history.wander();
    while history.sites[AWAY].progress.is_checking() {
        history.check_row();
    }
    history.settle(3);
    let stays = |name: &Name| !history.deleted.contains(name) || history.locked.contains(name);
    let expected: BTreeSet<Name> = history.written.iter().copied().filter(stays).collect();
    for site in &history.sites {
        let found: BTreeSet<Name> = site.versions().map(|(name, _)| name).collect();
        if let Some(name) = expected.difference(&found).next() {
            return Err(format!("{name:?} is lost after a return"));
        }
        if let Some(name) = found.difference(&expected).next() {
            return Err(format!("{name:?} is back after a return"));
        }
    }
    Ok(())
}

impl History {
    fn new(seed: u64) -> Self {
        let site = |number| {
            Site::new(
                number,
                (number > 1).then_some(Member(1)),
                SumKey::new([1; 16]),
                1_000,
            )
        };
        let mut history = Self {
            random: Random::new(seed),
            sites: [1, 2, 3].map(site),
            unchecked: Vec::new(),
            written: BTreeSet::new(),
            deleted: BTreeSet::new(),
            locked: BTreeSet::new(),
        };
        for number in 1..=3 {
            history.sites[0].set_member(Member(number), true);
        }
        history.settle(2);
        history.put(AWAY);
        history
    }

    fn wander(&mut self) {
        for _ in 0..self.random.below(50) {
            let at = self.random.index(3);
            let from = (at + 1 + self.random.index(2)) % 3;
            match self.random.below(12) {
                0..5 if self.sites[at].progress.returning.is_some() => self.check_row(),
                0..2 => self.put(at),
                2..5 => self.change(at),
                5..7 => self.pull(at, from, usize::MAX),
                7..9 => self.pull(at, from, 1),
                9 => self.settle(2),
                _ => drop(self.sites[at].purge(|| true)),
            }
        }
    }

    fn put(&mut self, at: usize) {
        let stamp = self.sites[at].tick();
        let name = Name::version(0, stamp.into());
        self.sites[at].write(
            name,
            AnyRow::Version(Version::new(stamp.into(), Etag([0]))),
            stamp,
        );
        self.written.insert(name);
    }

    fn change(&mut self, at: usize) {
        let site = &mut self.sites[at];
        let stamp = site.tick();
        let all: Vec<_> = site.versions().collect();
        let Some((name, version)) = self.random.pick(&all) else {
            return;
        };
        let mut version = version.clone();
        if self.random.one_in(8) {
            version.lock.set_legal_hold(stamp, true);
            self.locked.insert(name);
        } else if self.random.one_in(4) || version.lock.has_legal_hold(false) {
            version.set(stamp, &Attribute::Tags, 1);
        } else {
            version.delete(stamp);
            self.deleted.insert(name);
        }
        site.write(name, AnyRow::Version(version), stamp);
    }

    /// A short pull is one page of a comparison, whose rows the vector does not cover yet.
    fn pull(&mut self, to: usize, from: usize, limit: usize) {
        if to == from || self.sites[to].progress.is_checking() {
            return;
        }
        let peer = self.sites[from].member;
        let mut next = Some((peer, self.sites[to].request(peer, limit == 1)));
        while let Some((member, message)) = next {
            let at = if member == peer { from } else { to };
            next = self.sites[at].receive(&message, limit).ok().flatten();
        }
    }

    /// Lets the first sites exchange everything.
    fn settle(&mut self, count: usize) {
        for step in 0..count.pow(3) {
            self.pull(step / count % count, step % count, usize::MAX);
        }
    }

    fn remove(&mut self) {
        let removed = self.sites[AWAY].progress.positions.clone();
        for site in &mut self.sites {
            site.removed = removed.clone();
        }
        self.sites[0].set_member(Member(3), false);
    }

    fn begin_return(&mut self) {
        let [sponsor, _, away] = &mut self.sites;
        sponsor.set_member(RETURNED, true);
        let request = Request {
            from: RETURNED,
            vector: Vector::default(),
            is_joining: true,
        };
        let (head, _) = sponsor.progress.plan(&request).expect("it is a peer");
        away.member = RETURNED;
        away.comparisons.clear();
        away.progress.begin_return(RETURNED, &head);
        self.unchecked = away.versions().map(|(name, _)| name).collect();
    }

    fn check_row(&mut self) {
        let [sponsor, _, away] = &mut self.sites;
        let Some(returning) = away
            .progress
            .returning
            .as_mut()
            .filter(|one| !one.is_checked)
        else {
            return;
        };
        let Some(name) = self.unchecked.pop() else {
            returning.is_checked = true;
            return;
        };
        let Some(AnyRow::Version(version)) = away.get(name) else {
            return;
        };
        let created = version.stamps().into_iter().take(1).collect();
        let is_lock_known = sponsor
            .progress
            .vector
            .covers_all(&version.lock.protections);
        if sponsor.get(name).is_none() && sponsor.progress.has_forgotten(&created) && is_lock_known
        {
            away.rows.remove(&name);
        }
    }
}
