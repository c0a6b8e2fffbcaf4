//! The cached view of the cluster: its disks, its storage classes and its partition table.
//!
//! An outdated view is safe to use, because every row of the partition table has an epoch: nodes refuse reads and
//! writes with an old epoch (`StaleEpoch`), and the commit checks the epoch with which a chunk was placed. The view is
//! refreshed regularly, and at once when a node reports that it is stale.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, RwLock};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_model::{Coding, DiskId, DomainLevel, NodeId};
use cairn_objects::lifecycle::Day;
use cairn_objects::storage_class::rank;
use cairn_objects::{Code, S3Error};
use cairn_placement::store_model::{self, ClassLayout, DiskAbility, StoreModel};
use cairn_placement::{LossRule, PartitionRow, PartitionTable, PoolTables, ShardSpread, Slot};
use cairn_wire::metadata as wire;
use cairn_wire::pools::{PoolCoding, PoolSet, STANDARD};
use cairn_world::{Clock, TaskBoard, buggify, read_lock, write_lock};

use crate::metadata::{Metadata, QueryError};
use crate::tuning;

/// The setting with the CORS origins of buckets without rules, separated by commas.
pub const CORS_ORIGINS: &str = "defaults.cors_origins";
const OBJECT_OWNERSHIP: &str = "defaults.object_ownership";

/// Returns the default CORS origins in the settings of a cluster.
#[must_use]
pub fn cors_origins(settings: &[wire::Header]) -> Vec<String> {
    setting(settings, CORS_ORIGINS)
        .unwrap_or_default()
        .split_terminator(',')
        .map(str::to_owned)
        .collect()
}

/// The node and the zone of a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Location {
    node: NodeId,
    zone: String,
}

/// A failure domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Domain<'v> {
    /// One disk.
    Disk(DiskId),
    /// One node.
    Node(NodeId),
    /// One zone.
    Zone(&'v str),
}

/// Where the chunks of a storage class are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClassPlacement {
    /// The pool.
    pub pool: u8,
    /// The coding.
    pub coding: Coding,
    /// How the pool keeps shards apart.
    pub spread: ShardSpread,
}

impl ClassPlacement {
    fn read(pools: &PoolSet<'_>, tables: &PoolTables, class: &str) -> Option<Self> {
        Self::of(pools, tables, pools.of_class(class)?)
    }

    /// Returns the placement of chunks that are stored in this way.
    pub(crate) fn of(pools: &PoolSet<'_>, tables: &PoolTables, stored: PoolCoding) -> Option<Self> {
        let PoolCoding { pool, coding } = stored;
        let rule = pools.rule(pool)?;
        let spread = ShardSpread {
            level: rule.level()?,
            per_domain: rule.most_shards(),
        };
        (tables.pool(pool)?.slots() >= coding.shards()).then_some(Self {
            pool,
            coding,
            spread,
        })
    }

    /// Returns the placement of a chunk of `length` bytes.
    #[must_use]
    pub fn for_length(self, length: u64) -> Self {
        let coding = self.coding.for_length(length);
        Self { coding, ..self }
    }
}

