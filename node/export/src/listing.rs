//! Lists the objects to export, one row at a time.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use cairn_node::Fatal;
use cairn_state::keyspace::KeyKind;
use cairn_state::keyspace::bucket::BucketKey;
use cairn_state::keyspace::object::{ObjectKey, ObjectRow};
use cairn_store::{View, prefix_end};
use cairn_wire::metadata::Bucket;

use crate::folder::WantedFile;
use crate::names::{own_path, safe_path};

/// The current version of an object.
#[derive(Debug)]
pub(crate) struct Listed {
    pub(crate) bucket: Arc<Bucket>,
    pub(crate) key: Bytes,
    pub(crate) row: ObjectRow,
    /// Whether other keys begin with this key and a slash.
    is_also_folder: bool,
}

impl Listed {
    /// The file that the object should become. Of `a` and `a/b`, the folder keeps the name, because it may have many
    /// objects.
    pub(crate) fn file(&self) -> WantedFile {
        let bucket = &self.bucket.name;
        let own_path = match own_path(bucket, &self.key, self.row.length) {
            Ok(path) if self.is_also_folder && path.file.is_some() => {
                Err("its key is also the folder of other objects")
            }
            path => path,
        };
        WantedFile {
            own_path,
            safe_path: safe_path(bucket, &self.key, &self.row.version),
            length: self.row.length,
            modified_ms: self.row.shown_ms(),
        }
    }
}

/// The rows whose keys begin with `prefix`. The first error ends them, because a damaged table would repeat it.
fn scan<'a, K: KeyKind>(
    view: &'a dyn View,
    prefix: &[u8],
) -> impl Iterator<Item = Result<(K, K::Row), String>> + Send + use<'a, K> {
    let end = prefix_end(prefix);
    let rows = view.scan(Bound::Included(prefix), end.as_ref().map(Vec::as_slice));
    let mut has_failed = false;
    rows.map_while(move |row| {
        (!std::mem::replace(&mut has_failed, row.is_err())).then(|| {
            let (key, value) = row.map_err(|error| error.to_string())?;
            let decoded = K::decode(&key).and_then(|key| Ok((key, K::decode_row(&value)?)));
            decoded.map_err(|error| error.to_string())
        })
    })
}

fn objects<'a>(
    view: &'a dyn View,
    bucket: Bucket,
    prefix: &str,
) -> impl Iterator<Item = Result<Listed, String>> + Send + use<'a> {
    let bucket = Arc::new(bucket);
    let mut last = prefix.to_owned();
    let rows = scan::<ObjectKey>(view, &ObjectKey::keys_with(bucket.id, prefix.as_bytes()));
    let listed = rows.map(move |row| {
        let (ObjectKey { key, .. }, row) = row.map_err(|error| {
            let bucket = &bucket.name;
            format!("objects after {bucket}/{last} cannot be listed: {error}")
        })?;
        last = String::from_utf8_lossy(&key).into_owned();
        let below = ObjectKey::keys_with(bucket.id, &[&key[..], b"/"].concat());
        Ok(Listed {
            is_also_folder: matches!(scan::<ObjectKey>(view, &below).next(), Some(Ok(_))),
            bucket: Arc::clone(&bucket),
            key: key.into(),
            row,
        })
    });
    listed.filter(|listed| !matches!(listed, Ok(Listed { row, .. }) if row.delete_marker))
}

/// What a listing returns: an object, or the description of a part that cannot be listed.
pub(crate) type Listing<'a> = Box<dyn Iterator<Item = Result<Listed, String>> + Send + 'a>;

/// Lists the objects of all buckets, or of one.
///
/// # Errors
/// There is no bucket with that name.
pub(crate) fn list<'a>(
    view: &'a dyn View,
    only: Option<&'a str>,
    prefix: &'a str,
) -> Result<Listing<'a>, Fatal> {
    let buckets = move || {
        scan::<BucketKey>(view, &[BucketKey::PREFIX]).filter(move |row| match (row, only) {
            (Ok((_, bucket)), Some(name)) => bucket.name == name,
            _ => true,
        })
    };
    if let Some(name) = only
        && buckets().next().is_none()
    {
        return Err(Fatal::new(name, "the store has no bucket with this name"));
    }
    Ok(Box::new(buckets().flat_map(move |row| -> Listing<'a> {
        match row {
            Ok((_, bucket)) => Box::new(objects(view, bucket, prefix)),
            Err(error) => {
                let gap = format!("some buckets cannot be listed: {error}");
                Box::new(std::iter::once(Err(gap)))
            }
        }
    })))
}
