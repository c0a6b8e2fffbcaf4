//! Describes the keys of a bucket by what all sites must agree on.

use std::collections::BTreeMap;

use cairn_state::keyspace::annotation::AnnotationKey;
use cairn_state::keyspace::object::{ObjectKey, ObjectRow};
use cairn_state::keyspace::version::VersionKey;
use cairn_state::query;
use cairn_store::View;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GetBucket, Query};

use crate::metadata::rows_in;

/// A description of each key that exists.
pub type KeyStates = BTreeMap<String, String>;

fn bucket_id(view: &dyn View, bucket: &str) -> Option<u64> {
    let asked = Asked::GetBucket(GetBucket {
        name: bucket.to_owned(),
        known_settings: None,
    });
    let answer = query::answer(view, Query { query: Some(asked) });
    match answer.unwrap().answer {
        Some(Kind::Buckets(mut found)) => Some(found.buckets.pop()?.id),
        other => panic!("{other:?}"),
    }
}

/// Returns the current objects whose keys begin with `prefix`.
#[must_use]
pub fn current_objects(view: &dyn View, bucket: &str, prefix: &str) -> Vec<(String, ObjectRow)> {
    let Some(id) = bucket_id(view, bucket) else {
        return Vec::new();
    };
    let rows = rows_in::<ObjectKey>(view, &ObjectKey::keys_with(id, prefix.as_bytes()));
    rows.into_iter()
        .map(|(key, row)| (String::from_utf8(key.key).unwrap(), row))
        .collect()
}

/// Like [`current_objects`], with older versions and delete markers.
#[must_use]
pub fn all_versions(view: &dyn View, bucket: &str, prefix: &str) -> Vec<(String, ObjectRow)> {
    let mut all = current_objects(view, bucket, prefix);
    if let Some(id) = bucket_id(view, bucket) {
        let rows = rows_in::<VersionKey>(view, &VersionKey::keys_with(id, prefix.as_bytes()));
        let rows = rows.into_iter();
        all.extend(rows.map(|(key, row)| (String::from_utf8(key.key).unwrap(), row)));
    }
    all
}

/// Describes the keys that begin with `prefix`: their versions, with ETags, tags and annotations.
#[must_use]
pub fn key_states(view: &dyn View, bucket: &str, prefix: &str) -> KeyStates {
    let mut states = KeyStates::new();
    for (key, row) in all_versions(view, bucket, prefix) {
        let state = states.entry(key).or_default();
        let attributes = row.attributes.unwrap_or_default();
        *state += &format!("[{} {:.8}", hex::encode(&row.version), attributes.etag);
        for tag in attributes.tags {
            *state += &format!(" tag={}", tag.value);
        }
        if let Some(annotations) = row.annotations {
            let manifest = annotations.manifest.as_ref().try_into().unwrap();
            let prefix = AnnotationKey::names_with(manifest, "");
            for (key, annotation) in rows_in::<AnnotationKey>(view, &prefix) {
                // A site keeps a row for a deleted annotation.
                if !annotation.etag.is_empty() {
                    *state += &format!(" {}={:.8}", key.name, annotation.etag);
                }
            }
        }
        state.push(']');
    }
    states
}