/// A view of the cluster.
#[derive(Debug)]
pub struct View {
    /// The number of the metadata group.
    pub group: u16,
    /// Location constraints that `CreateBucket` accepts.
    pub location_constraints: Vec<String>,
    /// The `ObjectOwnership` of a new bucket.
    pub object_ownership: String,
    /// Whether a new bucket blocks public access.
    pub blocks_public_access: bool,
    /// The CORS origins of buckets without rules.
    pub cors_origins: Vec<String>,
    /// The length of a day in lifecycle rules.
    pub day: Day,
    /// The storage classes that the operator has named. The rules of AWS for its own classes do not apply to them.
    pub own_classes: Vec<String>,
    /// Whether clients may send keys for objects (SSE-C) over unencrypted connections.
    pub customer_keys_over_http: bool,
    /// Whether the store encrypts all new objects.
    pub encrypts: bool,
    /// Whether users need the permission of their own account to assume roles of other accounts.
    pub roles_need_consent: bool,
    /// The generation since which deletion is frozen, or 0 if it is not.
    pub frozen_since: u32,
    /// Chunks of the sessions up to this one may lack shards on a stale disk. 0 if no disk is stale.
    pub unchecked_session: u64,
    /// The newest session that is older than a move in progress, while a disk is lost. Otherwise 0.
    pub session_before_rebuild: u64,
    /// Whether the store was restored from a complete backup, and waits for `cairn backup release`.
    pub is_unreleased: bool,
    /// The feature level of the cluster.
    pub feature_level: u32,
    /// How often a coding was set.
    pub coding_changes: u64,
    /// The pools.
    pub pools: PoolSet<'static>,
    /// Their partition tables.
    pub tables: PoolTables,
    /// Tells lost data from an outage.
    pub(crate) loss: LossRule,
    standard: ClassPlacement,
    /// The storage classes that have a coding of their own.
    classes: BTreeMap<String, ClassPlacement>,
    disks: BTreeMap<DiskId, Location>,
    addresses: BTreeMap<NodeId, String>,
}

const MALFORMED: QueryError = QueryError::Protocol("the description of the cluster is malformed");

impl View {
    /// Reads the answer to `GetCluster`.
    ///
    /// # Errors
    /// `Unavailable` before the cluster is initialised, `AwaitsDisks` before it has a partition table, `Protocol` if the
    /// answer is malformed.
    pub(crate) fn read(answer: wire::ClusterAnswer) -> Result<Self, QueryError> {
        if answer.cluster.is_empty() {
            return Err(QueryError::Unavailable(
                "the cluster is not initialised".to_owned(),
            ));
        }
        if answer.partitions.is_empty() {
            return Err(QueryError::AwaitsDisks);
        }
        let tables = tables(&answer)?;
        let loss = loss_rule(&answer)?;
        let pools = answer.pool_set().into_owned();
        let placed = |class: &str| ClassPlacement::read(&pools, &tables, class).ok_or(MALFORMED);
        let standard = placed(STANDARD)?;
        let others = answer.classes.iter().skip(1);
        let others = others.map(|class| Ok((class.name.clone(), placed(&class.name)?)));
        let classes = others.collect::<Result<_, QueryError>>()?;
        Ok(Self {
            group: u16::try_from(answer.group).map_err(|_| MALFORMED)?,
            location_constraints: answer.location_constraints,
            object_ownership: setting(&answer.extra, OBJECT_OWNERSHIP)
                .unwrap_or("BucketOwnerEnforced")
                .to_owned(),
            blocks_public_access: setting(&answer.extra, "defaults.block_public_access")
                == Some("true"),
            cors_origins: cors_origins(&answer.extra),
            day: setting(&answer.extra, "defaults.lifecycle_day")
                .and_then(day)
                .unwrap_or(Day::REAL),
            own_classes: own_classes(&answer.extra, &answer.classes),
            customer_keys_over_http: setting(&answer.extra, "defaults.sse_over_http")
                == Some("true"),
            encrypts: answer.safeguards.is_some_and(|set| set.encrypts),
            roles_need_consent: setting(&answer.extra, "defaults.roles_need_consent")
                == Some("true"),
            frozen_since: answer.frozen_since,
            unchecked_session: cairn_wire::rollbacks::unchecked_session(&answer.rollbacks),
            session_before_rebuild: if answer.leaving.iter().any(|disk| disk.lost) {
                answer
                    .moves
                    .iter()
                    .map(|one| one.session)
                    .max()
                    .unwrap_or(0)
            } else {
                0
            },
            is_unreleased: answer.is_unreleased,
            feature_level: answer.feature_level,
            coding_changes: answer.coding_changes,
            pools,
            tables,
            loss,
            standard,
            classes,
            disks: answer
                .disks
                .into_iter()
                .map(location)
                .collect::<Result<_, _>>()?,
            addresses: answer
                .nodes
                .into_iter()
                .map(|node| (NodeId(node.node), node.address))
                .filter(|(_, address)| !address.is_empty())
                .collect(),
        })
    }

