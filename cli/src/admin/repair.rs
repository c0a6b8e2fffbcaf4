//! `cairn admin repair` and `cairn admin node maintenance`.

use cairn_placement::amounts::{duration, rate, size};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::json;

use super::{Client, printable};
use crate::args::{MaintenanceArgs, RepairArgs};
use crate::{Fatal, console};

/// The state of repair and balancing, as the server describes it.
#[derive(Debug, Deserialize)]
pub(super) struct RepairState {
    counting: bool,
    protection: Vec<Protection>,
    #[serde(default)]
    old_codings: Vec<OldCoding>,
    limit: Option<u64>,
    paused: bool,
    moving_slots: u64,
    planned_slots: u64,
    releasing_slots: u64,
    away: Vec<AwayDisk>,
    maintenance: Vec<Maintenance>,
    settings: Settings,
    progress: Option<String>,
    warnings: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct Protection {
    spare: i64,
    parity: i64,
    #[serde(default)]
    spare_disks: i64,
    #[serde(default)]
    lacks_shards: bool,
    #[serde(default)]
    lost: bool,
    chunks: u64,
    bytes: u64,
}

#[derive(Debug, Deserialize)]
struct OldCoding {
    coding: String,
    chunks: u64,
    bytes: u64,
}

#[derive(Debug, Deserialize)]
struct AwayDisk {
    disk: String,
    place: Option<String>,
    lost: bool,
    away_seconds: u64,
    explanation: String,
}

#[derive(Debug, Deserialize)]
struct Maintenance {
    node: String,
    address: Option<String>,
    until: String,
    seconds_left: u64,
}

#[derive(Debug, Deserialize)]
struct Settings {
    rate: Option<u64>,
    deadline: Option<String>,
    deadline_in_seconds: Option<u64>,
    begin_after_seconds: Option<u64>,
}

/// Changes the settings that are given, and shows the state.
pub(super) fn run(client: &Client, args: &RepairArgs) -> Result<(), Fatal> {
    let answer = if args.rate.is_none() && args.deadline.is_none() && args.begin_after.is_none() {
        client.call("GET", "/v1/repair", Vec::new())?
    } else {
        let settings = json!({
            "rate": args.rate, "deadline": args.deadline, "begin_after": args.begin_after,
        });
        client.call("PUT", "/v1/repair", settings.to_string().into_bytes())?
    };
    if args.json {
        console::line(answer.trim_end());
        return Ok(());
    }
    print(&answer)
}

/// Announces or ends the maintenance of a node, and shows the state.
pub(super) fn maintenance(client: &Client, args: &MaintenanceArgs) -> Result<(), Fatal> {
    let id = utf8_percent_encode(&args.id, NON_ALPHANUMERIC);
    let path = format!("/v1/nodes/{id}/maintenance");
    let answer = if args.end {
        client.call("DELETE", &path, Vec::new())?
    } else {
        let document = json!({ "duration": args.seconds });
        client.call("PUT", &path, document.to_string().into_bytes())?
    };
    print(&answer)
}

fn print(answer: &str) -> Result<(), Fatal> {
    let state: RepairState =
        serde_json::from_str(answer).map_err(|error| Fatal::new("the answer", error))?;
    state.lines().into_iter().for_each(console::line);
    Ok(())
}

impl RepairState {
    /// The lines for `cairn admin cluster`. There are none without work.
    pub(super) fn summary(&self) -> Vec<String> {
        let progress = self.progress.iter().map(|line| format!("work\t{line}"));
        progress.chain(self.warning_lines()).collect()
    }

    fn warning_lines(&self) -> impl Iterator<Item = String> {
        let warnings = self.warnings.iter();
        warnings.map(|warning| format!("WARNING: {}", printable(warning)))
    }

