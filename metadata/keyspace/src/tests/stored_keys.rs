//! Pins the stored bytes of every kind of key. A line of `stored_keys.tsv` never changes, because
//! existing clusters have such keys. A new kind adds an example here and a line there.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use cairn_model::{ChunkId, DiskId, Incarnation, RowVersion};
use cairn_wire::metadata::{CheckKind, OwedKind};

use crate::KeyKind;
use crate::annotation::*;
use crate::bucket::*;
use crate::bucket_snapshot::*;
use crate::change::*;
use crate::check::*;
use crate::chunk::*;
use crate::chunk_index::*;
use crate::cluster::*;
use crate::commit_token::*;
use crate::condemned::*;
use crate::deletion::*;
use crate::disk_counter::*;
use crate::due_chunk::*;
use crate::encryption_key::*;
use crate::history_gap::*;
use crate::job::*;
use crate::lease::*;
use crate::manifest::*;
use crate::master_key::*;
use crate::missing::*;
use crate::node::*;
use crate::object::*;
use crate::partition::*;
use crate::pin::*;
use crate::recoding::*;
use crate::replication::*;
use crate::round::*;
use crate::session::*;
use crate::site::*;
use crate::upload::*;
use crate::usage::*;
use crate::user::*;
use crate::version::*;

/// The name of a kind and an encoded example on each line.
const STORED: &str = include_str!("stored_keys.tsv");

fn stored() -> impl Iterator<Item = (&'static str, &'static str)> {
    STORED.lines().map(|line| line.split_once('\t').unwrap())
}

/// Checks that the key can be decoded again, and returns its line.
fn line<K: KeyKind + PartialEq + Debug>(key: &K) -> String {
    let bytes = key.encode();
    assert_eq!(K::decode(&bytes).as_ref(), Ok(key));
    let name = std::any::type_name::<K>().rsplit("::").next().unwrap();
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{name}\t{hex}")
}

fn counting<const N: usize>(first: u8) -> [u8; N] {
    std::array::from_fn(|index| first + u8::try_from(index).unwrap())
}

/// The zero byte shows whether the field is escaped.
fn text(start: &str) -> String {
    format!("{start}\0é")
}

fn key() -> Vec<u8> {
    b"a\0\x01\xff".to_vec()
}

fn version(first: u8) -> RowVersion {
    RowVersion::from_bytes(&counting::<12>(first)).unwrap()
}

fn chunk() -> ChunkId {
    ChunkId::from_bytes(&counting::<40>(0xc0)).unwrap()
}

fn incarnation() -> Incarnation {
    Incarnation::from_bytes(&counting::<16>(0xb0)).unwrap()
}

fn cluster_and_accounts() -> Vec<String> {
    vec![
        line(&ClusterKey),
        line(&CountersKey),
        line(&SettingsKey),
        line(&PartitionKey(0x0102_0304)),
        line(&UserKey(text("name"))),
        line(&AccountKey(text("name"))),
        line(&NodeKey(0x0102_0304_0506_0708)),
        line(&JoinTokenKey(counting(0x10))),
        line(&MasterKeyKey),
        line(&RecordKey {
            account: text("account"),
            kind: 162,
            name: text("name"),
        }),
        line(&EncryptionKeyKey(text("name"))),
        line(&AccountNumberKey(0x0102_0304_0506_0708)),
        line(&DeletionKey {
            account: text("account"),
            stamp: version(0x30),
        }),
        line(&SessionKey(0x0102_0304_0506_0708)),
        line(&OutcomeKey {
            session: 0x0102_0304_0506_0708,
            operation: 0x0202_0304_0506_0708,
        }),
        line(&StagedKey {
            session: 0x0102_0304_0506_0708,
            manifest: counting(0x10),
        }),
        line(&SessionPinKey {
            session: 0x0102_0304_0506_0708,
            target: PinTarget::Chunk(chunk()),
        }),
        line(&SessionPinKey {
            session: 0x0102_0304_0506_0708,
            target: PinTarget::Manifest(counting(0x10)),
        }),
    ]
}

fn buckets() -> Vec<String> {
    vec![
        line(&BucketNameKey(text("name"))),
        line(&BucketKey(0x0102_0304_0506_0708)),
        line(&DeadBucketKey(0x0102_0304_0506_0708)),
        line(&BucketSettingKey {
            bucket: 0x0102_0304_0506_0708,
            kind: 162,
        }),
        line(&BucketUsageKey(0x0102_0304_0506_0708)),
        line(&AccountUsageKey(0x0102_0304_0506_0708)),
        line(&BucketSnapshotKey {
            bucket: 0x0102_0304_0506_0708,
            name: text("name"),
            stamp: key().into(),
        }),
        line(&BucketSnapshotTombstoneKey(key().into())),
    ]
}

