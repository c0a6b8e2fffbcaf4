//! Checks the result of a metadata audit, and that all voters have the same state.

use std::fmt::Display;

/// Result of a metadata audit.
#[derive(Debug, Clone, Copy)]
pub struct Marked<'m, D> {
    /// Number of rows that it read.
    pub rows: u64,
    /// The reported discrepancies. Their number is limited.
    pub named: &'m [D],
    /// Number of all discrepancies.
    pub total: u64,
    /// Number of row groups that differ and were not examined in detail.
    pub unnamed: u64,
}

/// Describes all discrepancies. An audit that read no rows is an error too.
#[must_use]
pub fn violations<D: Display>(marked: &Marked<'_, D>) -> Vec<String> {
    let Marked {
        rows,
        named,
        total,
        unnamed,
    } = marked;
    let mut found: Vec<String> = named.iter().map(|one| format!("audit: {one}")).collect();
    if *total > named.len() as u64 || *unnamed > 0 {
        found.push(format!(
            "audit: {total} discrepancies in total, and {unnamed} groups that were not examined"
        ));
    }
    if *rows == 0 {
        found.push("audit: no rows were read".to_owned());
    }
    found
}

/// State of one voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Voter {
    /// Id of its node.
    pub node: u64,
    /// Index of the last applied entry.
    pub applied: u64,
    /// The running hash at that index.
    pub hash: [u8; 32],
}

/// Describes voters that have applied fewer entries or have another state than the most advanced one.
#[must_use]
pub fn voters_differ(voters: &[Voter]) -> Vec<String> {
    let Some(first) = voters.iter().max_by_key(|voter| voter.applied) else {
        return vec!["there are no voters to compare".to_owned()];
    };
    let others = voters.iter().filter(|voter| voter.node != first.node);
    let strange = others.filter(|voter| voter.applied != first.applied || voter.hash != first.hash);
    strange
        .map(|voter| {
            let kind = if voter.applied == first.applied {
                "has another state"
            } else {
                "is behind"
            };
            format!("voter {} {kind}: {voter:?}, against {first:?}", voter.node)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn marked(named: &[&'static str], total: u64, unnamed: u64, rows: u64) -> Vec<String> {
        violations(&Marked {
            rows,
            named,
            total,
            unnamed,
        })
    }

    #[test]
    fn every_discrepancy_of_an_audit_is_reported() {
        assert_eq!(marked(&[], 0, 0, 9), Vec::<String>::new());
        assert_eq!(marked(&["chunk"], 1, 0, 9), ["audit: chunk"]);
        assert_eq!(marked(&["chunk"], 2, 0, 9).len(), 2);
        assert_eq!(marked(&[], 0, 1, 9).len(), 1);
        assert_eq!(marked(&[], 0, 0, 0).len(), 1);
    }

    #[test]
    fn voters_with_another_state_are_reported() {
        let voter = |node, applied, byte| Voter {
            node,
            applied,
            hash: [byte; 32],
        };
        let alike = [voter(1, 5, 7), voter(2, 5, 7), voter(3, 5, 7)];
        assert_eq!(voters_differ(&alike), Vec::<String>::new());
        let odd = voters_differ(&[voter(1, 5, 7), voter(2, 5, 8), voter(3, 5, 8)]);
        assert!(
            !odd.is_empty() && odd[0].contains("another state"),
            "{odd:?}"
        );
        let behind = voters_differ(&[voter(1, 5, 7), voter(2, 4, 7)]);
        assert!(behind[0].contains("voter 2 is behind"), "{behind:?}");
        assert_eq!(voters_differ(&[]).len(), 1);
    }
}
