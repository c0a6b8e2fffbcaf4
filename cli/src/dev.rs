//! `cairn dev`: runs a server or a cluster of real processes on one machine, for development and tests.

mod children;
mod plan;

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use cairn_api::routes;
use cairn_dirs::credentials::Credentials;
use cairn_host::files;
use cairn_node::borrowed_identity;
use cairn_node::server::development;
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use rustix::process::{Pid, Signal};

use crate::args::{ConnectArgs, DevClusterArgs, DevServerArgs};
use crate::client::Client;
use crate::{Fatal, console, minio, notices};
use children::Children;
use plan::{Plan, Record};

/// Environment variable of a child process: the id of the parent, with which it has to end.
const PARENT: &str = "CAIRN_PARENT_PID";
/// File that describes the running cluster. It is written when all gateways are ready, and removed at the next start.
const FILE: &str = "cluster.json";
/// File with the command lines and ports of all processes. The ports stay the same, because the members know each other
/// by them.
const PLAN: &str = "plan.json";
/// Timeout for the gateways to become ready.
const READY: Duration = Duration::from_secs(120);
/// Timeout for one answer of a gateway.
const ANSWER: Duration = Duration::from_secs(10);
/// Interval between two checks.
const PAUSE: Duration = Duration::from_millis(50);

/// If `cairn dev` started this process, asks the kernel to end it with its parent.
pub(crate) fn follow_parent() -> Result<(), Fatal> {
    let Some(parent) = cairn_host::text::variable(PARENT)? else {
        return Ok(());
    };
    let fail = |why: &dyn std::fmt::Display| Fatal::new(PARENT, why);
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))
        .map_err(|error| fail(&error))?;
    // The parent may have ended before that request.
    let now = rustix::process::getppid().map(Pid::as_raw_nonzero);
    match now {
        Some(now) if now.to_string() == parent => Ok(()),
        _ => Err(fail(&"the process that started this one has ended")),
    }
}

/// Runs a development server until SIGINT or SIGTERM.
pub(crate) fn server(arguments: DevServerArgs) -> Result<(), Fatal> {
    let ldap = arguments.serve.ldap.clone();
    let mut settings = arguments.settings();
    minio::add_identity(&mut settings.serve, ldap)?;
    crate::directories::check(&settings.dirs)?;
    let mut temporary = None;
    crate::runtime::block_on(development::run(settings, &mut temporary, console::flush))
}

/// Deletes everything in a development server, and waits until the server is ready again.
pub(crate) fn reset(args: &ConnectArgs) -> Result<(), Fatal> {
    let client = Client::new(args)?;
    client.request(routes::ResetDevelopmentStore)?;
    client.ask("/health/live").map(drop)
}

/// Runs a cluster until SIGINT or SIGTERM.
pub(crate) fn cluster(args: &DevClusterArgs) -> Result<(), Fatal> {
    let dir = &args.dir;
    let fail = |error: std::io::Error| Fatal::new(dir.display(), error);
    std::fs::create_dir_all(dir).map_err(fail)?;
    let dir = &dir.canonicalize().map_err(fail)?;
    let file = dir.join(FILE);
    let kept_plan = dir.join(PLAN);
    let before = match recorded(&kept_plan)? {
        Some(record) => Some(record),
        None => recorded(&file)?,
    };
    let plan = match &before {
        Some(record) => {
            console::line(format_args!(
                "starting the existing cluster in {} again. For a new cluster, use another directory",
                dir.display()
            ));
            Plan::of_record(record)
        }
        None => Plan::new(dir, args)?,
    };
    // The plan is written before the first process starts, so that an interrupted start can be continued.
    write(&kept_plan, &plan.record(|_| 0))?;
    // The file of an earlier run must not be mistaken for the one of this run.
    match std::fs::remove_file(&file) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(fail(error)),
        _ => {}
    }
    let credentials = match Credentials::from_environment()? {
        Some(given) => given,
        None => kept(dir)?,
    };
    let stop = children::stop_signals()?;
    let mut children = Children::new(dir, plan.nodes.len())?;
    for process in plan.nodes.iter().chain(&plan.gateways) {
        children.start(process, &credentials)?;
    }
    let ready = plan.gateways.iter().try_for_each(|gateway| {
        console::line(format_args!("waiting for {}", gateway.name));
        wait_ready(
            gateway.url.as_deref().unwrap_or_default(),
            &mut children,
            &stop,
        )
        .map_err(|why| Fatal::new(format!("{} did not become ready", gateway.name), why))
    });
    match ready {
        Ok(()) => {
            let record = describe(&plan, &children, &credentials)?;
            write(&file, &record)?;
            show(&record, &file, &credentials);
        }
        Err(_) if stop.is_set() => {}
        Err(fatal) => {
            children.stop();
            console::line(format_args!(
                "the logs are in {}. To start over with other arguments, remove {}",
                dir.join("logs").display(),
                dir.display()
            ));
            return Err(fatal);
        }
    }
    while !stop.is_set() {
        children.note_deaths();
        std::thread::sleep(PAUSE);
    }
    console::line("stopping");
    children.stop();
    Ok(())
}

