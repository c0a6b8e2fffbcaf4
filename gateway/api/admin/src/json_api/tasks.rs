//! The background tasks in `GET /v1/jobs?system=true`. Unlike jobs, they have no row and cannot be paused.
//!
//! Three sources know them: the memory of the metadata leader, the memory of this gateway, and the rows in which
//! replication and the exchange between sites store their progress.

use cairn_api::jobs::{Task, TaskPlace, TaskStatus};
use cairn_api::sites::PeerReport;
use cairn_replication::RuleReport;
use cairn_s3::Timestamp;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::CheckKind;
use cairn_world::task_board::{TaskError, TaskRecord};

use crate::api_error::ApiError;
use crate::state::AdminState;

fn time(millis: u64) -> String {
    Timestamp::from_millis(millis).to_iso8601()
}

fn of_record(name: String, runs_on: TaskPlace, record: TaskRecord) -> Task {
    let status = if record.is_failing {
        TaskStatus::Failing
    } else if record.is_running {
        TaskStatus::Running
    } else {
        TaskStatus::Resting
    };
    Task {
        name,
        runs_on,
        status,
        done: record.steps,
        total: None,
        unit: "steps".to_owned(),
        failures: record.failures,
        last_step: record.last_step.map(time),
        last_error_time: record.last_error.as_ref().map(|error| time(error.time)),
        last_error: record.last_error.map(|error| error.message),
    }
}

fn of_leader_task(state: wire::TaskState, checks: &[wire::CheckProgress]) -> Task {
    let record = TaskRecord {
        is_running: state.running,
        is_failing: state.failing,
        steps: state.steps,
        failures: state.failures,
        last_step: (state.last_step_ms != 0).then_some(state.last_step_ms),
        last_error: (state.failures != 0).then_some(TaskError {
            time: state.last_error_ms,
            message: state.last_error,
        }),
    };
    let mut task = of_record(state.name, TaskPlace::Leader, record);
    for check in checks {
        let (name, unit) = match check.kind() {
            CheckKind::Disk => ("disk-check", "chunks"),
            CheckKind::Restore => ("restore-check", "chunks"),
            CheckKind::Successors => ("successor-search", "chunks"),
            CheckKind::Orphans => ("orphan-search", "chunks"),
            CheckKind::Audit => ("audit-loop", "rows"),
            CheckKind::Unknown => continue,
        };
        if name == task.name {
            task.done = check.done;
            task.total = (check.total != 0).then_some(check.total);
            unit.clone_into(&mut task.unit);
        }
    }
    task
}

/// Describes work whose row has only the present problem, without its time.
fn of_cluster(name: String, is_running: bool, problem: Option<String>) -> Task {
    let record = TaskRecord {
        is_running,
        is_failing: problem.is_some(),
        ..TaskRecord::default()
    };
    Task {
        last_error: problem,
        ..of_record(name, TaskPlace::Cluster, record)
    }
}

fn of_rule(rule: RuleReport) -> Task {
    let name = format!("replication/{}/{}", rule.bucket, rule.rule);
    let has_pass = rule.pass.is_some_and(|pass| pass.ended.is_none());
    let is_running = rule.enabled && (rule.pending_changes != Some(0) || has_pass);
    Task {
        done: rule.copied_versions,
        unit: "versions".to_owned(),
        failures: rule.failures,
        ..of_cluster(name, is_running, rule.problem)
    }
}

fn of_peer(peer: PeerReport) -> Task {
    let name = format!("site/{}", peer.site.name);
    Task {
        done: peer.received_bytes,
        unit: "bytes".to_owned(),
        last_step: peer.last_contact,
        ..of_cluster(name, peer.waiting_versions > 0, peer.problem)
    }
}

fn of_leader(states: Vec<wire::TaskState>, checks: &[wire::CheckProgress]) -> Vec<Task> {
    let states = states.into_iter();
    states.map(|state| of_leader_task(state, checks)).collect()
}

/// Returns the tasks of the leader, those of this gateway, and the transfers to and from other stores.
pub(super) async fn list(gateway: &AdminState) -> Result<Vec<Task>, ApiError> {
    let cluster = gateway.service.cluster();
    let repair = cluster.read_repair().await?;
    let mut tasks = of_leader(repair.tasks, &cluster.read_status().await?.checks);
    for (name, record) in gateway.service.tasks.list() {
        tasks.push(of_record(name, TaskPlace::Gateway, record));
    }
    let rules = gateway.replicator.report_all().await?;
    tasks.extend(rules.into_iter().map(of_rule));
    let peers = gateway.exchange.report().await?.peers;
    tasks.extend(peers.into_iter().map(of_peer));
    Ok(tasks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_shows_its_chunks_and_a_failure_hides_that_it_runs() {
        let state = |name: &str, failing: bool| wire::TaskState {
            name: name.to_owned(),
            running: true,
            failing,
            steps: 9,
            failures: failing.into(),
            last_error: "no quorum".to_owned(),
            ..Default::default()
        };
        let check = wire::CheckProgress {
            kind: CheckKind::Orphans.into(),
            done: 40,
            total: 100,
        };
        let states = vec![
            state("orphan-search", false),
            state("change-log-trim", true),
        ];
        let [search, trim] = of_leader(states, &[check]).try_into().unwrap();
        assert_eq!(
            (search.status, search.last_error),
            (TaskStatus::Running, None)
        );
        assert_eq!(
            (search.done, search.total, search.unit.as_str()),
            (40, Some(100), "chunks")
        );
        assert_eq!((trim.status, trim.done), (TaskStatus::Failing, 9));
        assert_eq!(trim.last_error.as_deref(), Some("no quorum"));
    }
}
