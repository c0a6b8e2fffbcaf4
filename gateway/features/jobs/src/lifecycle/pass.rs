//! A step of a pass: reads pages of due versions, and carries out what the rules decide.

use std::sync::Arc;

use cairn_data::error;
use cairn_data::metadata::CommitError;
use cairn_data::view::View;
use cairn_model::limits;
use cairn_objects::lifecycle::{Action, Day, Deed, Rules, State, Subject, Terms, Version};
use cairn_objects::settings::{Kind, Replication, Tag};
use cairn_objects::{Code, S3Error, Timestamp, VersionId};
use cairn_service::heard_sites::HeardBuckets;
use cairn_service::{Service, attributes, storage_classes};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Refusal, VersionState, Versioning};
use prost::Message as _;

use super::super::{Failure, Tally, Work};
use super::conditions;
use super::cursor::{Cursor, Pass, Place, Row, Stage};

/// Rows that one query reads, in a third of a millisecond. More would delay the requests that wait behind it.
const ROWS: u32 = 512;

/// The part of the time in which a pass searches, in percent. It deletes with the share of the job, because that frees
/// space.
const SEARCH_SHARE: u32 = 5;

/// The maximum length of the items of one entry. The rest of it is reserved for its other fields.
const ENTRY_BYTES: usize = (limits::ENTRY_LEN_MAX - 8 * limits::KIB) as usize;

/// A step of a pass.
pub(super) struct Walk<'w> {
    work: &'w Work<'w>,
    /// The times at the beginning of the step.
    pub(super) heard: HeardBuckets,
    view: Arc<View>,
    /// The buckets that were read with the time.
    buckets: Option<wire::ConfiguredAnswer>,
    pub(super) tally: Tally,
}

/// A bucket with its rules.
struct Ruled<'r> {
    bucket: &'r wire::Bucket,
    rules: &'r Rules,
    replication: Option<&'r Replication>,
    /// The time by which the rules judge.
    now: Timestamp,
}

impl<'w> Walk<'w> {
    /// Begins a step after the last bucket that is complete.
    pub(super) async fn begin(work: &'w Work<'w>, after: u64) -> Result<Self, S3Error> {
        let view = work.service.path.views.get().await;
        let buckets = configured(work.service, after).await?;
        Ok(Self {
            work,
            heard: work.service.heard_buckets(&buckets).await?,
            view: view?,
            buckets: Some(buckets),
            tally: Tally::default(),
        })
    }

    pub(super) fn day(&self) -> Day {
        self.view.day
    }

