//! Changes of codings, and the kinds of disks.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_api::cluster::Cluster;
use cairn_api::codings::{self as api, CodingPlan, Codings};
use cairn_boxed::boxed;
use cairn_model::{Coding, DiskId, NodeId};
use cairn_objects::S3Error;
use cairn_objects::storage_class::{self, STANDARD};
use cairn_placement::survival::{CodingFacts, OldCoding, Part};
use cairn_placement::{Candidate, ShardSpread, Survival, advice, founding};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::DiskKind;
use cairn_wire::metadata::entry::Command;

use super::classes::invalid;
use super::{ClusterError, ClusterInfo, DiskInfo};
use crate::ClusterControl;

/// The coding that an operator wants for a storage class.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CodingChange {
    /// The storage class.
    pub class: String,
    /// The coding.
    pub coding: Coding,
    /// The name of the failure domain, if it changes.
    pub domain: Option<String>,
    /// The most shards of a chunk in one failure domain. By default they are as few as possible.
    pub shards_per_domain: Option<u8>,
    /// The kind of the disks, if it changes.
    pub kind: Option<DiskKind>,
    /// Whether data that has parity may lose it.
    pub allows_no_parity: bool,
    /// Whether nothing is changed.
    pub is_dry_run: bool,
}

impl CodingChange {
    /// A change of only the coding.
    #[must_use]
    pub fn new(class: &str, coding: Coding) -> Self {
        Self {
            class: class.to_owned(),
            coding,
            domain: None,
            shards_per_domain: None,
            kind: None,
            allows_no_parity: false,
            is_dry_run: false,
        }
    }
}

impl ClusterControl<'_> {
    /// Lists the codings of the storage classes, with their rules.
    #[boxed]
    pub async fn codings(&self) -> Result<Codings, S3Error> {
        let cluster = self.read_cluster().await?;
        let mut codings = Vec::new();
        let mut given_up = Vec::new();
        for pool in cluster.pool_set().all() {
            for one in &pool.uses {
                let shown = render(&one.storage_class, one.coding, pool.rule.clone());
                if pool.is_given_up() {
                    given_up.push(shown);
                } else if !one.is_given_up {
                    codings.push(shown);
                }
            }
        }
        Ok(Codings { codings, given_up })
    }

    /// Changes the coding of a storage class. New data gets it at once, and a job recodes the rest.
    ///
    /// # Errors
    /// `InvalidArgument` that says why the disks do not allow it, `InvalidStorageClass`, `ServiceUnavailable`.
    #[boxed]
    pub async fn change_coding(&self, change: &CodingChange) -> Result<CodingPlan, S3Error> {
        let plan = self.plan_coding(change).await?;
        let cluster = self.read_cluster().await?;
        let coding = change.coding;
        let command = plan.command.clone().unwrap_or_default();
        let before = cluster.pool_set().of_class(&command.storage_class);
        let drops_parity =
            coding.parity() == 0 && before.is_some_and(|before| before.coding.parity() > 0);
        if drops_parity && !change.allows_no_parity && !change.is_dry_run {
            return Err(invalid(format!(
                "{coding} has no parity: the failure of one disk would lose data. --allow-no-parity accepts that"
            )));
        }
        let rule = command.rule.clone().unwrap_or_default();
        let part = Part::of(rule.level(), cluster.nodes.is_empty());
        let parts = usize::try_from(plan.domains).unwrap_or(0);
        let survival = Survival::whole(coding, part, parts, rule.most_shards());
        let shown = render(&command.storage_class, command.coding, command.rule.clone());
        if !change.is_dry_run {
            self.commit_coding(Command::SetCoding(command)).await?;
        }
        let has_spare_domain = rule.most_shards() == 1 && survival.parts > coding.shards();
        Ok(CodingPlan {
            coding: shown,
            survives: survival.data(),
            writes_during_loss: has_spare_domain
                || coding.shards() >= rule.least_shards(coding) + rule.most_shards(),
            object_bytes: plan.capacity,
            free_bytes: plan.free,
            recoded_bytes: plan.recoded_bytes,
            written_bytes: plan.written_bytes,
            dry_run: change.is_dry_run,
        })
    }

    pub(super) async fn plan_coding(
        &self,
        change: &CodingChange,
    ) -> Result<wire::CodingPlan, S3Error> {
        let storage_class = storage_class::parse(&change.class)?;
        self.check_class(&storage_class).await?;
        let listed = self.list_followers(&storage_class).await?;
        let asked = wire::PlanCoding {
            class_bytes: listed.class_bytes,
            listed_bytes: listed.all_bytes,
            storage_class,
            coding: Some(change.coding.into()),
            domain: change.domain.clone().unwrap_or_default(),
            shards_per_domain: change.shards_per_domain.map_or(0, u32::from),
            kind: change.kind.map(i32::from),
        };
        let plan = self.path.metadata.plan_coding(asked).await?;
        if plan.command.is_none() {
            return Err(invalid(plan.refusal));
        }
        Ok(plan)
    }

    /// Sets the kind of a disk. The data of classes that are bound to another kind moves away from it.
    ///
    /// # Errors
    /// An obstacle, `ServiceUnavailable`.
    #[boxed]
    pub async fn set_disk_kind(
        &self,
        disk: DiskId,
        kind: DiskKind,
    ) -> Result<Cluster, ClusterError> {
        check_kind(&self.read_cluster().await?, disk, kind)?;
        let chosen = wire::KindOfDisk {
            disk: Bytes::copy_from_slice(&disk.0),
            kind: kind.into(),
        };
        let command = Command::PutDiskKinds(wire::PutDiskKinds {
            kinds: vec![chosen],
            ..wire::PutDiskKinds::default()
        });
        self.enter().await?.propose(command).await?;
        Ok(self.cluster_info().await?.describe())
    }
}

