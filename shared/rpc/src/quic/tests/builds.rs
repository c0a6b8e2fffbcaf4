//! Tests of the name of the program in heartbeats.

use std::sync::{Arc, Mutex};

use cairn_model::{NodeId, limits};
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::{BuildName, DiskStatus};

use super::super::{Dispatcher, HeartbeatHandler, HeartbeatSink, LocalNode, Role};
use super::rig::{CALLER, Cluster, LONG, SERVER, call_as};

#[derive(Debug, Default)]
struct NotedBuilds(Mutex<Vec<Option<BuildName>>>);

impl HeartbeatSink for NotedBuilds {
    fn note_disks(&self, _: NodeId, _: Vec<DiskStatus>) {}

    fn note_build(&self, _: NodeId, build: Option<BuildName>) {
        self.0.lock().unwrap().push(build);
    }
}

fn named(version: &str) -> Option<BuildName> {
    Some(BuildName {
        version: version.to_owned(),
        commit: "1a2b3c4d".to_owned(),
    })
}

/// Sends a heartbeat to a handler that answers as `receiver`, and returns what its sink has noted.
async fn noted_by(receiver: NodeId, build: Option<BuildName>) -> Vec<Option<BuildName>> {
    let cluster = Cluster::new(1);
    let noted = Arc::new(NotedBuilds::default());
    let handler = HeartbeatHandler::new(receiver).reporting(noted.clone());
    let dispatcher = Dispatcher::default().with(FrameType::Control, Arc::new(handler));
    let (_server, address) = cluster.server(dispatcher);
    let caller = call_as(LocalNode {
        build,
        ..cluster.local(cluster.identity(CALLER, &[Role::Gateway]))
    });
    let answered = caller.peer(SERVER, &[address]).heartbeat(1, LONG).await;
    // The caller accepts only an answer in the name of the node that it has called.
    assert_eq!(answered.is_ok(), receiver == SERVER, "{answered:?}");
    noted.0.lock().unwrap().clone()
}

#[tokio::test]
async fn a_heartbeat_says_which_program_sent_it_or_that_it_has_no_name() {
    assert_eq!(noted_by(SERVER, named("0.2.0")).await, [named("0.2.0")]);
    assert_eq!(noted_by(SERVER, None).await, [None]);
}

#[tokio::test]
async fn a_command_with_the_identity_of_the_node_does_not_speak_for_it() {
    assert!(noted_by(CALLER, None).await.is_empty());
}

#[tokio::test]
async fn a_name_that_is_too_long_is_ignored_and_the_heartbeat_is_answered() {
    let long = "9".repeat(limits::BUILD_NAME_LEN_MAX);
    assert!(noted_by(SERVER, named(&long)).await.is_empty());
}
