//! Decides whether the disks of a new cluster are enough for its first coding, and says what is missing.

use std::collections::BTreeSet;

use cairn_model::{Coding, DomainLevel};

use crate::topology::{Candidate, ShardSpread};

impl ShardSpread {
    /// The most shards that one failure domain may have, because a chunk must survive the loss of the domain.
    #[must_use]
    pub fn most_per_domain(level: DomainLevel, coding: Coding) -> usize {
        match level {
            DomainLevel::Disk => 1,
            DomainLevel::Node | DomainLevel::Zone => coding.parity().max(1),
        }
    }

    /// The spread with the fewest shards in one failure domain that these disks allow.
    #[must_use]
    pub fn tightest(view: &[Candidate], level: DomainLevel, coding: Coding) -> Option<Self> {
        (1..=Self::most_per_domain(level, coding))
            .map(|per_domain| Self { level, per_domain })
            .find(|spread| spread.check(view, coding.shards()).is_ok())
    }
}

/// The spread of the first table, which is the one that `cairn admin coding set` would choose.
///
/// Machines join one after the other, and more may follow. So a cluster does not start by itself with a spread that
/// stops writes while one failure domain is offline: `4+2` waits for six nodes, although three could hold it.
///
/// # Errors
/// What the cluster waits for, and how the operator can end the wait.
pub fn first_spread(
    view: &[Candidate],
    level: DomainLevel,
    coding: Coding,
) -> Result<ShardSpread, String> {
    let most = most_at_first(level, coding);
    let way_out = match ShardSpread::tightest(view, level, coding) {
        Some(spread) if spread.per_domain <= most => return Ok(spread),
        Some(_) => format!(
            "Add {level}s, or start now with `cairn admin coding set {coding}`: writes then stop while one {level} is offline"
        ),
        None => format!("Add {level}s, or choose another coding with `cairn admin coding set`"),
    };
    let disks = view.iter().filter(|disk| disk.weight > 0);
    let domains = match level {
        DomainLevel::Disk => disks.clone().count(),
        DomainLevel::Node => distinct(disks.clone().map(|disk| disk.node)),
        DomainLevel::Zone => distinct(disks.clone().map(|disk| &disk.zone)),
    };
    let with_disks = match most {
        1 => String::new(),
        _ => format!(" with {} disks", disks.count()),
    };
    Err(format!(
        "{coding} needs {}, {domains} joined so far{with_disks}. {way_out}",
        needs(level, coding)
    ))
}

/// What a new cluster needs before it starts by itself, such as `6 nodes`.
#[must_use]
pub fn needs(level: DomainLevel, coding: Coding) -> String {
    let shards = coding.shards();
    match most_at_first(level, coding) {
        1 => format!("{shards} {level}s"),
        most => format!(
            "at least {} {level}s ({shards} disks, of which up to {most} count in each {level})",
            shards.div_ceil(most)
        ),
    }
}

/// A write needs one shard more than a read, so one parity shard must be outside every failure domain.
fn most_at_first(level: DomainLevel, coding: Coding) -> usize {
    let most = ShardSpread::most_per_domain(level, coding);
    most.min(coding.parity().saturating_sub(1)).max(1)
}

fn distinct<T: Ord>(values: impl Iterator<Item = T>) -> usize {
    values.collect::<BTreeSet<T>>().len()
}

#[cfg(test)]
mod tests {
    use cairn_model::{DiskId, NodeId};

    use super::*;

    fn first(coding: &str, machines: &[u8]) -> Result<usize, String> {
        let mut view = Vec::new();
        for (node, disks) in (0_u8..).zip(machines) {
            view.extend((0..*disks).map(|disk| Candidate {
                disk: DiskId([node * 16 + disk; 16]),
                node: NodeId(node.into()),
                zone: String::new(),
                weight: 1,
            }));
        }
        let spread = first_spread(&view, DomainLevel::Node, Coding::parse(coding).unwrap());
        spread.map(|spread| spread.per_domain)
    }

    #[test]
    fn a_cluster_starts_with_as_few_shards_on_a_machine_as_possible() {
        for machines in [[3, 3, 3], [4, 4, 4], [12, 3, 5]] {
            assert_eq!(first("5+4", &machines), Ok(3));
        }
        assert_eq!(first("5+4", &[4; 5]), Ok(2));
        assert_eq!(first("5+4", &[1; 9]), Ok(1));
        assert_eq!(first("3+3", &[2; 3]), Ok(2));
        assert_eq!(first("1+2", &[4; 3]), Ok(1));
    }

    #[test]
    fn a_waiting_cluster_says_what_is_missing_and_how_to_go_on() {
        let waits = first("5+4", &[4, 4]).unwrap_err();
        assert!(
            waits.starts_with("5+4 needs at least 3 nodes (9 disks"),
            "{waits}"
        );
        assert!(waits.contains("2 joined so far with 8 disks"), "{waits}");
        let waits = first("4+2", &[4; 3]).unwrap_err();
        assert!(waits.starts_with("4+2 needs 6 nodes, 3 joined so far"));
        assert!(waits.contains("`cairn admin coding set 4+2`"), "{waits}");
        let waits = first("5+4", &[4, 3, 2]).unwrap_err();
        assert!(waits.contains("`cairn admin coding set 5+4`"), "{waits}");
    }
}
