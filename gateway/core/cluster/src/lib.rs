//! The members of the cluster, for its operator.
//!
//! ```text
//!   info       nodes, disks and coding, with what the nodes reported last
//!   description  the same for the administration API
//!   build      which program a process runs
//!   faults     the faulty parts that the processes report
//!   member_watch  which members respond, as one process sees it
//!   leaving    removes disks and nodes, and declares them lost
//!   refusal    says why a disk or a node cannot be removed yet, and what to do
//!   stopping   asks whether a node may be stopped
//!   survival   what the cluster survives, and which parts are missing
//!   tolerance  the failures after which every object is still served, for the first lines of the status
//!   capacity   how much it can hold, and which room cannot be used
//!   repair     how much data has how much protection, and the work that is left
//!   repair_settings  the pace of that work, when it begins, and the maintenance of nodes
//!   classes    the codings of storage classes
//!   codings    changes of codings, and the kinds of disks
//!   followers  how much data a class without a coding has
//!   clock      the state-machine time, and its suspension after a jump
//!   change_log how much the change log keeps
//!   cors       the CORS origins of buckets without rules
//!   release    ends the wait of a store that was restored from a complete backup
//! ```

mod build;
mod capacity;
mod change_log;
mod classes;
mod clock;
mod codings;
mod cors;
mod description;
mod faults;
mod followers;
mod info;
mod key_copy;
mod leaving;
mod member_watch;
mod refusal;
mod release;
pub mod repair;
mod repair_settings;
mod space_watch;
mod stopping;
mod survival;
mod tolerance;

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_data::DataPath;
use cairn_data::session::{Entered, Sessions};
pub use cairn_data::view::CORS_ORIGINS;
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;

pub use codings::{CodingChange, awaited};
pub use info::{ClusterInfo, DiskInfo, is_ready};
pub use leaving::LoseNode;
pub use member_watch::{MemberState, MemberWatch};
pub use refusal::{ClusterError, Obstacle};
pub use repair_settings::{BeginAfter, RepairChange, RepairDeadline, RepairRate};
pub use space_watch::SpaceWatch;

/// Shows and changes a cluster through the connections of a gateway.
#[derive(Clone, Copy, Debug)]
pub struct ClusterControl<'a> {
    /// Queries the metadata.
    pub path: &'a DataPath,
    /// The sessions in which commands are sent.
    pub sessions: &'a Arc<Sessions>,
}

impl ClusterControl<'_> {
    async fn enter(&self) -> Result<Entered, S3Error> {
        Ok(self.sessions.enter().await?)
    }

    /// Reads the row of the cluster.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn read_cluster(&self) -> Result<wire::ClusterAnswer, S3Error> {
        Ok(self.path.metadata.cluster(wire::GetCluster {}).await?)
    }

    /// Reads the status of a metadata replica.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn read_status(&self) -> Result<wire::StatusAnswer, S3Error> {
        Ok(self.path.metadata.status(wire::GetStatus {}).await?)
    }
}
