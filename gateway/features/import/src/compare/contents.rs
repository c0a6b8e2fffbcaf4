//! Compares a version with its counterpart: what is stored with it, and every byte.

use std::sync::Arc;

use bytes::Bytes;
use cairn_data::read_body::{Aborted, ReadBody};
use cairn_remote::body::Incoming;
use cairn_remote::s3::{AnswerBody, Piece, fault};
use cairn_s3::client::StoredVersion;
use cairn_s3::head::FromHead as _;
use cairn_s3::object_headers::{ObjectHeaders, encoded_words};
use cairn_s3::{Code, ObjectKey, S3Error, Timestamp};
use cairn_service::access::BucketRequest;
use cairn_service::objects::{FoundFor, ReadObject, Version};
use futures_util::StreamExt as _;

use super::Comparison;
use crate::history::Held;
use crate::tags::tags_of;
use crate::{may_pass, plan};

/// The storage class of objects without one.
const USUAL_CLASS: &str = "STANDARD";
/// How another store says that an object is encrypted.
const ENCRYPTION: &str = "x-amz-server-side-encryption";

impl Comparison {
    /// Returns what is different about a version that both stores have.
    pub(super) async fn contents(
        &self,
        key: &ObjectKey,
        there: &StoredVersion,
        here: &Held,
    ) -> Result<Option<S3Error>, S3Error> {
        let answer = self
            .store
            .object(self.source_bucket(), there, &Piece::Whole, false);
        let answer = answer.await?;
        if plan::replaced(there, answer.headers()).is_some() {
            return Ok(Some(since(there)));
        }
        if self.access.bucket().object_lock {
            self.source().check_lock_of(there, answer.headers()).await?;
        }
        let request = BucketRequest {
            entry: self.entry,
            ..BucketRequest::new(self.work.work().origin, &self.to)
        };
        let found =
            self.service()
                .find_object(&request, key, Version::Id(here.id), FoundFor::Bytes);
        let (access, found) = found.await?;
        let read = self
            .service()
            .get_object(&access, key, found, ReadObject::default());
        let (info, body) = read.await?;
        let mut stored = ObjectHeaders::from_head(&plan::request(answer.headers(), 0)?)?;
        stored.tags = tags_of(&self.store, self.source_bucket(), there, answer.headers()).await?;
        let mut different = differences(&stored, &info.headers, self.now);
        if answer.headers().contains_key(ENCRYPTION) && info.encryption.is_none() {
            different.push("encryption");
        }
        let frames = Incoming::new(answer.into_body(), Arc::clone(&self.service().clock));
        if let Some(at) = first_difference(frames, body).await? {
            let message = format!("The bytes differ from the one at {at} on.");
            return Ok(Some(S3Error::because(Code::BadDigest, message)));
        }
        let message = || format!("These differ: {}.", different.join(", "));
        let is_same = different.is_empty();
        Ok((!is_same).then(|| S3Error::because(Code::InvalidObjectState, message())))
    }

    /// Describes a version that is not here.
    pub(super) async fn missing(&self, there: &StoredVersion) -> Result<S3Error, S3Error> {
        if there.is_delete_marker {
            return Ok(since(there));
        }
        let described = self
            .store
            .object(self.source_bucket(), there, &Piece::Whole, true);
        match described.await {
            Err(error) if error.code() == Code::InvalidRequest => {
                let message = "It is not here. The other store refuses to describe it, possibly for lack of a key that only clients have (SSE-C).";
                Ok(S3Error::because(Code::NoSuchVersion, message))
            }
            Err(error) if may_pass(&error) => Err(error),
            _ => Ok(since(there)),
        }
    }
}

/// Returns the difference that only the other store has a version.
fn since(there: &StoredVersion) -> S3Error {
    let message = format!(
        "It is not here. The other store wrote it at {}.",
        there.modified.to_iso8601()
    );
    S3Error::because(Code::NoSuchVersion, message)
}

/// Returns what differs between the headers of a version in both stores.
fn differences(there: &ObjectHeaders, here: &ObjectHeaders, now: Timestamp) -> Vec<&'static str> {
    let class = |headers: &ObjectHeaders| {
        let class = headers.storage_class.clone();
        class.unwrap_or_else(|| USUAL_CLASS.to_owned())
    };
    // A retention that has ended protects nothing, and is not copied.
    let retention = |headers: &ObjectHeaders| headers.lock.retention.filter(|one| one.until > now);
    let shown_metadata = |headers: &ObjectHeaders| -> Vec<_> {
        let pairs = headers.metadata.iter();
        pairs
            .map(|(name, value)| (name.clone(), encoded_words::for_response(value)))
            .collect()
    };
    let pairs = [
        ("Content-Type", there.content_type == here.content_type),
        ("Cache-Control", there.cache_control == here.cache_control),
        (
            "Content-Disposition",
            there.content_disposition == here.content_disposition,
        ),
        (
            "Content-Encoding",
            there.content_encoding == here.content_encoding,
        ),
        (
            "Content-Language",
            there.content_language == here.content_language,
        ),
        ("Expires", there.expires == here.expires),
        ("redirection", there.redirect == here.redirect),
        ("metadata", shown_metadata(there) == shown_metadata(here)),
        ("tags", there.tags == here.tags),
        ("retention", retention(there) == retention(here)),
        ("legal hold", there.lock.legal_hold == here.lock.legal_hold),
        ("storage class", class(there) == class(here)),
    ];
    let different = pairs.into_iter().filter(|(_, is_same)| !is_same);
    different.map(|(name, _)| name).collect()
}

