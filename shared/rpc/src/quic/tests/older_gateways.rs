//! Gateways whose build knows a lower feature level than the replica that they call.

use std::sync::{Arc, Mutex};

use cairn_boxed::boxed;
use cairn_model::NodeId;
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_wire::frame::FrameType;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{Answer, GetCluster, GetMembers, Query, Reply};

use super::super::*;
use super::rig::{CALLER, Cluster, LONG, SERVER, call_as, heartbeats, serve};
use crate::{MetadataError, MetadataService};

const GROUP: u32 = 3;

/// A replica that answers everything.
#[derive(Debug)]
struct Replica;

#[boxed]
impl MetadataService for Replica {
    async fn propose(&self, _: u64, _: u64, _: Command) -> Result<Reply, MetadataError> {
        Ok(Reply::default())
    }

    async fn query(&self, _: Query) -> Result<Answer, MetadataError> {
        Ok(Answer::default())
    }

    async fn keep_alive(&self, _: &[u64], _: u32) -> Result<(), MetadataError> {
        Ok(())
    }
}

/// Notes all older gateways and refuses them.
#[derive(Debug, Default)]
struct Strict(Mutex<Vec<(NodeId, u32)>>);

#[boxed]
impl OlderGateways for Strict {
    fn note_gateway(&self, gateway: NodeId, level: u32) {
        self.0.lock().unwrap().push((gateway, level));
    }

    async fn check_gateway(&self, level: u32) -> Result<(), MetadataError> {
        Err(MetadataError::Unavailable(format!("{level} is too low")))
    }
}

#[tokio::test]
async fn an_older_gateway_is_noted_and_reads_only_the_members() {
    let older = FEATURE_LEVEL - 1;
    for (role, level, is_refused) in [
        (Role::Gateway, older, true),
        (Role::Gateway, FEATURE_LEVEL, false),
        (Role::Gateway, FEATURE_LEVEL + 1, false),
        (Role::StorageNode, older, false),
    ] {
        let cluster = Cluster::new(1);
        let strict = Arc::new(Strict::default());
        let handler = MetadataHandler::new(Arc::new(Replica), GROUP).judging(strict.clone());
        let dispatcher = heartbeats().with(FrameType::Metadata, Arc::new(handler));
        let identity = cluster.identity(SERVER, &Role::ALL);
        let (server, address) = serve(cluster.local(identity), dispatcher);
        let mut local = cluster.local(cluster.identity(CALLER, &[role]));
        local.versions.feature_level = level;
        let caller = call_as(local);
        let client = MetadataClient::new(caller.peer(SERVER, &[address]), GROUP, LONG);
        let ask = async |asked| client.query(Query { query: Some(asked) }).await;
        assert!(ask(Asked::GetMembers(GetMembers {})).await.is_ok());
        let cluster_row = ask(Asked::GetCluster(GetCluster {})).await;
        let noted = strict.0.lock().unwrap().clone();
        if is_refused {
            let why = format!("{older} is too low");
            assert_eq!(cluster_row, Err(MetadataError::Unavailable(why)));
            assert_eq!(noted, [(CALLER, older); 2]);
        } else {
            assert_eq!(cluster_row, Ok(Answer::default()), "{role:?} {level}");
            assert!(noted.is_empty(), "{noted:?}");
        }
        caller.close().await;
        server.close().await;
    }
}
