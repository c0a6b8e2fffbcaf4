//! Moves the objects with a prefix to another prefix of their bucket, many in each commit.

use async_trait::async_trait;
use cairn_identity::Origin;
use cairn_model::format_version::LEVEL_OF_ATOMIC_CHANGES;
use cairn_objects::conditions::{EtagMatch, ReadConditions};
use cairn_objects::{Code, ObjectKey, S3Error};
use cairn_service::Service;
use cairn_service::commits::{CommitAction, CommitOperation, CommitSource};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::objects::{Item, Objects, Versions, invalid};
use super::{Batch, Operation, Outcome, Specified};

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Specification {
    objects: Objects,
    to: Target,
    /// Whether objects at the new names are replaced.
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
    /// Returns the rename of an item, or what becomes of it instead.
    fn plan(&self, item: &Item) -> Result<CommitOperation, Outcome> {
        let key = new_name(item.key.as_str(), &self.objects.prefix, &self.to.prefix);
        Ok(CommitOperation {
            key: key.map_err(Outcome::Failed)?.ok_or(Outcome::Skipped)?,
            conditions: ReadConditions {
                if_none_match: (!self.overwrite).then_some(EtagMatch::Any),
                ..ReadConditions::default()
            },
            action: CommitAction::Rename(CommitSource {
                key: item.key.clone(),
                alternatives: Vec::new(),
                conditions: ReadConditions::default(),
            }),
        })
    }
}

/// Commits renames, and returns the same kind of outcome for each.
async fn commit(batch: &Batch<'_>, renames: &[CommitOperation]) -> Result<Vec<Outcome>, S3Error> {
    let committed = batch
        .work
        .service
        .commit_operations(&batch.access, renames, None);
    let record = committed.await.map_err(|refused| refused.error)?;
    let outcomes = record.outcomes.iter();
    Ok(outcomes.map(|one| Outcome::Done(one.length)).collect())
}

async fn rename_alone(batch: &Batch<'_>, planned: Result<CommitOperation, Outcome>) -> Outcome {
    let committed = match planned {
        Ok(rename) => commit(batch, &[rename]).await,
        Err(outcome) => return outcome,
    };
    match committed {
        Ok(mut outcomes) => outcomes.pop().unwrap_or(Outcome::Skipped),
        // The new name is taken, or the object was deleted since it was listed.
        Err(error) if matches!(error.code(), Code::PreconditionFailed | Code::NoSuchKey) => {
            Outcome::Skipped
        }
        Err(error) => Outcome::Failed(error),
    }
}

#[async_trait]
impl Operation for Specification {
    async fn apply(&self, batch: &Batch<'_>, items: &[Item]) -> Vec<Outcome> {
        let renames: Result<Vec<_>, _> = items.iter().map(|item| self.plan(item)).collect();
        if let Ok(renames) = renames {
            match commit(batch, &renames).await {
                Ok(outcomes) => return outcomes,
                // The commit may have been applied, so the step has to list the objects again.
                Err(error) if error.code() == Code::InternalError => {
                    return vec![Outcome::Failed(error); items.len()];
                }
                Err(_) => {}
            }
        }
        // An object that cannot be moved must not hold up the others.
        join_all(
            items
                .iter()
                .map(|item| rename_alone(batch, self.plan(item))),
        )
        .await
    }
}

#[async_trait]
impl Specified for Specification {
    const NAME: &'static str = "move";

    fn objects(&self) -> &Objects {
        &self.objects
    }

    fn objects_mut(&mut self) -> &mut Objects {
        &mut self.objects
    }

    async fn check(&self, service: &Service, _origin: &Origin) -> Result<(), S3Error> {
        if self.objects.is_list() || self.objects.versions != Versions::Current {
            return Err(invalid(
                "a move works on the current versions with a prefix",
            ));
        }
        if self.to.prefix == self.objects.prefix {
            return Err(invalid("the objects would be moved to themselves"));
        }
        if !self.to.prefix.is_empty() {
            ObjectKey::parse(self.to.prefix.clone())?;
        }
        let views = &service.path.views;
        views
            .require_level(LEVEL_OF_ATOMIC_CHANGES, "Renames", "moving objects")
            .await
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
