//! Fills one row of the table, and compares each cell with its plain requests.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::fmt;

use http::Method;

use super::callers::Caller;
use super::cell::{Cell, Staged, Stop, Via};
use super::entries::{Actor, Entry};
use super::observation::{self, Access, Logs, Observation};
use super::plain::{self, Plain, Verb};
use super::rules::{Example, Rule};
use super::store::{EARLY, LATE, Store};

/// How a cell differs from plain S3.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Aspect {
    /// It allows what plain S3 refuses.
    Allows,
    /// It refuses what plain S3 allows.
    Refuses,
    /// It leaves data out of a successful response, where plain S3 refuses.
    Hides,
    /// It neither succeeds nor is refused.
    Fails,
    Effect,
    AuditLog,
    AccessLog,
}

#[derive(Debug)]
pub(super) struct Difference {
    /// The name of the rule, or of the kind of caller.
    pub(super) row: String,
    pub(super) entry: &'static str,
    pub(super) aspect: Aspect,
    details: String,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} | {} | {:?} | {}",
            self.row, self.entry, self.aspect, self.details
        )
    }
}

/// What a cell is asked to do. Entry points share the cells of their plain requests.
#[derive(Clone, Copy, PartialEq)]
struct Task {
    is_denied: bool,
    example: Example,
    actor: Actor,
    plain: Plain,
    /// The index of the entry point, or `None` for the plain request itself.
    entry: Option<usize>,
}

impl Task {
    fn plain(rule: &Rule, is_denied: bool, plain: Plain) -> Self {
        Self {
            is_denied,
            example: if is_denied { rule.denied } else { rule.allowed },
            actor: Actor::Caller,
            plain,
            entry: None,
        }
    }

    /// Returns the plain requests of an entry point, in their order.
    fn references(self, rule: &Rule, entry: &Entry) -> Vec<Self> {
        let before = entry.needs.iter().map(|plain| Self {
            actor: self.actor,
            ..Self::plain(rule, self.is_denied, *plain)
        });
        before
            .chain([Self {
                entry: None,
                ..self
            }])
            .collect()
    }
}

fn plan(rule: &Rule, entries: &[Entry]) -> Vec<Task> {
    let mut tasks = Vec::new();
    for is_denied in [false, true] {
        let mut wanted: Vec<Task> = rule
            .refuses
            .iter()
            .map(|plain| Task::plain(rule, is_denied, *plain))
            .collect();
        for (index, entry) in entries.iter().enumerate() {
            let is_named = rule.only.is_empty() || rule.only.contains(&entry.name);
            if is_named && rule.verbs.contains(&entry.does.verb()) {
                let plain = Task::plain(rule, is_denied, entry.does);
                let task = Task {
                    example: entry.limit(plain.example),
                    actor: entry.actor,
                    entry: Some(index),
                    ..plain
                };
                wanted.extend(task.references(rule, entry));
                wanted.push(task);
            }
        }
        for task in wanted {
            if !tasks.contains(&task) {
                tasks.push(task);
            }
        }
    }
    tasks
}

/// Creates the cells and their objects.
async fn stage<'a>(store: &'a Store, tasks: &[Task], entries: &[Entry]) -> Vec<Cell<'a>> {
    let cell = |number: u16, task: &Task| Cell {
        store,
        number,
        example: task.example,
        is_denied: task.is_denied,
        actor: task.actor,
        via: Via::SignedHeader,
        job: OnceCell::new(),
        staged: Staged {
            folder: format!("{}/{number}/", task.example.folder),
            ..Staged::default()
        },
    };
    let mut shared = Vec::new();
    for is_denied in [false, true] {
        let reader = cell(
            is_denied.into(),
            &Task::plain(&store.rule, is_denied, Plain::Get),
        );
        shared.push(store.stage_for_reading(reader).await);
    }
    for name in [EARLY, "spare-false", "spare-true"] {
        store.snapshot(name).await;
    }
    for staged in &shared {
        store
            .own(
                Method::PUT,
                &format!("/bucket/{}from/later", staged.folder),
                &[],
                "",
            )
            .await;
    }
    let mut cells: Vec<Cell<'a>> = (2..)
        .zip(tasks)
        .map(|(number, task)| cell(number, task))
        .collect();
    for (cell, task) in cells.iter_mut().zip(tasks) {
        if matches!(task.plain.verb(), Verb::Read | Verb::List) {
            cell.staged = shared[usize::from(task.is_denied)].clone();
        }
        store.stage_past(cell, task.plain).await;
    }
    store.past.set(store.snapshot(LATE).await).unwrap();
    for (cell, task) in cells.iter_mut().zip(tasks) {
        store.stage_present(cell, task.plain).await;
        if task.entry.is_some_and(|index| entries[index].has_upload) {
            store.stage_upload(cell, &cell.target()).await;
        }
    }
    cells
}

async fn observe(store: Store, tasks: &[Task], entries: &[Entry]) -> Vec<Observation> {
    let cells = stage(&store, tasks, entries).await;
    let position = observation::position(&store).await;
    store.set_rule().await;
    let mut outcomes = Vec::new();
    let first_denied = tasks.iter().position(|task| task.is_denied);
    for (index, (cell, task)) in cells.iter().zip(tasks).enumerate() {
        if Some(index) == first_denied {
            store.withdraw().await;
        }
        outcomes.push(match task.entry {
            Some(entry) => (entries[entry].run)(cell).await,
            None => plain::send(cell, task.plain).await,
        });
    }
    store.remove_rule().await;
    let logs = Logs::read(&store, &position).await;
    let mut observations = Vec::new();
    for (cell, outcome) in cells.iter().zip(outcomes) {
        observations.push(logs.observe(cell, outcome).await);
    }
    observations
}

