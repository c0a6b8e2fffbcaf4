//! Proposes a coding for the disks that a store has.

use cairn_model::{Coding, DomainLevel};

use crate::topology::ShardSpread;

/// The usual coding for so many failure domains with one shard in each.
#[must_use]
pub fn usual_coding(domains: usize) -> Option<Coding> {
    let coding = match domains {
        0 | 1 => Coding::new(1, 0),
        2 => Coding::new(1, 1),
        3 => Coding::new(2, 1),
        4 | 5 => Coding::new(2, 2),
        _ => Coding::new(4, 2),
    };
    coding.ok()
}

/// A coding that survives the loss of a machine and takes writes without it, and its shards on one machine. `disks` has
/// the number of each machine.
#[must_use]
pub fn for_machines(disks: &[usize]) -> Option<(Coding, usize)> {
    let per_domain = disks.iter().copied().min()?.min(3);
    let coding = match (disks.len(), per_domain) {
        (0..=2, _) => return None,
        (3, 1) => Coding::new(1, 2),
        (3, 2) => Coding::new(3, 3),
        (3, _) => Coding::new(5, 4),
        (machines, _) => return Some((usual_coding(machines)?, 1)),
    };
    Some((coding.ok()?, per_domain))
}

/// Names the command for a coding that survives more than `coding`, or as much in less room. `disks` has the number of
/// working disks of each machine.
#[must_use]
pub fn better_coding(coding: Coding, spread: ShardSpread, disks: &[usize]) -> Option<String> {
    let (other, per_domain) = match (spread.level, for_machines(disks)) {
        (DomainLevel::Disk, Some((other, _))) => {
            return Some(format!(
                "the data does not survive the loss of a machine. `cairn admin coding set {other} --failure-domain node` changes that"
            ));
        }
        (DomainLevel::Disk, None) => (usual_coding(disks.iter().sum())?, 1),
        (DomainLevel::Node, found) => found?,
        (DomainLevel::Zone, _) => return None,
    };
    let losses = coding.parity() / spread.per_domain.max(1);
    let other_losses = other.parity() / per_domain;
    let is_smaller = other.shards() * coding.data() < coding.shards() * other.data();
    let gain = if other_losses > losses {
        "survives more"
    } else if other_losses == losses && is_smaller {
        "needs less space"
    } else {
        return None;
    };
    Some(format!(
        "these disks allow a coding that {gain}: `cairn admin coding set {other}`"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_better_coding_is_proposed() {
        let command = |coding, level, per_domain, disks: &[usize]| {
            let spread = ShardSpread { level, per_domain };
            let advice =
                better_coding(Coding::parse(coding).unwrap(), spread, disks).unwrap_or_default();
            advice
                .split('`')
                .nth(1)
                .unwrap_or_default()
                .replace("cairn admin coding set ", "")
        };
        assert_eq!(command("1+0", DomainLevel::Disk, 1, &[1]), "");
        assert_eq!(command("1+0", DomainLevel::Disk, 1, &[4]), "2+2");
        assert_eq!(command("2+2", DomainLevel::Disk, 1, &[6]), "4+2");
        assert_eq!(command("8+3", DomainLevel::Disk, 1, &[12]), "");
        assert_eq!(
            command("2+2", DomainLevel::Disk, 1, &[4, 4, 3]),
            "5+4 --failure-domain node"
        );
        assert_eq!(command("5+4", DomainLevel::Node, 3, &[4, 4, 4]), "");
        assert_eq!(command("5+4", DomainLevel::Node, 3, &[4; 6]), "4+2");
    }
}
