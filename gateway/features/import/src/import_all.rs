//! Lists the buckets of another store, so that all of them can be imported.

use cairn_api::imports::OtherStore;
use cairn_boxed::boxed;
use cairn_remote::s3::{Address, Ask, Store};
use cairn_s3::S3Error;
use cairn_s3::sigv4::SecretKey;

use super::{Import, MINIO_VOLUME, thumbprint};

impl Import {
    /// Returns the names of the buckets that a store shows to the key, in their order.
    ///
    /// # Errors
    /// As [`Store::ask`].
    #[boxed]
    pub async fn buckets(&self, other: &OtherStore) -> Result<Vec<String>, S3Error> {
        if other.from == MINIO_VOLUME {
            return self.volume()?.buckets().await;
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
        let document = store.document(Ask::default()).await?;
        Ok(names(&String::from_utf8_lossy(&document)))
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
