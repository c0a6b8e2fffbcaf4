//! Finds the garbage for which a purge has to wait.

use cairn_wire::metadata::{CollectionAnswer, GetCollection};

use super::{Rows, changes};
use crate::apply::ApplyError;
use crate::keyspace::KeyKind;
use crate::keyspace::bucket::DeadBucketKey;
use crate::keyspace::cluster::CountersKey;
use crate::keyspace::condemned::CondemnedKey;
use crate::keyspace::manifest::ReleaseKey;
use crate::keyspace::upload::DeadUploadKey;

fn first<K: KeyKind>(rows: &Rows<'_>) -> Result<Option<K>, ApplyError> {
    let row = rows.scan::<K>(&[K::PREFIX]).next().transpose()?;
    Ok(row.map(|(key, _)| key))
}

pub(super) fn state(rows: &Rows<'_>, query: GetCollection) -> Result<CollectionAnswer, ApplyError> {
    let release = first::<ReleaseKey>(rows)?.filter(|key| key.epoch <= query.session);
    let chunk = first::<CondemnedKey>(rows)?.filter(|key| key.epoch <= query.session);
    let oldest = [
        first::<DeadBucketKey>(rows)?.map(|key| key.encode()),
        first::<DeadUploadKey>(rows)?.map(|key| key.encode()),
        release.map(|key| key.encode()),
        chunk.map(|key| key.encode()),
    ];
    let oldest: Vec<u8> = oldest.into_iter().flatten().flatten().collect();
    Ok(CollectionAnswer {
        last_session: rows.get(&CountersKey)?.unwrap_or_default().session,
        oldest: oldest.into(),
        has_expired_changes: changes::to_trim(rows)?.is_some(),
    })
}
