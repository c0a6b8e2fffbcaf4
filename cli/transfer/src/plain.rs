//! The operations of S3 on objects that transfers need.

use cairn_objects::digest::{etag_digest, multipart_etag};
use cairn_s3::api::CompletedPart;
use cairn_s3::client::writes;
use serde::Deserialize;

use crate::attributes::add_directives;
use crate::head::{ObjectHead, data_check};
use crate::store::NO_HEADERS;
use crate::{
    HeaderList, ObjectName, Result, StoreAnswer, TransferError, TransferRun, escaped, workers,
};

/// The length of the parts and ranges of objects that do not travel as chunks.
pub(crate) const PART_LEN: u64 = 8 << 20;

/// What an upload would replace.
pub(crate) enum OldObject {
    Absent,
    /// The user may not know whether there is one.
    Hidden,
    Found(ObjectHead),
}

pub(crate) fn written_etag(answer: &StoreAnswer, root: &str) -> Result<String> {
    let etag = writes::element(answer.xml(root)?, "ETag");
    let etag = etag.ok_or_else(|| TransferError::new("the answer", "it lacks the ETag"))?;
    Ok(etag.trim_matches('"').to_owned())
}

impl TransferRun<'_> {
    /// Sends a HEAD or a GET that asks for the checksum.
    pub(crate) fn read(&self, method: &str, object: &ObjectName) -> Result<StoreAnswer> {
        let mut headers = self.wanted.key_headers();
        headers.insert("x-amz-checksum-mode".into(), "ENABLED".into());
        self.store
            .send(method, &self.store.path_to_read(object), &headers, &[])
    }

    /// Returns why a HEAD was refused. Only the answer to a GET names the cause.
    pub(crate) fn cause(&self, object: &ObjectName, refused: &StoreAnswer) -> TransferError {
        let mut headers = self.wanted.key_headers();
        headers.insert("range".into(), "bytes=0-0".into());
        let answer = self
            .store
            .send("GET", &self.store.path_to_read(object), &headers, &[]);
        answer
            .and_then(StoreAnswer::success)
            .err()
            .unwrap_or_else(|| refused.refusal())
    }

    pub(crate) fn head(&self, object: &ObjectName) -> Result<ObjectHead> {
        let answer = self.read("HEAD", object)?;
        if !answer.is_success() {
            return Err(self.cause(object, &answer));
        }
        ObjectHead::of(&answer)
    }

    pub(crate) fn old_object(&self, object: &ObjectName) -> Result<OldObject> {
        let mut headers = self.wanted.key_headers();
        headers.insert("x-amz-checksum-mode".into(), "ENABLED".into());
        headers.extend(data_check());
        let path = self.store.path_to_read(object);
        let mut answer = self.store.send("HEAD", &path, &headers, &[])?;
        if matches!(answer.status, 400 | 403) {
            // The checksum can need a KMS key, and an object without SSE-C refuses the customer's key.
            answer = self
                .store
                .send("HEAD", &object.path(), &data_check(), &[])?;
        }
        if answer.is_success() {
            return ObjectHead::of(&answer).map(OldObject::Found);
        }
        // A dry run sends no PUT, which would tell a missing bucket from a missing key.
        // The 404 of a proxy has no ID, and says nothing about the object.
        if answer.status == 404 && !self.is_dry && answer.headers.contains_key("x-amz-request-id") {
            return Ok(OldObject::Absent);
        }
        let cause = self.cause(object, &answer);
        match answer.status {
            404 if cause.what == "NoSuchKey" => Ok(OldObject::Absent),
            403 if cause.is_denied() => Ok(OldObject::Hidden),
            _ => Err(cause),
        }
    }

    /// Returns the heads of the parts, if the checksum of the object is composed of theirs.
    pub(crate) fn checked_parts(
        &self,
        object: &ObjectName,
        head: &ObjectHead,
    ) -> Result<Vec<ObjectHead>> {
        let mut headers = self.wanted.key_headers();
        headers.insert("x-amz-checksum-mode".into(), "ENABLED".into());
        headers.insert("if-match".into(), format!("\"{}\"", head.etag));
        let parts = workers::map(1..=head.parts_of_checksum(), |number| {
            let path = format!("{}partNumber={number}", self.store.path_to_read(object));
            ObjectHead::of(&self.store.send("HEAD", &path, &headers, &[])?.success()?)
        })?;
        if !parts.is_empty() && parts.iter().map(|part| part.size).sum::<u64>() != head.size {
            return Err(TransferError::new(
                "the answer",
                "the parts do not cover the object",
            ));
        }
        Ok(parts)
    }

    /// Reads a range of an object, if the object still has this head.
    pub(crate) fn range(
        &self,
        object: &ObjectName,
        head: &ObjectHead,
        offset: u64,
        length: u64,
    ) -> Result<Vec<u8>> {
        self.range_at(&self.store.path_to_read(object), head, offset, length)
    }

    /// Like [`Self::range`], with a path that can name a version.
    pub(crate) fn range_at(
        &self,
        path: &str,
        head: &ObjectHead,
        offset: u64,
        length: u64,
    ) -> Result<Vec<u8>> {
        let last = (offset + length).saturating_sub(1);
        let mut headers = HeaderList::from([
            ("range".into(), format!("bytes={offset}-{last}")),
            ("if-match".into(), format!("\"{}\"", head.etag)),
        ]);
        if head.has_customer_key() {
            headers.extend(self.wanted.key_headers());
        }
        let answer = self.store.send("GET", path, &headers, &[])?;
        if answer.status == 412 {
            return Err(TransferError::new(
                "PreconditionFailed",
                "the object was replaced during the download",
            ));
        }
        let bytes = answer.success()?.body;
        if bytes.len() as u64 != length {
            return Err(TransferError::new(
                "the answer",
                "it is not the range that was asked for",
            ));
        }
        Ok(bytes)
    }

    /// Sends the request that makes an object. A policy for write-once objects denies it without `If-None-Match`, so a denied
    /// request is repeated with this header. The first denial stands if the object exists.
    pub(crate) fn make_object(
        &self,
        method: &str,
        path: &str,
        headers: &HeaderList,
        body: &[u8],
    ) -> Result<StoreAnswer> {
        let answer = self.store.send(method, path, headers, body)?;
        if answer.status != 403 || !answer.refusal().is_denied() {
            return Ok(answer);
        }
        let mut headers = headers.clone();
        headers.insert("if-none-match".into(), "*".into());
        let again = self.store.send(method, path, &headers, body)?;
        Ok(match again.status {
            403 | 409 | 412 | 501 => answer,
            _ => again,
        })
    }

    /// Returns the headers that name the source of a copy, if it still has this head.
    pub(crate) fn source_headers(&self, path: String, source: &ObjectHead) -> HeaderList {
        let mut headers = HeaderList::from([
            ("x-amz-copy-source".into(), path),
            (
                "x-amz-copy-source-if-match".into(),
                format!("\"{}\"", source.etag),
            ),
        ]);
        if source.has_customer_key() {
            for (name, value) in self.wanted.key_headers() {
                headers.insert(name.replace("x-amz-", "x-amz-copy-source-"), value);
            }
        }
        headers
    }

    /// Gives an object the wanted attributes. No content travels. Returns the new ETag.
    pub(crate) fn copy_onto_itself(&self, object: &ObjectName, old: &ObjectHead) -> Result<String> {
        let mut headers = self.wanted.for_same_content(&old.headers);
        headers.extend(self.source_headers(object.path(), old));
        add_directives(&mut headers);
        written_etag(
            &self.store.send("PUT", &object.path(), &headers, &[])?,
            "CopyObjectResult",
        )
    }

    /// Returns the tags of an object, as a value of `x-amz-tagging`.
    pub(crate) fn tags(&self, object: &ObjectName, version_id: Option<&str>) -> Result<String> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Tag {
            key: String,
            value: String,
        }
        #[derive(Deserialize)]
        struct TagSet {
            #[serde(default, rename = "Tag")]
            tags: Vec<Tag>,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Tagging {
            tag_set: TagSet,
        }
        let mut path = format!("{}?tagging", object.path());
        path.extend(version_id.map(|id| format!("&versionId={}", escaped(id))));
        let found: Tagging = self
            .store
            .send("GET", &path, NO_HEADERS, &[])?
            .document("Tagging")?;
        let pair = |tag: &Tag| format!("{}={}", escaped(&tag.key), escaped(&tag.value));
        Ok(found
            .tag_set
            .tags
            .iter()
            .map(pair)
            .collect::<Vec<_>>()
            .join("&"))
    }
}

