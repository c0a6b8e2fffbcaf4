//! Brings one key of a destination up to date. The change log, a pass and the list of failures all lead here.
//!
//! ```text
//!   look at each version   deleted ──> drop its row;   copied ──> send changed details;   else it is missing
//!   adopt                  missing versions that the destination may have already
//!   send                   the others, from the oldest to the newest
//!   restore                the current version, if an older one was sent after it
//! ```
//!
//! Doing this twice has the same result as doing it once.

mod adopt;
mod details;
mod history;
mod late;
mod markers;
mod matching;
mod repair;
mod shared;
mod source;
mod upload;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_objects::ObjectKey;
use cairn_objects::settings::{Replication, ReplicationRule};
use cairn_service::replication::route::RouteToken;
use cairn_service::replication::{self, origin_of};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::{ChangeEvent, EncryptionMode};

use self::history::KeyHistory;
use self::repair::KeyRepair;
use self::shared::ExpectedTop;
use self::source::SourceVersion;
use crate::fault::{CUSTOMER_KEY, CopyFault, FaultKind};
use crate::link::{DestinationLink, TaskReport};
use crate::progress::ExistingVersions;
use crate::remote::RemoteBucket;
use crate::{rows, tuning};

pub(crate) use self::adopt::{is_copy, shows_all, user_metadata};
pub(crate) use self::upload::rule_headers;

/// What is to be done for a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyOrder {
    pub(crate) key: Bytes,
    /// The versions that changes or failures name. If another store has made all of these changes, it is named too.
    pub(crate) named: BTreeMap<Bytes, Option<String>>,
    /// Those of them that these changes have created.
    pub(crate) created: BTreeSet<Bytes>,
    /// Those of them that another site has brought. They can be older than their changes.
    pub(crate) received: BTreeSet<Bytes>,
    /// The delete markers whose earlier writes have all arrived.
    pub(crate) cleared: BTreeSet<Bytes>,
    /// The versions that a later task gets, because they follow a delete marker that waits.
    pub(crate) withheld: BTreeSet<Bytes>,
    /// The position up to which the log was read. Newer versions are left to later tasks too.
    pub(crate) read: Bytes,
    /// Whether a pass or a failure asks for versions that no change names. Otherwise these are only adopted.
    pub(crate) is_catching_up: bool,
    /// Whether the changes that have brought versions of other sites may be missing in the log.
    pub(crate) is_comparison: bool,
    /// All versions after this position are copied too.
    pub(crate) after: Option<Bytes>,
    /// Which older ones are.
    pub(crate) existing: ExistingVersions,
    /// Whether versions that have a replica are compared with it even if nothing names them.
    pub(crate) is_thorough: bool,
    /// If the key is repaired first: the position at which the repair has begun.
    pub(crate) repair_until: Option<Bytes>,
    /// No newer version may be sent.
    pub(crate) limit: Bytes,
    /// When the order was given, by the monotonic clock.
    pub(crate) given_at: Duration,
}

/// The work on a key.
struct KeyTask<'a> {
    link: &'a DestinationLink,
    key: ObjectKey,
    order: KeyOrder,
    history: KeyHistory,
    /// The token of the source bucket, once a version was looked at.
    token: RouteToken,
    /// Is set while the key is repaired.
    repair: Option<KeyRepair>,
    /// What this attempt knows about the newest version in a shared destination.
    top: ExpectedTop,
    /// Whether the destination showed an object before this task sent one, if it was asked.
    showed_object: Option<bool>,
    /// The versions that are not dealt with yet, once they are known.
    open: Option<BTreeSet<Bytes>>,
    /// The number of attempts that have failed.
    interruptions: u32,
    /// How often the current version has failed while the destination worked.
    strikes: u32,
    /// The parts that the upload of the current version had when it was last continued.
    parts: usize,
}

