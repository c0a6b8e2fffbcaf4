//! Leases for one user and one object, their *target*. They end when the object is made, and they prove that the user has
//! sent a chunk.

use std::collections::BTreeSet;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_identity::{Identity, User};
use cairn_model::{ChunkId, DomainId, Sha256, limits};
use cairn_objects::{BucketName, ObjectKey, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::access::BucketRequest;
use crate::usage::NewBytes;
use crate::{BucketAccess, Service};

/// Identifies the leases of a user for an object. A later upload has the same holder, and so resumes.
#[derive(Clone, Debug)]
pub struct LeaseHolder {
    domain: DomainId,
    pub(super) id: Bytes,
}

impl LeaseHolder {
    /// Returns the holder for a user and an object.
    #[must_use]
    pub fn new(user: &User, bucket: &BucketName, key: &ObjectKey) -> Self {
        let principal = match &user.identity {
            Identity::Limited(limited) => limited.id.as_str(),
            Identity::Root | Identity::Anonymous => "",
        };
        let mut hash = cairn_digest::Sha256::new();
        for text in [user.id.as_str(), principal, bucket.as_str(), key.as_str()] {
            hash.update((text.len() as u64).to_be_bytes());
            hash.update(text.as_bytes());
        }
        Self {
            domain: user.domain,
            id: Bytes::copy_from_slice(&hash.finish()).slice(..16),
        }
    }
}

/// Proof that a user may upload chunks for an object.
#[derive(Clone, Debug)]
pub struct ChunkTarget {
    pub(crate) access: BucketAccess,
    pub(crate) key: ObjectKey,
    pub(super) holder: LeaseHolder,
    /// Whether the user must not learn which chunks the account has.
    pub(super) is_confined: bool,
}

/// The result of one step of ending the target leases of an account.
#[derive(Clone, Debug)]
pub struct LeaseSweep {
    /// The number of leases that have ended.
    pub ended: u64,
    /// Where the next step begins. It is empty after the last step.
    pub next: Bytes,
}

impl Service {
    /// Authorizes the upload of chunks for an object. If its size is known, it must fit into the quotas.
    ///
    /// # Errors
    /// `QuotaExceeded`, and as [`Service::authorize_object_of_chunks`].
    #[boxed]
    pub async fn authorize_target(
        &self,
        request: &BucketRequest<'_>,
        key: &ObjectKey,
        size: Option<u64>,
        is_confined: bool,
    ) -> Result<ChunkTarget, S3Error> {
        let access = self.authorize_object_of_chunks(request, key).await?.0;
        if let Some(size) = size {
            self.check_new_object(&access, key.as_str().as_bytes(), size, NewBytes::OfChunks)
                .await?;
        }
        Ok(ChunkTarget {
            holder: LeaseHolder::new(access.user(), request.bucket, key),
            access,
            key: key.clone(),
            is_confined,
        })
    }

    /// Removes the chunks from a set that a holder has leased.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn remove_leased(
        &self,
        holder: &LeaseHolder,
        chunks: &mut BTreeSet<Sha256>,
    ) -> Result<(), S3Error> {
        let leased = self
            .rows_of_holder(holder.domain, &holder.id, chunks)
            .await?;
        chunks.retain(|hash| !leased.contains_key(hash));
        Ok(())
    }

    /// Ends the leases that a holder has of some chunks.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn end_leases(&self, holder: &LeaseHolder, chunks: &[Sha256]) -> Result<(), S3Error> {
        for group in chunks.chunks(limits::LEASES_PER_ENTRY) {
            self.end_some_leases(holder, group).await?;
        }
        Ok(())
    }

    /// Ends all leases of a holder.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn end_all_leases(&self, holder: &LeaseHolder) -> Result<(), S3Error> {
        while self.end_some_leases(holder, &[]).await? == limits::LEASES_PER_ENTRY as u64 {}
        Ok(())
    }

    /// Ends a limited number of the target leases of an account. `from` is empty for the first step.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn sweep_leases(&self, account: &str, from: Bytes) -> Result<LeaseSweep, S3Error> {
        let mut sweep = LeaseSweep {
            ended: 0,
            next: from,
        };
        for _ in 0..limits::LEASE_ENTRIES_PER_REQUEST {
            let query = wire::FindTargetLeases {
                account: account.to_owned(),
                from: sweep.next.clone(),
            };
            let found = self.path.metadata.target_leases(query).await?;
            if let Some(leases) = found.leases {
                sweep.ended += self.propose_end(leases).await?;
            }
            sweep.next = found.next;
            if sweep.next.is_empty() {
                break;
            }
        }
        Ok(sweep)
    }

    async fn end_some_leases(
        &self,
        holder: &LeaseHolder,
        chunks: &[Sha256],
    ) -> Result<u64, S3Error> {
        let domain = holder.domain;
        let leases = wire::EndLeases {
            holder: holder.id.clone(),
            chunks: chunks
                .iter()
                .map(|&sha256| ChunkId { domain, sha256 }.into())
                .collect(),
        };
        self.propose_end(leases).await
    }

    async fn propose_end(&self, leases: wire::EndLeases) -> Result<u64, S3Error> {
        let command = Command::EndLeases(leases);
        Ok(self.enter().await?.propose(command).await?.number)
    }
}
