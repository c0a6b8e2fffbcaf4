//! Sends each version once although several sites have the rule. The destination decides between them.
//!
//! A site lists the key, and adopts what the others have sent. It sends the rest on the condition that the key has not changed
//! since. Sites that were cut off have sent their versions in any order, so each version is looked for on its own.

use bytes::Bytes;
use cairn_model::planted::{Bug, planted};
use cairn_objects::VersionId;
use cairn_objects::settings::Replication;
use cairn_s3::client::StoredVersion;
use cairn_wire::metadata::ReplicaDetails;

use super::adopt::{is_same, listed, outline};
use super::matching::CLOCK_ERROR_MS;
use super::source::SourceVersion;
use super::{KeyTask, details};
use crate::fault::{CopyFault, FaultKind};

/// The lengths of the listings that are tried until one reaches back to the oldest missing version.
const LISTINGS: [usize; 4] = [7, 1_000, 8_000, 64_000];
/// The versions of the destination that are described in the search for one replica.
const CANDIDATES_MAX: usize = 8;

/// The newest version of a key in the destination, as far as an attempt knows.
#[derive(Debug)]
pub(super) enum ExpectedTop {
    /// The key was not listed.
    Unknown,
    /// The listing began with this version.
    Listed(Option<StoredVersion>),
    /// This attempt has written the version with this ID.
    Written(String),
}

fn id_of(version: &StoredVersion) -> &str {
    version.version_id.as_deref().unwrap_or(VersionId::NULL)
}

/// An older version with the same bytes is no replica.
fn is_later(there: &StoredVersion, source: &SourceVersion<'_>) -> bool {
    there.modified.millis().saturating_add(CLOCK_ERROR_MS) >= source.row.modified_ms
}

