//! What this site lacks of each other site. It is read from durable rows, so it outlasts that site and a restart of this one.

use std::collections::BTreeMap;

use cairn_api::sites::{IncompleteBucket, MissingChanges, OwedChange, OwedReason};
use cairn_model::limits;
use cairn_objects::{Timestamp, VersionId};
use cairn_service::Service;
use cairn_wire::metadata::{self as wire, OwedKind, OwedVersion, QueuesAnswer};

use crate::SiteError;
use crate::line_state::LineState;
use crate::members::SiteMembers;

/// The pages of owed versions that a report reads. Long rows make short pages.
const PAGES_MAX: usize = 8;

fn time(millis: u64) -> Option<String> {
    (millis != 0).then(|| Timestamp::from_millis(millis).to_iso8601())
}

/// The first owed versions of all sites.
#[derive(Debug, Default)]
pub(crate) struct OwedList {
    versions: Vec<OwedVersion>,
    /// Whether there are more. Then `versions` ends with the first version of each further bucket.
    is_truncated: bool,
    /// Whether not even all buckets are named.
    lacks_buckets: bool,
}

impl OwedList {
    pub(crate) async fn read(service: &Service) -> Result<Self, SiteError> {
        let (mut versions, next) = Self::pages(service, wire::ListOwed::default()).await?;
        let (is_truncated, mut lacks_buckets) = (!next.is_empty(), false);
        if is_truncated {
            let query = wire::ListOwed {
                after: next,
                one_per_bucket: true,
                ..wire::ListOwed::default()
            };
            let (further, next) = Self::pages(service, query).await?;
            versions.extend(further);
            lacks_buckets = !next.is_empty();
        }
        Ok(Self {
            versions,
            is_truncated,
            lacks_buckets,
        })
    }

    async fn pages(
        service: &Service,
        mut query: wire::ListOwed,
    ) -> Result<(Vec<OwedVersion>, bytes::Bytes), SiteError> {
        let mut versions = Vec::new();
        query.limit = limits::LIST_KEYS_MAX;
        for _ in 0..PAGES_MAX {
            let page = service.path.metadata.owed(query.clone()).await?;
            let count = u32::try_from(page.versions.len()).unwrap_or(u32::MAX);
            versions.extend(page.versions.into_iter().filter(|one| !one.is_settled));
            (query.after, query.limit) = (page.next, query.limit.saturating_sub(count));
            if query.after.is_empty() || query.limit == 0 {
                break;
            }
        }
        Ok((versions, query.after))
    }

    /// Gives the versions of a site that has returned to its new member.
    pub(crate) fn follow_returns(&mut self, members: &SiteMembers) {
        for owed in &mut self.versions {
            let before = members.numbered(owed.member);
            if let Some(now) = before.and_then(|row| members.with_key(&row.public_key)) {
                owed.member = now.member;
            }
        }
    }

    pub(crate) fn names(&self, member: u32) -> bool {
        self.versions.iter().any(|one| one.member == member)
    }

    /// Describes what is missing of a site. `line` must have been read before `queues` and this list.
    pub(crate) fn missing(
        &self,
        member: u32,
        line: &LineState,
        queues: QueuesAnswer,
    ) -> MissingChanges {
        let inbox = queues.inbox.unwrap_or_default();
        let all_ms = line.caught_up_ms.max(inbox.complete_ms);
        let rest_ms = match &inbox.latest {
            _ if self.lacks_buckets => 0,
            Some(latest) if !queues.truncated => all_ms.max(latest.time_ms).max(line.received_ms),
            _ => all_ms,
        };
        let mut missing = MissingChanges {
            complete_until: time(rest_ms),
            is_truncated: queues.truncated || self.is_truncated,
            ..MissingChanges::default()
        };
        let mut buckets = BTreeMap::new();
        for queue in queues.queues {
            let name = queue.name.unwrap_or_default();
            let bucket = IncompleteBucket {
                complete_until: time(queue.complete_ms.max(all_ms)),
                waiting_changes: queue.rows,
                missing_bytes: queue.missing_bytes,
                is_merging: queue.round.is_some_and(|round| round.is_merging),
                ..IncompleteBucket::default()
            };
            buckets.insert((name.bucket, name.owner), bucket);
        }
        for owed in self.versions.iter().filter(|one| one.member == member) {
            let Some(version) = &owed.version else {
                continue;
            };
            let name = (version.bucket.clone(), version.bucket_owner.clone());
            add_owed(buckets.entry(name).or_default(), owed, version);
            missing.owed_versions += 1;
        }
        for ((name, owner), bucket) in buckets {
            missing.bytes += bucket.missing_bytes;
            missing.buckets.push(IncompleteBucket {
                name,
                owner,
                ..bucket
            });
        }
        missing
    }
}

fn add_owed(bucket: &mut IncompleteBucket, owed: &OwedVersion, version: &wire::SharedVersion) {
    let until = time(owed.complete_ms);
    if bucket.owed.is_empty() || until < bucket.complete_until {
        bucket.complete_until = until;
    }
    let reason = match owed.kind() {
        OwedKind::Unreadable => OwedReason::Unreadable,
        OwedKind::Replacement => OwedReason::Overwrite,
        OwedKind::Deletion => OwedReason::Deletion,
    };
    if reason != OwedReason::Deletion {
        bucket.missing_bytes += version.length;
    }
    bucket.owed.push(OwedChange {
        key: String::from_utf8_lossy(&version.key).into_owned(),
        version_id: VersionId::of_row(version.versioned, &version.version).to_string(),
        reason,
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queues(truncated: bool) -> QueuesAnswer {
        let inbox = wire::Inbox {
            id: vec![1; 12].into(),
            complete_ms: 1_000,
            latest: Some(wire::SiteMoment {
                time_ms: 8_000,
                ..Default::default()
            }),
            ..Default::default()
        };
        let queue = wire::BucketQueue {
            name: Some(wire::QueueName {
                bucket: "slow".to_owned(),
                ..Default::default()
            }),
            complete_ms: 3_000,
            missing_bytes: 70,
            ..Default::default()
        };
        QueuesAnswer {
            inbox: Some(Box::new(inbox)),
            queues: vec![queue],
            truncated,
        }
    }

    #[test]
    fn each_bucket_has_its_own_time_and_an_owed_version_keeps_it_back() {
        let owed = |member| OwedVersion {
            member,
            complete_ms: 500,
            version: Some(wire::SharedVersion {
                bucket: "damaged".to_owned(),
                key: "bad".into(),
                length: 5,
                ..Default::default()
            }),
            ..Default::default()
        };
        let list = OwedList {
            versions: vec![owed(1), owed(2)],
            ..OwedList::default()
        };
        let missing = list.missing(1, &LineState::default(), queues(false));
        assert_eq!((missing.bytes, missing.owed_versions), (75, 1));
        assert_eq!(missing.complete_until, time(8_000));
        assert_eq!(missing.buckets[0].owed[0].key, "bad");
        assert_eq!(missing.buckets[1].complete_until, time(3_000));
        assert_eq!(missing.all_complete_until(), time(500).as_deref());
        let in_part = list.missing(1, &LineState::default(), queues(true));
        assert_eq!(
            in_part.complete_until,
            time(1_000),
            "a bucket that is not listed can have a queue"
        );
    }
}
