//! Clusters of older releases are upgraded with all processes stopped, and never run beside this build.
//!
//! `COMMIT/killed-cluster.tar.gz` has the directories that [`a_killed_cluster_of_the_release_is_upgraded`] leaves when
//! `CAIRN_RELEASED` is the program of that commit. With an absolute path in `CAIRN_ARCHIVE`, the test packs them into this
//! file. All processes were killed while a gateway had a session, and `backup` is a backup of the metadata.

use std::path::{Path, PathBuf};
use std::process::Command;

use cairn_compat_suite::{Call, Client};
use cairn_model::format_version::{BELOW_FLOOR, FEATURE_LEVEL, LEVEL_FLOOR};
use cairn_tests::cluster::{self, Cluster, Gateway, GatewayEntry, Member, Node, NodeEntry, VOTERS};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY};
use cairn_tests::tools::must_run;
use cairn_tests::{binary, rerun, s3};
use serde::Deserialize;
use tempfile::TempDir;

use crate::{clock, release};

/// The folder of a cluster within its archive.
const FOLDER: &str = "cl";
const BACKUP: &str = "backup";
/// An object in the metadata, an object of one chunk, and an object of several chunks.
const LENGTHS: [usize; 3] = [100, 200_000, 9_000_000];

/// The command lines that `cairn dev cluster` keeps for a restart.
#[derive(Deserialize)]
struct ClusterPlan {
    nodes: Vec<NodeEntry>,
    gateways: Vec<GatewayEntry>,
}

/// Returns the stopped processes of an unpacked cluster, which will run this build.
pub(crate) fn stopped_cluster(home: TempDir) -> Cluster {
    let folder = home.path().join(FOLDER);
    let plan = std::fs::read_to_string(folder.join("plan.json")).expect("the plan is readable");
    let plan = plan.replace("@CAIRN@", &binary::cairn().display().to_string());
    let plan = plan.replace("@DIR@", &folder.display().to_string());
    let plan: ClusterPlan = serde_json::from_str(&plan).expect("the plan is valid");
    let process = |name: String, argv| {
        let log = home.path().join(format!("{name}.log"));
        Member::not_running(&name, argv, Vec::new(), log)
    };
    let node = |(number, entry): (u8, NodeEntry)| Node {
        process: process(format!("node{number}"), entry.argv),
        directory: entry.dir,
        voter: entry.voter,
    };
    let gateway = |(number, entry): (u8, GatewayEntry)| Gateway {
        process: process(format!("gateway{number}"), entry.argv),
        client: Client::new(&entry.url, ACCESS_KEY, SECRET_KEY).expect("the endpoint is valid"),
    };
    let nodes = (1..).zip(plan.nodes).map(node).collect();
    let gateways = (1..).zip(plan.gateways).map(gateway).collect();
    Cluster::of_parts(home, nodes, gateways)
}

/// Starts all processes except a voter. The cluster must rise to the floor without that voter, and no further.
pub(crate) fn start_without_a_voter(cluster: &mut Cluster) {
    let dead = cluster.voters().first().copied();
    for (index, process) in cluster.processes().enumerate() {
        if Some(index) != dead {
            process.start();
        }
    }
    wait_for_gateways(cluster);
    assert_eq!(cluster.feature_level(), Ok(LEVEL_FLOOR));
}

fn start_all(cluster: &mut Cluster) {
    cluster.processes().for_each(Member::start);
    wait_for_gateways(cluster);
}

/// A cluster that was off for a month takes no writes until its clock is accepted, so this waits for reads.
fn wait_for_gateways(cluster: &Cluster) {
    for client in cluster.clients() {
        eventually("a gateway serves", HANG_LIMIT, || {
            let listed = client.send(&Call::new("GET", ""));
            let listed = listed.map_err(|why| why.to_string())?;
            (listed.status == 200).then_some(()).ok_or(listed.text())
        });
    }
}

