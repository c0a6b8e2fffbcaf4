//! Creates the cluster of a server in the metadata at the first start. Every later start checks that the cluster
//! matches the directories, and adds new disks.

use std::path::Path;

use bytes::Bytes;
use cairn_declarations::bootstrap::first_settings;
use cairn_dirs::first_placement::{default_coding, init, row};
use cairn_dirs::identity::Directories;
use cairn_host::{Fatal, files};
use cairn_membership::startup_calls;
use cairn_metadata::Metadata;
use cairn_metadata::planner::placement::DiskWeights;
use cairn_model::{Coding, DiskId, DomainLevel, NodeId};
use cairn_rpc::MetadataService;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{AddDisks, ClusterAnswer};

use crate::settings::ServerSettings;
use crate::storage_node::founding;
use crate::{Notice, Notify};

/// The erasure coding of a new store. `None` stands for the default.
#[derive(Clone, Copy, Debug)]
pub(super) struct FirstCoding {
    coding: Option<Coding>,
    domain: Option<DomainLevel>,
}

impl FirstCoding {
    /// What the options say.
    pub(super) fn asked(settings: &ServerSettings) -> Self {
        Self {
            coding: settings.coding,
            domain: settings.domain,
        }
    }

    /// Refuses a number of peers for which no default survives the loss of a machine.
    pub(super) fn check_machines(self, machines: usize) -> Result<(), Fatal> {
        if machines == 2 && self.coding.is_none() {
            let why = "a cluster of two machines stops when either is offline. Name at least three machines, or accept that with --coding 1+1";
            return Err(Fatal::new("--peers", why));
        }
        Ok(())
    }

    /// Fills in the defaults for machines that have these numbers of disks.
    pub(super) fn for_machines(self, disks: &[usize]) -> Self {
        if disks.len() == 1
            || self
                .domain
                .is_some_and(|domain| domain != DomainLevel::Node)
        {
            return self;
        }
        let advised = cairn_placement::advice::for_machines(disks).map(|(coding, _)| coding);
        Self {
            coding: self.coding.or(advised),
            domain: Some(DomainLevel::Node),
        }
    }
}

/// Creates the cluster if there is none. Otherwise checks that it matches the directories, and adds new disks.
pub(super) async fn ensure(
    metadata: &Metadata,
    directories: &Directories,
    disks: &[DiskId],
    weights: &DiskWeights,
    first: FirstCoding,
    settings: &ServerSettings,
) -> Result<(), Fatal> {
    let asked = first.coding;
    let notify = settings.notify;
    let cluster = startup_calls::cluster(metadata).await?;
    let wider = first.domain.filter(|domain| *domain != DomainLevel::Disk);
    let needs_machines = if cluster.cluster.is_empty() {
        wider.is_some()
    } else {
        cluster.disks.is_empty()
    };
    if needs_machines && settings.machine.advertised.is_none() {
        let why = "a store that is spread over nodes or zones needs other machines: add --advertise HOST:PORT";
        return Err(Fatal::new("--failure-domain", why));
    }
    if let Some(domain) = wider
        && cluster.cluster.is_empty()
    {
        // Three copies suit the usual three machines, whatever disks they have.
        let coding = asked.map_or_else(|| Coding::new(1, 2), Ok);
        let coding = coding.map_err(|error| Fatal::new("coding", error))?;
        founding::create_without_disks(metadata, directories, coding, domain, notify).await?;
    } else if cluster.cluster.is_empty() {
        let coding = match asked {
            Some(coding) => coding,
            None => default_coding(disks.len())?,
        };
        let init = init(directories, disks, weights, coding)?;
        startup_calls::command(metadata, Command::InitCluster(init)).await?;
        startup_calls::command(metadata, Command::PutSettings(first_settings())).await?;
    } else {
        check(&cluster, directories)?;
        if !directories.is_founded() && !metadata.has_accounts() {
            // The first start may have ended between its two entries.
            startup_calls::command(metadata, Command::PutSettings(first_settings())).await?;
        }
        if !needs_machines {
            add(metadata, &cluster, directories.node, disks, notify).await?;
        }
        warn_of_absent(&cluster, disks, directories.first()?);
    }
    Ok(())
}

