//! Asks the status as an operator does, and holds it to the rules.

use std::time::Duration;

use cairn_tests::patience::HANG_LIMIT;

use super::{Done, Halt, LOOK_EVERY, Look, Run};
use crate::load::health;
use crate::rig::MACHINES;
use crate::rig::machine::DISKS;
use crate::rules::{DIAGNOSIS, Promise, RECOVERY, Rule};
use crate::status::{Part, Status};

/// A fault lasts at least this long, so that there are requests after the time for recovery.
const FAULT_TIME: Duration = Duration::from_secs(45);
/// A warning or an alert that is gone by this time may only be that of the election which the fault has caused.
const SETTLED: Duration = Duration::from_secs(40);
/// An alert that fires later than this, in seconds, does not tell anybody about a fault in time.
const ALERT_DELAY_MAX: f64 = 300.0;
/// The condition of this alert holds for minutes after a few failed requests, and names no part.
const ERROR_RATE: &str = "CairnServerErrors";
/// Conditions such as a rate of errors look back in time. When they have outlasted a healthy status for this long,
/// Prometheus forgets its samples.
const ALERT_MEMORY: Duration = Duration::from_secs(10);
/// Longer than the shortest `for` of the alert rules.
const QUIET_TIME: Duration = Duration::from_secs(75);

