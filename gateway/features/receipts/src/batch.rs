//! Reads a stretch of the change log once for all logs that need it.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_model::limits::CHANGES_PER_ANSWER;
use cairn_service::Service;
use cairn_service::changes::{AfterGap, ChangeReader};
use cairn_wire::metadata::{ChangeEvent, ChangeRecord};

use crate::row::LogSubject;
use crate::{ReceiptError, tuning};

/// A stretch of the change log.
#[derive(Debug, Default)]
pub(crate) struct ChangeBatch {
    changes: BTreeMap<LogSubject, Vec<ChangeRecord>>,
    /// The position up to which it reaches.
    pub(crate) end: Bytes,
    /// Whether changes before the first one were trimmed.
    pub(crate) is_gap: bool,
    /// Whether it reaches the end of the change log.
    pub(crate) is_complete: bool,
}

impl ChangeBatch {
    /// Reads what follows a position, for the logs of these subjects.
    pub(crate) async fn read(
        service: &Service,
        from: &Bytes,
        subjects: &[LogSubject],
    ) -> Result<Self, ReceiptError> {
        let reader = match subjects {
            [LogSubject::Bucket(only)] => ChangeReader::of_bucket(*only, from.clone()),
            _ => ChangeReader::of_all(from.clone()),
        };
        let mut reader = reader.after_gap(AfterGap::Oldest);
        let mut page = reader.next_page(service, CHANGES_PER_ANSWER).await?;
        let mut batch = Self {
            is_gap: page.gap,
            ..Self::default()
        };
        for subject in subjects {
            let changes = batch.changes.entry(*subject).or_default();
            if matches!(subjects, [LogSubject::Bucket(_)]) && page.more {
                // Records are large, and growing would copy them several times.
                changes.reserve(tuning::BATCH_CHANGES + CHANGES_PER_ANSWER as usize);
            }
        }
        let mut count = 0;
        for queries in 1.. {
            batch.end = page.position;
            batch.is_complete = !page.more;
            count += page.changes.len();
            for change in page.changes {
                batch.add(change);
            }
            let is_full = count >= tuning::BATCH_CHANGES || queries == tuning::BATCH_QUERIES;
            if batch.is_complete || is_full {
                break;
            }
            page = reader.next_page(service, CHANGES_PER_ANSWER).await?;
            if page.gap {
                // The next batch begins with this gap.
                break;
            }
        }
        Ok(batch)
    }

    fn add(&mut self, mut change: ChangeRecord) {
        let subject = LogSubject::from(change.bucket);
        // Only the operator may see the quota of a bucket, so its own log has the change without the numbers.
        if subject != LogSubject::Cluster && change.event() == ChangeEvent::QuotaChanged {
            if let Some(of_cluster) = self.changes.get_mut(&LogSubject::Cluster) {
                of_cluster.push(change.clone());
            }
            change.quota = None;
        }
        if let Some(changes) = self.changes.get_mut(&subject) {
            changes.push(change);
        }
    }

    /// Returns the changes of a subject after a position.
    pub(crate) fn changes(&self, subject: LogSubject, after: &Bytes) -> &[ChangeRecord] {
        let Some(all) = self.changes.get(&subject) else {
            return &[];
        };
        let first = all.partition_point(|change| change.position <= after);
        all.get(first..).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::Quota;

    use super::*;

    #[test]
    fn only_the_log_of_the_cluster_has_the_quota_of_a_bucket() {
        let mut batch = ChangeBatch {
            changes: [0, 7].map(|id| (LogSubject::from(id), Vec::new())).into(),
            ..ChangeBatch::default()
        };
        for (position, bucket) in [(1, 7), (2, 8)] {
            batch.add(ChangeRecord {
                position: vec![position].into(),
                event: ChangeEvent::QuotaChanged.into(),
                bucket,
                quota: Some(Quota::default()),
                ..ChangeRecord::default()
            });
        }
        let quotas = |bucket: u64, after: u8| -> Vec<bool> {
            let changes = batch.changes(bucket.into(), &vec![after].into()).iter();
            changes.map(|change| change.quota.is_some()).collect()
        };
        assert_eq!(
            [quotas(0, 0), quotas(0, 1), quotas(7, 0), quotas(8, 0)],
            [&[true, true][..], &[true], &[false], &[]]
        );
    }
}
