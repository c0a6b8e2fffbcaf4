//! The entry points that only the console has.

use std::io::{Cursor, read_to_string};

use http::Method;
use serde_json::json;

use super::cell::{Cell, Outcome, Stop, Via, shows};
use super::store::{CONTENT, value};

pub(super) async fn link(cell: &Cell<'_>) -> Outcome {
    let cell = cell.through(Via::Console);
    let wanted = json!({ "bucket": "bucket", "key": cell.source(), "purpose": "download" });
    let link = cell
        .send(Method::POST, "/links", &[], &wanted.to_string())
        .await?;
    shows(
        &cell.get(value(&link)["url"].as_str().unwrap()).await?,
        CONTENT,
    )
}

pub(super) async fn deletions(cell: &Cell<'_>) -> Outcome {
    let cell = cell.through(Via::Console);
    let query = json!({ "bucket": "bucket", "prefix": cell.prefix(), "scan": {} }).to_string();
    shows(
        &cell.send(Method::POST, "/deletions", &[], &query).await?,
        "deletions",
    )
}

pub(super) async fn archive(cell: &Cell<'_>) -> Outcome {
    download(cell, None).await
}

pub(super) async fn archive_of_past(cell: &Cell<'_>) -> Outcome {
    download(cell, cell.store.past.get()).await
}

async fn download(cell: &Cell<'_>, as_of: Option<&String>) -> Outcome {
    let cell = cell.through(Via::Console);
    let mut selection =
        json!({ "bucket": "bucket", "folder": cell.prefix(), "folders": [""], "as_of": as_of });
    let counted = cell
        .send(Method::POST, "/archive/count", &[], &selection.to_string())
        .await?;
    selection["proof"] = value(&counted)["proof"].clone();
    let got = cell
        .send(
            Method::POST,
            "/archive",
            &[],
            &format!("selection={selection}"),
        )
        .await?;
    let mut archive = zip::ZipArchive::new(Cursor::new(got.body)).unwrap();
    let file = archive.by_name("file").map_err(|_| Stop::Hidden)?;
    read_to_string(file)
        .unwrap()
        .contains(CONTENT)
        .then_some(())
        .ok_or(Stop::Hidden)
}
