//! Reads the status as an operator does: the warnings of `cairn admin cluster`, and the figures of `/v1/cluster`.

use serde::Deserialize;

/// A part that the status must name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Part {
    Disk { directory: String, id: String },
    Machine { address: String },
    Link { from: String, to: String },
    Clock { address: String },
}

/// The status at one moment.
#[derive(Debug, Deserialize)]
pub(crate) struct Status {
    /// The output of `cairn admin cluster`.
    #[serde(skip)]
    pub(crate) text: String,
    pub(crate) nodes: Vec<Node>,
    pub(crate) disks: Vec<Disk>,
    survival: Option<Survival>,
    #[serde(default)]
    faults: Vec<Fault>,
}

#[derive(Debug, Deserialize)]
struct Fault {
    kind: String,
    part: String,
    problem: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Node {
    pub(crate) id: String,
    pub(crate) address: String,
    pub(crate) votes: bool,
    pub(crate) leads: bool,
    silent_ms: Option<u64>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Disk {
    pub(crate) id: String,
    pub(crate) node: String,
    /// Unknown while its node is silent.
    ready: Option<bool>,
    directory: Option<String>,
    partitions: u64,
}

#[derive(Debug, Deserialize)]
struct Survival {
    /// A sentence such as `5+4: survives the loss of any 1 of 3 nodes and of 1 disk more`.
    data: String,
    losses_now: Option<u64>,
}

impl Status {
    pub(crate) fn new(json: &[u8], text: String) -> Result<Self, String> {
        let read = serde_json::from_slice(json).map_err(|why| format!("/v1/cluster: {why}"));
        Ok(Self { text, ..read? })
    }

    fn warnings(&self) -> impl Iterator<Item = &str> {
        self.text.lines().filter(|line| line.starts_with("WARNING"))
    }

    pub(crate) fn voters(&self) -> usize {
        self.nodes.iter().filter(|node| node.votes).count()
    }

    /// The ID of the disk that is reported in a data directory.
    pub(crate) fn disk_in(&self, directory: &str) -> Option<&str> {
        let is_there = |disk: &&Disk| {
            let reported = disk.directory.as_deref().unwrap_or_default();
            disk.ready == Some(true) && reported.starts_with(directory)
        };
        self.disks.iter().find(is_there).map(|disk| &*disk.id)
    }

    /// Describes a disk that is called faulty.
    pub(crate) fn disk_fault(&self) -> Option<String> {
        let Fault {
            kind,
            part,
            problem,
        } = self.faults.iter().find(|one| one.kind.ends_with("disk"))?;
        Some(format!("{kind} {part}: {problem}"))
    }

    /// The slots of the disks that are not ready, or `None` if there is no such disk.
    pub(crate) fn slots_away(&self) -> Option<u64> {
        let away = self.disks.iter().filter(|disk| disk.ready != Some(true));
        away.map(|disk| disk.partitions).reduce(u64::saturating_add)
    }

    /// Whether every node is heard and every disk is ready.
    pub(crate) fn is_complete(&self) -> bool {
        let is_heard = |node: &Node| node.silent_ms.is_some_and(|silent| silent < 10_000);
        self.nodes.iter().all(is_heard) && self.disks.iter().all(|disk| disk.ready == Some(true))
    }

    /// Checks that the status is that of a healthy cluster with these numbers of machines and disks.
    pub(crate) fn check_healthy(&self, machines: usize, disks: usize) -> Result<(), String> {
        if let Some(warning) = self.warnings().next() {
            return Err(warning.to_owned());
        }
        let counts = (self.nodes.len(), self.voters(), self.disks.len());
        if counts != (machines, machines, disks) {
            let (nodes, voters, disks) = counts;
            return Err(format!("{nodes} nodes, {voters} voters and {disks} disks"));
        }
        if !self.is_complete() {
            return Err("a node is silent, or a disk is not ready".to_owned());
        }
        match &self.survival {
            Some(survival) if survival.losses_now >= Some(1) => Ok(()),
            Some(survival) => Err(survival.data.clone()),
            None => Err("the status does not say what the data survives".to_owned()),
        }
    }

    /// Whether the status says that the data survives the loss of any further disk.
    pub(crate) fn spares_a_disk(&self) -> bool {
        self.survival.as_ref().is_some_and(|survival| {
            survival.losses_now >= Some(1) || survival.data.contains("survives only the loss of")
        })
    }

    /// Whether a warning names the part. For a disk, it is enough that its own line shows it as failed.
    pub(crate) fn names(&self, part: &Part) -> bool {
        let mut warnings = self.warnings();
        match part {
            Part::Disk { directory, id } => {
                let has_failed = |disk: &Disk| disk.id == *id && disk.ready == Some(false);
                self.disks.iter().any(has_failed)
                    || warnings.any(|line| line.contains(directory) || line.contains(id))
            }
            Part::Machine { address } => warnings.any(|line| line.contains(address)),
            Part::Link { from, to } => {
                warnings.any(|line| line.contains(from) && line.contains(to))
            }
            Part::Clock { address } => {
                warnings.any(|line| line.contains(address) && line.contains("clock"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const WHOLE: &str = "5+4: survives the loss of any 1 of 3 nodes and of 1 disk more";

    fn status(ready: Option<bool>, losses_now: u64, data: &str, text: &str) -> Status {
        let json = json!({
            "nodes": [{"id": "0a", "address": "m1:9100", "votes": true, "leads": true, "silent_ms": 5}],
            "disks": [{"id": "d15c", "node": "0a", "partitions": 7, "ready": ready, "directory": "/m1/d1/shards"}],
            "survival": {"data": data, "losses_now": losses_now},
        });
        Status::new(json.to_string().as_bytes(), text.to_owned()).unwrap()
    }

    #[test]
    fn only_absent_disks_have_slots_to_rebuild() {
        assert_eq!(status(None, 0, WHOLE, "").slots_away(), Some(7));
        assert_eq!(status(Some(true), 1, WHOLE, "").slots_away(), None);
    }

    #[test]
    fn a_warning_or_a_missing_part_is_not_healthy() {
        assert_eq!(status(Some(true), 1, WHOLE, "").check_healthy(1, 1), Ok(()));
        assert!(
            status(Some(true), 1, WHOLE, "")
                .check_healthy(1, 2)
                .is_err()
        );
        for status in [
            status(None, 1, WHOLE, ""),
            status(Some(true), 0, WHOLE, ""),
            status(Some(true), 1, WHOLE, "cluster\nWARNING: x"),
        ] {
            assert!(status.check_healthy(1, 1).is_err(), "{status:?}");
        }
    }

    #[test]
    fn the_lists_of_nodes_and_disks_name_no_fault() {
        let disk = Part::Disk {
            directory: "/m1/d1".to_owned(),
            id: "d15c".to_owned(),
        };
        let listed = "node 0a\tm1:9100\ndisk d15c\tready\t/m1/d1/shards";
        assert!(!status(Some(true), 1, WHOLE, listed).names(&disk));
        assert!(!status(None, 0, WHOLE, listed).names(&disk));
        assert!(status(Some(false), 1, WHOLE, listed).names(&disk));
        assert!(status(Some(true), 1, WHOLE, "WARNING: /m1/d1 is full").names(&disk));
    }

    #[test]
    fn a_link_needs_both_ends_in_one_warning() {
        let link = Part::Link {
            from: "m1:9100".to_owned(),
            to: "m2:9100".to_owned(),
        };
        let names = |text| status(Some(true), 1, WHOLE, text).names(&link);
        assert!(!names(
            "WARNING: missing: m1:9100\nWARNING: missing: m2:9100"
        ));
        assert!(names("WARNING: m2:9100: link m1:9100"));
    }

    #[test]
    fn the_sentence_says_whether_a_disk_may_be_lost() {
        let spares = |losses_now, now: &str| {
            let data = format!("{WHOLE} when it is whole. Now it survives {now}");
            status(None, losses_now, &data, "").spares_a_disk()
        };
        assert!(spares(1, "the loss of 1 node"));
        assert!(spares(0, "only the loss of 1 disk"));
        assert!(!spares(0, "no loss"));
    }
}
