//! Runs the steps of a seed on one cluster. This file has the course of a run and its waits.
//!
//! ```text
//!   checks     asks the status, and holds it to the rules
//!   faults     steps in which a part fails and recovers
//!   operator   steps in which an operator acts
//!   recovery   emptied machines, and setbacks during a recovery
//!   strain     slow links, and steps without a fault
//! ```

mod checks;
mod faults;
mod operator;
mod recovery;
mod strain;

use std::fs::File;
use std::io::Write as _;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use cairn_harness::ServerProcess;
use cairn_tests::random::Random;
use cairn_world::Clock as _;
use cairn_world::real::RealClock;

use crate::load::Load;
use crate::outcome::Outcome;
use crate::plan::{Joining, Kind, Role, Step, Stop};
use crate::rig::machine::Clock;
use crate::rig::services::{self, Monitor};
use crate::rig::{self, MACHINES, Rig};
use crate::rules::{self, Change, Promise, Rule};
use crate::sandbox::Assignment;
use crate::say;

const TICK: Duration = Duration::from_millis(100);
/// The pause between two looks at the status.
const LOOK_EVERY: Duration = Duration::from_secs(3);
/// `TimeoutStopSec` of systemd.
const STOP_LIMIT: Duration = Duration::from_secs(90);

/// Why a step cannot go on.
#[derive(Debug)]
enum Halt {
    /// The program under test has broken a rule.
    Violation(Rule, String),
    /// The run itself has failed.
    Error(String),
}

impl From<String> for Halt {
    fn from(why: String) -> Self {
        Self::Error(why)
    }
}

type Done<T = ()> = Result<T, Halt>;

/// The result of one look at something that a run waits for. The error says what is still missing.
type Look<T = ()> = Result<T, String>;

struct Run<'a> {
    assignment: &'a Assignment,
    rig: Rig,
    load: Arc<Load>,
    monitor: Monitor,
    /// The seed and the number of the step, for messages.
    place: String,
    step: Step,
    random: Random,
    changes: Vec<Change>,
    /// The number of changes whose requests are not judged any more, because their outage has been reported.
    reported_changes: usize,
    /// The machines that have a fault. An operator asks the others first.
    suspects: Vec<usize>,
    outcome: Outcome,
    log: File,
    _balancer: ServerProcess,
}

/// Runs steps until one of them breaks a rule, and writes the outcome.
pub(crate) fn work(assignment: &Assignment) -> Result<ExitCode, String> {
    let outcome = match Run::new(assignment) {
        Ok(mut run) => {
            run.run_steps();
            // A server on a frozen disk cannot be waited for. The sandbox ends the servers after it has thawed the disks.
            std::mem::forget(run.rig);
            run.outcome
        }
        Err(why) => Outcome {
            error: Some(why),
            ..Outcome::default()
        },
    };
    outcome.write(&assignment.logs)?;
    Ok(ExitCode::SUCCESS)
}

/// A remark for violations on a test machine that is too busy for the time limits of the rules.
fn overload() -> Option<String> {
    let averages = std::fs::read_to_string("/proc/loadavg").ok()?;
    let load: f64 = averages.split(' ').next()?.parse().ok()?;
    let cores = std::thread::available_parallelism().ok()?.get();
    let remark = format!(" (the test machine is overloaded: load {load} on {cores} cores)");
    (load > 4.0 * cores as f64).then_some(remark)
}

impl<'a> Run<'a> {
    fn new(assignment: &'a Assignment) -> Result<Self, String> {
        let step = assignment.steps.get(assignment.first_step);
        let step = *step.ok_or("there is no step")?;
        let mut rig = Rig::new(assignment, step.kind.mount())?;
        let has = |kind| assignment.steps.iter().any(|step| step.kind == kind);
        if has(Kind::WrongClock) {
            rig.clock = Clock::Adjustable;
        }
        if has(Kind::JoinWrongKey) {
            rig.options = vec!["--master-key-file".to_owned(), rig::master_key('1')?];
        }
        if step.kind.joining() == Joining::Peers {
            rig.use_peers()?;
        }
        let (balancer, client) = services::start_balancer(&rig)?;
        Ok(Self {
            assignment,
            load: Load::new(client, assignment.seed),
            _balancer: balancer,
            monitor: Monitor::new(assignment.alerts.as_deref())?,
            rig,
            place: String::new(),
            step,
            random: Random::new(assignment.seed),
            changes: Vec::new(),
            reported_changes: 0,
            suspects: Vec::new(),
            outcome: Outcome::default(),
            log: File::create(assignment.logs.join("run.log")).map_err(|why| why.to_string())?,
        })
    }

