//! The advice of `cairn status` works as printed. Scenarios of other files that cause a problem anyway use [`Operator`] too.

use std::fs;
use std::process::{Command, Output};

use cairn_api::status::{Problem, ProblemKind, Severity};
use cairn_state::keyspace::KeyKind as _;
use cairn_state::keyspace::bucket::{BucketNameKey, BucketNameRow};
use cairn_state::keyspace::change::{ReaderKey, ReaderRow};
use cairn_store::{Batch, OrderedStore as _};
use cairn_tests::backups::{backup, with_key_copy};
use cairn_tests::binary;
use cairn_tests::cluster::{Member, with_credentials};
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site, free_port, give_credentials, without_settings};
use cairn_tests::skip;
use cairn_tests::tools::{Tool, must_fail, must_run};
use serde::Deserialize;

use crate::lost_files::open_rows;
use crate::machines::{three_machines, three_sites};
use crate::sites::pair::{Pair, Place};

/// Names the file that tests each kind. A new kind does not compile until it is listed.
macro_rules! tested_in {
    ($($file:literal: $($kind:ident),+;)+) => {
        #[test]
        fn every_kind_of_problem_has_a_test() {
            for kind in [$($(ProblemKind::$kind),+),+] {
                let source = match kind {
                    $($(ProblemKind::$kind)|+ => include_str!($file),)+
                    ProblemKind::Other => continue,
                };
                assert!(source.contains(&format!("ProblemKind::{kind:?}")), "{kind:?}");
            }
        }
    };
}

tested_in! {
    "advice.rs": MachineOffline, MachineInMaintenance, DiskFailed, DiskLost, Layout, NoRedundancy, StoreTime, SitesCutOff,
        CollectionPaused, BackupFailed, BackupOverdue, BackupUpkeepFailed, BackupsDamaged, BackupTargetUnsafe, MachineJoining,
        DataMovement, AuditFailed, BackupsUnknown, MasterKeyNotCopied;
    "backup_restore.rs": RestoreUnreleased;
    "lost_shards.rs": Repair;
    "peers.rs": MachineReplaced;
    "restore_after_moves/server.rs": DiskDrained;
    "rollbacks.rs": Redundancy, DiskStale;
    "space.rs": Space;
    "tls.rs": Certificate;
    "wrong_clock.rs": FaultyPart;
}

#[derive(Deserialize)]
struct StatusReport {
    problems: Vec<Problem>,
}

/// Somebody whose shell is set up for a store, and who pastes the commands of its status.
pub(crate) struct Operator {
    /// The variables of the shell, as `NAME=VALUE`.
    variables: Vec<String>,
}

impl Operator {
    pub(crate) fn of(server: &Server<'_>) -> Self {
        Self {
            variables: vec![format!("CAIRN_ENDPOINT={}", server.endpoint)],
        }
    }

    pub(crate) fn with(mut self, variable: &str) -> Self {
        self.variables.push(variable.to_owned());
        self
    }

