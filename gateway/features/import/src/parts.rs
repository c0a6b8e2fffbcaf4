//! Transfers an object with the parts that it was uploaded in, so that it keeps its ETag.

use std::sync::Arc;

use cairn_data::window::{Admission, Load, Task};
use cairn_remote::s3::{Numbered, Piece, fault, numbered};
use cairn_s3::api::CompletedPart;
use cairn_s3::client::StoredVersion;
use cairn_s3::digest::{MultipartChecksum, multipart_etag};
use cairn_s3::encryption::ShownEncryption;
use cairn_s3::sigv4::PayloadSigning;
use cairn_s3::upload::Upload;
use cairn_s3::{Code, ObjectKey, S3Error};
use cairn_service::BucketAccess;
use cairn_service::uploads::{CompleteUpload, CreateUpload, ImportedUpload};
use futures_util::TryFutureExt as _;
use http::header::{HeaderMap, HeaderValue, LAST_MODIFIED};

use super::conditions::unchanged;
use super::may_pass;
use super::object::{Next, Transfer, Written, of_transfer};
use super::plan::{self, Told};
use super::troubles::repeat;

/// An upload of an import.
struct Parts<'a> {
    next: Next<'a>,
    upload: &'a ImportedUpload,
    pieces: &'a [Numbered],
    /// The headers with which the other store describes the object.
    described: &'a HeaderMap,
    /// The checksum that the object must have.
    checksum: Option<Told<'a>>,
    /// Whether the object must have the ETag of the other store.
    has_same_etag: bool,
    /// Whether the stored parts outlast a temporary error.
    can_resume: bool,
}

/// What the transfers of all parts of an object need.
struct PartTarget {
    access: BucketAccess,
    key: ObjectKey,
    version: StoredVersion,
    upload_id: String,
    /// The time with which the other store has described the object.
    modified: Option<HeaderValue>,
}

/// One part to transfer.
#[derive(Clone)]
struct WantedPart {
    number: u32,
    piece: Piece,
    /// The length and the ETag of the part that an interrupted transfer has stored under this number.
    stored: Option<(u64, String)>,
}

