//! Mistakes of operators with joins, addresses and the founding are refused early, and have a way out.

use std::path::Path;

use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site, free_port};
use cairn_tests::tools::must_run;

fn free_address() -> String {
    format!("127.0.0.1:{}", free_port())
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

fn filled(server: &Server<'_>) -> Objects {
    server.wait_for_writes();
    let mut objects = Objects::new(&server.client, "kept");
    objects.write(&server.client, &[100, 300_001]);
    objects
}

fn status(server: &Server<'_>) -> String {
    must_run(&mut server.admin(&["cluster"]))
}

#[test]
fn a_refused_join_changes_nothing_and_keeps_its_token() {
    let (mut first, mut second) = (Site::new(1), Site::new(1));
    let [right, wrong, token] = ["right", "wrong", "token"].map(|name| first.home().join(name));
    std::fs::write(&right, "01".repeat(32)).expect("the key is written");
    std::fs::write(&wrong, "02".repeat(32)).expect("the key is written");
    let (taken, own) = (free_address(), free_address());
    first.add_arguments(&["--advertise", &taken, "--master-key-file", &text(&right)]);
    first.add_arguments(&["--coding", "1+0"]);
    let one = first.start();
    first.write_token(&token);
    let mut configure = |advertised: &str, key: &Path| {
        second.arguments.clear();
        second.add_arguments(&["--advertise", advertised, "--node-listen", &own]);
        second.add_arguments(&["--master-key-file", &text(key)]);
        second.add_arguments(&["--token-file", &text(&token)]);
        match (advertised == own, key == right) {
            (false, _) => second.refuses("did not reach this process"),
            (true, false) => second.refuses("not the master key of the cluster"),
            (true, true) => {}
        }
        let entries = std::fs::read_dir(&second.directories[0]);
        assert_eq!(entries.map_or(0, Iterator::count), 0);
    };
    configure(&taken, &right);
    configure(&own, &wrong);
    configure(&own, &right);
    assert!(!status(&one).contains(&own));
    let two = second.start();
    two.wait_for_members(2, 2);

    // A member with a wrong address keeps the one that works.
    two.stop();
    second.arguments.clear();
    second.add_arguments(&["--advertise", &taken, "--node-listen", &own]);
    second.add_arguments(&["--master-key-file", &text(&right)]);
    let _two = second.launch();
    second.wait_for_output("so they keep calling");
    let cluster = one.wait_for_members(2, 2);
    let mut nodes = cluster["nodes"].as_array().unwrap().iter();
    assert!(nodes.any(|node| node["address"] == own), "{cluster}");
}

#[test]
fn three_machines_are_founded_with_a_wide_coding_and_move_together() {
    let mut sites = [(); 3].map(|()| Site::new(2));
    let [first, second, third] = &mut sites;
    first.advertise();
    first.add_arguments(&["--coding", "3+3", "--failure-domain", "node"]);
    let one = first.launch();
    second.join(first);
    third.join(first);
    let (two, three) = (second.launch(), third.start());
    three.wait_for_members(3, 6);
    let objects = filled(&three);
    assert!(status(&three).contains("3+3: survives the loss of any 1 of 3 nodes"));
    drop([one, two, three]);

    let addresses = [(); 3].map(|()| free_address());
    for (number, site) in sites.iter_mut().enumerate() {
        let peer = &addresses[usize::from(number == 0)];
        site.arguments.clear();
        site.add_arguments(&["--advertise", &addresses[number], "--peer", peer]);
    }
    let mut servers = sites.each_ref().map(Site::launch);
    servers[2].wait_ready();
    objects.must_be_there(&servers[2].client, HANG_LIMIT, "at the new addresses");
    eventually("the addresses are committed", HANG_LIMIT, || {
        let cluster = servers[2].wait_for_members(3, 6);
        let nodes = cluster["nodes"].as_array().unwrap();
        let is_known = |address: &String| nodes.iter().any(|node| node["address"] == *address);
        let have_moved = addresses.iter().all(is_known);
        have_moved.then_some(()).ok_or(cluster.to_string())
    });
}

#[test]
fn another_coding_ends_the_wait_for_machines() {
    let mut site = Site::new(2);
    site.advertise();
    site.add_arguments(&["--coding", "5+4", "--failure-domain", "node"]);
    let server = site.launch();
    server.wait_for_members(1, 2);
    assert!(status(&server).contains("5+4 needs at least 3 nodes"));
    eventually("the disks have reported their sizes", HANG_LIMIT, || {
        let mut set = server.admin(&["coding", "set", "1+1", "--failure-domain", "disk"]);
        let output = set.output().map_err(|why| why.to_string())?;
        let why = String::from_utf8_lossy(&output.stderr).into_owned();
        output.status.success().then_some(()).ok_or(why)
    });
    filled(&server).must_be_there(&server.client, HANG_LIMIT, "with the other coding");
}
