//! Says which chunks a client must upload.

use std::collections::BTreeSet;

use cairn_boxed::boxed;
use cairn_data::session::Entered;
use cairn_identity::User;
use cairn_model::{Sha256, limits};
use cairn_objects::S3Error;
use cairn_world::buggify;

use super::rows::{self, LeaseTerms};
use super::{ChunkTarget, EMPTY};
use crate::Service;

impl Service {
    /// Returns the chunks that are missing in the user's domain, each once, in the order of `hashes`.
    ///
    /// The other chunks are leased before this returns, so that they still exist when the client makes an object of
    /// them. With a target, the leases are those of the target.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn missing_chunks_for(
        &self,
        user: &User,
        target: Option<&ChunkTarget>,
        hashes: Vec<Sha256>,
    ) -> Result<Vec<Sha256>, S3Error> {
        let terms = LeaseTerms {
            domain: user.domain,
            target,
            allowance: 0,
        };
        let mut missing: BTreeSet<Sha256> = hashes.iter().copied().collect();
        missing.remove(&EMPTY);
        let rows = self.chunk_rows(user.domain, &missing).await?;
        let view = self.path.views.get().await?;
        let fit: Vec<(Sha256, u32)> = rows
            .iter()
            .filter(|(_, row)| self.may_claim(&view, row))
            .map(|(hash, row)| (*hash, row.length))
            .collect();
        if !fit.is_empty() {
            let session = self.enter().await?;
            for group in fit.chunks(limits::LEASES_PER_ENTRY) {
                lease(&session, terms, group, &mut missing).await?;
            }
        }
        let in_order = hashes.into_iter().filter(|hash| missing.remove(hash));
        Ok(in_order.collect())
    }
}

/// Leases chunks and removes them from `missing`. A chunk that cannot be leased any more stays in `missing`.
#[boxed]
async fn lease(
    session: &Entered,
    terms: LeaseTerms<'_>,
    chunks: &[(Sha256, u32)],
    missing: &mut BTreeSet<Sha256>,
) -> Result<(), S3Error> {
    let claims = chunks
        .iter()
        .map(|(hash, length)| rows::claim(*hash, *length));
    let reply = rows::lease(session, terms, claims.collect()).await?;
    let is_refused = |place: usize| {
        let mut refused = reply.not_leased.iter();
        refused.any(|one| usize::try_from(*one) == Ok(place))
    };
    for (place, (hash, _)) in chunks.iter().enumerate() {
        if !is_refused(place) && !buggify("claim-says-missing") {
            missing.remove(hash);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use cairn_fakes::{DiskFault, FakeMetadata, pattern};
    use cairn_model::Coding;

    use super::*;
    use crate::testing::TestGateway;

    #[tokio::test(start_paused = true)]
    async fn a_degraded_chunk_is_claimed_only_if_an_upload_would_be_no_better() {
        let gateway = TestGateway::over(FakeMetadata::new(Coding::new(2, 2).unwrap(), 4), 1);
        let _time = gateway.let_time_run();
        gateway.create_bucket("photos").await;
        gateway.disks.fault(0, DiskFault::Away);
        gateway.put("photos", "a", pattern(100_000)).await;
        let [row] = gateway.metadata.chunks().try_into().unwrap();
        let hash = Sha256(row.sha256.as_ref().try_into().unwrap());
        let user = gateway.root().await.user;
        let is_missing = async || {
            let missing = gateway
                .service
                .missing_chunks_for(&user, None, vec![hash])
                .await;
            !missing.unwrap().is_empty()
        };
        assert!(!is_missing().await, "the disk is still away");
        gateway.disks.heal();
        gateway.disks.fault(1, DiskFault::Away);
        // The gateway learns of both changes with its next write.
        tokio::time::sleep(std::time::Duration::from_secs(120)).await;
        gateway.put("photos", "other", pattern(200_000)).await;
        assert!(is_missing().await, "only two of its shards are online");
        gateway.put("photos", "b", pattern(100_000)).await;
        assert!(!is_missing().await, "the upload has replaced it");
    }
}
