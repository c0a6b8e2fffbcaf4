//! Lists the buckets of another store, so that all of them can be imported.

use cairn_api::imports::{OtherBuckets, OtherStore};
use cairn_boxed::boxed;
use cairn_remote::s3::{Address, Ask, Store};
use cairn_s3::sigv4::SecretKey;
use cairn_s3::{Code, S3Error};
use cairn_service::Service;
use http::header::ACCESS_CONTROL_ALLOW_ORIGIN;

use super::record::ImportRecord;
use super::{Import, MINIO_VOLUME, may_pass, thumbprint};

const ALL_ORIGINS: &str = "This MinIO allows browser requests from every origin. To allow them in Cairn too, run `cairn admin cors set '*'`";
const SOME_ORIGINS: &str = "This MinIO allows browser requests from the origins in its setting cors_allow_origin. To allow them in Cairn too, run `cairn admin cors set ORIGIN...`";

impl Import {
    /// Returns the names of the buckets that a store shows to the key, in their order.
    ///
    /// # Errors
    /// As [`Store::ask`].
    #[boxed]
    pub async fn buckets(
        &self,
        service: &Service,
        other: &OtherStore,
    ) -> Result<OtherBuckets, S3Error> {
        if other.from == MINIO_VOLUME {
            return Ok(OtherBuckets {
                buckets: self.volume()?.buckets().await?,
                ..OtherBuckets::default()
            });
        }
        let thumbprints = other.thumbprints.iter().map(|text| thumbprint(text));
        let thumbprints: Vec<String> = thumbprints.collect::<Result<_, _>>()?;
        let address = Address {
            url: &other.from,
            region: &other.region,
            access_key: &other.access_key,
            thumbprints: &thumbprints,
        };
        let secret = SecretKey::new(other.secret_key.as_str());
        let store = Store::new(address, secret, self.settings.allows_private, self.clock())?;
        // A store that admits this origin admits every origin.
        let response = store
            .ask(Ask {
                headers: &[("origin", "https://any-origin.invalid")],
                ..Ask::default()
            })
            .await?;
        let mut advice = None;
        if store.is_minio() && service.cluster().cors_origins().await?.is_empty() {
            let admits_all = response.headers().contains_key(ACCESS_CONTROL_ALLOW_ORIGIN);
            advice = Some(
                if admits_all {
                    ALL_ORIGINS
                } else {
                    SOME_ORIGINS
                }
                .to_owned(),
            );
        }
        let buckets = names(&String::from_utf8_lossy(&store.body(response).await?));
        let mut withdrawn = Vec::new();
        for (here, sources) in ImportRecord::buckets_from(service, &other.from).await? {
            let mut is_withdrawn = true;
            for source in sources {
                // The listing also lacks the buckets that this key may not see.
                is_withdrawn &=
                    !buckets.contains(&source.bucket) && is_deleted(&store, &source.bucket).await?;
            }
            if is_withdrawn {
                withdrawn.push(here.as_str().to_owned());
            }
        }
        Ok(OtherBuckets {
            buckets,
            withdrawn,
            advice,
        })
    }
}

async fn is_deleted(store: &Store, bucket: &str) -> Result<bool, S3Error> {
    match store.check(bucket).await {
        Ok(()) => Ok(false),
        Err(error) if may_pass(&error) => Err(error),
        Err(error) => Ok(error.code() == Code::NoSuchKey),
    }
}

/// Returns the names in a list of buckets.
fn names(document: &str) -> Vec<String> {
    let buckets = document.split("<Bucket>").skip(1);
    let name = |bucket: &str| {
        let (_, rest) = bucket.split_once("<Name>")?;
        let (name, _) = rest.split_once("</Name>")?;
        Some(name.to_owned())
    };
    buckets.filter_map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_buckets_are_found_in_any_order_of_elements() {
        let document = "<ListAllMyBucketsResult><Owner><ID>1</ID><DisplayName>o</DisplayName></Owner><Buckets>\
            <Bucket><Name>a</Name><CreationDate>1</CreationDate></Bucket>\
            <Bucket><CreationDate>1</CreationDate><Name>b.c</Name></Bucket></Buckets></ListAllMyBucketsResult>";
        assert_eq!(names(document), ["a", "b.c"]);
        assert!(names("<html>").is_empty());
    }
}
