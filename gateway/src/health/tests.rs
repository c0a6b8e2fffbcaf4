use bytes::Bytes;
use cairn_model::NodeId;
use cairn_service::cluster::{MemberState, MemberWatch};
use cairn_world::{Fault, FaultKind, FaultSource, HealthBoard};
use http::Request;

use super::*;
use crate::fakes::keyspace::cluster::ClusterKey;
use crate::fakes::keyspace::partition::PartitionKey;
use crate::fakes::keyspace::user::UserKey;
use crate::fakes::{DiskFault, Site};

/// Returns the status and text of a health check. These requests are not signed.
async fn ask(site: &Site, what: &str) -> (u16, String) {
    let request = Request::get(format!("/health/{what}")).header("host", "s3.test");
    let request = request.body(Bytes::new()).unwrap();
    let got = site.send(request, Bytes::new()).await;
    (got.status.as_u16(), got.text())
}

#[tokio::test]
async fn a_gateway_is_ready_for_as_long_as_everything_can_be_read() {
    let site = Site::new(4, 2);
    let said = async || {
        site.clock.advance(tuning::READY_EVERY);
        (ask(&site, "ready").await.0, ask(&site, "writes").await.0)
    };
    assert_eq!(said().await, (200, 200));
    site.disks.fault(0, DiskFault::Away);
    assert_eq!(said().await, (200, 200));
    site.disks.fault(1, DiskFault::Away);
    assert_eq!(said().await, (200, 503));
    // This disk fails writes but still serves reads.
    site.disks.fault(2, DiskFault::FailsWrite);
    assert_eq!(said().await, (200, 503));
    site.disks.fault(2, DiskFault::Away);
    assert_eq!(said().await, (503, 503));
}

#[tokio::test]
async fn a_disk_that_hangs_does_not_make_the_others_late() {
    let site = Site::new(2, 1);
    site.disks.fault(0, DiskFault::Hangs);
    let passing = async {
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
        site.clock.advance(tuning::READY_DISK_PATIENCE);
    };
    let (said, ()) = tokio::join!(ask(&site, "ready"), passing);
    assert_eq!(said, (200, "ready\n".to_owned()));
}

#[tokio::test]
async fn a_gateway_that_is_to_stop_is_live_and_not_ready() {
    let site = Site::new(1, 0);
    assert_eq!(ask(&site, "ready").await.0, 200);
    let inner = &site.gateway.inner;
    inner.is_stopping.store(true, Ordering::Release);
    let stopping = (503, "not ready: stopping\n".to_owned());
    assert_eq!(ask(&site, "ready").await, stopping);
    assert_eq!(ask(&site, "writes").await, stopping);
    assert_eq!(ask(&site, "live").await.0, 200);
}

#[tokio::test]
async fn a_gateway_that_cannot_check_signatures_is_not_ready() {
    let site = Site::new(1, 0).with_bucket().await;
    site.metadata.set_keyless(true);
    assert_eq!(ask(&site, "ready").await.0, 200, "it has the key in memory");
    let other = site.another_gateway();
    let (status, said) = ask(&other, "ready").await;
    assert_eq!(status, 503);
    assert!(said.contains("master key"), "{said}");
    site.metadata.set_keyless(false);
    site.clock.advance(tuning::READY_EVERY);
    assert_eq!(ask(&other, "ready").await.0, 200);
}

#[tokio::test]
async fn a_cluster_with_secret_keys_in_clear_text_needs_no_master_key() {
    let site = Site::new(1, 0);
    site.metadata.set_keyless(true);
    site.metadata.change_rows::<UserKey>(|user| {
        user.sealed_secret = Bytes::new();
        user.secret_key = "in clear text".to_owned();
    });
    assert_eq!(ask(&site, "ready").await.0, 200);
}

#[tokio::test]
async fn a_new_cluster_reports_how_many_nodes_are_missing() {
    let site = Site::new(4, 2);
    site.metadata.remove_rows::<PartitionKey>();
    site.metadata.change_row(&ClusterKey, |cluster| {
        cluster.classes[0].domain = "node".to_owned();
        for (disk, node) in cluster.disks.iter_mut().zip([1, 1, 2, 2, 3, 4]) {
            disk.node = node;
        }
    });
    let (status, said) = ask(&site, "ready").await;
    assert_eq!(status, 503);
    assert!(
        said.contains("4+2 needs 6 nodes, 4 joined so far"),
        "{said}"
    );
}

