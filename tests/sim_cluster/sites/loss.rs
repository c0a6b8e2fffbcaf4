//! A site is destroyed at a random moment. Each bucket at a survivor must then have its changes up to one moment, and none
//! after it. That must also hold at every earlier time, except in the middle of a merge.

mod writer;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use cairn_compat_suite::Call;
use cairn_fakes::key_states;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::round::{OwedKey, QueueKey};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GetDigest, GetSiteProgress};
use cairn_world::Disk as _;
use serde_json::{Value, json};

use self::writer::WrittenBucket;
use super::World;
use super::site::Site;
use crate::machine::End;
use crate::{look, observe};

const SECOND: Duration = Duration::from_secs(1);
/// How often the survivors are compared with the history.
const LOOK_EVERY: Duration = Duration::from_millis(25);
/// Long enough for all sites to hear of a removal.
const MOMENT: Duration = Duration::from_secs(20);
/// Time limit for a survivor to merge or drop its waiting rows.
const MERGING_SECONDS: u64 = 300;
const SLOW_LINE: &str = "64KiB";

/// What the site that is lost has written, and what the others were seen to have.
struct Loss {
    place: usize,
    buckets: Vec<WrittenBucket>,
    /// By the place of a survivor and the name of a bucket.
    copies: BTreeMap<(usize, String), SeenCopy>,
}

#[derive(Default)]
struct SeenCopy {
    digest: Bytes,
    /// The moments that it has had, in order.
    moments: Vec<usize>,
}

impl Loss {
    /// Compares the buckets of a survivor with the history, if they have changed.
    fn compare(&mut self, site: &Site) -> Result<(), String> {
        let Some(view) = observe::leader_view(&site.cluster) else {
            return Ok(());
        };
        let view = view.as_ref();
        let progress = observe::answer(view, Asked::GetSiteProgress(GetSiteProgress {}));
        let Kind::SiteProgress(progress) = progress else {
            return Err("a survivor has no progress".to_owned());
        };
        for WrittenBucket { name, history, .. } in &self.buckets {
            let query = GetDigest {
                bucket: name.clone(),
                owner: "root".to_owned(),
            };
            let Kind::Digest(digest) = observe::answer(view, Asked::GetDigest(query)) else {
                return Err(format!("{name} has no digest"));
            };
            let seen = self.copies.entry((site.door.place, name.clone()));
            let seen = seen.or_default();
            let is_merging = progress.merging.iter().any(|round| round.bucket == *name);
            if is_merging || seen.digest == digest.versions {
                continue;
            }
            let earliest = seen.moments.last().copied().unwrap_or(0);
            let moment = history.moment_of(&key_states(view, name, ""), earliest);
            let moment = moment.map_err(|why| format!("{name} at {}: {why}", site.door.name))?;
            seen.moments.push(moment);
            seen.digest = digest.versions;
        }
        Ok(())
    }

    fn moments(&self, place: usize, bucket: &str) -> &[usize] {
        let seen = self.copies.get(&(place, bucket.to_owned()));
        seen.map_or(&[], |seen| seen.moments.as_slice())
    }
}

fn has_rows(site: &Site, prefix: u8) -> bool {
    observe::leader_view(&site.cluster).is_none_or(|view| observe::has_rows(view.as_ref(), prefix))
}

impl World {
    pub(super) async fn lose_site(&mut self, place: usize) -> Result<(), String> {
        // Sites without an address cannot reach each other without their relay.
        if self.behind_nat.len() > 1 && !self.behind_nat.contains(&place) {
            self.open_port().await?;
        }
        let mut loss = Loss {
            place,
            buckets: WrittenBucket::create_both(&self.door(place)).await?,
            copies: BTreeMap::new(),
        };
        self.settle().await?;
        self.rewrite_busy_key(&mut loss).await?;
        self.write_through_faults(&mut loss).await?;

        let mut lost = self.sites.remove(place);
        lost.cluster.crash_all(End::PowerCut);
        self.end_faults();
        let pause = Duration::from_millis(self.random.below(10_000));
        self.watch(&mut loss, pause).await?;
        self.door(0).remove_site(&lost.door.name).await?;
        self.check_survivors(&mut loss).await?;
        self.check_repairs().await?;
        self.ignore_removed_site(lost).await
    }

