//! Copies objects within a store. No content passes through the client.

use cairn_model::limits::{PARTS_MAX, PUT_LEN_MAX};

use crate::attributes::{ENCRYPTION, STORAGE_CLASS, TAG_COUNT, TAGGING, add_directives};
use crate::forecast::check_allowed;
use crate::head::ObjectHead;
use crate::plain::{MultipartUpload, OldObject, written_etag};
use crate::quota_forecast::WriteSource;
use crate::{HeaderList, NameFilter, ObjectName, Result, TransferError, TransferRun, workers};

const COPIED_PART_LEN: u64 = 512 << 20;

/// Returns the values of `x-amz-copy-source-range` that cover an object.
fn part_ranges(size: u64) -> Vec<String> {
    let length = size.div_ceil(PARTS_MAX.into()).max(COPIED_PART_LEN);
    let range = |index: u64| {
        format!(
            "bytes={}-{}",
            index * length,
            size.min((index + 1) * length) - 1
        )
    };
    (0..size.div_ceil(length)).map(range).collect()
}

fn is_within(name: &ObjectName, folder: &ObjectName) -> bool {
    name.bucket == folder.bucket && name.key.starts_with(&folder.key)
}

fn is_kms(algorithm: &str) -> bool {
    algorithm.starts_with("aws:kms")
}