impl Transfer<'_> {
    /// Transfers an object in parts.
    ///
    /// # Errors
    /// Those of the other store and of the upload, and `ServiceUnavailable` if the object was replaced there.
    pub(super) async fn in_parts(&self, next: Next<'_>) -> Result<Written, S3Error> {
        let version = next.version;
        let answer = self.store.object(self.from, version, &Piece::Whole, true);
        let answer = answer.await?;
        let described = answer.headers();
        if plan::replaced(version, described).is_some() {
            let message = "The object was replaced in the other store since it was listed.";
            return Err(fault(Code::ServiceUnavailable, message));
        }
        if version.length == 0 {
            // Stores refuse every range and part of an empty object.
            return self
                .upload(next, described, &numbered(vec![Piece::Whole]), false)
                .await;
        }
        let (store, from) = (self.store, self.from);
        if let Some(parts) = store.parts(from, version).await? {
            let count = u32::try_from(parts.len()).unwrap_or_default();
            let uploaded = match self.upload(next, described, &parts, true).await {
                // A number in the middle is missing.
                Err(error) if error.code() == Code::InvalidRange => {
                    match store.search_parts(from, version, count).await? {
                        Some(found) => self.upload(next, described, &found, true).await,
                        None => Err(error),
                    }
                }
                uploaded => uploaded,
            };
            match uploaded {
                // Some stores accept parts that are too short for S3.
                Err(error) if matches!(error.code(), Code::EntityTooSmall | Code::InvalidRange) => {
                }
                uploaded => return uploaded,
            }
        }
        let pieces = numbered(plan::pieces(version.length, &version.etag));
        self.upload(next, described, &pieces, false).await
    }

    async fn upload(
        &self,
        next: Next<'_>,
        described: &HeaderMap,
        pieces: &[Numbered],
        is_original: bool,
    ) -> Result<Written, S3Error> {
        // The checksums of other parts have another digest.
        let told = plan::checksum(described);
        let told = told.filter(|told| is_original || told.covers_all_bytes());
        let mut damage = None;
        // A checksum of unknown type shows damage only if no type fits.
        for kind in told.map_or(&[][..], |told| told.kinds) {
            let Ok(rule) = MultipartChecksum::new(told.map(|told| told.algorithm), Some(*kind))
            else {
                continue;
            };
            match self
                .upload_with(next, described, pieces, is_original, (told, rule))
                .await
            {
                Err(error) if error.code() == Code::BadDigest => damage = Some(error),
                ended => return ended,
            }
        }
        if let Some(damage) = damage {
            return Err(damage);
        }
        let unverified = (None, MultipartChecksum::new(None, None)?);
        self.upload_with(next, described, pieces, is_original, unverified)
            .await
    }

    async fn upload_with(
        &self,
        next: Next<'_>,
        described: &HeaderMap,
        pieces: &[Numbered],
        is_original: bool,
        (checksum, rule): (Option<Told<'_>>, MultipartChecksum),
    ) -> Result<Written, S3Error> {
        let service = self.service;
        let create = CreateUpload {
            key: next.key,
            headers: self.headers(described, next).await?,
            checksum: rule,
            acl: None,
            encryption: self.encryption(described).await?,
        };
        // Otherwise nothing would show that the parts are those of one object.
        let can_resume = checksum.is_some() || (is_original && plan::has_md5(described));
        let upload = service.begin_imported_upload(next.access, create, can_resume);
        let upload = upload.await?;
        // Only these ETags are made of the MD5 of the bytes.
        let is_plain = matches!(upload.encryption, None | Some(ShownEncryption::S3));
        // The ETag of a part that Cairn has copied need not be its MD5. The checksum vouches for the bytes.
        let is_cairn = described.get("server").is_some_and(|name| name == "Cairn");
        let parts = Parts {
            next,
            upload: &upload,
            pieces,
            described,
            checksum,
            can_resume,
            has_same_etag: is_original
                && is_plain
                && plan::has_md5(described)
                && !(is_cairn && checksum.is_some()),
        };
        let error = match self.complete(&parts).await.map_err(of_transfer) {
            // The next try goes on with the parts that are here. If a part has another number, it follows at once.
            Err(error)
                if !(can_resume && (may_pass(&error) || error.code() == Code::InvalidRange)) =>
            {
                error
            }
            completed => return completed,
        };
        let aborted = service.abort_multipart_upload(next.access, next.key, &upload.id);
        if let Err(error) = aborted.await {
            tracing::debug!(%error, "an upload of an import could not be aborted");
        }
        Err(match error.code() {
            Code::BadDigest | Code::InvalidPart | Code::InvalidRequest
                if !upload.parts.is_empty() =>
            {
                let message = "The parts of an interrupted transfer do not fit. The object is transferred again.";
                S3Error::because(Code::ServiceUnavailable, message)
            }
            _ => error,
        })
    }

    async fn complete(&self, parts: &Parts<'_>) -> Result<Written, S3Error> {
        let Next {
            access,
            key,
            version,
            newest,
            ..
        } = parts.next;
        let target = PartTarget {
            access: access.clone(),
            key: key.clone(),
            version: version.clone(),
            upload_id: parts.upload.id.clone(),
            modified: parts.described.get(LAST_MODIFIED).cloned(),
        };
        let uploaded = self.all_parts(Arc::new(target), parts).await?;
        parts.check_etag(&uploaded)?;
        let conditions = unchanged(newest);
        let complete = CompleteUpload {
            key,
            upload_id: &parts.upload.id,
            parts: &uploaded,
            conditions: &conditions,
            checksum: parts.checksum.map(|told| (told.algorithm, told.text)),
            checksum_type: None,
            size: Some(version.length),
            customer_key: None,
        };
        let service = &self.service;
        let completed = service.complete_multipart_upload(access, complete, &|| ());
        let completed = completed.await?;
        Ok(Written {
            etag: completed.etag,
            length: version.length,
            id: completed.version_id,
            is_bare: false,
        })
    }

    /// Transfers the parts in the window of the job. A request that waits for the object transfers one part at a time.
    async fn all_parts(
        &self,
        target: Arc<PartTarget>,
        parts: &Parts<'_>,
    ) -> Result<Vec<CompletedPart>, S3Error> {
        let wanted = &parts.wanted();
        let Some(job) = self.job else {
            let mut uploaded = Vec::with_capacity(wanted.len());
            for part in wanted {
                uploaded.push(self.part(&target, part).await?);
            }
            return Ok(uploaded);
        };
        let task = |part: &WantedPart| {
            let (step, target, part) = (Arc::clone(job.step), Arc::clone(&target), part.clone());
            let load = Load::of_stream(target.version.length);
            Task::new(load, async move {
                let transfer = step.transfer();
                let attempt = || transfer.part(&target, &part).map_err(of_transfer);
                repeat(transfer.store, transfer.service.clock.as_ref(), attempt).await
            })
        };
        let window = job.step.work.work().window;
        let results = window
            .run(wanted, Admission::All, task, Result::is_err)
            .await;
        let first_missing = wanted
            .iter()
            .zip(&results)
            .find(|(part, _)| part.stored.is_none());
        let has_grown = first_missing.is_some_and(|(_, result)| result.is_ok());
        let uploaded: Result<Vec<_>, _> = results.into_iter().collect();
        if has_grown && parts.can_resume && uploaded.as_ref().is_err_and(may_pass) {
            job.step.note_progress();
        }
        uploaded
    }

    /// Transfers a part, unless it is here.
    async fn part(&self, target: &PartTarget, part: &WantedPart) -> Result<CompletedPart, S3Error> {
        let PartTarget {
            access,
            key,
            version,
            ..
        } = target;
        let (number, piece) = (part.number, &part.piece);
        let completed = |etag: String| CompletedPart {
            number,
            etag,
            checksum: None,
        };
        if let Some((length, etag)) = &part.stored
            && self.has_length(version, piece, *length).await?
        {
            return Ok(completed(etag.clone()));
        }
        let answer = self.store.object(self.from, version, piece, false);
        let answer = answer.await?;
        let length = plan::length(answer.headers());
        let is_wanted = match piece {
            Piece::Bytes(first, last) => length == Some(last - first + 1),
            Piece::Whole | Piece::Part(_) => length.is_some(),
        };
        if !is_wanted || answer.headers().get(LAST_MODIFIED) != target.modified.as_ref() {
            let message = "The other store has sent another part than the wanted one, or the object was replaced.";
            return Err(fault(Code::ServiceUnavailable, message));
        }
        let head = plan::request(&HeaderMap::new(), length.unwrap_or_default())?;
        let service = self.service;
        let found = service.find_upload(access, key, &target.upload_id).await?;
        let upload = Upload::for_part(&head, &PayloadSigning::Unsigned, found.checksum())?;
        let body = self.body(answer, upload);
        let written = service.upload_part(access, found, number, None, body);
        Ok(completed(written.await?.etag))
    }

    /// Returns whether a piece of an object has this length in the other store.
    async fn has_length(
        &self,
        version: &StoredVersion,
        piece: &Piece,
        length: u64,
    ) -> Result<bool, S3Error> {
        if let Piece::Bytes(first, last) = piece {
            return Ok(length == last - first + 1);
        }
        let answer = self.store.object(self.from, version, piece, true);
        Ok(plan::length(answer.await?.headers()) == Some(length))
    }
}

