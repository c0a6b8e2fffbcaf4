//! The versioning of a shared bucket. It only ever keeps more: from none over suspended to enabled. A bucket without this
//! setting has it enabled, as all buckets of sites below feature level 18 have.

use bytes::Bytes;
use cairn_sites::Stamp;
use cairn_wire::metadata::{Bucket, BucketPart, Versioning};
use prost::Message as _;

use super::buckets::Shared;

pub(crate) const VERSIONING: u32 = BucketPart::Versioning as u32;

pub(super) fn document(versioning: Versioning) -> Bytes {
    let fields = Bucket {
        versioning: versioning.into(),
        ..Bucket::default()
    };
    fields.encode_to_vec().into()
}

fn of_document(document: Option<&Bytes>) -> Versioning {
    let fields = document.and_then(|document| Bucket::decode(document.clone()).ok());
    fields.map_or(Versioning::Enabled, |fields| fields.versioning())
}

/// Gives a bucket that is new among the sites its versioning.
pub(super) fn begin(shared: &mut Shared, stamp: Stamp, bucket: &Bucket) {
    if bucket.versioning() != Versioning::Enabled {
        shared.set(stamp, VERSIONING, document(bucket.versioning()));
    }
}

/// Returns the one of two conflicting settings that keeps more.
pub(super) fn stricter(earlier: Option<&Bytes>, later: &Bytes) -> Bytes {
    match (of_document(earlier), of_document(Some(later))) {
        (Versioning::None, other) | (other, Versioning::None) => document(other),
        (Versioning::Suspended, Versioning::Suspended) => document(Versioning::Suspended),
        _ => document(Versioning::Enabled),
    }
}

/// Gives the ordinary row of a bucket the versioning of its setting, if it has one.
pub(super) fn apply(shared: &Shared, bucket: &mut Bucket) {
    let Some(setting) = shared.settings.get(&VERSIONING) else {
        return;
    };
    let versioning = of_document(Some(&setting.value));
    if versioning == Versioning::Enabled || bucket.object_lock {
        bucket.set_versioning(Versioning::Enabled);
        bucket.versioned_since_ms = setting.stamp.time_ms;
    } else {
        bucket.set_versioning(versioning);
        bucket.versioned_since_ms = 0;
    }
}
