//! Brings the chunks of a content from another site, and describes it with the chunks of this one.
//!
//! ```text
//!   fetch   each missing chunk ── pieces ──> written here ──> leased          any length of time; resumes by chunk
//!   refer   the same manifest  ── claims ──> staged pages ──> the entry       one session; ends the leases
//! ```

use bytes::Bytes;
use cairn_data::session::Entered;
use cairn_model::{ChunkId, DomainId, Sha256, limits};
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    Claim, Content, ExtentRead, ExtentWrite, Extents, PartRead, PutLeases, SharedVersion,
    StagePage, StagedPart, part_read,
};
use cairn_wire::sites::ReadPiece;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::{Mutex, OwnedMutexGuard, Semaphore};

use crate::error::ExchangeFault;
use crate::line::PeerLine;
use crate::tuning;

/// Returns whether a content has chunks.
pub(crate) fn has_chunks(content: Option<&Content>) -> bool {
    !matches!(
        content.and_then(|content| content.place.as_ref()),
        None | Some(Place::Inline(_))
    )
}

/// The share of one bucket in a line.
pub(crate) struct ChunkTurns {
    places: Semaphore,
    /// A bucket has one piece at a time in the queue of the pacer, so buckets take turns.
    pacing: Mutex<()>,
}

impl Default for ChunkTurns {
    fn default() -> Self {
        Self {
            places: Semaphore::new(tuning::BUCKET_PIECES as usize),
            pacing: Mutex::default(),
        }
    }
}

/// The contents of a version at a peer.
pub(crate) struct PeerContents<'a> {
    line: &'a PeerLine,
    turns: &'a ChunkTurns,
    /// The domain of their chunks at the peer.
    theirs: u64,
    /// The domain of their chunks here.
    ours: u64,
    is_bulk: bool,
}

/// A chunk that is written and not committed yet.
struct FetchedChunk {
    session: Entered,
    /// The whole chunk.
    extent: ExtentWrite,
    reserved: OwnedMutexGuard<()>,
}

/// A content with the chunks of this site, which an entry in its session can take.
pub(crate) struct BroughtContent {
    pub(crate) session: Entered,
    pub(crate) content: Content,
    _reserved: Option<OwnedMutexGuard<()>>,
}

impl<'a> PeerContents<'a> {
    pub(crate) fn of(
        line: &'a PeerLine,
        turns: &'a ChunkTurns,
        version: &SharedVersion,
        ours: u64,
    ) -> Self {
        Self {
            line,
            turns,
            theirs: version.domain,
            ours,
            is_bulk: version.length > tuning::SMALL_LEN,
        }
    }

    /// Fetches the missing chunks of a content. A single chunk needs no lease.
    pub(crate) async fn bring(&self, content: Content) -> Result<BroughtContent, ExchangeFault> {
        let only = match &content.place {
            Some(Place::Extents(list)) if list.extents.len() == 1 => list.extents.first().cloned(),
            _ => None,
        };
        if let Some(only) = only {
            if let Some(fetched) = self.fetch_chunk(&only, !content.body.is_empty()).await? {
                let mut content = self.refer(&fetched.session, content).await?;
                if let Some(Place::Extents(list)) = &mut content.place {
                    list.extents = vec![ExtentWrite {
                        offset: only.offset,
                        length: only.length,
                        ..fetched.extent
                    }];
                }
                return Ok(BroughtContent {
                    session: fetched.session,
                    content,
                    _reserved: Some(fetched.reserved),
                });
            }
        } else {
            self.fetch(vec![content.clone()]).await?;
        }
        let session = self.line.service().enter().await?;
        Ok(BroughtContent {
            content: self.refer(&session, content).await?,
            session,
            _reserved: None,
        })
    }

    async fn piece(&self, piece: ReadPiece) -> Result<Bytes, ExchangeFault> {
        let turn = self.turns.pacing.lock().await;
        let pacer = &self.line.all.pacer;
        pacer.before_piece(piece.length, piece.is_bulk).await;
        drop(turn);
        self.line.paced_piece(piece).await
    }

    /// Fetches and writes the chunk of an extent, unless this site has it.
    async fn fetch_chunk(
        &self,
        extent: &ExtentWrite,
        encrypted: bool,
    ) -> Result<Option<FetchedChunk>, ExchangeFault> {
        let service = self.line.service();
        let length = extent.chunk_length;
        let invalid = ExchangeFault::Invalid("the hash or the length of a chunk");
        if !(1..=limits::CHUNK_LEN_MAX).contains(&length.into()) {
            return Err(invalid);
        }
        let sha256 = Sha256(extent.sha256.as_ref().try_into().map_err(|_| invalid)?);
        let chunk = ChunkId {
            domain: DomainId(self.ours),
            sha256,
        };
        let places = length.div_ceil(limits::SITE_PIECE_LEN_MAX);
        let places = places.min(tuning::BUCKET_PIECES);
        let of_line = if self.is_bulk {
            &self.line.large
        } else {
            &self.line.small
        };
        let _of_bucket = self.turns.places.acquire_many(places).await;
        let _of_line = of_line.acquire_many(places).await;
        let reserved = self.line.all.reserve(chunk).await;
        if service.has_stored_chunk(chunk).await? {
            return Ok(None);
        }
        let permit = self.line.room.enter(service.clock.as_ref()).await?;
        let step = self.line.all.pacer.piece_len();
        let mut requests = Vec::new();
        for offset in (0..length).step_by(step as usize) {
            let sha256 = extent.sha256.clone();
            let length = step.min(length - offset);
            requests.push(self.piece(ReadPiece {
                domain: self.theirs,
                sha256,
                offset,
                length,
                is_bulk: self.is_bulk,
            }));
        }
        let pieces = stream::iter(requests)
            .buffered(tuning::PIECES_AT_ONCE)
            .try_collect()
            .await?;
        let session = service.enter().await?;
        let written = service.write_received_chunk(&session, chunk, pieces).await;
        permit.finish(written.as_ref().err(), service.clock.monotonic());
        Ok(Some(FetchedChunk {
            session,
            extent: ExtentWrite {
                encrypted,
                ..written?
            },
            reserved,
        }))
    }

