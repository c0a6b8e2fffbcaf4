//! Raises the feature level of the cluster once the builds of all members and gateways know a higher one.

use std::time::Duration;

use cairn_model::TimedVersion;
use cairn_model::format_version::LEVEL_FLOOR;
use cairn_rpc::MetadataError;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{RaiseLevel, Refusal};
use cairn_world::Entropy;

use crate::replica::Replica;

/// How often the log names the process that holds the level back.
const LOGGED_EVERY: Duration = Duration::from_secs(3_600);
/// How long a process may take to restart, or to answer for the first time, before the log names it.
const GRACE: Duration = Duration::from_secs(600);

/// Draws the number of a site, which makes its row versions unique.
pub fn draw_site(entropy: &dyn Entropy) -> u32 {
    let sites = u64::from(TimedVersion::SITE_MAX);
    // The remainder is below `sites`.
    u32::try_from(entropy.next_u64() % sites).map_or(1, |site| site + 1)
}

/// What the leader knows of the cluster's feature level.
#[derive(Debug)]
pub struct Level {
    /// The cluster has at least this level.
    reached: u32,
    /// When the log may name the process that holds the level back.
    log_due: Duration,
}

impl Level {
    /// Begins with an unknown level at `now`.
    pub fn new(now: Duration) -> Self {
        Self {
            reached: 0,
            log_due: now + GRACE,
        }
    }

    /// Proposes the highest level that all members and the gateways of all open sessions know, if it is above the
    /// cluster's.
    ///
    /// # Errors
    /// The metadata service failed.
    pub async fn raise(&mut self, metadata: &dyn Replica) -> Result<(), MetadataError> {
        let own = metadata.own_level();
        if self.reached >= own {
            return Ok(());
        }
        let Some(cluster) = metadata.cluster_applied()? else {
            return Ok(());
        };
        self.reached = cluster.level;
        // What members and gateways know changes without an entry.
        metadata.clock().note_activity();
        let (members, member) = metadata.common_level();
        let sessions = metadata.sessions().await?;
        let oldest = metadata.oldest_gateway(&sessions.open);
        let older = oldest.filter(|(level, _)| *level < members);
        // Releases below the floor are refused, so a silent member or gateway can only come back with a later release.
        let level = older.map_or(members, |(level, _)| level).max(LEVEL_FLOOR);
        if level > self.reached {
            let command = Command::RaiseLevel(RaiseLevel {
                level,
                last_session: sessions.last,
                site: draw_site(metadata.entropy()),
            });
            let reply = metadata.propose(0, 0, command).await?;
            match reply.refusal() {
                Refusal::None if (1..LEVEL_FLOOR).contains(&self.reached) => tracing::info!(
                    "the store is upgraded from feature level {} to {level}, so the old release cannot open it any more",
                    self.reached
                ),
                Refusal::None => {
                    tracing::debug!(level, "the feature level has risen")
                }
                // The next round checks the new session too.
                refusal => {
                    tracing::debug!(level, ?refusal, "the feature level cannot rise yet")
                }
            }
        }
        let now = metadata.clock().monotonic();
        if level < own && now >= self.log_due {
            self.log_due = now + LOGGED_EVERY;
            let process = match older {
                Some((_, session)) => metadata.gateway_of(session),
                None => format!("{member:016x}"),
            };
            tracing::warn!(
                level = self.reached,
                own,
                process,
                "the feature level waits for this process: its build is older, it is offline, or an older gateway calls it"
            );
        }
        Ok(())
    }
}
