//! Servers with the same `--peers` and the same secret form one cluster, and never a second one.

use cairn_api::status::ProblemKind;
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site, free_port};

use crate::advice::Operator;

const SECRET: &str = "0123456789abcdef0123456789abcdef";
const WAITING: &str = "waiting for the peers";

/// Addresses in the order in which they sort, so that the first machine is the founder.
fn addresses<const N: usize>() -> [String; N] {
    let mut addresses = [(); N].map(|()| format!("127.0.0.1:{}", free_port()));
    addresses.sort();
    addresses
}

fn write_secret(site: &Site, text: &str) -> String {
    let file = site.home().join("secret");
    std::fs::write(&file, text).expect("the secret is written");
    file.display().to_string()
}

fn add_peers(site: &mut Site, peers: &[String]) {
    let secret = write_secret(site, SECRET);
    site.add_arguments(&[
        "--peers",
        &peers.join(","),
        "--cluster-secret-file",
        &secret,
    ]);
}

fn machine(address: &str, peers: &[String]) -> Site {
    let mut site = Site::new(1);
    site.add_arguments(&["--advertise", address]);
    add_peers(&mut site, peers);
    site
}

fn machines(peers: &[String; 3]) -> [Site; 3] {
    peers.each_ref().map(|address| machine(address, peers))
}

fn is_empty(site: &Site) -> bool {
    let mut listed = site.directories.iter().map(std::fs::read_dir);
    listed.all(|entries| entries.is_ok_and(|entries| entries.count() == 0))
}

fn filled(server: &Server<'_>) -> Objects {
    server.wait_for_writes();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &[100, 300_001]);
    objects
}

fn must_be_quiet(site: &Site) {
    let printed = site.printed();
    for noise in ["a node was not admitted", "cairn token"] {
        assert!(!printed.contains(noise), "{printed}");
    }
}

#[test]
fn the_first_write_outlives_the_founder_which_comes_back_empty() {
    let [first, second, third] = machines(&addresses());
    write_secret(&second, &format!("\u{feff}{SECRET}\r\n\r\n"));
    let (three, one) = (third.launch(), first.launch());
    first.wait_for_output(WAITING);
    assert!(is_empty(&first) && is_empty(&third));
    let two = second.launch();
    let objects = filled(&one);
    [&first, &second, &third]
        .into_iter()
        .for_each(must_be_quiet);
    one.kill_nine();
    first.lose_disk(0);
    objects.must_be_there(&two.client, HANG_LIMIT, "without the founder");

    drop([two, three]);
    first.clear_output();
    let mut one = first.launch();
    first.wait_for_output(WAITING);
    let two = second.launch();
    first.wait_for_output("its cluster cannot admit a machine now");
    assert!(is_empty(&first));
    let _three = third.launch();
    one.wait_ready();
    // Readiness promises that another machine can fail.
    two.kill_nine();
    objects.must_be_there(&one.client, HANG_LIMIT, "with the emptied machine");
}

#[test]
#[ignore = "long: a_node_stays_until_each_of_its_disks_is_rebuilt has the rule"]
fn the_former_node_of_an_emptied_machine_is_rebuilt_and_removed() {
    let [first, second, third] = machines(&addresses());
    let (one, two, _three) = (first.launch(), second.launch(), third.launch());
    let objects = filled(&one);
    two.kill_nine();
    let former = second.node_id();
    second.lose_disk(0);
    let mut two = second.launch();
    let operator = Operator::of(&one);
    assert_eq!(operator.sees(ProblemKind::MachineReplaced).command, None);
    two.wait_ready();
    two.wait_for_status("the former node is gone", |status| {
        !status.contains(&former) && !status.contains("WARNING")
    });
    operator.sees_the_end_of(ProblemKind::MachineReplaced);
    objects.must_be_there(&two.client, HANG_LIMIT, "after the removal");
}

#[test]
fn a_founder_that_is_killed_after_each_step_creates_one_cluster() {
    let [first, second, third] = machines(&addresses());
    let (two, _three) = (second.launch(), third.launch());
    for file in [
        "cairn-directory.toml",
        "metadata",
        "cairn-founded",
        "cluster/node.toml",
    ] {
        let one = first.launch();
        eventually(file, HANG_LIMIT, || {
            let exists = first.directories[0].join(file).exists();
            exists.then_some(()).ok_or_else(|| first.printed())
        });
        one.kill_nine();
    }
    let one = first.start();
    filled(&one).must_be_there(&two.client, HANG_LIMIT, "on another machine");
    two.wait_for_status("the data is spread", |status| {
        status.contains("1+2: survives")
    });
}