fn render(class: &str, coding: Option<wire::Coding>, rule: Option<wire::PoolRule>) -> api::Coding {
    let coding = coding.unwrap_or_default();
    let rule = rule.unwrap_or_default();
    api::Coding {
        storage_class: class.to_owned(),
        coding: format!("{}+{}", coding.data, coding.parity),
        failure_domain: rule.domain.clone(),
        shards_per_domain: rule.most_shards(),
        disk_kind: rule.kind().name().to_owned(),
    }
}

/// Refuses another kind for a disk that a class cannot do without.
fn check_kind(cluster: &wire::ClusterAnswer, disk: DiskId, kind: DiskKind) -> Result<(), S3Error> {
    let before = cluster.kind_of(&disk.0);
    let others = candidates(cluster, |other| {
        *other != disk.0.as_slice() && cluster.kind_of(other) == before
    });
    let objection = |pool: &wire::Pool| {
        let rule = pool
            .rule
            .as_ref()
            .filter(|rule| rule.kind() == before && before != kind)?;
        let user = pool.uses.iter().find(|one| !one.is_given_up)?;
        let coding = user.coding?.read()?;
        spread_of(rule)?.check(&others, coding.shards()).err()?;
        Some(format!(
            "{} would have too few disks of the kind {} for {coding}. Add one, or change that scheme first",
            user.storage_class,
            before.name()
        ))
    };
    cluster
        .pools
        .iter()
        .find_map(objection)
        .map_or(Ok(()), |why| Err(invalid(why)))
}

/// All disks. Only those that stay and are chosen take data.
fn candidates(cluster: &wire::ClusterAnswer, is_chosen: impl Fn(&Bytes) -> bool) -> Vec<Candidate> {
    let candidate = |member: &wire::Disk| {
        let leaves = cluster.leaving.iter().any(|one| one.disk == member.disk);
        Some(Candidate {
            disk: DiskId(member.disk.as_ref().try_into().ok()?),
            node: NodeId(member.node),
            zone: member.zone.clone(),
            weight: (!leaves && is_chosen(&member.disk)).into(),
        })
    };
    cluster.disks.iter().filter_map(candidate).collect()
}