/// Works on a key until each version has arrived or is listed as failed.
pub(crate) async fn update(link: Arc<DestinationLink>, order: KeyOrder) {
    let name = order.key.clone();
    let key = String::from_utf8(name.to_vec()).ok();
    if let Some(key) = key.and_then(|key| ObjectKey::parse(key).ok()) {
        let mut task = KeyTask {
            link: &link,
            key,
            history: KeyHistory::new(name.clone()),
            token: RouteToken::default(),
            repair: order.repair_until.clone().map(KeyRepair::new),
            order,
            top: ExpectedTop::Unknown,
            showed_object: None,
            open: None,
            interruptions: 0,
            strikes: 0,
            parts: 0,
        };
        task.run().await;
        let has_other_work = task.order.is_thorough || !task.order.named.is_empty();
        if task.repair.take().is_some() && has_other_work {
            task.open = None;
            task.run().await;
        }
    }
    link.report(TaskReport::Done(name));
}

/// Returns the rule that leaves out a version only because it names no KMS key for the replica.
pub(crate) fn rule_without_kms_key<'r>(
    rules: &'r Replication,
    arn: &str,
    version: &wire::Object,
) -> Option<&'r ReplicationRule> {
    if replication::rule_for(rules, arn, version).is_some() {
        return None;
    }
    let mut unencrypted = version.clone();
    unencrypted.attributes.as_mut()?.encryption = None;
    replication::rule_for(rules, arn, &unencrypted)
}

