//! All voters are killed, and the metadata is restored from the directory of one of them, or from a backup. It becomes a
//! cluster with one voter in the next generation. The other nodes continue with their disks only.

use std::path::Path;
use std::process::Command;

use cairn_compat_suite::{Call, Client};
use cairn_tests::binary;
use cairn_tests::cluster::{Cluster, home};
use cairn_tests::objects::{LENGTHS, Objects};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::give_credentials;

/// Number of words in `cairn storage-node DIR --listen ADDRESS`.
const PLAIN: usize = 5;

#[test]
#[ignore = "long: needs a cluster; the restores of process::machines and planner::restore_tests check the rules"]
fn a_cluster_is_restored_from_the_directory_of_one_voter() {
    let mut cluster = Cluster::start();
    cluster.wait_whole();
    let client = cluster.client(0);
    let mut objects = Objects::new(&client, "kept");
    objects.write(&client, &LENGTHS);
    let mut doomed = Objects::new(&client, "doomed");
    doomed.write(&client, &LENGTHS);

    let voters = cluster.voters();
    for voter in &voters {
        cluster.node(*voter).process.kill_nine();
    }
    let furthest = voters.iter().max_by_key(|voter| {
        let node = cluster.nodes.get(**voter).expect("the voter exists");
        log_end(&node.directory)
    });
    let chosen = *furthest.expect("the cluster has voters");
    restore(&["restore"], &cluster.node(chosen).directory);
    for other in voters.iter().filter(|voter| **voter != chosen) {
        let node = cluster.node(*other);
        let told = restore(&["restore", "--disks-only"], &node.directory);
        assert!(told.contains("without --metadata"), "{told}");
        // A start with the old command line must be refused with an explanation.
        node.process.start();
        eventually("an old command line is refused", HANG_LIMIT, || {
            if node.process.is_running() {
                Err("it is still running".to_owned())
            } else {
                Ok(())
            }
        });
        let printed = node.process.printed();
        assert!(printed.contains("start it without --metadata"), "{printed}");
        node.process.cut_command_line(PLAIN);
    }
    for voter in &voters {
        cluster.node(*voter).process.start();
    }

    eventually("writes are accepted again", HANG_LIMIT, || {
        is_taken(&client)
    });
    for client in cluster.clients() {
        objects.must_be_there(&client, HANG_LIMIT, "after the restore");
    }
    objects.write(&client, &LENGTHS);
    until_thawed(&client);
    doomed.delete(&client);
    for client in cluster.clients() {
        objects.must_be_there(&client, HANG_LIMIT, "after deletions");
    }
}

#[test]
#[ignore = "long: waits for the check of all disks; process::backup and process::machines check the rule"]
fn a_cluster_without_any_metadata_is_restored_from_a_backup() {
    let mut cluster = Cluster::start();
    cluster.wait_whole();
    let client = cluster.client(0);
    let mut objects = Objects::new(&client, "kept");
    objects.write(&client, &LENGTHS);
    let home = home();
    let backup = home.path().join("backup");
    let backup = backup.to_str().expect("the path is UTF-8");
    admin(&client, &["backup", backup]);
    let mut later = Objects::new(&client, "later");
    later.write(&client, &LENGTHS);

    let voters = cluster.voters();
    for voter in &voters {
        let node = cluster.node(*voter);
        node.process.kill_nine();
        let metadata = node.directory.join("metadata");
        std::fs::remove_dir_all(metadata).expect("the voter has metadata");
    }
    let (chosen, others) = voters.split_first().expect("the cluster has voters");
    let directory = &cluster.node(*chosen).directory;
    restore(&["restore", "--backup", backup], directory);
    for other in others {
        let node = cluster.node(*other);
        restore(&["restore", "--disks-only"], &node.directory);
        node.process.cut_command_line(PLAIN);
    }
    for voter in &voters {
        cluster.node(*voter).process.start();
    }

    eventually("writes are accepted again", HANG_LIMIT, || {
        is_taken(&client)
    });
    for client in cluster.clients() {
        objects.must_be_there(&client, HANG_LIMIT, "after the restore");
    }
    until_thawed(&client);
    for client in cluster.clients() {
        objects.must_be_there(&client, HANG_LIMIT, "after all disks were checked");
    }
}

/// Runs the command, which must succeed, and returns its output.
fn restore(words: &[&str], directory: &Path) -> String {
    let mut command = Command::new(binary::cairn());
    let output = command.args(words).arg(directory).output();
    let output = output.expect("cairn starts");
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{words:?}: {printed} {errors}");
    printed
}

/// Term and index of the last entry according to `cairn restore --look`.
fn log_end(directory: &Path) -> (u64, u64) {
    let shown = restore(&["restore", "--look"], directory);
    let number = |name: &str| {
        let (_, rest) = shown.split_once(name).expect("the output has the number");
        let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
        digits.parse().expect("the body is a number")
    };
    (number("term "), number("index "))
}

fn is_taken(client: &Client) -> Result<(), String> {
    let put = cairn_tests::s3::put("kept/again", b"again".to_vec());

    let answer = client.send(&put).map_err(|why| why.to_string())?;
    let gone = client.send(&Call::new("DELETE", "kept/again"));
    match (answer.status, gone.map(|gone| gone.status)) {
        (200, Ok(204)) => Ok(()),
        (status, gone) => Err(format!("{status} {gone:?}")),
    }
}

/// Waits until the cluster deletes garbage again.
fn until_thawed(client: &Client) {
    eventually("deletion continues", HANG_LIMIT, || {
        let shown = admin(client, &["cluster"]);
        if shown.contains("frozen") {
            Err(shown)
        } else {
            Ok(())
        }
    });
}

/// Runs the command until it succeeds. It fails during an election, which a busy machine can cause at any time.
fn admin(client: &Client, words: &[&str]) -> String {
    let mut command = Command::new(binary::cairn());
    let endpoint = format!("http://{}", client.authority());
    command.args(["admin", "--endpoint", &endpoint]).args(words);
    give_credentials(&mut command);
    eventually(&words.join(" "), HANG_LIMIT, || {
        let output = command.output().expect("cairn starts");
        if output.status.success() {
            Ok(String::from_utf8_lossy(&output.stdout).into_owned())
        } else {
            Err(format!("{output:?}"))
        }
    })
}
