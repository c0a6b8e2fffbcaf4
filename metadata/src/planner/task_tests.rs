//! What operators learn about the tasks of the leader.

use std::time::Duration;

use cairn_maintenance::leader_task::{LeaderTask, Runner, StepError};
use cairn_maintenance::repair::RepairReplica as _;
use cairn_wire::metadata::GetRepair;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;

use super::audit_tests::world;

/// Fails, then has more work, then waits for a disk, and then has nothing left to do.
#[derive(Default)]
struct Scripted {
    steps: u32,
}

impl LeaderTask for Scripted {
    const ID: &'static str = "scripted";
    const NAME: &'static str = "the scripted task";
    const POLL: Duration = Duration::from_secs(1);

    fn start_over(&mut self) {}

    fn obstacle(&self) -> Option<String> {
        (self.steps == 3).then(|| "a disk hangs".to_owned())
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        self.steps += 1;
        match self.steps {
            1 => Err(StepError::Failed("no quorum".to_owned())),
            2 => Ok(Duration::ZERO),
            _ => Ok(Self::POLL),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_leader_reports_each_step_and_keeps_the_last_error() {
    let world = world(true).await;
    let mut runner = Runner::new(world.metadata.clone(), Scripted::default());
    for (running, failing, last_error) in [
        (false, true, "no quorum"),
        (true, false, "no quorum"),
        (false, true, "a disk hangs"),
        (false, false, "a disk hangs"),
    ] {
        runner.tick().await;
        let answer = world.metadata.ask(Asked::GetRepair(GetRepair {})).await;
        let Ok(Kind::Repair(repair)) = answer else {
            panic!("{answer:?}");
        };
        let task = repair.tasks.iter().find(|task| task.name == "scripted");
        let task = task.unwrap();
        assert_eq!(
            (task.running, task.failing, task.last_error.as_str()),
            (running, failing, last_error)
        );
    }
}
