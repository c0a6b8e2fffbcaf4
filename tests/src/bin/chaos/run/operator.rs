//! The steps in which an operator acts, by the manual or by mistake.

use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_tests::patience::HANG_LIMIT;

use super::faults::CLOCK_ERROR_SECONDS;
use super::{Done, Halt, Look, Run};
use crate::load::{self, BUCKET};
use crate::plan::{Joining, Kind, Stop};
use crate::rig::disk::Disk;
use crate::rig::machine::{Clock, DISKS, Machine};
use crate::rig::{self, MACHINES, STRANGER_HOST};
use crate::rules::{self, DIAGNOSIS, Promise, RECOVERY, Rule};
use crate::status::Part;

pub(super) const SLOW_REPAIR: &str = "100kB";
/// The time between two requests during a rolling restart.
const BUSY_PACE: Duration = Duration::from_millis(60);
/// The time in which the usual duration of a request is measured.
const BASELINE: Duration = Duration::from_secs(8);
/// HAProxy takes a server back after two checks, which are two seconds apart.
const BALANCER_DELAY: Duration = Duration::from_secs(5);
const MINUTE: Duration = Duration::from_mins(1);

fn words(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_owned).collect()
}

/// Whether a server has complained about something: in a warning, an error, or the message with which it has ended.
fn complains(printed: &str, about: &str) -> bool {
    let mut has_ended = false;
    printed.lines().any(|line| {
        has_ended = line.starts_with("cairn:") || (has_ended && !line.contains(" INFO "));
        (has_ended || line.contains(" WARN ") || line.contains(" ERROR ")) && line.contains(about)
    })
}

