//! Reads a stretch of the change log once for all logs that need it.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_model::limits::CHANGES_PER_ANSWER;
use cairn_service::Service;
use cairn_wire::metadata::{ChangeEvent, ChangeRecord, GetChanges};

use crate::{ReceiptError, tuning};

/// A stretch of the change log.
#[derive(Debug, Default)]
pub(crate) struct Pass {
    /// The changes by the ID of their bucket. Those of the cluster have 0.
    changes: BTreeMap<u64, Vec<ChangeRecord>>,
    /// The position up to which it reaches.
    pub(crate) end: Bytes,
    /// Whether changes before the first one were trimmed.
    pub(crate) is_gap: bool,
    /// Whether it reaches the end of the change log.
    pub(crate) is_complete: bool,
}

impl Pass {
    /// Reads what follows a position, for the logs of these buckets.
    pub(crate) async fn read(
        service: &Service,
        from: &Bytes,
        buckets: &[u64],
    ) -> Result<Self, ReceiptError> {
        let mut pass = Self {
            changes: buckets.iter().map(|bucket| (*bucket, Vec::new())).collect(),
            end: from.clone(),
            ..Self::default()
        };
        let bucket = if let [only] = buckets { *only } else { 0 };
        let mut count = 0;
        for query in 0..tuning::PASS_QUERIES {
            let ask = |after| {
                service.path.metadata.changes(GetChanges {
                    after,
                    bucket,
                    limit: CHANGES_PER_ANSWER,
                })
            };
            let mut page = ask(pass.end.clone()).await?;
            match (page.gap, query) {
                (false, _) => {}
                // The log continues with the oldest change that is left.
                (true, 0) => (page, pass.is_gap) = (ask(Bytes::new()).await?, true),
                (true, _) => break,
            }
            (pass.end, pass.is_complete) = (page.position, !page.more);
            count += page.changes.len();
            if let Some(all) = pass
                .changes
                .get_mut(&bucket)
                .filter(|_| bucket != 0 && page.more && query == 0)
            {
                // Records are large, and growing would copy them several times.
                all.reserve(tuning::PASS_CHANGES + CHANGES_PER_ANSWER as usize);
            }
            page.changes.into_iter().for_each(|change| pass.add(change));
            if pass.is_complete || count >= tuning::PASS_CHANGES {
                break;
            }
        }
        Ok(pass)
    }

    fn add(&mut self, mut change: ChangeRecord) {
        // Only the operator may see the quota of a bucket, so its own log has the change without the numbers.
        if change.bucket != 0 && change.event() == ChangeEvent::QuotaChanged {
            self.changes
                .entry(0)
                .and_modify(|all| all.push(change.clone()));
            change.quota = None;
        }
        if let Some(all) = self.changes.get_mut(&change.bucket) {
            all.push(change);
        }
    }

    /// Returns the changes of a bucket after a position.
    pub(crate) fn changes(&self, bucket: u64, after: &Bytes) -> &[ChangeRecord] {
        let all = self.changes.get(&bucket).map_or(&[][..], Vec::as_slice);
        all.split_at(all.partition_point(|change| change.position <= after))
            .1
    }
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::Quota;

    use super::*;

    #[test]
    fn only_the_log_of_the_cluster_has_the_quota_of_a_bucket() {
        let mut pass = Pass {
            changes: [(0, Vec::new()), (7, Vec::new())].into(),
            ..Pass::default()
        };
        for (position, bucket) in [(1, 7), (2, 8)] {
            pass.add(ChangeRecord {
                position: vec![position].into(),
                event: ChangeEvent::QuotaChanged.into(),
                bucket,
                quota: Some(Quota::default()),
                ..ChangeRecord::default()
            });
        }
        let quotas = |bucket, after: u8| -> Vec<bool> {
            let changes = pass.changes(bucket, &vec![after].into()).iter();
            changes.map(|change| change.quota.is_some()).collect()
        };
        assert_eq!(
            [quotas(0, 0), quotas(0, 1), quotas(7, 0), quotas(8, 0)],
            [&[true, true][..], &[true], &[false], &[]]
        );
    }
}
