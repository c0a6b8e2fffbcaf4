//! A report that is being written.
//!
//! Each step writes a file. A repeated step writes it again, under the same name. The report describes the time at
//! which it began: it leaves out versions that are newer. A bucket that does not keep versions is listed as each page
//! finds it.

use bytes::Bytes;
use cairn_model::limits;
use cairn_objects::settings::{Format, Inventory, InventoryConfiguration, Replication};
use cairn_objects::{BucketName, Code, ObjectKey, S3Error, Timestamp};
use cairn_service::Service;
use cairn_service::objects::{PutObject, plain};
use cairn_service::version_scan::{ScanStart, VersionScan};
use cairn_wire::metadata as wire;
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};

use super::TRIES;
use super::columns::{Column, Listed, Value};
use super::csv::Csv;
use super::manifest::{self, Manifest};
use super::parquet::{self, Parquet};
use crate::{Failure, Tally, Work};

/// The rows of a file.
const ROWS: u64 = 200_000;
/// The length of its values at which it ends earlier.
const LENGTH: usize = 64 << 20;
/// The versions whose replication status is looked up at the same time.
const LOOKUPS: usize = 32;

/// What is known about a report between two steps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Report {
    /// The bucket and its ID.
    bucket: String,
    bucket_id: u64,
    /// The ID of the inventory, and when it was stored. If it changes, the report is given up.
    inventory: String,
    stored_ms: u64,
    /// The time that the report describes.
    time_ms: u64,
    /// The part of the file names that no other report has.
    unique: String,
    /// The last version that was read, or `None` at the beginning.
    place: Option<Place>,
    /// Whether all versions were read, and only the manifest is missing.
    is_listed: bool,
    /// The length and the MD5 of each file.
    files: Vec<(u64, String)>,
}

/// A version of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Place {
    key: String,
    /// The row version in hexadecimal.
    version: String,
    /// Whether the version that was the newest one at the time of the report has been read.
    is_seen: bool,
}

/// A file that is being written.
enum File {
    Csv(Csv),
    Parquet(Parquet),
}

impl File {
    fn new(format: Format, columns: &[Column]) -> Self {
        match format {
            Format::Csv => Self::Csv(Csv::new()),
            Format::Parquet => Self::Parquet(Parquet::new(columns)),
        }
    }

    fn add(&mut self, values: &[Value<'_>]) {
        match self {
            Self::Csv(file) => file.add(values),
            Self::Parquet(file) => file.add(values),
        }
    }

    fn len(&self) -> usize {
        match self {
            Self::Csv(file) => file.len(),
            Self::Parquet(file) => file.len(),
        }
    }

    fn finish(self) -> Bytes {
        match self {
            Self::Csv(file) => file.finish().into(),
            Self::Parquet(file) => file.finish().into(),
        }
    }
}

/// What the objects of a report have in common.
struct Target<'a> {
    service: &'a Service,
    source: &'a wire::Bucket,
    configuration: &'a InventoryConfiguration,
    replication: Option<&'a Replication>,
}

impl Target<'_> {
    /// Returns the beginning of the keys.
    fn prefix(&self) -> String {
        self.configuration.target_prefix(&self.source.name)
    }

    /// Fills in the replication status of versions.
    async fn add_replication(&self, versions: &mut [Listed<'_>]) -> Result<(), S3Error> {
        let (service, rules) = (self.service, self.replication);
        for batch in versions.chunks_mut(LOOKUPS) {
            let lookups = batch
                .iter()
                .map(|one| service.listed_replication_status(self.source, rules, one.version));
            let statuses = try_join_all(lookups).await?;
            for (listed, status) in batch.iter_mut().zip(statuses) {
                listed.replication = status;
            }
        }
        Ok(())
    }

    async fn write(&self, key: String, kind: &str, bytes: Bytes) -> Result<(), S3Error> {
        let key = ObjectKey::parse(key)?;
        let access = self
            .service
            .inventory_access(self.source, self.configuration, &key);
        let access = access.await?;
        let put = PutObject {
            encryption: self.configuration.encryption(),
            ..plain(&key, kind)
        };
        self.service.put_made(&access, put, bytes).await.map(drop)
    }
}