    fn shell(&self, line: &str) -> Command {
        let mut command = Command::new("env");
        without_settings(&mut command);
        give_credentials(&mut command);
        let script = format!(r#"cairn() {{ "$0" "$@"; }}; {line}"#);
        command
            .args(&self.variables)
            .args(["sh", "-c", &script])
            .arg(binary::cairn());
        command
    }

    fn output(&self, line: &str) -> Output {
        self.shell(line).output().expect("the shell starts")
    }

    /// Waits until the problems meet a condition, and returns them.
    fn waits_for(&self, what: &str, is_met: impl Fn(&[Problem]) -> bool) -> Vec<Problem> {
        eventually(what, HANG_LIMIT, || {
            let shown = self.output("cairn status --json").stdout;
            let report: StatusReport =
                serde_json::from_slice(&shown).map_err(|why| why.to_string())?;
            if is_met(&report.problems) {
                Ok(report.problems)
            } else {
                Err(format!("{:#?}", report.problems))
            }
        })
    }

    /// Waits for a problem of this kind.
    pub(crate) fn sees(&self, kind: ProblemKind) -> Problem {
        self.sees_with(kind, "")
    }

    /// Waits for a problem of this kind whose text has these words.
    pub(crate) fn sees_with(&self, kind: ProblemKind, words: &str) -> Problem {
        let is_meant = |problem: &Problem| problem.kind == kind && problem.text.contains(words);
        let problems = self.waits_for(&format!("{kind:?} is shown"), |problems| {
            problems.iter().any(is_meant)
        });
        let found = problems.into_iter().find(is_meant);
        found.expect("it is shown")
    }

    /// Waits until this kind is the only alarm, apart from what the store refuses because of it.
    fn sees_only(&self, kind: ProblemKind) -> Problem {
        self.waits_for(&format!("only {kind:?} is shown"), |problems| {
            let alarms = problems.iter().filter(|problem| {
                problem.severity != Severity::Notice && !problem.title.ends_with("are refused")
            });
            alarms.map(|problem| problem.kind).eq([kind])
        });
        self.sees(kind)
    }

    /// Waits until the status lacks this kind, and says of nothing that it cannot be reached or read.
    pub(crate) fn sees_the_end_of(&self, kind: ProblemKind) {
        self.waits_for(&format!("{kind:?} ends"), |problems| {
            problems
                .iter()
                .all(|problem| problem.kind != kind && !problem.title.contains("cannot be rea"))
        });
    }

    /// The first command in the text of a problem.
    pub(crate) fn command_in(&self, problem: &Problem) -> Command {
        self.shell(problem.text.split('`').nth(1).expect(&problem.text))
    }

    /// Runs the command of a problem, and returns its output.
    pub(crate) fn follows(&self, problem: &Problem) -> String {
        must_run(
            &mut self.shell(
                problem
                    .command
                    .as_deref()
                    .expect("the problem has a command"),
            ),
        )
    }
}

#[test]
fn a_dead_disk_is_one_problem_before_and_after_it_is_declared_lost() {
    let mut site = Site::new(3);
    site.add_arguments(&["--coding", "1+1"]);
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &[300_000]);
    // The directories share a device, which only other hardware can change.
    assert_eq!(
        Operator::of(&server).sees(ProblemKind::Layout).command,
        None
    );
    server.stop();
    site.lose_disk(2);

    let server = site.start();
    let operator = Operator::of(&server);
    operator.waits_for("the missing copy of the metadata is named", |problems| {
        problems
            .iter()
            .any(|problem| problem.text.contains("no copy of the metadata"))
    });
    operator.follows(&operator.sees_only(ProblemKind::DiskFailed));
    operator.sees_only(ProblemKind::DiskLost);
    objects.must_be_there(&server.client, HANG_LIMIT, "after the loss");
}

#[test]
fn a_new_disk_in_the_place_of_a_lost_disk_is_used_with_the_advised_marker() {
    let site = Site::new(3);
    site.start().stop();
    site.lose_disk(2);
    let server = site.launch();
    let operator = Operator::of(&server);
    operator.follows(&operator.sees(ProblemKind::DiskFailed));
    let new_disk = &site.directories[2];
    let advice = format!(
        "at {}, create the empty file cairn-new-disk",
        new_disk.display()
    );
    operator.sees_with(ProblemKind::DiskLost, &advice);
    server.stop();
    fs::write(new_disk.join("cairn-new-disk"), "").unwrap();
    let server = site.start();
    server.wait_for_writes();
    Operator::of(&server).sees_the_end_of(ProblemKind::DiskLost);
}

