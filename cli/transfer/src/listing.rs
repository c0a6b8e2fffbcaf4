//! Lists buckets, objects, and the chunks of an object.

use cairn_model::limits::CHUNK_LEN_MAX;
use cairn_objects::digest::{Algorithm, Checksum};
use cairn_s3::client::{self, ListedObject, ListingKind, ParsedListing, writes};
use serde::Deserialize;

use crate::head::{CheckedPart, doubts_data};
use crate::store::NO_HEADERS;
use crate::{
    HeaderList, NameFilter, ObjectName, RemoteStore, Result, StoreAnswer, TransferError, escaped,
};

/// A bucket of the account.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListedBucket {
    /// Its name.
    pub name: String,
    /// When it was created.
    pub creation_date: String,
}

/// A page of a listing.
#[derive(Debug)]
pub struct ListingPage {
    /// The prefixes that end with the next slash.
    pub folders: Vec<String>,
    /// The objects.
    pub objects: Vec<ListedObject>,
    /// Where the next page begins.
    pub next: Option<String>,
    /// Whether the store was asked, and may have objects that cannot be read.
    pub(crate) has_doubts: bool,
}

/// Bytes of an object that are all or a range of one chunk.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct ObjectPiece {
    pub(crate) offset: u64,
    pub(crate) length: u64,
    pub(crate) sha256: String,
    pub(crate) chunk_offset: Option<u64>,
    pub(crate) data: Option<String>,
}

impl ObjectPiece {
    /// Whether the store withholds the hash, because the user may read only a range of the chunk, or the chunk cannot be
    /// read.
    pub(crate) fn is_hidden(&self) -> bool {
        self.sha256.bytes().all(|digit| digit == b'0')
    }

    /// The hash of a chunk cannot verify a range of the chunk.
    pub(crate) fn as_part(&self) -> CheckedPart {
        let hash = hex::decode(&self.sha256).ok();
        let hash = hash.filter(|_| self.chunk_offset.is_none());
        CheckedPart {
            size: self.length,
            checksum: hash.and_then(|hash| Checksum::new(Algorithm::Sha256, &hash)),
        }
    }
}

#[derive(Deserialize)]
struct ChunkPage {
    accepts_chunks: bool,
    etag: String,
    size: u64,
    crc64nvme: Option<String>,
    chunks: Vec<ObjectPiece>,
    encrypted: bool,
    next: Option<u64>,
}

/// Why an object travels whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChunkObstacle {
    Encrypted,
    Denied,
    Unlisted,
    HiddenRanges,
}

impl ChunkObstacle {
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::Encrypted => "it travels whole, because it is encrypted",
            Self::Denied => {
                "it travels whole, because the store denies its chunks. Either a policy restricts the transfer, or the bucket belongs to another account"
            }
            Self::Unlisted => "it travels whole, because the store does not list its chunks",
            Self::HiddenRanges => {
                "it travels whole, because it has ranges of chunks, which need the permission cairn:UseChunks"
            }
        }
    }
}

/// What the chunk API says about a key.
#[derive(Debug, Default)]
pub(crate) struct ChunkList {
    /// Why a new object cannot be made of chunks.
    pub(crate) obstacle: Option<ChunkObstacle>,
    /// The pieces that cover the object. There are none if they are not known.
    pub(crate) pieces: Vec<ObjectPiece>,
    /// The checksum of all bytes. A multipart upload with another algorithm has none.
    pub(crate) crc64nvme: Option<Checksum>,
}

