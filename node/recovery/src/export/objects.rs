//! Reads objects with the code of the gateway, which decodes, verifies, decompresses and decrypts them.
//!
//! The gateway's calls go to the rows and the chunks of the export. They block the calling thread and are complete when
//! they are first polled, so no timeout of the gateway gives up on a slow disk.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::ReadError;
use cairn_data::archived::{ArchivedBody, ArchivedStore};
use cairn_data::hashing::Hashing;
use cairn_data::memory::RequestMemory;
use cairn_data::reader::Reader;
use cairn_host::Fatal;
use cairn_identity::{Origin, User};
use cairn_keys::{DataKey, MasterKey};
use cairn_model::kms_key::is_in_vault;
use cairn_model::{Coding, DiskId, DomainId, limits};
use cairn_objects::digest::EtagKind;
use cairn_objects::settings::ImportSource;
use cairn_objects::{BucketName, Code, ObjectKey, S3Error, Timestamp};
use cairn_rpc::{
    MetadataError, MetadataService, ShardCells, ShardDelete, ShardError, ShardHeader, ShardRead,
    ShardService, ShardUpload,
};
use cairn_service::access::{BucketRequest, Entry};
use cairn_service::listings::ListObjects;
use cairn_service::old_store::{Fetched, OldPage, OldStore};
use cairn_service::{Parts, Service};
use cairn_state::query;
use cairn_store::View;
use cairn_telemetry::Registry;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::EncryptionMode;
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query;
use cairn_world::real::{OsEntropy, RealClock};
use tokio::runtime::Handle;

use super::chunks::{ChunkSource, DiskChunks};
use super::folder::{Content, Failure, Sink};
use super::listing::Listed;
use super::report::Report;

const READ_ONLY: &str = "an export only reads";

/// The source, as the metadata service and the disks that the gateway calls.
struct StoppedStore {
    rows: Arc<dyn View>,
    chunks: ChunkSource,
    master_key: Option<MasterKey>,
}

impl std::fmt::Debug for StoppedStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoppedStore").finish_non_exhaustive()
    }
}

/// One disk for each shard number.
fn virtual_disks() -> impl Iterator<Item = DiskId> {
    (1..)
        .map(|number| DiskId([number; 16]))
        .take(limits::SHARDS_MAX as usize)
}

/// A cluster that has a slot for each shard in each pool. The source finds a shard wherever it is, and the partition
/// table in a backup lacks the pools of later re-encodings.
fn virtual_cluster() -> wire::ClusterAnswer {
    let disks = virtual_disks().map(|disk| Bytes::copy_from_slice(&disk.0));
    let disks: Vec<Bytes> = disks.collect();
    let row = |pool: u8| wire::PartitionRow {
        pool: pool.into(),
        current: disks.clone(),
        ..Default::default()
    };
    let standard = wire::StorageClass {
        coding: Coding::new(1, 0).ok().map(Into::into),
        ..Default::default()
    };
    wire::ClusterAnswer {
        cluster: Bytes::from_static(b"export"),
        classes: vec![standard],
        partition_bits: 1,
        partitions: (0..=u8::MAX)
            .flat_map(|pool| [row(pool), row(pool)])
            .collect(),
        ..Default::default()
    }
}

#[boxed]
impl MetadataService for StoppedStore {
    /// A session protects chunks from deletion. Nothing is deleted here, so one session lasts forever.
    async fn propose(
        &self,
        _: u64,
        _: u64,
        command: Command,
    ) -> Result<wire::Reply, MetadataError> {
        let Command::BeginSession(_) = command else {
            return Err(MetadataError::Refused(READ_ONLY));
        };
        Ok(wire::Reply {
            number: 1,
            ..Default::default()
        })
    }

    async fn query(&self, query: wire::Query) -> Result<wire::Answer, MetadataError> {
        let mut answer = match (&query.query, &self.master_key) {
            (Some(Query::GetCluster(_)), _) => Some(Answer::Cluster(virtual_cluster())),
            (Some(Query::GetMasterKey(_)), Some(key)) => {
                Some(Answer::MasterKey(wire::MasterKeyAnswer {
                    key: Bytes::copy_from_slice(key.as_bytes()),
                    ring: key.ring_bytes().into(),
                    ..Default::default()
                }))
            }
            // The gateway would repeat the query after any other error.
            _ => {
                query::answer(self.rows.as_ref(), query)
                    .map_err(|_| MetadataError::Refused("the metadata is damaged"))?
                    .answer
            }
        };
        if let (Some(Answer::Chunks(found)), ChunkSource::Disks(disks)) =
            (&mut answer, &self.chunks)
        {
            for row in &mut found.chunks {
                // Each shard is looked for, and the reader does not try to report damage.
                row.missing.clear();
                row.suspect = true;
                disks.locate(row);
            }
        }
        Ok(wire::Answer { answer })
    }

