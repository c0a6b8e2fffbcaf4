//! Merges a version that needs more than its row: chunks, annotations, or its turn in an ordered bucket.

use std::sync::Arc;

use cairn_data::session::Entered;
use cairn_wire::metadata::content::Place;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{
    Content, ExamineVersions, ExaminedVersion, ExtentWrite, GetSiteProgress, SharedAnnotation,
    SharedVersion, SiteHead,
};
use cairn_world::lock;
use tokio::sync::{oneshot, watch};

use crate::contents::{PeerContents, has_chunks};
use crate::copies::CopyGuard;
use crate::error::ExchangeFault;
use crate::exchange::{UNEXPECTED, printable};
use crate::line::PeerLine;
use crate::overwrites::KeyTurn;
use crate::position::{self, PullPosition};
use crate::{entries, tuning};

/// A version of a peer, and what this site needs in order to merge it.
#[derive(Clone)]
pub(crate) struct ReceivedVersion {
    pub(crate) version: SharedVersion,
    pub(crate) need: ExaminedVersion,
}

/// The tombstone of a version that is on its way, with the head of its delta.
pub(crate) struct LateTombstone {
    pub(crate) head: SiteHead,
    pub(crate) received: ReceivedVersion,
}

/// A version that is on its way.
pub(crate) struct VersionTransfer {
    line: Arc<PeerLine>,
    head: SiteHead,
    version: SharedVersion,
    need: ExaminedVersion,
    /// In an ordered bucket, becomes true when the change before this one is merged.
    before: Option<watch::Receiver<bool>>,
    /// Whether annotations can be missing although the vector covers them.
    needs_all_annotations: bool,
    /// What this transfer has reported as its problem.
    stuck: Option<String>,
    /// Holds back the deletion of what this version may be a copy of.
    pub(crate) copy: Option<CopyGuard>,
    /// Only a null version with chunks has one, unless its bucket is ordered.
    pub(crate) key_turn: Option<KeyTurn>,
}

/// Returns what this site needs in order to merge versions.
pub(crate) async fn examine(
    line: &PeerLine,
    versions: &[SharedVersion],
) -> Result<Vec<ExaminedVersion>, ExchangeFault> {
    let bare = |version: &SharedVersion| SharedVersion {
        content: None,
        ..version.clone()
    };
    let query = ExamineVersions {
        versions: versions.iter().map(bare).collect(),
    };
    Ok(line.service().path.metadata.examine(query).await?.versions)
}

/// Returns the row of a version whose chunks are not needed.
pub(crate) fn without_chunks(mut version: SharedVersion) -> Row {
    version.content.take_if(|content| has_chunks(Some(content)));
    Row::Version(Box::new(version))
}

impl VersionTransfer {
    pub(crate) fn new(
        line: Arc<PeerLine>,
        head: SiteHead,
        ReceivedVersion { version, need }: ReceivedVersion,
        before: Option<watch::Receiver<bool>>,
    ) -> Self {
        let mut state = lock(&line.state);
        state.waiting_versions += 1;
        state.waiting_bytes = state.waiting_bytes.wrapping_add(version.length);
        drop(state);
        Self {
            line,
            head,
            version,
            needs_all_annotations: need.needs_content,
            need,
            before,
            stuck: None,
            copy: None,
            key_turn: None,
        }
    }

    /// Tries until the version is merged, or its delta is [outdated](ExchangeFault::Outdated). If the peer deletes the version
    /// meanwhile, its chunks may be gone. The tombstone then takes its place, as if the delta had been read later.
    pub(crate) async fn run(
        mut self,
        deleted: oneshot::Receiver<LateTombstone>,
    ) -> Result<(), ExchangeFault> {
        let tombstone = tokio::select! {
            biased;
            Ok(tombstone) = deleted => tombstone,
            ended = self.repeat() => return ended,
        };
        let line = Arc::clone(&self.line);
        let mut deletion = Self::new(line, tombstone.head, tombstone.received, self.before.take());
        // Older versions of the key wait for the tombstone, which may have replaced them.
        let _key_turn = self.key_turn.take();
        drop(self);
        deletion.repeat().await
    }

    /// Tries once, with all annotations.
    pub(crate) async fn repair(mut self) -> Result<(), ExchangeFault> {
        self.needs_all_annotations = true;
        Box::pin(self.attempt(false)).await
    }

    async fn repeat(&mut self) -> Result<(), ExchangeFault> {
        let mut failures = 0;
        loop {
            let mut is_stale = failures > 0;
            if let Some(turn) = &self.key_turn {
                // The version before it may never arrive at a full site, which needs the deletions.
                self.copy.take_if(|_| !turn.try_take());
                is_stale |= turn.take().await;
            }
            let fault = match Box::pin(self.attempt(is_stale)).await {
                Ok(()) => return Ok(()),
                Err(fault @ ExchangeFault::Outdated(_)) => return Err(fault),
                Err(fault) => fault,
            };
            failures += 1;
            if let Some(turn) = &self.key_turn {
                turn.release();
            }
            if failures >= 3 && !matches!(fault, ExchangeFault::Unreachable(_)) {
                self.report(&fault);
                // A full site needs the deletions.
                self.copy = None;
            }
            self.line
                .service()
                .clock
                .sleep(tuning::transfer_retry(failures))
                .await;
        }
    }

    fn report(&mut self, fault: &ExchangeFault) {
        let bucket = self.version.bucket.as_str();
        let key = String::from_utf8_lossy(&self.version.key);
        let problem = printable(&format!("{bucket}/{key:.100} does not arrive: {fault}"));
        if self.stuck.replace(problem.clone()).is_none() {
            tracing::warn!(
                site = self.line.peer.name,
                problem,
                "a version of another site is tried again"
            );
        }
        lock(&self.line.state).stuck = Some(problem);
    }

