//! A site whose entries take time, whose metadata can be full, and whose processes can crash.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_fakes::FakeMetadata;
use cairn_fakes::keyspace::cluster::ClusterKey;
use cairn_fakes::keyspace::site::ProgressKey;
use cairn_rpc::{MetadataError, MetadataService};
use cairn_service_testing::{TestGateway, new_metadata};
use cairn_telemetry::Registry;
use cairn_wire::commands::{Space, space};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Answer, Query, Reply};
use cairn_world::lock;
use tokio::task::JoinSet;

use super::lines::{LineConditions, Port};
use super::observer::Observer;
use crate::Exchange;

const ENTRY_TIME: Duration = Duration::from_millis(10);
/// While a round is merged in part, entries take so long that other sites pull meanwhile.
const MERGING_ENTRY_TIME: Duration = Duration::from_millis(400);
/// How often the leader looks for work.
const UPKEEP_EVERY: Duration = Duration::from_secs(1);

/// The way to the metadata of a site.
#[derive(Debug)]
pub(super) struct ObservedMetadata {
    metadata: Arc<FakeMetadata>,
    place: usize,
    observer: Arc<Observer>,
    /// Commands that need more are refused.
    pub(super) free: Mutex<Space>,
}

#[boxed]
impl MetadataService for ObservedMetadata {
    async fn propose(
        &self,
        session: u64,
        operation: u64,
        command: Command,
    ) -> Result<Reply, MetadataError> {
        let may_merge = matches!(command, Command::ChangeRounds(_) | Command::MergeDelta(_));
        let progress = self.metadata.row(&ProgressKey).unwrap_or_default();
        let is_slow = may_merge && !progress.merging.is_empty();
        tokio::time::sleep(if is_slow {
            MERGING_ENTRY_TIME
        } else {
            ENTRY_TIME
        })
        .await;
        if space(&command) > *lock(&self.free) {
            return Err(MetadataError::Full);
        }
        let reply = self.metadata.propose(session, operation, command).await;
        if may_merge {
            self.observer.check(self.place);
        }
        reply
    }

    async fn query(&self, query: Query) -> Result<Answer, MetadataError> {
        self.metadata.query(query).await
    }

    async fn keep_alive(&self, _: &[u64], _: u32) -> Result<(), MetadataError> {
        Ok(())
    }
}

pub(super) struct Site {
    pub(super) place: usize,
    pub(super) gateway: TestGateway,
    pub(super) route: Arc<ObservedMetadata>,
    pub(super) has_full_disk: bool,
    lines: Arc<Mutex<LineConditions>>,
    running: Option<(Arc<Exchange>, JoinSet<()>)>,
}

/// Creates an empty cluster.
pub(super) fn new_cluster(place: usize) -> TestGateway {
    let number = u8::try_from(place + 1).unwrap();
    let metadata = new_metadata();
    metadata.change_row(&ClusterKey, |row| {
        row.cluster = vec![number; 16].into();
        row.site = number.into();
    });
    TestGateway::over(metadata, number.into())
}

async fn lead(route: Arc<ObservedMetadata>) {
    loop {
        match route.metadata.next_site_command() {
            Some(command) => drop(route.propose(0, 0, command).await),
            None => tokio::time::sleep(UPKEEP_EVERY).await,
        }
    }
}

impl Site {
    pub(super) fn new(
        place: usize,
        gateway: TestGateway,
        observer: &Arc<Observer>,
        lines: &Arc<Mutex<LineConditions>>,
    ) -> Self {
        let route = Arc::new(ObservedMetadata {
            metadata: Arc::clone(&gateway.metadata),
            place,
            observer: Arc::clone(observer),
            free: Mutex::new(Space::Contents),
        });
        Self {
            place,
            gateway,
            route,
            has_full_disk: false,
            lines: Arc::clone(lines),
            running: None,
        }
    }

    pub(super) fn name(&self) -> String {
        format!("site-{}", self.place)
    }

    pub(super) fn exchange(&self) -> &Exchange {
        &self.running.as_ref().expect("the site runs").0
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(super) fn accepts_writes(&self) -> bool {
        self.is_running() && !self.has_full_disk && *lock(&self.route.free) == Space::Contents
    }

    pub(super) fn start(&mut self, seed: u64) {
        self.gateway = self.gateway.successor(self.route.clone(), seed);
        let service = Arc::clone(&self.gateway.service);
        let exchange = Arc::new(Exchange::new(Arc::clone(&service), "gateway".to_owned()));
        exchange.connect(Arc::new(Port {
            lines: Arc::clone(&self.lines),
            place: self.place,
        }));
        let mut tasks = JoinSet::new();
        tasks.spawn(async move { service.sessions.keep(&service.tasks).await });
        tasks.spawn(lead(Arc::clone(&self.route)));
        let running = Arc::clone(&exchange);
        tasks.spawn(async move { running.keep(&Registry::default()).await });
        self.running = Some((exchange, tasks));
    }

    /// Ends the gateway and the leader, wherever they are.
    pub(super) fn crash(&mut self) {
        self.running = None;
        lock(&self.lines).servers.remove(&self.place);
        for session in self.gateway.metadata.open_sessions() {
            self.gateway.metadata.expire(session);
        }
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        // The lines and the gateway refer to each other.
        lock(&self.lines).servers.remove(&self.place);
    }
}
