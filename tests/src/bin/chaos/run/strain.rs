//! The steps in which everything works, but something is slow or has too much to do.

use std::sync::mpsc;
use std::time::Duration;

use cairn_compat_suite::{Call, Client};
use cairn_tests::content::Piece;
use cairn_tests::patience::HANG_LIMIT;
use cairn_tests::s3;
use rustix::process::{Signal, kill_process};
use serde_json::{Value, json};

use super::{Done, Halt, Look, Run};
use crate::crowd::Crowd;
use crate::load::{BUCKET, attempt};
use crate::plan::Stop;
use crate::rig::MACHINES;
use crate::rules::{self, Promise, RECOVERY, Rule};

/// The uploads would need about four times this rate.
const SLOW_PORT: &str = "root tbf rate 5mbit burst 32k latency 100ms";
const UPLOADERS: usize = 4;
const UPLOAD_LENGTH: usize = 2 << 20;
const PACE: Duration = Duration::from_secs(2);
const STRAIN_TIME: Duration = Duration::from_mins(1);
/// A starved server stands still for one of these times, and then runs for one slice.
const STARVED_MILLIS: [u64; 8] = [300, 300, 300, 1_300, 1_300, 1_300, 4_000, 12_000];
const SLICE: Duration = Duration::from_millis(50);
const BATCH_KEYS: usize = 200;
const BATCHES_MAX: usize = 300;

fn listing(prefix: &str) -> Call {
    Call::new("GET", BUCKET)
        .query("list-type", "2")
        .query("prefix", prefix)
}

fn path_of(piece: Piece) -> String {
    format!("{BUCKET}/through-slow-port-{}", piece.seed)
}