pub(super) async fn compare(
    row: &str,
    rule: &Rule,
    caller: Caller,
    entries: &[Entry],
) -> Vec<Difference> {
    let tasks = plan(rule, entries);
    let store = Box::pin(Store::new(rule, caller)).await;
    let observations = Box::pin(observe(store, &tasks, entries)).await;
    let observed = |task: &Task| &observations[tasks.iter().position(|one| one == task).unwrap()];
    let mut differences = Vec::new();
    for (task, got) in tasks.iter().zip(&observations) {
        let (entry, found) = match task.entry.map(|index| &entries[index]) {
            None => ("plain S3", judge_plain(rule, task, got)),
            Some(entry) => {
                let references = task.references(rule, entry);
                let refused = references
                    .iter()
                    .map(observed)
                    .find(|one| one.outcome.is_err());
                (
                    entry.name,
                    judge(refused.unwrap_or(observed(references.last().unwrap())), got),
                )
            }
        };
        let example = if task.is_denied { "denied" } else { "allowed" };
        differences.extend(found.into_iter().map(|(aspect, details)| Difference {
            row: row.to_owned(),
            entry,
            aspect,
            details: format!("{example} example: {details}"),
        }));
    }
    differences
}

/// Returns the entry points that read an object without a line in an audit log that includes reads.
pub(super) async fn unaudited_reads(rule: &Rule, entries: &[Entry]) -> Vec<&'static str> {
    let mut tasks = plan(rule, entries);
    tasks.retain(|task| !task.is_denied && matches!(task.plain.verb(), Verb::Read | Verb::Copy));
    let store = Box::pin(Store::new(rule, rule.caller)).await;
    store.site.gateway.audit_reads();
    let observations = Box::pin(observe(store, &tasks, entries)).await;
    let mut unaudited = Vec::new();
    for (task, got) in tasks.iter().zip(observations) {
        let name = task.entry.map_or("plain S3", |index| entries[index].name);
        assert_eq!(got.outcome, Ok(()), "{name}");
        if got.audited_reads.is_empty() {
            unaudited.push(name);
        }
    }
    unaudited
}

/// Checks that plain S3 tells the examples of a rule apart, and logs what it does. Otherwise the comparisons would prove nothing.
fn judge_plain(rule: &Rule, task: &Task, got: &Observation) -> Vec<(Aspect, String)> {
    let is_example = rule.refuses.contains(&task.plain)
        && *task == Task::plain(rule, task.is_denied, task.plain);
    let changes = !matches!(task.plain.verb(), Verb::Read | Verb::List | Verb::Manage);
    let aspect = match &got.outcome {
        Err(Stop::Failed(_) | Stop::Hidden) => Aspect::Fails,
        Ok(()) if is_example && task.is_denied => Aspect::Allows,
        Err(_) if is_example && !task.is_denied => Aspect::Refuses,
        Ok(()) if changes && got.effect.is_empty() => Aspect::Effect,
        Err(_) if got.audit.is_empty() => Aspect::AuditLog,
        _ if is_example && got.accesses.is_empty() => Aspect::AccessLog,
        _ => return Vec::new(),
    };
    vec![(aspect, format!("{:?}: {got:?}", task.plain))]
}

/// `plain` is the first plain request that was refused, or else the last one.
fn judge(plain: &Observation, got: &Observation) -> Vec<(Aspect, String)> {
    let mut found = Vec::new();
    // A refused entry point changes nothing, although the first of two plain requests may have succeeded.
    let nothing = BTreeSet::new();
    let effect = if got.outcome.is_ok() {
        &plain.effect
    } else {
        &nothing
    };
    let outcome = match (&plain.outcome, &got.outcome) {
        (_, Err(Stop::Failed(why))) => Some((Aspect::Fails, why.clone())),
        (Err(stop), Ok(())) => {
            return vec![(
                Aspect::Allows,
                format!("{:?}, but plain S3 is {stop:?}", got.effect),
            )];
        }
        (Ok(()), Err(stop)) => Some((Aspect::Refuses, format!("{stop:?}"))),
        (Err(_), Err(Stop::Hidden)) => Some((Aspect::Hides, String::new())),
        (Ok(()), Ok(())) | (Err(_), Err(Stop::Refused(_))) => None,
    };
    if got.effect != *effect {
        found.push((
            Aspect::Effect,
            format!("{:?} instead of {effect:?}", got.effect),
        ));
    }
    if let Some(outcome) = outcome {
        found.push(outcome);
        return found;
    }
    // An entry point can have more lines, such as that about the submission of a job.
    let is_refusal = |line: &String| line.contains("refusal");
    let has_false_refusal = got.outcome.is_ok() && got.audit.iter().any(is_refusal);
    if has_false_refusal || !plain.audit.is_subset(&got.audit) {
        found.push((
            Aspect::AuditLog,
            format!("{:?} instead of {:?}", got.audit, plain.audit),
        ));
    }
    let is_refused = got.outcome.is_err();
    let is_logged = |line: &Access| {
        // A refusal can come at another step, such as the listing of a job.
        let is_same = |one: &Access| {
            one == line || is_refused && one.is_refused && one.requester == line.requester
        };
        line.is_refused != is_refused || got.accesses.iter().any(is_same)
    };
    if !plain.accesses.iter().all(is_logged) {
        found.push((
            Aspect::AccessLog,
            format!("{:?} instead of {:?}", got.accesses, plain.accesses),
        ));
    }
    found
}
