//! Keeps added hardware from making new objects less safe.
//!
//! Data is spread over all disks. If the scheme does not survive the loss of a disk or of a machine, each added one is one more
//! whose failure loses data, so a start that adds it needs `--coding`.
//!
//! The scheme can only be set once the metadata knows the new disks. Until then it is kept in a file, so that an interrupted
//! start continues, whereas a `--coding` that was merely left in a command line changes nothing.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use cairn_host::{Fatal, files};
use cairn_metadata::mirror::ReadOnlyCopies;
use cairn_metadata::raft::{RaftSettings, stored_standard_class};
use cairn_model::{Coding, DomainLevel};
use cairn_placement::{ShardSpread, advice};
use cairn_wire::metadata::{Disk as DiskRow, StorageClass};
use cairn_world::Disk;

use crate::damaged_metadata::{FoundCopies, LinkedStores};
use crate::identity::Survey;
use crate::identity::node_dir::NodeDir;
use crate::layout::PLANNED_CODING;

/// An erasure-coding scheme with its failure domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scheme {
    /// The numbers of data and parity shards.
    pub coding: Coding,
    /// What the shards of a chunk are spread over.
    pub domain: DomainLevel,
}

impl Scheme {
    /// The scheme of a storage class.
    #[must_use]
    pub fn of(class: &StorageClass) -> Option<Self> {
        Some(Self {
            coding: class.coding?.read()?,
            domain: DomainLevel::from_name(&class.domain).unwrap_or(DomainLevel::Disk),
        })
    }

    /// Whether data survives the loss of one disk, or for a wider `part`, of one machine.
    #[must_use]
    pub fn survives(self, part: DomainLevel) -> bool {
        self.coding.parity() > 0 && (part == DomainLevel::Disk || self.domain != DomainLevel::Disk)
    }

    fn fits(self, machines: &[usize]) -> bool {
        let most = match self.domain {
            DomainLevel::Disk => usize::MAX,
            wider => ShardSpread::most_per_domain(wider, self.coding),
        };
        machines.iter().map(|disks| most.min(*disks)).sum::<usize>() >= self.coding.shards()
    }

    /// The options that keep this scheme when hardware is added.
    #[must_use]
    pub fn keeping_options(self) -> String {
        match self.coding.parity() {
            0 => format!("--coding {}", self.coding),
            _ => format!("--coding {} --failure-domain {}", self.coding, self.domain),
        }
    }
}

/// What the operator has said about the scheme.
#[derive(Clone, Copy, Debug, Default)]
pub struct SchemeChoice {
    /// The value of `--coding`.
    pub coding: Option<Coding>,
    /// The value of `--failure-domain`.
    pub domain: Option<DomainLevel>,
    /// The scheme that this process will set.
    pub planned: Option<Scheme>,
}

impl SchemeChoice {
    /// Whether the options accept the risk of the current scheme, by naming it.
    #[must_use]
    pub fn keeps(self, current: Scheme) -> bool {
        self.coding == Some(current.coding)
            && (current.coding.parity() == 0 || self.domain == Some(current.domain))
    }

    /// Whether the operator has decided which scheme the store has on more machines.
    #[must_use]
    pub fn covers_machines(self, current: Scheme) -> bool {
        let is_safe = |planned: Scheme| planned.survives(DomainLevel::Node);
        self.keeps(current) || self.planned.is_some_and(is_safe)
    }

    fn scheme(self, default_domain: DomainLevel) -> Option<Scheme> {
        let scheme = Scheme {
            coding: self.coding?,
            domain: self.domain.unwrap_or(default_domain),
        };
        scheme.survives(DomainLevel::Disk).then_some(scheme)
    }