impl Run<'_> {
    /// Sets the cluster up as the manual does, and starts the clients.
    pub(super) fn found(&mut self) -> Done {
        let has_peers = self.step.kind.joining() == Joining::Peers;
        let has_coding = has_peers || self.step.kind == Kind::Founding;
        for host in (0..).take(MACHINES) {
            let mut machine = self.rig.build(host)?;
            machine.options = match host {
                _ if has_peers => words("--coding 5+4"),
                0 if has_coding => words("--coding 5+4 --failure-domain node"),
                0 => words("--coding 2+2 --failure-domain disk"),
                _ => self.token()?,
            };
            machine.start()?;
            self.rig.machines.push(machine);
            // With the coding, no server is ready before the third one has joined.
            if !has_coding {
                self.until_ready(usize::from(host))?;
            }
        }
        if !has_coding {
            self.require(Rule::Operator, "the coding is not set", HANG_LIMIT, |run| {
                let command = ["coding", "set", "5+4", "--failure-domain", "node"];
                run.rig.admin_within(DIAGNOSIS, 0, &command)
            })?;
        }
        self.require(
            Rule::Operator,
            "the new cluster takes no object",
            DIAGNOSIS,
            |run| {
                let _ = run.rig.machine(0).client.send(&Call::new("PUT", BUCKET));
                run.takes_objects()
            },
        )?;
        for machine in &mut self.rig.machines {
            machine.options = words("--no-new-store");
        }
        self.announce_servers()?;
        self.change(Promise::Nothing, "the cluster is founded");
        self.until_healthy()?;
        self.change(Promise::Everything, "the clients begin");
        self.load.begin(MACHINES);
        Ok(())
    }

    fn takes_objects(&self) -> Look {
        let mut machines = self.rig.machines.iter();
        machines.try_for_each(|machine| load::try_write(&machine.client, 0))
    }

    /// The options with which the machine that was built last joins.
    fn token(&mut self) -> Done<Vec<String>> {
        self.require(Rule::Operator, "there is no token", DIAGNOSIS, |run| {
            run.rig.token(run.witness(None)?)
        })
    }

    /// Follows the upgrade runbook, without any pause of its own.
    pub(super) fn rolling_restart(&mut self, first: usize) -> Done {
        self.until_spare(first)?;
        self.judge_clients();
        self.load.set_pace(BUSY_PACE);
        self.pause(BASELINE)?;
        let before = self.judge_clients();
        for machine in (first..).take(MACHINES).map(|index| index % MACHINES) {
            self.until_spare(machine)?;
            self.stop(machine, Stop::Orderly, Promise::Everything)?;
            self.start(machine, Promise::Everything)?;
            self.until_ready(machine)?;
        }
        self.pause(BALANCER_DELAY)?;
        self.load.set_pace(load::PACE);
        let restart = Duration::ZERO..self.load.now();
        self.require(Rule::Service, "requests do not end", HANG_LIMIT, |run| {
            let has_ended = !run.load.has_waiting(&restart);
            has_ended.then_some(()).ok_or_else(String::new)
        })?;
        let during = self.judge_clients();
        let stall = during.longest_stall;
        match rules::rolling_restart(&before.requests, &during.requests, stall) {
            Ok(figures) => self.tell(&format!("  {figures}")),
            Err(figures) => self.violate(Rule::RollingRestart, &figures),
        }
        Ok(())
    }

    /// A machine is lost with all its disks. Its replacement must take over the vote long before the rebuild ends.
    pub(super) fn replace_machine(&mut self, lost: usize) -> Done {
        self.set_repair_rate(SLOW_REPAIR)?;
        let id = self.require(Rule::Truth, "no node ID", RECOVERY, |run| run.node_id(lost))?;
        self.until_spare(lost)?;
        self.stop(lost, Stop::Kill, Promise::Everything)?;
        self.rig
            .machine(lost)
            .disks
            .iter()
            .try_for_each(Disk::discard)?;
        self.until_diagnosed(&self.machine_part(lost))?;
        self.endure()?;
        let what = "the machine cannot be declared lost";
        self.require(Rule::Operator, what, MINUTE, |run| run.declare_lost(&id))?;
        self.change(Promise::Everything, "it is declared lost");
        *self.rig.machine_mut(lost) = self.rig.build(self.rig.machine(lost).host)?;
        if self.random.below(2) == 0 {
            self.rig.move_machine(lost);
        }
        self.rig.machine_mut(lost).options = self.token()?;
        self.suspects.push(lost);
        self.start(lost, Promise::Everything)?;
        self.announce_servers()?;
        self.until_ready(lost)?;
        let what = "the replacement has not taken over the vote";
        self.require(Rule::Operator, what, MINUTE, |run| {
            let status = run.status()?;
            let mut nodes = status.nodes.iter();
            match status.voters() {
                _ if nodes.any(|node| node.id == id && node.votes) => {
                    Err("the lost machine still votes".to_owned())
                }
                MACHINES => Ok(()),
                voters => Err(format!("there are {voters} voters")),
            }
        })?;
        self.set_back(lost)?;
        self.set_repair_rate("unlimited")?;
        let leaves_by_itself = self.rig.has_node_command("lost");
        self.require(
            Rule::Operator,
            "the lost node does not leave",
            HANG_LIMIT,
            |run| match run.status()?.nodes.iter().find(|node| node.id == id) {
                None => Ok(()),
                Some(_) if leaves_by_itself => Err("it is still listed".to_owned()),
                Some(_) => run.admin(&["node", "remove", &id]).map(drop),
            },
        )
    }

    fn declare_lost(&self, node: &str) -> Look {
        if self.rig.has_node_command("lost") {
            return self.admin(&["node", "lost", node]).map(drop);
        }
        let status = self.status()?;
        let mut disks = status.disks.iter().filter(|disk| disk.node == node);
        disks.try_for_each(|disk| self.admin(&["disk", "lost", &disk.id]).map(drop))
    }

    /// Builds a machine with a mistake in its settings. Returns it with a word that the refusal must contain.
    fn stranger(&mut self) -> Done<(Machine, &'static str)> {
        let mut stranger = self.rig.build(STRANGER_HOST)?;
        stranger.options = self.token()?;
        let word = match self.step.kind {
            Kind::JoinWrongKey => {
                stranger.shared_options =
                    vec!["--master-key-file".to_owned(), rig::master_key('2')?];
                "master key"
            }
            Kind::JoinWrongClock => {
                stranger.clock = Clock::Adjustable;
                stranger.set_clock(CLOCK_ERROR_SECONDS * self.random.pick(&[1, -1]))?;
                "clock"
            }
            _ => {
                let copied = self.random.pick(&self.rig.machines).address.clone();
                let unused = format!("{}:9100", self.rig.network.address(STRANGER_HOST + 1));
                stranger
                    .address
                    .clone_from(self.random.pick(&[copied, unused]));
                "advertise"
            }
        };
        Ok((stranger, word))
    }

    pub(super) fn wrong_join(&mut self) -> Done {
        let (mut stranger, word) = self.stranger()?;
        let what = format!("{} joins as {}", stranger.name, stranger.address);
        self.change(Promise::Everything, &what);
        stranger.start()?;
        let _ = self.wait(MINUTE, |_| {
            stranger.supervise()?;
            Ok((!stranger.is_running())
                .then_some(())
                .ok_or_else(String::new))
        })?;
        let status = self.require(Rule::Service, "no status", RECOVERY, |run| run.status())?;
        let counts = (status.nodes.len(), status.disks.len());
        if counts != (MACHINES, MACHINES * DISKS) {
            let (nodes, disks) = counts;
            let what =
                format!("the join was not refused: there are {nodes} nodes and {disks} disks");
            return Err(Halt::Violation(Rule::Operator, what));
        }
        if !complains(&stranger.printed(), word) {
            let what = format!("the log of {} does not mention `{word}`", stranger.name);
            self.violate(Rule::Operator, &what);
        }
        stranger.stop(Stop::Kill);
        while !stranger.is_stopped() {
            self.pause(super::TICK)?;
            stranger.supervise()?;
        }
        Ok(stranger.disks.iter().try_for_each(Disk::discard)?)
    }

    /// Two servers start with a disk of each other. Both must name that disk, and neither may harm it.
    pub(super) fn exchanged_disks(&mut self, first: usize) -> Done {
        let machines = [first, self.other_than(first)];
        let disks = machines.map(|index| self.rig.machine(index).disk_with(self.step.disk).clone());
        let exchange = |run: &mut Self, promise| -> Done<[usize; 2]> {
            for machine in machines {
                run.stop(machine, Stop::Orderly, Promise::Nothing)?;
            }
            let [one, other] = &disks;
            one.exchange(other)?;
            run.tell(&format!(
                "  exchanged: {} {}",
                one.directory, other.directory
            ));
            let printed = machines.map(|machine| run.rig.machine(machine).printed().len());
            machines
                .into_iter()
                .try_for_each(|machine| run.start(machine, promise))?;
            Ok(printed)
        };
        self.suspects.extend(machines);
        let printed = exchange(self, Promise::Nothing)?;
        for ((machine, disk), before) in machines.into_iter().zip(&disks).zip(printed) {
            let part = Part::Disk {
                directory: disk.directory.clone(),
                id: disk.directory.clone(),
            };
            let named = self.wait(MINUTE.saturating_sub(self.since_change()), |run| {
                let printed = run.rig.machine(machine).printed();
                let printed = printed.get(before..).unwrap_or_default();
                let is_named = complains(printed, &disk.directory)
                    || run.status().is_ok_and(|status| status.names(&part));
                let last = printed.lines().last().unwrap_or_default();
                Ok(is_named.then_some(()).ok_or_else(|| last.to_owned()))
            })?;
            if let Err(last) = named {
                let what = format!("nothing names the foreign {}: {last}", disk.directory);
                self.violate(Rule::Operator, &what);
            }
        }
        self.pause(RECOVERY / 2)?;
        exchange(self, Promise::Everything).map(drop)
    }

    /// All machines get new addresses at once. They must serve again, or say how to tell them of each other.
    pub(super) fn new_addresses(&mut self) -> Done {
        self.restart_all(|run, machine| run.rig.move_machine(machine))?;
        self.announce_servers()?;
        let printed = self.rig.machine(0).printed().len();
        let what =
            "the cluster does not serve, and no server says how to give it the new addresses";
        let needs_peer = self.require(Rule::Operator, what, MINUTE, |run| {
            let log = run.rig.machine(0).printed();
            if complains(log.get(printed..).unwrap_or_default(), "--peer") {
                return Ok(true);
            }
            run.is_ready(0)
                .and_then(|()| run.takes_objects())
                .map(|()| false)
        })?;
        if needs_peer {
            self.restart_all(|run, machine| {
                let peer = run.rig.machine((machine + 1) % MACHINES).address.clone();
                run.rig.machine_mut(machine).options = words(&format!("--peer {peer}"));
            })?;
        }
        let what = "the cluster does not serve at its new addresses";
        self.require(Rule::Operator, what, DIAGNOSIS, |run| run.takes_objects())?;
        self.change(Promise::Everything, "the cluster serves again");
        self.until_healthy()?;
        // Later starts must find the members without help.
        for machine in &mut self.rig.machines {
            machine.options = words("--no-new-store");
        }
        Ok(())
    }

    fn restart_all(&mut self, mut change: impl FnMut(&mut Self, usize)) -> Done {
        for machine in 0..MACHINES {
            self.stop(machine, self.step.stop, Promise::Nothing)?;
        }
        for machine in 0..MACHINES {
            change(self, machine);
        }
        (0..MACHINES).try_for_each(|machine| self.start(machine, Promise::Nothing))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_warnings_errors_and_last_words_are_complaints() {
        assert!(!complains("T  INFO opened /d3\nready on /d3", "/d3"));
        assert!(complains("T  WARN left out /d3", "/d3"));
        assert!(complains("cairn: it cannot start:\n/d3 is foreign", "/d3"));
        assert!(!complains(
            "cairn: /d1 is foreign\nT  INFO opened /d3",
            "/d3"
        ));
    }
}
