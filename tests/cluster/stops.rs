//! No process of a test cluster survives its test.

use std::path::Path;

use cairn_tests::cluster::Cluster;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3;

#[test]
fn an_orderly_stop_ends_every_process() {
    let mut cluster = Cluster::start();
    let lost = cluster.plain_nodes()[0];
    cluster.node(lost).process.kill_nine();
    cluster.node(lost).process.start();
    let clients = cluster.clients();
    s3::make_bucket(&clients[0], "written");
    s3::must_put(&clients[0], "written/object", &[7; 100_000]);
    let (pids, gateways) = cluster.stop();
    assert_eq!(pids.len(), 8);
    must_be_gone(&pids);
    // A gateway closes its session at the end, which needs a voter. If the voters had stopped first, it would
    // retry for 25 seconds.
    assert!(!gateways.contains("left to expire"), "{gateways}");
}

#[test]
#[ignore = "long: needs a cluster; the runner's no_child_outlives_its_job checks the rule"]
fn a_test_that_fails_leaves_no_process() {
    let (tell, told) = std::sync::mpsc::channel();
    let failed = std::thread::spawn(move || {
        let mut cluster = Cluster::start();
        cluster.node(0).process.kill_nine();
        cluster.node(0).process.start();
        cluster.node(5).process.freeze();
        let pids: Vec<u32> = cluster.processes().filter_map(|one| one.pid()).collect();
        tell.send(pids).expect("the test waits for the process ids");
        panic!("this thread fails on purpose");
    })
    .join();
    assert!(failed.is_err());
    let pids = told.recv().expect("the test sends the process ids");
    assert_eq!(pids.len(), 8);
    must_be_gone(&pids);
}

fn must_be_gone(pids: &[u32]) {
    for pid in pids {
        let stat = format!("/proc/{pid}/cmdline");
        eventually("a process ends", HANG_LIMIT, || {
            // A process that has ended but was not reaped yet has no command line.
            match std::fs::read(Path::new(&stat)) {
                Ok(line) if !line.is_empty() => Err(format!("{pid} is still running")),
                _ => Ok(()),
            }
        });
    }
}