    fn terms(&self, ruled: &Ruled<'_>) -> Terms<'_> {
        Terms {
            now: ruled.now,
            day: self.view.day,
            own_classes: &self.view.own_classes,
        }
    }

    /// Continues a pass until it is complete or the step is over. Returns whether it is complete.
    pub(super) async fn complete(
        &mut self,
        cursor: &Cursor,
        pass: &mut Pass,
    ) -> Result<bool, S3Error> {
        loop {
            let page = match self.buckets.take() {
                Some(page) => page,
                None => configured(self.work.service, pass.after).await?,
            };
            for bucket in &page.buckets {
                let heard = self.heard.of(bucket);
                if pass.visits(cursor, bucket, heard, self.day())
                    && !self.bucket(bucket, heard.until, &mut pass.place).await?
                {
                    return Ok(false);
                }
                pass.leave(bucket.id);
            }
            if page.next == 0 {
                return Ok(true);
            }
            pass.leave(page.next);
            if !self.work.goes_on().await {
                return Ok(false);
            }
        }
    }

    /// Carries out the rules of a bucket. Returns whether it is complete.
    async fn bucket(
        &mut self,
        bucket: &wire::Bucket,
        now: Timestamp,
        place: &mut Place,
    ) -> Result<bool, S3Error> {
        let settings = match self.work.service.settings(bucket).await {
            Ok(settings) => settings,
            Err(gone) if gone.code() == Code::NoSuchBucket => return Ok(true),
            Err(error) => return Err(error),
        };
        // The import would bring back what the rules delete. Its end changes the settings, so the next pass visits the bucket.
        if self.work.service.unfinished_import(bucket).await?.is_some() {
            return Ok(true);
        }
        let ruled = Ruled {
            bucket,
            rules: &settings.rules,
            replication: settings.replication.as_ref(),
            now,
        };
        if place.stage == Stage::Newest {
            if !self.versions(&ruled, place).await? {
                return Ok(false);
            }
            place.enter_stage(Stage::Older);
        }
        if place.stage == Stage::Older {
            let has_older = bucket.versioning() != Versioning::None;
            if has_older && !self.versions(&ruled, place).await? {
                return Ok(false);
            }
            place.enter_stage(Stage::Uploads);
        }
        self.uploads(&ruled, place).await
    }

    /// Carries out the rules for the newest versions, or for the others. Returns whether they are complete.
    async fn versions(&mut self, ruled: &Ruled<'_>, place: &mut Place) -> Result<bool, S3Error> {
        let older = place.stage == Stage::Older;
        let selected = |action: &Action| match action.on {
            Subject::Current => !older,
            Subject::LoneMarker | Subject::Noncurrent(_) => older,
            Subject::Upload => false,
        };
        let conditions = conditions::of(ruled.rules, &self.terms(ruled), selected);
        if conditions.is_empty() {
            return Ok(true);
        }
        let prefixes = ruled.rules.prefixes(selected);
        while let Some(prefix) = place.enter_prefix(&prefixes) {
            let query = wire::FindDue {
                bucket: ruled.bucket.id,
                prefix: prefix.into_bytes().into(),
                older,
                conditions: conditions.clone(),
                from: place.next.as_ref().map(Row::to_query),
                rows: ROWS,
            };
            let page = self.work.service.path.metadata.due(query).await?;
            let found = u64::try_from(page.versions.len()).unwrap_or(u64::MAX);
            self.tally.skipped += page.rows.saturating_sub(found);
            if !self.carry_out(ruled, &page.versions).await? {
                // The rules may have changed. The next step reads them, and this page, again.
                return Ok(false);
            }
            place.next = page.next.as_ref().map(Row::of);
            let share = if page.versions.is_empty() {
                SEARCH_SHARE
            } else {
                100
            };
            if !self.work.goes_on_within(share).await {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Carries out what the rules decide about these versions. Returns `false` if the rules may have changed.
    async fn carry_out(
        &mut self,
        ruled: &Ruled<'_>,
        versions: &[wire::DueVersion],
    ) -> Result<bool, S3Error> {
        let is_kept = ruled.bucket.versioning() != Versioning::None;
        let decided = versions.iter().map(|version| {
            let item = decide(ruled.rules, &self.terms(ruled), version, is_kept);
            item.map(|item| (version.length, item))
        });
        let items: Vec<_> = decided.flatten().collect();
        let items = self.without_unreplicated(ruled, items).await?;
        let undecided = versions.len() - items.len();
        self.tally.skipped += u64::try_from(undecided).unwrap_or(u64::MAX);
        for batch in batches(items) {
            let session = self.work.service.enter().await?;
            let (lengths, items): (Vec<u64>, Vec<_>) = batch.into_iter().unzip();
            let command = Command::ApplyLifecycle(wire::ApplyLifecycle {
                bucket: ruled.bucket.id,
                settings: ruled.bucket.settings.clone(),
                items: items.clone(),
                origin: None,
            });
            let reply = match session.propose(command).await {
                Ok(reply) => reply,
                Err(CommitError::Refused {
                    refusal: Refusal::RowChanged | Refusal::NoSuchBucket,
                    ..
                }) => return Ok(false),
                Err(CommitError::Refused {
                    refusal: Refusal::ClockSuspended,
                    ..
                }) => {
                    let why =
                        "The clock has jumped. Lifecycle rules wait: see `cairn admin clock show`.";
                    return Err(S3Error::because(Code::ServiceUnavailable, why));
                }
                Err(other) => return Err(other.into()),
            };
            for ((length, item), outcome) in lengths.into_iter().zip(items).zip(&reply.deleted) {
                self.count(ruled.bucket, length, &item, outcome);
            }
        }
        Ok(true)
    }

    /// Leaves out the deletions of versions that still have to be replicated, as AWS does. A later pass finds them again.
    async fn without_unreplicated(
        &self,
        ruled: &Ruled<'_>,
        items: Vec<(u64, wire::LifecycleItem)>,
    ) -> Result<Vec<(u64, wire::LifecycleItem)>, S3Error> {
        let Some(rules) = ruled.replication else {
            return Ok(items);
        };
        let mut kept = Vec::with_capacity(items.len());
        for (length, item) in items {
            // The deletion of a current version only adds a delete marker.
            let is_lost = item.storage_class.is_empty() && item.state() != VersionState::Current;
            let (service, key, version) = (self.work.service, &item.key, &item.version);
            if !is_lost
                || !service
                    .awaits_replication(ruled.bucket, rules, key, version)
                    .await?
            {
                kept.push((length, item));
            }
        }
        Ok(kept)
    }

    fn count(
        &mut self,
        bucket: &wire::Bucket,
        length: u64,
        item: &wire::LifecycleItem,
        outcome: &wire::DeleteOutcome,
    ) {
        match outcome.refusal() {
            Refusal::None if outcome.existed => {
                self.tally.objects += 1;
                self.tally.bytes += length;
            }
            // It has changed since, or a lock protects it.
            Refusal::None | Refusal::ObjectLocked | Refusal::HeldBySnapshot => {
                self.tally.skipped += 1
            }
            refusal => self.tally.failures.push(Failure {
                bucket: bucket.name.clone(),
                key: String::from_utf8_lossy(&item.key).into_owned(),
                version_id: Some(VersionId::of_row(true, &item.version).to_string()),
                error: error::of_refusal(refusal, "a lifecycle rule"),
            }),
        }
    }

    /// Aborts uploads that were not completed in time. Returns whether all were looked at.
    async fn uploads(&mut self, ruled: &Ruled<'_>, place: &mut Place) -> Result<bool, S3Error> {
        let prefixes = ruled.rules.prefixes(|action| action.on == Subject::Upload);
        while let Some(prefix) = place.enter_prefix(&prefixes) {
            let after = place.next.as_ref().map(Row::to_query).unwrap_or_default();
            let query = wire::ListUploads {
                bucket: ruled.bucket.id,
                prefix: prefix.into_bytes().into(),
                after_key: after.key,
                after_upload: after.version,
                limit: limits::LIST_KEYS_MAX,
                ..wire::ListUploads::default()
            };
            let page = self.work.service.path.metadata.uploads(query).await?;
            for upload in &page.uploads {
                self.upload(ruled, upload).await?;
            }
            let last = page.uploads.last().filter(|_| page.truncated);
            place.next = last.map(Row::of_upload);
            if !self.work.goes_on().await {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn upload(&mut self, ruled: &Ruled<'_>, upload: &wire::Upload) -> Result<(), S3Error> {
        let version = Version {
            key: &String::from_utf8_lossy(&upload.key),
            size: 0,
            tags: &[],
            class: "",
            state: State::Upload,
            since: Timestamp::from_millis(upload.initiated_ms),
        };
        if ruled.rules.decide(&version, &self.terms(ruled)).is_none() {
            self.tally.skipped += 1;
            return Ok(());
        }
        let command = Command::AbortUpload(wire::AbortUpload {
            bucket: ruled.bucket.id,
            key: upload.key.clone(),
            upload: upload.upload.clone(),
        });
        match self.work.service.enter().await?.propose(command).await {
            Ok(_) => self.tally.objects += 1,
            Err(CommitError::Refused {
                refusal: Refusal::NoSuchUpload | Refusal::NoSuchBucket,
                ..
            }) => self.tally.skipped += 1,
            Err(other) => return Err(other.into()),
        }
        Ok(())
    }
}

/// Returns the next buckets with lifecycle rules.
pub(super) async fn configured(
    service: &Service,
    after: u64,
) -> Result<wire::ConfiguredAnswer, S3Error> {
    let query = wire::ListConfigured {
        kind: Kind::Lifecycle.number(),
        after,
    };
    Ok(service.path.metadata.configured(query).await?)
}

/// Returns what happens to a version. `is_kept` tells whether the bucket keeps versions that are deleted.
fn decide(
    rules: &Rules,
    terms: &Terms<'_>,
    version: &wire::DueVersion,
    is_kept: bool,
) -> Option<wire::LifecycleItem> {
    let tag = |row: &wire::Tag| Tag {
        key: row.key.clone(),
        value: row.value.clone(),
    };
    let tags: Vec<Tag> = version.tags.iter().map(tag).collect();
    let newer = version.newer;
    let judged = Version {
        key: std::str::from_utf8(&version.key).ok()?,
        size: version.length,
        tags: &tags,
        class: storage_classes::shown(&version.storage_class),
        state: match version.state() {
            VersionState::Current => State::Current { is_kept },
            VersionState::Noncurrent => State::Noncurrent { newer },
            VersionState::LoneMarker => State::LoneMarker,
        },
        since: Timestamp::from_millis(version.since_ms),
    };
    let action = rules.decide(&judged, terms)?;
    Some(wire::LifecycleItem {
        key: version.key.clone(),
        version: version.version.clone(),
        state: version.state,
        tags: attributes::tag_rows(&action.filter.tags),
        storage_class: match &action.deed {
            Deed::Delete => String::new(),
            Deed::Move(class) => class.clone(),
        },
    })
}

type Item = (u64, wire::LifecycleItem);

/// Divides items into batches, each of which fits into an entry.
fn batches(items: Vec<Item>) -> Vec<Vec<Item>> {
    let mut batches: Vec<Vec<Item>> = Vec::new();
    let mut bytes = 0;
    for item in items {
        let length = item.1.encoded_len() + 6;
        bytes += length;
        match batches.last_mut() {
            Some(last) if last.len() < limits::DELETE_KEYS_PER_ENTRY && bytes <= ENTRY_BYTES => {
                last.push(item);
            }
            _ => {
                bytes = length;
                batches.push(vec![item]);
            }
        }
    }
    batches
}