impl Report {
    /// Begins a report that describes the bucket as it is at this time.
    pub(super) fn begin(
        service: &Service,
        bucket: &wire::Bucket,
        inventory: &Inventory,
        time_ms: u64,
    ) -> Self {
        let mut unique = [0; 16];
        service.entropy.fill(&mut unique);
        Self {
            bucket: bucket.name.clone(),
            bucket_id: bucket.id,
            inventory: inventory.configuration.id.clone(),
            stored_ms: inventory.stored_ms,
            time_ms,
            unique: hex::encode(unique),
            place: None,
            is_listed: false,
            files: Vec::new(),
        }
    }

    /// Writes the next file or the manifest. Returns `None` if the report is complete, or was given up.
    pub(super) async fn advance(
        mut self,
        work: &Work<'_>,
        tally: &mut Tally,
    ) -> Result<Option<Self>, S3Error> {
        match self.write(work, tally).await {
            Ok(true) => Ok(Some(self)),
            Ok(false) => Ok(None),
            Err(error)
                if error.status() >= 500 && error.status() != 501 && work.troubles < TRIES =>
            {
                Err(error)
            }
            Err(error) => {
                tally.failures.push(Failure {
                    bucket: self.bucket,
                    key: format!("?inventory&id={}", self.inventory),
                    version_id: None,
                    error,
                });
                Ok(None)
            }
        }
    }

    /// Does the next part. Returns whether there is more to do.
    async fn write(&mut self, work: &Work<'_>, tally: &mut Tally) -> Result<bool, S3Error> {
        let service = work.service;
        let bucket = service.bucket(&BucketName::parse(&self.bucket)?).await?;
        let Some(bucket) = bucket.filter(|bucket| bucket.id == self.bucket_id) else {
            return Ok(false);
        };
        let settings = service.settings(&bucket).await?;
        let is_own = |one: &&Inventory| {
            one.configuration.id == self.inventory && one.stored_ms == self.stored_ms
        };
        let Some(inventory) = settings.stored_inventories().find(is_own) else {
            return Ok(false);
        };
        let target = Target {
            service,
            source: &bucket,
            configuration: &inventory.configuration,
            replication: settings.replication.as_ref(),
        };
        if self.is_listed {
            self.write_manifest(&target).await?;
            return Ok(false);
        }
        if self.files.len() == limits::INVENTORY_FILES_MAX {
            let most = ROWS * limits::INVENTORY_FILES_MAX as u64;
            let message = format!("an inventory has at most {most} versions");
            return Err(S3Error::because(Code::InvalidArgument, message));
        }
        let columns = Column::of(target.configuration);
        let mut file = File::new(target.configuration.format(), &columns);
        let rows = self.fill(work, &target, &columns, &mut file).await?;
        if rows != 0 {
            let bytes = file.finish();
            let length = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
            let md5 = hex::encode(cairn_digest::Md5::of(&bytes));
            let key = self.file_key(&target, self.files.len());
            target.write(key, "application/octet-stream", bytes).await?;
            self.files.push((length, md5));
            tally.objects += rows;
            tally.bytes += length;
        }
        Ok(true)
    }

    /// Adds versions to a file until it is long enough. Returns their number.
    async fn fill(
        &mut self,
        work: &Work<'_>,
        target: &Target<'_>,
        columns: &[Column],
        file: &mut File,
    ) -> Result<u64, S3Error> {
        let mut rows = 0;
        let mut scan = self.scan(target);
        while rows < ROWS && file.len() < LENGTH && !self.is_listed {
            let page = scan
                .next_page(target.service, limits::LIST_KEYS_MAX)
                .await?;
            let mut seen = match &self.place {
                Some(place) if place.is_seen => place.key.clone(),
                _ => String::new(),
            };
            let mut selected = Vec::new();
            for version in &page.versions {
                let key = text(&version.key)?;
                let Some(is_latest) = self.select(version, key, &mut seen) else {
                    continue;
                };
                if !target.configuration.has_all_versions() && (!is_latest || version.delete_marker)
                {
                    continue;
                }
                selected.push(Listed {
                    bucket: target.source,
                    key,
                    version,
                    is_latest,
                    replication: None,
                });
            }
            if columns.iter().any(|column| column.is_replication()) {
                target.add_replication(&mut selected).await?;
            }
            for listed in &selected {
                let values: Vec<_> = columns.iter().map(|one| one.value(listed)).collect();
                file.add(&values);
                rows += 1;
            }
            let key = text(&page.next_key)?.to_owned();
            self.is_listed = !page.truncated;
            self.place = Some(Place {
                is_seen: seen == key,
                key,
                version: hex::encode(&page.next_version),
            });
            // A file is written in one step, however long this takes, and only a pause of the job cuts it short. Before its
            // first row, there is none yet.
            if !work.goes_on().await && (rows == 0 || work.is_stopping()) {
                break;
            }
        }
        Ok(rows)
    }

