//! The annotations of objects. Only AWS and Cairn have them.

use cairn_boxed::boxed;
use cairn_s3::S3Error;
use cairn_s3::client::{FailureKind, StoredAnnotation, StoredVersion, parse_annotations};

use super::{Ask, Store, error_of};

impl Store {
    /// Lists the annotations of a version. Returns `None` if the store does not know any.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn annotations(
        &self,
        bucket: &str,
        version: &StoredVersion,
    ) -> Result<Option<Vec<StoredAnnotation>>, S3Error> {
        let known = self.knows_annotations.get_or_try_init(|| async {
            let page = self.annotation_page(bucket, version, None).await?;
            Ok::<_, S3Error>(page.is_some())
        });
        if !*known.await? {
            return Ok(None);
        }
        let (mut all, mut token) = (Vec::new(), None::<String>);
        loop {
            let page = self.annotation_page(bucket, version, token.as_deref());
            let Some((annotations, next)) = page.await? else {
                return Ok(None);
            };
            all.extend(annotations);
            match next {
                Some(next) => token = Some(next),
                None => return Ok(Some(all)),
            }
        }
    }

    async fn annotation_page(
        &self,
        bucket: &str,
        version: &StoredVersion,
        token: Option<&str>,
    ) -> Result<Option<(Vec<StoredAnnotation>, Option<String>)>, S3Error> {
        let id = version.version_id.as_deref().map(|id| ("versionId", id));
        let token = token.map(|token| ("continuation-token", token));
        let query = [("annotation", "")].into_iter().chain(id).chain(token);
        let query: Vec<(&str, &str)> = query.collect();
        let read = self.object_document(Ask::get_object(bucket, &version.key, &query));
        match read.await? {
            Ok(document) => Ok(document.as_deref().and_then(parse_annotations)),
            Err(failure) if failure.is_unsupported() => Ok(None),
            // A store without annotations refuses this request as it would refuse a read of the object.
            Err(failure) if failure.kind == FailureKind::Refused && failure.status >= 400 => {
                Ok(Some((Vec::new(), None)))
            }
            Err(failure) => Err(error_of(&failure)),
        }
    }
}
