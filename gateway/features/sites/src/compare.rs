//! Compares a bucket with the same one at another site.
//!
//! Equal sums end the comparison at once. Otherwise both sites add up the same ranges of versions, and list only those whose
//! sums differ. At the end each site names the versions whose [data it lacks](crate::faults).

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_api::sites::{Comparison, Difference, Digest};
use cairn_boxed::boxed;
use cairn_objects::VersionId;
use cairn_rpc::sites::SiteAddress;
use cairn_wire::metadata::{
    Bucket, DigestAnswer, GetDigest, ScanVersions, ScannedVersion, ScannedVersions,
};
use cairn_wire::sites::request::Call;
use cairn_wire::sites::response::Outcome;

use crate::error::UNEXPECTED;
use crate::faults::DataPosition;
use crate::messages::PeerAnswer;
use crate::{Exchange, SiteError, members, tuning};

/// The longest cursor: a key in which every byte is escaped, and a version.
const CURSOR_LEN_MAX: usize = 2 * cairn_model::limits::KEY_LEN_MAX + 16;

fn digest_of(answer: &DigestAnswer) -> Option<Digest> {
    if !answer.exists {
        return None;
    }
    let usage = answer.usage?;
    Some(Digest {
        versions: (!answer.versions.is_empty()).then(|| hex::encode(&answer.versions)),
        settings: hex::encode(&answer.settings),
        count: usage.versions + usage.delete_markers,
        bytes: usage.bytes,
    })
}

/// One version at both sites.
#[derive(Default)]
struct VersionPair {
    here: Option<ScannedVersion>,
    there: Option<ScannedVersion>,
}

/// Returns the differences between two lists up to the end of the shorter one, and that end.
fn differences(here: ScannedVersions, there: ScannedVersions) -> (Vec<Difference>, Bytes) {
    let last = [here.last, there.last]
        .into_iter()
        .filter(|last| !last.is_empty())
        .min()
        .unwrap_or_default();
    let mut all: BTreeMap<Bytes, VersionPair> = BTreeMap::new();
    for version in here.versions {
        let pair = all.entry(version.cursor.clone()).or_default();
        pair.here = Some(version);
    }
    for version in there.versions {
        let pair = all.entry(version.cursor.clone()).or_default();
        pair.there = Some(version);
    }
    all.retain(|cursor, pair| (last.is_empty() || *cursor <= last) && pair.here != pair.there);
    let described = all.into_values().filter_map(|VersionPair { here, there }| {
        let version = here.as_ref().or(there.as_ref())?;
        Some(Difference {
            key: String::from_utf8_lossy(&version.key).into_owned(),
            version_id: VersionId::of_row(version.versioned, &version.version).to_string(),
            here: here.is_some(),
            there: there.is_some(),
            fault: None,
        })
    });
    (described.collect(), last)
}

/// Reads a cursor that an earlier response has returned.
pub(crate) fn cursor(after: Option<&str>) -> Result<Bytes, SiteError> {
    let bytes = hex::decode(after.unwrap_or_default())
        .ok()
        .filter(|bytes| bytes.len() <= CURSOR_LEN_MAX);
    bytes.map(Bytes::from).ok_or_else(|| {
        SiteError::Invalid("`after` is not the `next` of an earlier response".to_owned())
    })
}

fn digest_query(bucket: &Bucket) -> GetDigest {
    GetDigest {
        bucket: bucket.name.clone(),
        owner: bucket.owner.clone(),
    }
}

impl Exchange {
    /// Returns the digest of a bucket.
    ///
    /// # Errors
    /// See [`SiteError`].
    #[boxed]
    pub async fn digest(&self, bucket: &Bucket) -> Result<Digest, SiteError> {
        self.require_members().await?;
        if bucket.is_local {
            return Err(SiteError::Conflict(
                "a local bucket has no digest".to_owned(),
            ));
        }
        let answer = self
            .service
            .path
            .metadata
            .digest(digest_query(bucket))
            .await?;
        digest_of(&answer).ok_or_else(|| SiteError::Other(cairn_objects::Code::NoSuchBucket.into()))
    }

