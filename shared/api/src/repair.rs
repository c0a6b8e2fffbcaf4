//! The redundancy of the data, its repair, and the objects that are lost.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::states::{RebuildState, RepairCause};

/// The redundancy of the data, and the work that is left.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Repair {
    /// Whether the chunks are not counted yet. Then `protection` is empty, and the bytes to go are null.
    pub counting: bool,
    /// The data by its redundancy, the least protected first.
    pub protection: Vec<Protection>,
    /// The least `spare` of the degraded data.
    pub least_spare: Option<i32>,
    /// The chunks that lack shards.
    pub degraded_chunks: Option<u64>,
    /// The data that waiting cannot bring back.
    pub lost_bytes: Option<u64>,
    /// The missing shards that are being rebuilt.
    pub repair_bytes: Option<u64>,
    /// The shards that wait for an offline disk, and are not being rebuilt.
    pub waiting_bytes: Option<u64>,
    /// The shards that move between working disks.
    pub balance_bytes: Option<u64>,
    /// The shards that re-encoding has yet to write.
    pub recoding_bytes: Option<u64>,
    /// Whether re-encoding is unfinished, including the search for data that needs it.
    #[serde(default)]
    pub recoding: bool,
    /// The data that still has an old erasure-coding scheme.
    #[serde(default)]
    pub old_codings: Vec<OldCoding>,
    /// The recent rate of repair and rebalancing.
    pub bytes_per_second: u64,
    /// The bytes per second that the rate or the deadline allows now.
    pub limit: Option<u64>,
    /// The expected time for the repair. Null without such work or without a rate.
    pub repair_seconds_left: Option<u64>,
    /// The same for repair and rebalancing together.
    pub seconds_left: Option<u64>,
    /// Whether the deadline cannot be met.
    pub misses_deadline: bool,
    /// Whether the job `data-movement` is paused.
    pub paused: bool,
    /// The slots that move to another disk.
    pub moving_slots: u32,
    /// The moves that have not begun.
    pub planned_slots: u32,
    /// The moved slots whose old disks still have their shards.
    pub releasing_slots: u32,
    /// The disks that are lost, have failed or are unresponsive.
    pub away: Vec<OfflineDisk>,
    /// The nodes in maintenance mode.
    pub maintenance: Vec<Maintenance>,
    /// What an operator has chosen.
    pub settings: RepairSettings,
    /// The bytes to go, the rate and the end in words. Null without work.
    pub progress: Option<String>,
    /// Unreadable data, a deadline that cannot be met, and what holds the work up.
    pub warnings: Vec<String>,
    /// The same warnings with their causes.
    #[serde(default)]
    pub warning_details: Vec<RepairWarning>,
}

/// A warning about the repair.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RepairWarning {
    /// Such as `unreadable`, `metadata-full`, `no-placement` or `other`. Later releases may add causes.
    #[schema(value_type = String)]
    pub cause: RepairCause,
    /// The ID of the disk that the warning is about.
    pub disk: Option<String>,
    pub text: String,
}

/// The data with one level of redundancy.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct Protection {
    /// The failure domains that the data can still lose. Below 0 it cannot be read.
    pub spare: i32,
    /// What the data can lose while it is healthy.
    pub parity: u32,
    /// The disks that the data can still lose.
    #[serde(default)]
    pub spare_disks: i32,
    /// Whether the data is degraded.
    #[serde(default)]
    pub lacks_shards: bool,
    /// Whether the data cannot be read, and waiting cannot help.
    #[serde(default)]
    pub lost: bool,
    /// The number of chunks.
    pub chunks: u64,
    /// Their length.
    pub bytes: u64,
}

/// The data with an erasure-coding scheme that is being phased out.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct OldCoding {
    /// The scheme, such as `4+2`.
    pub coding: String,
    /// The number of chunks.
    pub chunks: u64,
    /// Their length.
    pub bytes: u64,
    /// The failure domains that the least protected chunk can still lose.
    pub spare: i32,
}

/// A disk that is lost, has failed or is unresponsive.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct OfflineDisk {
    /// The ID.
    pub disk: String,
    /// The ID of its node.
    pub node: Option<String>,
    /// Its directory and the address of its node, as far as they are known.
    pub place: Option<String>,
    /// Whether the disk was declared lost.
    pub lost: bool,
    /// For how long the disk has been offline.
    pub away_seconds: u64,
    /// `unknown`, `waiting`, `emptying`, `emptied`, `switched_off`, `maintenance`, `several_domains`, `too_few_domains`,
    /// `no_room`, `restore` or `old_level`.
    #[schema(value_type = String)]
    pub remedy: RebuildState,
    /// With the remedy `waiting`: when the rebuild begins.
    pub begins_in_seconds: Option<u64>,
    /// With the remedy `no_room`: the free space that the other disks lack.
    pub lacking_bytes: Option<u64>,
    /// What happens to the data of the disk, or why nothing does.
    pub explanation: String,
}

/// A node in maintenance mode.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Maintenance {
    /// The ID.
    pub node: String,
    /// The address. A single server has none.
    pub address: Option<String>,
    /// The end of the maintenance.
    #[schema(format = DateTime)]
    pub until: String,
    /// The time until then.
    pub seconds_left: u64,
}

/// The settings of repair and rebalancing.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RepairSettings {
    /// The limit in bytes per second.
    pub rate: Option<u64>,
    /// When the work should end.
    #[schema(format = DateTime)]
    pub deadline: Option<String>,
    /// The time until then, or 0 once the deadline has passed.
    pub deadline_in_seconds: Option<u64>,
    /// How long a disk can be offline before it is rebuilt. Null stands for never.
    pub begin_after_seconds: Option<u64>,
}

/// Changes the settings that are present. An amount can also be a JSON number of bytes or seconds.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRepairSettings {
    /// Bytes per second, such as `200MB`, or `unlimited`. At least 100 kB. A rate replaces a deadline.
    #[serde(default, deserialize_with = "crate::typed::text")]
    pub rate: Option<String>,
    /// A duration from now, such as `12h`, or `none`. At most 366 days. A deadline replaces a rate.
    #[serde(default, deserialize_with = "crate::typed::text")]
    pub deadline: Option<String>,
    /// How long a disk can be offline before it is rebuilt: from `15s` to `366d`, `never` or `default`.
    #[serde(default, deserialize_with = "crate::typed::text")]
    pub begin_after: Option<String>,
}

/// Puts a node into maintenance mode.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewMaintenance {
    /// A duration from now, such as `4h`, or a JSON number of seconds. At most 366 days.
    #[serde(deserialize_with = "crate::typed::text")]
    #[schema(required)]
    pub duration: Option<String>,
}

/// A page of the objects whose data is lost. It can be empty although another page follows.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LostPage {
    /// The objects.
    pub objects: Vec<LostObject>,
    /// The versions and uploads that this page has looked at.
    pub checked: u64,
    /// Those that are damaged and cannot be read now, but whose shards may come back.
    pub unavailable: u64,
    /// The `after` of the next page, if there is one.
    pub next: Option<String>,
}

/// A version, an annotation or a multipart upload whose data is lost.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LostObject {
    /// The bucket.
    pub bucket: String,
    /// The key.
    pub key: String,
    /// `current`, `noncurrent`, `annotation` or `upload`.
    pub kind: String,
    /// The ID of the version or of the multipart upload.
    pub id: String,
    /// The name of the annotation, with that kind only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub annotation: Option<String>,
}
