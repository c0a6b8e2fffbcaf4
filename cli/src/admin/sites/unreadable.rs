//! What `cairn site` says about chunks that a site cannot read.

use cairn_api::sites::Report;

use crate::console::{self, printable};

fn count(chunks: Option<u64>) -> Option<u64> {
    chunks.filter(|chunks| *chunks > 0)
}

fn states(report: &Report) -> Vec<String> {
    let here = count(report.unreadable_chunks).map(|chunks| {
        format!("Chunks that this site cannot read: {chunks}. `cairn admin lost` lists the lost objects, and `cairn admin repair` the offline disks.")
    });
    let there = report.peers.iter().filter_map(|peer| {
        let (name, chunks) = (printable(&peer.site.name), count(peer.unreadable_chunks)?);
        Some(format!(
            "Chunks that {name} could not read at the last contact: {chunks}. `cairn site compare --with {name}` lists the objects."
        ))
    });
    here.into_iter().chain(there).collect()
}

/// Names the sites with unreadable chunks.
pub(super) fn show(report: &Report) {
    for state in states(report) {
        console::notice(state);
    }
}

#[cfg(test)]
mod tests {
    use cairn_api::sites::PeerReport;

    use super::*;

    fn report(here: Option<u64>, there: [Option<u64>; 2]) -> Report {
        let peer = |(name, chunks): (&str, Option<u64>)| {
            let mut peer = PeerReport {
                unreadable_chunks: chunks,
                ..PeerReport::default()
            };
            name.clone_into(&mut peer.site.name);
            peer
        };
        Report {
            unreadable_chunks: here,
            peers: ["west", "north"].into_iter().zip(there).map(peer).collect(),
            ..Report::default()
        }
    }

    #[test]
    fn only_sites_with_unreadable_chunks_are_named() {
        let healthy = report(Some(0), [Some(0), None]);
        assert!(states(&healthy).is_empty());
        let damaged = report(Some(3), [Some(2), None]);
        assert!(states(&damaged)[0].contains("this site cannot read: 3"));
        assert!(states(&damaged)[1].contains("west could not read at the last contact: 2"));
    }
}
