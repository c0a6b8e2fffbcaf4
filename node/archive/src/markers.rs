//! The empty files that mark unfinished backups.
//!
//! A prune deletes what no manifest needs, also if a marked run has sent it or counts on it. So it first adds a second
//! marker, which forbids that run to write its manifest.

use bytes::Bytes;

use crate::context::Context;
use crate::names::{PARTIAL, TEMPORARY, UNFINISHED};
use crate::{ArchiveError, BackupId, ErrorKind};

const STOPPED: &str = ".stopped";

pub(crate) fn begun(run: BackupId) -> String {
    format!("{UNFINISHED}/{run}")
}

fn stopped(run: BackupId) -> String {
    format!("{UNFINISHED}/{run}{STOPPED}")
}

#[derive(Clone, Debug)]
pub(crate) struct Marker {
    pub(crate) name: String,
    pub(crate) run: BackupId,
    pub(crate) modified_ms: u64,
}

/// The oldest run comes first, and its `.stopped` marker last. Removals in this order never let a stopped run finish.
pub(crate) async fn list(context: &Context) -> Result<Vec<Marker>, ArchiveError> {
    let files = context.list(UNFINISHED).all().await?;
    let markers = files.into_iter().filter_map(|file| {
        let base = file.name.strip_prefix(UNFINISHED)?.strip_prefix('/')?;
        Some(Marker {
            run: base.strip_suffix(STOPPED).unwrap_or(base).parse().ok()?,
            name: file.name,
            modified_ms: file.modified_ms,
        })
    });
    let mut markers: Vec<Marker> = markers.collect();
    markers.sort_by_key(|marker| (marker.run, marker.name.len()));
    Ok(markers)
}

/// Marks a run, and returns the name of the marker.
pub(crate) async fn begin(context: &Context, run: BackupId) -> Result<String, ArchiveError> {
    context.files.write(&begun(run), Bytes::new()).await?;
    Ok(begun(run))
}

/// Keeps a run from finishing.
pub(crate) async fn stop(context: &Context, run: BackupId) -> Result<(), ArchiveError> {
    let (files, stopped) = (&context.files, stopped(run));
    if files.length(&stopped).await?.is_some() || files.write(&stopped, Bytes::new()).await.is_ok()
    {
        return Ok(());
    }
    // A prune must also work on a full disk.
    files.remove(&begun(run)).await
}

/// Fails if a run must not write its manifest.
pub(crate) async fn check_running(context: &Context, run: BackupId) -> Result<(), ArchiveError> {
    let files = &context.files;
    if files.length(&begun(run)).await?.is_some() && files.length(&stopped(run)).await?.is_none() {
        return Ok(());
    }
    let why = "another backup or prune has changed the target meanwhile. Repeat the command";
    Err(context.error(ErrorKind::Changed, why))
}

/// Removes the files that a killed process was writing.
pub(crate) async fn remove_partial_files(context: &Context) -> Result<(), ArchiveError> {
    let files = context.list(TEMPORARY).all().await?;
    let mut names: Vec<String> = files.into_iter().map(|file| file.name).collect();
    names.retain(|name| name.ends_with(PARTIAL));
    context.tidy(names).await;
    Ok(())
}
