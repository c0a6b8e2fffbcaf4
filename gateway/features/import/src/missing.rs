//! Finds the versions of a key that are missing here, and keeps the delete markers that stand for those that cannot be
//! copied.

use cairn_job_runner::Effect;
use cairn_model::limits::LIST_KEYS_MAX;
use cairn_remote::s3::Piece;
use cairn_s3::client::StoredVersion;
use cairn_s3::conditions::DeleteConditions;
use cairn_s3::{Code, ObjectKey, S3Error, VersionId};
use cairn_service::BucketAccess;
use cairn_service::access::{BucketRequest, ListParameters};
use cairn_service::listings::ListObjects;
use cairn_service::objects::DeleteObject;
use cairn_wire::metadata::Versioning;

use super::conditions::{Newest, unchanged};
use super::deletions;
use super::history::{self, Held, History, StandIn};
use super::object::Transfer;
use super::record::ImportRecord;
use super::{may_pass, plan};

/// How often a delete marker is removed that the other store does not have any more.
const UNDONE_MAX: usize = 100;

/// The versions of a key that have to be transferred, from the oldest to the newest.
pub(super) struct Missing<'a> {
    pub(super) access: BucketAccess,
    pub(super) key: ObjectKey,
    pub(super) versions: &'a [StoredVersion],
    /// The newest version that is here.
    pub(super) newest: Newest,
    /// The versions here that were imported before.
    pub(super) imported: Vec<Held>,
    /// The versions that both stores have, as each describes them.
    pub(super) common: Vec<(&'a StoredVersion, Held)>,
    /// The versions that could not be copied, although newer ones are here now.
    pub(super) lost: Vec<&'a StoredVersion>,
    /// Why versions that a client's write hides, or that a client has deleted, are reported to the operator.
    pub(super) conflict: Option<S3Error>,
    /// The delete markers for some of `versions`, with their positions in it.
    pub(super) waiting: Vec<StandIn>,
    /// The delete markers for versions that have arrived since.
    outdated: Vec<StandIn>,
    /// The newest version here, if it is an object.
    pub(super) last: Option<Held>,
    /// Whether the key showed an object here before the comparison, and before the job wrote to the key.
    pub(super) had_object: bool,
}

/// What is written in the place of the missing versions.
pub(super) struct Writing {
    /// The newest version that is here.
    pub(super) newest: Newest,
    /// Whether something was written since the comparison.
    pub(super) has_written: bool,
    /// The delete markers that are not needed any more.
    outdated: Vec<StandIn>,
}

impl Missing<'_> {
    /// Begins to write the missing versions.
    pub(super) fn begin(&self) -> Writing {
        Writing {
            newest: self.newest.clone(),
            has_written: false,
            outdated: self.outdated.clone(),
        }
    }

    fn waiting(&self, at: usize) -> Option<StandIn> {
        self.waiting.iter().copied().find(|one| one.at == at)
    }
}

impl Writing {
    /// Returns what has become of the object that was here, if it is no longer the current one.
    pub(super) fn displaced(&self, missing: &Missing<'_>) -> Option<Effect> {
        (missing.had_object && self.has_written).then_some(match self.newest {
            Newest::Nothing => Effect::Deleted,
            Newest::Object(_) => Effect::Replaced,
        })
    }

    /// Notes that a version or a newer delete marker has taken the place of a waiting marker.
    pub(super) fn settle(&mut self, missing: &Missing<'_>, at: usize) {
        self.outdated
            .extend(missing.waiting(at).filter(|marker| !marker.hides_object));
    }

    /// Notes that the other store has permanently deleted a version, so that its delete marker goes too.
    pub(super) fn withdraw(&mut self, missing: &Missing<'_>, at: usize) {
        self.outdated.extend(missing.waiting(at));
    }
}

