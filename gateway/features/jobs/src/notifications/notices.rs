//! Reads the changes that a target is notified of.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use bytes::Bytes;
use cairn_identity::tuning::CACHED_ROWS;
use cairn_model::limits;
use cairn_objects::settings::ObjectEvent;
use cairn_objects::{Code, S3Error};
use cairn_service::Service;
use cairn_service::changes::ChangeReader;
use cairn_service::notifications::event_of;
use cairn_service::settings::BucketSettings;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::ChangeRecord;

/// A change that a target is notified of.
#[derive(Clone, Debug)]
pub(super) struct Notice {
    pub(super) change: ChangeRecord,
    pub(super) event: ObjectEvent,
    /// The ID of the rule that selects the change.
    pub(super) rule: String,
    /// The account that owns the bucket.
    pub(super) owner: String,
    /// The position before the change.
    pub before: Bytes,
}

impl Notice {
    /// Returns the position of the change.
    #[must_use]
    pub(super) fn position(&self) -> &Bytes {
        &self.change.position
    }

    /// Returns when the change was committed, in milliseconds since 1970.
    #[must_use]
    pub(super) fn time_ms(&self) -> u64 {
        self.change.time_ms
    }

    /// Returns the bucket and the key, as in `photos/a.jpg`.
    #[must_use]
    pub(super) fn path(&self) -> String {
        let key = String::from_utf8_lossy(&self.change.key);
        format!("{}/{key}", self.change.bucket_name)
    }

    /// Returns the lane of the change, one of `lanes`. All changes of an object have the same one.
    #[must_use]
    pub(super) fn lane(&self, lanes: usize) -> usize {
        let mut hasher = DefaultHasher::new();
        (self.change.bucket, &self.change.key).hash(&mut hasher);
        let lanes = u64::try_from(lanes).unwrap_or(u64::MAX).max(1);
        usize::try_from(hasher.finish() % lanes).unwrap_or_default()
    }
}

/// What a part of the change log means for a target.
#[derive(Clone, Debug, Default)]
pub(super) struct NoticePage {
    /// The changes that the target is notified of, in their order.
    pub notices: Vec<Notice>,
    /// The position after the page.
    pub end: Bytes,
    /// Whether the log has changes after the page.
    pub more: bool,
    /// Whether the log does not have the changes after the position any more. `end` is then its end.
    pub gap: bool,
}

/// A bucket with its settings.
type Known = (wire::Bucket, Arc<BucketSettings>);

/// The buckets whose changes were read. A deleted bucket stays, because the deletions of its last objects
/// may not have been read yet.
#[derive(Debug, Default)]
pub(super) struct KnownBuckets(BTreeMap<u64, Known>);

/// Returns the notices in the next changes after a position. `is_target` tells whether an ARN is that
/// of the target.
pub(super) async fn notices_after(
    service: &Service,
    position: &Bytes,
    known: &mut KnownBuckets,
    is_target: &(dyn Fn(&str) -> bool + Send + Sync),
) -> Result<NoticePage, S3Error> {
    let mut reader = ChangeReader::of_all(position.clone());
    let answer = reader
        .next_page(service, limits::CHANGES_PER_ANSWER)
        .await?;
    refresh(service, &answer.changes, known).await?;
    let mut page = NoticePage {
        notices: Vec::new(),
        end: answer.position,
        more: answer.more,
        gap: answer.gap,
    };
    let mut before = position.clone();
    for change in answer.changes {
        let position = change.position.clone();
        if let Some(bucket) = known.0.get(&change.bucket) {
            page.notices
                .extend(notice(change, bucket, before, is_target));
        }
        before = position;
    }
    Ok(page)
}

/// Reads the buckets of these changes again.
async fn refresh(
    service: &Service,
    changes: &[ChangeRecord],
    known: &mut KnownBuckets,
) -> Result<(), S3Error> {
    let buckets: BTreeMap<u64, &str> = changes
        .iter()
        .filter(|change| change.bucket != 0)
        .map(|change| (change.bucket, change.bucket_name.as_str()))
        .collect();
    if known.0.len() + buckets.len() > CACHED_ROWS {
        known.0.clear();
    }
    for (id, name) in buckets {
        let query = wire::GetBucket {
            name: name.to_owned(),
            known_settings: None,
        };
        let found = service.path.metadata.bucket(query).await?.buckets.pop();
        // Another bucket can have the name by now.
        let Some(bucket) = found.filter(|bucket| bucket.id == id) else {
            continue;
        };
        match service.settings(&bucket).await {
            Ok(settings) => drop(known.0.insert(id, (bucket, settings))),
            Err(gone) if gone.code() == Code::NoSuchBucket => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

fn notice(
    change: ChangeRecord,
    (bucket, settings): &Known,
    before: Bytes,
    is_target: &(dyn Fn(&str) -> bool + Send + Sync),
) -> Option<Notice> {
    // The site at which a client has made a change sends its notification.
    let event = event_of(change.event()).filter(|_| change.sender == 0)?;
    let rule = {
        let key = String::from_utf8_lossy(&change.key);
        settings.notification.as_ref()?.rule_for(event, &key)?
    };
    if !is_target(rule.target()) {
        return None;
    }
    Some(Notice {
        event,
        rule: rule.id().to_owned(),
        owner: bucket.owner.clone(),
        before,
        change,
    })
}