impl Run<'_> {
    /// The machine that an operator would ask: a running one, without a fault if possible.
    pub(super) fn witness(&self, except: Option<usize>) -> Look<usize> {
        let machines = (0..self.rig.machines.len()).filter(|index| Some(*index) != except);
        let running = machines.filter(|index| self.rig.machine(*index).is_running());
        let witness = running.min_by_key(|index| self.suspects.contains(index));
        witness.ok_or_else(|| "no server runs".to_owned())
    }

    pub(super) fn status(&self) -> Look<Status> {
        self.rig.status(self.witness(None)?)
    }

    pub(super) fn admin(&self, words: &[&str]) -> Look<String> {
        self.rig.admin(self.witness(None)?, words)
    }

    pub(super) fn node_id(&self, machine: usize) -> Look<String> {
        let (status, address) = (self.status()?, &self.rig.machine(machine).address);
        let mut nodes = status.nodes.into_iter();
        let node = nodes.find(|node| node.address == *address);
        Ok(node.ok_or(format!("no node has the address {address}"))?.id)
    }

    pub(super) fn is_ready(&self, machine: usize) -> Look {
        match health(&self.rig.machine(machine).client, "ready") {
            Some(true) => Ok(()),
            Some(false) => Err("/health/ready fails".to_owned()),
            None => Err("it does not respond".to_owned()),
        }
    }

    pub(super) fn until_ready(&mut self, machine: usize) -> Done {
        let what = format!("{} is not ready", self.name(machine));
        self.require(Rule::Service, &what, DIAGNOSIS, |run| run.is_ready(machine))
    }

    /// Asks whether a machine may stop, and waits up to `limit` for a yes.
    pub(super) fn may_stop(&mut self, machine: usize, limit: Duration) -> Done<Look> {
        if !self.rig.has_node_command("ok-to-stop") {
            return self.wait(limit, |run| Ok(run.may_stop_by_first_manual(machine)));
        }
        let end = self.load.now() + limit;
        self.wait(limit, |run| {
            let left = end.saturating_sub(run.load.now());
            Ok(run.ask_to_stop(machine, left))
        })
    }

    fn ask_to_stop(&self, machine: usize, left: Duration) -> Look {
        let (witness, id) = (self.witness(Some(machine))?, self.node_id(machine)?);
        let asked = if left > RECOVERY {
            // Failed servers are restarted only between two commands.
            let words = ["node", "ok-to-stop", &id, "--wait"];
            self.rig.admin_within(RECOVERY, witness, &words)
        } else {
            self.rig.admin(witness, &["node", "ok-to-stop", &id])
        };
        asked.map(drop)
    }

    /// The check that the manual of 0.2.0 recommends.
    fn may_stop_by_first_manual(&self, machine: usize) -> Look {
        let witness = self.witness(Some(machine))?;
        let mut machines = self.rig.machines.iter();
        if !machines.all(|machine| health(&machine.client, "writes") == Some(true)) {
            return Err("/health/writes fails".to_owned());
        }
        if !self.rig.status(witness)?.is_complete() {
            return Err("a node is silent, or a disk is not ready".to_owned());
        }
        Ok(())
    }

    /// Waits until the status says that the cluster, which has no fault, survives without a machine.
    pub(super) fn until_spare(&mut self, machine: usize) -> Done {
        let begun = self.load.now();
        let name = self.name(machine);
        if let Err(why) = self.may_stop(machine, HANG_LIMIT)? {
            let what = format!("{name} may not stop after {HANG_LIMIT:?} without a fault: {why}");
            return Err(Halt::Violation(Rule::Truth, what));
        }
        let waited = self.load.now().saturating_sub(begun);
        self.note(&format!("  {name} may stop after {waited:.1?}"));
        Ok(())
    }

    /// Checks that the status names a part that has just failed, and that an alert condition holds. Both must hold
    /// together after the cluster has settled.
    pub(super) fn until_diagnosed(&mut self, part: &Part) -> Done {
        // Each has the time since which it has held without a break.
        let (mut named, mut alerted) = (None, None::<(String, Duration)>);
        let limit = DIAGNOSIS.saturating_sub(self.since_change());
        let _ = self.wait(limit, |run| {
            let is_named = run.status().is_ok_and(|status| status.names(part));
            let now = run.since_change();
            named = is_named.then_some(named.unwrap_or(now));
            let alerts = run.monitor.alerts()?.into_iter().flatten();
            let timely = alerts.filter(|alert| alert.duration <= ALERT_DELAY_MAX);
            let names = timely
                .map(|alert| alert.name)
                .filter(|name| name != ERROR_RATE);
            let names = Vec::from_iter(names).join(", ");
            let since = alerted.take().map_or(now, |(_, since)| since);
            alerted = (!names.is_empty()).then_some((names, since));
            let is_diagnosed = is_named && alerted.is_some() && now > SETTLED;
            Ok(is_diagnosed.then_some(()).ok_or_else(String::new))
        })?;
        match named {
            Some(time) => self.tell(&format!("  the status names it after {time:.0?}")),
            None => {
                let what = format!("after {DIAGNOSIS:?}, the status does not name {part:?}");
                self.violate(Rule::Diagnosis, &what);
            }
        }
        match alerted {
            Some((names, time)) => self.tell(&format!("  alerts hold after {time:.0?}: {names}")),
            None => {
                let what = format!("after {DIAGNOSIS:?}, no alert condition holds for {part:?}");
                self.violate(Rule::Diagnosis, &what);
            }
        }
        Ok(())
    }

    /// Checks that the condition of one alert holds after a fault that has just begun, and that it does not pass.
    pub(super) fn until_alert(&mut self, name: &str) -> Done {
        let mut since = None;
        let held = self.wait(DIAGNOSIS.saturating_sub(self.since_change()), |run| {
            let mut alerts = run.monitor.alerts()?.into_iter().flatten();
            if !alerts.any(|alert| alert.name == name) {
                since = None;
                return Ok(Err(String::new()));
            }
            let since = *since.get_or_insert(run.since_change());
            Ok((run.since_change() > SETTLED)
                .then_some(since)
                .ok_or_else(String::new))
        })?;
        match held {
            Ok(time) => self.tell(&format!("  {name} holds after {time:.0?}")),
            Err(_) => {
                let what = format!("after {DIAGNOSIS:?}, the condition of {name} does not hold");
                self.violate(Rule::Diagnosis, &what);
            }
        }
        Ok(())
    }

    /// Keeps the present faults for long enough to judge the requests, and reads everything if that was promised.
    pub(super) fn endure(&mut self) -> Done {
        self.pause(FAULT_TIME.saturating_sub(self.since_change()))?;
        let change = self.last_change();
        if change.promise == Promise::Nothing {
            // A probe can take many seconds, and `/health/writes` may be wrong for a while.
            self.pause(RECOVERY)?;
        } else {
            let late = change.at + RECOVERY..self.load.now();
            let end = self.load.now() + RECOVERY + LOOK_EVERY;
            while self.load.has_waiting(&late) && self.load.now() < end {
                self.pause(LOOK_EVERY / 10)?;
            }
            self.read_everything()?;
        }
        self.judge_clients();
        Ok(())
    }

    /// Reads every key from every server that is ready. Through HAProxy, a retry would hide a server that cannot read.
    pub(super) fn read_everything(&mut self) -> Done {
        let limit = RECOVERY
            .saturating_sub(self.since_change())
            .max(RECOVERY / 3);
        let read = self.wait(limit, |run| {
            let ready = (0..MACHINES).filter(|machine| run.is_ready(*machine).is_ok());
            let ready: Vec<usize> = ready.collect();
            if ready.is_empty() {
                return Ok(Err("no server is ready".to_owned()));
            }
            Ok(ready
                .into_iter()
                .try_for_each(|machine| run.read_from(machine)))
        })?;
        if let Err(why) = read {
            let what = format!("the status had promised that all data is readable, but {why}");
            self.violate(Rule::Truth, &what);
        }
        Ok(())
    }

    fn read_from(&self, machine: usize) -> Look {
        let server = self.rig.machine(machine).client.with_patience(RECOVERY);
        let read = (0..self.load.keys()).try_for_each(|key| self.load.read(&server, key));
        read.map_err(|why| format!("{} is ready and fails: {why}", self.name(machine)))
    }

    /// Checks that all servers are ready and that the status is that of a healthy cluster.
    fn is_healthy(&self) -> Look {
        self.status()?.check_healthy(MACHINES, MACHINES * DISKS)?;
        (0..MACHINES).try_for_each(|machine| {
            let ready = self.is_ready(machine);
            ready.map_err(|why| format!("{}: {why}", self.name(machine)))
        })
    }

    /// Waits until the status and the alerts have cleared.
    pub(super) fn until_healthy(&mut self) -> Done {
        let mut healthy_since = None;
        let mut obstacle = "Prometheus has not scraped the servers".to_owned();
        let cleared = self.wait(HANG_LIMIT, |run| {
            if let Err(why) = run.is_healthy() {
                return Ok(Err(why));
            }
            let Some(alerts) = run.monitor.alerts()? else {
                return Ok(Err(obstacle.clone()));
            };
            let names = Vec::from_iter(alerts.iter().map(|alert| &*alert.name)).join(", ");
            if names.is_empty() {
                return Ok(Ok(()));
            }
            let now = run.load.now();
            if now > *healthy_since.get_or_insert(now) + ALERT_MEMORY {
                run.note(&format!("  the status is healthy, and these hold: {names}"));
                run.monitor.restart(&run.rig)?;
                healthy_since = None;
            }
            obstacle = format!("the conditions of these alerts hold: {names}");
            Ok(Err(obstacle.clone()))
        })?;
        if let Err(why) = cleared {
            let what =
                format!("without a fault, the status has not cleared in {HANG_LIMIT:?}: {why}");
            return Err(Halt::Violation(Rule::Diagnosis, what));
        }
        self.suspects.clear();
        self.tell(&format!("  healthy after {:.0?}", self.since_change()));
        Ok(())
    }

    /// Checks that a healthy cluster under load raises no alert.
    pub(super) fn stay_quiet(&mut self) -> Done {
        let end = self.load.now() + QUIET_TIME;
        while self.load.now() < end {
            self.pause(LOOK_EVERY)?;
            let mut alerts = self.monitor.alerts()?.into_iter().flatten();
            if let Some(alert) = alerts.find(|alert| alert.fires()) {
                let what = format!("{} fires in a healthy cluster", alert.name);
                return Err(Halt::Violation(Rule::Diagnosis, what));
            }
        }
        Ok(())
    }
}