impl KeyTask<'_> {
    /// Makes attempts until one succeeds.
    async fn run(&mut self) {
        let mut pause = tuning::PAUSE;
        while let Err(fault) = self.attempt().await {
            self.link.report(TaskReport::Trouble {
                key: self.order.key.clone(),
                fault,
            });
            self.interruptions += 1;
            let wait = pause.max(self.link.permit.remaining_pause());
            self.link.service.clock.sleep(wait).await;
            pause = (2 * pause).min(tuning::PAUSE_MAX);
        }
    }

    async fn attempt(&mut self) -> Result<(), CopyFault> {
        let line = self.link.line();
        let _lane = line.lane().await;
        let rules = self.link.rules();
        if self.open.is_none() {
            let open = if self.repair.is_some() {
                self.load_for_repair(&rules).await?
            } else {
                self.load().await?
            };
            self.open = Some(open);
        }
        let mut missing = Vec::new();
        for version in self.open.clone().unwrap_or_default() {
            // One version keeps what is needed to read it. Most keys have no more.
            match self.look_at(&rules, &version, missing.is_empty()).await? {
                Some(source) => {
                    self.note_missing(&source);
                    missing.push(source);
                }
                None => self.close(&version),
            }
        }
        if let Some(current) = self.current_above_late(&missing).await? {
            match self.look_at(&rules, &current, false).await? {
                Some(source) => missing.push(source),
                None => self.close(&current),
            }
        }
        self.look_before_markers(&missing).await;
        self.top = ExpectedTop::Unknown;
        if rows::is_shared(&self.link.row) {
            self.adopt_from_sites(&rules, &missing).await?;
        } else {
            self.adopt(&rules, &missing).await?;
        }
        for mut source in missing {
            let sent = match self.history.replica(source.version()) {
                Some(_) => self.follow(&source).await,
                None if self.repair.is_some() => self.send_if_harmless(&mut source).await,
                None if self.is_left_to_log(source.version()) => Ok(()),
                None => self.send_once(&mut source).await,
            };
            self.settle(&source, sent).await?;
        }
        if self.repair.is_some() {
            self.history.accept_order();
        }
        self.restore_current(&rules).await?;
        self.publish();
        Ok(())
    }

    /// Returns whether a later task sends a version, when its change is due.
    fn is_left_to_log(&self, version: &Bytes) -> bool {
        let order = &self.order;
        !order.named.contains_key(version)
            && (!order.is_catching_up || *version > order.read || order.withheld.contains(version))
    }

    /// Notes that a version is dealt with.
    fn close(&mut self, version: &Bytes) {
        self.open.get_or_insert_default().remove(version);
        if !self.history.is_out_of_order() {
            self.publish();
        }
    }

    /// Hands the changed rows to the turn. While an older version hides the current one, they are held back, so that a
    /// successor would finish the work.
    fn publish(&mut self) {
        for change in self.history.take_changes() {
            self.link.report(TaskReport::Replica(Box::new(change)));
        }
    }

    /// Deals with a version unless it has to be sent. Then it is returned.
    async fn look_at<'r>(
        &mut self,
        rules: &'r Replication,
        version: &Bytes,
        keeps: bool,
    ) -> Result<Option<SourceVersion<'r>>, CopyFault> {
        let (access, found) = self.link.find(&self.key, version).await?;
        let Some(row) = found.row() else {
            self.forget(version).await?;
            return Ok(None);
        };
        let rule = replication::rule_for(rules, &self.link.row.arn, row);
        // The merge that has brought the version can have disabled the rule since the turn has read it.
        let present = access.settings().replication.as_ref();
        let is_withdrawn = rows::is_shared(&self.link.row)
            && present
                .and_then(|rules| replication::rule_for(rules, &self.link.row.arn, row))
                .is_none();
        let Some(rule) = rule.filter(|rule| !is_withdrawn && self.is_wanted(version, rule)) else {
            if let Some(rule) = rule_without_kms_key(rules, &self.link.row.arn, row) {
                self.note_skipped(version, rule);
            }
            self.give_up(version).await;
            return Ok(None);
        };
        // Only an operator decides that a lost replica is sent again.
        let sends_lost = self.repair.is_some() || self.order.existing == ExistingVersions::All;
        if self.history.is_lost(version) && !sends_lost {
            return Ok(None);
        }
        self.token = self.link.service.route_token(access.bucket()).await?;
        let mut source = SourceVersion::new(row, rule);
        if self.history.replica(version).is_some() {
            let followed = self.follow(&source).await;
            self.settle(&source, followed).await?;
            return Ok(None);
        }
        if source
            .encryption()
            .is_some_and(|one| one.mode() == EncryptionMode::Customer)
        {
            let message = "The version is encrypted with a key of the client (SSE-C), which Cairn does not have.";
            self.fail(
                &source,
                &CopyFault::new(FaultKind::Permanent, CUSTOMER_KEY, message),
            );
            return Ok(None);
        }
        source.is_from_destination = self.is_from_destination(origin_of(row)).await?;
        source.found = keeps.then_some((access, found));
        Ok(Some(source))
    }

    async fn is_from_destination(&self, origin: Option<&str>) -> Result<bool, CopyFault> {
        let origin = origin.unwrap_or_default();
        self.link.is_origin(origin, self.order.given_at).await
    }

    /// Returns the destination for the requests that create the replica of a version.
    fn remote_for<'s>(&'s self, source: &'s SourceVersion<'_>) -> RemoteBucket<'s> {
        RemoteBucket {
            route: Some(self.token.extend(origin_of(&source.row))),
            ..self.link.remote(Some(source.rule))
        }
    }

    /// Returns whether a version that a rule selects is new enough for it.
    fn is_wanted(&self, version: &Bytes, rule: &ReplicationRule) -> bool {
        let order = &self.order;
        self.history.row(version).is_some()
            || order.named.contains_key(version) && version > rows::beginning(&self.link.row)
            || order.after.as_ref().is_some_and(|after| version > after)
            || self.is_wanted_late(version, rule)
            || self.repair.is_some()
                && (version > rows::beginning(&self.link.row) || rule.copies_existing())
            || order.existing == ExistingVersions::All
            || order.existing == ExistingVersions::ByRule && rule.copies_existing()
    }

    /// Counts a version that is left out, when it is new or a pass reaches it. Its later changes do not count.
    fn note_skipped(&self, version: &Bytes, rule: &ReplicationRule) {
        let is_due = self.order.created.contains(version) || self.order.is_thorough;
        if is_due && self.is_wanted(version, rule) && self.history.replica(version).is_none() {
            self.link.report(TaskReport::Skipped(rule.id().to_owned()));
        }
    }

    /// Drops the failure and the upload of a version that no rule selects any more, or that was deleted.
    async fn give_up(&mut self, version: &Bytes) {
        let upload = self.history.row(version).map(|row| row.upload.clone());
        if let Some(upload) = upload.filter(|upload| !upload.is_empty()) {
            self.link
                .remote(None)
                .abort(self.key.as_str(), &upload)
                .await;
        }
        self.history.give_up(version);
    }

    async fn send(&mut self, source: &mut SourceVersion<'_>) -> Result<(), CopyFault> {
        if source.may_be_replica() {
            if self.adopt_original(source).await? {
                return self.follow(source).await;
            }
            if source.is_from_destination {
                self.give_up(source.version()).await;
                return Ok(());
            }
        }
        if source.row.delete_marker {
            return self.send_marker(source).await;
        }
        let Some(id) = self.upload(source).await? else {
            return self.forget(source.version()).await;
        };
        self.note_arrival(source, id, details::of_upload(source));
        self.follow(source).await
    }

    /// Notes that a replica is the current version in the destination now.
    fn note_arrival(
        &mut self,
        source: &SourceVersion<'_>,
        id: String,
        details: wire::ReplicaDetails,
    ) {
        let is_first = self.history.arrived(
            source.version(),
            id,
            details,
            source.rule.id(),
            source.row.length,
        );
        let waited = self
            .link
            .service
            .clock
            .wall()
            .saturating_sub(source.row.modified_ms);
        let is_late = waited > tuning::THRESHOLD_MS && *source.version() > self.link.row.id;
        if is_first && is_late && source.rule.reports_delays() && !source.row.delete_marker {
            self.link
                .report(source.event(ChangeEvent::ReplicatedAfterThreshold));
        }
    }

    /// Closes a version, after listing it if it has failed. Returns the fault if the version has to be tried again.
    async fn settle(
        &mut self,
        source: &SourceVersion<'_>,
        outcome: Result<(), CopyFault>,
    ) -> Result<(), CopyFault> {
        if let Err(fault) = outcome {
            if !self.is_final(source.rule, &fault).await {
                return Err(fault);
            }
            self.fail(source, &fault);
        }
        self.strikes = 0;
        self.close(source.version());
        Ok(())
    }

    /// Counts a fault, and returns whether further attempts are pointless.
    async fn is_final(&mut self, rule: &ReplicationRule, fault: &CopyFault) -> bool {
        match fault.kind {
            FaultKind::Busy => false,
            FaultKind::Permanent => true,
            FaultKind::Refused => self.link.works(rule).await,
            FaultKind::Passing => {
                self.strikes += u32::from(self.link.works(rule).await);
                self.strikes >= tuning::STRIKES
            }
        }
    }

    fn fail(&mut self, source: &SourceVersion<'_>, fault: &CopyFault) {
        let version = source.version();
        let row = self.history.row(version);
        let is_untried =
            row.is_none_or(|row| row.failure.is_none() && row.target_version.is_empty());
        if self.repair.is_some() && (is_untried || self.history.is_lost(version)) {
            self.note_loss(
                version,
                source.rule,
                &format!("The repair has failed with {fault}"),
            );
            return;
        }
        let failure = wire::ReplicaFailure {
            rule: source.rule.id().to_owned(),
            code: fault.code.clone(),
            message: fault.message.clone(),
            time_ms: self.link.service.clock.wall(),
            is_permanent: fault.kind == FaultKind::Permanent,
        };
        if self.history.fail(source.version(), failure) && source.rule.reports_failures() {
            self.link
                .report(source.event(ChangeEvent::ReplicationFailed));
        }
    }

    /// Sends the newest version once more if an older one was sent after it. S3 cannot put a version below another one.
    async fn restore_current(&mut self, rules: &Replication) -> Result<(), CopyFault> {
        while let Some(version) = self.history.take_hidden() {
            self.open.get_or_insert_default().insert(version.clone());
            match self.look_at(rules, &version, true).await? {
                Some(mut source) => {
                    let sent = self.send_once(&mut source).await;
                    self.settle(&source, sent).await?;
                }
                None => self.close(&version),
            }
        }
        Ok(())
    }
}
