//! Runs one case as an operator would, and records what happens. `verdict` judges it.

use std::fs;
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_compat_suite::{Call, Client};
use cairn_tests::content::Piece;
use cairn_tests::patience::{HANG_LIMIT, Stopwatch};
use cairn_tests::server::{Server, Site, without_settings};
use cairn_tests::{binary, s3};

use super::FILTER;
use super::cases::Case;
use super::report::Row;
use super::template::{Template, USER_ACCESS_KEY, USER_SECRET_KEY};
use super::unreadable::Library;
use super::verdict::{self, Doctor, Harm, Item, Observed, Outage, Remedy, Seen, Service, Subject};

const SHORT_PATIENCE: Duration = Duration::from_secs(10);

/// How long a case waits for a start, or for the end of temporary errors. The short limit applies only to cases that
/// were selected by name, and after a case has failed at the long limit, so a busy machine does not fail a complete sweep.
pub(super) struct Patience {
    is_short: AtomicBool,
}

impl Patience {
    pub(super) fn long() -> Self {
        let is_short = AtomicBool::new(false);
        Self { is_short }
    }

    pub(super) fn short() -> Self {
        let is_short = AtomicBool::new(true);
        Self { is_short }
    }

    /// Repeats `attempt` until it has a result, or until the time is up.
    fn wait<T>(&self, mut attempt: impl FnMut() -> Option<T>) -> Option<T> {
        let watch = Stopwatch::start();
        loop {
            if let Some(result) = attempt() {
                return Some(result);
            }
            let waited = watch.elapsed();
            let is_short = self.is_short.load(Ordering::Relaxed);
            if waited > if is_short { SHORT_PATIENCE } else { HANG_LIMIT } {
                self.is_short.store(true, Ordering::Relaxed);
                return None;
            }
            let pause = (waited / 3).clamp(Duration::from_millis(20), Duration::from_secs(2));
            std::thread::sleep(pause);
        }
    }
}

/// The number of problems that `cairn doctor` sees in this machine, such as a temporary folder in memory.
pub(super) fn complaints_without_damage(template: &Template) -> usize {
    verdict::complaints(&text(&run_doctor(&template.site)))
}

pub(super) fn run(
    template: &mut Template,
    case: &Case,
    usual_complaints: usize,
    library: &Library,
    patience: &Patience,
) -> Row {
    template.image.put_back().expect("the store is writable");
    let variables = case
        .apply(template, library)
        .expect("the damage can be done");
    let env = ["env", "-u", FILTER].map(str::to_owned);
    template.site.wrapper = env.into_iter().chain(variables).collect();
    template.site.clear_output();
    let observed = observe(template, &case.harm, usual_complaints, patience);
    let verdict = verdict::judge(&case.harm, &template.ledger.items, &observed);
    Row::new(template, case, &observed, verdict)
}

fn observe(
    template: &Template,
    harm: &Harm,
    usual_complaints: usize,
    patience: &Patience,
) -> Observed {
    let site = &template.site;
    let other_keys = || -> Vec<Vec<u8>> {
        let read = template.master_keys().filter_map(|key| {
            let found = fs::read(&key.path).ok()?;
            (found != key.used).then_some(found)
        });
        read.collect()
    };
    let damaged_keys = other_keys();
    let has_new_key = || other_keys().iter().any(|key| !damaged_keys.contains(key));

    let examined = run_doctor(site);
    let has_complained = verdict::complaints(&text(&examined)) > usual_complaints;
    let doctor = match examined.status.code() {
        Some(1) if has_complained => Doctor::Complained,
        Some(0 | 1) => Doctor::Satisfied,
        _ => Doctor::Crashed,
    };
    let mut server = start(site, patience);
    let had_new_key = has_new_key();
    let is_refused = matches!(server, Err(Outage::Refused));
    let remedy = is_refused.then(|| apply_remedy(template, harm));
    if let Some(Remedy::CommandRan { .. } | Remedy::MasterKeyPutBack) = remedy {
        server = start(site, patience);
    }
    let service = server.and_then(|server| use_store(server, template, harm, patience));
    Observed {
        doctor,
        remedy,
        has_new_master_key: had_new_key || has_new_key(),
        service,
    }
}