    /// Returns the coding of a chunk of `length` bytes in an object of the class `STANDARD`.
    pub fn coding(&self, length: u64) -> Coding {
        self.standard.coding.for_length(length)
    }

    /// Returns the coding of objects of a storage class.
    pub fn coding_of(&self, class: &str) -> Coding {
        self.placement(class).coding
    }

    /// Returns whether a storage class has a coding of its own.
    pub fn has_codings(&self) -> bool {
        !self.classes.is_empty()
    }

    /// Returns where the chunks of a storage class are written.
    pub fn placement(&self, class: &str) -> ClassPlacement {
        *self.classes.get(class).unwrap_or(&self.standard)
    }

    /// Returns the partition table of `STANDARD`. Slot i of a row holds shard i.
    pub fn table(&self) -> &PartitionTable {
        self.table_of(self.standard)
    }

    /// Returns the partition table for a placement of this view.
    pub(crate) fn table_of(&self, placement: ClassPlacement) -> &PartitionTable {
        let table = self.tables.pool(placement.pool);
        table.expect("a view has the tables of its classes")
    }

    /// Returns the model of the disks with this `ability`, and the layout of `STANDARD`.
    pub fn model(
        &self,
        ability: impl Fn(DiskId) -> DiskAbility,
    ) -> (StoreModel<'_>, ClassLayout<'_>) {
        let mut store = StoreModel::default();
        for (disk, Location { node, zone }) in &self.disks {
            let location = store_model::Location {
                node: node.0,
                zone,
                ..Default::default()
            };
            store.disks.insert(*disk, (location, ability(*disk)));
        }
        let standard = ClassLayout {
            coding: self.standard.coding,
            spread: self.standard.spread,
            rows: self.table().rows().into(),
        };
        (store, standard)
    }

    /// Returns whether a member is declared lost.
    pub(crate) fn has_lost_disks(&self) -> bool {
        self.loss.disks.len() < self.disks.len()
    }

    /// Returns the addresses of the nodes that have one, as `HOST:PORT`. Gateways have none.
    pub fn addresses(&self) -> &BTreeMap<NodeId, String> {
        &self.addresses
    }

    /// Returns the failure domain of a disk for `STANDARD`, or `None` if the disk is not a member of the cluster.
    pub fn domain(&self, disk: DiskId) -> Option<Domain<'_>> {
        self.domain_at(self.standard.spread.level, disk)
    }

    pub(crate) fn node_of(&self, disk: DiskId) -> Option<NodeId> {
        Some(self.disks.get(&disk)?.node)
    }

    pub(crate) fn disks_of(&self, node: NodeId) -> impl Iterator<Item = DiskId> {
        self.disks
            .iter()
            .filter(move |(_, location)| location.node == node)
            .map(|(disk, _)| *disk)
    }

    pub(crate) fn domain_at(&self, level: DomainLevel, disk: DiskId) -> Option<Domain<'_>> {
        let location = self.disks.get(&disk)?;
        Some(match level {
            DomainLevel::Disk => Domain::Disk(disk),
            DomainLevel::Node => Domain::Node(location.node),
            DomainLevel::Zone => Domain::Zone(&location.zone),
        })
    }
}

fn disk(bytes: &Bytes) -> Result<DiskId, QueryError> {
    bytes.as_ref().try_into().map(DiskId).map_err(|_| MALFORMED)
}

fn loss_rule(answer: &wire::ClusterAnswer) -> Result<LossRule, QueryError> {
    let mut rule = LossRule {
        is_searching: answer.frozen_since != 0,
        ..LossRule::default()
    };
    for member in &answer.disks {
        rule.disks.insert(disk(&member.disk)?);
    }
    for leaving in answer.leaving.iter().filter(|leaving| leaving.lost) {
        rule.disks.remove(&disk(&leaving.disk)?);
    }
    for release in &answer.releases {
        let slot = u8::try_from(release.slot).map_err(|_| MALFORMED)?;
        let place = (release.partition, slot, disk(&release.disk)?);
        rule.released.insert(place);
    }
    Ok(rule)
}

