//! Moves the objects with a prefix to another prefix of their bucket, many in each commit.

use cairn_boxed::boxed;
use cairn_identity::Origin;
use cairn_job_runner::{DryRun, Effect, ObjectChange};
use cairn_objects::conditions::{EtagMatch, ReadConditions};
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_service::Service;
use cairn_service::commits::{ClientToken, CommitAction, CommitOperation, CommitSource};
use cairn_service::objects::{Version, to_bytes};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Versioning;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::objects::{Item, Objects, Versions, invalid};
use super::{Batch, Operation, Outcome, Specified, passing_error};
use crate::{Step, Tally, Work};

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Specification {
    objects: Objects,
    to: Target,
    /// Whether objects at the new names are replaced. Inside the folder that is being moved, only folder markers are.
    #[serde(default = "super::copy::yes")]
    overwrite: bool,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Target {
    /// It replaces the prefix of the selected objects.
    prefix: String,
}

/// Returns the new name of an object, or `None` if it stays.
fn new_name(key: &str, from: &str, to: &str) -> Result<Option<ObjectKey>, S3Error> {
    let is_inward = to.starts_with(from);
    let name = format!("{to}{}", key.strip_prefix(from).unwrap_or(key));
    // The object that marks a folder has no name at the top of the bucket.
    if name.is_empty() || is_inward && key.starts_with(to) {
        return Ok(None);
    }
    if !is_inward && name.starts_with(from) {
        return Err(invalid(format!(
            "the new name {name} is inside the folder that is being moved"
        )));
    }
    ObjectKey::parse(name).map(Some)
}

impl Specification {
    fn may_replace(&self, key: &ObjectKey) -> bool {
        let marks_folder = key.as_str().ends_with('/');
        self.overwrite && (marks_folder || !self.to.prefix.starts_with(&self.objects.prefix))
    }

    /// Skips an object whose new name is taken if the user has asked for that, and otherwise explains the failure.
    fn explain_taken_name(&self, outcome: Outcome) -> Outcome {
        match outcome {
            Outcome::Failed(error) if error.code() != Code::PreconditionFailed => {
                Outcome::Failed(error)
            }
            Outcome::Failed(_) if self.overwrite => Outcome::Failed(invalid(
                "the new name belongs to another object inside the folder that is being moved. Move or delete that object first",
            )),
            Outcome::Failed(_) => Outcome::Skipped,
            other => other,
        }
    }

    /// Returns the rename of an item, or what becomes of it instead.
    fn plan(&self, item: &Item) -> Result<CommitOperation, Outcome> {
        let key = new_name(item.key.as_str(), &self.objects.prefix, &self.to.prefix);
        Ok(CommitOperation {
            key: key.map_err(Outcome::Failed)?.ok_or(Outcome::Unrelated)?,
            conditions: ReadConditions {
                if_none_match: (!self.may_replace(&item.key)).then_some(EtagMatch::Any),
                ..ReadConditions::default()
            },
            action: CommitAction::Rename(CommitSource::new(item.key.clone())),
        })
    }
}

fn effect_of(outcome: &wire::CommitOutcome) -> Effect {
    if outcome.replaced == Some(true) {
        Effect::Replaced
    } else {
        Effect::Created
    }
}

/// Describes a rename that was committed.
fn of_commit(outcome: &wire::CommitOutcome) -> Outcome {
    Outcome::of(effect_of(outcome), outcome.length)
}

/// Finds out what [`rename_all`] would make of a rename.
async fn foresee(
    batch: &Batch<'_>,
    dry_run: &DryRun,
    item: &Item,
    rename: &CommitOperation,
) -> Result<Outcome, S3Error> {
    let (service, access) = (batch.work.service, &batch.access);
    let Some(source) = batch.row(item).await? else {
        return Ok(Outcome::Skipped);
    };
    let old = service
        .version_row(&access.for_store(), to_bytes(&rename.key), Version::Newest)
        .await?;
    let (from, only_creates) = (
        (&item.key, &source),
        rename.conditions.if_none_match.as_ref(),
    );
    match service
        .check_move(access, from, &rename.key, only_creates)
        .await
    {
        Err(_) if old.is_none() && only_creates.is_none() => {
            service
                .check_move(access, from, &rename.key, Some(&EtagMatch::Any))
                .await?;
        }
        checked => checked?,
    }
    if old.is_some() && only_creates.is_some() {
        return Err(Code::PreconditionFailed.into());
    }
    // The version under the old name stays.
    if access.bucket().versioning() == Versioning::Enabled {
        dry_run
            .add_version(service, access.bucket(), &rename.key, &source)
            .await?;
    }
    Ok(Outcome::written(&rename.key, old.as_ref(), source.length))
}

/// Returns the token of the commit that follows `counted` moved objects. Those are not listed again, so a step that follows
/// an interrupted one counts them by these tokens.
fn token(work: &Work<'_>, counted: u64, renames: &[CommitOperation]) -> ClientToken {
    let keys = renames.iter().map(|one| one.key.as_str().as_bytes());
    ClientToken::of_job(
        work.name,
        work.submitted,
        counted,
        &keys.collect::<Vec<_>>(),
    )
}

/// Commits renames in their order, as many at once as possible. Returns an outcome for each.
async fn rename_all(batch: &Batch<'_>, renames: &[CommitOperation]) -> Vec<Outcome> {
    let mut outcomes = Vec::with_capacity(renames.len());
    let mut counted = batch.counted;
    let mut most = renames.len();
    while let Some(next) = renames
        .get(outcomes.len()..)
        .and_then(|rest| rest.chunks(most.max(1)).next())
    {
        let token = token(batch.work, counted, next);
        let committed = batch
            .work
            .service
            .commit_operations(&batch.access, next, Some(&token));
        match committed.await {
            Ok(record) => {
                for one in record.outcomes {
                    outcomes.push(of_commit(&one));
                    counted += 1;
                }
                most = 2 * next.len();
            }
            Err(refused) => {
                let mut outcome = outcome_of(refused.error);
                if let [rename] = next {
                    outcome = create_instead(batch, rename, &token, outcome).await;
                    counted += u64::from(matches!(outcome, Outcome::Changed { .. }));
                }
                if passing_error(&outcome).is_some() {
                    outcomes.resize(renames.len(), outcome);
                } else if next.len() == 1 {
                    outcomes.push(outcome);
                }
                // An object that cannot be moved must not hold up the others.
                most = refused.operation.unwrap_or(1);
            }
        }
    }
    outcomes
}

/// Repeats a denied rename so that it cannot replace an object, which is what a policy for write-once objects requires.
/// The denial stands if the new name is taken.
async fn create_instead(
    batch: &Batch<'_>,
    rename: &CommitOperation,
    token: &ClientToken,
    first: Outcome,
) -> Outcome {
    let is_denied = matches!(&first, Outcome::Failed(error) if error.code() == Code::AccessDenied);
    if !is_denied || rename.conditions.if_none_match.is_some() {
        return first;
    }
    let mut rename = rename.clone();
    rename.conditions.if_none_match = Some(EtagMatch::Any);
    let (service, renames) = (batch.work.service, [rename]);
    match service
        .commit_operations(&batch.access, &renames, Some(token))
        .await
    {
        Ok(record) => record.outcomes.first().map_or(first, of_commit),
        Err(refused) if refused.error.code() == Code::PreconditionFailed => first,
        Err(refused) => outcome_of(refused.error),
    }
}

fn outcome_of(refusal: S3Error) -> Outcome {
    match refusal.code() {
        // The object was deleted since it was listed.
        Code::NoSuchKey => Outcome::Skipped,
        Code::IdempotencyParameterMismatch => {
            let message = "a commit of an interrupted step has arrived late";
            Outcome::Failed(S3Error::because(Code::ServiceUnavailable, message))
        }
        _ => Outcome::Failed(refusal),
    }
}

#[boxed]
impl Operation for Specification {
    async fn apply(&self, batch: &Batch<'_>, items: &[Item]) -> Vec<Outcome> {
        let plans: Vec<_> = items.iter().map(|item| self.plan(item)).collect();
        if let Some(dry_run) = batch.work.dry_run {
            let foreseen = items.iter().zip(plans).map(|(item, plan)| async move {
                match plan {
                    Ok(rename) => {
                        self.explain_taken_name(foresee(batch, dry_run, item, &rename).await.into())
                    }
                    Err(outcome) => outcome,
                }
            });
            return join_all(foreseen).await;
        }
        let renames: Vec<_> = plans.iter().flatten().cloned().collect();
        let mut renamed = rename_all(batch, &renames).await.into_iter();
        let plans = plans.into_iter();
        plans
            .filter_map(|plan| plan.err().or_else(|| renamed.next()))
            .map(|outcome| self.explain_taken_name(outcome))
            .collect()
    }

    async fn uncounted(&self, batch: &Batch<'_>) -> Result<Tally, S3Error> {
        let mut tally = Tally::default();
        loop {
            let token = token(batch.work, batch.counted + tally.objects, &[]);
            let found = batch.work.service.earlier_commit(&batch.access, &token);
            let Some(record) = found.await? else {
                return Ok(tally);
            };
            for one in record.outcomes {
                tally.objects += 1;
                tally.bytes += one.length;
                // The record has no keys, and only a dry run shows them.
                tally.changes.push(ObjectChange {
                    bucket: self.objects.bucket().to_owned(),
                    key: String::new(),
                    version_id: None,
                    to: None,
                    effect: effect_of(&one),
                });
            }
        }
    }
}

#[boxed]
impl Specified for Specification {
    const NAME: &'static str = "move";
    const HAS_DRY_RUN: bool = true;

    fn objects(&self) -> &Objects {
        &self.objects
    }

    fn objects_mut(&mut self) -> &mut Objects {
        &mut self.objects
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        super::step(work, &self.objects, self).await
    }

    async fn check(&mut self, _service: &Service, _origin: &Origin) -> Result<(), S3Error> {
        if self.objects.is_list() || self.objects.versions != Versions::Current {
            return Err(invalid(
                "a move works on the current versions with a prefix",
            ));
        }
        if self.to.prefix == self.objects.prefix {
            return Err(invalid("the objects would be moved to themselves"));
        }
        self.objects.check_new_prefix(&self.to.prefix)?;
        if !self.to.prefix.is_empty() {
            ObjectKey::parse(self.to.prefix.clone())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moved(key: &str, from: &str, to: &str) -> Option<String> {
        let name = new_name(key, from, to).unwrap();
        name.map(|name| name.as_str().to_owned())
    }

    #[test]
    fn an_object_is_moved_into_a_subfolder_only_once() {
        assert_eq!(moved("a/x", "a/", "a/old/").unwrap(), "a/old/x");
        assert_eq!(moved("a/old/x", "a/", "a/old/"), None);
    }

    #[test]
    fn a_move_upwards_replaces_no_object_that_waits_for_its_own_move() {
        assert_eq!(moved("a/b/x", "a/b/", "a/").unwrap(), "a/x");
        assert!(new_name("a/b/b/x", "a/b/", "a/").is_err());
    }
}
