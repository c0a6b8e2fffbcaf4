//! Compares a bucket with its destinations page by page, and begins repairs.
//!
//! A verification compares metadata, and asks both stores about damage that they know of. It reads no healthy contents.
//!
//! A verification only reads, and its whole state is the token of the next page. A repair is a pass, because only the
//! gateway at work may write to a destination.

mod comparison;

use std::pin::pin;

use bytes::Bytes;
use cairn_api::replication::VerifiedPage;
use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_model::RowVersion;
use cairn_model::limits::KEY_LEN_MAX;
use cairn_objects::settings::DestinationBucket;
use cairn_objects::{Code, S3Error};
use cairn_service::version_scan::{ScanStart, VersionScan};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use cairn_world::lock;
use futures_util::{StreamExt as _, stream};

use self::comparison::{Finding, PageComparison};
use crate::presence::{KnownDamage, KnownVersions};
use crate::progress::StoredProgress;
use crate::remote::{RemoteBucket, SendPermit};
use crate::{Replicator, rows, tuning};

/// Reads the token of a page, which consists of a version and its key.
fn scan_start(after: Option<&str>) -> Result<ScanStart, S3Error> {
    let Some(token) = after else {
        return Ok(ScanStart::First);
    };
    let mut token = Bytes::from(hex::decode(token).unwrap_or_default());
    if !(1..=KEY_LEN_MAX).contains(&token.len().saturating_sub(RowVersion::LEN)) {
        let message = "after: this is not the `next` of a page of a verification";
        return Err(S3Error::because(Code::InvalidArgument, message));
    }
    let version = token.split_to(RowVersion::LEN);
    Ok(ScanStart::AfterVersion {
        key: token,
        version,
    })
}

fn no_rules() -> S3Error {
    S3Error::new(Code::ReplicationConfigurationNotFoundError)
}

fn not_compared(arn: &str, why: impl std::fmt::Display) -> S3Error {
    S3Error::because(
        Code::ServiceUnavailable,
        format!("{arn} cannot be compared. {why}"),
    )
}

/// Compares as many versions as there is time for.
async fn compare_page(
    mut comparison: PageComparison<'_>,
    after_key: &[u8],
    listed: &wire::VersionsAnswer,
) -> Result<VerifiedPage, S3Error> {
    const SILENT: &str = "It does not answer.";
    let arn = comparison.destination.arn.as_str();
    let mut deadline = comparison.service.clock.sleep(tuning::VERIFY_PATIENCE);
    tokio::select! {
        biased;
        read = comparison.read_ahead(after_key, &listed.versions) => read.map_err(|fault| not_compared(arn, fault))?,
        () = &mut deadline => return Err(not_compared(arn, SILENT)),
    }
    let findings: Vec<_> = listed
        .versions
        .iter()
        .map(|version| comparison.compare(version))
        .collect();
    let findings = stream::iter(findings).buffered(tuning::WALK_LANES);
    let mut findings = pin!(findings.take_until(deadline));
    let mut page = VerifiedPage {
        destination_damage_unknown: Some(comparison.known.damage == KnownDamage::NotReported),
        ..VerifiedPage::default()
    };
    for version in &listed.versions {
        match findings.next().await {
            Some(Ok(Finding::Equal)) => page.equal += 1,
            Some(Ok(Finding::Pending)) => page.pending += 1,
            Some(Ok(Finding::NotSelected)) => page.not_selected += 1,
            Some(Ok(Finding::Different(difference))) => page.differences.push(difference),
            Some(Err(fault)) => return Err(not_compared(arn, fault)),
            None if page.next.is_some() => return Ok(page),
            None => return Err(not_compared(arn, SILENT)),
        }
        page.next = Some(hex::encode([&version.version[..], &version.key].concat()));
    }
    if !listed.truncated {
        page.next = None;
    }
    Ok(page)
}

