//! Turns a difference between two counts into a discrepancy.

use cairn_keyspace::chunk::{ChunkKey, ChunkState};
use cairn_keyspace::manifest::ManifestKey;
use cairn_model::ChunkId;
use cairn_store::{StoreError, View};

use super::tally::{Balance, Holder, Item, Measure};
use super::{Discrepancy, Fault, get};

/// The discrepancy that a difference means. `None` if the cause is a row that cannot be read, which
/// is reported already.
pub(super) fn name(
    view: &dyn View,
    item: Item,
    balance: Balance,
) -> Result<Option<Discrepancy>, StoreError> {
    let Balance { counted, recorded } = balance;
    Ok(Some(match item {
        Item::Chunk(chunk) => match references(view, chunk, balance) {
            Ok(found) => found,
            Err(Fault::Store(error)) => return Err(error),
            Err(Fault::Unreadable) => return Ok(None),
        },
        Item::Condemned(chunk, incarnation) => Discrepancy::NotCondemnedOnce {
            chunk,
            incarnation,
            times: recorded,
        },
        Item::Pages {
            manifest,
            first,
            end,
        } => pages(manifest, first, end, balance),
        Item::Part { upload, number } => Discrepancy::PartReferences {
            upload,
            number,
            times: counted,
        },
        Item::Inline(version) => Discrepancy::InlineReferences {
            version,
            rows: recorded,
            times: counted,
        },
        Item::Annotations(manifest) => Discrepancy::AnnotationReferences {
            manifest,
            rows: recorded,
            times: counted,
        },
        Item::Manifest(manifest) => match get(view, &ManifestKey(manifest)) {
            Ok(row) => Discrepancy::ManifestReferences {
                manifest,
                counted,
                recorded: row.unwrap_or_default().refs,
            },
            Err(Fault::Store(error)) => return Err(error),
            Err(Fault::Unreadable) => return Ok(None),
        },
        Item::Indexed(key) => Discrepancy::IncarnationIndex { key },
        Item::Usage(holder, measure) => Discrepancy::Usage {
            counter: counter(holder, measure),
            counted,
            recorded,
        },
    }))
}

fn pages(manifest: [u8; 16], first: u32, end: u32, balance: Balance) -> Discrepancy {
    match (balance.counted, balance.recorded) {
        (0, _) => Discrepancy::PagesUnreferenced {
            manifest,
            first,
            end,
        },
        (_, 0) => Discrepancy::PagesMissing {
            manifest,
            first,
            end,
        },
        (times, _) => Discrepancy::PagesReferencedTwice {
            manifest,
            first,
            end,
            times,
        },
    }
}

/// The name of a usage counter.
fn counter(holder: Holder, measure: Measure) -> String {
    let measure = match measure {
        Measure::Objects => "objects",
        Measure::Versions => "versions",
        Measure::DeleteMarkers => "delete markers",
        Measure::LeasedBytes => "leased bytes",
        Measure::OpenUploads => "open uploads",
        Measure::OpenUploadBytes => "bytes of open uploads",
        Measure::Bytes => "bytes",
    };
    match holder {
        Holder::Bucket(id) => format!("{measure} in bucket {id}"),
        Holder::Account(domain) => format!("{measure} in the buckets of domain {domain}"),
    }
}

fn references(view: &dyn View, chunk: ChunkId, balance: Balance) -> Result<Discrepancy, Fault> {
    let Balance { counted, recorded } = balance;
    Ok(match get(view, &ChunkKey(chunk))? {
        None => Discrepancy::ChunkWithoutRow { chunk, counted },
        Some(row) if recorded == 0 && row.state() != ChunkState::Live => {
            Discrepancy::ReferencedButNotLive {
                chunk,
                refs: counted,
                state: row.state(),
            }
        }
        Some(_) => Discrepancy::ChunkReferences {
            chunk,
            counted,
            recorded,
        },
    })
}