    /// Returns the scheme to set, if any, after disks or nodes were `added`. `machines` has the number of disks of each
    /// machine, including the added ones.
    ///
    /// # Errors
    /// New objects would be less safe, and the options neither accept that nor name a scheme that prevents it.
    pub fn decide(
        self,
        current: Scheme,
        added: DomainLevel,
        machines: &[usize],
    ) -> Result<Option<Scheme>, Fatal> {
        if current.survives(added) || self.keeps(current) {
            return Ok(None);
        }
        let (domain, advised) = match machines {
            [disks] => (DomainLevel::Disk, advice::usual_coding(*disks)),
            [_, _] => (DomainLevel::Node, advice::usual_coding(2)),
            _ => {
                let advised = advice::for_machines(machines).map(|(coding, _)| coding);
                (DomainLevel::Node, advised)
            }
        };
        let problem = match self.scheme(domain).filter(|wanted| wanted.survives(added)) {
            Some(wanted) if wanted.fits(machines) => return Ok(Some(wanted)),
            Some(wanted) => format!("There are too few disks or machines for {}", wanted.coding),
            None => "Choose a scheme".to_owned(),
        };
        let part = match added {
            DomainLevel::Disk => "disk",
            DomainLevel::Node | DomainLevel::Zone => "machine",
        };
        // The message goes to the log, so it does not repeat the command line, whose options can contain secrets.
        Err(Fatal::from_text(format!(
            "this start adds a {part} to a store with the scheme {} and the failure domain {}, so the loss of any one {part} would lose objects. Nothing was changed. {problem}: the same command with `--coding {}` protects new objects, and re-encodes the existing objects. To accept the risk instead, use {}",
            current.coding,
            current.domain,
            advised.unwrap_or(current.coding),
            current.keeping_options(),
        )))
    }
}

/// The number of disks of each node.
#[must_use]
pub fn disks_by_node(disks: &[DiskRow]) -> BTreeMap<u64, usize> {
    let mut nodes = BTreeMap::new();
    for disk in disks {
        *nodes.entry(disk.node).or_default() += 1;
    }
    nodes
}

/// Returns the scheme that a server has to set, and records it. This comes before the server takes new directories. If the
/// server founds a cluster, `peers` has the number of disks of each machine.
///
/// # Errors
/// Those of [`SchemeChoice::decide`], and directories that cannot be written.
pub fn plan(
    dirs: &[PathBuf],
    member: Option<&NodeDir>,
    peers: &[usize],
    choice: SchemeChoice,
) -> Result<Option<Scheme>, Fatal> {
    let Some(survey) = Survey::if_usable(dirs, member) else {
        return Ok(None);
    };
    let mut used = survey.used_before();
    let pending = used.iter().find_map(|dir| {
        let text = files::read_text(&dir.join(PLANNED_CODING)).ok()?;
        let (coding, domain) = text.trim().split_once(' ')?;
        let (coding, domain) = (Coding::parse(coding).ok()?, DomainLevel::from_name(domain)?);
        Some(Scheme { coding, domain })
    });
    let decide = |added, machines: &[usize]| match stored_scheme(&survey) {
        Some(current) => choice.decide(current, added, machines),
        None => Ok(None),
    };
    let planned = match (member, pending) {
        // The server has just joined, and the join has checked the choice.
        (Some(member), _) if used.is_empty() => {
            used.push(member.data_dir().to_path_buf());
            choice.scheme(DomainLevel::Node)
        }
        _ if peers.len() > 1 => decide(DomainLevel::Node, peers)?,
        (_, Some(pending)) if choice.coding.is_some() => choice.scheme(pending.domain),
        (_, Some(pending)) => Some(pending),
        (_, None) if survey.adds_disks() => {
            let known = member.and_then(|member| member.members().ok());
            let mut nodes = disks_by_node(&known.unwrap_or_default().disks);
            nodes.insert(survey.directories.node.0, survey.directories.paths.len());
            decide(DomainLevel::Disk, &Vec::from_iter(nodes.into_values()))?
        }
        (_, None) => None,
    };
    if planned != pending {
        forget_plan(&used);
        planned.map_or(Ok(()), |planned| record(planned, &used))?;
    }
    Ok(planned)
}

