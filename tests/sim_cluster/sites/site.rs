//! A cluster as a site, and the requests of its operator.

use std::sync::Arc;
use std::time::Duration;

use cairn_api::sites::{Report, State};
use cairn_boxed::boxed;
use cairn_compat_suite::Call;
use cairn_tests::simulated::transport::{Answer, Received, Transport};
use cairn_tests::sites::SiteClient;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::World;
use super::clients;
use super::wan::Place;
use crate::clock::TrueTime;
use crate::cluster::{Cluster, FIRST_GATEWAY, GATEWAYS};
use crate::faults::{Faults, Kind};
use crate::focus::Focus;

/// Longest wait for a response.
const ANSWER: Duration = Duration::from_secs(60);
/// Time limit for a request of the operator with all its repetitions.
const PATIENCE: Duration = Duration::from_secs(600);
/// Time limit for the sites to catch up with each other.
const SETTLING: Duration = Duration::from_secs(20 * 60);
/// How long a short change log keeps changes. It keeps them four times as long for a site that lacks them.
pub(super) const SHORT_LOG: Duration = Duration::from_secs(120);

pub(crate) struct Site {
    pub(crate) cluster: Cluster,
    pub(crate) faults: Faults,
    pub(crate) door: Door,
}

/// Where clients reach a site.
#[derive(Clone)]
pub(crate) struct Door {
    pub(crate) place: usize,
    pub(crate) name: String,
    transport: Arc<dyn Transport>,
    time: TrueTime,
}

impl Door {
    pub(crate) fn new(place: usize, name: String, cluster: &Cluster) -> Self {
        let (gateways, time) = (Arc::clone(&cluster.gateways), cluster.time);
        let transport = Arc::new(crate::clients::Clients { gateways, time });
        Self {
            place,
            name,
            transport,
            time,
        }
    }

    /// Sends a request once, to the gateway that `choice` selects. Returns the response, if there was one.
    pub(crate) async fn send(&self, choice: u64, call: Call) -> Option<Answer> {
        let gateway = usize::try_from(choice % GATEWAYS).unwrap();
        match tokio::time::timeout(ANSWER, self.transport.send(gateway, call)).await {
            Ok(Received::Answer(answer)) => Some(answer),
            _ => None,
        }
    }

    /// Repeats a request until it has a response that is no error of a server.
    pub(crate) async fn ask(&self, call: Call) -> Result<Answer, String> {
        let (begun, mut attempts) = (self.time.elapsed(), 0);
        loop {
            attempts += 1;
            match self.send(attempts, call.clone()).await {
                Some(answer) if answer.status < 500 => return Ok(answer),
                last if self.time.elapsed() - begun > PATIENCE => {
                    return Err(self.failed(&call, last));
                }
                _ => tokio::time::sleep(Duration::from_secs(2)).await,
            }
        }
    }

    /// Like [`Door::ask`], for a request that must succeed.
    pub(crate) async fn must(&self, call: Call) -> Result<Answer, String> {
        match self.ask(call.clone()).await? {
            answer if answer.status < 300 => Ok(answer),
            refusal => Err(self.failed(&call, Some(refusal))),
        }
    }

    fn failed(&self, call: &Call, answer: Option<Answer>) -> String {
        let answer = answer.map(|answer| (answer.status, answer.text()));
        format!(
            "{} answers {} {} with {answer:?}",
            self.name, call.method, call.path
        )
    }

    /// Calls the JSON API.
    pub(crate) async fn admin<T: DeserializeOwned>(
        &self,
        method: &str,
        path: &str,
        document: Option<Value>,
    ) -> Result<T, String> {
        let call =
            Call::new(method, path).body(document.map(|one| one.to_string()).unwrap_or_default());
        serde_json::from_slice(&self.must(call).await?.body)
            .map_err(|error| format!("{path}: {error}"))
    }

    /// Removes a site, whatever it has not delivered yet.
    pub(crate) async fn remove_site(&self, name: &str) -> Result<Answer, String> {
        let call = Call::new("DELETE", &format!("v1/sites/{name}"));
        self.must(call.query("force", "true")).await
    }

    pub(crate) async fn report(&self) -> Result<Report, String> {
        self.admin("GET", "v1/sites", None).await
    }
}

#[boxed]
impl SiteClient for Door {
    async fn answer(&self, call: Call) -> Result<Answer, String> {
        self.ask(call).await
    }
}

impl World {
    /// Returns the door at a place. After the last place comes the first one.
    pub(super) fn door(&self, place: usize) -> Door {
        self.sites
            .get(place % self.sites.len())
            .unwrap()
            .door
            .clone()
    }

    fn addresses(&self, place: usize) -> Vec<String> {
        if self.behind_nat.contains(&place) {
            return Vec::new();
        }
        let on_lines = Place(self.wan.clone(), place);
        (FIRST_GATEWAY..FIRST_GATEWAY + GATEWAYS)
            .map(|id| on_lines.address(id))
            .collect()
    }