/// Reads both bodies. Returns the number of the first byte that differs.
async fn first_difference(
    mut there: Incoming<AnswerBody>,
    mut here: Option<ReadBody>,
) -> Result<Option<u64>, S3Error> {
    let (mut one, mut other) = (Bytes::new(), Bytes::new());
    let mut at = 0;
    loop {
        if one.is_empty() {
            one = there.frame().await.map_err(cut_off)?.unwrap_or_default();
        }
        if other.is_empty()
            && let Some(body) = &mut here
        {
            let next = body.next().await.transpose();
            other = next.map_err(unreadable)?.unwrap_or_default();
        }
        let length = one.len().min(other.len());
        if length == 0 {
            return Ok((one.len() != other.len()).then_some(at));
        }
        let (first, second) = (one.split_to(length), other.split_to(length));
        let same = first
            .iter()
            .zip(&second)
            .take_while(|(one, other)| one == other);
        let same = if first == second {
            length
        } else {
            same.count()
        };
        at += u64::try_from(same).unwrap_or(u64::MAX);
        if same < length {
            return Ok(Some(at));
        }
    }
}

fn cut_off(error: S3Error) -> S3Error {
    let message = "The other store has not sent the whole object.";
    fault(Code::ServiceUnavailable, message).noting(error.to_string())
}

/// Returns the error for a read in this store. The comparison waits unless the data is lost.
fn unreadable(error: Aborted) -> S3Error {
    match error {
        Aborted::Read(error) => error.into(),
        Aborted::Short => S3Error::because(
            Code::ServiceUnavailable,
            "The object cannot be read here now.",
        ),
    }
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, HeaderName};

    use super::*;

    fn stored(headers: &[(&'static str, &str)]) -> ObjectHeaders {
        let mut all = HeaderMap::new();
        for (name, value) in headers {
            all.insert(HeaderName::from_static(name), value.parse().unwrap());
        }
        ObjectHeaders::from_head(&plan::request(&all, 0).unwrap()).unwrap()
    }

    #[test]
    fn metadata_is_compared_as_clients_see_it() {
        let with = |value: &str| ObjectHeaders {
            metadata: vec![("a".to_owned(), value.to_owned())],
            ..ObjectHeaders::default()
        };
        let compare = |shown, here| {
            let there = stored(&[("x-amz-meta-a", shown)]);
            differences(&there, &with(here), Timestamp::from_millis(0))
        };
        // Clients of this copy would get `a`.
        let word = "=?UTF-8?B?YQ==?=";
        assert_eq!(compare(word, word), ["metadata"]);
        assert!(compare(word, "=?UTF-8?B?PT9VVEYtOD9CP1lRPT0/PQ==?=").is_empty());
        assert!(compare("=?UTF-8?B?w6Q=?=", "ä").is_empty());
    }

    #[test]
    fn the_longest_metadata_is_accepted_in_its_encoded_form() {
        let shown = encoded_words::for_response(&"ä".repeat(1_023));
        assert_eq!(stored(&[("x-amz-meta-ab", &shown)]).metadata.len(), 1);
    }

    #[test]
    fn metadata_of_objects_is_compared() {
        let now = Timestamp::from_rfc3339("2050-01-01T00:00:00Z").unwrap();
        let until = |year: u32| {
            let date = format!("{year}-06-01T00:00:00Z");
            stored(&[
                ("x-amz-object-lock-mode", "COMPLIANCE"),
                ("x-amz-object-lock-retain-until-date", &date),
            ])
        };
        let none = stored(&[]);
        let standard = stored(&[("x-amz-storage-class", "STANDARD")]);
        let titled = stored(&[("content-type", "text/plain"), ("x-amz-meta-team", "blue")]);
        for (there, here, expected) in [
            (&none, &standard, vec![]),
            (&titled, &none, vec!["Content-Type", "metadata"]),
            (&until(2049), &none, vec![]),
            (&until(2050), &none, vec!["retention"]),
            (&until(2050), &until(2051), vec!["retention"]),
        ] {
            assert_eq!(differences(there, here, now), expected, "{there:?}");
        }
    }
}