    async fn keep_alive(&self, _: &[u64], _: u32) -> Result<(), MetadataError> {
        Ok(())
    }
}

#[boxed]
impl ShardService for StoppedStore {
    async fn prepare(&self, _: ShardHeader) -> Result<Box<dyn ShardUpload>, ShardError> {
        Err(ShardError::Refused(READ_ONLY))
    }

    async fn read(&self, read: ShardRead) -> Result<ShardCells, ShardError> {
        match &self.chunks {
            ChunkSource::Disks(disks) => disks.read(&read),
            ChunkSource::Backup(_) => Err(ShardError::Missing),
        }
    }

    async fn delete(&self, _: DiskId, _: u16, _: &[ShardDelete]) -> Result<(), ShardError> {
        Err(ShardError::Refused(READ_ONLY))
    }

    async fn space(&self, _: DiskId) -> Result<(u64, u64), ShardError> {
        Err(ShardError::Refused(READ_ONLY))
    }
}

/// An export contacts no store from which a bucket is being imported.
#[boxed]
impl OldStore for StoppedStore {
    async fn fetch(
        &self,
        _: &Service,
        _: &ImportSource,
        _: &ObjectKey,
        _: Option<Timestamp>,
        _: bool,
    ) -> Result<Fetched, S3Error> {
        Ok(Fetched::Here)
    }

    async fn list(
        &self,
        _: &Service,
        _: &ImportSource,
        _: ListObjects<'_>,
    ) -> Result<OldPage, S3Error> {
        Ok(OldPage::default())
    }
}

/// Reads the objects of a source.
pub(crate) struct ObjectReader {
    service: Service,
    store: Arc<StoppedStore>,
    runtime: Handle,
}

impl ObjectReader {
    pub(crate) fn new(
        rows: Arc<dyn View>,
        chunks: ChunkSource,
        master_key: Option<MasterKey>,
    ) -> Self {
        let store = Arc::new(StoppedStore {
            rows,
            chunks,
            master_key,
        });
        let disks = virtual_disks().map(|disk| (disk, store.clone() as Arc<dyn ShardService>));
        let parts = Parts {
            region: String::new(),
            name: "export".to_owned(),
            etags: EtagKind::default(),
            clock: Arc::new(RealClock::new()),
            entropy: Arc::new(OsEntropy),
            metadata: store.clone(),
            disks: Arc::new(disks.collect::<BTreeMap<_, _>>()),
            old_store: store.clone(),
            hashing: Hashing::default(),
            memory: RequestMemory::default(),
            encrypts: None,
            vault: None,
        };
        Self {
            service: Service::new(parts, &Registry::new()),
            store,
            runtime: Handle::current(),
        }
    }

    pub(crate) fn disks(&self) -> Option<&DiskChunks> {
        match &self.store.chunks {
            ChunkSource::Disks(disks) => Some(disks),
            ChunkSource::Backup(_) => None,
        }
    }

    /// Reports the buckets whose objects were not all in this store yet.
    pub(crate) fn report_imports(&self, only: Option<&str>, report: &Report<'_>) {
        let names = match self.runtime.block_on(self.service.importing_buckets()) {
            Ok(names) => names,
            Err(_) => {
                return report.note(
                    "the damaged metadata does not tell whether a bucket was being imported",
                );
            }
        };
        for name in names
            .iter()
            .filter(|name| only.is_none_or(|only| only == *name))
        {
            report.gap(&format!("the import of {name} is unfinished, so some of its objects are only in the source of that import"));
        }
    }

