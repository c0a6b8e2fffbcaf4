//! Random changes of one user at three sites: its groups, its tags, an inline policy, and its deletion.
//!
//! Each group and each action of the policy is granted only once. So a site that has heard of a revocation must never
//! show that permission again, and a group or a tag that nobody has removed must reach all sites.

use std::collections::BTreeSet;

use cairn_sites::{PartedRow, SiteVectors, Stamp, Vector, parts};
use serde_json::{Value, json};

use crate::random::Random;

const SITES: usize = 3;
const USER: u32 = 1;
/// Stands for the user itself among the things that can be revoked.
const EXISTENCE: &str = "user";

/// A user as clients see it.
#[derive(Default)]
struct User {
    groups: Vec<String>,
    tags: Vec<String>,
    actions: Vec<String>,
}

impl User {
    fn read(row: &PartedRow) -> Option<Self> {
        let document: Value = serde_json::from_slice(&parts::join(row.values.as_ref()?)).ok()?;
        let list = |value: &Value| serde_json::from_value(value.clone()).unwrap_or_default();
        let policy = document["policies"]["inline"]["own"]
            .as_str()
            .unwrap_or_default();
        let policy: Value = serde_json::from_str(policy).unwrap_or_default();
        Some(Self {
            groups: list(&document["groups"]),
            tags: list(&document["tags"]),
            actions: list(&policy["Statement"][0]["Action"]),
        })
    }

    fn values(&self) -> parts::PartValues {
        let mut document = json!({ "groups": self.groups, "tags": self.tags });
        if !self.actions.is_empty() {
            let policy = json!({"Statement": [{"Effect": "Allow", "Action": self.actions}]});
            document["policies"] = json!({"inline": {"own": policy.to_string()}});
        }
        parts::split(USER, document.to_string().as_bytes())
    }
}

#[derive(Clone, Default)]
struct Site {
    row: PartedRow,
    /// What this site has heard of, which the rules do not read.
    added: BTreeSet<String>,
    revoked: BTreeSet<String>,
}

impl Site {
    fn change(&mut self, random: &mut Random, stamp: Stamp) {
        let Some(mut user) = User::read(&self.row) else {
            return;
        };
        if random.one_in(60) {
            self.revoked.insert(EXISTENCE.to_owned());
            return self.row.write(stamp, None);
        }
        let kind = random.below(3);
        let list = match kind {
            0 => &mut user.actions,
            1 => &mut user.groups,
            _ => &mut user.tags,
        };
        if list.is_empty() || random.one_in(2) {
            list.push(stamp.time_ms.to_string());
            // A conflict may drop an action.
            self.added
                .extend(list.last().filter(|_| kind != 0).cloned());
        } else {
            self.revoked.insert(list.remove(random.index(list.len())));
        }
        self.row.write(stamp, Some(user.values()));
    }

    /// Returns whether the row has changed.
    fn merge(&mut self, other: &Self, stamp: Stamp) -> Result<bool, String> {
        let vectors = SiteVectors {
            own: &Vector::default(),
            sender: &Vector::default(),
        };
        let merged = self.row.merge(&other.row, vectors, || stamp).row;
        let is_changed = merged != self.row;
        self.row = merged;
        self.added.extend(other.added.iter().cloned());
        self.revoked.extend(other.revoked.iter().cloned());
        self.check().map(|()| is_changed)
    }

    fn check(&self) -> Result<(), String> {
        let user = User::read(&self.row);
        if user.is_none() != self.revoked.contains(EXISTENCE) {
            return Err("a deleted user is back, or another one is gone".to_owned());
        }
        let Some(user) = user else {
            return Ok(());
        };
        let shown = [user.groups, user.tags, user.actions].concat();
        if let Some(back) = shown.iter().find(|one| self.revoked.contains(*one)) {
            return Err(format!(
                "the permission or tag {back} was revoked, and is back"
            ));
        }
        match self
            .added
            .difference(&self.revoked)
            .find(|one| !shown.contains(one))
        {
            Some(lost) => Err(format!("the group or tag {lost} is lost")),
            None => Ok(()),
        }
    }
}

pub(crate) fn run(seed: u64) -> Result<(), String> {
    let mut random = Random::new(seed);
    let mut clock = Clock::default();
    let mut first = Site::default();
    first
        .row
        .write(clock.draw(0), Some(User::default().values()));
    let mut sent = vec![first.clone()];
    let mut sites = vec![first; SITES];
    for _ in 0..random.below(40) {
        let at = random.index(SITES);
        if random.one_in(2) {
            sites[at].change(&mut random, clock.draw(at));
        } else {
            sites[at].merge(&sent[random.index(sent.len())], clock.draw(at))?;
        }
        sent.push(sites[at].clone());
    }
    heal(&mut sites, |at, site, other| {
        site.merge(other, clock.draw(at))
    })?;
    if sites
        .iter()
        .all(|site| site.row.values == sites[0].row.values)
    {
        Ok(())
    } else {
        Err("the sites have different users".to_owned())
    }
}

/// Gives each change a later stamp.
#[derive(Default)]
pub(crate) struct Clock(u64);

impl Clock {
    pub(crate) fn draw(&mut self, site: usize) -> Stamp {
        self.0 += 1;
        Stamp {
            time_ms: self.0,
            site: site as u32 + 1,
            ..Stamp::default()
        }
    }
}

/// Lets all sites merge the others at the same time, so that their corrections cross, until no merge changes anything.
pub(crate) fn heal<S: Clone>(
    sites: &mut [S],
    mut merge: impl FnMut(usize, &mut S, &S) -> Result<bool, String>,
) -> Result<(), String> {
    for _ in 0..10 {
        let before = sites.to_vec();
        let mut is_changed = false;
        for (at, site) in sites.iter_mut().enumerate() {
            for step in 1..before.len() {
                is_changed |= merge(at, site, &before[(at + step) % before.len()])?;
            }
        }
        if !is_changed {
            return Ok(());
        }
    }
    Err("the corrections never end".to_owned())
}