    fn lines(&self) -> Vec<String> {
        let mut lines: Vec<String> = self.protection.iter().map(Protection::line).collect();
        if self.counting {
            let unknown =
                "not known yet: the chunks are counted once the cluster has feature level 12";
            lines.push(format!("data\t{unknown}"));
        } else if lines.is_empty() {
            lines.push("data\tnone on the disks".to_owned());
        }
        for old in &self.old_codings {
            lines.push(format!(
                "old coding\t{}\t{} chunks\t{}",
                size(old.bytes),
                old.chunks,
                old.coding
            ));
        }
        let has_slots = self.moving_slots > 0 || self.planned_slots > 0;
        let work = match &self.progress {
            Some(progress) => progress,
            None if self.counting => "not known yet",
            None if has_slots => "no bytes to go",
            None => "none",
        };
        lines.push(format!("work\t{work}"));
        lines.push(format!(
            "slots\t{} moving, {} planned, {} waiting for their release",
            self.moving_slots, self.planned_slots, self.releasing_slots
        ));
        if self.paused {
            let resume = "`cairn admin job resume data-movement` continues it";
            lines.push(format!("balancing\tpaused: {resume}"));
        }
        lines.extend(self.away.iter().map(AwayDisk::line));
        lines.extend(self.maintenance.iter().map(Maintenance::line));
        lines.extend(self.settings.lines(self.limit));
        lines.extend(self.warning_lines());
        lines
    }
}

impl Protection {
    fn line(&self) -> String {
        let state = match self.spare {
            _ if self.lost => "LOST: too few shards are left".to_owned(),
            ..0 => "CANNOT BE READ: too many shards are missing".to_owned(),
            spare if self.spare_disks > spare => format!(
                "{}, and survives the loss of {spare} of the failure domains or {} of the disks",
                if self.lacks_shards {
                    "lacks shards"
                } else {
                    "whole"
                },
                self.spare_disks
            ),
            0 if self.parity == 0 && !self.lacks_shards => {
                "whole, and stored without protection".to_owned()
            }
            0 => "lacks shards, and has NO PROTECTION left".to_owned(),
            spare if spare < self.parity => {
                format!("lacks shards, and survives the loss of {spare} more")
            }
            spare => format!("whole, and survives the loss of {spare}"),
        };
        let bytes = size(self.bytes);
        format!("data\t{bytes}\t{} chunks\t{state}", self.chunks)
    }
}

impl AwayDisk {
    fn line(&self) -> String {
        let state = if self.lost {
            "lost".to_owned()
        } else {
            format!("away for {}", duration(self.away_seconds))
        };
        let place = printable(self.place.as_deref().unwrap_or("-"));
        format!("disk {}\t{place}\t{state}\t{}", self.disk, self.explanation)
    }
}

impl Maintenance {
    fn line(&self) -> String {
        format!(
            "node {}\t{}\tin maintenance for {}, until {}",
            self.node,
            self.address.as_deref().unwrap_or("-"),
            duration(self.seconds_left),
            self.until
        )
    }
}

impl Settings {
    /// `limit` is the rate that the settings allow now.
    fn lines(&self, limit: Option<u64>) -> [String; 3] {
        let most = match (self.rate, limit) {
            (Some(chosen), _) => format!("at most {}", rate(chosen)),
            (None, Some(limit)) => format!("paced at {} for the deadline", rate(limit)),
            (None, None) => "unlimited".to_owned(),
        };
        let deadline = match (&self.deadline, self.deadline_in_seconds) {
            (Some(time), Some(left @ 1..)) => format!("{time}, in {}", duration(left)),
            (Some(time), _) => format!("{time}, which has passed"),
            (None, _) => "none".to_owned(),
        };
        let wait = self.begin_after_seconds;
        let wait = wait.map_or_else(|| "never".to_owned(), duration);
        [
            format!("rate\t{most}"),
            format!("deadline\t{deadline}"),
            format!("begin after\t{wait}"),
        ]
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    /// The state of an empty store, with these members changed.
    fn state(changes: Value) -> RepairState {
        let mut answer = json!({
            "counting": false, "protection": [], "paused": false, "moving_slots": 0, "planned_slots": 0,
            "releasing_slots": 0, "away": [], "maintenance": [], "warnings": [],
            "settings": {"begin_after_seconds": 3600},
        });
        for (name, value) in changes.as_object().unwrap() {
            answer[name] = value.clone();
        }
        serde_json::from_value(answer).unwrap()
    }

    #[test]
    fn a_repair_is_shown_with_protection_work_disks_and_settings() {
        let data = |spare: i64| json!({"spare": spare, "parity": 2, "chunks": 3, "bytes": 3 << 20});
        let repairing = state(json!({
            "protection": [data(-1), data(0), data(1), data(2)],
            "progress": "1 MiB to rebuild", "moving_slots": 4, "planned_slots": 5, "releasing_slots": 6,
            "away": [{"disk": "d1", "place": "/srv/1", "lost": false, "away_seconds": 3900, "explanation": "why"}],
            "maintenance": [{"node": "5e", "address": "n1:9100", "until": "T1", "seconds_left": 600}],
            "limit": 2_000_000, "settings": {"deadline": "T2", "deadline_in_seconds": 7200},
            "warnings": ["the deadline cannot be met"],
        }));
        let expected = [
            "data\t3 MiB\t3 chunks\tCANNOT BE READ: too many shards are missing",
            "data\t3 MiB\t3 chunks\tlacks shards, and has NO PROTECTION left",
            "data\t3 MiB\t3 chunks\tlacks shards, and survives the loss of 1 more",
            "data\t3 MiB\t3 chunks\twhole, and survives the loss of 2",
            "work\t1 MiB to rebuild",
            "slots\t4 moving, 5 planned, 6 waiting for their release",
            "disk d1\t/srv/1\taway for 1h5m\twhy",
            "node 5e\tn1:9100\tin maintenance for 10m, until T1",
            "rate\tpaced at 2 MB/s for the deadline",
            "deadline\tT2, in 2h",
            "begin after\tnever",
            "WARNING: the deadline cannot be met",
        ];
        assert_eq!(repairing.lines(), expected);
        assert_eq!(repairing.summary(), [expected[4], expected[11]]);
    }

    #[test]
    fn a_state_that_is_not_counted_does_not_look_like_one_without_work() {
        let idle = state(json!({}));
        assert_eq!(idle.lines()[..2], ["data\tnone on the disks", "work\tnone"]);
        assert!(idle.summary().is_empty());
        let lines = state(json!({"counting": true})).lines();
        assert!(lines[..2].iter().all(|line| line.contains("not known yet")));
    }
}
