//! The versions that wait for the coding of their storage class.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::limits;
use cairn_wire::metadata::{ListRecodings, Recoding, RecodingsAnswer};

use super::{QueryError, Rows, objects, page_size, versions};
use crate::keyspace::KeyKind as _;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::recoding::RecodingKey;

/// The first of these versions, with what is needed to read their chunks.
pub(crate) fn list(rows: &Rows<'_>, query: &ListRecodings) -> Result<RecodingsAnswer, QueryError> {
    let all = [RecodingKey::PREFIX];
    let mut answer = RecodingsAnswer::default();
    let most = page_size(query.limit, limits::RECODINGS_PER_ANSWER);
    let waiting = rows.scan_from::<RecodingKey>(Bound::Included(&all), &all);
    for row in waiting.take(most) {
        let (at, _) = row?;
        let version = Bytes::copy_from_slice(&at.version.to_bytes());
        let bucket = rows.get(&BucketKey(at.bucket))?;
        let found = match &bucket {
            Some(bucket) => versions::by_id(rows, bucket.id, &at.key, &version)?,
            None => None,
        };
        let object = found.map(|row| objects::read(rows, at.key.clone(), row, true));
        let (domain, bucket_name) = bucket
            .map(|bucket| (bucket.domain, bucket.name))
            .unwrap_or_default();
        answer.recodings.push(Recoding {
            bucket: at.bucket,
            key: at.key.clone().into(),
            version,
            domain,
            object: object.transpose()?,
            bucket_name,
        });
    }
    Ok(answer)
}