impl Run<'_> {
    fn servers(&self, except: Option<usize>) -> Vec<Client> {
        let machines = (0..MACHINES).filter(|index| Some(*index) != except);
        Vec::from_iter(machines.map(|index| self.rig.machine(index).client.with_patience(RECOVERY)))
    }

    fn upload(&mut self, servers: Vec<Client>, clients: usize, length: usize) -> Crowd {
        Crowd::start(clients, PACE, &mut self.random, move |random| {
            let seed = random.next_u64();
            let path = format!("{BUCKET}/upload-{}", seed % 16);
            attempt(
                random.pick(&servers),
                &s3::put(&path, Piece { seed, length }.bytes()),
            )
            .map(drop)
        })
    }

    /// Counts the uploads in a fixed time, once the cluster has had the time to react to the last change.
    fn count(&mut self, uploads: &Crowd) -> Done<u64> {
        self.pause(RECOVERY.saturating_sub(self.since_change()))?;
        let before = uploads.successes();
        self.pause(RECOVERY)?;
        Ok(uploads.successes() - before)
    }

    /// Keeps the gateway of a slow machine so busy that its peers time out. Returns the acknowledged uploads.
    fn upload_through(&mut self, machine: usize) -> Done<Vec<Piece>> {
        let server = self.rig.machine(machine).client.with_patience(RECOVERY);
        let (sender, acknowledged) = mpsc::channel();
        let crowd = Crowd::start(2 * UPLOADERS, PACE / 2, &mut self.random, move |random| {
            let piece = Piece {
                seed: random.next_u64(),
                length: *random.pick(&[UPLOAD_LENGTH / 10, UPLOAD_LENGTH / 10, UPLOAD_LENGTH]),
            };
            attempt(&server, &s3::put(&path_of(piece), piece.bytes()))?;
            sender.send(piece).map_err(|why| why.to_string())
        });
        self.pause(RECOVERY)?;
        drop(crowd);
        Ok(Vec::from_iter(acknowledged))
    }

    fn read_back(&mut self, uploads: &[Piece]) -> Done {
        for piece in uploads {
            let call = Call::new("GET", &path_of(*piece));
            let what = "an upload through the slow machine cannot be read without that machine";
            let read = self.require(Rule::Data, what, RECOVERY, |run| {
                attempt(&run.rig.machine(run.witness(None)?).client, &call)
            })?;
            if read.body != piece.bytes() {
                self.violate(Rule::Data, &format!("{} has wrong bytes", path_of(*piece)));
            }
        }
        let count = uploads.len();
        self.tell(&format!("  {count} uploads have survived the slow machine"));
        Ok(())
    }

    pub(super) fn slow_link(&mut self, machine: usize) -> Done {
        self.suspect(machine)?;
        let what = format!("the port of {} is slow", self.name(machine));
        // HAProxy also sends requests through the slow port, and these may take any time.
        self.change(Promise::Nothing, &what);
        self.rig.shape_port(machine, "add", SLOW_PORT)?;
        let uploads = self.upload(self.servers(Some(machine)), UPLOADERS, UPLOAD_LENGTH);
        self.until_diagnosed(&self.machine_part(machine))?;
        let mut slow = self.count(&uploads)?;
        let acknowledged = self.upload_through(machine)?;
        self.stop(machine, Stop::Kill, Promise::Everything)?;
        let dead = self.count(&uploads)?;
        self.read_back(&acknowledged)?;
        self.start(machine, Promise::Nothing)?;
        if rules::slow_link(slow, dead).is_err() {
            // The test machine may have been busier during the first count.
            self.pause(2 * RECOVERY)?;
            slow = slow.max(self.count(&uploads)?);
        }
        match rules::slow_link(slow, dead) {
            Ok(figures) => self.tell(&format!("  {figures}")),
            Err(figures) => self.violate(Rule::SlowLink, &figures),
        }
        self.change(Promise::Everything, "the port is fast again");
        Ok(self.rig.shape_port(machine, "del", "root")?)
    }

    /// Runs a step without a fault. Requests may fail meanwhile, but no disk may be blamed.
    pub(super) fn strain(&mut self, work: impl FnOnce(&mut Self) -> Done) -> Done {
        let before = Vec::from_iter(self.rig.machines.iter().map(|one| one.printed().len()));
        self.change(Promise::Nothing, "the strain begins");
        work(self)?;
        self.change(Promise::Nothing, "the strain is over");
        self.watch_disks(RECOVERY / 2)?;
        // The logs also show what has happened while no status was available.
        for (machine, before) in self.rig.machines.iter().zip(before) {
            let printed = machine.printed();
            if let Some(line) = rules::blamed_disk(printed.get(before..).unwrap_or_default()) {
                return Err(Halt::Violation(
                    Rule::Blame,
                    format!("{}: {line}", machine.name),
                ));
            }
        }
        self.until_healthy()?;
        self.change(Promise::Everything, "the cluster has caught up");
        Ok(())
    }

    fn watch_disks(&mut self, time: Duration) -> Done {
        let blamed = self.wait(time, |run| {
            Ok(run
                .status()
                .and_then(|status| status.disk_fault().ok_or_else(String::new)))
        })?;
        blamed.map_or(Ok(()), |fault| Err(Halt::Violation(Rule::Blame, fault)))
    }

    /// Throttles one server or all of them as a CPU quota does. Unlike a cgroup, signals leave nothing on the host.
    pub(super) fn starve(&mut self, first: usize) -> Done {
        let mut pids = Vec::new();
        for offset in 0..*self.random.pick(&[1, MACHINES]) {
            let machine = (first + offset) % MACHINES;
            self.tell(&format!("  {} is starved", self.name(machine)));
            self.suspects.push(machine);
            pids.extend(self.rig.machine(machine).pid());
        }
        let _throttle = Crowd::start(1, Duration::ZERO, &mut self.random, move |random| {
            let pause = Duration::from_millis(*random.pick(&STARVED_MILLIS));
            for (signal, time) in [(Signal::STOP, pause), (Signal::CONT, SLICE)] {
                for pid in &pids {
                    let _ = kill_process(*pid, signal);
                }
                std::thread::sleep(time);
            }
            Ok(())
        });
        self.watch_disks(STRAIN_TIME)
    }

    pub(super) fn overload(&mut self) -> Done {
        let servers = self.servers(None);
        let uploads = self.upload(servers.clone(), 200, 70_000);
        let reads = Crowd::start(64, SLICE, &mut self.random, move |random| {
            let path = format!("{BUCKET}/upload-{}", random.below(16));
            attempt(random.pick(&servers), &Call::new("GET", &path)).map(drop)
        });
        self.watch_disks(STRAIN_TIME / 2)?;
        let (uploads, reads) = (uploads.successes(), reads.successes());
        self.tell(&format!(
            "  {uploads} uploads and {reads} reads have succeeded"
        ));
        Ok(())
    }

    /// Applies an operation to each key of a batch.
    fn commit(&mut self, folder: &str, batch: usize, operation: fn(&str) -> Value) -> Done {
        let keys = (0..BATCH_KEYS).map(|key| format!("{folder}/{batch}-{key:x<200}"));
        let body = json!({"operations": Vec::from_iter(keys.map(|key| operation(&key)))});
        let call = Call::new("POST", &format!("v1/buckets/{BUCKET}/commit"));
        let call = call
            .header("content-type", "application/json")
            .body(body.to_string());
        self.require(
            Rule::Service,
            "a commit does not succeed",
            HANG_LIMIT,
            |run| run.send(&call).map(drop),
        )
    }

    fn send(&self, call: &Call) -> Look<String> {
        attempt(&self.rig.machine(self.witness(None)?).client, call).map(|response| response.text())
    }

    /// Deletes a folder while clients list it. Starvation then makes their scans as long as those of a large store.
    pub(super) fn mass_deletion(&mut self, machine: usize) -> Done {
        // A small share of dead rows does not cause a merge of the whole table.
        let every = *self.random.pick(&[1, 8]);
        let mut batches = 0;
        while batches < BATCHES_MAX && self.since_change() < STRAIN_TIME {
            let folder = if batches % every == 0 { "gone" } else { "kept" };
            self.commit(
                folder,
                batches,
                |key| json!({"put": {"key": key, "base64": ""}}),
            )?;
            batches += 1;
        }
        let servers = self.servers(None);
        let _listings = Crowd::start(8, PACE / 2, &mut self.random, move |random| {
            let calls = [listing("gone/"), listing("").query("delimiter", "/")];
            attempt(random.pick(&servers), random.pick(&calls)).map(drop)
        });
        for batch in (0..batches).step_by(every) {
            self.commit("gone", batch, |key| json!({"delete": {"key": key}}))?;
        }
        self.tell(&format!(
            "  {} keys are deleted",
            batches.div_ceil(every) * BATCH_KEYS
        ));
        self.starve(machine)?;
        let list = |run: &mut Self| run.send(&listing("gone/"));
        let page = self.require(Rule::Service, "no listing succeeds", HANG_LIMIT, list)?;
        if page.contains("<Key>") || page.contains("<IsTruncated>true") {
            self.violate(
                Rule::Data,
                "the listing of a deleted folder has keys or further pages",
            );
        }
        Ok(())
    }
}
