//! Brings the chunks of a content from another site, and describes it with the chunks of this one.
//!
//! ```text
//!   fetch   each missing chunk ── pieces ──> written here ──> leased          any length of time; resumes by chunk
//!   refer   the same manifest  ── claims ──> staged pages ──> the merge       one session; ends the leases
//! ```

use bytes::Bytes;
use cairn_data::session::Entered;
use cairn_model::{ChunkId, DomainId, Sha256, limits};
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    Claim, Content, ExtentRead, ExtentWrite, Extents, PartRead, PutLeases, StagePage, StagedPart,
    part_read,
};
use cairn_wire::sites::ReadPiece;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::OwnedMutexGuard;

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

/// The contents of one bucket at a peer.
pub(crate) struct PeerContents<'a> {
    pub(crate) line: &'a PeerLine,
    /// The domain of their chunks at the peer.
    pub(crate) theirs: u64,
    /// The domain of their chunks here.
    pub(crate) ours: u64,
    pub(crate) is_bulk: bool,
}

/// A chunk that is written and not committed yet.
pub(crate) struct FetchedChunk {
    pub(crate) session: Entered,
    /// The whole chunk.
    pub(crate) extent: ExtentWrite,
    _reserved: OwnedMutexGuard<()>,
}

impl PeerContents<'_> {
    /// Fetches and writes the chunk of an extent, unless this site has it.
    pub(crate) async fn fetch_chunk(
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
            requests.push(self.line.piece(ReadPiece {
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
            _reserved: reserved,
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
    pub(crate) async fn fetch(&self, contents: Vec<Content>) -> Result<(), ExchangeFault> {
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
    pub(crate) async fn refer(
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