impl Parts<'_> {
    /// Returns all parts, each with what an interrupted transfer has left of it.
    fn wanted(&self) -> Vec<WantedPart> {
        let mut has_gap = false;
        let mut wanted = Vec::with_capacity(self.pieces.len());
        for (number, piece) in self.pieces {
            let stored = self.upload.parts.get(number);
            has_gap |= stored.is_none();
            // Behind a gap, an attempt with the other store's part numbers may have stored other bytes than this range.
            let stored = match piece {
                Piece::Bytes(..) if has_gap => None,
                Piece::Bytes(..) | Piece::Whole | Piece::Part(_) => stored,
            };
            wanted.push(WantedPart {
                number: *number,
                piece: piece.clone(),
                stored: stored.map(|stored| (stored.size, stored.etag.clone())),
            });
        }
        wanted
    }

    /// Checks the transferred parts against the ETag of the other store.
    fn check_etag(&self, uploaded: &[CompletedPart]) -> Result<(), S3Error> {
        let digests = uploaded.iter().map(|part| plan::md5(&part.etag));
        let digests: Option<Vec<[u8; 16]>> = digests.collect();
        let expected = &self.next.version.etag;
        match digests {
            Some(digests) if self.has_same_etag && multipart_etag(&digests) != *expected => {
                Err(S3Error::new(Code::BadDigest))
            }
            _ => Ok(()),
        }
    }
}
