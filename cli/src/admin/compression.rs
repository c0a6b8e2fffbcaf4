//! `cairn admin bucket compression`.

use cairn_placement::amounts::size;
use serde::Deserialize;
use serde_json::json;

use super::usage::{encoded, read};
use super::{Client, printable};
use crate::{Fatal, console};

#[derive(Debug, Deserialize)]
struct Savings {
    object_bytes: u64,
    saved_by_deduplication: u64,
    saved_by_compression: u64,
    buckets: Vec<Bucket>,
}

#[derive(Debug, Deserialize)]
struct Bucket {
    #[serde(rename = "bucket")]
    name: String,
    enabled: bool,
    scanning: bool,
    problem: Option<String>,
    bytes_before: u64,
    bytes_after: u64,
    unreadable_chunks: u64,
}

/// Shows the compression of a bucket, after turning it on or off if that is asked for.
pub(super) fn of_bucket(client: &Client, bucket: &str, is_on: Option<bool>) -> Result<(), Fatal> {
    let path = format!("/v1/buckets/{}/compression", encoded(bucket));
    let answer = match is_on {
        Some(enabled) => client.call(
            "PUT",
            &path,
            json!({ "enabled": enabled }).to_string().into(),
        )?,
        None => client.call("GET", &path, Vec::new())?,
    };
    console::line(line(&read(&answer)?));
    Ok(())
}

/// Shows the savings of the store, and the buckets for which compression is on.
pub(super) fn of_store(client: &Client) -> Result<(), Fatal> {
    let savings: Savings = read(&client.call("GET", "/v1/savings", Vec::new())?)?;
    console::line(format!(
        "All versions have {}. Deduplication saves at least {}, and compression saves {}.",
        size(savings.object_bytes),
        size(savings.saved_by_deduplication),
        size(savings.saved_by_compression)
    ));
    for bucket in &savings.buckets {
        console::line(line(bucket));
    }
    Ok(())
}

fn line(bucket: &Bucket) -> String {
    let name = printable(&bucket.name);
    if !bucket.enabled {
        return format!("{name}\toff");
    }
    let before = size(bucket.bytes_before);
    let after = size(bucket.bytes_after);
    let mut cells = vec![format!("{name}\ton\t{before} compressed to {after}")];
    if bucket.scanning {
        cells.push("still looking at existing objects".to_owned());
    }
    if bucket.unreadable_chunks > 0 {
        cells.push(format!(
            "chunks that could not be read: {}",
            bucket.unreadable_chunks
        ));
    }
    cells.extend(bucket.problem.as_deref().map(printable));
    cells.join("\t")
}
