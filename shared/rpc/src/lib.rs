//! The calls between Cairn's services: gateway, storage node and metadata.
//!
//! A gateway uses an `Arc<dyn ShardService>` for each storage node and an `Arc<dyn
//! MetadataService>` for each metadata replica. Within one process these are the services
//! themselves. Between processes they are the clients in [`quic`], which implement the same traits.
//! The documentation of the traits defines what each call means.

pub mod group;
pub mod health;
pub mod liveness;
pub mod metadata;
pub mod quic;
pub mod read_index;
pub mod release;
pub mod routes;
pub mod shards;
pub mod sites;
pub mod sockets;
pub mod trace;

pub use group::{MetadataGroup, Replica, Replicas};
pub use liveness::OwnPort;
pub use metadata::{MetadataError, MetadataService};
pub use release::{DiskSlots, ReleasedShard, ShardRelease, StrayPage};
pub use routes::{DiskRoute, Distance, ShardRoutes};
pub use shards::{
    ChunkInspection, ReadHint, Rebuild, Rebuilt, ShardCells, ShardDelete, ShardError, ShardFound,
    ShardHeader, ShardInventory, ShardRead, ShardRebuild, ShardReceipt, ShardService, ShardTrailer,
    ShardUpload, StoredForm, WholeShard,
};