    async fn attempt(&mut self, is_stale: bool) -> Result<(), ExchangeFault> {
        if is_stale {
            self.need = examine(&self.line, std::slice::from_ref(&self.version))
                .await?
                .pop()
                .unwrap_or_default();
        }
        let is_bulk = self.version.length > tuning::SMALL_LEN;
        let contents = PeerContents {
            line: &self.line,
            theirs: self.version.domain,
            ours: self.need.domain,
            is_bulk,
        };
        let content = self
            .version
            .content
            .clone()
            .filter(|content| self.need.needs_content && has_chunks(Some(content)));
        let mut is_merged = false;
        if let Some(content) = &content {
            let permits = if is_bulk {
                &self.line.large
            } else {
                &self.line.small
            };
            let _permit = permits.acquire().await;
            is_merged = self.fetch(&contents, content).await?;
        }
        if is_merged && !self.version.has_annotations {
            return Ok(());
        }
        self.await_order().await?;
        let _permit = self.line.small.acquire().await;
        if !is_merged {
            let session = self.line.service().enter().await?;
            match content {
                Some(content) => {
                    self.merge(&session, contents.refer(&session, content).await?)
                        .await?
                }
                None => {
                    entries::merge(
                        &session,
                        &self.head,
                        vec![without_chunks(self.version.clone())],
                        None,
                    )
                    .await?
                }
            }
        }
        self.merge_annotations(&PeerContents {
            is_bulk: false,
            ..contents
        })
        .await
    }

    /// In an ordered bucket, waits until the change before this one is merged.
    async fn await_order(&self) -> Result<(), ExchangeFault> {
        if let Some(mut before) = self.before.clone() {
            let merged = before.wait_for(|is_merged| *is_merged).await.map(drop);
            merged.map_err(|_| {
                ExchangeFault::Outdated(
                    "an earlier change of an ordered bucket was not merged".to_owned(),
                )
            })?;
        }
        Ok(())
    }

    /// Fetches the chunks, and returns whether the version is merged too. One with a single chunk needs no lease then.
    async fn fetch(
        &self,
        contents: &PeerContents<'_>,
        content: &Content,
    ) -> Result<bool, ExchangeFault> {
        let is_next = self.before.as_ref().is_none_or(|before| *before.borrow());
        let only = match &content.place {
            Some(Place::Extents(list)) if is_next && list.extents.len() == 1 => {
                list.extents.first()
            }
            _ => None,
        };
        let Some(only) = only else {
            return contents.fetch(vec![content.clone()]).await.map(|()| false);
        };
        let Some(fetched) = contents.fetch_chunk(only, !content.body.is_empty()).await? else {
            return Ok(false);
        };
        let mut content = contents.refer(&fetched.session, content.clone()).await?;
        if let Some(Place::Extents(list)) = &mut content.place {
            list.extents = vec![ExtentWrite {
                offset: only.offset,
                length: only.length,
                ..fetched.extent.clone()
            }];
        }
        self.merge(&fetched.session, content).await.map(|()| true)
    }

    async fn merge(&self, session: &Entered, content: Content) -> Result<(), ExchangeFault> {
        let version = SharedVersion {
            content: Some(content),
            ..self.version.clone()
        };
        entries::merge(
            session,
            &self.head,
            vec![Row::Version(Box::new(version))],
            None,
        )
        .await
    }

    async fn merge_annotations(&self, contents: &PeerContents<'_>) -> Result<(), ExchangeFault> {
        let service = self.line.service();
        let version = &self.version;
        let mut after = version.has_annotations.then(String::new);
        while let Some(name) = after {
            let bucket = version.bucket.clone();
            let bucket_owner = version.bucket_owner.clone();
            let asked = SharedAnnotation {
                bucket,
                bucket_owner,
                key: version.key.clone(),
                version: version.version.clone(),
                name,
                ..SharedAnnotation::default()
            };
            // The position that the line has reached covers these annotations already. The stored one does not.
            let progress = service
                .path
                .metadata
                .site_progress(GetSiteProgress {})
                .await?;
            let stored = PullPosition::stored(&progress, self.head.member);
            let mut request = stored.request();
            request.annotations = Some(Box::new(asked));
            if self.needs_all_annotations {
                // A version that this site had lost comes with all annotations, whatever the vector covers.
                request.vector.clear();
                request.is_joining = true;
            } else {
                position::doubt_own_changes(&mut request, &progress, self.head.member);
            }
            let page = self.line.pull(request).await?.pop().ok_or(UNEXPECTED)?;
            let mut annotations = Vec::new();
            for row in page.rows {
                let Some(Row::Annotation(annotation)) = row.row else {
                    return Err(UNEXPECTED);
                };
                annotations.push(annotation);
            }
            let all = annotations
                .iter()
                .filter_map(|annotation| annotation.content.clone())
                .collect();
            contents.fetch(all).await?;
            let session = service.enter().await?;
            let mut rows = Vec::new();
            for mut annotation in annotations {
                if let Some(content) = annotation.content.take() {
                    annotation.content = Some(contents.refer(&session, content).await?);
                }
                rows.push(Row::Annotation(annotation));
            }
            entries::merge(&session, &page.head.unwrap_or_default(), rows, None).await?;
            after = (!page.last_annotation.is_empty()).then_some(page.last_annotation);
        }
        Ok(())
    }
}

impl Drop for VersionTransfer {
    fn drop(&mut self) {
        let mut state = lock(&self.line.state);
        state.waiting_versions -= 1;
        state.waiting_bytes = state.waiting_bytes.wrapping_sub(self.version.length);
        if state.stuck == self.stuck {
            state.stuck = None;
        }
    }
}
