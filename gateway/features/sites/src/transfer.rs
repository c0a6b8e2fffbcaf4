//! Merges versions of a peer outside a round: for a repair, and for an owed version.

use cairn_data::session::Entered;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{
    ExamineVersions, ExaminedVersion, GetDelta, GetSiteProgress, SharedAnnotation, SharedVersion,
    SiteDelta, SiteHead,
};
use futures_util::future::join_all;

use crate::contents::{ChunkTurns, PeerContents, has_chunks};
use crate::error::{ExchangeFault, UNEXPECTED};
use crate::line::PeerLine;
use crate::{entries, position};

/// Returns what this site needs in order to merge versions.
pub(crate) async fn examine(
    line: &PeerLine,
    versions: &[SharedVersion],
) -> Result<Vec<ExaminedVersion>, ExchangeFault> {
    if versions.is_empty() {
        return Ok(Vec::new());
    }
    let bare = |version: &SharedVersion| SharedVersion {
        content: None,
        ..version.clone()
    };
    let query = ExamineVersions {
        versions: versions.iter().map(bare).collect(),
    };
    let needs = line.service().path.metadata.examine(query).await?.versions;
    if needs.len() != versions.len() {
        let why = "the metadata has not examined all versions";
        return Err(ExchangeFault::Here(why.to_owned()));
    }
    Ok(needs)
}

/// A row of a peer that was requested by its name.
pub(crate) struct CurrentVersion {
    pub(crate) head: SiteHead,
    /// The version, its tombstone, or what has replaced it.
    pub(crate) version: SharedVersion,
    /// Its annotations, unless they must be read separately.
    pub(crate) annotations: Vec<Row>,
}

impl CurrentVersion {
    /// Asks the peer. Returns `None` if the peer has no trace of the version.
    pub(crate) async fn ask(
        line: &PeerLine,
        asked: &SharedVersion,
    ) -> Result<Option<Self>, ExchangeFault> {
        let metadata = &line.service().path.metadata;
        let name = SharedVersion {
            bucket: asked.bucket.clone(),
            bucket_owner: asked.bucket_owner.clone(),
            key: asked.key.clone(),
            version: asked.version.clone(),
            ..SharedVersion::default()
        };
        let request = GetDelta {
            member: metadata.site_progress(GetSiteProgress {}).await?.member,
            is_joining: true,
            version: Some(Box::new(name)),
            ..GetDelta::default()
        };
        let answer = line.pull(request).await?.pop();
        let delta = answer.filter(|delta| delta.extent.is_none());
        let delta = delta.ok_or(UNEXPECTED)?;
        let mut rows = delta.rows.into_iter().filter_map(|row| row.row);
        match rows.next() {
            None => Ok(None),
            Some(Row::Version(version)) => Ok(Some(Self {
                head: delta.head.ok_or(UNEXPECTED)?,
                version: *version,
                annotations: rows.collect(),
            })),
            Some(_) => Err(UNEXPECTED),
        }
    }

    /// Whether the peer still has this version.
    pub(crate) fn is(&self, asked: &SharedVersion) -> bool {
        let version = &self.version;
        version.version == asked.version && version.owed.is_none() && !is_tombstone(version)
    }
}

fn is_tombstone(version: &SharedVersion) -> bool {
    version.domain == 0
}

/// Separates the versions from the other rows.
pub(crate) fn split(rows: Vec<Row>) -> (Vec<SharedVersion>, Vec<Row>) {
    let mut versions = Vec::new();
    let mut others = Vec::new();
    for row in rows {
        match row {
            Row::Version(version) => versions.push(*version),
            other => others.push(other),
        }
    }
    (versions, others)
}

/// Merges versions. Those without chunks come last and only if the others have arrived, because they include the deletions.
pub(crate) async fn merge_versions(
    line: &PeerLine,
    head: &SiteHead,
    versions: Vec<(SharedVersion, ExaminedVersion)>,
) -> Result<(), ExchangeFault> {
    let turns = ChunkTurns::default();
    let mut rows = Vec::new();
    let mut transfers = Vec::new();
    for (mut version, need) in versions {
        let needs_chunks = need.needs_content && has_chunks(version.content.as_ref());
        if needs_chunks || version.has_annotations {
            let current = CurrentVersion {
                head: head.clone(),
                version,
                annotations: Vec::new(),
            };
            transfers.push(merge_version(line, &turns, current, need));
        } else {
            version.content.take_if(|content| has_chunks(Some(content)));
            rows.push(Row::Version(Box::new(version)));
        }
    }
    let outcomes = join_all(transfers).await;
    outcomes.into_iter().collect::<Result<(), _>>()?;
    entries::merge(&line.service().enter().await?, head, rows).await
}