#[test]
fn an_offline_machine_is_one_problem_and_learns_that_it_was_declared_lost() {
    let sites = three_sites();
    let mut servers = three_machines(&sites);
    servers[0].wait_for_writes();
    Objects::new(&servers[0].client, "kept").write(&servers[0].client, &[300_000]);
    let (operator, id) = (Operator::of(&servers[0]), sites[2].node_id());
    must_run(&mut servers[0].admin(&["node", "maintenance", &id]));
    servers.remove(2).stop();
    assert_eq!(
        operator
            .sees_only(ProblemKind::MachineInMaintenance)
            .command,
        None
    );

    must_run(&mut servers[0].admin(&["node", "maintenance", &id, "--end"]));
    let command = operator
        .sees_only(ProblemKind::MachineOffline)
        .command
        .unwrap();
    // The last heartbeat can be a moment younger than the last report, and the command waits for both to age.
    eventually(&command, HANG_LIMIT, || {
        let output = operator.output(&command);
        output
            .status
            .success()
            .then_some(())
            .ok_or_else(|| format!("{output:?}"))
    });
    operator.sees_the_end_of(ProblemKind::MachineOffline);
    operator.sees_with(ProblemKind::DiskLost, "`cairn admin coding set 1+1`");

    let removed = sites[2].launch();
    Operator::of(&removed).waits_for("the server knows of its removal", |problems| {
        matches!(problems, [only] if only.text.contains("declared lost or removed from its cluster"))
    });
}

#[test]
fn a_store_without_redundancy_is_advised_a_scheme_that_fits_its_disks() {
    let mut site = Site::new(2);
    let second = site.directories.pop().unwrap();
    let server = site.start();
    assert_eq!(
        Operator::of(&server)
            .sees(ProblemKind::NoRedundancy)
            .command,
        None
    );
    server.stop();

    site.directories.push(second);
    site.add_arguments(&["--coding", "1+0"]);
    let server = site.start();
    let operator = Operator::of(&server);
    operator.waits_for("a command is advised", |problems| {
        problems.iter().any(|problem| problem.command.is_some())
    });
    operator.follows(&operator.sees(ProblemKind::NoRedundancy));
    operator.sees_the_end_of(ProblemKind::NoRedundancy);
}

#[test]
fn garbage_collection_resumes_when_the_advised_disk_is_declared_lost() {
    let mut site = Site::new(3);
    site.add_arguments(&["--coding", "1+1"]);
    site.start().stop();
    must_run(
        Command::new(binary::cairn())
            .arg("restore")
            .arg(&site.directories[0]),
    );
    site.directories.pop();

    let server = site.launch();
    let operator = Operator::of(&server);
    operator.sees(ProblemKind::CollectionPaused);
    operator.follows(&operator.sees(ProblemKind::DiskFailed));
    operator.sees_the_end_of(ProblemKind::CollectionPaused);
}

#[test]
fn the_advice_about_backups_names_their_target() {
    let site = Site::new(1);
    let server = site.start();
    let operator = Operator::of(&server);
    let (target, away) = (site.home().join("Anna's backups"), site.home().join("away"));
    let prune = || {
        let mut command = backup(&server, "prune");
        command.arg(&target).args(["--keep", "9"]);
        command
    };
    must_run(with_key_copy(
        backup(&server, "create").arg(&target),
        &site.directories[0],
    ));
    assert_eq!(operator.sees(ProblemKind::BackupTargetUnsafe).command, None);

    fs::rename(&target, &away).unwrap();
    fs::write(&target, "").unwrap();
    must_fail(backup(&server, "create").arg(&target));
    must_fail(&mut prune());
    let failed = operator.sees(ProblemKind::BackupFailed);
    // A prune deletes backups, so the status leaves its options to the operator.
    assert_eq!(operator.sees(ProblemKind::BackupUpkeepFailed).command, None);
    fs::remove_file(&target).unwrap();
    fs::rename(&away, &target).unwrap();
    operator.follows(&failed);
    operator.sees_the_end_of(ProblemKind::BackupFailed);
    must_run(&mut prune());
    operator.sees_the_end_of(ProblemKind::BackupUpkeepFailed);

    for file in fs::read_dir(target.join("backups")).unwrap().flatten() {
        if file.file_name().to_string_lossy().starts_with("1-") {
            fs::write(file.path(), "damaged").unwrap();
        }
    }
    must_fail(&mut prune());
    let list = operator.sees(ProblemKind::BackupsDamaged).command.unwrap();
    let operator = operator.with(&format!("CAIRN_DIR={}", site.directories[0].display()));
    let listed = String::from_utf8(operator.output(&list).stdout).unwrap();
    assert!(listed.contains("unreadable"), "{listed}");
}

