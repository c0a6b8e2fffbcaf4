//! `cairn admin bucket compression`.

use std::ops::ControlFlow;

use cairn_api::compression::{BucketCompression, CompressionSetting, Savings};
use cairn_api::routes;
use cairn_placement::amounts::size;

use super::{Client, jobs};
use crate::Fatal;
use crate::args::{WaitArgs, Waiting};
use crate::console::{self, printable};

/// Shows the compression of a bucket, after turning it on or off if that is asked for.
pub(super) fn of_bucket(
    client: &Client,
    bucket: &str,
    is_on: Option<bool>,
    waiting: WaitArgs,
) -> Result<(), Fatal> {
    let current = || client.request(routes::GetBucketCompression::new(bucket));
    let mut state: BucketCompression = match is_on {
        Some(enabled) => client.submit(
            routes::SetBucketCompression::new(bucket),
            &CompressionSetting { enabled },
        )?,
        None => current()?,
    };
    if waiting.waits(Waiting::NoWait) {
        state = jobs::poll(|| {
            let state: BucketCompression = current()?;
            Ok(if state.scanning {
                ControlFlow::Continue(line(&state))
            } else {
                ControlFlow::Break(state)
            })
        })?;
    }
    console::columns(&["bucket", "compression", "savings"]);
    console::report(&state, |state| console::line(line(state)));
    Ok(())
}

/// Shows the savings of the store, and the buckets for which compression is on.
pub(super) fn of_store(client: &Client) -> Result<(), Fatal> {
    console::report(&client.request(routes::GetSavings)?, print_savings);
    Ok(())
}

fn print_savings(savings: &Savings) {
    console::line(format!(
        "All versions have {}. Deduplication saves at least {}, and compression saves {}.",
        size(savings.object_bytes),
        size(savings.saved_by_deduplication),
        size(savings.saved_by_compression)
    ));
    console::columns(&["bucket", "compression", "savings"]);
    for bucket in &savings.buckets {
        console::line(line(bucket));
    }
}

fn line(bucket: &BucketCompression) -> String {
    let name = printable(&bucket.bucket);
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