fn write(file: &Path, record: &Record) -> Result<(), Fatal> {
    let fail = |error: &dyn std::fmt::Display| Fatal::new(file.display(), error);
    let text = serde_json::to_vec_pretty(record).map_err(|error| fail(&error))?;
    files::replace(file, &text, files::SECRET).map_err(|error| fail(&error))
}

fn recorded(file: &Path) -> Result<Option<Record>, Fatal> {
    let text = match std::fs::read(file) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(Fatal::new(file.display(), error)),
    };
    let read = serde_json::from_slice(&text);
    read.map(Some)
        .map_err(|error| Fatal::new(file.display(), error))
}

/// The root credentials of an earlier run, or new ones.
fn kept(dir: &Path) -> Result<Credentials, Fatal> {
    if let Some(kept) = Credentials::read(dir)? {
        return Ok(kept);
    }
    let fresh = Credentials::generate(&cairn_world::real::OsEntropy);
    fresh.write(dir)?;
    Ok(fresh)
}

/// Waits until writes through a gateway can be acknowledged. The error is the last answer of the gateway.
fn wait_ready(url: &str, children: &mut Children, stop: &children::Stop) -> Result<(), String> {
    let agent: ureq::Agent = ureq::Agent::config_builder()
        .timeout_global(Some(ANSWER))
        .http_status_as_error(false)
        // The request must reach the port itself, not a proxy that the environment names.
        .proxy(None)
        .build()
        .into();
    let clock = RealClock::new();
    let end = clock.monotonic() + READY;
    let mut last = String::new();
    while clock.monotonic() < end && !stop.is_set() {
        children.note_deaths();
        last = match agent.get(format!("{url}/health/writes")).call() {
            Ok(answer) if answer.status().is_success() => return Ok(()),
            Ok(mut answer) => answer
                .body_mut()
                .read_to_string()
                .unwrap_or_else(|error| error.to_string()),
            Err(error) => error.to_string(),
        };
        std::thread::sleep(PAUSE);
    }
    Err(last.trim_end().to_owned())
}

fn describe(plan: &Plan, children: &Children, credentials: &Credentials) -> Result<Record, Fatal> {
    let mut record = plan.record(|name| children.pid(name));
    for node in &mut record.nodes {
        let id = borrowed_identity::node_id(Path::new(&node.dir))?;
        let id = id.ok_or_else(|| Fatal::new(&node.dir, "the node did not join"))?;
        node.id = format!("{:016x}", id.0);
    }
    record.credentials = plan::Keys {
        access_key: credentials.access_key.clone(),
        secret_key: credentials.secret_key.clone(),
    };
    Ok(record)
}

fn show(record: &Record, file: &Path, credentials: &Credentials) {
    for gateway in &record.gateways {
        console::line(format_args!("S3: {} (pid {})", gateway.url, gateway.pid));
    }
    for node in &record.nodes {
        let votes = if node.voter { ", votes" } else { "" };
        console::line(format_args!(
            "node {} in {} (pid {}{votes})",
            node.id, node.dir, node.pid
        ));
    }
    if notices::may_show_secrets() {
        console::line(format_args!(
            "\n  export AWS_ACCESS_KEY_ID={} AWS_SECRET_ACCESS_KEY={} AWS_DEFAULT_REGION=us-east-1 AWS_REGION=us-east-1\n",
            credentials.access_key, credentials.secret_key
        ));
    } else {
        let file = files::pasteable(file);
        console::line(format_args!(
            "\nto show the root credentials: grep _key {file}\n"
        ));
    }
    if let Some(gateway) = record.gateways.first() {
        console::line(format_args!(
            "  aws --endpoint-url {0} s3 mb s3://first\n\nTry: kill -9 a node, read on; start it again by its argv in cluster.json. Ctrl-C stops all.",
            gateway.url
        ));
    }
}