#[test]
fn a_target_from_before_the_proof_asks_for_a_copy_of_the_master_key() {
    let mut site = Site::new(1);
    let (key, target) = (site.home().join("key"), site.home().join("target"));
    fs::write(&key, "7".repeat(64)).unwrap();
    let arguments = site.arguments.clone();
    site.add_arguments(&["--master-key-file", key.to_str().unwrap()]);
    let server = site.start();
    must_run(backup(&server, "create").arg(&target));
    server.stop();

    fs::rename(&key, site.directories[0].join("master-key")).unwrap();
    site.arguments = arguments;
    let server = site.start();
    must_run(backup(&server, "create").arg(&target));
    let operator = Operator::of(&server);
    let problem = operator.sees(ProblemKind::MasterKeyNotCopied);
    must_run(operator.command_in(&problem).current_dir(site.home()));
    must_run(
        operator
            .shell(&problem.command.unwrap())
            .current_dir(site.home()),
    );
    operator.sees_the_end_of(ProblemKind::MasterKeyNotCopied);
}

#[test]
fn a_long_pause_asks_for_the_clock_and_for_a_backup() {
    let Some(faketime) = Tool::Faketime.find() else {
        return skip::missing_tool("faketime");
    };
    let library =
        must_run(Command::new(faketime).args(["-m", "-f", "+0", "printenv", "LD_PRELOAD"]));
    let mut site = Site::new(1);
    let server = site.start();
    let mut create = backup(&server, "create");
    must_run(with_key_copy(
        create.arg(site.home().join("target")),
        &site.directories[0],
    ));
    server.stop();

    let preload = format!("LD_PRELOAD={}", library.trim());
    let later = [
        preload.as_str(),
        "FAKETIME=+9d",
        "FAKETIME_DONT_FAKE_MONOTONIC=1",
    ];
    site.set_variables(&later);
    let server = site.launch();
    let operator = later
        .into_iter()
        .fold(Operator::of(&server), Operator::with);
    must_run(&mut operator.command_in(&operator.sees(ProblemKind::StoreTime)));
    operator.sees_the_end_of(ProblemKind::StoreTime);
    operator.follows(&operator.sees(ProblemKind::BackupOverdue));
    operator.sees_the_end_of(ProblemKind::BackupOverdue);
}

#[test]
fn a_site_without_its_option_is_told_the_option() {
    let mut places = Place::two();
    Pair::start(&places).join();
    let arguments = std::mem::take(&mut places[0].site.arguments);
    let server = places[0].site.launch();
    let operator = Operator::of(&server);
    let problem = operator.sees(ProblemKind::SitesCutOff);
    assert!(problem.text.contains("--sites"), "{problem:?}");
    let listed = operator.output(&problem.command.unwrap()).stdout;
    assert!(String::from_utf8_lossy(&listed).contains("west"));
    drop(server);

    places[0].site.arguments = arguments;
    let server = places[0].site.launch();
    Operator::of(&server).sees_the_end_of(ProblemKind::SitesCutOff);
}

#[test]
#[ignore = "long: waits for the re-encoding; an_offline_machine_is_one_problem_and_learns_that_it_was_declared_lost checks the command"]
fn a_lost_disk_without_a_replacement_ends_with_the_advised_scheme() {
    let mut site = Site::new(3);
    let server = site.start();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &[300_000]);
    server.stop();
    site.directories.pop();

    let server = site.launch();
    let operator = Operator::of(&server);
    operator.follows(&operator.sees(ProblemKind::DiskFailed));
    let lost = operator.sees_with(ProblemKind::DiskLost, "narrower scheme");
    must_run(&mut operator.command_in(&lost));
    operator.sees_the_end_of(ProblemKind::DiskLost);
    objects.must_be_there(&server.client, HANG_LIMIT, "with the narrower scheme");
}

