//! Finds out whether a destination still has a replica.

use std::collections::BTreeMap;

use cairn_objects::VersionId;
use cairn_s3::client::StoredVersion;
use cairn_wire::metadata::Object;
use http::Method;

use crate::fault::CopyFault;
use crate::key::is_copy;
use crate::remote::{self, RemoteBucket};

/// What a destination has said about data that it cannot read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum KnownDamage {
    /// It was not asked.
    #[default]
    NotAsked,
    /// It does not know the question.
    NotReported,
    /// It knows of none.
    Absent,
    /// It has to be asked about each version.
    Possible,
}

/// A page of the versions in a destination, which saves a request for each of them. Stores sort keys differently and can
/// have any number of other objects, so it proves nothing about a version that it lacks.
#[derive(Debug, Default)]
pub(crate) struct KnownVersions {
    /// From the newest to the oldest.
    by_key: BTreeMap<String, Vec<StoredVersion>>,
    pub(crate) damage: KnownDamage,
}

impl KnownVersions {
    pub(crate) fn new(versions: Vec<StoredVersion>) -> Self {
        let mut known = Self::default();
        for version in versions {
            known
                .by_key
                .entry(version.key.clone())
                .or_default()
                .push(version);
        }
        known
    }

    pub(crate) fn of_key(&self, key: &str) -> &[StoredVersion] {
        self.by_key.get(key).map_or(&[], Vec::as_slice)
    }

    /// Returns whether the page proves that a replica exists. The ID `null` can name the object of somebody else.
    pub(crate) fn proves(&self, key: &str, id: &str) -> bool {
        let has_id = |version: &StoredVersion| version.version_id.as_deref() == Some(id);
        id != VersionId::NULL && self.of_key(key).iter().any(has_id)
    }
}

/// Asks for the replica with this ID. `source` is `None` if it was deleted. The caller has listed the bucket, so a refusal
/// is about the version.
pub(crate) async fn has_replica(
    remote: &RemoteBucket<'_>,
    key: &str,
    id: &str,
    source: Option<&Object>,
) -> Result<bool, CopyFault> {
    let mut head = remote::call(Method::HEAD, key, &[("versionId", id)]);
    remote::set(&mut head.headers, "x-amz-checksum-mode", "ENABLED");
    match remote.send(head).await {
        Ok(described) if id == VersionId::NULL => {
            Ok(source.is_some_and(|source| is_copy(source, &described)))
        }
        // A store without versions can ignore the parameter.
        Ok(described) => Ok(remote::version_id(&described) == id),
        // The version is a delete marker.
        Err(fault) if fault.status == 405 => Ok(source.is_none_or(|source| source.delete_marker)),
        // A store that has replaced another one refuses the form of its IDs with 400.
        Err(fault) if matches!(fault.status, 400 | 404) => Ok(false),
        Err(fault) => Err(fault),
    }
}
