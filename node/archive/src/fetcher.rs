//! Reads many chunks in the order of their packs, with long and concurrent reads.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::container::{ContainerReader, Part};
use crate::context::Context;
use crate::entry::Location;
use crate::locator::Located;
use crate::names::{FileId, FileKind};
use crate::tasks::Tasks;
use crate::{ArchiveError, Fault, StoredChunk, tuning};

/// Whether a chunk is compared with its hash, besides being authenticated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    Tag,
    Hash,
}

pub(crate) struct Fetched<T> {
    pub(crate) located: Located<T>,
    /// The chunk, or the first pack and its fault if no place has the chunk.
    pub(crate) stored: Result<StoredChunk, (FileId, Fault)>,
}

/// Chunks that one request reads.
struct Group<T> {
    pack: FileId,
    /// The first place of each chunk.
    parts: Vec<Part>,
    chunks: Vec<Located<T>>,
}

impl<T> Group<T> {
    fn bytes(&self) -> usize {
        let ends = self.parts.first().zip(self.parts.last());
        ends.map_or(0, |(first, last)| (last.end() - first.offset) as usize)
    }

    fn takes(&self, place: &Location) -> bool {
        let (part, ends) = (place.blob.part, self.parts.first().zip(self.parts.last()));
        self.pack == place.pack
            && ends.is_some_and(|(first, last)| {
                let skipped = part.offset.checked_sub(last.end());
                skipped.is_some_and(|skipped| skipped <= tuning::READ_SKIP)
                    && part.end() - first.offset <= tuning::READ_LEN
            })
    }

    async fn read(
        self,
        context: Arc<Context>,
        check: Check,
    ) -> Result<Vec<Fetched<T>>, ArchiveError> {
        let reader = ContainerReader::new(&context, FileKind::Pack, self.pack)?;
        let parts = reader.parts(&self.parts).await?;
        let mut all = Vec::with_capacity(parts.len());
        for (located, bytes) in self.chunks.into_iter().zip(parts) {
            let (chunk, places) = (located.sought.chunk, &located.places);
            let checked = |stored: StoredChunk, pack: FileId| {
                if check == Check::Tag || stored.matches(chunk) {
                    return Ok(stored);
                }
                context.note(&pack.name(FileKind::Pack), Fault::Damaged);
                Err(Fault::Damaged)
            };
            let frame_ends = places.first().map(|place| place.frame_ends().to_vec());
            let frame_ends = frame_ends.unwrap_or_default();
            let mut stored =
                bytes.and_then(|bytes| checked(StoredChunk { bytes, frame_ends }, self.pack));
            for place in places.get(1..).unwrap_or_default() {
                if stored.is_err()
                    && let Ok(other) = place.fetch(&context).await?
                {
                    stored = checked(other, place.pack).or(stored);
                }
            }
            let stored = stored.map_err(|fault| (self.pack, fault));
            all.push(Fetched { located, stored });
        }
        Ok(all)
    }
}

pub(crate) struct Fetcher<T> {
    context: Arc<Context>,
    check: Check,
    waiting: VecDeque<Group<T>>,
    reads: Tasks<Vec<Fetched<T>>>,
    ready: std::vec::IntoIter<Fetched<T>>,
}

impl<T: Send + 'static> Fetcher<T> {
    pub(crate) fn new(context: &Arc<Context>, check: Check) -> Self {
        Self {
            context: Arc::clone(context),
            check,
            waiting: VecDeque::new(),
            reads: Tasks::new(),
            ready: Vec::new().into_iter(),
        }
    }

    /// Queues chunks, and returns those that have no place.
    pub(crate) fn add(&mut self, mut chunks: Vec<Located<T>>) -> Vec<Located<T>> {
        chunks.sort_unstable_by(|a, b| a.places.first().cmp(&b.places.first()));
        let mut nowhere = Vec::new();
        for located in chunks {
            let Some(place) = located.places.first() else {
                nowhere.push(located);
                continue;
            };
            let (pack, part) = (place.pack, place.blob.part);
            match self.waiting.back_mut().filter(|group| group.takes(place)) {
                Some(group) => {
                    group.parts.push(part);
                    group.chunks.push(located);
                }
                None => self.waiting.push_back(Group {
                    pack,
                    parts: vec![part],
                    chunks: vec![located],
                }),
            }
        }
        nowhere
    }

    pub(crate) async fn next(&mut self) -> Result<Option<Fetched<T>>, ArchiveError> {
        loop {
            if let Some(fetched) = self.ready.next() {
                return Ok(Some(fetched));
            }
            while self.reads.count() < tuning::REQUESTS
                && let Some(bytes) = self.waiting.front().map(Group::bytes)
                && self.reads.has_room(bytes, tuning::READ_AHEAD)
                && let Some(group) = self.waiting.pop_front()
            {
                let read = group.read(Arc::clone(&self.context), self.check);
                self.reads.push(bytes, Box::pin(read));
            }
            match self.reads.next().await? {
                Some(fetched) => self.ready = fetched.into_iter(),
                None => return Ok(None),
            }
        }
    }
}