#[tokio::test]
async fn the_summary_names_version_and_uptime() {
    let site = Site::new(2, 1);
    let said = async || {
        site.clock.advance(tuning::READY_EVERY);
        let request = Request::get("/health").header("host", "s3.test");
        let request = request.body(Bytes::new()).unwrap();
        let got = site.send(request, Bytes::new()).await;
        assert_eq!(got.header("content-type"), "application/json");
        let said: serde_json::Value = serde_json::from_slice(&got.body).unwrap();
        assert_eq!(said["version"], env!("CARGO_PKG_VERSION"));
        (got.status.as_u16(), said)
    };
    let (status, first) = said().await;
    assert_eq!((status, &first["status"]), (200, &json!("ok")));
    assert_eq!(first["uptime"], tuning::READY_EVERY.as_secs());
    site.disks.fault(0, DiskFault::FailsWrite);
    let (status, second) = said().await;
    assert_eq!((status, &second["status"]), (200, &json!("read-only")));
    assert_eq!(second["reason"], "too few disks are available");
    assert_eq!(second["write_error"], second["reason"]);
    assert_eq!(second["write_cause"], "too-few-disks");
    assert_eq!(first.get("write_error"), None);
    site.metadata.set_down(true);
    let (status, third) = said().await;
    assert_eq!((status, &third["status"]), (503, &json!("unavailable")));
}

/// Compose files and `mc ready` wait for these paths.
#[tokio::test]
async fn the_health_checks_of_minio_answer() {
    let site = Site::new(1, 0);
    let ask = async |target: &str| {
        let request = Request::get(target).header("host", "s3.test");
        let got = site.send(request.body(Bytes::new()).unwrap(), Bytes::new());
        got.await.status.as_u16()
    };
    for path in ["live", "ready", "cluster", "cluster/read"] {
        assert_eq!(ask(&format!("/minio/health/{path}")).await, 200, "{path}");
    }
    let maintenance = "/minio/health/cluster?maintenance=true";
    assert_eq!(
        ask(maintenance).await,
        412,
        "a single server is never ok to stop"
    );
    site.disks.fault(0, DiskFault::FailsWrite);
    site.clock.advance(tuning::READY_EVERY);
    assert_eq!(ask("/minio/health/cluster").await, 503);
    assert_eq!(ask("/minio/health/ready").await, 200);
}

#[tokio::test]
async fn disks_without_room_for_a_whole_shard_count_as_full() {
    let site = Site::new(2, 1);
    site.disks.fault(0, DiskFault::AlmostFull);
    let (_, said) = ask(&site, "writes").await;
    assert!(said.contains("the disks are full"), "{said}");
}

#[tokio::test]
async fn full_disks_are_named_as_the_reason_why_nothing_can_be_written() {
    let site = Site::new(2, 1);
    for disk in 0..3 {
        site.disks.fault(disk, DiskFault::Full);
    }
    let (status, said) = ask(&site, "writes").await;
    assert_eq!(status, 503);
    assert!(said.contains("the disks are full"), "{said}");
    assert_eq!(ask(&site, "ready").await.0, 200, "they can be read");
}

#[derive(Debug)]
struct SilentLearner;

impl MemberWatch for SilentLearner {
    fn members(&self) -> Vec<MemberState> {
        vec![MemberState {
            address: "m2:9100".to_owned(),
            votes: true,
            answers: false,
            rejoins: false,
            is_outdated: false,
        }]
    }
}

#[tokio::test]
async fn no_majority_is_called_lost_while_the_metadata_answers() {
    let site = Site::new(2, 1).with_parts(|parts| parts.members = Some(Arc::new(SilentLearner)));
    site.disks.fault(0, DiskFault::Away);
    let request = Request::get("/health").header("host", "s3.test");
    let got = site
        .send(request.body(Bytes::new()).unwrap(), Bytes::new())
        .await;
    assert!(got.text().contains("too few disks"), "{}", got.text());
    assert!(!got.text().contains("m2:9100"));
}

struct HungDisk;

impl FaultSource for HungDisk {
    fn faults(&self) -> Vec<Fault> {
        vec![Fault {
            kind: FaultKind::ShardDisk,
            part: "/mnt/secret".to_owned(),
            problem: "it hangs".to_owned(),
            remedy: "Check it".to_owned(),
        }]
    }
}

#[tokio::test]
async fn a_fault_degrades_the_summary_without_being_named_there() {
    let site = Site::new(2, 1);
    let (board, disk) = (Arc::new(HealthBoard::default()), Arc::new(HungDisk));
    board.watch(&disk);
    let site = site.with_parts(|parts| parts.health = Some((NodeId(1), Arc::clone(&board))));
    let said = async || {
        let request = Request::get("/health").header("host", "s3.test");
        let got = site.send(request.body(Bytes::new()).unwrap(), Bytes::new());
        got.await.text()
    };
    let faulty = said().await;
    assert!(faulty.contains("degraded"), "{faulty}");
    assert!(!faulty.contains("secret"), "{faulty}");
    assert_eq!(ask(&site, "writes").await.0, 200);
    assert_eq!(board.fitness(), Fitness::Full);
    drop(disk);
    assert!(!said().await.contains("degraded"));
}
