//! The life of a store, from one directory of the release to a cluster and back to a narrow coding. Clients write, read
//! and delete all the time, and servers are killed at random moments.
#![allow(
    clippy::print_stdout,
    reason = "the test shows what each step survives"
)]

use std::time::Duration;

use cairn_compat_suite::Client;
use cairn_tests::network::Network;
use cairn_tests::objects::{LENGTHS, Objects};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::random::{self, Random};
use cairn_tests::server::{Server, Site};
use cairn_tests::steady_load::SteadyLoad;
use cairn_tests::{binary, s3, skip};
use serde_json::Value;

use crate::growth::{number, wait_for};
use crate::pools::text;

/// Each step recodes the whole store.
const PATIENCE: Duration = HANG_LIMIT.saturating_mul(2);
/// A single server is away for as long as it restarts, so the clients try more often than an SDK.
const ATTEMPTS: usize = 400;

/// What the steps of the life share.
struct Life {
    random: Random,
    load: SteadyLoad,
    objects: Objects,
}

/// Repeats `cairn admin` until it succeeds, as an operator would after a restart.
fn insist(server: &Server<'_>, line: &str) -> String {
    eventually(line, PATIENCE, || {
        let words: Vec<&str> = line.split(' ').collect();
        let output = server.admin(&words).output().expect("the command runs");
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        std::thread::sleep(Duration::from_secs(1));
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    })
}

fn cluster(server: &Server<'_>) -> Value {
    serde_json::from_str(&insist(server, "cluster --json")).expect("the answer is JSON")
}

fn disks(cluster: &Value) -> impl Iterator<Item = &Value> {
    cluster
        .get("disks")
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
}

/// Gives up the disks that do not work, once there are so many.
fn give_up(server: &Server<'_>, count: usize) {
    let is_dead = |disk: &&Value| {
        disk.get("ready") != Some(&Value::Bool(true)) && text(disk, "/leaving").is_empty()
    };
    let seen = eventually("the loss is noticed", PATIENCE, || {
        std::thread::sleep(Duration::from_secs(1));
        let seen = cluster(server);
        if disks(&seen).filter(is_dead).count() == count {
            Ok(seen)
        } else {
            Err(seen.to_string())
        }
    });
    for disk in disks(&seen).filter(is_dead) {
        insist(server, &format!("disk lost {}", text(disk, "/id")));
    }
}

/// Waits until all data is whole and has the coding that is set.
fn wait_until_whole(server: &Server<'_>) {
    insist(server, "repair --rate unlimited");
    eventually("the data is whole", PATIENCE, || {
        std::thread::sleep(Duration::from_secs(1));
        let seen = cluster(server);
        let left =
            number(&seen, "/repair/recoding_bytes") + number(&seen, "/repair/degraded_chunks");
        (left == 0).then_some(()).ok_or(seen.to_string())
    });
}