    /// Resumes the scan after the last version that was read.
    fn scan(&self, target: &Target<'_>) -> VersionScan {
        let start = match &self.place {
            Some(place) => ScanStart::stored(place.key.clone().into(), &place.version),
            None => ScanStart::First,
        };
        let prefix = Bytes::copy_from_slice(target.configuration.prefix().as_bytes());
        VersionScan::new(target.source.id, start).with_prefix(prefix)
    }

    /// Returns whether a version was the newest one of its key at the time of the report, or `None` if it did not exist
    /// yet. `seen` is the last key whose newest version was found.
    fn select(&self, version: &wire::ListedVersion, key: &str, seen: &mut String) -> Option<bool> {
        // What a null version has replaced is gone, so the report has the new one.
        if version.versioned && version.modified_ms.max(version.renamed_ms) > self.time_ms {
            return None;
        }
        let is_latest = seen != key;
        if is_latest {
            key.clone_into(seen);
        }
        Some(is_latest)
    }

    fn file_key(&self, target: &Target<'_>, number: usize) -> String {
        let ending = match target.configuration.format() {
            Format::Csv => "csv.gz",
            Format::Parquet => "parquet",
        };
        format!("{}data/{}-{number}.{ending}", target.prefix(), self.unique)
    }

    /// Writes the manifest with its MD5, and the one for Hive.
    async fn write_manifest(&self, target: &Target<'_>) -> Result<(), S3Error> {
        let files = self.files.iter().enumerate();
        let files = files.map(|(number, (size, md5))| manifest::File {
            key: self.file_key(target, number),
            size: *size,
            md5: md5.clone(),
        });
        let files: Vec<_> = files.collect();
        let bucket = target.configuration.target();
        let links = files
            .iter()
            .map(|file| format!("s3://{bucket}/{}\n", file.key));
        let links: String = links.collect();
        let columns = Column::of(target.configuration);
        let format = match target.configuration.format() {
            Format::Csv => {
                let names: Vec<&str> = columns.iter().map(|column| column.name).collect();
                (manifest::CSV, names.join(", "))
            }
            Format::Parquet => (manifest::PARQUET, parquet::schema(&columns)),
        };
        let buckets = (target.source.name.as_str(), bucket);
        let manifest = Manifest::new(buckets, self.time_ms, format, files).to_json()?;
        let md5 = hex::encode(cairn_digest::Md5::of(&manifest));
        let prefix = target.prefix();
        let minute = minute(Timestamp::from_millis(self.time_ms));
        let hive = format!("{prefix}hive/dt={}/symlink.txt", minute.replace('T', "-"));
        let folder = format!("{prefix}{minute}Z");
        // The checksum is written last, so programs that wait for it find all files.
        for (key, kind, content) in [
            (hive, "text/plain", Bytes::from(links)),
            (
                format!("{folder}/manifest.json"),
                "application/json",
                Bytes::from(manifest),
            ),
            (
                format!("{folder}/manifest.checksum"),
                "text/plain",
                Bytes::from(md5),
            ),
        ] {
            target.write(key, kind, content).await?;
        }
        Ok(())
    }
}

/// Returns a time as `2030-01-31T12-00`.
fn minute(time: Timestamp) -> String {
    let text = time.to_iso8601();
    text.get(..16).unwrap_or_default().replace(':', "-")
}

fn text(key: &Bytes) -> Result<&str, S3Error> {
    std::str::from_utf8(key).map_err(|_| S3Error::new(Code::InternalError))
}
