//! Sends the bytes of a version, with the parts that it was uploaded in, so that it keeps its ETag and its checksum.

use std::ops::Range;

use base64::Engine as _;
use bytes::Bytes;
use cairn_digest::Md5;
use cairn_model::limits::{LIST_KEYS_MAX, PARTS_MAX, PUT_LEN_MAX};
use cairn_model::planted::{Bug, planted};
use cairn_objects::digest::{Algorithm, Checksum, ChecksumType, ObjectChecksum};
use cairn_objects::parts::CompletedPart;
use cairn_objects::range::ByteRange;
use cairn_objects::settings::ReplicationRule;
use cairn_objects::{Code, S3Error, VersionId};
use cairn_remote::s3::{Answer, Call, Payload};
use cairn_s3::client::writes::{self, StoredPart};
use cairn_s3::object_headers::prepare_metadata_for_upload;
use cairn_service::objects::{Found, PartRange, ReadAttributes, ReadObject, Version};
use cairn_service::{BucketAccess, attributes};
use cairn_wire::metadata::EncryptionMode;
use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http::{HeaderMap, Method};

use super::KeyTask;
use super::source::SourceVersion;
use crate::fault::{CopyFault, FaultKind};
use crate::link::TaskReport;
use crate::remote::{self, set, set_md5};
use crate::tuning;

const STORAGE_CLASS: &str = "x-amz-storage-class";
const ENCRYPTION: &str = "x-amz-server-side-encryption";

/// A part of an upload.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Part {
    number: u32,
    range: Range<u64>,
    checksum: Option<Checksum>,
}

/// Cuts an object without parts into some.
fn cut(length: u64) -> Vec<Part> {
    let each = tuning::PART_LEN.max(length.div_ceil(PARTS_MAX.into()));
    let part = |number: u32| Part {
        number,
        range: u64::from(number - 1) * each..length.min(u64::from(number) * each),
        checksum: None,
    };
    (1..)
        .map(part)
        .take_while(|part| !part.range.is_empty())
        .collect()
}

/// Adds the headers that a rule asks for. `has_kms_key` tells whether the source is encrypted with a KMS key.
pub(crate) fn rule_headers(headers: &mut HeaderMap, rule: &ReplicationRule, has_kms_key: bool) {
    if let Some(class) = rule.storage_class() {
        set(headers, STORAGE_CLASS, class);
    }
    if has_kms_key && let Some(key) = rule.kms_key() {
        set(headers, ENCRYPTION, "aws:kms");
        set(headers, "x-amz-server-side-encryption-aws-kms-key-id", key);
    }
    if rule.changes_owner() {
        set(headers, "x-amz-acl", "bucket-owner-full-control");
    }
}

/// Returns the headers that describe the replica of a source.
fn headers(source: &SourceVersion<'_>, now_ms: u64) -> HeaderMap {
    let stored = source.row.attributes.as_ref().map(attributes::to_headers);
    let mut stored = stored.unwrap_or_default();
    // A retention that has ended protects nothing, and no new object can have it.
    stored
        .lock
        .retention
        .take_if(|one| one.until.millis() <= now_ms);
    let mut headers = writes::object_headers(&stored);
    let encryption = source.encryption();
    match encryption.filter(|one| !one.context.is_empty() || one.mode() == EncryptionMode::S3) {
        Some(one) if one.mode() == EncryptionMode::S3 => set(&mut headers, ENCRYPTION, "AES256"),
        Some(one) => {
            let context = base64::engine::general_purpose::STANDARD.encode(&one.context);
            set(
                &mut headers,
                "x-amz-server-side-encryption-context",
                &context,
            );
        }
        None => {}
    }
    let has_kms_key = encryption.is_some_and(|one| one.mode() == EncryptionMode::Kms);
    rule_headers(&mut headers, source.rule, has_kms_key);
    headers
}

