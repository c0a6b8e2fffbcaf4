//! Finds versions that the destination has although they have no row, so that they are not sent twice.

use bytes::Bytes;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_model::planted::{Bug, planted};
use cairn_objects::VersionId;
use cairn_objects::settings::Replication;
use cairn_remote::s3::Answer;
use cairn_s3::client::{StoredVersion, writes};
use cairn_s3::object_headers::prepare_metadata_for_upload;
use cairn_service::attributes;
use cairn_service::replication;
use cairn_wire::metadata::{Encryption, EncryptionMode, Object, ReplicaDetails};
use http::HeaderMap;

use super::matching::{self, VersionOutline};
use super::source::SourceVersion;
use super::{KeyTask, details};
use crate::fault::{CopyFault, FaultKind, NOT_VERSIONED};
use crate::remote;

/// The versions of the destination that are described in the search for the original of a replica.
const ORIGINALS_TRIED: usize = 8;

/// The versions of other writers below which replicas are still looked for.
const FOREIGN_VERSIONS_MAX: usize = 16;

/// A version in the destination that is the replica of a source without a row.
struct FoundReplica<'s, 'r> {
    source: &'s SourceVersion<'r>,
    id: String,
    details: ReplicaDetails,
}

pub(super) fn outline<'a>(source: &'a SourceVersion<'_>) -> VersionOutline<'a> {
    VersionOutline {
        is_delete_marker: source.row.delete_marker,
        length: source.row.length,
        etag: source.etag(),
        modified_ms: source.row.modified_ms,
    }
}

pub(super) fn listed(version: &StoredVersion) -> VersionOutline<'_> {
    VersionOutline {
        is_delete_marker: version.is_delete_marker,
        length: version.length,
        etag: &version.etag,
        modified_ms: version.modified.millis(),
    }
}

/// Returns the headers with which an upload gives a replica the user metadata of its source.
pub(crate) fn user_metadata(source: &Object) -> HeaderMap {
    let stored = source.attributes.as_ref().map(attributes::to_headers);
    let all = writes::object_headers(&stored.unwrap_or_default());
    let mut metadata: HeaderMap = all
        .iter()
        .filter(|(name, _)| name.as_str().starts_with("x-amz-meta-"))
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    prepare_metadata_for_upload(&mut metadata);
    metadata
}

/// Returns whether an object shows all of these headers. Further headers do not matter, because tools add their own.
pub(crate) fn shows_all(there: &Answer, sent: &HeaderMap) -> bool {
    sent.iter().all(|(name, sent)| {
        let shown = there.headers.get(name);
        shown.is_some_and(|shown| writes::is_same_metadata(sent, shown))
    })
}

/// Returns whether an object has the bytes and the metadata of a source, or `None` if neither an ETag nor a checksum tells
/// about the bytes.
pub(super) fn is_same(source: &Object, there: &Answer) -> Option<bool> {
    let row = source.attributes.as_ref()?;
    let mut kept = user_metadata(source);
    if let Some(content_type) = attributes::to_headers(row).content_type {
        remote::set(&mut kept, "content-type", &content_type);
    }
    if !shows_all(there, &kept) {
        return Some(false);
    }
    if remote::etag(there) == row.etag {
        return Some(true);
    }
    let checksum = attributes::shown(row)?.checksum;
    let told = there.header(checksum.algorithm().header())?;
    Some(told.split('-').next() == Some(&checksum.to_base64()))
}

/// Returns whether an ETag is the MD5 of the bytes. `encryption` is the value of `x-amz-server-side-encryption`, which is
/// `AES256` for every ordinary object of AWS.
fn is_md5(etag: &str, encryption: Option<&str>) -> bool {
    !etag.contains('-') && encryption.is_none_or(|mode| mode == "AES256")
}

