//! How much the change log keeps.

use cairn_api::changes::{ChangeLog, ChangeRetention};
use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_objects::{S3Error, Timestamp};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::ClusterControl;

impl ClusterControl<'_> {
    /// Returns the size of the change log and its limits.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn change_log(&self) -> Result<ChangeLog, S3Error> {
        let limits = self.read_cluster().await?.change_log.unwrap_or_default();
        let log = self.read_status().await?.change_log.unwrap_or_default();
        let or = |chosen: u64, default: u64| if chosen == 0 { default } else { chosen };
        Ok(ChangeLog {
            changes: log.changes,
            oldest: (log.oldest_ms != 0)
                .then(|| Timestamp::from_millis(log.oldest_ms).to_iso8601()),
            keep_changes: or(limits.changes, limits::CHANGES_KEPT_MAX),
            keep_seconds: or(limits.age_ms, limits::CHANGES_KEPT_MS) / 1_000,
        })
    }

    /// Changes the limits of the change log. `None` leaves a limit as it is, and 0 stands for the default.
    ///
    /// # Errors
    /// `InvalidArgument` for limits that are too high, and `ServiceUnavailable`.
    #[boxed]
    pub async fn keep_changes(&self, keep: ChangeRetention) -> Result<ChangeLog, S3Error> {
        let (changes, seconds) = (keep.keep_changes, keep.keep_seconds);
        let cluster = self.read_cluster().await?;
        check("changes", changes, limits::CHANGES_KEPT_HIGHEST)?;
        let longest = limits::CHANGES_KEPT_LONGEST_MS / 1_000;
        check("seconds", seconds, longest)?;
        let known = cluster.change_log.unwrap_or_default();
        let command = Command::PutSettings(wire::PutSettings {
            location_constraints: cluster.location_constraints,
            extra: cluster.extra,
            change_log: Some(wire::ChangeLogLimits {
                changes: changes.unwrap_or(known.changes),
                age_ms: seconds.map_or(known.age_ms, |seconds| seconds * 1_000),
            }),
            origin: None,
        });
        let session = self.enter().await?;
        session.propose(command).await?;
        self.change_log().await
    }
}

fn check(name: &str, chosen: Option<u64>, most: u64) -> Result<(), S3Error> {
    match chosen {
        Some(chosen) if chosen > most => {
            let message = format!("The change log can keep at most {most} {name}.");
            Err(S3Error::argument(name, chosen.to_string(), message))
        }
        _ => Ok(()),
    }
}