/// Returns a setting of the cluster.
fn setting<'a>(settings: &'a [wire::Header], name: &str) -> Option<&'a str> {
    let found = settings.iter().find(|setting| setting.name == name);
    found.map(|setting| setting.value.as_str())
}

/// Reads a length in seconds, such as `10s`.
fn day(text: &str) -> Option<Day> {
    let seconds: u64 = text.strip_suffix('s')?.parse().ok()?;
    Some(Day::of_millis(seconds.saturating_mul(1_000)))
}

/// Returns the classes that the operator has named, and those that AWS does not have.
#[must_use]
pub fn own_classes(settings: &[wire::Header], classes: &[wire::StorageClass]) -> Vec<String> {
    let named = setting(settings, "defaults.extra_storage_classes").unwrap_or_default();
    let named = named.split(',').filter(|name| !name.is_empty());
    let others = classes.iter().skip(1).map(|class| &class.name);
    let others = others.filter(|name| rank(name).is_none());
    named
        .map(str::to_ascii_uppercase)
        .chain(others.cloned())
        .collect()
}

fn tables(answer: &wire::ClusterAnswer) -> Result<PoolTables, QueryError> {
    let rows = answer
        .numbered_partitions()
        .map(|(number, row)| Ok((number, partition(row)?)));
    let rows = rows.collect::<Result<_, QueryError>>()?;
    PoolTables::new(answer.partition_bits, rows).map_err(|error| {
        tracing::error!(%error, "the partition table is invalid");
        MALFORMED
    })
}

fn location(row: wire::Disk) -> Result<(DiskId, Location), QueryError> {
    let location = Location {
        node: NodeId(row.node),
        zone: row.zone,
    };
    Ok((disk(&row.disk)?, location))
}

/// Reads a row of a partition table.
///
/// # Errors
/// `Protocol` if a disk ID is malformed.
pub fn partition(row: &wire::PartitionRow) -> Result<PartitionRow, QueryError> {
    let slot = |(at, current): (usize, &Bytes)| {
        let next = row.next.get(at).filter(|next| !next.is_empty());
        Ok(Slot {
            current: disk(current)?,
            next: next.map(disk).transpose()?,
        })
    };
    Ok(PartitionRow {
        epoch: row.epoch,
        slots: row
            .current
            .iter()
            .enumerate()
            .map(slot)
            .collect::<Result<_, _>>()?,
    })
}

/// Caches the view and refreshes it.
#[derive(Debug)]
pub struct Views {
    metadata: Metadata,
    clock: Arc<dyn Clock>,
    current: RwLock<Option<Arc<View>>>,
    reading: tokio::sync::Mutex<()>,
    /// The object ownership that applies instead of that of AWS, if the store has no setting.
    assumed_ownership: OnceLock<&'static str>,
}

impl Views {
    pub(crate) fn new(metadata: Metadata, clock: Arc<dyn Clock>) -> Self {
        Self {
            metadata,
            clock,
            current: RwLock::default(),
            reading: tokio::sync::Mutex::default(),
            assumed_ownership: OnceLock::new(),
        }
    }

    /// Enables access control lists where neither the store nor the bucket has a setting. Nothing is stored, so this holds
    /// only for this process. It must come before the first view is read.
    pub fn enable_acls_by_default(&self) {
        self.assumed_ownership.get_or_init(|| "ObjectWriter");
    }

    /// Returns the view that was read last.
    #[must_use]
    pub fn cached(&self) -> Option<Arc<View>> {
        read_lock(&self.current).clone()
    }

    #[cfg(test)]
    pub(crate) fn replace(&self, view: View) {
        *write_lock(&self.current) = Some(Arc::new(view));
    }

