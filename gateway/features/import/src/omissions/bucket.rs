//! Puts what a job has found in a bucket on the list, and derives the job's failures about settings from these entries.

use cairn_api::imports::{FoundOmissions, Omission, OmissionKind, OmissionRepair, OmissionState};
use cairn_api::shell_word;
use cairn_job_runner::Failure;
use cairn_s3::{Code, S3Error};
use cairn_service::Service;
use serde::{Deserialize, Serialize};

use super::{NAME_LEN_MAX, cut, list_omissions, replace};
use crate::Specification;
use crate::record::digest;

/// A setting, or a part of a setting, that is missing or different in Cairn.
#[derive(Clone, Debug)]
pub(crate) struct SettingGap {
    pub(crate) kind: OmissionKind,
    /// An unknown setting fails no job. This suits the settings that restrict nothing and that no import needs to read.
    pub(crate) state: OmissionState,
    pub(crate) parameter: &'static str,
    /// Names the part, with a leading blank.
    pub(crate) part: String,
    pub(crate) error: S3Error,
    /// Replaces the advice to repeat the import.
    pub(crate) remedy: Option<String>,
}

impl SettingGap {
    pub(crate) fn new(kind: OmissionKind, parameter: &'static str, error: S3Error) -> Self {
        Self {
            kind,
            state: OmissionState::Open,
            parameter,
            part: String::new(),
            error,
            remedy: None,
        }
    }
}

/// What a cursor remembers about the objects for which its job has failed.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct FailedObjects {
    conflicts: u64,
    /// The sums of the digests of the keys, so that accepting some keys does not accept as many other keys.
    conflict_keys: u64,
    other_keys: u64,
}

impl FailedObjects {
    pub(crate) fn add(&mut self, failures: &[Failure]) {
        for failure in failures {
            let sum = if failure.error.code() == Code::OperationAborted {
                self.conflicts += 1;
                &mut self.conflict_keys
            } else {
                &mut self.other_keys
            };
            let version = failure.version_id.as_deref().unwrap_or_default();
            // The message names the time of a missing version, so a later write to the same key is not accepted in advance.
            let details = [version, &failure.key, failure.error.message()].join("\n");
            let digest = format!("{:.16}", digest(details));
            *sum = sum.wrapping_add(u64::from_str_radix(&digest, 16).unwrap_or_default());
        }
    }
}

/// How far a job has come. This decides which earlier entries the job's findings replace.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pass {
    /// A live import has applied its first settings.
    Prepared,
    /// A live import has tried all objects, and will try some again.
    Resting,
    Cancelled,
    Imported,
    Compared,
}

/// The entries about the destination of a job.
#[derive(Clone, Copy)]
pub(crate) struct BucketOmissions<'a> {
    pub(crate) service: &'a Service,
    pub(crate) specification: &'a Specification,
    pub(crate) job: &'a str,
}