#[test]
#[ignore = "long: waits for a repair; problems::tests has the rule"]
fn chunks_that_lack_a_shard_during_a_move_get_it_by_themselves() {
    let mut site = Site::new(4);
    let later = site.directories.split_off(3);
    site.add_arguments(&["--coding", "1+2"]);
    site.start().stop();
    let away = site.directories.split_off(2);
    let server = site.start();
    must_run(&mut server.admin(&["repair", "--rate", "100kB"]));
    Objects::new(&server.client, "kept").write(&server.client, &[1_000_000; 6]);
    server.stop();

    site.directories.extend(away.into_iter().chain(later));
    let server = site.start();
    let operator = Operator::of(&server);
    let problem = operator.sees_with(ProblemKind::DataMovement, "adds the shards by itself");
    assert_eq!(
        (problem.severity, problem.command),
        (Severity::Notice, None)
    );
    must_run(&mut server.admin(&["repair", "--rate", "unlimited"]));
    operator.sees_the_end_of(ProblemKind::DataMovement);
}

#[test]
#[ignore = "long: forms a cluster; problems::tests has the rule"]
fn a_machine_is_joining_until_it_reports_its_disks() {
    let mut site = Site::new(1);
    site.advertise();
    site.add_arguments(&["--coding", "1+0"]);
    let server = site.start();
    must_run(&mut server.admin(&["job", "pause", "data-movement"]));
    let path = |name: &str| site.home().join(name).display().to_string();
    let (token, listen) = (path("token"), format!("127.0.0.1:{}", free_port()));
    let mut issue = Command::new(binary::cairn());
    issue.arg("token").arg(&site.directories[0]);
    must_run(issue.args(["--roles", "storage", "-o", &token]));
    let program = binary::cairn().display().to_string();
    let words = [
        &program,
        "storage-node",
        &path("node"),
        "--listen",
        &listen,
        "--token-file",
        &token,
    ];
    let words = words.map(str::to_owned).to_vec();
    let mut node = Member::not_running("node", words, with_credentials(), path("node.log").into());
    node.start();
    server.wait_for_members(1, 2);
    node.stop();
    // The leader forgets the reports.
    server.stop();

    let server = site.launch();
    let operator = Operator::of(&server);
    assert_eq!(operator.sees(ProblemKind::MachineJoining).command, None);
    node.start();
    operator.sees_the_end_of(ProblemKind::MachineJoining);
}

/// Changes the metadata of a stopped server, as a bug would.
fn change_rows(site: &Site, change: impl FnOnce(&mut Batch)) {
    let store = open_rows(site.directories.first().expect("a directory"));
    let mut batch = Batch::default();
    change(&mut batch);
    let written = store.commit(&batch).and_then(|()| store.persist());
    written.expect("the store is writable");
}

#[test]
fn wrong_rows_are_shown_and_the_advice_leads_to_their_names() {
    let site = Site::new(1);
    site.start().stop();
    let name = BucketNameKey("nowhere".to_owned()).encode();
    let target = ReaderKey("backups/targets/damaged".to_owned()).encode();
    change_rows(&site, |rows| {
        rows.put(
            name.clone(),
            BucketNameKey::encode_row(&BucketNameRow { id: 77 }),
        );
        rows.put(target.clone(), ReaderKey::encode_row(&ReaderRow::default()));
    });
    // After a restore, the audit does not wait for an hour.
    let mut restore = Command::new(binary::cairn());
    must_run(restore.arg("restore").arg(&site.directories[0]));

    let server = site.launch();
    let operator = Operator::of(&server);
    assert_eq!(operator.sees(ProblemKind::AuditFailed).command, None);
    site.wait_for_output("the metadata audit found a discrepancy");
    let unknown = operator.sees(ProblemKind::BackupsUnknown);
    let said = must_fail(&mut operator.shell(&unknown.command.unwrap()));
    assert!(said.contains("InternalError"), "{said}");
    assert!(unknown.text.contains("log"), "{}", unknown.text);
    site.wait_for_output("backups/targets/damaged");
    server.stop();

    change_rows(&site, |rows| {
        [name, target].into_iter().for_each(|key| rows.delete(key))
    });
    let server = site.start();
    site.wait_for_output("the metadata audit found no discrepancy");
    let operator = Operator::of(&server);
    operator.sees_the_end_of(ProblemKind::AuditFailed);
    operator.sees_the_end_of(ProblemKind::BackupsUnknown);
}
