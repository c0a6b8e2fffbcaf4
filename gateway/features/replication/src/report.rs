//! What operators see of replication: the numbers of each rule, and the versions that have failed.
//!
//! The numbers come from the rows and the change log, so every gateway has the same ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cairn_api::replication::{FailedVersion, FailurePage, PassPurpose, PassReport, RuleReport};
use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_objects::settings::{Replication, ReplicationRule};
use cairn_objects::{Code, S3Error, Timestamp};
use cairn_service::changes::ChangeReader;
use cairn_service::replication::is_waiting_deletion;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::Replicator;
use crate::fault::{CUSTOMER_KEY, REPLICA_MISSING};
use crate::progress::{BucketPass, CopyRate, StoredProgress};
use crate::rows::{self, DestinationSnapshot};
use crate::turn::is_sent;

/// What somebody can ask the destinations of a bucket for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ask {
    /// To repeat the failures.
    Retry,
    /// To copy the objects that are older than their rules.
    CopyExisting,
}

fn time(millis: u64) -> String {
    Timestamp::from_millis(millis).to_iso8601()
}

fn pass_report(pass: &BucketPass, now_ms: u64) -> PassReport {
    let is_open = pass.ended_ms == 0;
    let remaining_ms = if is_open { pass.remaining_ms() } else { None };
    PassReport {
        purpose: if pass.is_comparison || pass.only_catches_up() {
            PassPurpose::Comparison
        } else if pass.is_repair {
            PassPurpose::Repair
        } else {
            PassPurpose::Existing
        },
        versions: pass.versions,
        bytes: pass.bytes,
        total_versions: pass.total_versions.max(pass.versions),
        total_bytes: pass.total_bytes.max(pass.bytes),
        estimated_end: remaining_ms.map(|rest| time(now_ms.saturating_add(rest))),
        ended: (!is_open).then(|| time(pass.ended_ms)),
    }
}

/// What waits for a rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Pending {
    changes: u64,
    bytes: u64,
    oldest_ms: Option<u64>,
}

/// Returns what waits for each rule, by its ID. `next` are the first changes after the position. Those beyond them count for
/// every rule.
fn pending<'r>(
    snapshot: &DestinationSnapshot,
    rules: &'r Replication,
    next: &[Arc<wire::ChangeRecord>],
) -> BTreeMap<&'r str, Pending> {
    let mut pending: BTreeMap<&str, Pending> = BTreeMap::new();
    let mut written = snapshot.reading.written;
    for change in next {
        let rule = rules.rule_for_key(&snapshot.row.arn, &change.key);
        if is_sent(change)
            && let Some(rule) = rule
        {
            let pending = pending.entry(rule.id()).or_default();
            pending.changes += 1;
            pending.bytes += change.written.saturating_sub(written);
            pending.oldest_ms.get_or_insert(change.time_ms);
        }
        written = change.written;
    }
    if let Some(last) = next
        .last()
        .filter(|last| last.changes < snapshot.end.changes)
    {
        for rule in rules.enabled(&snapshot.row.arn) {
            let pending = pending.entry(rule.id()).or_default();
            pending.changes += snapshot.end.changes - last.changes;
            pending.bytes += snapshot.end.written.saturating_sub(last.written);
            pending.oldest_ms.get_or_insert(last.time_ms);
        }
    }
    pending
}

/// Says why delete markers are listed as waiting. It names no key, because the caller may not be allowed to list them.
fn reason_to_wait(bucket: &str, progress: &StoredProgress, markers: u64) -> Option<String> {
    if markers == 0 {
        return None;
    }
    let waiting = match markers {
        1 => "1 delete marker waits".to_owned(),
        _ => format!("{markers} delete markers wait"),
    };
    if progress.open_pass().is_some() {
        return Some(format!(
            "{waiting} until the scan of the bucket has copied the earlier writes."
        ));
    }
    let code = progress.blocking.as_ref()?.code.as_str();
    let advice = match code {
        REPLICA_MISSING => format!("Send it with `cairn admin replication copy-existing {bucket}`"),
        CUSTOMER_KEY => format!(
            "Write the object again without SSE-C, or exclude it from the rules and run `cairn admin replication retry {bucket}`"
        ),
        _ => format!("Remove the cause, and run `cairn admin replication retry {bucket}`"),
    };
    Some(format!(
        "{waiting} for a version that has failed with {code}, so the destination keeps objects that were deleted here. \
         `cairn admin replication failures {bucket}` lists that version. {advice}."
    ))
}

/// Adds the delete markers that are listed as waiting to the reports of a destination's rules.
fn add_waiting_deletions(
    reports: &mut [RuleReport],
    snapshot: &DestinationSnapshot,
    progress: &StoredProgress,
) {
    let mut rest = snapshot.waiting_deletions();
    // The first rule also gets the markers of rules that were replaced.
    for (place, report) in reports.iter_mut().enumerate().rev() {
        let markers = match place {
            0 => rest,
            _ => snapshot.counts_of(&rows::waiting_id(&report.rule)).failures,
        };
        rest = rest.saturating_sub(markers);
        report.pending_changes = report.pending_changes.map(|changes| changes + markers);
        if report.problem.is_none() {
            report.problem = reason_to_wait(&report.bucket, progress, markers);
        }
    }
}