impl KeyTask<'_> {
    /// Gives rows to the missing versions that any site has sent.
    pub(super) async fn adopt_from_sites(
        &mut self,
        rules: &Replication,
        missing: &[SourceVersion<'_>],
    ) -> Result<(), CopyFault> {
        let own = missing.iter().filter(|one| !one.may_be_replica());
        let sources: Vec<&SourceVersion<'_>> = own.collect();
        if missing.is_empty() || planted(Bug::ReplicaSentTwice) {
            return Ok(());
        }
        match self.find_replicas(rules, &sources).await {
            // The upload will be refused too, and listed with its own reason.
            Err(fault) if fault.kind == FaultKind::Refused => Ok(()),
            Err(fault) => self.settle_first(&sources, fault).await,
            Ok(()) => Ok(()),
        }
    }

    async fn find_replicas(
        &mut self,
        rules: &Replication,
        sources: &[&SourceVersion<'_>],
    ) -> Result<(), CopyFault> {
        let mut there = Vec::new();
        for most in LISTINGS {
            there = self
                .link
                .remote(None)
                .versions(self.key.as_str(), None, most)
                .await?;
            let can_be_replica = |one| sources.iter().any(|source| is_later(one, source));
            if there.len() < most || !there.last().is_some_and(can_be_replica) {
                break;
            }
        }
        // Only what lies below the last known replica can belong to rows that were not read.
        let last = self.history.last().map(|last| last.target_version.as_str());
        let news = there
            .iter()
            .position(|one| Some(id_of(one)) == last)
            .unwrap_or(0);
        for source in sources {
            self.find_replica(source, &there, news).await?;
        }
        if let Some(top) = there.first() {
            // Another site has sent the current version again if an older one had hidden it.
            if !self.history.claims(id_of(top))
                && let Some(last) = self.history.last().cloned()
                && there.get(1).is_some_and(|below| {
                    id_of(below) != last.target_version && self.history.claims(id_of(below))
                })
                && let Some(current) = self.source(rules, &last.version).await?
            {
                self.adopt_if_same(&current, top).await?;
            }
            self.history.found_on_top(id_of(top));
        }
        self.top = ExpectedTop::Listed(there.into_iter().next());
        Ok(())
    }

    /// Adopts the oldest version that is the replica of a source. The first `news` versions have no stored rows.
    async fn find_replica(
        &mut self,
        source: &SourceVersion<'_>,
        there: &[StoredVersion],
        news: usize,
    ) -> Result<(), CopyFault> {
        let mut candidates: Vec<_> = there.iter().enumerate().rev().collect();
        candidates.retain(|(place, one)| {
            (*place == 0 || is_later(one, source)) && outline(source).may_be(&listed(one), &[])
        });
        if candidates.iter().any(|(_, one)| one.etag == source.etag()) {
            candidates.retain(|(_, one)| one.etag == source.etag());
        }
        if candidates.is_empty() {
            return Ok(());
        }
        let mut claimed = self.history.claimed();
        if candidates
            .iter()
            .any(|(place, one)| *place >= news && !claimed.contains(id_of(one)))
        {
            self.load_rows(&Bytes::new()).await?;
            claimed = self.history.claimed();
        }
        candidates.retain(|(_, one)| !claimed.contains(id_of(one)));
        candidates.truncate(CANDIDATES_MAX);
        for (_, candidate) in candidates {
            if self.adopt_if_same(source, candidate).await? {
                break;
            }
        }
        Ok(())
    }

    async fn adopt_if_same(
        &mut self,
        source: &SourceVersion<'_>,
        there: &StoredVersion,
    ) -> Result<bool, CopyFault> {
        let id = id_of(there);
        if !outline(source).may_be(&listed(there), &[])
            || id == VersionId::NULL && !self.may_adopt_null(source).await?
        {
            return Ok(false);
        }
        let mut details = ReplicaDetails::default();
        if !there.is_delete_marker {
            let described = self
                .link
                .remote(None)
                .head(self.key.as_str(), Some(id))
                .await?;
            let Some(described) = described.filter(|one| is_same(&source.row, one) == Some(true))
            else {
                return Ok(false);
            };
            details = details::without_foreign_lock(details::of_answer(&described), source);
        }
        // This site can have begun an upload of its own.
        self.give_up(source.version()).await;
        self.note_arrival(source, id.to_owned(), details);
        Ok(true)
    }

    /// Ends the attempt if somebody else has written a key that it has listed. The next one finds what has arrived.
    pub(super) async fn require_unchanged(&self) -> Result<Option<StoredVersion>, CopyFault> {
        let expected = match &self.top {
            ExpectedTop::Unknown => return Ok(None),
            ExpectedTop::Listed(newest) => newest.as_ref().map(id_of),
            ExpectedTop::Written(id) => Some(id.as_str()),
        };
        let remote = self.link.remote(None);
        let newest = remote.versions(self.key.as_str(), None, 1).await?.pop();
        if newest.as_ref().map(id_of) == expected {
            return Ok(newest);
        }
        let message =
            "Another site or client has written the key in the destination at the same time.";
        Err(CopyFault::new(
            FaultKind::Busy,
            "PreconditionFailed",
            message,
        ))
    }

    /// Sends a version, unless another site may have done that since the key was listed.
    pub(super) async fn send_once(
        &mut self,
        source: &mut SourceVersion<'_>,
    ) -> Result<(), CopyFault> {
        let newest = match &self.top {
            ExpectedTop::Unknown => return self.send(source).await,
            ExpectedTop::Listed(newest) => newest.clone(),
            ExpectedTop::Written(_) => self.require_unchanged().await?,
        };
        let sent = self.send_on_top_of(newest, source).await;
        let replica = self.history.replica(source.version());
        if let Some(row) = replica.filter(|row| !row.is_original) {
            self.top = ExpectedTop::Written(row.target_version.clone());
        }
        // Stores refuse a condition in several ways. If the key is unchanged, the refusal has another reason.
        if matches!(&sent, Err(fault) if matches!(fault.status, 200 | 404 | 409 | 412)) {
            self.require_unchanged().await?;
        }
        sent
    }
}
