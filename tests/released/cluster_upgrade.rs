//! The processes of a released cluster are upgraded one after the other while clients write and read.

use std::path::Path;

use cairn_compat_suite::{Call, Client};
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_tests::binary;
use cairn_tests::cluster::{Cluster, Member, VOTERS};
use cairn_tests::content::{Content, Piece};
use cairn_tests::objects::{LENGTHS, Objects};
use cairn_tests::oracle::{Answer, Observation};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3;
use cairn_tests::steady_load::{BEFORE_RETRY, SDK_ATTEMPTS, SteadyLoad};

use crate::Build;
use crate::cluster_versions::MixedBuilds;

const CLIENTS: u64 = 4;

#[test]
fn every_process_is_replaced_under_load_and_nothing_is_lost() {
    let Some(released) = binary::released() else {
        return;
    };
    let mut cluster = Cluster::of_binary(&released, VOTERS);
    cluster.wait_whole();
    let clients = cluster.clients();
    let mut objects = Objects::new(&clients[0], "before");
    objects.write(&clients[0], &LENGTHS);
    let upload = Upload::begin(&clients[0], "before/in-parts");

    let mut load = SteadyLoad::new(&clients[0], "meanwhile", CLIENTS, SDK_ATTEMPTS);
    load.tolerate_stalls();
    load.run_during(&clients, || upgrade(&mut cluster, &released));
    let calls = load.calls();
    assert!(
        calls > 300,
        "there were only {calls} requests, which is too little load"
    );

    upload.complete(&clients[1]);
    let gone = clients[0].send(&Call::new("DELETE", "before/in-parts"));
    assert_eq!(gone.expect("the server answers").status, 204);
    for client in &clients {
        load.must_be_there(client);
        objects.must_be_there(client, HANG_LIMIT, "after the upgrade");
    }
    // If the release knows the level of this build, there is nothing to wait for.
    eventually(
        "the feature level is raised automatically",
        HANG_LIMIT,
        || match cluster.feature_level()? {
            FEATURE_LEVEL => Ok(()),
            level => Err(format!("the level is {level} instead of {FEATURE_LEVEL}")),
        },
    );
    objects.write(&clients[1], &LENGTHS);
    objects.must_be_there(&clients[0], HANG_LIMIT, "written by the new build");
}

/// Upgrades one gateway first and the other one last, so that gateways and nodes of both builds are combined.
fn upgrade(cluster: &mut Cluster, released: &Path) {
    let mut builds = MixedBuilds::of_release(released);
    replace(&mut cluster.gateway(0).process, binary::cairn());
    cluster.wait_whole();
    builds.gateways[0] = Build::New;
    builds.must_be_shown(cluster);

    for voter in cluster.voters() {
        upgrade_node(cluster, voter);
        *builds.node(voter) = Build::New;
    }
    builds.must_be_shown(cluster);
    for node in cluster.plain_nodes() {
        upgrade_node(cluster, node);
        *builds.node(node) = Build::New;
    }

    // Until the last process is upgraded, each one can go back.
    let last = cluster.plain_nodes().pop().expect("a node has no vote");
    builds.must_be_shown(cluster);
    replace(&mut cluster.node(last).process, released);
    cluster.wait_whole();
    *builds.node(last) = Build::Released;
    builds.must_be_shown(cluster);
    upgrade_node(cluster, last);
    *builds.node(last) = Build::New;

    replace(&mut cluster.gateway(1).process, binary::cairn());
    cluster.wait_whole();
    builds.gateways[1] = Build::New;
    builds.must_be_shown(cluster);
}

/// Restarts a node with this build and waits until the cluster is complete again.
pub(crate) fn upgrade_node(cluster: &mut Cluster, node: usize) {
    replace(&mut cluster.node(node).process, binary::cairn());
    cluster.wait_whole();
}

fn replace(process: &mut Member, program: &Path) {
    // Clients that were refused by the previous process have repeated their requests by then.
    std::thread::sleep(4 * BEFORE_RETRY);
    process.stop();
    process.change_binary(program);
    process.start();
}

/// A multipart upload that starts with the released build and is completed with this one.
struct Upload {
    path: &'static str,
    id: String,
    pieces: Vec<Piece>,
    etags: Vec<String>,
}

impl Upload {
    fn begin(client: &Client, path: &'static str) -> Self {
        let created = client.send(&Call::new("POST", path).query("uploads", ""));
        let id = s3::upload_id(&created.expect("the server answers"))
            .expect("the response has an upload id");
        let mut upload = Self {
            path,
            id,
            pieces: Vec::new(),
            etags: Vec::new(),
        };
        upload.send_part(client, 5 << 20);
        upload
    }

    fn send_part(&mut self, client: &Client, length: usize) {
        let number = self.pieces.len() + 1;
        let piece = Piece {
            seed: 500 + number as u64,
            length,
        };
        let call = s3::put(self.path, piece.bytes()).query("uploadId", &self.id);
        let sent = s3::send_when_available(client, &call.query("partNumber", &number.to_string()));
        assert_eq!(sent.status, 200, "{}", sent.text());
        self.etags.push(
            sent.header("etag")
                .expect("the response has an ETag")
                .to_owned(),
        );
        self.pieces.push(piece);
    }

    fn complete(mut self, client: &Client) {
        self.send_part(client, 70_000);
        let call = Call::new("POST", self.path).query("uploadId", &self.id);
        let completed = client.send(&call.body(s3::completion(&self.etags)));
        let answer = s3::completion_answer(&completed);
        assert_eq!(answer, Answer::Acknowledged, "{completed:?}");
        let content = Content::Parts(self.pieces);
        let expected = Observation::Present {
            bytes: content.bytes(),
            etag: content.etag(),
        };
        let seen = s3::observe(client, self.path);
        assert!(
            seen == Ok(expected),
            "the completed object has the wrong content"
        );
    }
}