/// Kills the running processes.
pub(crate) fn kill_all(cluster: &mut Cluster) {
    for process in cluster.processes() {
        if process.is_running() {
            process.kill_nine();
        }
    }
}

fn content(length: usize) -> Vec<u8> {
    let lines = (0..).flat_map(|line: u32| format!("{:08}\n", line / 1_000).into_bytes());
    lines.take(length).collect()
}

fn write(client: &Client, bucket: &str) {
    s3::make_bucket(client, bucket);
    for length in LENGTHS {
        s3::must_put(client, &format!("{bucket}/{length}"), &content(length));
    }
}

fn must_be_there(client: &Client, bucket: &str) {
    for length in LENGTHS {
        let path = format!("{bucket}/{length}");
        let read = s3::send_when_available(client, &Call::new("GET", &path));
        assert_eq!(read.status, 200, "{path}: {}", read.text());
        assert!(read.body == content(length), "{path} has other bytes");
    }
}

fn admin(program: &Path, client: &Client) -> Command {
    let mut command = Command::new(program);
    command.args([
        "admin",
        "--endpoint",
        &format!("http://{}", client.authority()),
    ]);
    command.env("CAIRN_ROOT_ACCESS_KEY", ACCESS_KEY);
    command.env("CAIRN_ROOT_SECRET_KEY", SECRET_KEY);
    command
}

/// Upgrades the cluster in `archive` without a voter, kills it, and finally restores its old backup.
fn must_be_upgraded(archive: &Path) {
    let home = cluster::home();
    release::unpack(&archive.display().to_string(), home.path());
    let backup = home.path().join(FOLDER).join(BACKUP);
    let mut cluster = stopped_cluster(home);
    let [first, second] = cluster.clients();

    start_without_a_voter(&mut cluster);
    must_be_there(&first, "old");
    clock::accept(&first);
    write(&second, "new");

    kill_all(&mut cluster);
    start_all(&mut cluster);
    must_be_there(&second, "old");
    must_be_there(&first, "new");
    cluster.wait_whole();

    kill_all(&mut cluster);
    for (place, voter) in cluster.voters().into_iter().enumerate() {
        let mut restore = Command::new(binary::cairn());
        match place {
            0 => restore.args(["restore", "--backup"]).arg(&backup),
            _ => restore.args(["restore", "--rejoin"]),
        };
        must_run(restore.arg(&cluster.node(voter).directory));
    }
    start_all(&mut cluster);
    must_be_there(&first, "old");
    clock::accept(&first);
    write(&second, "restored");
    must_be_there(&first, "restored");
    eventually("the level rises further", HANG_LIMIT, || {
        match cluster.feature_level()? {
            FEATURE_LEVEL => Ok(()),
            level => Err(format!("the level is {level}")),
        }
    });
}

#[test]
#[ignore = "long: starts a cluster of each release three times; stored::a_cluster_of_six_nodes checks the build before them"]
fn the_stored_clusters_of_all_releases_are_upgraded() {
    rerun::in_own_network(|| {
        let folders = std::fs::read_dir(release::folder()).expect("the folder is readable");
        let archives = folders.map(|folder| folder.unwrap().path().join("killed-cluster.tar.gz"));
        let archives: Vec<PathBuf> = archives.filter(|archive| archive.is_file()).collect();
        assert!(archives.len() >= 5, "{archives:?}");
        for archive in archives {
            must_be_upgraded(&archive);
        }
    });
}

#[test]
#[ignore = "long: needs a release, and makes the archives"]
fn a_killed_cluster_of_the_release_is_upgraded() {
    let Some(released) = binary::released() else {
        return;
    };
    rerun::in_own_network(|| {
        let mut cluster = Cluster::of_binary(&released, VOTERS);
        let folder = cluster.node(0).directory.parent().unwrap().to_owned();
        let client = cluster.client(0);
        write(&client, "old");
        must_run(
            admin(&released, &client)
                .arg("backup")
                .arg(folder.join(BACKUP)),
        );
        kill_all(&mut cluster);

        let packed = cluster::home();
        let archive = std::env::var_os("CAIRN_ARCHIVE");
        let archive = archive.map_or_else(|| packed.path().join("cluster.tar.gz"), PathBuf::from);
        pack(&folder, &released, &archive);
        drop(cluster);
        must_be_upgraded(&archive);
    });
}

