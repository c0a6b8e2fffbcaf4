//! Four sites remove each other, also at the same time, and pass on the keys of their temporary credentials.
//!
//! A site never accepts a key that a site has got whose removal it knows. In the end, the remaining sites accept each other.

use std::collections::{BTreeMap, BTreeSet};

use cairn_sites::KnownRemovals;

use crate::random::Random;

const SITES: u32 = 4;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    issuer: u32,
    removals: KnownRemovals,
}

#[derive(Clone, Default)]
struct Site {
    removals: KnownRemovals,
    /// The last key of each peer.
    keys: BTreeMap<u32, Key>,
    /// All keys that were ever sent to it.
    seen: BTreeSet<Key>,
}

/// Returns the key in the answer to a pull, unless the receiver was removed.
fn answer(sites: &mut [Site], issuer: u32, receiver: u32) -> Option<Key> {
    let removals = sites[issuer as usize].removals.clone();
    if removals.members.contains(&receiver) {
        return None;
    }
    let key = Key { issuer, removals };
    sites[receiver as usize].seen.insert(key.clone());
    Some(key)
}

impl Site {
    fn receive(&mut self, key: &Key, merges_rows: bool) {
        if merges_rows && !self.removals.members.contains(&key.issuer) {
            self.removals.members.extend(&key.removals.members);
        }
        self.keys.insert(key.issuer, key.clone());
    }

    fn accepts(&self, key: &Key) -> bool {
        self.removals.trust(key.issuer, &key.removals)
    }

    fn check(&self, sites: &[Self]) -> Result<(), String> {
        for key in self.keys.values().filter(|key| self.accepts(key)) {
            for &removed in &self.removals.members {
                if key.issuer == removed || sites[removed as usize].seen.contains(key) {
                    return Err(format!("the removed site {removed} can issue credentials"));
                }
            }
        }
        Ok(())
    }
}

pub(crate) fn run(seed: u64) -> Result<(), String> {
    let mut random = Random::new(seed);
    let mut sites = vec![Site::default(); SITES as usize];
    let mut sent = vec![Vec::new(); SITES as usize];
    let mut remaining: BTreeSet<u32> = (0..SITES).collect();
    for _ in 0..random.below(40) {
        let at = random.index(sites.len());
        let other = (at as u32 + 1 + random.below(u64::from(SITES) - 1) as u32) % SITES;
        if random.one_in(12) {
            sites[at].removals.members.insert(other);
            remaining.remove(&other);
        }
        sent[at].extend(answer(&mut sites, other, at as u32));
        // An answer can arrive late, and its rows can be refused.
        if let Some(key) = sent[at].get(random.index(sent[at].len() + 1)) {
            sites[at].receive(key, random.one_in(2));
        }
        sites.iter().try_for_each(|site| site.check(&sites))?;
    }
    for is_last_round in [false, true] {
        for &at in &remaining {
            for &other in &remaining {
                let key = answer(&mut sites, other, at).ok_or("a member is refused")?;
                sites[at as usize].receive(&key, true);
                if is_last_round && !sites[at as usize].accepts(&key) {
                    return Err(format!("the site {at} refuses the credentials of {other}"));
                }
            }
        }
    }
    Ok(())
}