impl TransferRun<'_> {
    /// Copies an object. A folder gets the name of the object.
    ///
    /// # Errors
    /// The store has not confirmed the copy.
    pub fn copy_object(&self, from: &ObjectName, to: &ObjectName) -> Result<()> {
        from.check_is_object()?;
        let name = from.key.rsplit('/').next().unwrap_or_default();
        let to = to.joined(if to.is_folder() { name } else { "" });
        self.copy_one(from, &to)?;
        self.quota_forecast.check()
    }

    /// Copies the included objects in a folder, one page of the listing at a time. Those that fail are reported and
    /// [counted](Self::failures).
    ///
    /// # Errors
    /// The destination is inside the source, the listing has failed, or the store is unavailable.
    pub fn copy_folder(
        &self,
        from: &ObjectName,
        to: &ObjectName,
        filter: &NameFilter,
    ) -> Result<()> {
        let (from, to) = (from.as_folder(), to.as_folder());
        let check_outside = |target: &ObjectName| {
            if is_within(target, &from) {
                return Err(TransferError::new(
                    target,
                    "the destination is inside the source folder",
                ));
            }
            Ok(())
        };
        check_outside(&to)?;
        let listed = self.store.each_listed(&from, filter, |names| {
            // The root of a bucket cannot have a folder marker.
            let names = names
                .iter()
                .filter(|name| !(name.is_empty() && to.key.is_empty()));
            let copied = workers::map(names, |name| {
                self.check_store(&to)?;
                let target = to.joined(name);
                match check_outside(&target)
                    .and_then(|()| self.copy_one(&from.joined(name), &target))
                {
                    Err(error) if error.is_caused_by("NoSuchBucket") => return Err(error),
                    Err(error) => self.progress.fail(&error),
                    Ok(()) => {}
                }
                Ok(())
            });
            copied.map(drop)
        })?;
        if listed == 0 && !from.key.is_empty() {
            return Err(TransferError::new(&from, "no object has this prefix"));
        }
        self.quota_forecast.check()
    }

    fn copy_one(&self, from: &ObjectName, to: &ObjectName) -> Result<()> {
        let source = self.head(from).map_err(|error| error.concerning(from))?;
        self.count(to, self.write_copy(from, &source, to))
    }

    fn write_copy(&self, from: &ObjectName, source: &ObjectHead, to: &ObjectName) -> Result<()> {
        let found = source.headers.get("x-amz-version-id");
        let version_id = self.store.asked_version(found.map(String::as_str));
        if from.path() == to.path() && version_id.is_none() {
            return Err(TransferError::new(
                "not copied",
                "the source and the destination are the same object",
            ));
        }
        let store = self.store.for_destination();
        let writer = TransferRun::new(&store, self.wanted.clone(), self.is_dry);
        let (replaces, old) = match writer.old_object(to)? {
            OldObject::Absent | OldObject::Hidden => (false, HeaderList::new()),
            OldObject::Found(old) => (true, old.headers),
        };
        let mut headers = writer.headers_of_copy(&source.headers, &old, &to.bucket)?;
        let naming = self.source_headers(from.path_of_version(version_id), source);
        if self.is_dry {
            let permissions = writer.forecast.permissions("s3:PutObject", to);
            // A policy can demand headers, which the question cannot name.
            if self.wanted.headers.is_empty()
                && !headers.keys().any(|name| name.starts_with(ENCRYPTION))
            {
                check_allowed("s3:PutObject", permissions.as_ref())?;
            }
            self.quota_forecast.plan_write(
                permissions,
                source.size,
                WriteSource::Copy(from, version_id),
            );
        } else if source.size > PUT_LEN_MAX {
            if source.headers.contains_key(TAG_COUNT) && !headers.contains_key(TAGGING) {
                headers.insert(TAGGING.into(), writer.tags(from, version_id)?);
            }
            writer.copy_parts(to, &headers, &naming, source.size)?;
        } else {
            if !self.wanted.headers.is_empty() {
                add_directives(&mut headers);
            }
            headers.extend(naming);
            written_etag(
                &writer.make_object("PUT", &to.path(), &headers, &[])?,
                "CopyObjectResult",
            )?;
        }
        self.progress.add(source.size, 0);
        self.report_write("copy", to, replaces);
        Ok(())
    }

    /// Unless an option names an encryption, a copy gets the strongest of three: that of the `old` object that it
    /// replaces, that of its source, and the default of its bucket.
    fn headers_of_copy(
        &self,
        source: &HeaderList,
        old: &HeaderList,
        bucket: &str,
    ) -> Result<HeaderList> {
        let strength = |headers: &HeaderList| headers.get(ENCRYPTION).map(|name| is_kms(name));
        let stronger = if strength(source) > strength(old) {
            source
        } else {
            old
        };
        let leaves_it_to_bucket = strength(stronger) == Some(false)
            && self
                .store
                .default_encryption(bucket)?
                .is_some_and(|name| is_kms(&name));
        let mut headers = self.wanted.for_same_content(source);
        headers.retain(|name, _| {
            name != STORAGE_CLASS
                && !name.starts_with(ENCRYPTION)
                && !name.starts_with("x-amz-object-lock-")
        });
        let none = HeaderList::new();
        headers.extend(self.wanted.with_encryption_of(if leaves_it_to_bucket {
            &none
        } else {
            stronger
        }));
        Ok(headers)
    }

    fn copy_parts(
        &self,
        to: &ObjectName,
        headers: &HeaderList,
        naming: &HeaderList,
        size: u64,
    ) -> Result<()> {
        let upload = MultipartUpload::begin(self, to, headers)?;
        let etags = workers::map(
            part_ranges(size).into_iter().enumerate(),
            |(index, range)| {
                let mut headers = self.wanted.key_headers();
                headers.extend(naming.clone());
                headers.insert("x-amz-copy-source-range".into(), range);
                written_etag(
                    &self.store.send("PUT", &upload.part(index), &headers, &[])?,
                    "CopyPartResult",
                )
            },
        )?;
        upload.complete(&etags).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::limits::OBJECT_LEN_MAX;

    use super::*;

    #[test]
    fn parts_cover_an_object_of_any_size_within_the_limits_of_s3() {
        for size in [PUT_LEN_MAX + 1, 2 * PUT_LEN_MAX, OBJECT_LEN_MAX] {
            let ranges = part_ranges(size);
            assert!(ranges.len() <= PARTS_MAX as usize);
            let mut next = 0;
            for range in ranges {
                let last: u64 = range
                    .strip_prefix(&format!("bytes={next}-"))
                    .unwrap()
                    .parse()
                    .unwrap();
                assert!(last - next < PUT_LEN_MAX);
                next = last + 1;
            }
            assert_eq!(next, size);
        }
    }
}