impl Life {
    /// Sets a coding, and kills a server twice while the data is recoded.
    fn recode<'s>(
        &mut self,
        clients: &[Client],
        site: &'s Site,
        mut server: Server<'s>,
        coding: &str,
    ) -> Server<'s> {
        let random = &mut self.random;
        let server = self.load.run_during(clients, || {
            insist(&server, "repair --rate 5MB");
            insist(&server, &format!("coding set {coding}"));
            for _ in 0..2 {
                std::thread::sleep(Duration::from_millis(2_000 + random.below(8_000)));
                server.kill_nine();
                server = site.start();
            }
            wait_until_whole(&server);
            server
        });
        self.check(&server, coding);
        server
    }

    fn check(&mut self, server: &Server<'_>, when: &str) {
        self.objects.must_be_there(&server.client, PATIENCE, when);
        self.load.must_be_there(&server.client);
        server.wait_for_writes();
        self.objects.write(&server.client, &LENGTHS);
        println!(
            "{when}: {} requests; {}",
            self.load.calls(),
            text(&cluster(server), "/survival/data")
        );
    }

    /// One directory of the release gets three more and 2+2, and is lost.
    fn begin(first: &mut Site) -> Self {
        let directories = first.directories.clone();
        first.directories.truncate(1);
        let server = first.start();
        let clients = [server.client.clone()];
        let mut life = Self {
            random: Random::new(random::seed(1)),
            load: SteadyLoad::new(&server.client, "load", 3, ATTEMPTS),
            objects: Objects::new(&server.client, "kept"),
        };
        life.load.pause_between_requests(Duration::from_millis(100));
        life.load.run_during(&clients, || {
            life.objects.write(&server.client, &LENGTHS.repeat(3))
        });
        server.kill_nine();

        first.program = None;
        first.directories = directories;
        first.add_arguments(&["--coding", "1+0"]);
        life.recode(&clients, first, first.start(), "2+2")
            .kill_nine();
        first.arguments.clear();
        first.lose_disk(0);
        first.directories.remove(0);
        let server = first.start();
        life.check(&server, "without the first disk");
        life.load.run_during(&clients, || give_up(&server, 1));
        server.kill_nine();
        life
    }
}

/// Waits until the disks hold at most 1.1 times what the coding 2+2 needs for the objects.
fn wait_for_room(server: &Server<'_>) {
    let listed = ["kept", "load"]
        .map(|bucket| s3::list_all(&server.client, bucket, 1_000).expect("the bucket is listed"));
    let needed: u64 = listed
        .iter()
        .flatten()
        .map(|object| 2 * object.size as u64)
        .sum();
    let used = |seen: &Value| {
        disks(seen)
            .filter_map(|disk| disk.get("used")?.as_u64())
            .sum::<u64>()
    };
    // The shards of uploads that a kill has ended are orphans, which a search has to find.
    eventually("the old shards are deleted", 3 * PATIENCE, || {
        std::thread::sleep(Duration::from_secs(2));
        let used = used(&cluster(server));
        (used <= needed * 11 / 10)
            .then_some(())
            .ok_or(format!("{used} bytes for {needed}"))
    });
    println!(
        "the disks hold {} bytes for {needed}",
        used(&cluster(server))
    );
}

#[test]
#[ignore = "long: waits for three recodings, and for the sessions of killed servers"]
fn a_store_lives_from_one_disk_to_a_cluster() {
    let Some(released) = binary::released() else {
        return;
    };
    let network = match Network::new(3) {
        Ok(network) => network,
        Err(why) => return skip::machine(&why),
    };
    let [mut first, mut second, mut third] = [0, 1, 2].map(|host| {
        let mut site = Site::new(4);
        site.place_on(&network, host);
        site
    });
    first.program = Some(released);
    let mut life = Life::begin(&mut first);

    first.advertise();
    first.add_arguments(&["--coding", "2+2", "--failure-domain", "disk"]);
    let one = first.start();
    second.join(&first);
    third.join(&first);
    let [two, three] = life.load.run_during(std::slice::from_ref(&one.client), || {
        [second.start(), third.start()]
    });
    three.wait_for_members(3, 11);
    let clients = [&one, &two, &three].map(|server| server.client.clone());
    let one = life.recode(&clients, &first, one, "5+4 --failure-domain node");

    life.load.run_during(&clients, || {
        wait_until_whole(&two);
        one.kill_nine();
        give_up(&two, 3);
    });
    life.check(&three, "without the first machine");
    assert!(text(&cluster(&two), "/survival/data").ends_with("only the loss of 1 disk"));
    let two = life.recode(&clients, &second, two, "2+2");

    wait_for_room(&two);
    wait_for(
        &two,
        "cluster",
        "the old tables and the lost disks are gone",
        |seen| number(seen, "/partitions") == 1_024 && disks(seen).count() == 8,
    );
    life.check(&three, "at the end");
}