    /// Lets time pass, and compares the survivors with the history.
    async fn watch(&self, loss: &mut Loss, lasting: Duration) -> Result<(), String> {
        let end = self.time.elapsed() + lasting;
        loop {
            for site in &self.sites {
                if site.door.place != loss.place {
                    loss.compare(site)?;
                }
            }
            if self.time.elapsed() >= end {
                return Ok(());
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    async fn limit_bandwidth(&self, place: usize, limit: Option<&str>) -> Result<(), String> {
        let (door, document) = (self.door(place), json!({ "limit": limit }));
        door.admin::<Value>("PUT", "v1/site/bandwidth", Some(document))
            .await
            .map(drop)
    }

    /// Each version of the key lives for a second, and needs more than two seconds to travel.
    async fn rewrite_busy_key(&mut self, loss: &mut Loss) -> Result<(), String> {
        let slow = (loss.place + 1) % self.sites.len();
        self.limit_bandwidth(slow, Some(SLOW_LINE)).await?;
        // The gateway that pulls reads the limit within this time.
        self.watch(loss, 6 * SECOND).await?;
        for _ in 0..30 {
            let origin = self.sites.get(loss.place).unwrap();
            let plain = loss.buckets.first_mut().unwrap();
            plain.put(origin, &mut self.random, "busy", 160_000).await?;
            self.watch(loss, SECOND).await?;
        }
        let moments = loss.moments(slow, &loss.buckets.first().unwrap().name);
        if moments.len() < 4 {
            return Err(format!(
                "of 30 versions of a busy key, only these have arrived: {moments:?}"
            ));
        }
        if self.random.chance(1, 2) {
            self.limit_bandwidth(slow, None).await?;
        }
        Ok(())
    }

    async fn write_through_faults(&mut self, loss: &mut Loss) -> Result<(), String> {
        let count = self.sites.len();
        // This site gets the changes only from a third one.
        let is_relayed = count > 2 && self.random.chance(2, 3);
        let distant = is_relayed.then_some((loss.place + 2) % count);
        let steps = 30 + self.random.below(60);
        let burst = self.random.below(steps);
        for step in 0..steps {
            if step == burst {
                self.end_faults();
                self.wan.isolate(loss.place);
            } else if self.random.chance(1, 10) {
                self.change_faults(loss.place).await?;
            }
            let origin = self.sites.get(loss.place).unwrap();
            let choice = usize::from(self.random.chance(1, 2));
            let bucket = loss.buckets.get_mut(choice).unwrap();
            let mut pause_ms = *self.random.pick(&[0, 0, 100, 300, 1_500]).unwrap();
            if step == burst {
                bucket.burst(origin, &mut self.random).await?;
                self.wan.mend();
                pause_ms = self.random.below(40_000);
            } else {
                bucket.change(origin, &mut self.random).await?;
            }
            if let Some(distant) = distant {
                self.wan.cut(distant, loss.place);
            }
            self.watch(loss, Duration::from_millis(pause_ms)).await?;
        }
        Ok(())
    }

    /// Begins a fault of a survivor or of its line, or ends all faults.
    async fn change_faults(&mut self, lost: usize) -> Result<(), String> {
        let others = self.sites.len() as u64 - 1;
        let place = (lost + 1 + self.random.below(others) as usize) % self.sites.len();
        let cluster = &mut self.sites.get_mut(place).unwrap().cluster;
        let name = match self.random.below(6) {
            0 => {
                cluster.crash_all(End::PowerCut);
                cluster.start_all().await?;
                "receiver crashed"
            }
            1 => {
                for machine in cluster.machines.values() {
                    let space = machine.shards.space().map_err(|error| error.to_string())?;
                    machine.shards.set_capacity(space.total - space.free);
                }
                "receiver full"
            }
            2 => {
                self.wan.cut(place, lost);
                "receiver cut off"
            }
            _ => {
                self.end_faults();
                return Ok(());
            }
        };
        tracing::info!(name, place, "a survivor has a fault");
        *self.faults.entry(name).or_default() += 1;
        Ok(())
    }

    fn end_faults(&self) {
        self.wan.mend();
        for site in &self.sites {
            for machine in site.cluster.machines.values() {
                machine.shards.set_capacity(machine.capacity);
            }
        }
    }

    async fn check_survivors(&mut self, loss: &mut Loss) -> Result<(), String> {
        for waited in 0.. {
            self.watch(loss, SECOND).await?;
            let mut sites = self.sites.iter();
            let Some(busy) = sites.find(|site| has_rows(site, QueueKey::PREFIX)) else {
                break;
            };
            if waited == MERGING_SECONDS {
                return Err(format!("rows keep waiting at {}", busy.door.name));
            }
        }
        self.settle().await?;
        for seen in loss.copies.values_mut() {
            seen.digest.clear();
        }
        self.watch(loss, SECOND).await?;
        for WrittenBucket { name, history, .. } in &loss.buckets {
            let last = |site: &Site| loss.moments(site.door.place, name).last().copied();
            let moments: Vec<Option<usize>> = self.sites.iter().map(last).collect();
            let first = moments.first().copied().flatten();
            let agree = moments.iter().all(|one| one.is_some() && *one == first);
            self.ledger.require(agree, || {
                format!("the survivors have {name} at the moments {moments:?}")
            });
            if first < Some(history.end()) {
                *self.faults.entry("bucket lost with a backlog").or_default() += 1;
            }
            for site in &self.sites {
                writer::read_objects(site, name).await?;
            }
        }
        for site in &self.sites {
            self.ledger.note_all(look::audit_violations(&site.cluster)?);
            self.ledger.require(!has_rows(site, OwedKey::PREFIX), || {
                format!("{} is owed versions that were readable", site.door.name)
            });
        }
        Ok(())
    }

    /// Starts the removed site again. Nothing that it does may reach the others.
    async fn ignore_removed_site(&mut self, mut removed: Site) -> Result<(), String> {
        removed.cluster.start_all().await?;
        tokio::time::sleep(MOMENT).await;
        // It refuses this if it has learnt of its removal.
        let late = Call::new("PUT", "locked/after-removal");
        removed.door.send(0, late).await;
        tokio::time::sleep(MOMENT).await;
        for site in &self.sites {
            let found = site.door.ask(Call::new("HEAD", "locked/after-removal"));
            let status = found.await?.status;
            self.ledger.require(status == 404, || {
                format!("{} still hears a removed site", site.door.name)
            });
        }
        self.settle().await
    }
}
