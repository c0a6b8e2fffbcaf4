//! The versions of formats on disk and on the wire.

/// Segments and records of shards (`docs/internals/formats/segment.md`).
pub const SEGMENT: u16 = 1;
/// The files of complete backups (`docs/internals/formats/backup.md`).
pub const BACKUP: u16 = 1;
/// Frames between processes (`docs/internals/formats/wire.md`).
pub const WIRE: u8 = 2;
/// The version of the frames of HELLO and of joins, which are sent before a version is negotiated.
pub const WIRE_OLDEST: u8 = 1;
/// The highest feature level that this build supports. The level determines what log entries of the
/// metadata do. During a rolling upgrade, voters of different versions apply the same entries and
/// must reach the same state. So an entry uses new behaviour only once the cluster's level includes
/// it, and the old behaviour before that. `docs/internals/metadata.md` has the details.
///
/// Level 1: builds without feature levels. Level 2: feature levels. Level 3: shards on lost disks
/// count as lost, and an upload stamp cannot be used twice. Level 4: gateways take part, and
/// buckets have settings. Level 5: encrypted secret keys, access control. Level 6: versions, object
/// lock, tags, usage counters, quotas, the change log. Level 7: annotations of objects, the ETags of
/// parts in completed objects, encryption, lifecycle rules, storage classes with a coding,
/// jobs, access logs, times of imported versions. Level 8: row versions that no other cluster can assign, stamps of
/// changed attributes, complete change records, random account numbers. Level 9: replication of buckets. Level 10: sites.
/// Level 11: replies with the position of their change, and receipts. Level 12: the index of chunks by incarnation, the
/// totals of partitions, releases of moved slots, the sizes of disks, and repair without an operator. Level 13: sites
/// merge accounts part by part, and give united buckets the stricter settings; leases count towards quotas, and can have
/// a target. Level 14: pools, so that codings can change, and kinds of disks. Level 15: snapshots are checkpoints of the
/// store, checks store their positions, and there is a catalog. Level 16: renames, atomic changes, and snapshots of buckets.
/// Level 17: compressed chunks. Level 18: sites have local buckets and buckets without versioning, need one open port, and take
/// over from each other. Level 19: a store with data can join sites, and a site can leave and return. Level 20:
/// rollbacks are detected, and there are complete backups. Level 21: parts that half work are isolated. Level 22: sites
/// merge the changes of a bucket in rounds, and heal each other. Level 23: named administrators, access keys that expire, and
/// the users of identity providers and directories. Level 24: restores that copy before they delete, named snapshot schedules,
/// and renames that remember their source. Level 25: live imports undo no deletion, and hide their period from time travel.
/// Level 26: buckets are created with versioning and retention, moves are redirected, there are more checksums, copies can require
/// an unchanged source and writes a state of versioning, and backup targets have retention, damage records and takeovers.
/// Level 27: imported versions keep the time that their source reports, and no import writes over a client's version.
/// Level 28: the store remembers that it encrypts, which keys were revoked, and that its master key has a copy. Quotas limit
/// the parts of open uploads, and a backup schedule can turn its verification off. An upload without parts can be encrypted,
/// a write can require that it replaces no encrypted object, and a replica records its route.
///
/// `tests/released/releases.tsv` says which levels are released. Whatever changes the outcome of their entries needs a new
/// level.
pub const FEATURE_LEVEL: u32 = 28;
/// The level of the previous release. This build refuses processes and sites that know only a lower level, and it raises
/// the level of an older store to this level before it serves. So only code that reads stored data or replays a log has to
/// consider lower levels.
pub const LEVEL_FLOOR: u32 = 27;
/// The release that has [`LEVEL_FLOOR`].
pub const FLOOR_RELEASE: &str = "0.5.0";
/// What the refusal of a process below [`LEVEL_FLOOR`] says. It holds on both sides of the refusal.
pub const BELOW_FLOOR: &str = "releases before 0.5.0 cannot run beside 0.6.0. Stop all processes of the cluster, install 0.6.0 for each process, and start them again";
/// From this level on, every open session belongs to a gateway that knows the cluster's level.
pub const LEVEL_OF_GATEWAYS: u32 = 4;
/// From this level on, buckets have settings.
pub const LEVEL_OF_BUCKET_SETTINGS: u32 = 4;
/// From this level on, secret keys are stored encrypted, and accounts have rows of their own.
pub const LEVEL_OF_SEALED_SECRETS: u32 = 5;
/// From this level on, accounts have users with policies, and objects have owners and access control lists.
pub const LEVEL_OF_ACCESS_CONTROL: u32 = 5;
/// From this level on, buckets can keep versions, and the metadata counts usage and logs changes.
pub const LEVEL_OF_VERSIONS: u32 = 6;
/// From this level on, versions of objects can have annotations.
pub const LEVEL_OF_ANNOTATIONS: u32 = 7;
/// From this level on, objects keep the ETags of the parts that they were made from.
pub const LEVEL_OF_PART_ETAGS: u32 = 7;
/// From this level on, objects can be encrypted.
pub const LEVEL_OF_ENCRYPTION: u32 = 7;
/// From this level on, the metadata stores jobs.
pub const LEVEL_OF_JOBS: u32 = 7;
/// From this level on, imported versions keep the times of the store that they come from.
pub const LEVEL_OF_IMPORTS: u32 = 7;
/// From this level on, row versions are [timed](crate::TimedVersion), and everything that changes after its creation has the
/// stamp of its last change.
pub const LEVEL_OF_STAMPS: u32 = 8;
/// From this level on, buckets can be replicated, and versions can be replicas.
pub const LEVEL_OF_REPLICATION: u32 = 9;
/// From this level on, a cluster can be one of several sites.
pub const LEVEL_OF_SITES: u32 = 10;
/// From this level on, replies have the position of their change, and the rows of readers can be listed and deleted.
pub const LEVEL_OF_RECEIPTS: u32 = 11;
/// From this level on, chunks are indexed by incarnation and counted by partition, moved slots are released, disks have
/// sizes, and absent disks are emptied.
pub const LEVEL_OF_GROWTH: u32 = 12;
/// From this level on, no merge between sites grants access: accounts, their records and access keys have histories, and
/// conflicting settings of buckets are replaced by stricter ones.
pub const LEVEL_OF_SAFE_MERGES: u32 = 13;
/// From this level on, the digest of a content has its [kind](crate::digest_kind), and that of an encrypted one is salted.
pub const LEVEL_OF_DIGEST_KINDS: u32 = 13;
/// From this level on, chunks that only leases keep count towards the quota of their account, and a lease can belong to one
/// user and one object.
pub const LEVEL_OF_TARGET_LEASES: u32 = 13;
/// From this level on, a cluster can have several partition tables, and disks have kinds.
pub const LEVEL_OF_POOLS: u32 = 14;
/// From this level on, the checks of the leader store their positions.
pub const LEVEL_OF_CHECK_POSITIONS: u32 = 15;
/// From this level on, snapshots are checkpoints of the store.
pub const LEVEL_OF_CHECKPOINTS: u32 = 15;
/// From this level on, one entry can change several objects of a bucket, and objects can be renamed.
pub const LEVEL_OF_ATOMIC_CHANGES: u32 = 16;
/// From this level on, buckets can have snapshots.
pub const LEVEL_OF_BUCKET_SNAPSHOTS: u32 = 16;
/// From this level on, a site can have buckets without versioning, and buckets that it does not share.
pub const LEVEL_OF_BUCKET_SHARING: u32 = 18;
/// From this level on, a site can have no address, or addresses for HTTPS.
pub const LEVEL_OF_SITE_ROUTES: u32 = 18;
/// From this level on, sites accept each other's temporary credentials, and can share replication rules.
pub const LEVEL_OF_FAILOVER: u32 = 18;
/// From this level on, a store with data can join sites, a removed site can return, and a site can leave.
pub const LEVEL_OF_UNITED_STORES: u32 = 19;
/// From this level on, the metadata, the disks and the voters record counters about each other, which reveal rollbacks.
pub const LEVEL_OF_ROLLBACK_COUNTERS: u32 = 20;
/// From this level on, a backup can delay the deletion of chunks, and a restored store waits for its release.
pub const LEVEL_OF_COMPLETE_BACKUPS: u32 = 20;
/// From this level on, the cluster isolates parts that half work, and a machine can be declared lost.
pub const LEVEL_OF_ISOLATION: u32 = 21;
/// From this level on, sites merge the changes of a bucket in rounds, and heal each other.
pub const LEVEL_OF_ROUNDS: u32 = 22;
/// From this level on, policies can grant operator actions, access keys can expire, and the users of identity providers and
/// directories can sign in.
pub const LEVEL_OF_ORGANISATIONS: u32 = 23;
/// From this level on, restore jobs copy before they delete, snapshot schedules have names, and renames remember their
/// source and never backdate a version.
pub const LEVEL_OF_SAFE_RESTORES: u32 = 24;
/// From this level on, a write can require that no client has deleted its key since a given time, and a bucket remembers
/// the periods of its live imports.
pub const LEVEL_OF_SAFE_IMPORTS: u32 = 25;
/// From this level on, the command that creates a bucket can also set its versioning and its default retention.
pub const LEVEL_OF_DECLARED_BUCKETS: u32 = 26;
/// From this level on, a move between two absent disks can get another destination.
pub const LEVEL_OF_REDIRECTED_MOVES: u32 = 26;
/// From this level on, the copy of a version onto its own key can require that neither has changed.
pub const LEVEL_OF_GUARDED_COPIES: u32 = 26;
/// From this level on, a write can require that versioning is still enabled.
pub const LEVEL_OF_VERSIONING_CONDITIONS: u32 = 26;
/// From this level on, an imported version keeps the time that its source reports, and a write can require that the newest
/// version of its key is not a client's.
pub const LEVEL_OF_SOURCE_TIMES: u32 = 27;
/// From this level on, the store remembers that it encrypts, which keys were revoked, that its master key has a copy, which
/// periods of a bucket's past are incomplete, and which forks are unfinished. It also rotates its master key, and erases
/// deleted data.
pub const LEVEL_OF_SAFE_DEFAULTS: u32 = 28;

/// Returns why a gateway may not use a cluster of this feature level, or `None` if it may. An older
/// gateway could misread rows, or ignore rules that protect data.
#[must_use]
pub fn outdated_gateway(cluster: u32, reported: u32) -> Option<String> {
    // The first gateways reported no level.
    let known = reported.max(LEVEL_OF_GATEWAYS - 1);
    (cluster >= LEVEL_OF_GATEWAYS && known < cluster).then(|| {
        format!(
            "the cluster is at feature level {cluster} and this gateway knows {known}: run the build that the other nodes run"
        )
    })
}

/// The identity file of a data directory.
pub const DIRECTORY: u16 = 1;