/// Returns whether an object in the destination equals a version in all that its description tells.
pub(crate) fn is_copy(source: &Object, described: &Answer) -> bool {
    let Some(row) = source.attributes.as_ref() else {
        return false;
    };
    let length = described.header("content-length");
    if source.delete_marker || length.is_some_and(|length| length.parse() != Ok(source.length)) {
        return false;
    }
    // With ETags that are the MD5 on both sides, another ETag means other bytes.
    let encryption = described.header("x-amz-server-side-encryption");
    let has_key = |one: &Encryption| one.mode() != EncryptionMode::S3;
    let may_differ = row.encryption.as_ref().is_some_and(has_key)
        || !is_md5(&row.etag, None)
        || !is_md5(remote::etag(described), encryption);
    is_same(source, described).unwrap_or(may_differ)
}

impl KeyTask<'_> {
    /// Gives rows to the missing versions that the destination has already.
    pub(super) async fn adopt(
        &mut self,
        rules: &Replication,
        missing: &[SourceVersion<'_>],
    ) -> Result<(), CopyFault> {
        let own = missing.iter().filter(|one| !one.may_be_replica());
        let mut sources: Vec<&SourceVersion<'_>> = own.collect();
        let is_doubtful = |one: &&SourceVersion<'_>| {
            self.interruptions > 0
                || self.repair.is_some()
                || *one.version() <= self.link.doubt
                || self.history.row(one.version()).is_some()
        };
        if !sources.iter().any(is_doubtful) || planted(Bug::ReplicaSentTwice) {
            return Ok(());
        }
        // If an older version was sent late, the newest one may have followed it.
        let last = self.history.last().map(|last| last.version.clone());
        let hidden =
            last.filter(|last| sources.first().is_some_and(|first| first.version() < last));
        let hidden = match hidden {
            Some(version) => self.source(rules, &version).await?,
            None => None,
        };
        sources.extend(&hidden);
        sources.sort_by_key(|source| source.version());
        let found = match self.newest_replicas(&sources).await {
            Ok(found) => found,
            // The upload will be refused too, and listed with its own reason.
            Err(fault) if fault.kind == FaultKind::Refused => Vec::new(),
            Err(fault) => return self.settle_first(&sources, fault).await,
        };
        for FoundReplica {
            source,
            id,
            details,
        } in found.into_iter().rev()
        {
            self.note_arrival(source, id, details);
        }
        Ok(())
    }

    /// Returns the fault of a search, unless it has occurred so often that the versions are sent without one.
    pub(super) async fn settle_first(
        &mut self,
        sources: &[&SourceVersion<'_>],
        fault: CopyFault,
    ) -> Result<(), CopyFault> {
        if fault.kind == FaultKind::Passing
            && let Some(first) = sources.first()
        {
            self.strikes += u32::from(self.link.works(first.rule).await);
        }
        if self.strikes >= crate::tuning::STRIKES {
            Ok(())
        } else {
            Err(fault)
        }
    }

    pub(super) async fn source<'r>(
        &self,
        rules: &'r Replication,
        version: &Bytes,
    ) -> Result<Option<SourceVersion<'r>>, CopyFault> {
        let (_, found) = self.link.find(&self.key, version).await?;
        let source = |row| {
            Some(SourceVersion::new(
                row,
                replication::rule_for(rules, &self.link.row.arn, row)?,
            ))
        };
        Ok(found.row().and_then(source))
    }

    /// Returns the sources that the destination has, with their IDs and details, the newest first.
    async fn newest_replicas<'s, 'r>(
        &self,
        sources: &[&'s SourceVersion<'r>],
    ) -> Result<Vec<FoundReplica<'s, 'r>>, CopyFault> {
        let remote = self.link.remote(None);
        let key = self.key.as_str();
        let known = self
            .history
            .written_last()
            .map(|row| row.target_version.as_str());
        // A listing costs some stores much more than a description, and usually there is nothing to find.
        let has_news = match remote.head(key, None).await? {
            Some(current) => Some(remote::version_id(&current).as_str()) != known,
            None => sources.iter().any(|source| source.row.delete_marker),
        };
        if !has_news {
            return Ok(Vec::new());
        }
        let most = sources.len() + FOREIGN_VERSIONS_MAX;
        let there = remote.versions(key, known, most).await?;
        let outlines: Vec<_> = sources.iter().map(|source| outline(source)).collect();
        let listing: Vec<_> = there.iter().map(listed).collect();
        for foreign in 0..there.len().min(FOREIGN_VERSIONS_MAX + 1) {
            let places = matching::replicas(&outlines, &listing, foreign);
            let found = self.confirm(sources, &there, places).await?;
            if !found.is_empty() {
                return Ok(found);
            }
        }
        Ok(Vec::new())
    }

    /// Describes the versions that can be replicas, and returns them up to the first one that differs from its source.
    async fn confirm<'s, 'r>(
        &self,
        sources: &[&'s SourceVersion<'r>],
        there: &[StoredVersion],
        places: Vec<(usize, usize)>,
    ) -> Result<Vec<FoundReplica<'s, 'r>>, CopyFault> {
        let remote = self.link.remote(None);
        let key = self.key.as_str();
        let mut found = Vec::new();
        for (source, replica) in places {
            let id = there.get(replica).and_then(|one| one.version_id.as_ref());
            let (Some(source), Some(id)) = (sources.get(source), id) else {
                break;
            };
            if id == VersionId::NULL && !self.may_adopt_null(source).await? {
                break;
            }
            let details = if source.row.delete_marker {
                ReplicaDetails::default()
            } else {
                match remote.head(key, Some(id)).await? {
                    Some(described) if is_same(&source.row, &described) == Some(true) => {
                        details::without_foreign_lock(details::of_answer(&described), source)
                    }
                    _ => break,
                }
            };
            found.push(FoundReplica {
                source,
                id: id.clone(),
                details,
            });
        }
        Ok(found)
    }

    /// Returns whether the version `null` can stand for a source. One from before the versioning of the destination can,
    /// because nothing replaces it any more.
    pub(super) async fn may_adopt_null(
        &self,
        source: &SourceVersion<'_>,
    ) -> Result<bool, CopyFault> {
        self.link.require_versioning(self.order.given_at).await?;
        let row = self.history.row(source.version());
        let failure = row.and_then(|row| row.failure.as_ref());
        Ok(failure.is_none_or(|failure| failure.code != NOT_VERSIONED))
    }

    /// Looks for a version in the destination that a replica can have come from. Sending it there again could begin a loop.
    /// Returns whether there is one.
    pub(super) async fn adopt_original(
        &mut self,
        source: &SourceVersion<'_>,
    ) -> Result<bool, CopyFault> {
        self.load_rows(&Bytes::new()).await?;
        let remote = self.link.remote(Some(source.rule));
        let key = self.key.as_str();
        let mut there = remote.versions(key, None, LIST_KEYS_MAX as usize).await?;
        let own = outline(source);
        there.retain(|version| {
            let is_free = !version
                .version_id
                .as_ref()
                .is_some_and(|id| self.history.claims(id));
            is_free && own.may_be(&listed(version), &[])
        });
        there.reverse();
        there.sort_by_key(|version| version.etag != own.etag);
        for id in there
            .into_iter()
            .filter_map(|one| one.version_id)
            .take(ORIGINALS_TRIED)
        {
            let mut details = ReplicaDetails::default();
            if !own.is_delete_marker {
                let Some(described) = remote.head(key, Some(&id)).await? else {
                    continue;
                };
                if !is_copy(&source.row, &described) {
                    continue;
                }
                details = details::of_answer(&described);
            }
            self.history.found_original(source.version(), id, details);
            return Ok(true);
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_parts_and_kms_keys_give_an_etag_that_is_not_the_md5() {
        assert!(is_md5("0a", None) && is_md5("0a", Some("AES256")));
        assert!(!is_md5("0a-2", None) && !is_md5("0a", Some("aws:kms")));
    }
}
