//! Reads and writes the rows of replication.

use std::sync::Arc;

use bytes::Bytes;
use cairn_model::RowVersion;
use cairn_objects::settings::Replication;
use cairn_objects::{BucketName, S3Error};
use cairn_service::Service;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

/// Waiting delete markers are counted as the failures of a rule whose ID begins with this. No real ID does, because XML
/// cannot contain the character.
const WAITING: char = '\0';

/// A destination and its bucket at one moment.
#[derive(Clone, Debug, Default)]
pub(crate) struct DestinationSnapshot {
    pub(crate) row: wire::Destination,
    /// Where the reader of the destination is.
    pub(crate) reading: wire::Reading,
    /// The end of the change log, with the totals of the bucket.
    pub(crate) end: wire::Reading,
    /// What the bucket contains.
    pub(crate) usage: wire::Usage,
    /// The stamp of the last change of the bucket's shared rules.
    pub(crate) shared_rules: Bytes,
}

impl DestinationSnapshot {
    /// Returns the number of versions that are listed as failed.
    pub(crate) fn failures(&self) -> u64 {
        let all = self.row.rules.iter();
        let failed = all.filter(|counts| !counts.rule.starts_with(WAITING));
        failed.map(|counts| counts.failures).sum()
    }

    /// Returns the number of delete markers that are listed as waiting.
    pub(crate) fn waiting_deletions(&self) -> u64 {
        let all = self.row.rules.iter();
        let waiting = all.filter(|counts| counts.rule.starts_with(WAITING));
        waiting.map(|counts| counts.failures).sum()
    }

    /// Returns the counts under an ID.
    pub(crate) fn counts_of(&self, rule: &str) -> wire::RuleCounts {
        let counts = self.row.rules.iter().find(|counts| counts.rule == rule);
        counts.cloned().unwrap_or_default()
    }
}

/// Returns the ID under which the waiting delete markers of a rule are counted.
pub(crate) fn waiting_id(rule: &str) -> String {
    format!("{WAITING}{rule}")
}

/// Returns the destinations of a bucket, including removed ones.
pub(crate) async fn of_bucket(
    service: &Service,
    bucket: u64,
) -> Result<Vec<DestinationSnapshot>, S3Error> {
    let query = wire::ListDestinations { bucket, after: 0 };
    let answer = service.path.metadata.destinations(query).await?;
    let snapshot = |mut row: wire::Destination| DestinationSnapshot {
        reading: row.reading.take().unwrap_or_default(),
        row,
        end: answer.end.clone().unwrap_or_default(),
        usage: answer.usage.unwrap_or_default(),
        shared_rules: answer.shared_rules.clone(),
    };
    Ok(answer.destinations.iter().cloned().map(snapshot).collect())
}

/// Returns a destination, unless its rows are gone.
pub(crate) async fn one(
    service: &Service,
    bucket: u64,
    id: &Bytes,
) -> Result<Option<DestinationSnapshot>, S3Error> {
    let all = of_bucket(service, bucket).await?;
    Ok(all.into_iter().find(|snapshot| snapshot.row.id == id))
}

/// Returns the destinations of all buckets, without their progress.
pub(crate) async fn all(service: &Service) -> Result<Vec<wire::Destination>, S3Error> {
    let mut all: Vec<wire::Destination> = Vec::new();
    loop {
        let query = wire::ListDestinations {
            bucket: 0,
            after: all.last().map_or(0, |last| last.bucket),
        };
        let page = service.path.metadata.destinations(query).await?;
        all.extend(page.destinations.into_iter().map(|row| wire::Destination {
            reading: None,
            rules: Vec::new(),
            ..row
        }));
        if !page.truncated {
            return Ok(all);
        }
    }
}

/// Returns the source bucket of a destination with its rules, unless it was deleted or has none any more.
pub(crate) async fn rules(
    service: &Service,
    row: &wire::Destination,
) -> Result<Option<(wire::Bucket, Arc<Replication>)>, S3Error> {
    let bucket = service
        .bucket(&BucketName::parse(&row.bucket_name)?)
        .await?;
    let Some(bucket) = bucket.filter(|bucket| bucket.id == row.bucket) else {
        return Ok(None);
    };
    let rules = service.settings(&bucket).await?.replication.clone();
    Ok(rules.map(|rules| (bucket, Arc::new(rules))))
}

/// Deletes the rows of a removed destination.
pub(crate) async fn forget(service: &Service, row: &wire::Destination) -> Result<(), S3Error> {
    let command = Command::ForgetDestination(wire::ForgetDestination {
        bucket: row.bucket,
        destination: row.id.clone(),
    });
    loop {
        let reply = service.enter().await?.propose(command.clone()).await;
        if reply?.number == 0 {
            return Ok(());
        }
        service.clock.sleep(crate::tuning::TICK).await;
    }
}

/// Returns the time in a position or a revision, or 0 for one from before feature level 8.
pub(crate) fn time_ms(position: &[u8]) -> u64 {
    let timed = RowVersion::from_bytes(position).and_then(RowVersion::timed);
    timed.map_or(0, |timed| timed.time_ms)
}

/// Returns whether the same site has assigned two stamps, versions or positions.
pub(crate) fn have_same_site(one: &[u8], other: &[u8]) -> bool {
    let site = |stamp: &[u8]| Some(RowVersion::from_bytes(stamp)?.timed()?.site);
    site(one) == site(other)
}

/// Returns whether the destination was added at this site. Only that site knows which versions existed then.
pub(crate) fn was_added_here(row: &wire::Destination) -> bool {
    have_same_site(beginning(row), &row.id)
}

/// Returns whether other sites send versions to a destination too.
pub(crate) fn is_shared(row: &wire::Destination) -> bool {
    !row.shared_since.is_empty()
}

/// Returns the version up to which objects count as existing ones. Shared rules arrive later than they were stored.
pub(crate) fn beginning(row: &wire::Destination) -> &Bytes {
    if is_shared(row) {
        &row.shared_since
    } else {
        &row.id
    }
}