/// Names the disks of the store that this start has not found.
fn warn_of_absent(cluster: &ClusterAnswer, open: &[DiskId], dir: &Path) {
    let is_lost = |disk: &Bytes| {
        cluster
            .leaving
            .iter()
            .any(|one| one.lost && one.disk == disk)
    };
    let is_open = |disk: &Bytes| open.iter().any(|one| disk == one.0.as_slice());
    let members = cluster.disks.iter().map(|row| &row.disk);
    for disk in members
        .filter(|disk| !is_open(disk) && !is_lost(disk))
        .map(hex::encode)
    {
        tracing::warn!(
            "disk {disk} is in none of the usable directories, so its shards cannot be read. Cairn takes it back when its directory works again. If it is permanently gone, run `cairn admin --dir {} disk lost {disk}`, which cannot be undone",
            files::pasteable(dir)
        );
    }
}

/// Adds new disks to the cluster. The planner then moves data to them.
async fn add(
    metadata: &dyn MetadataService,
    cluster: &ClusterAnswer,
    node: NodeId,
    disks: &[DiskId],
    notify: Notify,
) -> Result<(), Fatal> {
    let fresh = unknown(cluster, disks);
    if fresh.is_empty() {
        return Ok(());
    }
    let rows = fresh.iter().map(|disk| row(*disk, node)).collect();
    startup_calls::command(metadata, Command::AddDisks(AddDisks { disks: rows })).await?;
    let left = unknown(&startup_calls::cluster(metadata).await?, &fresh);
    for disk in fresh {
        if left.contains(&disk) {
            tracing::warn!(%disk, "this disk was removed from the store and is not used. To use it as a new disk, remove shards/ and index/ from its directory");
        } else {
            notify(&Notice::DiskAdded(disk));
        }
    }
    Ok(())
}

fn unknown(cluster: &ClusterAnswer, disks: &[DiskId]) -> Vec<DiskId> {
    let known = |disk: &DiskId| {
        cluster
            .disks
            .iter()
            .any(|row| row.disk == disk.0.as_slice())
    };
    disks.iter().filter(|disk| !known(disk)).copied().collect()
}

fn check(cluster: &ClusterAnswer, directories: &Directories) -> Result<(), Fatal> {
    if cluster.cluster != directories.cluster.as_slice() {
        return Err(Fatal::new("metadata", "it belongs to another store"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directories(disks: u8) -> (Directories, Vec<DiskId>) {
        let paths = (1..=disks).map(|name| format!("/d{name}").into()).collect();
        let disks = (1..=disks).map(|name| DiskId([name; 16])).collect();
        (
            Directories {
                cluster: [9; 16],
                node: NodeId(1),
                paths,
                left_out: Vec::new(),
                reasons: Default::default(),
            },
            disks,
        )
    }

    #[test]
    fn peers_get_a_coding_that_survives_a_machine_unless_the_options_name_another() {
        let chosen = |coding, domain, disks: &[usize]| {
            let first = FirstCoding { coding, domain }.for_machines(disks);
            Some(format!("{} {}", first.coding?, first.domain?))
        };
        assert_eq!(chosen(None, None, &[4, 4, 1]).unwrap(), "1+2 node");
        assert_eq!(chosen(None, None, &[4; 3]).unwrap(), "5+4 node");
        assert_eq!(chosen(None, None, &[1; 6]).unwrap(), "4+2 node");
        assert_eq!(
            chosen(Coding::new(3, 2).ok(), None, &[1; 5]).unwrap(),
            "3+2 node"
        );
        assert_eq!(chosen(None, Some(DomainLevel::Zone), &[1; 6]), None);
        assert_eq!(chosen(None, None, &[4]), None);
    }

    #[test]
    fn another_store_is_refused_later() {
        let (ours, disks) = directories(2);
        let made = init(
            &ours,
            &disks,
            &DiskWeights::new([]),
            Coding::new(1, 1).unwrap(),
        )
        .unwrap();
        let cluster = ClusterAnswer {
            cluster: made.cluster,
            disks: made.disks,
            classes: made.classes,
            ..ClusterAnswer::default()
        };
        assert!(check(&cluster, &ours).is_ok());
        assert_eq!(unknown(&cluster, &directories(3).1), [DiskId([3; 16])]);
        let foreign = Directories {
            cluster: [8; 16],
            ..ours
        };
        assert!(check(&cluster, &foreign).is_err());
    }
}