/// Packs the folder of a cluster that has run `program`, without the paths of this machine.
fn pack(folder: &Path, program: &Path, archive: &Path) {
    let file = folder.join("plan.json");
    let plan = std::fs::read_to_string(&file).expect("the plan is readable");
    let plan = plan.replace(&program.display().to_string(), "@CAIRN@");
    let plan = plan.replace(&folder.display().to_string(), "@DIR@");
    std::fs::write(file, plan).expect("the plan is writable");
    // The reserved room of the segments becomes holes, which tar leaves out.
    let sparse = cluster::home();
    let mut copy = Command::new("cp");
    copy.args(["-aT", "--sparse=always"]).arg(folder);
    must_run(copy.arg(sparse.path().join(FOLDER)));
    let mut tar = Command::new("tar");
    tar.arg("-czSf").arg(archive).arg("-C").arg(sparse.path());
    tar.args(["--exclude=logs", "--exclude=cluster.json"]);
    must_run(tar.args(["--exclude=cairn-directories", FOLDER]));
}

#[test]
#[ignore = "long: needs a release below the floor"]
fn members_below_the_floor_are_refused_and_not_harmed() {
    let Some(older) = release::older_program() else {
        return;
    };
    let mut cluster = Cluster::of_binary(&older, VOTERS);
    cluster.wait_whole();
    let level = cluster.feature_level().expect("a gateway serves");
    let [client, other] = cluster.clients();
    write(&client, "old");

    // An operator begins a rolling upgrade. The old processes keep serving.
    let voter = cluster.voters()[1];
    replace(&mut cluster.node(voter).process, binary::cairn());
    replace(&mut cluster.gateway(1).process, binary::cairn());
    cluster.node(voter).process.wait_for_output(BELOW_FLOOR);
    cluster.gateway(1).process.wait_for_output(BELOW_FLOOR);
    let refused = other.send(&Call::new("GET", "old/100"));
    assert_eq!(refused.expect("the gateway answers").status, 503);
    let status = admin(binary::cairn(), &other).arg("cluster").output();
    let status = String::from_utf8(status.expect("the program starts").stderr).unwrap();
    assert!(status.contains(BELOW_FLOOR), "{status}");
    write(&client, "meanwhile");

    // The attempt can be undone.
    replace(&mut cluster.node(voter).process, &older);
    replace(&mut cluster.gateway(1).process, &older);
    cluster.wait_whole();
    assert_eq!(cluster.feature_level(), Ok(level));
    must_be_there(&other, "meanwhile");

    // The operator follows the message, and forgets a voter.
    let forgotten = cluster.voters()[2];
    for (index, process) in cluster.processes().enumerate() {
        process.stop();
        if index != forgotten {
            process.change_binary(binary::cairn());
        }
    }
    start_all(&mut cluster);
    write(&other, "new");
    eventually("the status names the voter", HANG_LIMIT, || {
        let status = admin(binary::cairn(), &client).arg("cluster").output();
        let status = String::from_utf8(status.expect("the program starts").stdout).unwrap();
        let is_named = status.contains("its release is too old");
        is_named.then_some(()).ok_or(status)
    });
    replace(&mut cluster.node(forgotten).process, binary::cairn());
    cluster.wait_whole();
    for bucket in ["old", "meanwhile", "new"] {
        must_be_there(&client, bucket);
    }
}

fn replace(process: &mut Member, program: &Path) {
    process.stop();
    process.change_binary(program);
    process.start();
}
