//! The annotations of objects. Only AWS and Cairn have them.

use cairn_boxed::boxed;
use cairn_s3::S3Error;
use cairn_s3::client::{StoredAnnotation, StoredVersion, parse_annotations};
use http::StatusCode;

use super::answer::is_document;
use super::{Ask, Store, refusal};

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
        let answer = self.answer(Ask {
            bucket,
            key: Some(&version.key),
            query: &query,
            ..Ask::default()
        });
        let answer = answer.await?;
        match answer.status() {
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS => {
                Err(refusal(answer).await)
            }
            StatusCode::METHOD_NOT_ALLOWED | StatusCode::NOT_IMPLEMENTED => Ok(None),
            status if !status.is_success() => Ok(Some((Vec::new(), None))),
            // Some stores ignore the parameter and send the object.
            _ if !is_document(answer.headers()) => Ok(None),
            _ => Ok(parse_annotations(&self.body(answer).await?)),
        }
    }
}
