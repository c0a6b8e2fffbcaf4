//! Reads whole objects from a complete backup, which has verified chunks instead of shards.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_keys::DataKey;
use cairn_model::{ChunkId, DomainId, Sha256, segments};
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::query::Query;
use cairn_wire::metadata::{object, part_read};

use crate::decryption::{Decryption, EncryptedRange};

/// A store as a backup has it.
///
/// The error `DataLost` concerns only what was requested, and `ServiceUnavailable` may pass. `OperationAborted` means
/// that the whole backup has become unreadable.
#[boxed]
pub trait ArchivedStore: Debug + Send + Sync {
    /// Answers a query from the rows of the backup.
    async fn query(&self, query: Query) -> Result<Answer, S3Error>;

    /// Returns the verified content of a chunk, which has `length` bytes without compression.
    async fn chunk(&self, chunk: ChunkId, length: u64) -> Result<Bytes, S3Error>;

    /// Records in the target the damage that reads have met, if the target allows it.
    async fn record_damage(&self);
}

/// Returns the error for rows of a backup that do not fit together.
#[must_use]
pub fn malformed() -> S3Error {
    S3Error::because(Code::DataLost, "the metadata in the backup is inconsistent")
}

macro_rules! queries {
    ($($(#[$doc:meta])* $name:ident($query:ident) -> $answer:ident: $returned:ty;)*) => {
        impl dyn ArchivedStore {
            $($(#[$doc])*
            pub async fn $name(&self, query: wire::$query) -> Result<$returned, S3Error> {
                match self.query(Query::$query(query)).await? {
                    Answer::$answer(answer) => Ok(answer),
                    _ => Err(malformed()),
                }
            })*
        }
    };
}

queries! {
    /// Returns the bucket with a name, if there is one.
    bucket(GetBucket) -> Buckets: wire::BucketsAnswer;
    /// Returns a page of a listing of objects.
    objects(ListObjects) -> List: wire::ListAnswer;
    /// Returns a page of a listing of versions.
    versions(ListVersions) -> Versions: wire::VersionsAnswer;
    /// Returns a version.
    find_version(FindVersion) -> Found: wire::FoundAnswer;
    /// Returns an annotation of a version, or a page of them.
    annotations(GetAnnotations) -> Annotations: wire::AnnotationsAnswer;
    /// Returns pages of a manifest.
    pages(GetPages) -> Pages: wire::PagesAnswer;
}

impl dyn ArchivedStore {
    async fn page(&self, manifest: &Bytes, from: u32) -> Result<wire::Page, S3Error> {
        let query = wire::GetPages {
            manifest: manifest.clone(),
            from,
            count: 1,
        };
        self.pages(query).await?.pages.pop().ok_or_else(malformed)
    }

    /// Returns the parts of a multipart object, or else its only body.
    pub async fn bodies(&self, object: &wire::Object) -> Result<Vec<wire::PartRead>, S3Error> {
        let place = match object.place.clone() {
            None => None,
            Some(object::Place::Inline(bytes)) => Some(part_read::Place::Inline(bytes)),
            Some(object::Place::Extents(list)) => Some(part_read::Place::Extents(list)),
            Some(object::Place::Pages(list)) => Some(part_read::Place::Pages(list)),
            Some(object::Place::PartPages(list)) => {
                let mut parts = Vec::new();
                for page in 0..list.pages {
                    parts.extend(self.page(&list.manifest, page).await?.parts);
                }
                return Ok(parts);
            }
        };
        Ok(vec![wire::PartRead {
            length: object.length,
            body: object.body.clone(),
            place,
            ..Default::default()
        }])
    }
}

/// Reads and decrypts one body of a backup, one chunk at a time.
#[derive(Debug)]
pub struct ArchivedBody {
    store: Arc<dyn ArchivedStore>,
    domain: DomainId,
    inline: Option<Bytes>,
    extents: VecDeque<wire::ExtentRead>,
    pages: wire::Pages,
    next_page: u32,
    /// Consecutive extents often lie in one chunk.
    last_chunk: Option<(ChunkId, Bytes)>,
    decryption: Option<Decryption>,
    /// The bytes that have not been returned.
    left: u64,
}

impl ArchivedBody {
    /// Prepares the read. `key` is the data key of an encrypted object.
    ///
    /// # Errors
    /// `DataLost` if an encrypted body has no key.
    pub fn new(
        store: &Arc<dyn ArchivedStore>,
        domain: DomainId,
        body: wire::PartRead,
        key: Option<&DataKey>,
    ) -> Result<Self, S3Error> {
        let mut reader = Self {
            store: Arc::clone(store),
            domain,
            inline: None,
            extents: VecDeque::new(),
            pages: wire::Pages::default(),
            next_page: 0,
            last_chunk: None,
            decryption: None,
            left: body.length,
        };
        match body.place {
            None => {}
            Some(part_read::Place::Inline(bytes)) => reader.inline = Some(bytes),
            Some(part_read::Place::Extents(list)) => reader.extents = list.extents.into(),
            Some(part_read::Place::Pages(pages)) => reader.pages = pages,
        }
        if !body.body.is_empty() {
            let wanted = 0..body.length;
            let range = EncryptedRange {
                body: body.body,
                stored: segments::stored_range(&wanted, body.length),
                wanted,
            };
            let decryption = key.and_then(|key| Decryption::new(key, &range).ok());
            reader.decryption = Some(decryption.ok_or_else(malformed)?);
        }
        Ok(reader)
    }

    /// Returns the next bytes, or `None` at the end.
    ///
    /// # Errors
    /// See [`ArchivedStore`].
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Vec<Bytes>>, S3Error> {
        if self.left == 0 {
            return Ok(None);
        }
        let mut pieces = vec![self.next_stored().await?];
        if let Some(decryption) = &mut self.decryption {
            pieces = decryption.push(pieces).map_err(|_| malformed())?;
        }
        let length: usize = pieces.iter().map(Bytes::len).sum();
        self.left = self.left.checked_sub(length as u64).ok_or_else(malformed)?;
        Ok(Some(pieces))
    }

    async fn next_stored(&mut self) -> Result<Bytes, S3Error> {
        if let Some(bytes) = self.inline.take() {
            return Ok(bytes);
        }
        while self.extents.is_empty() && self.next_page < self.pages.pages {
            let page = self
                .store
                .page(&self.pages.manifest, self.next_page)
                .await?;
            self.extents = page.extents.into();
            self.next_page += 1;
        }
        let extent = self.extents.pop_front().ok_or_else(malformed)?;
        let chunk = ChunkId {
            domain: self.domain,
            sha256: Sha256(extent.sha256.as_ref().try_into().map_err(|_| malformed())?),
        };
        let content = match self.last_chunk.take().filter(|(last, _)| *last == chunk) {
            Some((_, content)) => content,
            None => self.store.chunk(chunk, extent.chunk_length.into()).await?,
        };
        self.last_chunk = Some((chunk, content.clone()));
        let start = extent.offset as usize;
        let wanted = content.get(start..start + extent.length as usize);
        Ok(content.slice_ref(wanted.ok_or_else(malformed)?))
    }
}
