//! A server with several directories: a new directory gets its share of the data, and a new disk replaces a
//! failed one.

use std::path::Path;
use std::time::Duration;

use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::must_run;

const LENGTHS: [usize; 5] = [5_000, 65_536, 300_001, 3 << 20, 17 << 20];

const LOOK_EVERY: Duration = Duration::from_millis(500);

fn admin(server: &Server<'_>, words: &[&str]) -> String {
    must_run(&mut server.admin(words))
}

/// Returns each disk with the number of its partitions, and whether data is still moving.
fn disks(server: &Server<'_>) -> (Vec<(String, u64)>, bool) {
    let told = admin(server, &["cluster"]);
    let disk = |line: &str| {
        let mut words = line.strip_prefix("disk ")?.split('\t');
        let id = words.next()?.to_owned();
        let partitions = words.find_map(|word| word.strip_suffix(" partitions"))?;
        Some((id, partitions.parse().ok()?))
    };
    let moving = !told.contains("(0 slots moving)");
    std::thread::sleep(LOOK_EVERY);
    (told.lines().filter_map(disk).collect(), moving)
}

/// Replaces a directory by an empty one, like a new disk.
fn empty(directory: &Path) {
    std::fs::remove_dir_all(directory).expect("the directory can be deleted");
    std::fs::create_dir(directory).expect("the empty directory can be created");
}

#[test]
fn a_new_directory_gets_its_share_of_the_data() {
    let mut site = Site::new(2);
    let second = site.directories.pop().expect("the directory exists");
    let server = site.start();
    let mut objects = Objects::new(&server.client, "grown");
    objects.write(&server.client, &LENGTHS);
    server.stop();
    site.directories.push(second);
    site.add_arguments(&["--coding", "1+0"]);
    let server = site.start();
    objects.must_be_there(&server.client, HANG_LIMIT, "directly after the start");
    // The moves would wait a minute for the session of these reads.
    server.stop();
    let server = site.start();
    eventually(
        "half of the partitions move to the new directory",
        HANG_LIMIT,
        || match disks(&server) {
            (disks, false) if disks.len() == 2 && disks.iter().all(|(_, held)| *held >= 500) => {
                Ok(())
            }
            other => Err(format!("{other:?}")),
        },
    );

    objects.write(&server.client, &LENGTHS);
    objects.must_be_there(&server.client, HANG_LIMIT, "after the move");
    server.stop();
    let server = site.start();
    objects.must_be_there(&server.client, HANG_LIMIT, "after a restart");
    server.stop();
}

#[test]
#[ignore = "long: waits for the end of a session; sim::repair and the node's identity::tests check the rule"]
fn a_new_disk_replaces_a_failed_one() {
    let site = Site::new(3);
    let [_, dead, other] = site.directories.as_slice() else {
        panic!("three directories");
    };
    let server = site.start();
    let mut objects = Objects::new(&server.client, "replaced");
    objects.write(&server.client, &LENGTHS);
    let (before, _) = disks(&server);
    server.stop();

    // The directory looks like a disk that is not mounted. The server starts without it, because only the
    // operator knows that the disk is new.
    empty(dead);
    // Do not wait until the server is ready: with two of three disks it accepts no writes.
    let server = site.launch();
    objects.must_be_there(&server.client, HANG_LIMIT, "without the failed disk");
    assert_eq!(disks(&server).0, before);
    server.stop();

    std::fs::write(dead.join("cairn-new-disk"), "").expect("the marker file can be created");
    let server = site.start();
    let (now, _) = disks(&server);
    assert_eq!(now.len(), 4, "{now:?}");
    let (gone, _) = before.get(1).expect("there is a second disk");
    admin(&server, &["disk", "lost", gone]);
    eventually("the lost shards are rebuilt", HANG_LIMIT, || {
        match disks(&server) {
            (disks, false) if disks.iter().all(|(id, _)| id != gone) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    server.stop();

    empty(other);
    let server = site.launch();
    objects.must_be_there(&server.client, HANG_LIMIT, "after the loss of another disk");
    server.stop();
}
