//! Simulates four clusters that keep logs of receipts and are witnesses of each other. Three signatures count.
//!
//! ```text
//!   [ clients and a storm ─> heal ] x rounds ─> one witness is down ─> checks of all logs
//!     ─> one site shows two histories ─> with --restore, another one is restored from a backup
//! ```

mod checks;
mod fork;
mod lines;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_model::planted::Bug;
use cairn_receipts::{ReceiptLogs, WitnessReport};
use cairn_tlog::Policy;
use cairn_world::buggify;
use cairn_world::sim::SeededRng;
use futures_util::future::{join_all, try_join_all};
use serde_json::{Value, json};

use crate::clock::TrueTime;
use crate::cluster::Cluster;
use crate::faults::{Faults, Kind};
use crate::focus::Focus;
use crate::options::Options;
use crate::sites::Outcome;
use crate::sites::site::{Door, Site};
use crate::trace::Trace;
use lines::Lines;

const SITES: usize = 4;
const LOG: &str = "v1/buckets/proven/receipts";

struct World {
    sites: Vec<Site>,
    lines: Arc<Lines>,
    policy: Policy,
    random: SeededRng,
    time: TrueTime,
    /// The positions of the changes that each site has acknowledged.
    acknowledged: [Vec<String>; SITES],
}

pub(crate) async fn run(options: &Options, time: TrueTime, trace: &Trace) -> Outcome {
    let mut world = World {
        sites: Vec::new(),
        lines: Arc::default(),
        policy: Policy::default(),
        random: SeededRng::new(options.seed ^ 0x7106),
        time,
        acknowledged: Default::default(),
    };
    let failure = world.drive(options, trace).await.err();
    let mut outcome = Outcome {
        violations: failure.into_iter().collect(),
        acknowledged: BTreeMap::from([("change", world.acknowledged.concat().len() as u64)]),
        ..Outcome::default()
    };
    for site in world.sites {
        outcome.calls += site.cluster.network.counts().calls;
        outcome.violations.extend(site.faults.violations);
        for (name, count) in site.faults.counts {
            *outcome.faults.entry(name).or_default() += count;
        }
    }
    outcome
}

/// Creates a cluster with a log and a witness. Returns their keys too.
async fn create_site(
    place: usize,
    mut cluster: Cluster,
    faults: Faults,
) -> Result<(Site, String, String), String> {
    cluster.create().await?;
    cluster.until_level().await?;
    // The gateways learn the feature level with their next view.
    tokio::time::sleep(Duration::from_secs(15)).await;
    let door = Door::new(place, format!("site-{place}"), &cluster);
    for bucket in ["proven", "logs"] {
        door.must(Call::new("PUT", bucket).header("x-amz-bucket-object-lock-enabled", "true"))
            .await?;
    }
    let log: ReceiptLogs = door
        .admin(
            "PUT",
            LOG,
            Some(json!({ "to": "logs", "every_seconds": 5 })),
        )
        .await?;
    let witness: WitnessReport = door
        .admin("PUT", "v1/witness", Some(json!({ "name": door.name })))
        .await?;
    Ok((
        Site {
            cluster,
            faults,
            door,
        },
        log.log.key,
        witness.key.unwrap(),
    ))
}