    async fn lease(&self, extent: ExtentWrite, encrypted: bool) -> Result<(), ExchangeFault> {
        if let Some(fetched) = self.fetch_chunk(&extent, encrypted).await? {
            let command = PutLeases {
                domain: self.ours,
                chunks: vec![fetched.extent.clone()],
                for_site: true,
                ..PutLeases::default()
            };
            fetched.session.persist(Command::PutLeases(command)).await?;
        }
        Ok(())
    }

    /// Fetches and leases the missing chunks of some contents.
    async fn fetch(&self, contents: Vec<Content>) -> Result<(), ExchangeFault> {
        let mut leases = Vec::new();
        for content in contents {
            let encrypted = !content.body.is_empty();
            let (manifest, pages) = match &content.place {
                None | Some(Place::Inline(_)) => continue,
                Some(Place::Extents(list)) => {
                    leases.extend(
                        list.extents
                            .iter()
                            .map(|extent| self.lease(extent.clone(), encrypted)),
                    );
                    continue;
                }
                Some(Place::Pages(list)) => (&list.manifest, list.pages),
                Some(Place::PartPages(list)) => (&list.manifest, list.pages),
            };
            for number in 0..pages {
                let page = self.line.page(manifest, number).await?;
                let listed = Content {
                    place: Some(extents(page.extents)),
                    ..content.clone()
                };
                let mut inner = Vec::new();
                if is_part_list(&content) {
                    inner.extend(page.parts.into_iter().map(content_of));
                }
                inner.push(listed);
                Box::pin(self.fetch(inner)).await?;
            }
        }
        stream::iter(leases)
            .buffer_unordered(tuning::CHUNKS_AT_ONCE)
            .try_collect()
            .await
    }

    /// Returns the content for an entry in `session`. All of its chunks must be here.
    async fn refer(
        &self,
        session: &Entered,
        mut content: Content,
    ) -> Result<Content, ExchangeFault> {
        let has_parts = is_part_list(&content);
        let group = self.line.service().path.views.get().await?.group;
        let own = Bytes::copy_from_slice(&session.stamp(group).to_bytes());
        let (theirs, pages) = match &mut content.place {
            None | Some(Place::Inline(_)) => return Ok(content),
            Some(Place::Extents(list)) => {
                list.manifest = own;
                list.extents
                    .iter_mut()
                    .for_each(|extent| extent.set_claim(Claim::Site));
                return Ok(content);
            }
            Some(Place::Pages(list)) => (
                std::mem::replace(&mut list.manifest, own.clone()),
                list.pages,
            ),
            Some(Place::PartPages(list)) => (
                std::mem::replace(&mut list.manifest, own.clone()),
                list.pages,
            ),
        };
        for page in 0..pages {
            let read = self.line.page(&theirs, page).await?;
            let extents = read.extents.into_iter().map(claim).collect();
            let mut command = StagePage {
                domain: self.ours,
                manifest: own.clone(),
                page,
                extents,
                ..StagePage::default()
            };
            let parts = if has_parts { read.parts } else { Vec::new() };
            for part in parts {
                let number = part.number;
                let checksums = part.checksums.clone();
                let etag = part.etag.clone();
                let content = Some(Box::pin(self.refer(session, content_of(part))).await?);
                command.parts.push(StagedPart {
                    number,
                    content,
                    checksums,
                    etag,
                });
            }
            session.persist(Command::StagePage(command)).await?;
        }
        Ok(content)
    }
}

fn is_part_list(content: &Content) -> bool {
    matches!(content.place, Some(Place::PartPages(_)))
}

fn claim(extent: ExtentRead) -> ExtentWrite {
    let ExtentRead {
        sha256,
        chunk_length,
        offset,
        length,
        ..
    } = extent;
    ExtentWrite {
        sha256,
        chunk_length,
        offset,
        length,
        claim: Claim::Site.into(),
        ..ExtentWrite::default()
    }
}

fn extents(list: Vec<ExtentRead>) -> Place {
    Place::Extents(Extents {
        manifest: Bytes::new(),
        extents: list.into_iter().map(claim).collect(),
    })
}

fn content_of(part: PartRead) -> Content {
    Content {
        place: part.place.map(|place| match place {
            part_read::Place::Inline(bytes) => Place::Inline(bytes),
            part_read::Place::Extents(list) => extents(list.extents),
            part_read::Place::Pages(pages) => Place::Pages(pages),
        }),
        body_length: if part.body.is_empty() { 0 } else { part.length },
        body: part.body,
    }
}
