//! The manifest of a report, in the format of AWS. Batch jobs read it too.

use cairn_objects::{Code, S3Error};
use serde::{Deserialize, Serialize};

/// The version of the format.
const VERSION: &str = "2016-11-30";

/// The names of the formats.
pub(super) const CSV: &str = "CSV";
pub(super) const PARQUET: &str = "Parquet";

/// A list of the files of a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Manifest {
    /// The name of the bucket that the report is about.
    pub(crate) source_bucket: String,
    /// The ARN of the bucket that contains the files.
    destination_bucket: String,
    version: String,
    /// When the report began, in milliseconds since 1970.
    creation_timestamp: String,
    file_format: String,
    file_schema: String,
    /// The files.
    pub(crate) files: Vec<File>,
}

/// A file of a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct File {
    /// The key of the object.
    pub(crate) key: String,
    /// The length.
    pub(crate) size: u64,
    /// The MD5 in hexadecimal.
    #[serde(rename = "MD5checksum")]
    pub(crate) md5: String,
}

fn invalid(why: String) -> S3Error {
    S3Error::because(Code::InvalidArgument, why)
}

impl Manifest {
    /// Describes a report.
    pub(super) fn new(
        (source, target): (&str, &str),
        time_ms: u64,
        (format, schema): (&str, String),
        files: Vec<File>,
    ) -> Self {
        Self {
            source_bucket: source.to_owned(),
            destination_bucket: format!("arn:aws:s3:::{target}"),
            version: VERSION.to_owned(),
            creation_timestamp: time_ms.to_string(),
            file_format: format.to_owned(),
            file_schema: schema,
            files,
        }
    }

    /// Reads a manifest. The format of its files must be one that jobs can read.
    ///
    /// # Errors
    /// `InvalidArgument` that says why it cannot.
    pub(crate) fn read(json: &[u8]) -> Result<Self, S3Error> {
        let json = json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json);
        let read: Self = serde_json::from_slice(json)
            .map_err(|error| invalid(format!("this is no manifest of an inventory: {error}")))?;
        if read.file_format == CSV {
            Ok(read)
        } else {
            Err(invalid(format!(
                "the inventory has the format {}, and jobs can read {CSV}",
                read.file_format
            )))
        }
    }

    /// Returns the document.
    pub(super) fn to_json(&self) -> Result<Vec<u8>, S3Error> {
        serde_json::to_vec_pretty(self).map_err(|error| {
            tracing::error!(%error, "the manifest of an inventory cannot be written");
            S3Error::new(Code::InternalError)
        })
    }

    /// Returns the bucket that contains the files.
    pub(crate) fn bucket(&self) -> &str {
        let arn = &self.destination_bucket;
        arn.rsplit(':').next().unwrap_or(arn)
    }

    /// Returns a line with the names of the columns.
    pub(crate) fn header(&self) -> String {
        format!("{}\n", self.file_schema)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_of_aws_is_read() {
        let json = r#"{
            "sourceBucket": "photos", "destinationBucket": "arn:aws:s3:::reports", "version": "2016-11-30",
            "creationTimestamp": "1514944800000", "fileFormat": "CSV", "fileSchema": "Bucket, Key, VersionId",
            "files": [{"key": "a/data/1.csv.gz", "size": 9, "MD5checksum": "f11166069f1990abeb9c97ace9cdfabc"}]
        }"#;
        let read = Manifest::read(json.as_bytes()).unwrap();
        assert_eq!(
            (read.source_bucket.as_str(), read.bucket()),
            ("photos", "reports")
        );
        assert_eq!(read.header(), "Bucket, Key, VersionId\n");
        assert_eq!(Manifest::read(&read.to_json().unwrap()).unwrap(), read);
        let other = json.replace("CSV", "ORC");
        let refused = Manifest::read(other.as_bytes()).unwrap_err();
        assert!(refused.message().contains("ORC"), "{refused}");
    }
}
