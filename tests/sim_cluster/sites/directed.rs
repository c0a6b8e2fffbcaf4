//! Events after which the exchange must go on without an operator.

use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::round::QueueKey;

use super::World;
use super::clients::{BUSY, of_version, version_in};
use super::ledger::Name;
use super::site::Door;
use crate::clients::new_bytes;
use crate::cluster::Cluster;
use crate::machine::{End, Machine};
use crate::observe;

/// Long enough for a few rows to reach all sites.
const MOMENT: Duration = Duration::from_secs(10);
/// Time limit for a change to arrive. It includes a regular comparison and a repair.
const ARRIVAL: Duration = Duration::from_secs(7 * 60);

impl World {
    pub(super) async fn put_back(&mut self, place: usize) -> Result<(), String> {
        let door = self.door(place);
        let deleted = self.write(&door, "locked/deleted", 8_000).await?;
        self.settle().await?;
        let cluster = self.cluster(place);
        observe::until_mended(cluster).await?;
        cluster.crash_all(End::Kill);
        let images: Vec<_> = cluster.machines.values().map(Machine::image).collect();
        cluster.start_all().await?;

        let forgotten = self.write(&door, "locked/forgotten", 100_000).await?;
        self.settle().await?;
        door.must(of_version("DELETE", &deleted)).await?;
        self.work(MOMENT, BUSY).await?;
        self.settle().await?;

        self.wan.isolate(place);
        self.may_repair = true;
        // The others have all that clients were promised, but lifecycle rules can repeat their work.
        let now = self.time.elapsed();
        self.ledger.state().doubts.push((place, now..now));
        let cluster = self.cluster(place);
        cluster.crash_all(End::Kill);
        tokio::time::sleep(MOMENT).await;
        for (machine, image) in cluster.machines.values_mut().zip(images) {
            machine.put_back(image);
        }
        cluster.start_all().await?;
        // This change makes the vector of the site cover all that it has lost.
        let alone = self.write(&door, "locked/alone", 200).await?;
        door.must(of_version("HEAD", &deleted)).await?;
        self.wan.mend();

        let failure = "a site that was put back does not catch up";
        self.until_everywhere(&forgotten, 200, failure).await?;
        self.until_everywhere(&deleted, 404, failure).await?;
        self.until_everywhere(&alone, 200, failure).await?;
        self.settle().await
    }

    pub(super) async fn delete_on_the_way(&mut self, place: usize) -> Result<(), String> {
        let door = self.door(place);
        self.settle().await?;
        self.wan.lose_chunks();
        let large = self.write(&door, "indexed/large", 200_000).await?;
        let next = self.write(&door, "indexed/next", 200).await?;
        tokio::time::sleep(MOMENT).await;
        let early = self.door(place + 1).ask(of_version("HEAD", &next)).await?;
        self.ledger.require(early.status == 404, || {
            format!("{next:?} has passed {large:?}")
        });
        self.check_lag(place, &next.0).await?;
        self.wan.mend();
        self.settle().await?;

        // The version goes when its row has arrived, and before the receiver has asked for a hold.
        self.wan.lose_chunks();
        let large = self.write(&door, "indexed/large", 200_000).await?;
        let receiver = self.sites.get((place + 1) % self.sites.len()).unwrap();
        let end = self.time.elapsed() + MOMENT;
        while self.time.elapsed() < end
            && !observe::leader_view(&receiver.cluster)
                .is_some_and(|view| observe::has_rows(view.as_ref(), QueueKey::PREFIX))
        {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
        self.wan.isolate(place);
        let next = self.write(&door, "indexed/next", 200).await?;
        door.must(of_version("DELETE", &large)).await?;
        tokio::time::sleep(MOMENT).await;
        self.wan.mend();
        self.until_everywhere(&next, 200, "a bucket waits for a deleted version")
            .await?;
        self.settle().await
    }

    pub(super) async fn pin_connections(&mut self) -> Result<(), String> {
        let door = self.door(self.behind_nat.start);
        self.settle().await?;
        for gateway in [0, 1] {
            self.wan.pin(Some(gateway));
            let written = self.write(&door, "locked/pinned", 100_000).await?;
            let failure = "nobody pulls from a site that reaches only one gateway";
            self.until_everywhere(&written, 200, failure).await?;
        }
        self.wan.pin(None);
        self.settle().await
    }

    /// Checks that the site that has written an object shows no lag of 0 for a site that lacks it.
    pub(super) async fn check_lag(&self, place: usize, path: &str) -> Result<(), String> {
        let mut peers = self.door(place).report().await?.peers;
        peers.retain(|peer| peer.lag_seconds == Some(0));
        for door in self.sites.iter().map(|site| &site.door) {
            if peers.iter().any(|peer| peer.site.name == door.name) {
                let status = door.ask(Call::new("HEAD", path)).await?.status;
                self.ledger.require(status == 200, || {
                    format!("{} has a lag of 0, and lacks {path}", door.name)
                });
            }
        }
        Ok(())
    }

    fn cluster(&mut self, place: usize) -> &mut Cluster {
        &mut self.sites.get_mut(place).unwrap().cluster
    }

    /// Writes a new key, which the random clients leave alone.
    pub(super) async fn write(
        &mut self,
        door: &Door,
        prefix: &str,
        length: usize,
    ) -> Result<Name, String> {
        let path = format!("{prefix}-{}", self.time.elapsed().as_secs());
        let body = new_bytes(&mut self.random, length);
        let written = door.must(Call::new("PUT", &path).body(body)).await?;
        Ok((path, version_in(&written).unwrap()))
    }

    pub(super) async fn until_everywhere(
        &self,
        name: &Name,
        status: u16,
        failure: &str,
    ) -> Result<(), String> {
        let end = self.time.elapsed() + ARRIVAL;
        for door in self.sites.iter().map(|site| &site.door) {
            while door.ask(of_version("GET", name)).await?.status != status {
                if self.time.elapsed() > end {
                    return Err(format!(
                        "{failure}: {} does not answer {name:?} with {status}",
                        door.name
                    ));
                }
                tokio::time::sleep(MOMENT).await;
            }
        }
        Ok(())
    }
}
