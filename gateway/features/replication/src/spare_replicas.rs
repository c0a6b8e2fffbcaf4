//! Reads the bytes of lost chunks from the replicas of their versions.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::lost_chunks::LostChunk;
use cairn_objects::S3Error;
use cairn_objects::settings::DestinationBucket;
use cairn_service::spare_copies::{CopyKeeper, CopyMiss, SpareCopy};
use cairn_wire::metadata as wire;
use cairn_world::lock;
use http::Method;

use crate::fault::CopyFault;
use crate::line::StoreLine;
use crate::{Replicator, remote, tuning};

/// The replica of a version in one destination.
struct SpareReplica<'k> {
    replicator: &'k Replicator,
    source: wire::Bucket,
    arn: String,
    key: String,
    /// Empty if no replica is known. An earlier rule or another tool may have copied the current object.
    id: String,
}

#[boxed]
impl CopyKeeper for Replicator {
    async fn copies_of<'k>(
        &'k self,
        bucket: &wire::Bucket,
        version: &wire::Object,
    ) -> Result<Vec<Box<dyn SpareCopy + 'k>>, S3Error> {
        // A rehearsal contacts no replication target, but may heal from backups.
        if self.service.path.views.is_unreleased().await? {
            return Ok(Vec::new());
        }
        let query = wire::FindReplicas {
            bucket: bucket.id,
            key: version.key.clone(),
            version: version.version.clone(),
        };
        let found = self.service.path.metadata.find_replicas(query).await;
        let mut copies: Vec<Box<dyn SpareCopy + 'k>> = Vec::new();
        for destination in found?.destinations {
            copies.push(Box::new(SpareReplica {
                replicator: self,
                source: bucket.clone(),
                arn: destination.arn,
                key: String::from_utf8_lossy(&version.key).into_owned(),
                id: destination.replica.unwrap_or_default().target_version,
            }));
        }
        Ok(copies)
    }
}

impl SpareReplica<'_> {
    async fn line(&self, target: &str) -> Result<Arc<StoreLine>, CopyMiss> {
        let runner = lock(&self.replicator.runner).upgrade();
        let stopped = || CopyMiss::Unreachable("the gateway is starting or stopping".to_owned());
        let runner = runner.ok_or_else(stopped)?;
        let line = runner.line(&self.source, target).await;
        line.map_err(|error| CopyMiss::Unreachable(error.message().to_owned()))
    }

    /// Reads a range. [`remote::RemoteBucket::send`] would take an object that looks like an error document for a refusal.
    async fn read(
        &self,
        line: &StoreLine,
        bucket: &str,
        range: Range<u64>,
    ) -> Result<Bytes, CopyMiss> {
        let mut get = remote::call(Method::GET, &self.key, &[]);
        bucket.clone_into(&mut get.bucket);
        if !self.id.is_empty() {
            get.query.push(("versionId", self.id.clone()));
        }
        let wanted = format!("bytes={}-{}", range.start, range.end - 1);
        remote::set(&mut get.headers, "range", &wanted);
        line.admit_answer(range.end - range.start).await;
        let answer = line.call(get, &Arc::default()).await;
        let answer =
            answer.map_err(|why| CopyMiss::Unreachable(CopyFault::unanswered(&why).message))?;
        match answer.status.as_u16() {
            200..300 if answer.body.len() as u64 == range.end - range.start => Ok(answer.body),
            200..300 | 416 => Err(CopyMiss::Lacks("it has another length".to_owned())),
            404 | 405 => Err(CopyMiss::Unreachable("there is none".to_owned())),
            // Other ranges of a damaged replica can be readable.
            _ => Err(CopyMiss::Lacks(
                CopyFault::of_failure(&answer.refusal()).to_string(),
            )),
        }
    }
}

#[boxed]
impl SpareCopy for SpareReplica<'_> {
    fn kind(&self) -> &'static str {
        "a replica"
    }

    fn name(&self) -> String {
        format!("the replica in {}", self.arn)
    }

    async fn chunk(&self, lost: &LostChunk) -> Result<Bytes, CopyMiss> {
        let Some(mut range) = lost.range.clone() else {
            let why = "the version uses only a part of the lost chunk, or has SSE-C, so no replica can heal it";
            return Err(CopyMiss::Lacks(why.to_owned()));
        };
        let malformed = || CopyMiss::Unreachable("its ARN is malformed".to_owned());
        let named = DestinationBucket::parse(&self.arn).ok_or_else(malformed)?;
        let line = self.line(named.target.unwrap_or_default()).await?;
        let mut plain = Vec::new();
        while !range.is_empty() {
            let end = range.end.min(range.start + tuning::RANGE_LEN);
            plain.extend_from_slice(&self.read(&line, named.bucket, range.start..end).await?);
            range.start = end;
        }
        let differs = || CopyMiss::Lacks("it has other bytes".to_owned());
        lost.rebuild(plain.into()).ok_or_else(differs)
    }
}