    /// Returns the addresses that a sponsor has to call, so that a cluster can join.
    fn to_call(&self, sponsor: usize, joining: usize) -> Vec<String> {
        if self.behind_nat.contains(&sponsor) {
            self.addresses(joining)
        } else {
            Vec::new()
        }
    }

    /// Gives one of the sites behind NAT addresses, and tells all of them.
    pub(super) async fn open_port(&mut self) -> Result<(), String> {
        let places = self.behind_nat.clone();
        self.behind_nat.start += 1;
        let path = format!("v1/sites/{}", self.door(places.start).name);
        let document = json!({ "addresses": self.addresses(places.start) });
        for place in places {
            self.door(place)
                .admin::<Report>("PUT", &path, Some(document.clone()))
                .await?;
        }
        Ok(())
    }

    /// Creates a cluster that is no site yet.
    pub(super) async fn create_store(&mut self, place: usize) -> Result<Site, String> {
        let mut cluster = Cluster::new(self.random.next_u64(), self.time, self.trace.clone());
        cluster.place = Some(Place(self.wan.clone(), place));
        cluster.create().await?;
        cluster.until_level().await?;
        let name = format!("site-{place}-{}", self.time.elapsed().as_secs());
        let door = Door::new(place, name, &cluster);
        // The gateways learn the feature level with their next view.
        tokio::time::sleep(Duration::from_secs(15)).await;
        if self.has_short_logs {
            cluster.keep_changes(SHORT_LOG).await?;
        }
        // A site waits for the changes of a clock that is years ahead. The events have jumps that end.
        let faults =
            Faults::draw(self.random.next_u64(), &Focus::default()).without(Kind::ClockJump);
        Ok(Site {
            cluster,
            faults,
            door,
        })
    }

    /// Returns the request with which a cluster joins the other sites, unless there are none.
    pub(super) async fn joining(&self, door: &Door) -> Result<Option<Map<String, Value>>, String> {
        let others = self
            .sites
            .iter()
            .filter(|site| site.door.place != door.place);
        let Some(sponsor) = others.max_by_key(|site| !self.behind_nat.contains(&site.door.place))
        else {
            return Ok(None);
        };
        let call = self.to_call(sponsor.door.place, door.place);
        let mut joining: Map<String, Value> = sponsor
            .door
            .admin("POST", "v1/site/token", Some(json!({ "call": call })))
            .await?;
        joining.insert("name".to_owned(), door.name.clone().into());
        joining.insert("addresses".to_owned(), self.addresses(door.place).into());
        Ok(Some(joining))
    }

    /// Creates a cluster. It becomes the first site, or joins another one.
    pub(super) async fn create_site(&mut self, place: usize) -> Result<Site, String> {
        let site = self.create_store(place).await?;
        let door = &site.door;
        if let Some(joining) = self.joining(door).await? {
            door.admin::<Report>("POST", "v1/site/join", Some(joining.into()))
                .await?;
            return Ok(site);
        }
        clients::prepare(door).await?;
        let call = self.to_call(place, place + 1);
        let first = json!({ "name": door.name, "call": call, "addresses": self.addresses(place), "versioning": true });
        door.admin::<Value>("POST", "v1/site/token", Some(first))
            .await?;
        Ok(site)
    }

    /// Waits until every site accepts writes and knows that the others lack nothing.
    pub(super) async fn settle(&self) -> Result<(), String> {
        let (begun, mut quiet) = (self.time.elapsed(), 0);
        // Deltas can cause further changes, such as a bucket that is kept.
        while quiet < 3 {
            tokio::time::sleep(Duration::from_secs(2)).await;
            quiet += 1;
            for site in &self.sites {
                let report = site.door.report().await?;
                let is_in_step = report
                    .peers
                    .iter()
                    .all(|peer| peer.pending_changes == Some(0) && peer.lag_seconds == Some(0));
                if report.state == State::Ready
                    && report.peers.len() + 1 == self.sites.len()
                    && is_in_step
                {
                    continue;
                }
                quiet = 0;
                if self.time.elapsed() - begun > SETTLING {
                    return Err(format!(
                        "the sites do not catch up with each other: {}",
                        self.describe().await?
                    ));
                }
            }
        }
        Ok(())
    }

    async fn describe(&self) -> Result<String, String> {
        let mut all = Vec::new();
        for site in &self.sites {
            let report = site.door.report().await?;
            let peers = report.peers.into_iter().map(|peer| {
                (
                    peer.site.name,
                    peer.pending_changes,
                    peer.waiting_versions,
                    peer.problem,
                )
            });
            all.push(format!(
                "{} {:?} {:?}",
                site.door.name,
                report.state,
                peers.collect::<Vec<_>>()
            ));
        }
        Ok(all.join("; "))
    }
}
