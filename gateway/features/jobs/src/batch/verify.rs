//! Reads objects completely and checks their bytes.
//!
//! Every read compares each cell with the cell table of its chunk, and each chunk with its checksum. Damage that is found
//! makes the chunk suspect, which starts its repair. An object that was written in one piece is also compared with its own
//! checksum. Objects with SSE-C are checked without decrypting them, because only the client has the key.
//!
//! With `repair`, an object with lost data is [healed](super::healing) and read again.

use std::marker::PhantomData;
use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_data::layout;
use cairn_data::reader::Reader;
use cairn_data::session::Entered;
use cairn_objects::{BucketName, Code, S3Error};
use cairn_service::access::BucketRequest;
use cairn_service::spare_copies::CopyKeeper;
use cairn_service::{BucketAccess, Service};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::EncryptionMode;
use crc_fast::CrcAlgorithm::Crc64Nvme;
use serde::{Deserialize, Serialize};

use super::healing::{self, HealingSources};
use super::objects::{Item, Objects};
use super::{Batch, BatchKind, ItemOperation, Operation, Outcome, Specified, WINDOW_ITEMS};
use crate::{Kind, Prepared, Step, Submission, Work};

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Specification {
    objects: Objects,
    /// Whether lost data is healed. An older gateway refuses the field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    repair: bool,
}

/// The kind of the job, with the features that have copies.
#[derive(Debug)]
pub(super) struct VerifyKind {
    sources: Arc<HealingSources>,
}

/// The operation of a job.
#[derive(Clone)]
struct Verification {
    objects: Objects,
    /// Is set if lost data is healed.
    sources: Option<Arc<HealingSources>>,
}

impl VerifyKind {
    pub(super) fn new(keepers: &[Arc<dyn CopyKeeper>]) -> Self {
        Self {
            sources: Arc::new(HealingSources::new(keepers)),
        }
    }
}

async fn verify(batch: &Batch<'_>, item: &Item, how: &Verification) -> Result<Outcome, S3Error> {
    let objects = &how.objects;
    let service = batch.work.service;
    // What the row refers to is kept from here on.
    let session = service.enter().await?;
    let bucket = BucketName::parse_readable(objects.bucket())?;
    let request = BucketRequest::new(batch.work.origin, &bucket);
    let (access, found) = service
        .query_object(&request, &item.key, item.version(), 0, false)
        .await?;
    let Some(row) = found.object.filter(|row| !row.delete_marker) else {
        // A list that names unknown objects is probably wrong.
        return if objects.is_list() {
            Err(S3Error::new(Code::NoSuchKey))
        } else {
            Ok(Outcome::Skipped)
        };
    };
    match (read(service, &session, &access, &row).await, &how.sources) {
        (Err(error), Some(sources)) if error.code() == Code::DataLost => {
            let healed = healing::heal(batch, sources, &session, &access, &row);
            let healed = Box::pin(healed).await?;
            read(service, &session, &access, &row).await?;
            Ok(match healed {
                Some(healed) => Outcome::Healed(row.length, Box::new(healed)),
                None => Outcome::Done(row.length),
            })
        }
        (read, _) => read.map(|()| Outcome::Done(row.length)),
    }
}

/// Reads a version and checks its bytes.
async fn read(
    service: &Service,
    session: &Entered,
    access: &BucketAccess,
    row: &wire::Object,
) -> Result<(), S3Error> {
    let domain = access.domain();
    let attributes = row.attributes.clone().unwrap_or_default();
    let sealed = attributes.encryption.as_ref();
    let has_key = sealed.is_none_or(|sealed| sealed.mode() != EncryptionMode::Customer);
    let reader = Reader::new(&service.path, session.clone(), domain, row, 0..row.length);
    let mut reader = if has_key {
        reader.with_key(service.object_key(access, sealed).await?)
    } else {
        reader.encrypted()
    };
    let mut digest = crc_fast::Digest::new(Crc64Nvme);
    let mut length = 0;
    while let Some(pieces) = reader.next().await? {
        for piece in pieces {
            length += u64::try_from(piece.len()).unwrap_or(u64::MAX);
            digest.update(&piece);
        }
    }
    let stored = layout::crc64nvme(&attributes.checksums);
    let is_same = stored.is_none_or(|stored| stored == digest.finalize());
    if !has_key || is_same && length == row.length {
        Ok(())
    } else {
        let message = "The bytes of the object do not match its checksum.";
        Err(S3Error::because(Code::BadDigest, message))
    }
}

#[boxed]
impl ItemOperation for Verification {
    async fn apply_to(&self, batch: &Batch<'_>, item: &Item) -> Result<Outcome, S3Error> {
        verify(batch, item, self).await
    }
}

#[boxed]
impl Operation for Verification {
    fn at_once(&self, _batch: &Batch<'_>) -> usize {
        WINDOW_ITEMS
    }

    fn has_independent_items(&self) -> bool {
        true
    }

    async fn apply(&self, batch: &Batch<'_>, items: &[Item]) -> Vec<Outcome> {
        let singles: Vec<&[Item]> = items.chunks(1).collect();
        batch.in_window(&singles, Arc::new(self.clone())).await
    }
}

#[boxed]
impl Kind for VerifyKind {
    fn name(&self) -> &'static str {
        Specification::NAME
    }

    fn is_maintenance(&self) -> bool {
        true
    }

    fn keeps_counts_when_dropped(&self) -> bool {
        true
    }

    async fn prepare(
        &self,
        service: &Service,
        submission: &Submission<'_>,
    ) -> Result<Prepared, S3Error> {
        let batch = BatchKind::<Specification>(PhantomData);
        batch.prepare(service, submission).await
    }

    async fn warning(&self, service: &Service, prepared: &Submission<'_>) -> Option<String> {
        let batch = BatchKind::<Specification>(PhantomData);
        batch.warning(service, prepared).await
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let specification: Specification = work.specification()?;
        if !specification.repair {
            return specification.step(work).await;
        }
        let repairing = Verification {
            objects: specification.objects.clone(),
            sources: Some(Arc::clone(&self.sources)),
        };
        super::step(work, &specification.objects, &repairing).await
    }
}

#[boxed]
impl Specified for Specification {
    const NAME: &'static str = "verify";
    const WRITES: bool = false;
    const ONLY_READS: bool = true;

    fn objects(&self) -> &Objects {
        &self.objects
    }

    fn objects_mut(&mut self) -> &mut Objects {
        &mut self.objects
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let only_reading = Verification {
            objects: self.objects.clone(),
            sources: None,
        };
        super::step(work, &self.objects, &only_reading).await
    }
}