    fn run_steps(&mut self) {
        let Assignment { seed, steps, .. } = self.assignment;
        for (index, step) in steps.iter().enumerate().skip(self.assignment.first_step) {
            let is_first = index == self.assignment.first_step;
            // Another founding, other mounts and another way of joining need another cluster.
            if (step.kind == Kind::Founding && !is_first)
                || step.kind.cluster() != self.step.kind.cluster()
            {
                return;
            }
            self.outcome.next_step = index + 1;
            self.place = format!("seed {seed} step {}", index + 1);
            (self.step, self.random) = (*step, Random::new(step.details));
            self.tell(&step.to_string());
            let founded = if is_first { self.found() } else { Ok(()) };
            match founded.and_then(|()| self.run_step()) {
                Ok(()) => {}
                Err(Halt::Violation(rule, what)) => self.violate(rule, &what),
                Err(Halt::Error(why)) => {
                    self.outcome.error = Some(format!("step {}: {why}", index + 1));
                    return;
                }
            }
            self.judge_clients();
            self.find_panics();
            if !self.outcome.violations.is_empty() {
                return;
            }
        }
    }

    fn run_step(&mut self) -> Done {
        let machine = self.machine_with(self.step.role)?;
        match self.step.kind {
            Kind::Quiet | Kind::Founding => self.stay_quiet(),
            Kind::FullDisk => self.full_disk(machine),
            Kind::SlowDisk => self.slow_disk(machine),
            Kind::ShortStall => self.short_stall(machine),
            Kind::HungDisk => self.hung_disk(machine),
            Kind::HungAtStart => self.hung_at_start(machine),
            Kind::HungReads => self.hung_reads(machine),
            Kind::HungReadsAtStart => self.hung_reads_at_start(machine),
            Kind::ReadOnlyDisk => self.read_only_disk(machine),
            Kind::ReadOnlyAtStart => self.read_only_at_start(machine),
            Kind::DeadDisk => self.dead_disk(machine),
            Kind::BrokenLink | Kind::OneWayLink => self.broken_link(machine),
            Kind::CutOff => self.cut_off(machine),
            Kind::WrongClock => self.wrong_clock(machine),
            Kind::NoDescriptors => self.no_descriptors(machine),
            Kind::Kill => self.kill(machine),
            Kind::Backlog => self.backlog(machine),
            Kind::DiskRollback | Kind::MachineRollback => self.rollback(machine),
            Kind::StalledQuorum => self.stalled_quorum(machine),
            Kind::SlowLink => self.slow_link(machine),
            Kind::EmptiedMachine | Kind::EmptiedInMaintenance => self.emptied_machine(machine),
            Kind::Starvation => self.strain(|run| run.starve(machine)),
            Kind::MassDeletion => self.strain(|run| run.mass_deletion(machine)),
            Kind::Overload => self.strain(Self::overload),
            Kind::RollingRestart => self.rolling_restart(machine),
            Kind::ReplaceMachine => self.replace_machine(machine),
            Kind::JoinWrongAddress | Kind::JoinWrongKey | Kind::JoinWrongClock => self.wrong_join(),
            Kind::ExchangedDisks => self.exchanged_disks(machine),
            Kind::NewAddresses => self.new_addresses(),
        }?;
        if !self.outcome.violations.is_empty() {
            return Ok(());
        }
        if !self.step.kind.rebuilds() {
            self.set_back(machine)?;
        }
        if self.step.is_hasty {
            self.stop_next_machine(machine)?;
        }
        self.until_healthy()?;
        self.read_everything()
    }

    /// Writes a line into the log of the run, with the time in the form that the logs of the servers have.
    fn note(&mut self, text: &str) -> String {
        let seconds = RealClock::new().wall() / 1_000;
        let (hour, minute, second) = (seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60);
        let line = format!("{hour:02}:{minute:02}:{second:02} {}: {text}", self.place);
        let _ = writeln!(self.log, "{line}");
        line
    }

    /// Prints the line too.
    fn tell(&mut self, text: &str) {
        say(&self.note(text));
    }

    /// Reports a violation with the status of this moment. The step goes on.
    fn violate(&mut self, rule: Rule, what: &str) {
        let what = format!("{what}{}", overload().unwrap_or_default());
        let status = self.status().map_or_else(|why| why, |status| status.text);
        self.tell(&format!("VIOLATION of {rule}: {what}\n{status}"));
        let line = format!("{} ({}): {rule}: {what}", self.place, self.step);
        self.outcome.violations.push(line);
    }

    /// Notes that a fault begins or ends now, and what the status has promised for the time from now on.
    fn change(&mut self, promise: Promise, what: &str) {
        let at = self.load.now();
        self.changes.push(Change { at, promise });
        self.tell(&format!("  {what}"));
    }

    fn last_change(&self) -> Change {
        self.changes.last().copied().unwrap_or(Change {
            at: Duration::ZERO,
            promise: Promise::Nothing,
        })
    }

    fn since_change(&self) -> Duration {
        self.load.now().saturating_sub(self.last_change().at)
    }

