//! Holds back the calls of a member until its cluster has reached [`LEVEL_FLOOR`].
//!
//! Below that level, commands lack effects that their senders rely on. The leader raises the level as soon as it is elected.

use std::sync::atomic::{AtomicBool, Ordering};

use cairn_boxed::boxed;
use cairn_model::format_version::LEVEL_FLOOR;
use cairn_rpc::{MetadataError, MetadataService};
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{Answer, GetCluster, Query, Reply};

/// The metadata of a cluster, which is unavailable below the floor.
#[derive(Debug)]
pub struct FloorGate<S> {
    metadata: S,
    /// The level never falls, so the gate opens once.
    is_open: AtomicBool,
}

impl<S: MetadataService> FloorGate<S> {
    /// Wraps the metadata of a cluster whose level is not known yet.
    pub fn new(metadata: S) -> Self {
        Self {
            metadata,
            is_open: AtomicBool::new(false),
        }
    }

    async fn pass(&self) -> Result<(), MetadataError> {
        if self.is_open.load(Ordering::Relaxed) {
            return Ok(());
        }
        let query = Some(Asked::GetCluster(GetCluster {}));
        let Some(Kind::Cluster(cluster)) = self.metadata.query(Query { query }).await?.answer
        else {
            return Err(MetadataError::Refused("an unexpected response"));
        };
        if cluster.feature_level < LEVEL_FLOOR {
            return Err(MetadataError::Unavailable(format!(
                "the cluster is at feature level {}, and serves once a leader with this release has raised the level to {LEVEL_FLOOR}",
                cluster.feature_level
            )));
        }
        self.is_open.store(true, Ordering::Relaxed);
        Ok(())
    }
}

#[boxed]
impl<S: MetadataService> MetadataService for FloorGate<S> {
    async fn propose(
        &self,
        session: u64,
        operation: u64,
        command: Command,
    ) -> Result<Reply, MetadataError> {
        self.pass().await?;
        self.metadata.propose(session, operation, command).await
    }

    async fn query(&self, query: Query) -> Result<Answer, MetadataError> {
        // The members must find each other to elect a leader, and the status needs no quorum.
        if !matches!(
            query.query,
            Some(Asked::GetMembers(_) | Asked::GetStatus(_))
        ) {
            self.pass().await?;
        }
        self.metadata.query(query).await
    }

    async fn keep_alive(&self, sessions: &[u64], level: u32) -> Result<(), MetadataError> {
        self.metadata.keep_alive(sessions, level).await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU32;

    use cairn_wire::metadata::{ClusterAnswer, EndSession, GetMembers, GetSessions};

    use super::*;

    /// Answers every query with the level, and counts the calls.
    #[derive(Debug, Default)]
    struct LevelOnly {
        level: AtomicU32,
        calls: AtomicU32,
    }

    #[boxed]
    impl MetadataService for LevelOnly {
        async fn propose(&self, _: u64, _: u64, _: Command) -> Result<Reply, MetadataError> {
            assert!(self.level.load(Ordering::Relaxed) >= LEVEL_FLOOR);
            Ok(Reply::default())
        }

        async fn query(&self, _: Query) -> Result<Answer, MetadataError> {
            self.calls.fetch_add(1, Ordering::Relaxed);
            let answer = Some(Kind::Cluster(ClusterAnswer {
                feature_level: self.level.load(Ordering::Relaxed),
                ..ClusterAnswer::default()
            }));
            Ok(Answer { answer })
        }

        async fn keep_alive(&self, _: &[u64], _: u32) -> Result<(), MetadataError> {
            Ok(())
        }
    }

    #[tokio::test]
    async fn below_the_floor_only_the_members_are_read() {
        let gate = FloorGate::new(LevelOnly::default());
        let ask = async |asked| gate.query(Query { query: Some(asked) }).await;
        let end = async || {
            let command = Command::EndSession(EndSession::default());
            gate.propose(0, 0, command).await
        };
        gate.metadata
            .level
            .store(LEVEL_FLOOR - 1, Ordering::Relaxed);
        assert!(ask(Asked::GetMembers(GetMembers {})).await.is_ok());
        assert!(ask(Asked::GetSessions(GetSessions {})).await.is_err());
        assert!(matches!(end().await, Err(MetadataError::Unavailable(_))));

        gate.metadata.level.store(LEVEL_FLOOR, Ordering::Relaxed);
        assert!(end().await.is_ok());
        let before = gate.metadata.calls.load(Ordering::Relaxed);
        assert!(ask(Asked::GetSessions(GetSessions {})).await.is_ok());
        assert_eq!(gate.metadata.calls.load(Ordering::Relaxed), before + 1);
    }
}