/// The command that gives a storage class with too few disks a coding that fits them, if such a coding has parity.
pub(super) fn narrowing_command(cluster: &wire::ClusterAnswer) -> Option<String> {
    cluster.pool_set().all().iter().find_map(|pool| {
        let rule = pool.rule.as_ref()?;
        let view = candidates(cluster, |disk| {
            cluster.admits(rule, disk) && !cluster.absent.contains(disk)
        });
        let mut spread = spread_of(rule)?;
        let user = pool.uses.iter().find(|one| !one.is_given_up)?;
        spread.check(&view, user.coding?.read()?.shards()).err()?;
        spread.per_domain = 1;
        let fits = |domains: &usize| spread.check(&view, *domains).is_ok();
        let coding = advice::usual_coding((2..=view.len()).take_while(fits).last()?)?;
        Some(match user.storage_class.as_str() {
            STANDARD => format!("cairn admin coding set {coding}"),
            class => format!("cairn admin coding set {coding} --class {class}"),
        })
    })
}

fn spread_of(rule: &wire::PoolRule) -> Option<ShardSpread> {
    Some(ShardSpread {
        level: rule.level()?,
        per_domain: rule.most_shards(),
    })
}

/// Describes the coding of `STANDARD`, and the data that has an old one.
pub(super) fn facts(info: &ClusterInfo) -> Option<CodingFacts> {
    let (cluster, disks, repair) = (&info.cluster, &info.disks, info.repair.as_ref());
    let pools = cluster.pool_set();
    let standard = pools.of_class(STANDARD)?;
    let rule = pools.rule(standard.pool)?;
    let spread = spread_of(rule)?;
    let stays = |disk: &&DiskInfo| disk.leaving.is_none() && cluster.admits(rule, &disk.id);
    let mut machines: BTreeMap<u64, usize> = BTreeMap::new();
    for disk in disks.iter().filter(stays) {
        *machines.entry(disk.node).or_default() += 1;
    }
    let machines: Vec<usize> = machines.into_values().collect();
    // An outage is no reason to recode all data, and a bad time for it.
    let are_ready = disks
        .iter()
        .filter(stays)
        .all(|disk| disk.is_ready == Some(true));
    let recoding = repair.and_then(|repair| repair.recoding.as_ref());
    let old = recoding
        .into_iter()
        .flat_map(|recoding| &recoding.outdated)
        .filter_map(|old| {
            Some(OldCoding {
                coding: old.coding?.read()?,
                bytes: old.bytes,
                spare: old.spare,
            })
        });
    let advice = advice::better_coding(standard.coding, spread, &machines);
    let awaited = awaited(cluster);
    Some(CodingFacts {
        per_part: spread.per_domain,
        spare_disks: repair.and_then(|repair| repair.least_spare_disks),
        old: old.collect(),
        advice: advice.filter(|_| are_ready && awaited.is_none()),
        awaited,
    })
}

/// Says what a new cluster waits for. Returns `None` once it has a partition table, and before it is initialised.
#[must_use]
pub fn awaited(cluster: &wire::ClusterAnswer) -> Option<String> {
    if cluster.cluster.is_empty() || !cluster.partitions.is_empty() {
        return None;
    }
    let pools = cluster.pool_set();
    let standard = pools.of_class(STANDARD)?;
    let level = spread_of(pools.rule(standard.pool)?)?.level;
    let view = candidates(cluster, |disk| !cluster.absent.contains(disk));
    let missing = founding::first_spread(&view, level, standard.coding).err();
    Some(missing.unwrap_or_else(|| "partitions are being placed on the disks".to_owned()))
}