pub(crate) fn listing_path(
    bucket: &str,
    kind: ListingKind,
    parameters: &[(&'static str, &str)],
) -> String {
    client::target(
        "",
        bucket,
        Some(""),
        &client::listing_query(kind, parameters),
    )
}

pub(crate) fn incomplete_listing() -> TransferError {
    TransferError::new("the listing", "it is incomplete, and names no next page")
}

impl StoreAnswer {
    pub(crate) fn listing(&self, kind: ListingKind) -> Result<ParsedListing> {
        let document = self.xml(match kind {
            ListingKind::Objects => "ListBucketResult",
            ListingKind::Versions => "ListVersionsResult",
        })?;
        // A sync deletes what the listing lacks, so the listing has to say where it ends.
        writes::element(document, "IsTruncated").ok_or_else(incomplete_listing)?;
        client::parse_listing(document)
            .map_err(|error| TransferError::new("the answer", error.message()))
    }
}

impl RemoteStore<'_> {
    /// Lists the buckets of the account.
    ///
    /// # Errors
    /// A refusal, or no answer.
    pub fn buckets(&self) -> Result<Vec<ListedBucket>> {
        #[derive(Deserialize)]
        struct Buckets {
            #[serde(default, rename = "Bucket")]
            all: Vec<ListedBucket>,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Page {
            buckets: Buckets,
            continuation_token: Option<String>,
        }
        let first = "/?max-buckets=1000";
        let mut all = Vec::new();
        let mut next = Some(first.to_owned());
        while let Some(path) = next {
            let page: Page = self
                .send("GET", &path, NO_HEADERS, &[])?
                .document("ListAllMyBucketsResult")?;
            all.extend(page.buckets.all);
            next = page
                .continuation_token
                .map(|token| format!("{first}&continuation-token={}", escaped(&token)));
        }
        Ok(all)
    }

    /// Lists a page of the objects with a prefix. `token` comes from the page before.
    ///
    /// # Errors
    /// A refusal, no answer, or an answer that would end the listing too early.
    pub fn page(
        &self,
        prefix: &ObjectName,
        is_recursive: bool,
        token: Option<&str>,
    ) -> Result<ListingPage> {
        self.page_with(NO_HEADERS, prefix, is_recursive, token)
    }

    /// Like [`Self::page`], with [`ListedObject::as_of`] if the store is Cairn and the bucket has versioning.
    ///
    /// # Errors
    /// As [`Self::page`].
    pub fn page_with_as_of(
        &self,
        prefix: &ObjectName,
        is_recursive: bool,
        token: Option<&str>,
    ) -> Result<ListingPage> {
        let headers = HeaderList::from([("prefer".into(), "cairn-as-of-times".into())]);
        self.page_with(&headers, prefix, is_recursive, token)
    }

    pub(crate) fn page_with(
        &self,
        headers: &HeaderList,
        prefix: &ObjectName,
        is_recursive: bool,
        token: Option<&str>,
    ) -> Result<ListingPage> {
        let parameters = [
            ("continuation-token", token.unwrap_or_default()),
            ("delimiter", if is_recursive { "" } else { "/" }),
            ("prefix", prefix.key.as_str()),
        ];
        let path = listing_path(&prefix.bucket, ListingKind::Objects, &parameters);
        let answer = self.send("GET", &path, headers, &[])?;
        let page = answer.listing(ListingKind::Objects)?;
        let next = page
            .continuation_token
            .filter(|next| Some(next.as_str()) != token);
        if page.is_truncated && next.is_none() {
            return Err(incomplete_listing());
        }
        Ok(ListingPage {
            folders: page.common_prefixes,
            objects: page.objects,
            has_doubts: doubts_data(&answer.headers),
            next,
        })
    }

    /// Lists the chunks of an object, if it still has this ETag. A refusal leads to S3, whose answer names the cause.
    pub(crate) fn chunks(&self, object: &ObjectName, etag: Option<&str>) -> Result<ChunkList> {
        let without_pieces = |obstacle| ChunkList {
            obstacle,
            ..ChunkList::default()
        };
        let mut pieces = Vec::new();
        let mut end = 0;
        loop {
            let path = format!("/cas/objects{}offset={end}", self.path_to_read(object));
            let base = object.as_base(self.asked_version(None), end);
            let answer = self.send("GET", &path, &base, &[])?;
            let Ok(page) = serde_json::from_slice::<ChunkPage>(&answer.body) else {
                return Ok(without_pieces(
                    match answer.json("/error/details/accepts_chunks") {
                        Some(accepts) => {
                            (accepts.as_bool() != Some(true)).then_some(ChunkObstacle::Encrypted)
                        }
                        None if answer.status == 403 => Some(ChunkObstacle::Denied),
                        None => Some(ChunkObstacle::Unlisted),
                    },
                ));
            };
            if page.encrypted {
                return Ok(without_pieces(Some(ChunkObstacle::Encrypted)));
            }
            let obstacle = (!page.accepts_chunks).then_some(ChunkObstacle::Encrypted);
            if Some(page.etag.as_str()) != etag {
                return Ok(without_pieces(obstacle));
            }
            let follow = |end, piece: &ObjectPiece| {
                (piece.offset == end && piece.length <= CHUNK_LEN_MAX).then(|| end + piece.length)
            };
            let page_end = page.next.unwrap_or(page.size);
            if page.chunks.iter().try_fold(end, follow) != Some(page_end) || page.next == Some(end)
            {
                return Err(TransferError::new(
                    "the answer",
                    "its chunks do not cover the object",
                ));
            }
            pieces.extend(page.chunks);
            if page.next.is_none() {
                let parse = |text: String| Checksum::from_base64(Algorithm::Crc64Nvme, &text);
                return Ok(ChunkList {
                    obstacle,
                    pieces,
                    crc64nvme: page.crc64nvme.and_then(parse),
                });
            }
            end = page_end;
        }
    }

    /// Passes the included names below a folder to `step`, one page at a time. Returns the number of listed objects,
    /// including the excluded ones.
    pub(crate) fn each_listed(
        &self,
        folder: &ObjectName,
        filter: &NameFilter,
        step: impl Fn(&[&str]) -> Result<()>,
    ) -> Result<u64> {
        let mut listed = 0;
        let mut token = None;
        loop {
            let page = self.page(folder, true, token.as_deref());
            let page =
                page.map_err(|error| TransferError::new(format!("listing {folder}"), error))?;
            listed += page.objects.len() as u64;
            let mut names = Vec::new();
            for object in &page.objects {
                let name = object.key.strip_prefix(&folder.key).ok_or_else(|| {
                    TransferError::new("the listing", "it has a key without the prefix")
                })?;
                if filter.includes(name) {
                    names.push(name);
                }
            }
            step(&names)?;
            token = page.next;
            if token.is_none() {
                return Ok(listed);
            }
        }
    }
}