fn set_checksum(headers: &mut HeaderMap, checksum: &Checksum) {
    set(
        headers,
        checksum.algorithm().header(),
        &checksum.to_base64(),
    );
}

/// Returns the headers that complete an upload. AWS refuses a checksum type unless the upload was created with one.
fn completion_headers(checksum: Option<ObjectChecksum>, has_type: bool) -> HeaderMap {
    let mut headers = HeaderMap::new();
    if let Some(checksum) = checksum.filter(|one| one.kind == ChecksumType::FullObject) {
        set_checksum(&mut headers, &checksum.checksum);
        if has_type {
            set(&mut headers, "x-amz-checksum-type", checksum.kind.name());
        }
    }
    headers
}

fn checksum(source: &SourceVersion<'_>) -> Option<ObjectChecksum> {
    source.row.attributes.as_ref().and_then(attributes::shown)
}

impl KeyTask<'_> {
    /// Encodes the metadata that the destination would decode. Unlike AWS and Cairn, MinIO returns encoded-words as they
    /// were sent.
    async fn encode_metadata(&self, headers: &mut HeaderMap) -> Result<(), CopyFault> {
        let mut encoded = headers.clone();
        prepare_metadata_for_upload(&mut encoded);
        if encoded == *headers {
            return Ok(());
        }
        // A line with new keys has had no response yet that shows what the store is.
        let remote = self.link.remote(None);
        if !remote.line.is_minio() {
            remote.setting("versioning").await?;
        }
        if !remote.line.is_minio() {
            *headers = encoded;
        }
        Ok(())
    }

    /// Sends a version. Returns the ID of its replica, or `None` if it was deleted in the meantime.
    pub(super) async fn upload(
        &mut self,
        source: &mut SourceVersion<'_>,
    ) -> Result<Option<String>, CopyFault> {
        self.link.require_versioning(self.order.given_at).await?;
        let mut headers = headers(source, self.link.service.clock.wall());
        self.encode_metadata(&mut headers).await?;
        if self.link.line().omits_tags {
            headers.remove("x-amz-tagging");
        }
        let mut sent = self.upload_with_any_checksum(source, headers.clone()).await;
        let lacks_class = sent
            .as_ref()
            .is_err_and(|fault| fault.code == "InvalidStorageClass");
        if lacks_class
            && source.rule.storage_class().is_none()
            && headers.remove(STORAGE_CLASS).is_some()
        {
            sent = self.upload_with_any_checksum(source, headers).await;
        }
        match sent {
            Ok(answer) => self.replica_id(source, &answer).await.map(Some),
            Err(fault) if fault.status == 0 && fault.code == Code::NoSuchVersion.as_str() => {
                Ok(None)
            }
            Err(fault) => Err(fault),
        }
    }

    /// Returns the ID that an upload has got. `null` is none, because the next upload would replace that version.
    async fn replica_id(
        &self,
        source: &SourceVersion<'_>,
        answer: &Answer,
    ) -> Result<String, CopyFault> {
        let id = remote::version_id(answer);
        if id != VersionId::NULL || planted(Bug::ReplicaWithoutVersion) {
            return Ok(id);
        }
        self.link.require_versioning_now().await?;
        // MinIO keeps no versions of folders. An empty one has no bytes that the next one could destroy.
        if self.key.as_str().ends_with('/') && source.row.length == 0 {
            return Ok(id);
        }
        Err(CopyFault::not_versioned(
            "The destination has given the replica no version ID.",
        ))
    }

    /// Sends a version with its checksum, or with `Content-MD5` if the destination does not know the algorithm.
    async fn upload_with_any_checksum(
        &mut self,
        source: &mut SourceVersion<'_>,
        headers: HeaderMap,
    ) -> Result<Answer, CopyFault> {
        if checksum(source).is_some_and(|one| one.checksum.algorithm().is_extended()) {
            // Stores use different codes for an unknown algorithm.
            match self.upload_with(source, headers.clone()).await {
                Err(fault)
                    if matches!(fault.status, 400 | 501) && fault.code != "InvalidStorageClass" => {
                }
                sent => return sent,
            }
            if let Some(row) = &mut source.row.attributes {
                row.checksums.clear();
            }
        }
        self.upload_with(source, headers).await
    }

    async fn upload_with(
        &mut self,
        source: &mut SourceVersion<'_>,
        headers: HeaderMap,
    ) -> Result<Answer, CopyFault> {
        let length = source.row.length;
        let is_begun = self
            .history
            .row(source.version())
            .is_some_and(|row| !row.upload.is_empty());
        let is_hard = is_begun || self.interruptions >= tuning::INTERRUPTIONS && self.strikes > 0;
        let has_parts = source
            .row
            .attributes
            .as_ref()
            .is_some_and(|row| row.parts > 0);
        let mut parts = if has_parts {
            self.parts_of(source).await?
        } else {
            Vec::new()
        };
        // The replica gets another ETag, but an interruption costs only a part.
        if parts.is_empty() && (length > PUT_LEN_MAX || is_hard && length > 2 * tuning::PART_LEN) {
            parts = cut(length);
        }
        if parts.is_empty() {
            self.upload_whole(source, headers).await
        } else {
            source.found = None;
            self.upload_parts(source, headers, &parts).await
        }
    }

    async fn upload_whole(
        &self,
        source: &mut SourceVersion<'_>,
        mut headers: HeaderMap,
    ) -> Result<Answer, CopyFault> {
        let checksum = checksum(source).filter(|one| one.kind == ChecksumType::FullObject);
        if let Some(checksum) = checksum {
            set_checksum(&mut headers, &checksum.checksum);
        }
        // The ETag of an object with a KMS key is not its MD5.
        let has_md5 = source
            .encryption()
            .is_none_or(|one| one.mode() == EncryptionMode::S3);
        if let Some(md5) = hex::decode(source.etag())
            .ok()
            .filter(|md5| has_md5 && md5.len() == 16)
        {
            set_md5(&mut headers, &md5);
        }
        headers.extend(source.conditions.clone());
        let put = Call {
            headers,
            ..remote::call(Method::PUT, self.key.as_str(), &[])
        };
        // What was found holds a session, which must not wait for a place.
        if source.row.length > tuning::WHOLE_LEN_MAX {
            source.found = None;
        }
        let found = source.found.take();
        self.send_range(source, found, 0..source.row.length, put)
            .await
    }

    /// Begins to read some bytes of a version.
    async fn read(
        &self,
        source: &SourceVersion<'_>,
        found: Option<(BucketAccess, Found)>,
        range: &Range<u64>,
    ) -> Result<BoxStream<'static, std::io::Result<Bytes>>, CopyFault> {
        if range.is_empty() {
            return Ok(stream::empty().boxed());
        }
        let (access, found) = match found {
            Some(found) => found,
            None => self.link.find(&self.key, source.version()).await?,
        };
        let read = ReadObject {
            range: Some(ByteRange::FromTo(range.start, range.end - 1)),
            ..ReadObject::default()
        };
        let (_, body) = self
            .link
            .service
            .get_object(&access, &self.key, found, read)
            .await?;
        let body = body.ok_or_else(|| S3Error::new(Code::InternalError))?;
        Ok(body.map_err(std::io::Error::other).boxed())
    }

    /// Sends a request with some bytes of a version as its body.
    async fn send_range(
        &self,
        source: &SourceVersion<'_>,
        found: Option<(BucketAccess, Found)>,
        range: Range<u64>,
        mut call: Call,
    ) -> Result<Answer, CopyFault> {
        let remote = self.remote_for(source);
        let length = range.end - range.start;
        let is_long = length > tuning::WHOLE_LEN_MAX;
        let _place = if is_long {
            remote.line.stream().await
        } else {
            None
        };
        let unread = |why: std::io::Error| {
            CopyFault::new(FaultKind::Passing, "InternalError", &why.to_string())
        };
        // MinIO ignores the extended checksums.
        let is_digest = |name: &str| {
            name == "content-md5"
                || Algorithm::from_header(name).is_some_and(|one| !one.is_extended())
        };
        // Each body gets a digest: the signature does not protect a long one, and stores demand one for locked objects.
        if !call.headers.keys().any(|name| is_digest(name.as_str())) {
            let mut body = self.read(source, None, &range).await?;
            let mut md5 = Md5::new();
            while let Some(piece) = body.try_next().await.map_err(unread)? {
                md5.update(&piece);
            }
            set_md5(&mut call.headers, &md5.finish());
        }
        if is_long {
            // The wait for a place and the digest can have taken long.
            self.link.require_versioning(self.order.given_at).await?;
        }
        let body = self.read(source, found, &range).await?;
        call.payload = if is_long {
            Payload::Stream(length, body)
        } else {
            let pieces: Vec<Bytes> = body.try_collect().await.map_err(unread)?;
            Payload::Whole(pieces.concat().into())
        };
        remote.send(call).await
    }

    /// Returns the parts that a version was uploaded in.
    async fn parts_of(&self, source: &SourceVersion<'_>) -> Result<Vec<Part>, CopyFault> {
        let (access, _) = self.link.find(&self.key, source.version()).await?;
        let mut parts: Vec<Part> = Vec::new();
        loop {
            let read = ReadAttributes {
                key: &self.key,
                version: Version::Id(VersionId::of_row(true, source.version())),
                parts: Some(PartRange {
                    after: parts.last().map_or(0, |last| last.number),
                    limit: LIST_KEYS_MAX,
                }),
                customer_key: None,
            };
            let Some(page) = self
                .link
                .service
                .object_attributes(&access, read)
                .await?
                .parts
            else {
                return Ok(parts);
            };
            for part in page.parts {
                let begin = parts.last().map_or(0, |last| last.range.end);
                parts.push(Part {
                    number: part.number,
                    range: begin..begin + part.size,
                    checksum: part.checksum.filter(|_| checksum(source).is_some()),
                });
            }
            if !page.is_truncated {
                return Ok(parts);
            }
        }
    }

    /// Stores the ID of the upload of a version, or that it has none.
    fn note_upload(&mut self, source: &SourceVersion<'_>, upload: &str) {
        let change = self.history.uploads(source.version(), upload);
        self.link.report(TaskReport::Replica(Box::new(change)));
    }

    /// Returns the ID of the upload of a version, and the parts that it has. It is created unless an earlier attempt has one.
    async fn begin_upload(
        &mut self,
        source: &SourceVersion<'_>,
        headers: HeaderMap,
    ) -> Result<(String, Vec<StoredPart>), CopyFault> {
        let remote = self.link.remote(Some(source.rule));
        let key = self.key.as_str();
        let begun = self
            .history
            .row(source.version())
            .map(|row| row.upload.clone());
        if let Some(upload) = begun.filter(|upload| !upload.is_empty()) {
            match remote.parts(key, &upload).await {
                Err(fault) if fault.status == 404 => {}
                parts => return Ok((upload, parts?)),
            }
        }
        let upload = remote.create_upload(key, headers).await?;
        self.note_upload(source, &upload);
        Ok((upload, Vec::new()))
    }

    async fn upload_parts(
        &mut self,
        source: &SourceVersion<'_>,
        mut headers: HeaderMap,
        parts: &[Part],
    ) -> Result<Answer, CopyFault> {
        let has_checksums = parts.iter().all(|part| part.checksum.is_some());
        // An upload without an algorithm gets a CRC-64/NVME of the whole object.
        let is_usual = |one: &ObjectChecksum| one.checksum.algorithm() == Algorithm::Crc64Nvme;
        let checksum = checksum(source).filter(|one| has_checksums || is_usual(one));
        if has_checksums && let Some(checksum) = checksum.as_ref() {
            set(
                &mut headers,
                "x-amz-checksum-algorithm",
                checksum.checksum.algorithm().name(),
            );
            set(&mut headers, "x-amz-checksum-type", checksum.kind.name());
        }
        let (upload, there) = self.begin_upload(source, headers).await?;
        // An upload that gets on between its interruptions has not failed.
        if there.len() > self.parts {
            self.strikes = 0;
        }
        self.parts = there.len();
        let sent: Vec<_> = parts
            .iter()
            .map(|part| self.upload_part(source, &upload, part, &there))
            .collect();
        let sent: Vec<CompletedPart> = stream::iter(sent)
            .buffered(tuning::PARTS_AT_ONCE)
            .try_collect()
            .await?;
        let mut completion =
            remote::call(Method::POST, self.key.as_str(), &[("uploadId", &upload)]);
        completion.payload = Payload::Whole(writes::completion(&sent));
        completion.headers = completion_headers(checksum, has_checksums);
        completion.headers.extend(source.conditions.clone());
        let remote = self.remote_for(source);
        self.link.require_versioning_now().await?;
        let fault = match remote.complete_upload(self.key.as_str(), completion).await {
            Ok(answer) => return Ok(answer),
            Err(fault) => fault,
        };
        if matches!(fault.status, 400 | 412) || fault.code == "BadDigest" {
            // These parts will never be accepted.
            remote.abort(self.key.as_str(), &upload).await;
            self.note_upload(source, "");
        }
        Err(fault)
    }

    /// Sends a part unless the upload has it.
    async fn upload_part(
        &self,
        source: &SourceVersion<'_>,
        upload: &str,
        part: &Part,
        there: &[StoredPart],
    ) -> Result<CompletedPart, CopyFault> {
        let length = part.range.end - part.range.start;
        let stored = there
            .iter()
            .find(|one| one.number == part.number && one.length == length);
        let etag = match stored {
            Some(stored) => stored.etag.clone(),
            None => {
                let query = [
                    ("uploadId", upload),
                    ("partNumber", &part.number.to_string()),
                ];
                let mut put = remote::call(Method::PUT, self.key.as_str(), &query);
                if let Some(checksum) = &part.checksum {
                    set_checksum(&mut put.headers, checksum);
                }
                let answer = self
                    .send_range(source, None, part.range.clone(), put)
                    .await?;
                remote::etag(&answer).to_owned()
            }
        };
        Ok(CompletedPart {
            number: part.number,
            etag,
            checksum: part.checksum.clone(),
        })
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::limits::OBJECT_LEN_MAX;

    use super::*;

    #[test]
    fn a_completion_names_the_checksum_type_only_if_the_creation_did() {
        let whole = ObjectChecksum {
            checksum: Checksum::from_base64(Algorithm::Crc64Nvme, "AAAAAAAAAAA=").unwrap(),
            kind: ChecksumType::FullObject,
            parts: 0,
        };
        for has_type in [false, true] {
            let headers = completion_headers(Some(whole.clone()), has_type);
            assert_eq!(headers["x-amz-checksum-crc64nvme"], "AAAAAAAAAAA=");
            assert_eq!(headers.contains_key("x-amz-checksum-type"), has_type);
        }
    }

    #[test]
    fn parts_cover_an_object_of_any_length() {
        for length in [
            2 * tuning::PART_LEN,
            2 * tuning::PART_LEN + 1,
            OBJECT_LEN_MAX,
        ] {
            let parts = cut(length);
            assert!(parts.len() <= PARTS_MAX as usize);
            assert!(
                parts
                    .windows(2)
                    .all(|pair| pair[0].range.end == pair[1].range.start)
            );
            assert_eq!(
                (parts[0].range.start, parts[parts.len() - 1].range.end),
                (0, length)
            );
        }
    }
}
