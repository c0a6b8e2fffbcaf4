//! The report of a job: a CSV file that lists the objects for which it has failed or that it has kept, and the
//! versions that it has healed.
//!
//! ```text
//!   bucket,key,version_id,code,message
//!   photos,2026/a%20b.jpg,,AccessDenied,"Access Denied because object protected by object lock."
//! ```
//!
//! Keys are percent-encoded, as in the inventories of S3, so a report can be submitted as the list of objects of another
//! job. It is stored in pages beside the job, together with the steps. At the end it is written to an object if the
//! submitter asked for this, and before that when there is no room left for more pages.

use bytes::Bytes;
use cairn_identity::Origin;
use cairn_model::limits;
use cairn_objects::{BucketName, ObjectKey, S3Error};
use cairn_service::access::{BucketRequest, Intent, Writing};
use cairn_service::{BucketAccess, Service};
use cairn_wire::metadata as wire;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::kind::{Effect, Failure, HealedVersion, ObjectChange, Tally};
use super::pages;
use super::progress::Destination;

/// The first line of each report.
const HEADER: &str = "bucket,key,version_id,code,message\n";
/// The characters of a key that are encoded in lists and reports.
pub const ENCODED: AsciiSet = NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'/');

const PAGE: u64 = limits::JOB_PAGE_LEN_MAX as u64;

/// The end of the report of a job that this gateway works on.
#[derive(Debug, Default)]
pub(super) struct Report {
    /// The length of the whole report.
    length: u64,
    /// The text of its last page.
    page: Vec<u8>,
}

impl Report {
    /// Reads the end of a stored report. `length` is its length after the last step: an interrupted one may have
    /// stored more.
    pub(super) async fn open(service: &Service, job: &str, length: u64) -> Result<Self, S3Error> {
        let begun = length % PAGE;
        let mut page = Vec::new();
        if begun != 0 {
            let stored = pages::read(service, job, pages::REPORT, length - begun).await?;
            let kept = usize::try_from(begun).unwrap_or(usize::MAX);
            page.extend(stored.into_iter().take(kept));
        }
        Ok(Self { length, page })
    }

    pub(super) fn length(&self) -> u64 {
        self.length
    }

    /// Adds the lines of a step. Returns the pages that have changed. What there is no room for is left out.
    pub(super) fn add(&mut self, tally: &Tally) -> Vec<wire::JobPage> {
        let mut added = String::new();
        let lines = tally.failures.iter().map(line);
        let lines = lines.chain(tally.healed.iter().map(healed_line));
        for line in lines.chain(tally.changes.iter().filter_map(kept_line)) {
            if self.length == 0 && added.is_empty() {
                added.push_str(HEADER);
            }
            if self.length + len(&added) + len(&line) <= pages::SERIES {
                added.push_str(&line);
            }
        }
        if added.is_empty() {
            return Vec::new();
        }
        let first = self.length / PAGE;
        self.length += len(&added);
        self.page.extend_from_slice(added.as_bytes());
        let text = Bytes::from(std::mem::take(&mut self.page));
        let changed: Vec<_> = pages::cut(pages::REPORT, &text).collect();
        let last = changed.last().map(|page| page.document.clone());
        self.page = last
            .filter(|last| last.len() < limits::JOB_PAGE_LEN_MAX)
            .map_or_else(Vec::new, Vec::from);
        let first = u32::try_from(first).unwrap_or(u32::MAX);
        let numbered = changed.into_iter().map(|page| wire::JobPage {
            number: first + page.number,
            ..page
        });
        numbered.collect()
    }

    /// Returns whether the report should be written to an object before another step.
    pub(super) fn is_full(&self) -> bool {
        self.length > pages::SERIES / 2
    }

    /// Begins a new report, after the last one was written to an object.
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }
}

fn len(text: &str) -> u64 {
    u64::try_from(text.len()).unwrap_or(u64::MAX)
}

fn line(failure: &Failure) -> String {
    let version = failure.version_id.as_deref().unwrap_or_default();
    let (code, message) = (failure.error.code().as_str(), failure.error.message());
    record([&failure.bucket, &failure.key, version, code, message])
}

fn healed_line(one: &HealedVersion) -> String {
    record([
        &one.bucket,
        &one.key,
        &one.version_id,
        "Healed",
        &one.message,
    ])
}

