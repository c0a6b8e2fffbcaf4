//! Changes the pace of the repair, when it begins, and which nodes are in maintenance.

use cairn_api::repair::Repair;
use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_objects::{Code, S3Error};
use cairn_placement::amounts;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use super::{ClusterError, Obstacle};
use crate::ClusterControl;

/// The shortest deadline and the shortest maintenance, in milliseconds.
const DURATION_MS_MIN: u64 = 1_000;

/// The limit of repair and balancing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairRate {
    /// There is none.
    Unlimited,
    /// The most bytes of shards that are written in a second.
    BytesPerSecond(u64),
}

/// When repair and balancing should end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairDeadline {
    /// As early as they can.
    None,
    /// After this many seconds from now.
    InSeconds(u64),
}

/// How long a disk may be silent before it is emptied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BeginAfter {
    /// `limits::REPAIR_BEGIN_AFTER_MS_DEFAULT`.
    Default,
    /// For ever.
    Never,
    /// This many seconds.
    Seconds(u64),
}

/// New settings of the repair. `None` leaves a setting as it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RepairChange {
    /// The limit. One that is not `Unlimited` replaces the deadline.
    pub rate: Option<RepairRate>,
    /// The deadline. One that is not `None` replaces the limit.
    pub deadline: Option<RepairDeadline>,
    /// The wait for a silent disk.
    pub begin_after: Option<BeginAfter>,
}

impl ClusterControl<'_> {
    /// Changes the settings of the repair.
    ///
    /// # Errors
    /// `InvalidArgument`, and `ServiceUnavailable`.
    #[boxed]
    pub async fn change_repair(&self, change: RepairChange) -> Result<Repair, S3Error> {
        let command = Command::PutRepairSettings(change.command()?);
        let session = self.enter().await?;
        session.propose(command).await?;
        self.repair_info().await
    }

    /// Announces that the disks of a node may be silent for `seconds` from now. `None` ends the maintenance.
    ///
    /// # Errors
    /// An [`Obstacle`], `InvalidArgument`, and `ServiceUnavailable`.
    #[boxed]
    pub async fn announce_maintenance(
        &self,
        node: u64,
        seconds: Option<u64>,
    ) -> Result<Repair, ClusterError> {
        let duration_ms = match seconds {
            Some(seconds) => millis("A maintenance window", seconds, DURATION_MS_MIN)?,
            None => 0,
        };
        let cluster = self.read_cluster().await?;
        let is_member = cluster.nodes.iter().any(|row| row.node == node);
        if is_member && cluster.disks.iter().all(|disk| disk.node != node) {
            return Err(Obstacle::NodeHasNoDisks.into());
        }
        let command = Command::AnnounceMaintenance(wire::AnnounceMaintenance {
            node,
            duration_ms,
            origin: None,
        });
        self.enter().await?.propose(command).await?;
        Ok(self.repair_info().await?)
    }
}

impl RepairChange {
    /// Checks the limits here, because the state machine does not tell them when it refuses a command.
    fn command(self) -> Result<wire::PutRepairSettings, S3Error> {
        if self == Self::default() {
            let message = "Name at least one of rate, deadline and begin_after.";
            return Err(S3Error::because(Code::InvalidArgument, message));
        }
        let rate = self.rate.map(|rate| match rate {
            RepairRate::Unlimited => Ok(0),
            RepairRate::BytesPerSecond(rate @ limits::REPAIR_RATE_MIN..) => Ok(rate),
            RepairRate::BytesPerSecond(_) => {
                let least = amounts::rate(limits::REPAIR_RATE_MIN);
                let message = format!("The rate is at least {least}, or `unlimited`.");
                Err(S3Error::because(Code::InvalidArgument, message))
            }
        });
        let deadline = self.deadline.map(|deadline| match deadline {
            RepairDeadline::None => Ok(0),
            RepairDeadline::InSeconds(seconds) => millis("A deadline", seconds, DURATION_MS_MIN),
        });
        let begin_after = self.begin_after.map(|wait| match wait {
            BeginAfter::Default => Ok(0),
            BeginAfter::Never => Ok(u64::MAX),
            BeginAfter::Seconds(seconds) => {
                let least = limits::REPAIR_BEGIN_AFTER_MS_MIN;
                millis(
                    "The delay before an offline disk is rebuilt",
                    seconds,
                    least,
                )
            }
        });
        let command = wire::PutRepairSettings {
            rate: rate.transpose()?,
            deadline_in_ms: deadline.transpose()?,
            begin_after_ms: begin_after.transpose()?,
            origin: None,
        };
        if matches!(
            (command.rate, command.deadline_in_ms),
            (Some(1..), Some(1..))
        ) {
            let message = "A rate and a deadline replace each other. Choose one of them.";
            return Err(S3Error::because(Code::InvalidArgument, message));
        }
        Ok(command)
    }
}

/// Converts a duration to milliseconds, if it is within the limits.
fn millis(what: &str, seconds: u64, least_ms: u64) -> Result<u64, S3Error> {
    let millis = seconds.saturating_mul(1_000);
    if (least_ms..=limits::REPAIR_DURATION_MS_MAX).contains(&millis) {
        return Ok(millis);
    }
    let least = amounts::duration(least_ms / 1_000);
    let most = amounts::duration(limits::REPAIR_DURATION_MS_MAX / 1_000);
    let message = format!("{what} can range from {least} to {most}.");
    Err(S3Error::because(Code::InvalidArgument, message))
}