fn objects() -> Vec<String> {
    vec![
        line(&ObjectKey {
            bucket: 0x0102_0304_0506_0708,
            key: key(),
        }),
        line(&UploadKey {
            bucket: 0x0102_0304_0506_0708,
            key: key(),
            upload: counting(0x10),
        }),
        line(&PartKey {
            upload: counting(0x10),
            number: 0x0202_0304,
        }),
        line(&DeadUploadKey(counting(0x10))),
        line(&InlineKey(version(0x20))),
        line(&VersionKey {
            bucket: 0x0102_0304_0506_0708,
            key: key(),
            version: version(0x40),
        }),
        line(&NullVersionKey {
            bucket: 0x0102_0304_0506_0708,
            key: key(),
        }),
        line(&AnnotationKey {
            manifest: counting(0x10),
            name: text("name"),
        }),
        line(&CommitTokenKey {
            hour: 0x0102_0304_0506_0708,
            token: counting(0x10),
        }),
        line(&HistoryGapsKey {
            bucket: 0x0102_0304_0506_0708,
            slot: 0x0202_0304,
        }),
        line(&HistorySeedKey),
        line(&ManifestKey(counting(0x10))),
        line(&PageKey {
            manifest: counting(0x10),
            page: 0x0202_0304,
        }),
        line(&ReleaseKey {
            epoch: 0x0102_0304_0506_0708,
            manifest: counting(0x10),
        }),
    ]
}

fn chunks() -> Vec<String> {
    vec![
        line(&ChunkKey(chunk())),
        line(&CondemnedKey {
            epoch: 0x0102_0304_0506_0708,
            chunk: chunk(),
            incarnation: incarnation(),
        }),
        line(&LeaseKey(chunk())),
        line(&LeaseEndKey {
            end_ms: 0x0102_0304_0506_0708,
            chunk: chunk(),
        }),
        line(&PinKey {
            target: PinTarget::Chunk(chunk()),
            session: 0x0202_0304_0506_0708,
        }),
        line(&PinKey {
            target: PinTarget::Manifest(counting(0x10)),
            session: 0x0202_0304_0506_0708,
        }),
        line(&RepairKey {
            spare: 161,
            chunk: chunk(),
        }),
        line(&MissingSlotKey {
            shard: 161,
            place: 0x0202_0304,
            chunk: chunk(),
        }),
        line(&MissingDiskKey {
            disk: counting(0x10),
            chunk: chunk(),
        }),
        line(&IncarnationKey {
            incarnation: incarnation(),
            chunk: chunk(),
        }),
    ]
}

fn upkeep() -> Vec<String> {
    vec![
        line(&TotalKey {
            pool: 161,
            partition: 0x0202_0304,
            data: 163,
            parity: 164,
            missing: 0x0502_0304,
            elsewhere: 166,
            suspect: true,
        }),
        line(&IndexingKey),
        line(&TargetLeaseKey {
            holder: counting(0x10),
            chunk: chunk(),
        }),
        line(&TargetLeaseEndKey {
            end_ms: 0x0102_0304_0506_0708,
            lease: TargetLeaseKey {
                holder: counting(0x10),
                chunk: chunk(),
            },
        }),
        line(&CheckKey {
            kind: CheckKind::Disk,
            disk: Some(DiskId(counting(0x10))),
        }),
        line(&CheckKey {
            kind: CheckKind::Orphans,
            disk: None,
        }),
        line(&DiskCounterKey(DiskId(counting(0x10)))),
        line(&DueChunkKey(IncarnationKey {
            incarnation: incarnation(),
            chunk: chunk(),
        })),
    ]
}

fn changes_and_jobs() -> Vec<String> {
    vec![
        line(&ChangeKey(version(0x20))),
        line(&TrimmedKey),
        line(&ReaderKey(text("name"))),
        line(&DueTotalKey {
            class: text("class"),
            total: TotalKey {
                pool: 165,
                partition: 0x0602_0304,
                data: 167,
                parity: 168,
                missing: 0x0902_0304,
                elsewhere: 170,
                suspect: true,
            },
        }),
        line(&JobKey(text("name"))),
        line(&JobPageKey {
            job: text("job"),
            series: 162,
            number: 0x0302_0304,
        }),
        line(&RecodingKey {
            bucket: 0x0102_0304_0506_0708,
            key: key(),
            version: version(0x40),
        }),
        line(&DestinationKey {
            bucket: 0x0102_0304_0506_0708,
            id: version(0x30),
        }),
        line(&ReplicaKey {
            destination: version(0x20),
            key: key(),
            version: version(0x40),
        }),
        line(&FailedKey(ReplicaKey {
            destination: version(0x40),
            key: key(),
            version: version(0x60),
        })),
        line(&TargetKey(text("name"))),
    ]
}