/// A command that meets the same unreadable sector as the server, and is ended if it hangs.
fn command(site: &Site) -> Command {
    let mut command = Command::new("timeout");
    command.args(["--signal=KILL", &HANG_LIMIT.as_secs().to_string()]);
    command.args(&site.wrapper).stdin(Stdio::null());
    without_settings(&mut command);
    command
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[output.stdout.as_slice(), &output.stderr].concat()).into_owned()
}

fn run_doctor(site: &Site) -> Output {
    let mut doctor = command(site);
    doctor.arg(binary::cairn());
    doctor.args(["doctor", "--listen", "127.0.0.1:0"]);
    let output = doctor.args(&site.directories).output();
    output.expect("the command starts")
}

fn start<'s>(site: &'s Site, patience: &Patience) -> Result<Server<'s>, Outage> {
    let mut server = site.launch();
    let started = patience.wait(|| match server.exited() {
        Some(_) => Some(Err(Outage::Refused)),
        None => (server.health("ready") == Some(200)).then_some(Ok(())),
    });
    started.unwrap_or(Err(Outage::NeverReady))?;
    Ok(server)
}

fn apply_remedy(template: &Template, harm: &Harm) -> Remedy {
    if *harm == Harm::EveryMasterKey {
        for key in template.master_keys() {
            key.write().expect("the directory is writable");
        }
        return Remedy::MasterKeyPutBack;
    }
    let Some(line) = verdict::named_command(&template.site.printed()) else {
        return Remedy::NoneNamed;
    };
    // A shell reads the line, as if it had been pasted. `$0` is the program under test.
    let script = format!("cairn() {{ \"$0\" \"$@\"; }}; {line}");
    let mut shell = command(&template.site);
    shell.args(["sh", "-c", &script]).arg(binary::cairn());
    let ran = shell.output().expect("the shell starts");
    let output = text(&ran);
    if ran.status.success() {
        Remedy::CommandRan { output }
    } else {
        Remedy::CommandFailed { output }
    }
}

/// Reads every item and writes a new object. Requests with temporary errors are repeated.
fn use_store(
    mut server: Server<'_>,
    template: &Template,
    harm: &Harm,
    patience: &Patience,
) -> Result<Service, Outage> {
    let items = &template.ledger.items;
    let mut service = Service {
        reads: vec![Seen::Unavailable(String::new()); items.len()],
        write: Err(String::new()),
    };
    let is_pending = |seen: &Seen| matches!(seen, Seen::Unavailable(_));
    patience.wait(|| {
        for (item, seen) in items.iter().zip(&mut service.reads) {
            if is_pending(seen) {
                *seen = read(&server.client, item);
            }
        }
        if service.write.is_err() {
            service.write = write(&server.client, harm.length_of_new_object());
        }
        let is_done = service.write.is_ok() && !service.reads.iter().any(is_pending);
        (is_done || server.exited().is_some()).then_some(())
    });
    match server.exited() {
        Some(_) => Err(Outage::EndedWhileServing),
        None => Ok(service),
    }
}

fn read(root: &Client, item: &Item) -> Seen {
    let response = match &item.subject {
        Subject::Object(path) => root.send(&Call::new("GET", path)),
        Subject::Version { path, id } => root.send(&Call::new("GET", path).query("versionId", id)),
        Subject::UserKey => {
            let user = root.with_credentials(USER_ACCESS_KEY, USER_SECRET_KEY);
            user.send(&Call::new("GET", ""))
        }
    };
    match response {
        Ok(response) => item.interpret(&response),
        // A server that meets damage in the middle of a body can only close the connection.
        Err(error) => Seen::Unavailable(error.to_string()),
    }
}

/// Writes an object and reads it back. Its bucket is new, because a restore may have lost the others.
fn write(client: &Client, length: usize) -> Result<(), String> {
    let bytes = Piece { seed: 0, length }.bytes();
    let send = |call: Call, statuses: &[u16]| {
        let failed = |why: String| format!("{} {}: {why}", call.method, call.path);
        match client.send(&call) {
            Ok(response) if statuses.contains(&response.status) => Ok(response.body),
            Ok(response) => Err(failed(format!("{:?}", verdict::interpret_error(&response)))),
            Err(error) => Err(failed(error.to_string())),
        }
    };
    // An earlier attempt may have created the bucket.
    send(Call::new("PUT", "afterwards"), &[200, 409])?;
    send(s3::put("afterwards/new", bytes.clone()), &[200])?;
    if send(Call::new("GET", "afterwards/new"), &[200])? == bytes {
        Ok(())
    } else {
        Err("the new object has other bytes".to_owned())
    }
}
