//! Offers the operations of [`cairn_cluster`] as methods of the service, which is all that a protocol holds.

use cairn_cluster::{
    ChangeLogInfo, ClassCoding, ClockInfo, ClusterControl, ClusterError, ClusterInfo, CodingChange,
    KeepChanges, LeaveDisk, PlannedCoding, RepairChange, RepairInfo,
};
use cairn_model::{Coding, DiskId};
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;

use crate::Service;

macro_rules! forward {
    ($($name:ident($($argument:ident: $kind:ty),*) -> $returned:ty;)*) => {
        impl Service {
            $(#[doc = concat!("See [`ClusterControl::", stringify!($name), "`].")]
            pub async fn $name(&self, $($argument: $kind),*) -> $returned {
                let control = ClusterControl { path: &self.path, sessions: &self.sessions };
                control.$name($($argument),*).await
            })*
        }
    };
}

forward! {
    change_log() -> Result<ChangeLogInfo, S3Error>;
    keep_changes(keep: KeepChanges) -> Result<ChangeLogInfo, S3Error>;
    class_codings() -> Result<Vec<ClassCoding>, S3Error>;
    set_class_coding(name: &str, coding: Option<Coding>) -> Result<ClassCoding, S3Error>;
    cluster_clock() -> Result<ClockInfo, S3Error>;
    accept_clock() -> Result<ClockInfo, S3Error>;
    change_coding(change: &CodingChange) -> Result<PlannedCoding, S3Error>;
    set_disk_kind(disk: DiskId, kind: wire::DiskKind) -> Result<ClusterInfo, ClusterError>;
    cluster_info() -> Result<ClusterInfo, S3Error>;
    leave_disk(disk: DiskId, leave: LeaveDisk) -> Result<ClusterInfo, ClusterError>;
    keep_disk(disk: DiskId) -> Result<ClusterInfo, ClusterError>;
    remove_disk(disk: DiskId) -> Result<ClusterInfo, ClusterError>;
    remove_node(node: u64) -> Result<ClusterInfo, ClusterError>;
    read_cluster() -> Result<wire::ClusterAnswer, S3Error>;
    read_status() -> Result<wire::StatusAnswer, S3Error>;
    read_repair() -> Result<Option<wire::RepairAnswer>, S3Error>;
    repair_info() -> Result<RepairInfo, S3Error>;
    change_repair(change: RepairChange) -> Result<RepairInfo, S3Error>;
    announce_maintenance(node: u64, seconds: Option<u64>) -> Result<RepairInfo, ClusterError>;
    check_class(name: &str) -> Result<(), S3Error>;
}