/// Writes, tags and deletes objects for a while. Returns the positions of what was acknowledged.
async fn work(door: Door, mut random: SeededRng, time: TrueTime, lasting: Duration) -> Vec<String> {
    let (end, mut positions) = (time.elapsed() + lasting, Vec::new());
    while time.elapsed() < end {
        let path = format!("proven/{}", random.below(5));
        let call = match random.below(8) {
            0 => Call::new("DELETE", &path),
            1 => Call::new("DELETE", &path).query("tagging", ""),
            // Many changes of one entry let the log cross the borders of its tiles.
            2 => {
                let keys: String = (0..30)
                    .map(|key| format!("<Object><Key>gone-{key}</Key></Object>"))
                    .collect();
                let body = format!("<Delete>{keys}</Delete>");
                let digest = cairn_compat_suite::checksums::content_md5(body.as_bytes());
                Call::new("POST", "proven")
                    .query("delete", "")
                    .header("content-md5", &digest)
                    .body(body)
            }
            _ => Call::new("PUT", &path).body(path.clone()),
        };
        let answer = door.send(random.next_u64(), call).await;
        positions
            .extend(answer.and_then(|answer| Some(answer.header("x-cairn-position")?.to_owned())));
        tokio::time::sleep(Duration::from_millis(random.below(1_500))).await;
    }
    positions
}

impl World {
    async fn drive(&mut self, options: &Options, trace: &Trace) -> Result<(), String> {
        self.create(trace).await?;
        for _ in 0..options.rounds {
            self.storm(options).await?;
        }
        let down = usize::try_from(self.random.below(SITES as u64)).unwrap();
        self.lines.set_down(Some(down));
        for place in 0..SITES {
            self.check_log(place).await?;
        }
        self.lines.set_down(None);
        self.show_two_histories().await?;
        if options.restore || options.plant == Some(Bug::ReceiptLogOutlivesRestore) {
            self.check_restore().await
        } else {
            Ok(())
        }
    }

    async fn create(&mut self, trace: &Trace) -> Result<(), String> {
        let creating = (0..SITES).map(|place| {
            let mut cluster = Cluster::new(self.random.next_u64(), self.time, trace.clone());
            cluster.witnesses = Some(self.lines.clone());
            let faults = Faults::draw(self.random.next_u64(), &Focus::default());
            create_site(place, cluster, faults.without(Kind::ClockJump))
        });
        let (mut file, mut logs) = (String::new(), Vec::new());
        for (site, log, witness) in try_join_all(creating).await? {
            let name = &site.door.name;
            file += &format!("log {log}\nwitness {name} {witness} http://{name}/v1/witness\n");
            logs.push(log);
            self.lines.add(site.door.clone());
            self.sites.push(site);
        }
        file += "group sites 3 site-0 site-1 site-2 site-3\nquorum sites\n";
        for Site { door, .. } in &self.sites {
            for log in &logs {
                door.admin::<Value>(
                    "POST",
                    "v1/witness/logs",
                    Some(json!({ "key": log, "trusted": true })),
                )
                .await?;
            }
            door.admin::<Value>(
                "PUT",
                "v1/receipts/witnesses",
                Some(json!({ "policy": file })),
            )
            .await?;
        }
        self.policy = Policy::parse(&file).map_err(|why| why.0)?;
        Ok(())
    }

    /// Lets clients work at all sites while the first and some others have faults.
    async fn storm(&mut self, options: &Options) -> Result<(), String> {
        let (random, time) = (&mut self.random, self.time);
        let clients = self.sites.iter().map(|site| {
            work(
                site.door.clone(),
                SeededRng::new(random.next_u64()),
                time,
                options.storm,
            )
        });
        let clients = join_all(clients);
        if !options.calm {
            buggify::begin_with(random.next_u64(), &[], &[]);
        }
        let hit = self
            .sites
            .iter_mut()
            .filter(|site| !options.calm && (site.door.place == 0 || random.chance(1, 3)));
        let storms = join_all(hit.map(|site| site.faults.storm(&mut site.cluster, options.storm)));
        let (positions, _) = tokio::join!(clients, storms);
        buggify::end();
        for (all, new) in self.acknowledged.iter_mut().zip(positions) {
            all.extend(new);
        }
        try_join_all(
            self.sites
                .iter_mut()
                .map(|site| site.faults.heal(&mut site.cluster)),
        )
        .await
        .map(drop)
    }

    fn door(&self, place: usize) -> &Door {
        &self.sites.get(place).unwrap().door
    }
}
