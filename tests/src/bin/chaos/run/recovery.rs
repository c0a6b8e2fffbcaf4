//! Machines that return empty, and the setbacks that interrupt a recovery.

use std::collections::BTreeSet;
use std::time::Duration;

use cairn_tests::patience::HANG_LIMIT;

use super::operator::SLOW_REPAIR;
use super::{Done, Run};
use crate::plan::{Kind, Second, Setback, Stop};
use crate::rig::disk::Disk;
use crate::rules::{DIAGNOSIS, Promise, Rule};

impl Run<'_> {
    /// Lets the setback of the step happen to a machine that is recovering.
    pub(super) fn set_back(&mut self, machine: usize) -> Done {
        if self.step.setback == Setback::Nothing {
            return Ok(());
        }
        self.pause(Duration::from_secs(self.step.setback_seconds))?;
        // The store survives whatever happens to one machine. If another was affected too, the status must agree.
        if self.step.second != Second::Nothing || self.suspects != [machine] {
            self.suspect(machine)?;
        }
        self.stop(machine, Stop::Kill, Promise::Everything)?;
        match self.step.setback {
            Setback::Nothing | Setback::Restart => {}
            Setback::Failure => self.endure()?,
            Setback::Emptying => self.empty(machine)?,
        }
        self.start(machine, Promise::Everything)?;
        self.until_ready(machine)
    }

    fn empty(&mut self, machine: usize) -> Done {
        self.tell(&format!("  {} gets empty disks", self.name(machine)));
        let machine = self.rig.machine_mut(machine);
        machine.options.clear();
        Ok(machine.disks.iter().try_for_each(Disk::wipe)?)
    }

    /// A machine of `--peers` returns with empty disks, and must be rebuilt without any command.
    pub(super) fn emptied_machine(&mut self, machine: usize) -> Done {
        self.suspect(machine)?;
        self.set_repair_rate(SLOW_REPAIR)?;
        if self.step.kind == Kind::EmptiedInMaintenance {
            self.require(Rule::Operator, "no maintenance begins", DIAGNOSIS, |run| {
                run.admin(&["node", "maintenance", &run.node_id(machine)?, "--for", "8h"])
            })?;
        }
        self.stop(machine, self.step.stop, Promise::Everything)?;
        self.empty(machine)?;
        self.start(machine, Promise::Everything)?;
        self.until_ready(machine)?;
        self.set_back(machine)?;
        self.set_repair_rate("unlimited")?;
        self.until_rebuilt()
    }

    /// Waits until the replaced nodes have left. That may take any time, as long as they keep losing slots.
    fn until_rebuilt(&mut self) -> Done {
        let mut seen = BTreeSet::new();
        while self.outcome.violations.is_empty() && !seen.contains(&None) {
            self.require(
                Rule::Operator,
                "the rebuild has not advanced",
                HANG_LIMIT,
                |run| {
                    let slots = run.status()?.slots_away();
                    let why = format!("absent disks have {} slots", slots.unwrap_or(0));
                    seen.insert(slots).then_some(()).ok_or(why)
                },
            )?;
        }
        Ok(())
    }
}
