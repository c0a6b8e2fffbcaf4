//! The child processes of a development cluster. A process that ends is not started again, so that failures can be
//! tried out.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_dirs::credentials::Credentials;
use cairn_node::signals::Signals;
use rustix::process::{Pid, Signal, kill_process};

use super::PARENT;
use super::plan::Process;
use crate::{Fatal, console};

/// Number and length of the waits for children to stop by themselves.
const STOP_TRIES: u32 = 1_500;
const TICK: Duration = Duration::from_millis(20);

/// Whether SIGINT or SIGTERM was received.
#[derive(Clone, Debug)]
pub(super) struct Stop(Arc<AtomicBool>);

impl Stop {
    pub(super) fn is_set(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }
}

/// Handles SIGINT and SIGTERM on a separate thread. The main thread cannot run the runtime for it, because child
/// processes end with the thread that started them.
pub(super) fn stop_signals() -> Result<Stop, Fatal> {
    let stop = Stop(Arc::default());
    let set = Arc::clone(&stop.0);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Fatal::new("runtime", error))?;
    let mut signals = {
        let _inside = runtime.enter();
        Signals::listen()?
    };
    let listen = move || {
        runtime.block_on(signals.until_stop(None));
        set.store(true, Ordering::SeqCst);
    };
    std::thread::Builder::new()
        .name("signals".to_owned())
        .spawn(listen)
        .map_err(|error| Fatal::new("signals", error))?;
    Ok(stop)
}

/// The running processes.
#[derive(Debug)]
pub(super) struct Children {
    logs: PathBuf,
    /// Worker threads of each storage node, a share of the processors. With one for each processor, six nodes on two
    /// processors wake each other's threads without need, which takes a tenth of the time of an upload.
    threads: usize,
    gateways: BTreeMap<String, Child>,
    nodes: BTreeMap<String, Child>,
    pids: BTreeMap<String, u32>,
}

impl Children {
    /// Prepares a cluster of `nodes` storage nodes. The output of all processes goes to `dir/logs`.
    pub(super) fn new(dir: &Path, nodes: usize) -> Result<Self, Fatal> {
        let logs = dir.join("logs");
        for made in [&logs, &dir.join("tokens")] {
            std::fs::create_dir_all(made).map_err(|error| Fatal::new(made.display(), error))?;
        }
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Ok(Self {
            logs,
            threads: (processors / nodes.max(1)).max(1),
            gateways: BTreeMap::new(),
            nodes: BTreeMap::new(),
            pids: BTreeMap::new(),
        })
    }

    /// Starts a process.
    pub(super) fn start(
        &mut self,
        process: &Process,
        credentials: &Credentials,
    ) -> Result<(), Fatal> {
        let name = &process.name;
        let fail = |error: std::io::Error| Fatal::new(name, error);
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.logs.join(format!("{name}.log")))
            .map_err(fail)?;
        let errors = log.try_clone().map_err(fail)?;
        let (program, arguments) = process
            .argv
            .split_first()
            .ok_or_else(|| Fatal::new(name, "no command line"))?;
        let mut command = Command::new(program);
        command
            .args(arguments)
            .env(PARENT, std::process::id().to_string())
            .env("CAIRN_ROOT_ACCESS_KEY", &credentials.access_key)
            .env("CAIRN_ROOT_SECRET_KEY", &credentials.secret_key)
            .env_remove(cairn_dirs::service_record::VARIABLE)
            .env_remove("CAIRN_ROOT_ACCESS_KEY_FILE")
            .env_remove("CAIRN_ROOT_SECRET_KEY_FILE")
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(errors)
            // The parent handles Ctrl-C and stops the children in order.
            .process_group(0);
        let is_node = process.dir.is_some();
        if is_node && std::env::var_os(crate::runtime::THREADS).is_none() {
            command.env(crate::runtime::THREADS, self.threads.to_string());
        }
        let child = command.spawn().map_err(fail)?;
        self.pids.insert(name.clone(), child.id());
        let running = if is_node {
            &mut self.nodes
        } else {
            &mut self.gateways
        };
        running.insert(name.clone(), child);
        Ok(())
    }

    /// The process id of a child.
    pub(super) fn pid(&self, name: &str) -> u32 {
        self.pids.get(name).copied().unwrap_or_default()
    }

    /// Reports the processes that have ended.
    pub(super) fn note_deaths(&mut self) {
        for running in [&mut self.gateways, &mut self.nodes] {
            running.retain(|name, child| match child.try_wait() {
                Ok(None) => true,
                Ok(Some(status)) => {
                    console::line(format_args!("{name} (pid {}) ended: {status}", child.id()));
                    false
                }
                Err(error) => {
                    tracing::error!(name, %error, "a child cannot be watched");
                    false
                }
            });
        }
    }

    /// Stops all processes. The gateways come first, because they need the metadata to end their sessions.
    pub(super) fn stop(&mut self) {
        stop(&mut self.gateways);
        stop(&mut self.nodes);
    }
}

/// Asks the given processes to stop, and waits for them.
fn stop(running: &mut BTreeMap<String, Child>) {
    signal(running, Signal::TERM);
    for _ in 0..STOP_TRIES {
        running.retain(|_, child| matches!(child.try_wait(), Ok(None)));
        if running.is_empty() {
            return;
        }
        std::thread::sleep(TICK);
    }
    tracing::warn!(
        left = running.len(),
        "some processes did not stop and are killed"
    );
    signal(running, Signal::KILL);
    for child in running.values_mut() {
        if let Err(error) = child.wait() {
            tracing::error!(%error, "a child cannot be waited for");
        }
    }
}

fn signal(running: &BTreeMap<String, Child>, signal: Signal) {
    for (name, child) in running {
        let sent = Pid::from_raw(child.id().cast_signed()).map(|pid| kill_process(pid, signal));
        if let Some(Err(error)) = sent {
            tracing::debug!(name, %error, "a signal was not sent");
        }
    }
}