/// Writes the plan to the first of `dirs` that is writable.
fn record(planned: Scheme, dirs: &[PathBuf]) -> Result<(), Fatal> {
    let text = format!("{} {}\n", planned.coding, planned.domain);
    let mut outcome = Ok(());
    for path in dirs.iter().map(|dir| dir.join(PLANNED_CODING)) {
        let written = files::replace(&path, text.as_bytes(), files::OPEN);
        outcome = written.map_err(|error| Fatal::new(path.display(), error));
        if outcome.is_ok() {
            break;
        }
    }
    outcome
}

/// Removes the plan. A file that stays is harmless, because a plan applies only to a store that lacks its protection.
pub fn forget_plan(dirs: &[PathBuf]) {
    for dir in dirs {
        let _ = files::remove(&dir.join(PLANNED_CODING));
    }
}

/// The scheme in the files of the stopped server. Damaged metadata is reported when it is opened.
fn stored_scheme(survey: &Survey) -> Option<Scheme> {
    let settings = RaftSettings::new(survey.directories.cluster, survey.directories.node.0);
    let copies = FoundCopies::find(&survey.used_before(), &settings).ok()?;
    let complete = copies.complete(&settings).ok()?;
    if complete.is_in_use(&settings) {
        return None;
    }
    let disk: Arc<dyn Disk> = Arc::new(ReadOnlyCopies::new(&complete.disks)?);
    let stores = LinkedStores::of(complete.dirs.first()?);
    Scheme::of(&stored_standard_class(&settings, &disk, &stores).ok()??)
}

#[cfg(test)]
mod tests {
    use cairn_model::DomainLevel::{Disk, Node};

    use super::*;

    fn scheme(coding: &str, domain: DomainLevel) -> Scheme {
        let coding = Coding::parse(coding).unwrap();
        Scheme { coding, domain }
    }

    fn choice(coding: &str, domain: Option<DomainLevel>) -> SchemeChoice {
        SchemeChoice {
            coding: Coding::parse(coding).ok(),
            domain,
            planned: None,
        }
    }

    #[test]
    fn hardware_that_adds_risk_is_refused_with_the_default_scheme() {
        for (current, asked, added, machines, advised) in [
            ("1+0", "", Disk, &[2][..], "1+1"),
            ("1+0", "", Disk, &[4], "2+2"),
            ("2+0", "", Disk, &[6], "4+2"),
            ("1+0", "4+2", Disk, &[4], "2+2"),
            ("1+0", "2+0", Disk, &[4], "2+2"),
            ("1+0", "", Node, &[1, 1], "1+1"),
            ("1+0", "1+2", Node, &[1, 1], "1+1"),
            ("1+0", "", Node, &[1, 1, 1], "1+2"),
            ("2+2", "", Node, &[4, 4, 4], "5+4"),
            ("2+2", "1+0", Node, &[4, 4, 4], "5+4"),
        ] {
            let decided = choice(asked, None).decide(scheme(current, Disk), added, machines);
            let refusal = decided.unwrap_err().to_string();
            assert!(
                refusal.contains(&format!("--coding {advised}`")),
                "{refusal}"
            );
        }
    }

    #[test]
    fn a_chosen_scheme_is_planned_only_for_a_store_that_needs_it() {
        let (bare, wide) = (scheme("1+0", Disk), scheme("2+2", Disk));
        let spread = scheme("2+2", Node);
        for (current, asked, added, machines, planned) in [
            (bare, choice("2+2", None), Disk, &[4][..], Some(wide)),
            (bare, choice("1+0", None), Disk, &[4], None),
            (bare, choice("1+0", None), Node, &[1, 1], None),
            (wide, choice("", None), Disk, &[6], None),
            (wide, choice("4+2", None), Disk, &[6], None),
            (wide, choice("2+2", None), Node, &[4, 4], Some(spread)),
            (wide, choice("2+2", Some(Disk)), Node, &[4, 4], None),
            (spread, choice("", None), Node, &[1; 5], None),
        ] {
            let decided = asked.decide(current, added, machines).unwrap();
            assert_eq!(decided, planned, "{current:?} {asked:?}");
        }
    }
}