    /// Returns the cached view, and reads it if there is none yet.
    ///
    /// # Errors
    /// See [`View::read`].
    #[boxed]
    pub async fn get(&self) -> Result<Arc<View>, QueryError> {
        match self.cached() {
            Some(view) => Ok(view),
            None => self.newer_than(None).await,
        }
    }

    /// Returns a view that is newer than `stale`. Concurrent callers share one query.
    ///
    /// # Errors
    /// See [`View::read`].
    #[boxed]
    pub async fn newer_than(&self, stale: Option<&Arc<View>>) -> Result<Arc<View>, QueryError> {
        let _one_at_a_time = self.reading.lock().await;
        if let Some(view) = self.cached()
            && stale.is_none_or(|stale| !Arc::ptr_eq(stale, &view))
        {
            return Ok(view);
        }
        let mut answer = self.metadata.cluster(wire::GetCluster {}).await?;
        // A stored setting comes first in the list.
        answer
            .extra
            .extend(self.assumed_ownership.get().map(|value| wire::Header {
                name: OBJECT_OWNERSHIP.to_owned(),
                value: (*value).to_owned(),
            }));
        let view = Arc::new(View::read(answer)?);
        *write_lock(&self.current) = Some(Arc::clone(&view));
        Ok(view)
    }

    /// Returns whether the cluster has reached a feature level, which it keeps.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn has_level(&self, level: u32) -> Result<bool, S3Error> {
        let mut view = self.get().await?;
        if view.feature_level < level {
            // The level may have risen since the view was read.
            let newer = self.newer_than(Some(&view)).await;
            view = newer?;
        }
        Ok(view.feature_level >= level)
    }

    /// Requires a feature level. `what` needs it, and the clause `refused` says what happens until then.
    ///
    /// # Errors
    /// `NotImplemented` that names the level, and `ServiceUnavailable`.
    #[boxed]
    pub async fn require_level(
        &self,
        level: u32,
        what: &str,
        refused: &str,
    ) -> Result<(), S3Error> {
        if self.has_level(level).await? {
            Ok(())
        } else {
            let message = format!(
                "{what} need feature level {level}. The cluster reaches it about 30 seconds after all of its metadata \
                 nodes and gateways run this release. Until then, {refused}."
            );
            Err(S3Error::because(Code::NotImplemented, message))
        }
    }

    /// Returns whether the store was restored from a complete backup and is not released yet. It may then be a rehearsal
    /// beside the original, so it must contact no other server in the original's name.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn is_unreleased(&self) -> Result<bool, S3Error> {
        let mut view = self.get().await?;
        if view.is_unreleased {
            // Another gateway may have released the store since the view was read.
            let newer = self.newer_than(Some(&view)).await;
            view = newer?;
        }
        Ok(view.is_unreleased)
    }

    /// Refuses a request while the store [is unreleased](Self::is_unreleased). `refused` says what does not happen.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn require_released(&self, refused: &str) -> Result<(), S3Error> {
        if self.is_unreleased().await? {
            let message = format!(
                "This store was restored from a backup, and {refused} until its operator runs `cairn backup release`."
            );
            return Err(S3Error::because(Code::ServiceUnavailable, message));
        }
        Ok(())
    }

    /// Waits until the store is known not to be [unreleased](Self::is_unreleased).
    #[boxed]
    pub async fn until_released(&self) {
        let mut has_warned = false;
        loop {
            match self.get().await {
                Ok(view) if !view.is_unreleased => break,
                Ok(_) if !std::mem::replace(&mut has_warned, true) => tracing::warn!(
                    "this store was restored from a backup and is not released: it serves clients, but contacts no site, witness or target, and runs no job, lifecycle rule, scheduled deletion or backup. If the original store is permanently gone, run `cairn backup release`"
                ),
                Ok(_) | Err(_) => {}
            }
            self.clock.sleep(tuning::RELEASE_LOOK).await;
        }
        if has_warned {
            tracing::info!("the restored store is released, and its background work begins");
        }
    }

    /// Refreshes the view regularly for as long as the future is polled.
    #[boxed]
    pub async fn keep(&self, tasks: &TaskBoard) {
        let status = tasks.task("cluster-view");
        loop {
            self.clock.next_round(tuning::VIEW_REFRESH).await;
            if buggify("view-late") {
                self.clock.sleep(3 * tuning::VIEW_REFRESH).await;
            }
            let stale = self.cached();
            let refreshed = self.newer_than(stale.as_ref()).await;
            status.end_with(&refreshed);
            match refreshed {
                // A cluster that is being formed has no view yet, which `/health` reports.
                Ok(_) | Err(QueryError::AwaitsDisks) => {}
                Err(error) => tracing::warn!(%error, "the cluster view could not be refreshed"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_fakes::FakeMetadata;
    use cairn_model::limits;

    fn answer() -> wire::ClusterAnswer {
        let fake = FakeMetadata::new(Coding::new(2, 1).unwrap(), 3);
        fake.cluster()
    }

    #[test]
    fn small_chunks_are_copies_of_the_class() {
        let view = View::read(answer()).unwrap();
        assert_eq!(view.coding(limits::SMALL_CHUNK_LEN).data(), 2);
        assert_eq!(view.coding(limits::SMALL_CHUNK_LEN - 1).data(), 1);
        assert_eq!(view.coding(1).parity(), 1);
        assert_eq!(view.domain(DiskId([0xee; 16])), None);
    }

    #[test]
    fn a_storage_class_can_have_a_coding_of_its_own() {
        let mut answer = answer();
        let class = |name: &str, parity| wire::StorageClass {
            name: name.to_owned(),
            coding: Some(Coding::new(1, parity).unwrap().into()),
            domain: "disk".to_owned(),
        };
        answer
            .classes
            .extend([class("FAST", 2), class("GLACIER", 1)]);
        answer.extra = vec![
            wire::Header {
                name: "defaults.extra_storage_classes".to_owned(),
                value: "standard_ia".to_owned(),
            },
            wire::Header {
                name: "defaults.lifecycle_day".to_owned(),
                value: "10s".to_owned(),
            },
        ];
        let view = View::read(answer.clone()).unwrap();
        assert_eq!(view.coding_of("FAST").parity(), 2);
        assert_eq!(view.coding_of("STANDARD_IA").data(), 2);
        assert_eq!(view.own_classes, ["STANDARD_IA", "FAST"]);
        assert_eq!(view.day, Day::of_millis(10_000));
        answer.classes.push(class("WIDE", 3));
        assert_eq!(View::read(answer).unwrap_err(), MALFORMED);
    }

    #[test]
    fn a_cluster_without_a_table_is_not_ready() {
        let mut answer = answer();
        answer.partitions.clear();
        let refused = View::read(answer).unwrap_err();
        assert_eq!(refused, QueryError::AwaitsDisks);
    }

    #[test]
    fn a_view_that_makes_no_sense_is_refused() {
        type Break = fn(&mut wire::ClusterAnswer);
        let breaks: [Break; 7] = [
            |answer| answer.classes.clear(),
            |answer| answer.classes[0].coding = None,
            |answer| answer.classes[0].domain = "continent".to_owned(),
            |answer| answer.partition_bits = 5,
            |answer| answer.partitions[3].current.truncate(2),
            |answer| answer.partitions[3].current[0] = Bytes::from_static(b"short"),
            |answer| answer.disks[0].disk = Bytes::new(),
        ];
        for (at, broken) in breaks.into_iter().enumerate() {
            let mut answer = answer();
            broken(&mut answer);
            assert_eq!(View::read(answer).unwrap_err(), MALFORMED, "break {at}");
        }
        let uninitialised = wire::ClusterAnswer::default();
        assert!(matches!(
            View::read(uninitialised),
            Err(QueryError::Unavailable(_))
        ));
    }
}