/// A multipart upload, which is aborted unless it is completed.
pub(crate) struct MultipartUpload<'a> {
    run: &'a TransferRun<'a>,
    object: ObjectName,
    path: String,
    is_complete: bool,
}

impl<'a> MultipartUpload<'a> {
    pub(crate) fn begin(
        run: &'a TransferRun<'a>,
        object: &ObjectName,
        headers: &HeaderList,
    ) -> Result<Self> {
        let answer = run
            .store
            .send("POST", &format!("{}?uploads", object.path()), headers, &[])?;
        let id = writes::upload_id(answer.xml("InitiateMultipartUploadResult")?);
        let id = id.ok_or_else(|| TransferError::new("the answer", "it lacks the upload ID"))?;
        Ok(Self {
            run,
            object: object.clone(),
            path: format!("{}?uploadId={}", object.path(), escaped(&id)),
            is_complete: false,
        })
    }

    /// Returns the path of a part. The first one has the index 0.
    pub(crate) fn part(&self, index: usize) -> String {
        format!("{}&partNumber={}", self.path, index + 1)
    }

    /// Makes the object of the parts with these ETags, and returns its own.
    pub(crate) fn complete(mut self, etags: &[String]) -> Result<String> {
        let part = |(etag, number): (&String, u32)| CompletedPart {
            number,
            etag: etag.clone(),
            checksum: None,
        };
        let parts: Vec<_> = etags.iter().zip(1..).map(part).collect();
        let document = writes::completion(&parts);
        let headers = self.run.wanted.key_headers();
        let answer = self
            .run
            .make_object("POST", &self.path, &headers, &document)?;
        let etag = match written_etag(&answer, "CompleteMultipartUploadResult") {
            // An earlier attempt can have completed the upload, although its response was lost.
            Err(error) if error.what == "NoSuchUpload" => self.completed_etag(etags).ok_or(error),
            written => written,
        }?;
        self.is_complete = true;
        Ok(etag)
    }

    /// Returns the ETag of the object, if the object consists of the parts with these ETags.
    fn completed_etag(&self, etags: &[String]) -> Option<String> {
        let digests = etags.iter().map(|etag| etag_digest(etag.trim_matches('"')));
        let expected = multipart_etag(&digests.collect::<Option<Vec<_>>>()?);
        let (path, headers) = (self.object.path(), self.run.wanted.key_headers());
        let found = self.run.store.send("HEAD", &path, &headers, &[]).ok()?;
        found.etag().ok().filter(|etag| *etag == expected)
    }
}

impl Drop for MultipartUpload<'_> {
    fn drop(&mut self) {
        if self.is_complete {
            return;
        }
        let aborted = self
            .run
            .store
            .send_at_most(2, "DELETE", &self.path, NO_HEADERS, &[]);
        if let Err(error) = aborted.and_then(StoreAnswer::success) {
            self.run.store.output.note(&format!(
                "the upload {} could not be aborted: {error}",
                self.path
            ));
        }
    }
}
