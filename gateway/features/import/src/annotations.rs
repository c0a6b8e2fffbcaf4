//! Copies the annotations of versions. Only AWS and Cairn have them.

use std::collections::BTreeSet;

use cairn_model::limits::ANNOTATIONS_MAX;
use cairn_remote::s3::Ask;
use cairn_s3::client::{StoredAnnotation, StoredVersion};
use cairn_s3::sigv4::PayloadSigning;
use cairn_s3::upload::Upload;
use cairn_s3::{AnnotationName, S3Error, VersionId};
use cairn_service::BucketAccess;
use cairn_service::access::ListParameters;
use cairn_service::acls::ObjectRequest;
use cairn_service::annotations::AnnotationRange;
use http::header::HeaderMap;

use super::object::{Transfer, of_transfer};
use super::plan;

/// How the annotations of a version differ in both stores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Difference {
    /// Those that are missing here or have another text.
    missing: Vec<AnnotationName>,
    /// Those that the other store does not have.
    extra: Vec<AnnotationName>,
}

impl Difference {
    /// Compares two lists. Without `compares_etags`, only the names and the lengths count, because the ETags of encrypted
    /// texts tell nothing.
    fn new(
        here: &[StoredAnnotation],
        there: &[StoredAnnotation],
        compares_etags: bool,
    ) -> Result<Option<Self>, S3Error> {
        let is_here = |one: &&StoredAnnotation| {
            here.iter().any(|other| {
                one.name == other.name
                    && one.length == other.length
                    && (one.etag == other.etag || !compares_etags)
            })
        };
        let names: BTreeSet<&str> = there.iter().map(|one| one.name.as_str()).collect();
        let missing = there.iter().filter(|one| !is_here(one));
        let extra = here.iter().filter(|one| !names.contains(one.name.as_str()));
        let parse = |one: &StoredAnnotation| AnnotationName::parse(&one.name);
        let difference = Self {
            missing: missing.map(parse).collect::<Result<_, _>>()?,
            extra: extra.map(parse).collect::<Result<_, _>>()?,
        };
        let is_none = difference.missing.is_empty() && difference.extra.is_empty();
        Ok((!is_none).then_some(difference))
    }
}

impl Transfer<'_> {
    /// Compares the annotations of a version in both stores. `answer` describes it in the other one.
    pub(super) async fn annotations_differ(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        id: VersionId,
        version: &StoredVersion,
        answer: &HeaderMap,
    ) -> Result<Option<Difference>, S3Error> {
        let Some(there) = self.store.annotations(self.from, version).await? else {
            return Ok(None);
        };
        let range = AnnotationRange {
            prefix: "",
            after: "",
            limit: ANNOTATIONS_MAX,
            sent: ListParameters::All,
        };
        let access = &access.for_store();
        let page = self.service.list_annotations(access, object, range).await?;
        let here = page.annotations.into_iter().map(|one| StoredAnnotation {
            name: one.name,
            etag: one.etag,
            length: one.size,
        });
        let mut here: Vec<StoredAnnotation> = here.collect();
        if !here.is_empty() && !there.is_empty() {
            let unreadable = self
                .service
                .unreadable_parts(access, object.key, id)
                .await?;
            here.retain(|one| !unreadable.annotations.contains(&one.name));
        }
        // Texts are encrypted like their object.
        Difference::new(&here, &there, plan::has_md5(answer))
    }

    /// Gives a version the annotations that it has in the other store.
    pub(super) async fn copy_annotations(
        &self,
        access: &BucketAccess,
        object: ObjectRequest<'_>,
        version: &StoredVersion,
        difference: &Difference,
    ) -> Result<(), S3Error> {
        for name in &difference.missing {
            let id = version.version_id.as_deref().map(|id| ("versionId", id));
            let query = [("annotation", ""), ("annotationName", name.as_str())];
            let query: Vec<(&str, &str)> = query.into_iter().chain(id).collect();
            let ask = Ask::get_object(self.from, &version.key, &query);
            let answer = self.store.ask(ask).await?;
            let length = plan::length(answer.headers()).unwrap_or_default();
            let head = plan::request(&HeaderMap::new(), length)?;
            let upload = Upload::for_object(&head, &PayloadSigning::Unsigned)?;
            let body = self.body(answer, upload);
            let put = self
                .service
                .put_annotation(access, object, None, name, body);
            put.await.map_err(of_transfer)?;
        }
        for name in &difference.extra {
            let deleted = self.service.delete_annotation(access, object, None, name);
            deleted.await?;
        }
        Ok(())
    }

    /// Returns whether a version has annotations in the other store. It is written without its lock, which would forbid
    /// them, and gets both afterwards.
    pub(super) async fn is_annotated(&self, version: &StoredVersion) -> Result<bool, S3Error> {
        let annotations = self.store.annotations(self.from, version).await?;
        Ok(annotations.is_some_and(|annotations| !annotations.is_empty()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn annotation(name: &str, etag: &str) -> StoredAnnotation {
        StoredAnnotation {
            name: name.to_owned(),
            etag: etag.to_owned(),
            length: 1,
        }
    }

    #[test]
    fn only_annotations_that_differ_are_copied() {
        let there = [
            annotation("a", "1"),
            annotation("b", "2"),
            annotation("c", "3"),
        ];
        let here = [
            annotation("a", "1"),
            annotation("b", "x"),
            annotation("d", "4"),
        ];
        let names = |names: &[AnnotationName]| {
            let names = names.iter().map(AnnotationName::as_str);
            names.collect::<String>()
        };
        for (compares_etags, missing) in [(true, "bc"), (false, "c")] {
            let found = Difference::new(&here, &there, compares_etags)
                .unwrap()
                .unwrap();
            assert_eq!(
                (names(&found.missing), names(&found.extra)),
                (missing.into(), "d".into())
            );
        }
        assert_eq!(Difference::new(&there, &there, true).unwrap(), None);
    }
}