/// The line names no version. A job that got the report as its list would delete just the version that had to stay.
fn kept_line(one: &ObjectChange) -> Option<String> {
    match one.effect {
        Effect::Kept(reason) => Some(record([&one.bucket, &one.key, "", "Kept", reason])),
        Effect::Created | Effect::Replaced | Effect::Deleted => None,
    }
}

fn record([bucket, key, version, code, message]: [&str; 5]) -> String {
    let key = utf8_percent_encode(key, &ENCODED);
    // A message can quote a key, whose line ends would look like further records.
    let escaped = |letter: char| match letter {
        '"' => "\"\"".to_owned(),
        _ if letter.is_control() => letter.escape_default().to_string(),
        _ => letter.to_string(),
    };
    let message: String = message.chars().map(escaped).collect();
    format!("{bucket},{key},{version},{code},\"{message}\"\n")
}

/// Returns the whole report of a job, as far as it was not written to objects.
///
/// # Errors
/// `ServiceUnavailable`.
pub(super) async fn read(service: &Service, job: &str, length: u64) -> Result<Bytes, S3Error> {
    let mut report = Vec::new();
    while len_of(&report) < length {
        let part = pages::read(service, job, pages::REPORT, len_of(&report)).await?;
        if part.is_empty() {
            break;
        }
        report.extend_from_slice(&part);
    }
    report.truncate(usize::try_from(length).unwrap_or(usize::MAX));
    Ok(report.into())
}

/// Writes the report of a job to an object. `name` tells the parts of a long report apart.
///
/// # Errors
/// `NoSuchBucket`, `AccessDenied`, and those of the write.
pub(super) async fn write(
    service: &Service,
    origin: &Origin,
    destination: &Destination,
    name: &str,
    report: Bytes,
) -> Result<(), S3Error> {
    let (access, key) = authorize(service, origin, destination, name).await?;
    service.put_text(&access, &key, "text/csv", report).await?;
    Ok(())
}

/// Checks whether the origin may write a report with this name. Returns the access to its bucket, and its key.
///
/// # Errors
/// `NoSuchBucket`, `AccessDenied`, `ServiceUnavailable`.
pub(super) async fn authorize(
    service: &Service,
    origin: &Origin,
    destination: &Destination,
    name: &str,
) -> Result<(BucketAccess, ObjectKey), S3Error> {
    let bucket = BucketName::parse(&destination.bucket)?;
    let key = ObjectKey::parse(format!("{}{name}.csv", destination.prefix))?;
    let access = service
        .open_bucket(&BucketRequest::new(origin, &bucket))
        .await?;
    service
        .check(&access, Intent::Write(Writing::new(&key)))
        .await?;
    Ok((access, key))
}

fn len_of(text: &[u8]) -> u64 {
    u64::try_from(text.len()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use cairn_objects::Code;

    use super::*;

    fn failure(key: &str) -> Failure {
        Failure {
            bucket: "photos".into(),
            key: key.into(),
            version_id: None,
            error: S3Error::because(Code::AccessDenied, "a \"reason\""),
        }
    }

    #[test]
    fn a_line_is_one_record_whatever_the_key_is() {
        let line = line(&failure("a, \"b\"\n%/ü"));
        let expected = "photos,a%2C%20%22b%22%0A%25/%C3%BC,,AccessDenied,\"a \"\"reason\"\"\"\n";
        assert_eq!(line, expected);
        let quoting = record(["photos", "a", "", "AccessDenied", "on a\n\u{1b}[31m"]);
        assert_eq!(quoting, "photos,a,,AccessDenied,\"on a\\n\\u{1b}[31m\"\n");
    }

    #[test]
    fn pages_put_together_are_the_report() {
        let mut report = Report::default();
        let mut stored = std::collections::BTreeMap::new();
        let mut expected = HEADER.to_owned();
        for step in 0..40 {
            let failures: Vec<_> = (0..100).map(|n| failure(&format!("{step}/{n}"))).collect();
            failures
                .iter()
                .for_each(|one| expected.push_str(&line(one)));
            for page in report.add(&Tally {
                failures,
                ..Tally::default()
            }) {
                stored.insert(page.number, page.document);
            }
        }
        assert!(stored.len() > 2);
        assert_eq!(
            stored.into_values().collect::<Vec<_>>().concat(),
            expected.as_bytes()
        );
        assert_eq!(report.length(), len(&expected));
        assert!(report.add(&Tally::default()).is_empty());
    }
}