impl BucketOmissions<'_> {
    /// The scope of a prefix begins with the scope of the whole bucket.
    fn scope(&self) -> String {
        let Specification { to, prefix, .. } = self.specification;
        let source = self.specification.source_id().digest_with("");
        cut(&format!("bucket/{to}/{source}/{prefix}"), NAME_LEN_MAX)
    }

    fn name(&self) -> String {
        let Specification { to, prefix, .. } = self.specification;
        if prefix.is_empty() {
            to.clone()
        } else {
            format!("{to}/{prefix}")
        }
    }

    fn command(&self) -> String {
        let Specification {
            from,
            region,
            thumbprints,
            bucket,
            to,
            prefix,
            ..
        } = self.specification;
        let mut words = vec![crate::import_all::command(
            from,
            region,
            thumbprints,
            bucket,
        )];
        if to != bucket {
            words.push(format!("--to {to}"));
        }
        if !prefix.is_empty() {
            words.push(format!("--prefix={}", shell_word(prefix)));
        }
        words.join(" ")
    }

    fn repetition(&self, kind: OmissionKind) -> String {
        let command = self.command();
        match kind {
            OmissionKind::Difference => format!(
                "Correct the side that is wrong, and run `{command} --compare`. An import does not replace versions that it \
                 has copied; to copy everything again, import into a new bucket with --to."
            ),
            _ => format!("Correct the cause in Cairn or in the source, and run `{command}`."),
        }
    }

    /// Returns the entries for the `count` objects for which the job has failed.
    pub(crate) fn of_objects(
        &self,
        pass: Pass,
        failed: &FailedObjects,
        count: u64,
    ) -> Vec<Omission> {
        let name = self.name();
        let listing = format!(
            "`cairn admin job show {} --failures` lists the keys.",
            self.job
        );
        let entry = |kind, count: u64, keys: u64, reason: &str, remedy: &str| Omission {
            id: keys.to_string(),
            count,
            ..Omission::new(
                kind,
                &name,
                &format!("{reason}: {count}."),
                &format!("{listing} {remedy}"),
            )
        };
        let (kind, reason) = match pass {
            Pass::Compared => (OmissionKind::Difference, "Objects or versions that differ"),
            Pass::Prepared | Pass::Resting | Pass::Cancelled | Pass::Imported => (
                OmissionKind::Objects,
                "Objects or versions that could not be copied",
            ),
        };
        let remedy = match pass {
            Pass::Resting => format!(
                "Correct the cause, and run `cairn admin job resume {}`.",
                self.job
            ),
            Pass::Prepared | Pass::Cancelled | Pass::Imported | Pass::Compared => {
                self.repetition(kind)
            }
        };
        let mut entries = vec![
            entry(
                kind,
                count.saturating_sub(failed.conflicts),
                failed.other_keys,
                reason,
                &remedy,
            ),
            entry(
                OmissionKind::Conflicts,
                failed.conflicts,
                failed.conflict_keys,
                "Versions that were not imported because a client has written or deleted their keys in Cairn",
                "Its messages say how to take a version of the source. To keep what Cairn has, accept this entry.",
            ),
        ];
        entries.retain(|entry| entry.count > 0);
        entries
    }

    /// Lists the objects that a cancelled job has not copied, whose number is unknown.
    pub(crate) async fn record_cancellation(&self) -> Result<(), S3Error> {
        let reason = format!(
            "The job {} was cancelled, so objects and settings can be missing or outdated.",
            self.job
        );
        let remedy = format!(
            "Run `{}`, with --live if clients use the bucket.",
            self.command()
        );
        let entry = Omission::new(OmissionKind::Objects, &self.name(), &reason, &remedy);
        self.record(Pass::Cancelled, vec![entry], Vec::new())
            .await
            .map(drop)
    }

    fn of_setting(&self, gap: &SettingGap) -> Omission {
        let name = format!("{}?{}{}", self.specification.to, gap.parameter, gap.part);
        let mut reason = gap.error.message().to_owned();
        if gap.error.is_of_other_store() {
            reason.insert_str(0, "The setting of the source is unknown. ");
        }
        let remedy = gap
            .remedy
            .clone()
            .unwrap_or_else(|| self.repetition(gap.kind));
        Omission {
            state: gap.state,
            count: u64::from(gap.state == OmissionState::Open),
            repair: (gap.kind == OmissionKind::Setting)
                .then(|| OmissionRepair::Setting(gap.parameter.to_owned())),
            ..Omission::new(gap.kind, &name, &reason, &remedy)
        }
    }

    /// Stores the findings of a pass. Returns a failure for each known gap.
    pub(crate) async fn record(
        &self,
        pass: Pass,
        mut omissions: Vec<Omission>,
        gaps: Vec<SettingGap>,
    ) -> Result<Vec<Failure>, S3Error> {
        let Specification {
            from,
            bucket,
            to,
            prefix,
            ..
        } = self.specification;
        let (scope, has_all_objects) = (self.scope(), omissions.is_empty());
        let is_refused = |old: &Omission| old.kind == OmissionKind::Setting && old.scope == scope;
        let refused = list_omissions(self.service, &is_refused).await?;
        let mut failures = Vec::new();
        for gap in gaps {
            let mut entry = self.of_setting(&gap);
            // The import has recorded why the setting differs.
            if gap.kind == OmissionKind::Difference
                && let Some(old) = refused.iter().find(|old| old.name == entry.name)
            {
                entry = Omission {
                    id: String::new(),
                    ..old.clone()
                };
            }
            if gap.state == OmissionState::Open {
                failures.push(Failure {
                    bucket: to.clone(),
                    key: format!("?{}", gap.parameter),
                    version_id: None,
                    error: S3Error::because(
                        gap.error.code(),
                        format!("{} {}", entry.reason, entry.remedy),
                    ),
                });
            }
            omissions.push(entry);
        }
        for entry in &mut omissions {
            (entry.bucket, entry.job) = (Some(to.clone()), Some(self.job.to_owned()));
        }
        let is_replaced = |old: &Omission| match (pass, old.kind) {
            (Pass::Imported, OmissionKind::Bucket) => {
                prefix.is_empty() && old.name == *bucket && old.source == from.trim_end_matches('/')
            }
            _ if !old.scope.starts_with(&scope) => false,
            (Pass::Prepared, _) => false,
            (Pass::Cancelled, kind) => kind == OmissionKind::Objects && old.scope == scope,
            (Pass::Resting, kind) => {
                matches!(kind, OmissionKind::Objects | OmissionKind::Conflicts)
            }
            (Pass::Imported, kind) => kind != OmissionKind::Difference,
            (Pass::Compared, OmissionKind::Objects) => has_all_objects,
            (Pass::Compared, kind) => kind != OmissionKind::Conflicts,
        };
        let found = FoundOmissions {
            source: from.clone(),
            scope: scope.clone(),
            omissions,
        };
        replace(self.service, found, &is_replaced).await?;
        Ok(failures)
    }
}