    /// Checks the requests and probes since the last call, and returns what the clients have seen.
    fn judge_clients(&mut self) -> crate::load::Seen {
        let seen = self.load.take_seen();
        let now = self.load.now();
        for request in &seen.requests {
            let took = request.ended.saturating_sub(request.begun);
            if request.has_failed || took > Duration::from_secs(1) {
                let ago = now.saturating_sub(request.begun);
                self.note(&format!("{ago:.1?} ago, for {took:.1?}: {}", request.story));
            }
        }
        if let Some(first) = seen.misreads.first() {
            let count = seen.misreads.len();
            self.violate(
                Rule::Data,
                &format!("{count} wrong reads, first of {first}"),
            );
        }
        let changes = self.changes.get(self.reported_changes..);
        if let Some(outage) = rules::outage(changes.unwrap_or_default(), &seen.requests) {
            self.reported_changes = self.changes.len();
            self.violate(Rule::Service, &outage);
        }
        // Under strain, the speed of the test machine decides whether a probe ends in time.
        if let Some(lie) = rules::false_write_health(&self.changes, &seen.probes)
            && !self.step.kind.is_strain()
        {
            self.violate(Rule::Truth, &lie);
        }
        seen
    }

    fn find_panics(&mut self) {
        for index in 0..self.rig.machines.len() {
            let printed = self.rig.machine(index).printed();
            if let Some(line) = printed.lines().find(|line| line.contains("panicked at")) {
                self.violate(Rule::Service, &format!("{}: {line}", self.name(index)));
            }
        }
    }

    /// Lets time pass, in which failed servers are restarted.
    fn pause(&mut self, time: Duration) -> Done {
        let end = self.load.now() + time;
        loop {
            for index in 0..self.rig.machines.len() {
                if let Some(status) = self.rig.machine_mut(index).supervise()? {
                    let machine = self.rig.machine(index);
                    let printed = machine.printed();
                    let last = printed.lines().last().unwrap_or_default();
                    let text = format!("  {} has ended with {status}: {last}", machine.name);
                    self.tell(&text);
                }
            }
            if self.load.now() >= end {
                return Ok(());
            }
            std::thread::sleep(TICK);
        }
    }

    /// Repeats `look` until it succeeds, or has failed after the time limit. The first pauses are short.
    fn wait<T>(
        &mut self,
        limit: Duration,
        mut look: impl FnMut(&mut Self) -> Done<Look<T>>,
    ) -> Done<Look<T>> {
        let begun = self.load.now();
        loop {
            let waited = self.load.now().saturating_sub(begun);
            match look(self)? {
                Err(_) if waited < limit => self.pause((waited / 2).clamp(TICK, LOOK_EVERY))?,
                seen => return Ok(seen),
            }
        }
    }

    /// Waits for something without which the step cannot go on.
    fn require<T>(
        &mut self,
        rule: Rule,
        what: &str,
        limit: Duration,
        mut look: impl FnMut(&mut Self) -> Look<T>,
    ) -> Done<T> {
        let seen = self.wait(limit, |run| Ok(look(run)))?;
        seen.map_err(|why| Halt::Violation(rule, format!("{what} within {limit:?}: {why}")))
    }

    fn name(&self, machine: usize) -> String {
        self.rig.machine(machine).name.clone()
    }

    fn machine_with(&mut self, role: Role) -> Done<usize> {
        let leader = self.require(Rule::Truth, "no leader is shown", rules::RECOVERY, |run| {
            let status = run.status()?;
            let leader = status.nodes.iter().find(|node| node.leads);
            let address = leader.map(|node| &node.address);
            let mut machines = run.rig.machines.iter();
            let found = machines.position(|machine| Some(&machine.address) == address);
            found.ok_or_else(|| "no machine leads".to_owned())
        })?;
        Ok(match role {
            Role::Leader => leader,
            Role::Follower => self.other_than(leader),
        })
    }

    fn other_than(&mut self, machine: usize) -> usize {
        (machine + self.random.pick(&[1, 2])) % MACHINES
    }

    /// Stops a server and waits for its end.
    fn stop(&mut self, machine: usize, stop: Stop, promise: Promise) -> Done {
        let name = self.name(machine);
        let verb = match stop {
            Stop::Orderly => "stops",
            Stop::Kill => "is killed",
        };
        self.change(promise, &format!("{name} {verb}"));
        self.rig.machine_mut(machine).stop(stop);
        let end = self.load.now() + STOP_LIMIT;
        while !self.rig.machine(machine).is_stopped() {
            if self.load.now() > end {
                let what = format!("{name} has not stopped within {STOP_LIMIT:?}");
                return Err(Halt::Violation(Rule::Operator, what));
            }
            self.pause(TICK)?;
        }
        // A server goes on serving for some seconds after SIGTERM.
        let at = self.load.now();
        self.changes.push(Change { at, promise });
        Ok(())
    }

    fn start(&mut self, machine: usize, promise: Promise) -> Done {
        self.change(promise, &format!("{} starts", self.name(machine)));
        Ok(self.rig.machine_mut(machine).start()?)
    }

    /// Tells the probes and Prometheus where the servers are.
    fn announce_servers(&mut self) -> Done {
        let machines = self.rig.machines.iter();
        let servers = machines.map(|machine| (machine.name.clone(), machine.client.clone()));
        self.load.set_servers(servers.collect());
        Ok(self.monitor.restart(&self.rig)?)
    }
}