    /// Compares a bucket with that of another site for a few seconds, from a cursor on.
    ///
    /// # Errors
    /// See [`SiteError`].
    #[boxed]
    pub async fn compare(
        &self,
        bucket: &Bucket,
        site: &str,
        after: Option<&str>,
    ) -> Result<Comparison, SiteError> {
        let members = self.require_members().await?;
        let data = after.and_then(DataPosition::parse);
        let mut after = cursor(after.filter(|_| data.is_none()))?;
        let peer = members.peer_named(site)?;
        if bucket.is_local {
            return Ok(Comparison {
                local: true,
                ..Comparison::default()
            });
        }
        self.require_network()?;
        self.require_floor(peer).await?;
        let to = members::address_of(&peer.public_key, &peer.addresses);
        let clock = &self.service.clock;
        let (here, there) = tokio::join!(
            self.service.path.metadata.digest(digest_query(bucket)),
            self.call_patiently(&to, Call::Digest(digest_query(bucket)))
        );
        let here = here?;
        let PeerAnswer::Other(Outcome::Digest(there)) = there? else {
            return Err(UNEXPECTED.into());
        };
        let mut result = Comparison {
            here: digest_of(&here),
            there: digest_of(&there),
            in_step: here.vector == there.vector,
            ..Comparison::default()
        };
        let until = clock.monotonic() + tuning::COMPARE_TIME;
        let mut is_done =
            data.is_some() || (!here.versions.is_empty() && here.versions == there.versions);
        while !is_done
            && clock.monotonic() < until
            && result.differences.len() < tuning::DIFFERENCES_MAX
        {
            after = self
                .compare_range(bucket, &to, after, &mut result.differences)
                .await?;
            is_done = after.is_empty();
        }
        result.next = (!is_done).then(|| hex::encode(after));
        if is_done {
            let data = data.unwrap_or(DataPosition::Here(String::new()));
            Box::pin(self.compare_data(bucket, peer, data, &mut result)).await?;
        }
        Ok(result)
    }

    /// Compares the next range, and returns its end.
    async fn compare_range(
        &self,
        bucket: &Bucket,
        to: &SiteAddress,
        after: Bytes,
        found: &mut Vec<Difference>,
    ) -> Result<Bytes, SiteError> {
        let metadata = &self.service.path.metadata;
        let ask = async |query| match self.call_patiently(to, Call::Scan(query)).await? {
            PeerAnswer::Other(Outcome::Scanned(scanned)) => Ok(scanned),
            _ => Err(UNEXPECTED),
        };
        let mut query = ScanVersions {
            bucket: bucket.name.clone(),
            owner: bucket.owner.clone(),
            after,
            ..ScanVersions::default()
        };
        let here = metadata.scan(query.clone()).await?;
        query.last = here.last.clone();
        if ask(query.clone()).await? == here {
            return Ok(query.last);
        }
        query.listed = true;
        loop {
            let (here, there) = tokio::join!(metadata.scan(query.clone()), ask(query.clone()));
            let (more, last) = differences(here?, there?);
            found.extend(more);
            if last == query.last || last <= query.after || found.len() >= tuning::DIFFERENCES_MAX {
                return Ok(last);
            }
            query.after = last;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(versions: &[(&'static str, u8)], last: &'static str) -> ScannedVersions {
        let version = |(key, hash): &(&'static str, u8)| ScannedVersion {
            cursor: (*key).into(),
            key: (*key).into(),
            hash: vec![*hash].into(),
            ..ScannedVersion::default()
        };
        ScannedVersions {
            versions: versions.iter().map(version).collect(),
            last: last.into(),
            ..ScannedVersions::default()
        }
    }

    #[test]
    fn lists_are_compared_only_as_far_as_both_reach() {
        let here = listed(&[("a", 1), ("b", 1), ("d", 1), ("e", 1)], "");
        let (found, last) = differences(here, listed(&[("b", 2), ("c", 1), ("d", 1)], "d"));
        let found: Vec<_> = found
            .iter()
            .map(|one| (one.key.as_str(), one.here, one.there))
            .collect();
        assert_eq!(
            (found, last),
            (
                vec![("a", true, false), ("b", true, true), ("c", false, true)],
                "d".into()
            )
        );
    }
}
