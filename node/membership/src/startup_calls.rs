//! Calls to the metadata while a process starts. They wait for a leader, and their errors end the process.

use std::sync::Arc;
use std::time::Duration;

use cairn_host::Fatal;
use cairn_keys::MasterKey;
use cairn_metadata::{Metadata, planner};
use cairn_rpc::{MetadataError, MetadataService};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    ClusterAnswer, EndSession, GetCluster, GetMasterKey, GetMembers, GetSessions, MembersAnswer,
    Query, Refusal, Reply,
};

/// Number of attempts while the metadata has no leader.
const ATTEMPTS: u32 = 100;
/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// Sends a query. Repeats it up to [`ATTEMPTS`] times while the metadata has no leader.
pub async fn ask(metadata: &dyn MetadataService, asked: Asked) -> Result<Kind, Fatal> {
    for attempt in 1.. {
        let query = Query {
            query: Some(asked.clone()),
        };
        match metadata.query(query).await {
            Ok(answer) => {
                return answer
                    .answer
                    .ok_or_else(|| Fatal::new("metadata", "an empty answer"));
            }
            Err(error) => wait(error, attempt).await?,
        }
    }
    Err(Fatal::new("metadata", "no answer"))
}

/// The properties of the cluster. The id is empty before the cluster is founded.
pub async fn cluster(metadata: &dyn MetadataService) -> Result<ClusterAnswer, Fatal> {
    match ask(metadata, Asked::GetCluster(GetCluster {})).await? {
        Kind::Cluster(cluster) => Ok(cluster),
        _ => Err(Fatal::new("metadata", "an unexpected response")),
    }
}

/// The nodes and the disks of the cluster. A server that is alone has no nodes.
pub async fn members(metadata: &dyn MetadataService) -> Result<MembersAnswer, Fatal> {
    match ask(metadata, Asked::GetMembers(GetMembers {})).await? {
        Kind::Members(members) => Ok(members),
        _ => Err(Fatal::new("metadata", "an unexpected response")),
    }
}

/// Sends a command. Repeats it up to [`ATTEMPTS`] times while the metadata has no leader. A refusal is an error.
pub async fn command(metadata: &dyn MetadataService, command: Command) -> Result<Reply, Fatal> {
    command_or(metadata, command, Refusal::None).await
}

/// Like [`command`], but the refusal `harmless` is no error.
pub async fn command_or(
    metadata: &dyn MetadataService,
    command: Command,
    harmless: Refusal,
) -> Result<Reply, Fatal> {
    for attempt in 1.. {
        match metadata.propose(0, 0, command.clone()).await {
            Ok(reply) if [Refusal::None, harmless].contains(&reply.refusal()) => return Ok(reply),
            Ok(reply) => {
                let why = format!("{} {}", reply.refusal().as_str_name(), reply.detail);
                return Err(Fatal::new("metadata refused", why));
            }
            Err(error) => wait(error, attempt).await?,
        }
    }
    Err(Fatal::new("metadata", "no answer"))
}

/// Raises the feature level of an older store, see [`planner::reach_floor`]. Repeats it like the other calls.
pub async fn reach_floor(metadata: &Metadata) -> Result<(), Fatal> {
    repeat(|| planner::reach_floor(metadata)).await
}

/// Prepares the cluster for encrypted secret keys, see [`planner::secure`]. Repeats it like the other calls.
pub async fn secure(metadata: &Arc<Metadata>) -> Result<(), Fatal> {
    repeat(|| planner::secure(metadata)).await
}

/// Ends the sessions of the last run of a server that was killed. Its gateway was in the same process, so they are
/// no longer used. Otherwise they would hold back jobs and the deletion of garbage until they expire.
pub async fn end_sessions(metadata: &dyn MetadataService) -> Result<(), Fatal> {
    let Kind::Sessions(sessions) = ask(metadata, Asked::GetSessions(GetSessions {})).await? else {
        return Err(Fatal::new("metadata", "an unexpected response"));
    };
    for target in sessions.open {
        let end = EndSession {
            target,
            expired: true,
        };
        command(metadata, Command::EndSession(end)).await?;
    }
    Ok(())
}

/// The master key of the cluster.
pub async fn master_key(metadata: &dyn MetadataService) -> Result<MasterKey, Fatal> {
    match ask(metadata, Asked::GetMasterKey(GetMasterKey::default())).await? {
        Kind::MasterKey(answer) => MasterKey::from_message(&answer.key, &answer.ring)
            .ok_or_else(|| Fatal::new("metadata", "a master key of a wrong length")),
        _ => Err(Fatal::new("metadata", "an unexpected response")),
    }
}

async fn repeat<F>(call: impl Fn() -> F) -> Result<(), Fatal>
where
    F: Future<Output = Result<(), MetadataError>>,
{
    let mut attempt = 1;
    while let Err(error) = call().await {
        wait(error, attempt).await?;
        attempt += 1;
    }
    Ok(())
}

async fn wait(error: MetadataError, attempt: u32) -> Result<(), Fatal> {
    match error {
        MetadataError::NotLeader { .. } | MetadataError::Unavailable(_) if attempt < ATTEMPTS => {
            tokio::time::sleep(PAUSE).await;
            Ok(())
        }
        error => Err(Fatal::new("metadata", error)),
    }
}