impl Replicator {
    /// Returns a destination of a bucket. The only one needs no ARN.
    async fn destination(
        &self,
        bucket: u64,
        arn: Option<&str>,
    ) -> Result<rows::DestinationSnapshot, S3Error> {
        let mut all = self.named(bucket).await?;
        if all.is_empty() {
            return Err(no_rules());
        }
        all.retain(|one| arn.is_none_or(|arn| one.row.arn == arn));
        match all.pop() {
            Some(only) if all.is_empty() => Ok(only),
            _ => Err(S3Error::because(
                Code::InvalidArgument,
                "destination: it must be one of the ARNs in the rules of the bucket",
            )),
        }
    }

    /// Compares a page of the versions of the bucket with this ID with a destination, and changes nothing. `after` is the
    /// `next` of the previous page.
    ///
    /// # Errors
    /// `ReplicationConfigurationNotFoundError` for a bucket without rules, `InvalidArgument` for another destination or
    /// token, and `ServiceUnavailable` with the reason.
    #[boxed]
    pub async fn verify(
        &self,
        bucket: u64,
        arn: Option<&str>,
        after: Option<&str>,
    ) -> Result<VerifiedPage, S3Error> {
        let mut scan = VersionScan::new(bucket, scan_start(after)?);
        let destination = self.destination(bucket, arn).await?.row;
        let (source, rules) = rows::rules(&self.service, &destination)
            .await?
            .ok_or_else(no_rules)?;
        self.require_released().await?;
        let runner = lock(&self.runner).upgrade();
        let runner = runner.ok_or_else(|| {
            not_compared(&destination.arn, "The gateway is starting or stopping.")
        })?;
        let permit = SendPermit::for_command(&self.service.clock);
        let is_damaged = self.service.path.may_have_unreadable_data().await;
        let comparison = PageComparison {
            service: &self.service,
            source: &source,
            is_source_damaged: is_damaged?,
            destination: &destination,
            rules: &rules,
            remote: RemoteBucket {
                line: runner.line(&source, &destination.target).await?,
                permit: &permit,
                bucket: DestinationBucket::parse(&destination.arn).map_or("", |named| named.bucket),
                account: None,
                route: None,
            },
            known: KnownVersions::default(),
        };
        let after_key = scan.after_key();
        let listed = scan
            .next_page(&self.service, tuning::VERIFIED_PER_PAGE)
            .await?;
        compare_page(comparison, &after_key, &listed).await
    }

    /// Begins a pass that sends what a destination of the bucket with this ID lacks, unless one is under way.
    ///
    /// # Errors
    /// As [`Replicator::verify`].
    #[boxed]
    pub async fn repair(&self, bucket: u64, arn: Option<&str>) -> Result<(), S3Error> {
        for _ in 0..tuning::REPAIR_ATTEMPTS {
            let snapshot = self.destination(bucket, arn).await?;
            let mut progress = StoredProgress::of(&snapshot);
            if !progress.begin_repair(&snapshot) {
                return Ok(());
            }
            let command = Command::StepReplication(wire::StepReplication {
                bucket,
                destination: snapshot.row.id,
                revision: snapshot.row.revision,
                reading: Some(wire::Reading {
                    progress: progress.to_bytes(),
                    ..snapshot.reading
                }),
                // This ends the turn of a gateway at work. The others must wait until it has noticed that.
                held: snapshot.row.session != 0,
                ..wire::StepReplication::default()
            });
            match self.service.enter().await?.propose(command).await {
                Ok(_) => {
                    self.news.send_replace(());
                    return Ok(());
                }
                Err(CommitError::Refused {
                    refusal: Refusal::RowChanged | Refusal::NoSuchKey,
                    ..
                }) => {}
                Err(refused) => return Err(refused.into()),
            }
        }
        let message = "Replication is too busy to begin a repair. Please try again.";
        Err(S3Error::because(Code::ServiceUnavailable, message))
    }
}