impl Transfer<'_> {
    /// Finds the versions that are missing here. Returns `None` for an empty list.
    pub(super) async fn missing<'v>(
        &self,
        versions: &'v [StoredVersion],
    ) -> Result<Option<Missing<'v>>, S3Error> {
        let Some(first) = versions.first() else {
            return Ok(None);
        };
        let key = ObjectKey::parse(first.key.clone())?;
        let access = self.access(&key).await?;
        let (held, history) = self.compare(&access, &key, versions).await?;
        let mut had_object = held.last().is_some_and(|newest| !newest.is_delete_marker);
        let (held, history) = self
            .remove_undone_markers(&access, &key, versions, (held, history))
            .await?;
        let mut done = history.done;
        if let ([listed], Some(newest)) = (versions, held.last())
            && history::differs_in_etag(listed, newest)
            && self.hides_md5(listed).await?
        {
            done = 1;
        }
        let hidden = history.hidden.iter().filter_map(|at| versions.get(*at));
        let hidden: Vec<&StoredVersion> = hidden.collect();
        let mut conflict = self.conflict(&access, &hidden, &held).await?;
        let absent = history.absent(done).filter_map(|at| versions.get(at));
        if self.is_deleted_here(&access, &key, absent).await? {
            // Two deletions agree.
            let has_only_markers = versions.iter().skip(done).all(|one| one.is_delete_marker);
            let newest = versions.last().filter(|_| had_object || !has_only_markers);
            conflict = newest.map(deletions::conflict);
            done = versions.len();
        }
        let (here, missing) = versions.split_at_checked(done).unwrap_or((versions, &[]));
        if !missing.is_empty() {
            let earlier = self.had_object_before_job(&access, &key, &held).await?;
            had_object = earlier.unwrap_or(had_object);
        }
        let lost = history.lost().into_iter();
        let waiting = history.waiting().into_iter().filter_map(|stand_in| {
            let at = stand_in.at.checked_sub(done)?;
            Some(StandIn { at, ..stand_in })
        });
        let last = held.last().filter(|newest| !newest.is_delete_marker);
        let common = history.common().filter_map(|(at, place)| {
            let held = held.get(place).filter(|held| !held.is_delete_marker)?;
            Some((versions.get(at)?, held.clone()))
        });
        Ok(Some(Missing {
            versions: missing,
            newest: Newest::of(held.last()),
            common: common.collect(),
            lost: lost.filter_map(|at| versions.get(at)).collect(),
            conflict,
            waiting: waiting.collect(),
            outdated: history.outdated(),
            last: last.cloned(),
            had_object,
            imported: (held.into_iter())
                .filter(|held| here.iter().any(|version| history::is_alike(version, held)))
                .collect(),
            access,
            key,
        }))
    }

    /// Removes the newest delete markers if the source has removed them, so that the object is visible again.
    async fn remove_undone_markers(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        versions: &[StoredVersion],
        (mut held, mut history): (Vec<Held>, History),
    ) -> Result<(Vec<Held>, History), S3Error> {
        for _ in 0..UNDONE_MAX {
            let is_undone = history.is_newest_withdrawn
                && versions.last().is_some_and(|last| !last.is_delete_marker)
                && history.is_present(versions.len() - 1);
            match held.last() {
                Some(marker)
                    if is_undone
                        && marker.is_delete_marker
                        && self.remove(key, marker.id).await? => {}
                _ => break,
            }
            if self.is_dry_run {
                held.pop();
                history = History::new(versions, &held);
            } else {
                (held, history) = self.compare(access, key, versions).await?;
            }
        }
        Ok((held, history))
    }

    /// See [`Handovers::conflict`](super::handover::Handovers::conflict). Only jobs report conflicts.
    async fn conflict(
        &self,
        access: &BucketAccess,
        hidden: &[&StoredVersion],
        held: &[Held],
    ) -> Result<Option<S3Error>, S3Error> {
        let Some(job) = self.job.filter(|_| !hidden.is_empty()) else {
            return Ok(None);
        };
        let record = ImportRecord::read(self.service, access.bucket()).await?;
        let source = job.step.specification.source_id();
        Ok(record.handovers.conflict(&source, hidden, held))
    }

    /// Returns whether the key showed an object before an earlier try of the job wrote its newest versions. Returns `None`
    /// if the job has not written the newest version.
    async fn had_object_before_job(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        held: &[Held],
    ) -> Result<Option<bool>, S3Error> {
        let Some(job) = self.job else {
            return Ok(None);
        };
        let access = access.for_store();
        let mut had_object = None;
        for version in held.iter().rev() {
            let committed = self.service.committed(&access, key, version.id).await?;
            if !version.is_imported() || committed.is_none_or(|time| time <= job.submitted) {
                return Ok(had_object.and(Some(!version.is_delete_marker)));
            }
            had_object = Some(false);
        }
        Ok(had_object)
    }

    async fn compare(
        &self,
        access: &BucketAccess,
        key: &ObjectKey,
        versions: &[StoredVersion],
    ) -> Result<(Vec<Held>, History), S3Error> {
        let held = self.held(access, key).await?;
        let history = History::new(versions, &held);
        Ok((held, history))
    }

    /// Removes a delete marker. Returns whether it is gone. A null version is left alone, because an object can have
    /// taken its place.
    async fn remove(&self, key: &ObjectKey, id: VersionId) -> Result<bool, S3Error> {
        if id == VersionId::Null {
            return Ok(false);
        }
        if self.is_dry_run {
            return Ok(true);
        }
        // A policy can forbid this without forbidding the import.
        let request = BucketRequest {
            entry: self.entry,
            ..BucketRequest::new(self.origin, self.to)
        };
        let removed = async {
            let access = self.service.open_for_write(&request).await?;
            let id = id.to_string();
            let delete = DeleteObject {
                key,
                version_id: Some(&id),
                conditions: &DeleteConditions::default(),
                bypass_governance: false,
            };
            self.service.delete_object(&access, delete).await
        };
        match removed.await {
            Ok(_) => Ok(true),
            Err(error) if matches!(error.code(), Code::AccessDenied | Code::OperationAborted) => {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Puts a delete marker in the place of a version that cannot be copied, so that the one before it does not pass for
    /// the object. A bucket without versions has no place for it: the replaced object is deleted there.
    pub(super) async fn leave_out(
        &self,
        missing: &Missing<'_>,
        writing: &mut Writing,
        at: usize,
    ) -> Result<(), S3Error> {
        // An interrupted try can have put an older version on top of the waiting marker.
        if missing.waiting(at).is_some()
            && !writing.has_written
            && writing.newest == Newest::Nothing
        {
            return Ok(());
        }
        let Missing { access, key, .. } = missing;
        let conditions = unchanged(&writing.newest);
        if access.bucket().versioning() == Versioning::None {
            if let Some(replaced) = &missing.last {
                let conditions = DeleteConditions {
                    etags: conditions,
                    modified: Some(replaced.modified),
                    size: None,
                };
                let delete = DeleteObject {
                    key,
                    version_id: None,
                    conditions: &conditions,
                    bypass_governance: false,
                };
                self.service.delete_object(access, delete).await?;
                writing.newest = Newest::Nothing;
                writing.has_written = true;
            }
            return Ok(());
        }
        if let Some(version) = missing.versions.get(at) {
            let marked =
                self.service
                    .import_delete_marker(access, key, &conditions, version.modified);
            marked.await?;
            writing.newest = Newest::Nothing;
            writing.has_written = true;
            writing.settle(missing, at);
        }
        Ok(())
    }

    /// Removes the delete markers that are not needed any more.
    pub(super) async fn tidy(
        &self,
        missing: &Missing<'_>,
        writing: Writing,
    ) -> Result<(), S3Error> {
        for stand_in in writing.outdated {
            self.remove(&missing.key, stand_in.id).await?;
        }
        Ok(())
    }

    /// Returns whether the other store has encrypted an object so that its ETag tells nothing about its bytes.
    async fn hides_md5(&self, version: &StoredVersion) -> Result<bool, S3Error> {
        let described = self.store.object(self.from, version, &Piece::Whole, true);
        match described.await {
            Err(error) if may_pass(&error) => Err(error),
            described => Ok(described.is_ok_and(|answer| !plan::has_md5(answer.headers()))),
        }
    }

    /// Returns the versions that the key has here, from the oldest to the newest.
    async fn held(&self, access: &BucketAccess, key: &ObjectKey) -> Result<Vec<Held>, S3Error> {
        let access = &access.for_store();
        let mut held = Vec::new();
        let mut after: Option<String> = None;
        loop {
            let list = ListObjects {
                prefix: key.as_str(),
                delimiter: None,
                after: if after.is_some() { key.as_str() } else { "" },
                limit: LIST_KEYS_MAX,
                as_of: None,
                sent: ListParameters::All,
            };
            let service = self.service;
            let page = service.list_object_versions(access, list, after.as_deref());
            let page = page.await?;
            for version in page.versions.decode()? {
                if version.object.key == key.as_str() {
                    held.push(Held::of(&version));
                }
            }
            // Longer keys with the same beginning follow.
            let next = page.next.filter(|next| next.key == key.as_str());
            after = next
                .and_then(|next| next.version_id)
                .map(|id| id.to_string());
            if after.is_none() {
                break;
            }
        }
        held.reverse();
        Ok(held)
    }
}