    /// The bytes of an object. Nothing is read before they are needed.
    pub(crate) fn content<'a>(
        &'a self,
        listed: &'a Listed,
        report: &'a Report<'a>,
    ) -> impl Content + 'a {
        ObjectContent {
            reader: self,
            listed,
            report,
        }
    }

    async fn data_key(&self, bucket: &str, row: &wire::Encryption) -> Result<DataKey, String> {
        if row.mode() == EncryptionMode::Customer {
            return Err("it is encrypted with a key that only its client has (SSE-C)".to_owned());
        }
        if row.mode() == EncryptionMode::Kms && is_in_vault(&row.key) {
            return Err(format!("its KMS key {} is in Vault", row.key));
        }
        if self.store.master_key.is_none() {
            return Err("it is encrypted, and the master key is missing: name the key with --master-key-file".to_owned());
        }
        let origin = Origin {
            user: Arc::new(User::cluster()),
            conditions: Arc::new(cairn_policy::Unknown),
        };
        let open = async {
            let bucket = BucketName::parse(bucket)?;
            let request = BucketRequest {
                entry: Entry::Store,
                ..BucketRequest::new(&origin, &bucket)
            };
            let access = self.service.open_bucket(&request).await?;
            self.service.object_key(&access, Some(row)).await
        };
        match open.await {
            Ok(key) => key.ok_or_else(|| "its key is missing".to_owned()),
            Err(error) => Err(format!("its key cannot be decrypted: {}", error.message())),
        }
    }

    async fn open(&self, listed: &Listed) -> Result<(wire::Object, Option<DataKey>), String> {
        let Listed { bucket, key, .. } = listed;
        let path = &self.service.path;
        let query = wire::GetObject {
            bucket: bucket.id,
            key: key.clone(),
        };
        let found = path.metadata.object(query).await.ok();
        let object = found.and_then(|found| found.object);
        let object = object.ok_or("its metadata is damaged")?;
        let attributes = object.attributes.as_ref();
        let data_key = match attributes.and_then(|row| row.encryption.as_ref()) {
            Some(row) => Some(self.data_key(&bucket.name, row).await?),
            None => None,
        };
        Ok((*object, data_key))
    }
}

struct ObjectContent<'a> {
    reader: &'a ObjectReader,
    listed: &'a Listed,
    report: &'a Report<'a>,
}

impl ObjectContent<'_> {
    fn pass_on(&self, pieces: Vec<Bytes>, sink: &mut Sink<'_>) -> Result<(), Failure> {
        self.report.check_running().map_err(Failure::Fatal)?;
        for piece in pieces {
            sink(&piece)?;
            self.report.add_read(piece.len());
        }
        Ok(())
    }

    fn read_backup(
        &self,
        store: &Arc<dyn ArchivedStore>,
        object: &wire::Object,
        key: Option<&DataKey>,
        sink: &mut Sink<'_>,
    ) -> Result<(), Failure> {
        let (runtime, domain) = (&self.reader.runtime, DomainId(self.listed.bucket.domain));
        let failure = |error: S3Error| match error.code() {
            Code::DataLost => Failure::Object(error.message().to_owned()),
            _ => Failure::Fatal(Fatal::new("export", error.message())),
        };
        for body in runtime.block_on(store.bodies(object)).map_err(failure)? {
            let mut body = ArchivedBody::new(store, domain, body, key).map_err(failure)?;
            while let Some(pieces) = runtime.block_on(body.next()).map_err(failure)? {
                self.pass_on(pieces, sink)?;
            }
        }
        Ok(())
    }
}

impl Content for ObjectContent<'_> {
    fn read(&self, sink: &mut Sink<'_>) -> Result<(), Failure> {
        let ObjectReader {
            service,
            store,
            runtime,
        } = self.reader;
        let opened = runtime.block_on(self.reader.open(self.listed));
        let (object, key) = opened.map_err(Failure::Object)?;
        if let ChunkSource::Backup(backup) = &store.chunks {
            return self.read_backup(backup, &object, key.as_ref(), sink);
        }
        let session = runtime.block_on(service.enter());
        let session = session.map_err(|error| Failure::Object(error.message().to_owned()))?;
        let domain = DomainId(self.listed.bucket.domain);
        let mut reader =
            Reader::new(&service.path, session, domain, &object, 0..object.length).with_key(key);
        let failure = |error| {
            if let ReadError::Query(_) = error {
                Failure::Object("its metadata is damaged".to_owned())
            } else {
                Failure::Lost
            }
        };
        while let Some(pieces) = runtime.block_on(reader.next()).map_err(failure)? {
            self.pass_on(pieces, sink)?;
        }
        Ok(())
    }
}