impl Replicator {
    /// Returns the numbers of the rules of all buckets.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn report_all(&self) -> Result<Vec<RuleReport>, S3Error> {
        let all = self.destinations().await?.into_iter();
        let mut buckets: Vec<u64> = all
            .filter(|row| !row.removed)
            .map(|row| row.bucket)
            .collect();
        buckets.dedup();
        let mut reports = Vec::new();
        for bucket in buckets {
            reports.extend(self.report(bucket).await?);
        }
        reports.sort_by(|one, other| one.bucket.cmp(&other.bucket));
        Ok(reports)
    }

    /// Returns the destinations that the rules of a bucket name.
    pub(crate) async fn named(&self, bucket: u64) -> Result<Vec<DestinationSnapshot>, S3Error> {
        let mut snapshots = rows::of_bucket(&self.service, bucket).await?;
        snapshots.retain(|snapshot| !snapshot.row.removed);
        Ok(snapshots)
    }

    /// Returns the numbers of the rules of the bucket with this ID.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn report(&self, bucket: u64) -> Result<Vec<RuleReport>, S3Error> {
        let mut reports = Vec::new();
        for snapshot in self.named(bucket).await? {
            if let Some((_, rules)) = rows::rules(&self.service, &snapshot.row).await? {
                let problem = self.site_problem(&snapshot.row).await?;
                for mut report in self.report_destination(&snapshot, &rules).await? {
                    report.problem = problem.clone().or(report.problem);
                    reports.push(report);
                }
            }
        }
        Ok(reports)
    }

    async fn report_destination(
        &self,
        snapshot: &DestinationSnapshot,
        rules: &Replication,
    ) -> Result<Vec<RuleReport>, S3Error> {
        let progress = StoredProgress::of(snapshot);
        // The age of a rule that has just arrived is no lag.
        let has_gap = progress.open_pass().is_some_and(|pass| pass.is_comparison);
        let mut missed = has_gap.then_some(&snapshot.reading.compared_after);
        let mut waiting = BTreeMap::new();
        if missed.is_none() && snapshot.end.changes != snapshot.reading.changes {
            let mut reader =
                ChangeReader::of_bucket(snapshot.row.bucket, snapshot.reading.position.clone());
            let next = self
                .service
                .read_changes(&mut reader, limits::CHANGES_PER_ANSWER)
                .await?;
            missed = next.is_gap.then_some(&snapshot.reading.position);
            waiting = pending(snapshot, rules, &next.changes);
        }
        let mut problem = progress.problem.clone();
        if problem.is_some()
            && progress.has_expired_keys
            && let Ok((_, target)) = self.line_to(&snapshot.row.target).await
        {
            problem = Some(target.renewal_advice());
        }
        let now_ms = self.service.clock.wall();
        let report = |rule: &ReplicationRule| {
            let pending = waiting.get(rule.id()).copied().unwrap_or_default();
            let oldest_ms = missed
                .map(|position| rows::time_ms(position))
                .or(pending.oldest_ms);
            let counts = snapshot.counts_of(rule.id());
            let rate = match progress.rates.get(rule.id()) {
                Some(rate) if snapshot.row.session != 0 => *rate,
                _ => CopyRate::default(),
            };
            RuleReport {
                bucket: snapshot.row.bucket_name.clone(),
                rule: rule.id().to_owned(),
                destination: snapshot.row.arn.clone(),
                enabled: rule.is_enabled(),
                pending_changes: missed.is_none().then_some(pending.changes),
                pending_bytes: missed.is_none().then_some(pending.bytes),
                lag_seconds: oldest_ms.map_or(0, |oldest| now_ms.saturating_sub(oldest) / 1_000),
                failures: counts.failures,
                copied_versions: counts.versions,
                copied_bytes: counts.bytes,
                skipped_versions: progress.skipped.get(rule.id()).copied().unwrap_or(0),
                versions_per_second: rate.versions,
                bytes_per_second: rate.bytes,
                problem: problem.clone(),
                pass: progress.pass.as_ref().map(|pass| pass_report(pass, now_ms)),
                has_open_request: Some(progress.has_open_request(snapshot)),
            }
        };
        let own = rules
            .rules()
            .iter()
            .filter(|rule| rule.arn() == snapshot.row.arn);
        let mut reports: Vec<RuleReport> = own.map(report).collect();
        // The failures of a rule that was replaced stay until they are repeated.
        let of_others =
            snapshot.failures() - reports.iter().map(|report| report.failures).sum::<u64>();
        if let Some(first) = reports.first_mut() {
            first.failures += of_others;
            first.skipped_versions += progress.skipped.get("").copied().unwrap_or(0);
        }
        add_waiting_deletions(&mut reports, snapshot, &progress);
        Ok(reports)
    }

    /// Returns a page of the failures of the bucket with this ID. `after` is the `next` of the previous page.
    ///
    /// # Errors
    /// `InvalidArgument` for any other text, and `ServiceUnavailable`.
    #[boxed]
    pub async fn failures(&self, bucket: u64, after: Option<&str>) -> Result<FailurePage, S3Error> {
        let FailureToken {
            destination,
            version,
            key,
        } = after
            .map_or(Some(Default::default()), read_token)
            .ok_or_else(|| {
                S3Error::because(
                    Code::InvalidArgument,
                    "after: this is not the `next` of a page of failures",
                )
            })?;
        let mut page = FailurePage::default();
        for snapshot in self
            .named(bucket)
            .await?
            .iter()
            .filter(|snapshot| snapshot.row.id >= destination)
        {
            let goes_on = snapshot.row.id == destination;
            let query = wire::ListReplicas {
                destination: snapshot.row.id.clone(),
                key: key.clone(),
                after: if goes_on {
                    version.clone()
                } else {
                    Bytes::new()
                },
                failed: true,
                limit: limits::LIST_KEYS_MAX,
            };
            let answer = self.service.path.metadata.replicas(query).await?;
            page.failures.extend(
                answer
                    .replicas
                    .iter()
                    .filter(|row| !is_waiting_deletion(row))
                    .map(|row| failed(&snapshot.row.arn, row)),
            );
            let is_full = answer.truncated || page.failures.len() >= limits::LIST_KEYS_MAX as usize;
            if is_full && let Some(last) = answer.replicas.last() {
                page.next = Some(hex::encode(
                    [&snapshot.row.id[..], &last.version, &last.key].concat(),
                ));
                break;
            }
        }
        Ok(page)
    }

    /// Asks all destinations of the bucket with this ID for more work.
    ///
    /// # Errors
    /// `ReplicationConfigurationNotFoundError` for a bucket without rules, and `ServiceUnavailable`.
    #[boxed]
    pub async fn ask(&self, bucket: u64, ask: Ask) -> Result<(), S3Error> {
        if self.named(bucket).await?.is_empty() {
            return Err(S3Error::new(Code::ReplicationConfigurationNotFoundError));
        }
        let command = Command::AskReplication(wire::AskReplication {
            bucket,
            retry: ask == Ask::Retry,
            copy: ask == Ask::CopyExisting,
        });
        let asked = self.service.enter().await?.propose(command).await;
        self.news.send_replace(());
        asked?;
        Ok(())
    }
}

