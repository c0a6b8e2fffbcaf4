//! Lists the objects to export, one row at a time.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use cairn_host::Fatal;
use cairn_state::keyspace::KeyKind;
use cairn_state::keyspace::bucket::BucketKey;
use cairn_state::keyspace::object::{ObjectKey, ObjectRow};
use cairn_store::{View, prefix_end};
use cairn_wire::metadata::Bucket;

use super::folder::WantedFile;
use super::names::{own_path, safe_path};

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

/// The rows whose keys begin with `prefix`. An error stands for the rows in a damaged part of a table.
fn scan<'a, K: KeyKind>(
    view: &'a dyn View,
    prefix: &[u8],
) -> impl Iterator<Item = Result<(K, K::Row), String>> + Send + use<'a, K> {
    let (end, prefix_len) = (prefix_end(prefix), prefix.len());
    let scan_from =
        move |key: &[u8]| view.scan(Bound::Included(key), end.as_ref().map(Vec::as_slice));
    let mut last = Bytes::copy_from_slice(prefix);
    let mut rows = Some(scan_from(prefix));
    std::iter::from_fn(move || {
        if rows.is_none() {
            last = first_after_damage(view, &last, prefix_len)?;
            rows = Some(scan_from(&last));
        }
        Some(match rows.as_mut()?.next()? {
            Ok((key, value)) => {
                let decoded = K::decode(&key).and_then(|key| Ok((key, K::decode_row(&value)?)));
                last = key;
                decoded.map_err(|error| error.to_string())
            }
            Err(error) => {
                rows = None;
                Err(error.to_string())
            }
        })
    })
}

/// The first readable key behind the damage that follows `last`, among the keys that share `prefix_len` bytes with `last`.
/// The search jumps ever further ahead, and reads backwards from there.
fn first_after_damage(view: &dyn View, last: &[u8], prefix_len: usize) -> Option<Bytes> {
    (prefix_len..=last.len()).rev().find_map(|len| {
        let end = prefix_end(last.get(..len)?);
        let mut first = None;
        for row in view.scan_back(Bound::Excluded(last), end.as_ref().map(Vec::as_slice)) {
            match row {
                Ok((key, _)) => first = Some(key),
                Err(_) => break,
            }
        }
        first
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
            format!("some objects after {bucket}/{last} cannot be listed: {error}")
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
