//! The routes for nodes, disks and the clock.

use super::NEXT_PAGE;
use crate::route::{Lines, NoContent, Raw};
use crate::{backups, changes, cluster, codings, objects, repair, status, trace};

routes! {
    tag "cluster" as CLUSTER_ROUTES;

    /// Shows the disks that hold the shards of an object
    ///
    /// The caller must also be allowed to read the object.
    ObjectPlacement: Get "/v1/buckets/{bucket}/placement" -> 200 objects::ObjectPlacement;
        // `ReadCluster` would let the tokens of monitoring systems find out which keys exist.
        access Operator(ManageCluster);
        path bucket = "photos";
        query key: &str = "beach.jpg", required(), about("The key.");
        query version_id: &str, about("The version. Defaults to the current one.");

    /// Shows the nodes, the disks, the fault tolerance and the capacity
    Cluster: Get "/v1/cluster" -> 200 cluster::ClusterOverview;
        access Operator(ReadCluster);

    /// Lists the problems of the store, each with its remedy
    Status: Get "/v1/status" -> 200 status::StoreStatus;
        access Operator(ReadCluster);

    /// Shows the requests of the last hour to this gateway, and how long the repair will take
    Load: Get "/v1/load" -> 200 cluster::Load;
        access Operator(ReadCluster);

    /// Streams the requests to this gateway, with the causes of refusals
    ///
    /// Empty lines keep the connection open.
    Trace: Get "/v1/trace" -> 200 Lines<trace::TraceLine>;
        access Operator(TraceRequests), unread_body();
        query errors: bool, about("Only failed requests.");
        query bucket: &str = "photos", about("Only requests to this bucket.");

    /// Copies the metadata of the running cluster
    ///
    /// `cairn restore --backup` reads the result.
    Backup: Get "/v1/backup" -> 200 Raw, media_type("application/octet-stream");
        access Operator(ControlBackups);

    /// Reads a part of a checkpoint of the metadata: its manifest, and then its tables
    ///
    /// `cairn admin backup --incremental` reads the result.
    BackupCheckpoint: Get "/v1/backup/checkpoint" -> 200 Raw, media_type("application/octet-stream");
        access Operator(ControlBackups);
        query id: u64, about("A random number that names the checkpoint. A new number, or none, makes a new checkpoint.");
        query voter: u64, about("The voter that should respond if it can be reached.");
        query offset: u64, about("The first byte. A new checkpoint is read from 0 on.");
        query length: u64, about("The maximum number of bytes.");

    /// Lists the erasure-coding schemes of storage classes
    StorageClasses: Get "/v1/storage-classes" -> 200 codings::StorageClasses;
        access Operator(ReadCluster);

    /// Gives a storage class an erasure-coding scheme
    SetStorageClass: Put "/v1/storage-classes/{name}" -> 200 codings::StorageClass;
        access Operator(ManageCluster);
        path name = "GLACIER";
        request codings::StorageClassCoding = {"coding": "1+1"};

    /// Gives a storage class the scheme of STANDARD again
    ResetStorageClass: Delete "/v1/storage-classes/{name}" -> 200 codings::StorageClass;
        access Operator(ManageCluster);
        path name = "GLACIER";

    /// Lists the erasure-coding schemes, and those that are being phased out
    Codings: Get "/v1/codings" -> 200 codings::Codings;
        access Operator(ReadCluster);

    /// Changes the erasure-coding scheme of a storage class, and re-encodes its data
    SetCoding: Put "/v1/codings/{class}" -> 200 codings::CodingPlan;
        access Operator(ManageCluster);
        path class = "STANDARD";
        request codings::NewCoding = {"coding": "4+2", "dry_run": true};

    /// Sets the type of a disk
    SetDiskKind: Put "/v1/disks/{id}/kind" -> 200 cluster::Cluster;
        access Operator(ManageCluster);
        path id = "01010101010101010101010101010101";
        request cluster::DiskKindSetting = {"kind": "ssd"};

    /// Drains a disk, or declares it lost
    LeaveDisk: Post "/v1/disks/{id}/leave" -> 200 cluster::Cluster;
        access Operator(ManageCluster);
        path id = "01010101010101010101010101010101";
        request cluster::DiskDeparture = {"lost": false};

    /// Cancels the drain of a disk
    KeepDisk: Post "/v1/disks/{id}/stay" -> 200 cluster::Cluster;
        access Operator(ManageCluster);
        path id = "01010101010101010101010101010101";

    /// Removes a drained disk
    RemoveDisk: Delete "/v1/disks/{id}" -> 200 cluster::Cluster;
        access Operator(ManageCluster);
        path id = "01010101010101010101010101010101";

    /// Removes a node without disks
    RemoveNode: Delete "/v1/nodes/{id}" -> 200 cluster::Cluster;
        access Operator(ManageCluster);
        path id = "000000000000002a";

    /// Declares a stopped node and all its disks lost
    ///
    /// This cannot be undone. The node has no roles until it is removed with its last disk.
    LoseNode: Post "/v1/nodes/{id}/lost" -> 200 cluster::Cluster;
        access Operator(ManageCluster);
        path id = "000000000000002a";
        request cluster::NodeLoss = {"force": false};

    /// Says whether the quorum, writes and all readable data survive without a node
    ///
    /// The response takes a few seconds, because it waits for new reports of the nodes.
    CheckNodeStop: Get "/v1/nodes/{id}/ok-to-stop" -> 200 cluster::StopCheck;
        access Operator(ReadCluster);
        path id = "self", about("The ID of the node, or `self` for the server that responds.");

    /// Lets the disks of a node be offline without being rebuilt
    BeginMaintenance: Put "/v1/nodes/{id}/maintenance" -> 200 repair::Repair;
        access Operator(ManageCluster);
        path id = "0000000000000001";
        request repair::NewMaintenance = {"duration": "4h"};

    /// Ends the maintenance of a node
    EndMaintenance: Delete "/v1/nodes/{id}/maintenance" -> 200 repair::Repair;
        access Operator(ManageCluster);
        path id = "0000000000000001";

    /// Shows the redundancy of the data and the work that is left
    Repair: Get "/v1/repair" -> 200 repair::Repair;
        access Operator(ReadCluster);

    /// Changes the settings of repair and rebalancing
    ChangeRepair: Put "/v1/repair" -> 200 repair::Repair;
        access Operator(ManageCluster);
        request repair::NewRepairSettings = {"rate": "200MB"};

    /// Lists the objects whose data is lost
    LostObjects: Get "/v1/lost" -> 200 repair::LostPage;
        access Operator(ReadCluster);
        query after: &str, about(NEXT_PAGE);

    /// Shows how much the change log has and keeps
    ChangeLog: Get "/v1/change-log" -> 200 changes::ChangeLog;
        access Operator(ReadCluster);

    /// Chooses how much the change log keeps
    KeepChanges: Put "/v1/change-log" -> 200 changes::ChangeLog;
        access Operator(ManageCluster);
        request changes::ChangeRetention = {"keep_seconds": 1209600};

    /// Shows the CORS origins of buckets without rules
    DefaultCors: Get "/v1/cors" -> 200 cluster::DefaultCors;
        access Operator(ReadCluster);

    /// Replaces the CORS origins of buckets without rules
    SetDefaultCors: Put "/v1/cors" -> 200 cluster::DefaultCors;
        access Operator(ManageCluster);
        request cluster::DefaultCors = {"origins": ["https://app.example"]};

    /// Shows the store's time
    Clock: Get "/v1/clock" -> 200 cluster::Clock;
        access Operator(ReadCluster);

    /// Accepts the store's time after a jump
    AcceptClock: Post "/v1/clock/accept" -> 200 cluster::Clock;
        access Operator(ManageCluster);

    /// Shows what a restored store holds back until its release
    GetRestoreRelease: Get "/v1/restore/release" -> 200 backups::RestoreRelease;
        access Operator(ReadCluster);

    /// Releases a store that was restored from a complete backup
    ///
    /// The original store must be gone. Repeating the request changes nothing.
    ReleaseRestore: Post "/v1/restore/release" -> 200 backups::RestoreRelease;
        access Operator(ManageCluster);

    /// Deletes everything in the store of a development server
    ///
    /// The server closes all connections, and serves the next request as after its first start. Other servers refuse with 403.
    ResetDevelopmentStore: Post "/v1/dev/reset" -> 204 NoContent, about("The store is reset.");
        access Operator(ManageCluster);
}
