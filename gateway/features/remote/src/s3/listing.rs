//! Listings of the other store, in the order of S3.

use cairn_boxed::boxed;
use cairn_model::limits::LISTING_ROUNDS_MAX;
use cairn_s3::client::{ListingKind, Page, StoredVersion, listing_query, parse_page};
use cairn_s3::{Code, S3Error, Timestamp};
use futures_util::future::try_join_all;
use http::header::LAST_MODIFIED;

use super::answer::{etag, length};
use super::walk::{LAST, Range, Read, Walk};
use super::{Ask, Store};

/// Which objects of a bucket are listed.
#[derive(Clone, Copy, Debug)]
pub struct Listing<'a> {
    /// The prefix of the keys. It is empty for all keys.
    pub prefix: &'a str,
    /// The delimiter that ends common prefixes.
    pub delimiter: Option<&'a str>,
    /// The key or common prefix after which the page begins. It is empty for the first page.
    pub after: &'a str,
    /// The maximum number of keys and common prefixes in the page.
    pub limit: u32,
}

impl Store {
    /// Lists the objects of a bucket. The keys and common prefixes of a page are all that S3 would have between its first and
    /// its last one.
    ///
    /// # Errors
    /// As [`Store::ask`].
    #[boxed]
    pub async fn list(
        &self,
        bucket: &str,
        list: Listing<'_>,
        has_versions: bool,
    ) -> Result<Page, S3Error> {
        if let Some(local) = self.local() {
            return local.list(bucket, list).await;
        }
        let mut walk = Walk::new(list, has_versions);
        for _ in 0..LISTING_ROUNDS_MAX {
            let ranges = walk.due();
            if ranges.is_empty() {
                return Ok(walk.finish());
            }
            if self.sorts_as_s3(bucket, walk.folder()).await? {
                return self.list_sorted(bucket, list, walk.after()).await;
            }
            let (list, limit) = (&list, walk.keys_at_once);
            let pages = ranges
                .iter()
                .map(|range| self.read(bucket, list, limit, range));
            for (range, page) in ranges.iter().zip(try_join_all(pages).await?) {
                walk.add(range, page)?;
            }
        }
        let message = "The listing of the other store does not get on.";
        Err(S3Error::because(Code::InvalidRequest, message))
    }

    /// Returns whether the store is known to sort keys as S3 does, and not by folders. `folder` is one that has objects.
    pub(super) async fn sorts_as_s3(
        &self,
        bucket: &str,
        folder: Option<&str>,
    ) -> Result<bool, S3Error> {
        if let Some(known) = self.sorts_as_s3.get() {
            return Ok(*known);
        }
        let Some(folder) = folder else {
            return Ok(false);
        };
        // S3 has nothing between this key and those in the folder. A store that sorts by folders has listed them before.
        let after = format!("{}.{LAST}", folder.trim_end_matches('/'));
        let query = [("max-keys", "1"), ("start-after", after.as_str())];
        let page = self.page(bucket, ListingKind::Objects, &query).await?;
        let first = page.versions.first();
        let sorts_as_s3 = first.is_some_and(|first| first.key.starts_with(folder));
        Ok(*self.sorts_as_s3.get_or_init(|| sorts_as_s3))
    }

    /// Lists a page of a store that sorts as S3 does.
    async fn list_sorted(
        &self,
        bucket: &str,
        list: Listing<'_>,
        after: &str,
    ) -> Result<Page, S3Error> {
        let limit = list.limit.to_string();
        let query = [
            ("delimiter", list.delimiter.unwrap_or_default()),
            ("max-keys", limit.as_str()),
            ("prefix", list.prefix),
            ("start-after", after),
        ];
        let page = self.page(bucket, ListingKind::Objects, &query).await?;
        if is_sorted(&page, after) {
            Ok(page)
        } else {
            let message =
                "The other store does not sort its listings, so they cannot be continued.";
            Err(S3Error::because(Code::NotImplemented, message))
        }
    }

    async fn read(
        &self,
        bucket: &str,
        list: &Listing<'_>,
        limit: u32,
        range: &Range,
    ) -> Result<Page, S3Error> {
        let (prefix, after) = match &range.read {
            Read::Keys { prefix, after } => (prefix, after),
            Read::Object(key) => return self.find(bucket, key).await,
        };
        let limit = limit.to_string();
        // A store that sorts by folders can leave out what is in them. Other delimiters are up to the walk.
        let delimiter = list.delimiter.filter(|delimiter| *delimiter == "/");
        let query = [
            ("delimiter", delimiter.unwrap_or_default()),
            ("max-keys", limit.as_str()),
            ("prefix", prefix.as_str()),
            ("start-after", after.as_str()),
        ];
        self.page(bucket, ListingKind::Objects, &query).await
    }

    /// Reads a page of objects or of versions.
    pub(super) async fn page(
        &self,
        bucket: &str,
        kind: ListingKind,
        parameters: &[(&'static str, &str)],
    ) -> Result<Page, S3Error> {
        let query = listing_query(kind, parameters);
        let document = self.document(Ask::get_bucket(bucket, &query));
        parse_page(&document.await?)
    }

    /// Looks for an object. Returns a page that has only this one, or nothing.
    async fn find(&self, bucket: &str, key: &str) -> Result<Page, S3Error> {
        let found = self.ask(Ask::head_object(bucket, key));
        let headers = match found.await {
            Ok(answer) => answer.headers().clone(),
            Err(error) if error.code() == Code::NoSuchKey => return Ok(Page::default()),
            Err(error) => return Err(error),
        };
        let modified = headers.get(LAST_MODIFIED);
        let modified = modified.and_then(|text| Timestamp::from_http_date(text.to_str().ok()?));
        // Older versions of SeaweedFS describe a folder without an ETag.
        let tag = etag(&headers).filter(|etag| !etag.is_empty());
        let version = tag.zip(modified).map(|(etag, modified)| StoredVersion {
            key: key.to_owned(),
            version_id: None,
            modified,
            etag: etag.to_owned(),
            length: length(&headers).unwrap_or_default(),
            is_delete_marker: false,
            may_be_archived: false,
        });
        Ok(Page {
            versions: version.into_iter().collect(),
            ..Page::default()
        })
    }
}

/// Returns whether a page has the order of S3 and begins behind `after`.
fn is_sorted(page: &Page, after: &str) -> bool {
    let keys = page.versions.iter().map(|version| version.key.as_str());
    let prefixes = page.common_prefixes.iter().map(String::as_str);
    let is_behind = keys.clone().chain(prefixes.clone()).all(|key| key > after);
    is_behind && keys.is_sorted() && prefixes.is_sorted()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_without_an_order_is_found() {
        let page = |keys: &[&str]| Page {
            versions: (keys.iter())
                .map(|key| StoredVersion {
                    key: (*key).to_owned(),
                    version_id: None,
                    modified: Timestamp::from_millis(1),
                    etag: String::new(),
                    length: 0,
                    is_delete_marker: false,
                    may_be_archived: false,
                })
                .collect(),
            ..Page::default()
        };
        assert!(is_sorted(&page(&["a-b", "a/b"]), ""));
        assert!(!is_sorted(&page(&["a/b", "a-b"]), ""));
        assert!(!is_sorted(&page(&["a-b"]), "a/b"));
    }
}
