//! A change as a line of JSON, for the change feed and for the logs of receipts.

use cairn_api::changes::{ChangedLock, ChangedQuota};
use cairn_model::digest_kind::StoredDigest;
use cairn_objects::settings::Kind;
use cairn_objects::{Timestamp, VersionId};
use cairn_wire::metadata::{BucketPart, ChangeRecord, ObjectLock, RetentionMode};
use serde::{Serialize, Serializer};

use super::{event_name, record_name};

/// One line. Fields without a value are left out.
#[derive(Debug, Serialize)]
struct Line<'a> {
    position: Hex<'a>,
    event: &'a str,
    time: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    bucket: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    key: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    size: Option<u64>,
    #[serde(skip_serializing_if = "str::is_empty")]
    etag: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    annotation: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    renamed_from: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    renamed_to: &'a str,
    #[serde(skip_serializing_if = "is_zero")]
    commit_index: u64,
    #[serde(skip_serializing_if = "is_zero")]
    commit_count: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    disk: Option<Hex<'a>>,
    #[serde(skip_serializing_if = "str::is_empty")]
    principal: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    request: &'a str,
    /// What was changed about a bucket.
    #[serde(skip_serializing_if = "str::is_empty")]
    setting: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    lock: Option<ChangedLock>,
    #[serde(skip_serializing_if = "Option::is_none")]
    digest: Option<Hex<'a>>,
    #[serde(skip_serializing_if = "str::is_empty")]
    digest_kind: &'a str,
    /// The totals of the bucket, this change included.
    #[serde(skip_serializing_if = "is_zero")]
    changes: u64,
    #[serde(skip_serializing_if = "is_zero")]
    written: u64,
    #[serde(skip_serializing_if = "str::is_empty")]
    account: &'a str,
    /// The kind of a record of an account.
    #[serde(skip_serializing_if = "str::is_empty")]
    record: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    quota: Option<ChangedQuota>,
    #[serde(skip_serializing_if = "is_zero")]
    generation: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    salt: Option<Hex<'a>>,
}

/// Bytes that are written in hexadecimal, without an allocation up to the length of a digest.
#[derive(Debug)]
struct Hex<'a>(&'a [u8]);

impl<'a> Hex<'a> {
    fn of(bytes: &'a [u8]) -> Option<Self> {
        (!bytes.is_empty()).then_some(Self(bytes))
    }
}

impl Serialize for Hex<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut buffer = [0; 64];
        let digits = buffer.get_mut(..2 * self.0.len());
        match digits.and_then(|digits| hex::encode_to_slice(self.0, digits).ok().map(|()| digits)) {
            Some(digits) => to.serialize_str(str::from_utf8(digits).unwrap_or_default()),
            None => to.serialize_str(&hex::encode(self.0)),
        }
    }
}

fn describe_lock(lock: &ObjectLock) -> ChangedLock {
    let retention = lock.retention.as_ref();
    let mode = retention.and_then(|retention| match retention.mode() {
        RetentionMode::None => None,
        RetentionMode::Governance => Some("GOVERNANCE"),
        RetentionMode::Compliance => Some("COMPLIANCE"),
    });
    let until = retention.filter(|_| mode.is_some());
    ChangedLock {
        mode: mode.map(str::to_owned),
        until: until.map(|until| Timestamp::from_millis(until.until_ms).to_iso8601()),
        legal_hold: lock.legal_hold,
    }
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Returns the line of a change in the change feed.
#[must_use]
pub fn of_change(change: &ChangeRecord) -> String {
    let mut line = Vec::new();
    write(change, &[], &mut line);
    String::from_utf8(line).unwrap_or_default()
}

/// Appends the entry of a change in a log of receipts. With its salt, the hash of the entry reveals nothing.
pub fn write_entry(change: &ChangeRecord, out: &mut Vec<u8>) {
    write(change, &change.salt, out);
}

fn write(change: &ChangeRecord, salt: &[u8], out: &mut Vec<u8>) {
    let is_object = !change.key.is_empty();
    let digest = StoredDigest::split(&change.digest);
    // With SSE-S3 the ETag is the MD5, which would tell readers of a log what the salted digest hides.
    let hides_etag = !salt.is_empty() && digest.is_salted();
    // An entry in a log of receipts is shown and erased by its key, so it must not contain another one.
    let other_key = |key| String::from_utf8_lossy(if salt.is_empty() { key } else { &[] });
    let line = Line {
        position: Hex(&change.position),
        event: event_name(change.event()),
        time: Timestamp::from_millis(change.time_ms).to_iso8601(),
        bucket: &change.bucket_name,
        key: &String::from_utf8_lossy(&change.key),
        version: is_object
            .then(|| VersionId::of_row(change.versioned, &change.version).to_string()),
        size: is_object.then_some(change.length),
        etag: if hides_etag { "" } else { &change.etag },
        annotation: &change.annotation,
        renamed_from: &other_key(&change.renamed_from),
        renamed_to: &other_key(&change.renamed_to),
        commit_index: change.commit_index.into(),
        commit_count: change.commit_count.into(),
        node: (change.node != 0).then(|| format!("{:016x}", change.node)),
        disk: Hex::of(&change.disk),
        principal: &change.principal,
        request: &change.request,
        setting: setting_name(change.setting),
        lock: change.lock.as_ref().map(describe_lock),
        digest: Hex::of(digest.hash),
        digest_kind: digest.kind,
        changes: change.changes,
        written: change.written,
        account: &change.account,
        record: record_name(change.record),
        name: &change.name,
        quota: change.quota.map(|quota| ChangedQuota {
            bytes: quota.bytes,
            versions: quota.versions,
        }),
        generation: change.generation.into(),
        salt: Hex::of(salt),
    };
    // Texts and numbers always have a JSON form, and writing to memory does not fail.
    serde_json::to_writer(out, &line).unwrap_or_default();
}

/// The name of a setting of a bucket, which is that of its query parameter in S3.
fn setting_name(number: u32) -> &'static str {
    match BucketPart::try_from(i32::try_from(number).unwrap_or_default()) {
        Ok(BucketPart::Versioning) => "versioning",
        Ok(BucketPart::ObjectLock) => "object-lock",
        Ok(BucketPart::Fork) => "fork",
        _ => {
            let mut kinds = Kind::ALL.iter();
            let kind = kinds.find(|kind| kind.number() == number);
            kind.map_or("", |kind| kind.parameter())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_entry_of_a_log_has_the_salt() {
        let change = ChangeRecord {
            salt: vec![7; 2].into(),
            ..ChangeRecord::default()
        };
        let mut entry = Vec::new();
        write_entry(&change, &mut entry);
        let salted = of_change(&change).replace('}', r#","salt":"0707"}"#);
        assert_eq!(entry, salted.as_bytes());
    }

    #[test]
    fn settings_have_the_names_of_s3() {
        let names = [0, 1, 5, 256, 257, 999].map(setting_name);
        assert_eq!(
            names,
            ["", "cors", "policy", "versioning", "object-lock", ""]
        );
    }
}
