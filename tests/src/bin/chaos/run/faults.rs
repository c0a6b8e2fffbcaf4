//! The steps in which a part fails. Each begins when the status says that the cluster can spare the machine.

use std::time::Duration;

use super::{Done, Run};
use crate::plan::{DiskRole, Kind, Role, Second, Stop};
use crate::rig::MACHINES;
use crate::rig::disk::Disk;
use crate::rules::{DIAGNOSIS, Promise, RECOVERY, Rule};
use crate::status::Part;

/// More than the 15 minutes that a signature allows.
pub(super) const CLOCK_ERROR_SECONDS: i64 = 20 * 60;
/// How long clients write until a rollback, or until a stopped machine returns with a backlog.
const WRITING_TIME: Duration = Duration::from_secs(25);

/// A disk with the names that the status has for it.
#[derive(Debug)]
struct Target {
    machine: usize,
    disk: Disk,
    id: String,
}

impl Target {
    fn part(&self) -> Part {
        Part::Disk {
            directory: self.disk.directory.clone(),
            id: self.id.clone(),
        }
    }
}

impl Run<'_> {
    pub(super) fn suspect(&mut self, machine: usize) -> Done {
        self.until_spare(machine)?;
        self.suspects.push(machine);
        Ok(())
    }

    fn target(&mut self, machine: usize, role: DiskRole) -> Done<Target> {
        let disk = self.rig.machine(machine).disk_with(role).clone();
        let what = format!("the status does not list {}", disk.directory);
        let id = self.require(Rule::Truth, &what, RECOVERY, |run| {
            let status = run.status()?;
            let id = status.disk_in(&disk.directory);
            Ok(id.ok_or("no such disk is ready")?.to_owned())
        })?;
        Ok(Target { machine, disk, id })
    }

    fn suspect_disk(&mut self, machine: usize) -> Done<Target> {
        let target = self.target(machine, self.step.disk)?;
        self.suspect(machine)?;
        Ok(target)
    }

    pub(super) fn machine_part(&self, machine: usize) -> Part {
        let address = self.rig.machine(machine).address.clone();
        Part::Machine { address }
    }

    fn change_disk(&mut self, target: &Target, what: &str) {
        let what = format!("{} {what}", target.disk.directory);
        self.change(Promise::Everything, &what);
    }

    /// Checks the rules during a fault that has just begun, adds the second fault, and ends both. `heal` ends the first
    /// fault, and is told what is promised afterwards.
    fn live_with(
        &mut self,
        machine: usize,
        part: &Part,
        heal: impl FnOnce(&mut Self, Promise) -> Done,
    ) -> Done {
        self.until_diagnosed(part)?;
        self.endure()?;
        let other = self.other_than(machine);
        match self.step.second {
            Second::Nothing => {}
            Second::Stop | Second::StopAnyway => self.stop_second(other)?,
            Second::LoseDisk(role) => {
                if let Some(dead) = self.lose_second_disk(other, role)? {
                    heal(self, Promise::Reads)?;
                    return self.replace_disk(&dead, Promise::Everything);
                }
            }
        }
        heal(self, Promise::Everything)
    }

    fn stop_second(&mut self, machine: usize) -> Done {
        match self.may_stop(machine, RECOVERY / 2)? {
            Ok(()) => self.stop(machine, self.step.stop, Promise::Everything)?,
            Err(why) => {
                self.tell(&format!("  {} may not stop: {why}", self.name(machine)));
                if self.step.second == Second::Stop {
                    return Ok(());
                }
                self.stop(machine, Stop::Kill, Promise::Nothing)?;
            }
        }
        self.endure()?;
        // The cluster needs a moment for the machine, before the end of the first fault may restart another one.
        let promise = self.last_change().promise;
        self.start(machine, promise)?;
        self.pause(RECOVERY / 3)
    }

    fn lose_second_disk(&mut self, machine: usize, role: DiskRole) -> Done<Option<Target>> {
        let disk = self.rig.machine(machine).disk_with(role).clone();
        let status = self.status().ok().filter(|status| status.spares_a_disk());
        let id = status.and_then(|status| status.disk_in(&disk.directory).map(str::to_owned));
        let Some(id) = id else {
            self.tell("  the status does not allow the loss of a disk");
            return Ok(None);
        };
        let target = Target { machine, disk, id };
        self.suspects.push(machine);
        self.change(Promise::Reads, &format!("{} dies", target.disk.directory));
        target.disk.destroy()?;
        self.endure()?;
        Ok(Some(target))
    }

    /// Restarts a server for work on its disks. The operator has no choice, and only waits a while for permission.
    fn service(
        &mut self,
        machine: usize,
        after: Promise,
        work: impl FnOnce() -> Result<(), String>,
    ) -> Done {
        let promise = match self.may_stop(machine, RECOVERY)? {
            Ok(()) => Promise::Everything,
            Err(_) => Promise::Nothing,
        };
        self.stop(machine, Stop::Orderly, promise.min(after))?;
        work()?;
        self.start(machine, after)?;
        self.until_ready(machine)
    }

    /// Follows the runbook for a failed disk.
    fn replace_disk(&mut self, dead: &Target, after: Promise) -> Done {
        self.service(dead.machine, after, || dead.disk.replace())?;
        let what = "the dead disk cannot be declared lost";
        self.require(Rule::Operator, what, DIAGNOSIS, |run| {
            // A disk whose shards have all been rebuilt may have left already.
            if run.status()?.disks.iter().any(|disk| disk.id == dead.id) {
                run.admin(&["disk", "lost", &dead.id])?;
            }
            Ok(())
        })
    }

    pub(super) fn full_disk(&mut self, machine: usize) -> Done {
        let target = self.suspect_disk(machine)?;
        self.change_disk(&target, "is full");
        target.disk.fill()?;
        self.live_with(machine, &target.part(), |run, promise| {
            run.change(promise, "the disk has free space again");
            Ok(target.disk.free()?)
        })
    }

    pub(super) fn slow_disk(&mut self, machine: usize) -> Done {
        let target = self.suspect_disk(machine)?;
        self.change_disk(&target, "is slow");
        let brake = target.disk.brake();
        self.live_with(machine, &target.part(), |run, promise| {
            run.change(promise, "the disk is fast again");
            Ok(brake.release()?)
        })
    }

    /// One or two disks of a machine stall for less than the time in which the status must name them.
    pub(super) fn short_stall(&mut self, machine: usize) -> Done {
        let target = self.suspect_disk(machine)?;
        let disks = &self.rig.machine(machine).disks;
        let mut stalled = vec![target.disk.clone(), self.random.pick(disks).clone()];
        stalled.dedup_by(|one, other| one.directory == other.directory);
        let time = Duration::from_secs(*self.random.pick(&[3, 8, 15, 25]));
        for disk in &stalled {
            let what = format!("{} stalls for {time:?}", disk.directory);
            self.change(Promise::Everything, &what);
            disk.freeze()?;
        }
        self.pause(time)?;
        self.change(Promise::Everything, "the stall is over");
        Ok(stalled.iter().try_for_each(Disk::thaw)?)
    }

    fn live_with_hung(&mut self, target: &Target) -> Done {
        self.live_with(target.machine, &target.part(), |run, promise| {
            run.change(promise, "the disk works again");
            Ok(target.disk.thaw()?)
        })
    }

    pub(super) fn hung_disk(&mut self, machine: usize) -> Done {
        let target = self.suspect_disk(machine)?;
        self.change_disk(&target, "hangs");
        target.disk.freeze()?;
        self.live_with_hung(&target)
    }

    /// Starts a server with a disk that has failed. The other disks must be enough for it.
    fn start_despite(&mut self, target: &Target, what: &str) -> Done {
        self.change_disk(target, what);
        self.start(target.machine, Promise::Everything)?;
        self.until_ready(target.machine)
    }

    pub(super) fn hung_at_start(&mut self, machine: usize) -> Done {
        let target = self.suspect_disk(machine)?;
        self.stop(machine, self.step.stop, Promise::Everything)?;
        target.disk.freeze()?;
        self.start_despite(&target, "hangs")?;
        self.live_with_hung(&target)
    }

    fn live_with_hung_reads(&mut self, target: &Target) -> Done {
        self.live_with(target.machine, &target.part(), |run, promise| {
            run.change(promise, "the disk works again");
            Ok(target.disk.reconnect()?)
        })
    }

    pub(super) fn hung_reads(&mut self, machine: usize) -> Done {
        let target = self.suspect_disk(machine)?;
        self.change_disk(&target, "hangs, also for reads");
        target.disk.disconnect()?;
        self.live_with_hung_reads(&target)
    }

    pub(super) fn hung_reads_at_start(&mut self, machine: usize) -> Done {
        let target = self.suspect_disk(machine)?;
        self.stop(machine, self.step.stop, Promise::Everything)?;
        target.disk.disconnect()?;
        self.start_despite(&target, "hangs, also for reads")?;
        self.live_with_hung_reads(&target)
    }

    pub(super) fn read_only_at_start(&mut self, machine: usize) -> Done {
        let target = self.suspect_disk(machine)?;
        self.stop(machine, self.step.stop, Promise::Everything)?;
        target.disk.set_option("ro")?;
        self.start_despite(&target, "is read-only")?;
        self.live_with(machine, &target.part(), |run, promise| {
            run.change(promise, "the disk is writable again");
            Ok(target.disk.set_option("rw")?)
        })
    }

    /// After an error, ext4 must be mounted again, which needs a restart of the server.
    pub(super) fn read_only_disk(&mut self, machine: usize) -> Done {
        let target = self.suspect_disk(machine)?;
        self.change_disk(&target, "turns read-only");
        target.disk.turn_read_only()?;
        self.live_with(machine, &target.part(), |run, promise| {
            run.service(machine, promise, || target.disk.mount_again())
        })
    }

    pub(super) fn dead_disk(&mut self, machine: usize) -> Done {
        let target = self.suspect_disk(machine)?;
        self.change_disk(&target, "dies");
        target.disk.destroy()?;
        self.live_with(machine, &target.part(), |run, promise| {
            run.replace_disk(&target, promise)
        })
    }

    fn live_with_cut(&mut self, machine: usize, part: &Part) -> Done {
        self.live_with(machine, part, |run, promise| {
            run.change(promise, "the network is whole again");
            run.rig.network.heal();
            Ok(())
        })
    }

    pub(super) fn broken_link(&mut self, machine: usize) -> Done {
        self.suspect(machine)?;
        let other = self.other_than(machine);
        self.suspects.push(other);
        let (from, to) = *self.random.pick(&[(machine, other), (other, machine)]);
        let (from, to) = (self.rig.machine(from), self.rig.machine(to));
        let part = Part::Link {
            from: from.address.clone(),
            to: to.address.clone(),
        };
        let (from_host, to_host) = ([from.host], [to.host]);
        let mut what = format!("packets from {} to {} are dropped", from.name, to.name);
        self.rig.network.cut_one_way(&from_host, &to_host);
        if self.step.kind == Kind::BrokenLink {
            self.rig.network.cut_one_way(&to_host, &from_host);
            what += ", and back";
        }
        self.change(Promise::Everything, &what);
        self.live_with_cut(machine, &part)
    }

    /// A machine reaches neither of the others, while HAProxy still reaches it.
    pub(super) fn cut_off(&mut self, machine: usize) -> Done {
        self.suspect(machine)?;
        let host = |offset| self.rig.machine((machine + offset) % MACHINES).host;
        self.rig.network.cut(&[host(0)], &[host(1), host(2)]);
        let what = format!("{} is cut off", self.name(machine));
        self.change(Promise::Everything, &what);
        self.live_with_cut(machine, &self.machine_part(machine))
    }

    pub(super) fn wrong_clock(&mut self, machine: usize) -> Done {
        self.suspect(machine)?;
        let offset = CLOCK_ERROR_SECONDS * self.random.pick(&[1, -1]);
        let what = format!("the clock of {} jumps by {offset} s", self.name(machine));
        self.change(Promise::Everything, &what);
        self.rig.machine(machine).set_clock(offset)?;
        let address = self.rig.machine(machine).address.clone();
        self.live_with(machine, &Part::Clock { address }, |run, promise| {
            run.change(promise, "the clock is right again");
            Ok(run.rig.machine(machine).set_clock(0)?)
        })
    }

    pub(super) fn no_descriptors(&mut self, machine: usize) -> Done {
        self.suspect(machine)?;
        let what = format!("{} runs out of descriptors", self.name(machine));
        self.change(Promise::Everything, &what);
        self.rig.machine_mut(machine).allow_descriptors(false)?;
        self.live_with(machine, &self.machine_part(machine), |run, promise| {
            run.change(promise, "there are descriptors again");
            Ok(run.rig.machine_mut(machine).allow_descriptors(true)?)
        })
    }

    pub(super) fn kill(&mut self, machine: usize) -> Done {
        self.suspect(machine)?;
        self.stop(machine, Stop::Kill, Promise::Everything)?;
        self.live_with(machine, &self.machine_part(machine), |run, promise| {
            run.start(machine, promise)
        })
    }

    /// Sets the rate of repairs. A low rate stands for a large store, whose repair takes long.
    pub(super) fn set_repair_rate(&mut self, rate: &str) -> Done {
        let set = |run: &mut Self| run.admin(&["repair", "--rate", rate]).map(drop);
        self.require(Rule::Service, "the rate is not set", DIAGNOSIS, set)
    }

    /// A machine returns from a reboot, and its repair is slow.
    pub(super) fn backlog(&mut self, machine: usize) -> Done {
        self.suspect(machine)?;
        self.set_repair_rate(super::operator::SLOW_REPAIR)?;
        self.stop(machine, self.step.stop, Promise::Everything)?;
        self.pause(WRITING_TIME)?;
        self.start(machine, Promise::Everything)?;
        self.until_ready(machine)
    }

    pub(super) fn rollback(&mut self, machine: usize) -> Done {
        let disks = match self.step.kind {
            Kind::DiskRollback => vec![self.rig.machine(machine).disk_with(self.step.disk).clone()],
            _ => self.rig.machine(machine).disks.clone(),
        };
        self.suspect(machine)?;
        self.stop(machine, self.step.stop, Promise::Everything)?;
        disks.iter().try_for_each(Disk::take_snapshot)?;
        self.start(machine, Promise::Everything)?;
        self.until_ready(machine)?;
        self.pause(WRITING_TIME)?;
        // The rollback is the loss of what the machine has stored since the snapshot.
        self.until_healthy()?;
        self.suspect(machine)?;
        self.stop(machine, self.step.stop, Promise::Everything)?;
        disks.iter().try_for_each(Disk::roll_back)?;
        let names = Vec::from_iter(disks.iter().map(|disk| &*disk.directory)).join(" ");
        self.tell(&format!("  rolled back: {names}"));
        self.start(machine, Promise::Everything)?;
        self.until_ready(machine)
    }

    /// All disks of two voters hang. Their processes still answer heartbeats, but nothing can commit.
    pub(super) fn stalled_quorum(&mut self, first: usize) -> Done {
        let leader = self.machine_with(Role::Leader)?;
        let second = match self.step.role {
            Role::Leader => self.other_than(first),
            Role::Follower => (0..MACHINES)
                .find(|machine| ![first, leader].contains(machine))
                .ok_or_else(|| "there is no second follower".to_owned())?,
        };
        self.suspect(first)?;
        self.suspects.push(second);
        let disks = [first, second].map(|machine| self.rig.machine(machine).disks.clone());
        let what = format!(
            "all disks of {} and {} hang",
            self.name(first),
            self.name(second)
        );
        self.change(Promise::Nothing, &what);
        disks.iter().flatten().try_for_each(Disk::freeze)?;
        self.until_alert("CairnWithoutLeader")?;
        self.endure()?;
        self.change(Promise::Everything, "the disks work again");
        Ok(disks.iter().flatten().try_for_each(Disk::thaw)?)
    }

    /// Stops another machine at the first moment after a fault at which the status allows it.
    pub(super) fn stop_next_machine(&mut self, recovered: usize) -> Done {
        let next = self.other_than(recovered);
        let has_slow_repair = self.step.kind == Kind::Backlog;
        let is_spare = has_slow_repair && self.may_stop(next, RECOVERY)?.is_ok();
        if !is_spare {
            if has_slow_repair {
                self.set_repair_rate("unlimited")?;
            }
            self.until_spare(next)?;
        }
        self.stop(next, self.step.stop, Promise::Everything)?;
        self.endure()?;
        self.start(next, Promise::Everything)?;
        if is_spare {
            self.set_repair_rate("unlimited")?;
        }
        Ok(())
    }
}
