//! Keeps a copy within one bucket from replacing its own sources, and from copying its own copies.
//!
//! A prefix tells which keys are sources. A list does not, so a first pass looks for listed keys inside the target.

use std::collections::BTreeSet;

use cairn_boxed::boxed;
use cairn_objects::{ObjectKey, S3Error, VersionId};
use cairn_service::objects::{Version, to_bytes};
use cairn_wire::metadata as wire;
use crc_fast::CrcAlgorithm::Crc64Nvme;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::{Copying, Specification};
use crate::batch::objects::{Cursor, Item};
use crate::batch::{Batch, End, Operation, Outcome, advance};
use crate::{Step, Work};

/// The listed keys inside the target that a cursor tells apart.
const REMEMBERED_MAX: usize = 100;
/// The search only compares keys, so it takes many at once.
const SEARCHED_AT_ONCE: usize = 10_000;

/// The hashes of the listed keys inside the target. If there are too many, every key of the target counts as listed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct ListedTargets(BTreeSet<u64>);

impl ListedTargets {
    fn hash(key: &ObjectKey) -> u64 {
        crc_fast::checksum(Crc64Nvme, key.as_str().as_bytes())
    }

    fn add(&mut self, key: &ObjectKey) {
        if self.0.len() <= REMEMBERED_MAX {
            self.0.insert(Self::hash(key));
        }
    }

    fn may_contain(&self, key: &ObjectKey) -> bool {
        self.0.len() > REMEMBERED_MAX || self.0.contains(&Self::hash(key))
    }
}

/// The cursor of a job that searches its list first.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Stage {
    Searching { at: Cursor, listed: ListedTargets },
    Copying { at: Cursor, listed: ListedTargets },
}

struct Search<'a> {
    prefix: &'a str,
    listed: Mutex<ListedTargets>,
}

#[boxed]
impl Operation for Search<'_> {
    fn at_once(&self, _batch: &Batch<'_>) -> usize {
        SEARCHED_AT_ONCE
    }

    async fn apply(&self, _batch: &Batch<'_>, items: &[Item]) -> Vec<Outcome> {
        let mut listed = self.listed.lock().await;
        for item in items {
            // A version with an ID outlives a write to its key.
            if item.key.as_str().starts_with(self.prefix)
                && !matches!(item.version, Some(VersionId::Id(_)))
            {
                listed.add(&item.key);
            }
        }
        vec![Outcome::Unrelated; items.len()]
    }
}

impl Specification {
    fn is_within_bucket(&self) -> bool {
        self.objects.bucket() == self.to.bucket
    }

    /// Returns whether the list is searched first. A job without a binding keeps the cursor of earlier releases.
    pub(super) fn searches_list(&self) -> bool {
        self.is_within_bucket() && self.objects.is_list() && !self.to.bucket_id.is_absent()
    }

    /// Does a step of a job that searches its list first.
    pub(super) async fn step_with_search(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        let objects = &self.objects;
        let first = || Stage::Searching {
            at: objects.begin(),
            listed: ListedTargets::default(),
        };
        match work.cursor()?.unwrap_or_else(first) {
            Stage::Searching { at, listed } => {
                let search = Search {
                    prefix: &self.to.prefix,
                    listed: Mutex::new(listed),
                };
                let done = advance(work, objects, &search, at).await?;
                let listed = search.listed.into_inner();
                if done.end == End::OfPass {
                    let at = objects.begin();
                    Step::onward(&Stage::Copying { at, listed }, done.tally)
                } else {
                    done.into_step(|at| Stage::Searching { at, listed })
                }
            }
            Stage::Copying { at, listed } => {
                let copying = Copying {
                    job: self.clone(),
                    listed: listed.clone(),
                };
                let done = advance(work, objects, &copying, at).await?;
                done.into_step(|at| Stage::Copying { at, listed })
            }
        }
    }

    /// Returns whether the job also copies the object with this key of the target.
    pub(super) fn is_source(&self, key: &ObjectKey, listed: &ListedTargets) -> bool {
        if self.objects.is_list() {
            return listed.may_contain(key);
        }
        self.is_within_bucket()
            && key.as_str().starts_with(&self.objects.prefix)
            && !self.is_copy(key)
    }

    /// Returns whether the object `row` of an item was written after the submission, at a key to which the job copies.
    pub(super) async fn is_own_copy(
        &self,
        batch: &Batch<'_>,
        item: &Item,
        row: &wire::Object,
    ) -> Result<bool, S3Error> {
        if !self.is_within_bucket() || row.modified_ms <= batch.work.submitted.millis() {
            return Ok(false);
        }
        let rest = item.key.as_str().strip_prefix(&self.to.prefix);
        let original =
            rest.and_then(|rest| ObjectKey::parse(format!("{}{rest}", self.objects.prefix)).ok());
        let Some(original) = original else {
            return Ok(false);
        };
        let access = batch.access.for_store();
        let found = batch
            .work
            .service
            .version_row(&access, to_bytes(&original), Version::Newest);
        Ok(found
            .await?
            .is_some_and(|original| super::is_equal(&original, row)))
    }
}
