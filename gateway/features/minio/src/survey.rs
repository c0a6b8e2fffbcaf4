//! Reads all metadata of a volume once, so that nobody relies on an import that cannot finish.

use std::collections::BTreeMap;
use std::path::Path;

use cairn_digest::Sha256;
use cairn_s3::digest::hex_digits;

use crate::content::Content;
use crate::walk::{self, Walk};
use crate::{Unreadable, Volume, response, tuning, xl_meta};

/// The number of keys in each bucket.
pub type KeyCounts = BTreeMap<String, u64>;

/// What a volume contains.
#[derive(Debug, Default)]
pub struct Survey {
    /// The number of versions and delete markers.
    pub versions: u64,
    /// Their length.
    pub bytes: u64,
    /// A digest of all versions, bucket settings and IAM records.
    pub digest: String,
    /// The keys with at least one version or delete marker.
    pub keys: KeyCounts,
}

struct Surveyor<'a> {
    volume: &'a Volume,
    survey: Survey,
    keys: u64,
    digest: Sha256,
    problems: Vec<Unreadable>,
}

impl Surveyor<'_> {
    fn add(&mut self, field: impl AsRef<[u8]>) {
        self.digest
            .update((field.as_ref().len() as u64).to_le_bytes());
        self.digest.update(field);
    }

    fn iam(&mut self) -> Result<(), Unreadable> {
        for (file, records) in self.volume.iam()? {
            self.add(file);
            self.add(serde_json::Value::Object(records).to_string());
        }
        Ok(())
    }

    fn buckets(&mut self) -> Result<(), Unreadable> {
        let volume = self.volume;
        for bucket in volume.buckets()? {
            self.add(bucket.as_str());
            for document in volume.settings(bucket.as_str())?.values() {
                self.add(document);
            }
            let root = volume.bucket(bucket.as_str())?;
            let earlier_keys = self.keys;
            for key in Walk::new(&volume.listings, &root, "", "")? {
                if let Err(problem) = key.and_then(|key| self.key(&root, &key)) {
                    self.problems.push(problem);
                }
                if self.problems.len() >= tuning::PROBLEMS_MAX {
                    return Ok(());
                }
            }
            let keys = self.keys - earlier_keys;
            self.survey.keys.insert(bucket.as_str().to_owned(), keys);
        }
        Ok(())
    }

    fn key(&mut self, root: &Path, key: &str) -> Result<(), Unreadable> {
        // Stored digests and key counts include the versions that await their purge.
        let versions = self.volume.records(root, key)?;
        if versions.is_empty() {
            return Ok(());
        }
        self.add(key);
        for version in versions.iter() {
            self.survey.versions += u64::from(!version.awaits_purge);
            self.add(version.modified.millis().to_le_bytes());
            let Some(content) = Content::of(root, key, version) else {
                continue;
            };
            if !version.awaits_purge {
                content.check()?;
                let described = response::check_headers(&content.object);
                described.map_err(|error| Unreadable::new(&content.folder, error))?;
                self.survey.bytes = self.survey.bytes.saturating_add(content.object.length);
            }
            self.add(&content.object.etag);
            for (name, value) in &content.object.headers {
                self.add(name);
                self.add(value);
            }
        }
        self.keys += 1;
        if self.keys.is_multiple_of(tuning::PROGRESS_EVERY) {
            tracing::info!(keys = self.keys, "checking MinIO's volume");
        }
        Ok(())
    }
}

impl Volume {
    /// Counts the keys of a bucket without reading their files.
    pub(crate) fn count_keys(&self, bucket: &str) -> Result<u64, Unreadable> {
        let (root, mut count) = (self.bucket(bucket)?, 0);
        for key in Walk::new(&self.listings, &root, "", "")? {
            let folder = walk::folder_of(&root, &key?);
            count += u64::from(folder.is_some_and(|folder| folder.join(xl_meta::FILE).is_file()));
        }
        Ok(count)
    }

    /// Checks and counts everything except the contents of part files.
    ///
    /// # Errors
    /// The first files that cannot be imported.
    pub fn survey(&self) -> Result<Survey, Vec<Unreadable>> {
        let mut surveyor = Surveyor {
            volume: self,
            survey: Survey::default(),
            keys: 0,
            digest: Sha256::new(),
            problems: Vec::new(),
        };
        for outcome in [surveyor.iam(), surveyor.buckets()] {
            surveyor.problems.extend(outcome.err());
        }
        if !surveyor.problems.is_empty() {
            return Err(surveyor.problems);
        }
        Ok(Survey {
            digest: hex_digits(&surveyor.digest.finish()),
            ..surveyor.survey
        })
    }
}