/// The last failure of a page.
#[derive(Default)]
struct FailureToken {
    destination: Bytes,
    version: Bytes,
    key: Bytes,
}

fn read_token(token: &str) -> Option<FailureToken> {
    const LEN: usize = cairn_model::RowVersion::LEN;
    let mut bytes = Bytes::from(hex::decode(token).ok()?);
    (bytes.len() > 2 * LEN).then(|| FailureToken {
        destination: bytes.split_to(LEN),
        version: bytes.split_to(LEN),
        key: bytes,
    })
}

fn failed(destination: &str, row: &wire::Replica) -> FailedVersion {
    let failure = row.failure.clone().unwrap_or_default();
    FailedVersion {
        destination: destination.to_owned(),
        rule: failure.rule,
        key: String::from_utf8_lossy(&row.key).into_owned(),
        version_id: hex::encode(&row.version),
        code: failure.code,
        message: failure.message,
        time: time(failure.time_ms),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn changes_count_for_their_rule_and_unread_ones_for_all() {
        let rule = |id: &str| json!({"ID": id, "Prefix": id, "Status": "Enabled", "Destination": {"Bucket": ""}});
        let rules: Replication =
            serde_json::from_value(json!({"Rule": [rule("a"), rule("b")]})).unwrap();
        let change = |number: u64, key: &'static str| {
            Arc::new(wire::ChangeRecord {
                event: wire::ChangeEvent::ObjectPut.into(),
                key: key.into(),
                changes: number,
                written: 10 * number,
                time_ms: number,
                ..wire::ChangeRecord::default()
            })
        };
        let next = [change(1, "other"), change(2, "a1"), change(3, "a2")];
        let mut snapshot = DestinationSnapshot::default();
        snapshot.end.changes = 3;
        snapshot.end.written = 30;
        let of = |changes, bytes, oldest| Pending {
            changes,
            bytes,
            oldest_ms: Some(oldest),
        };
        assert_eq!(
            pending(&snapshot, &rules, &next),
            [("a", of(2, 20, 2))].into()
        );
        snapshot.end.changes = 8;
        snapshot.end.written = 80;
        let expected = [("a", of(7, 70, 2)), ("b", of(5, 50, 3))];
        assert_eq!(pending(&snapshot, &rules, &next), expected.into());
    }
}