/// Fetches and merges a version with all its annotations.
pub(crate) async fn merge_version(
    line: &PeerLine,
    turns: &ChunkTurns,
    current: CurrentVersion,
    need: ExaminedVersion,
) -> Result<(), ExchangeFault> {
    let CurrentVersion {
        head,
        mut version,
        annotations,
    } = current;
    let contents = PeerContents::of(line, turns, &version, need.domain);
    let mut pages = vec![(head.clone(), annotations)];
    if version.has_annotations {
        for page in read_annotations(line, &version, Annotations::All).await? {
            let rows = page.rows.into_iter().filter_map(|row| row.row).collect();
            pages.push((page.head.unwrap_or_default(), rows));
        }
    }
    let chunks = version.content.take_if(|content| has_chunks(Some(content)));
    match chunks.filter(|_| need.needs_content) {
        Some(content) => {
            let brought = Box::pin(contents.bring(content)).await?;
            version.content = Some(brought.content.clone());
            merge_one(&brought.session, &head, Row::Version(Box::new(version))).await?;
        }
        None => {
            let session = line.service().enter().await?;
            merge_one(&session, &head, Row::Version(Box::new(version))).await?;
        }
    }
    for (head, rows) in pages {
        let mut inline = Vec::new();
        for row in rows {
            let Row::Annotation(mut annotation) = row else {
                return Err(UNEXPECTED);
            };
            let Some(content) = annotation.content.take_if(|one| has_chunks(Some(one))) else {
                inline.push(Row::Annotation(annotation));
                continue;
            };
            let brought = Box::pin(contents.bring(content)).await?;
            annotation.content = Some(brought.content.clone());
            merge_one(&brought.session, &head, Row::Annotation(annotation)).await?;
        }
        entries::merge(&line.service().enter().await?, &head, inline).await?;
    }
    Ok(())
}

async fn merge_one(session: &Entered, head: &SiteHead, row: Row) -> Result<(), ExchangeFault> {
    entries::merge(session, head, vec![row]).await
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Annotations {
    All,
    /// Those that the vector of this site does not cover.
    New,
}

/// Reads the annotations of a version that this site lacks.
pub(crate) async fn read_new_annotations(
    line: &PeerLine,
    version: &SharedVersion,
) -> Result<Vec<SiteDelta>, ExchangeFault> {
    let needs = examine(line, std::slice::from_ref(version)).await?;
    // A version that this site had lost comes with all annotations, whatever the vector covers.
    let which = if needs.iter().any(|need| need.needs_content) {
        Annotations::All
    } else {
        Annotations::New
    };
    read_annotations(line, version, which).await
}

async fn read_annotations(
    line: &PeerLine,
    version: &SharedVersion,
    which: Annotations,
) -> Result<Vec<SiteDelta>, ExchangeFault> {
    let metadata = &line.service().path.metadata;
    let progress = metadata.site_progress(GetSiteProgress {}).await?;
    let mut request = GetDelta {
        member: progress.member,
        is_joining: true,
        ..GetDelta::default()
    };
    if which == Annotations::New {
        request.vector = progress.vector.clone();
        request.is_joining = progress.is_joining;
        position::doubt_own_changes(&mut request, &progress, line.peer.member);
    }
    let mut pages = Vec::new();
    let mut after = Some(String::new());
    while let Some(name) = after {
        request.annotations = Some(Box::new(SharedAnnotation {
            bucket: version.bucket.clone(),
            bucket_owner: version.bucket_owner.clone(),
            key: version.key.clone(),
            version: version.version.clone(),
            name,
            ..SharedAnnotation::default()
        }));
        let mut page = line.pull(request.clone()).await?.pop().ok_or(UNEXPECTED)?;
        page.head.get_or_insert_default().basis.clear();
        after = Some(std::mem::take(&mut page.last_annotation)).filter(|name| !name.is_empty());
        pages.push(page);
    }
    Ok(pages)
}