#[test]
fn a_longer_list_adds_a_machine_to_a_cluster_that_was_founded_with_tokens() {
    let peers: [String; 3] = addresses();
    let (mut first, mut second) = (Site::new(1), Site::new(1));
    let released = std::env::var_os("CAIRN_RELEASED").filter(|path| !path.is_empty());
    first.program = released.map(Into::into);
    second.program.clone_from(&first.program);
    let token = second.home().join("token").display().to_string();
    first.add_arguments(&[
        "--advertise",
        &peers[1],
        "--issue",
        &format!("server={token}"),
        "--coding",
        "1+0",
    ]);
    second.add_arguments(&["--advertise", &peers[2], "--token-file", &token]);
    let (one, two) = (first.start(), second.start());
    one.wait_for_members(2, 2);
    let objects = filled(&one);
    // The new machine sorts first, so it must not take members without the secret for empty machines.
    let mut third = machine(&peers[0], &peers);
    third.add_arguments(&["--coding", "1+0"]);
    let mut three = third.launch();
    third.wait_for_output("without --peers");
    assert!(is_empty(&third));

    two.stop();
    second.program = None;
    add_peers(&mut second, &peers[1..]);
    let _two = second.start();
    three.wait_ready();
    three.wait_for_members(3, 3);
    objects.must_be_there(&three.client, HANG_LIMIT, "on the new machine");
}

#[test]
fn a_standalone_store_becomes_the_cluster_and_another_one_is_refused() {
    let peers: [String; 4] = addresses();
    let [mut store, mut other] = [(); 2].map(|()| Site::new(1));
    let objects = filled(&store.start());
    store.add_arguments(&["--advertise", &peers[2]]);
    add_peers(&mut store, &peers[..3]);
    let [first, second] = [0, 1].map(|number| machine(&peers[number], &peers[..3]));
    let (_two, mut one) = (second.launch(), first.launch());
    store.refuses("--coding 1+2`");
    assert!(is_empty(&first) && !store.directories[0].join("cluster").exists());
    store.add_arguments(&["--coding", "1+2"]);
    let _three = store.launch();
    one.wait_ready();
    one.wait_for_status("the data is spread", |status| {
        status.contains("1+2: survives")
    });
    objects.must_be_there(&one.client, HANG_LIMIT, "on an empty machine");

    other.start().stop();
    other.add_arguments(&["--advertise", &peers[3]]);
    add_peers(&mut other, &peers);
    other.refuses("it has a store of its own");
}

#[test]
fn a_member_admits_nobody_while_its_list_names_only_itself() {
    let peers: [String; 3] = addresses();
    let (mut first, second) = (machine(&peers[0], &peers[..1]), machine(&peers[1], &peers));
    let (one, mut two) = (first.start(), second.launch());
    second.wait_for_output("restart it with the complete list");
    assert!(is_empty(&second));
    one.stop();
    first.arguments = vec!["--advertise".to_owned(), peers[0].clone()];
    add_peers(&mut first, &peers);
    first.add_arguments(&["--coding", "1+0"]);
    let _one = first.start();
    two.wait_ready();
}

#[test]
fn mistakes_are_named_and_leave_the_directories_empty() {
    let peers = addresses();
    let [first, second, third] = machines(&peers);
    machine(&peers[0], &peers[1..]).refuses("the list lacks");
    write_secret(&first, "short");
    first.refuses("needs at least 32 bytes");
    let mut others = [second.launch(), third.launch()];
    write_secret(&first, &SECRET.to_uppercase());
    first.refuses("the peers have another cluster secret");
    let shorter = machine(&peers[0], &peers[..2]);
    let _one = shorter.launch();
    shorter.wait_for_output("it has another list of peers");
    assert!(others.iter_mut().all(|other| other.exited().is_none()));
    assert!(
        [&first, &second, &third, &shorter]
            .into_iter()
            .all(is_empty)
    );
}

#[test]
fn a_restarted_server_is_not_ready_until_the_voters_reach_it() {
    let [first, second, mut third] = machines(&addresses());
    let (one, _two, three) = (first.launch(), second.launch(), third.start());
    let objects = filled(&one);
    three.stop();
    // The server can call the others, and their calls to its advertised address find nobody.
    let [elsewhere] = addresses();
    third.add_arguments(&["--node-listen", &elsewhere]);
    let three = third.launch();
    objects.must_be_there(&three.client, HANG_LIMIT, "through its own calls");
    three.wait_for_writes();
    assert_eq!(three.health("ready"), Some(503));
}

#[test]
#[ignore = "long: the_first_write_outlives_the_founder_which_comes_back_empty has one of the orders"]
fn every_order_of_start_forms_one_cluster() {
    for order in [
        [0, 1, 2],
        [0, 2, 1],
        [1, 0, 2],
        [1, 2, 0],
        [2, 0, 1],
        [2, 1, 0],
    ] {
        let sites = machines(&addresses());
        let mut servers = Vec::new();
        for number in order {
            servers.push(sites[number].launch());
            if servers.len() < sites.len() {
                sites[number].wait_for_output(WAITING);
            }
        }
        let objects = filled(&servers[0]);
        for server in &servers {
            objects.must_be_there(&server.client, HANG_LIMIT, &format!("{order:?}"));
        }
        sites.iter().for_each(must_be_quiet);
    }
}