fn sites() -> Vec<String> {
    vec![
        line(&ProgressKey),
        line(&MemberKey(0x0102_0304)),
        line(&SharedBucketKey {
            name: text("name"),
            owner: text("owner"),
        }),
        line(&TombstoneKey {
            bucket: SharedBucketKey {
                name: text("name"),
                owner: text("owner"),
            },
            key: key(),
            version: version(0x40),
        }),
        line(&PurgeKey(version(0x20))),
        line(&RegisterKey::AccessKey(text("key"))),
        line(&RegisterKey::Record(RecordKey {
            account: text("account"),
            kind: 162,
            name: text("name"),
        })),
        line(&RegisterKey::Annotation(
            TombstoneKey {
                bucket: SharedBucketKey {
                    name: text("name"),
                    owner: text("owner"),
                },
                key: key(),
                version: version(0x40),
            },
            text("note"),
        )),
        line(&RegisterKey::LocalBucket {
            name: text("name"),
            member: 0x0102_0304,
        }),
        line(&ConflictKey(VersionKey {
            bucket: 0x0302_0304_0506_0708,
            key: key(),
            version: version(0x60),
        })),
        line(&ShadowedKey(SharedBucketKey {
            name: text("name"),
            owner: text("owner"),
        })),
        line(&HistoryKey::AccessKey(text("key"))),
        line(&HistoryKey::Record(RecordKey {
            account: text("account"),
            kind: 162,
            name: text("name"),
        })),
        line(&HistoryKey::Account(text("account"))),
        line(&RestrictionsKey),
        line(&FormerBucketKey(SharedBucketKey {
            name: text("name"),
            owner: text("owner"),
        })),
    ]
}

fn rounds() -> Vec<String> {
    vec![
        line(&InboxKey(0x0102_0304)),
        line(&QueueKey {
            inbox: version(0x20),
            bucket: SharedBucketKey {
                name: text("name"),
                owner: text("owner"),
            },
        }),
        line(&QueuedKey {
            queue: version(0x20),
            position: version(0x30),
        }),
        line(&QueuedNameKey {
            row: QueuedKey {
                queue: version(0x40),
                position: version(0x50),
            },
            key: key(),
            version: version(0x40),
            annotation: text("annotation"),
        }),
        line(&OwedKey {
            kind: OwedKind::Deletion,
            name: TombstoneKey {
                bucket: SharedBucketKey {
                    name: text("name"),
                    owner: text("owner"),
                },
                key: key(),
                version: version(0x80),
            },
        }),
        line(&HoldsKey(0x0102_0304_0506_0708)),
        line(&KeptKey {
            hold: version(0x20),
            number: 0x0202_0304_0506_0708,
        }),
        line(&WithheldKey {
            bucket: SharedBucketKey {
                name: text("name"),
                owner: text("owner"),
            },
            member: 0x0202_0304,
        }),
    ]
}

#[test]
fn keys_have_their_stored_bytes() {
    let examples = [
        cluster_and_accounts(),
        buckets(),
        objects(),
        chunks(),
        upkeep(),
        changes_and_jobs(),
        sites(),
        rounds(),
    ]
    .concat();
    let mut stored = STORED.lines();
    for example in &examples {
        assert_eq!(Some(example.as_str()), stored.next());
    }
    assert_eq!(stored.next(), None);
}

/// The kind that a line of source code declares.
fn declared_kind(line: &str) -> Option<&str> {
    let rest = match line.strip_prefix("key_kind!(") {
        Some(arguments) => arguments.split_once(": ")?.1,
        None => line.strip_prefix("impl KeyKind for ")?,
    };
    rest.split(|c: char| !c.is_alphanumeric()).next()
}

#[test]
fn every_kind_has_an_example() {
    let mut declared = BTreeSet::new();
    for entry in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src")).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "rs") {
            let source = std::fs::read_to_string(path).unwrap();
            declared.extend(source.lines().filter_map(declared_kind).map(str::to_owned));
        }
    }
    let pinned: BTreeSet<_> = stored().map(|(name, _)| name.to_owned()).collect();
    let differing: Vec<_> = declared.symmetric_difference(&pinned).collect();
    assert!(differing.is_empty(), "{differing:?}");
}

#[test]
fn no_two_kinds_share_a_prefix() {
    let mut owners = BTreeMap::from([("00", "the Raft host"), ("42", "a retired kind")]);
    for (name, hex) in stored() {
        assert_eq!(*owners.entry(&hex[..2]).or_insert(name), name);
    }
}
