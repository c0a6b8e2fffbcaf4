//! The options of buckets, and their conflicts: keys that two sites have written without knowing of each other.
//!
//! The newer version is the current one at all sites. Whoever wants the older one copies it on top, which is an ordinary
//! write. A preferred site does that for its own versions.

use std::sync::Arc;

use bytes::Bytes;
use cairn_api::sites::{
    BucketOptions, ConflictPage, ListedConflict, OptionsChange, Policy, SiteVersion,
};
use cairn_boxed::boxed;
use cairn_objects::S3Error;
use cairn_objects::{Timestamp, VersionId};
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    Bucket, Conflict, ConflictPolicy, ListConflicts, ListedVersion, PutSiteOptions, SiteOptions,
    Versioning,
};

use crate::error::ExchangeFault;
use crate::members::{self, SiteMembers};
use crate::{Exchange, SiteError, compare, documents, tuning};

fn described(members: &SiteMembers, version: &ListedVersion) -> SiteVersion {
    let id = VersionId::of_row(version.versioned, &version.version);
    let written = Timestamp::from_millis(version.modified_ms);
    SiteVersion {
        version_id: id.to_string(),
        site: members.writer(&version.version).map(|row| row.name.clone()),
        time: id.commit_time().unwrap_or(written).to_iso8601(),
        size: version.length,
        delete_marker: version.delete_marker,
    }
}

fn shown(members: &SiteMembers, options: &SiteOptions) -> BucketOptions {
    let conflicts = match options.conflicts() {
        ConflictPolicy::LastWriter => Policy::LastWriter,
        ConflictPolicy::PreferredSite => Policy::PreferredSite,
        ConflictPolicy::Manual => Policy::Manual,
    };
    let name = || {
        members
            .numbered(options.preferred)
            .map_or_else(|| members::id(options.preferred), |row| row.name.clone())
    };
    BucketOptions {
        ordered: true,
        conflicts,
        preferred_site: (conflicts == Policy::PreferredSite).then(name),
    }
}

/// Refuses the options that need versioning. Only a shared bucket is sure to keep it.
fn check_versioning(bucket: &Bucket, change: &OptionsChange) -> Result<(), SiteError> {
    let keeps_versions = !bucket.is_local && bucket.versioning() == Versioning::Enabled;
    if change.preferred_site.is_some() && !keeps_versions {
        let why = "only a shared bucket with versioning can prefer a site, which would otherwise destroy what the other one has written";
        return Err(SiteError::Conflict(why.to_owned()));
    }
    Ok(())
}

impl Exchange {
    /// Returns the options of a bucket, after a change if there is one.
    ///
    /// # Errors
    /// See [`SiteError`].
    #[boxed]
    pub async fn options(
        &self,
        bucket: &Bucket,
        change: Option<OptionsChange>,
    ) -> Result<BucketOptions, SiteError> {
        let members = self.require_members().await?;
        let mut options = bucket.site_options.clone().unwrap_or_default();
        let Some(change) = change else {
            return Ok(shown(&members, &options));
        };
        let (policy, preferred) =
            match (change.conflicts, &change.preferred_site) {
                (None, None) => (options.conflicts(), options.preferred),
                (None | Some(Policy::PreferredSite), Some(site)) => {
                    (ConflictPolicy::PreferredSite, members.named(site)?.member)
                }
                (Some(Policy::LastWriter), None) => (ConflictPolicy::LastWriter, 0),
                (Some(Policy::Manual), None) => (ConflictPolicy::Manual, 0),
                (Some(_), _) => return Err(SiteError::Invalid(
                    "the policy preferred-site needs the name of a site, and the others have none"
                        .to_owned(),
                )),
            };
        check_versioning(bucket, &change)?;
        options.conflicts = policy.into();
        options.preferred = preferred;
        let command = Command::PutSiteOptions(PutSiteOptions {
            bucket: bucket.id,
            options: Some(options.clone()),
            origin: None,
        });
        let session = self.service.enter().await?;
        session.propose(command).await.map_err(S3Error::from)?;
        Ok(shown(&members, &options))
    }

    /// Returns a page of the conflicts of a bucket.
    ///
    /// # Errors
    /// See [`SiteError`].
    #[boxed]
    pub async fn conflicts(
        &self,
        bucket: &Bucket,
        after: Option<&str>,
    ) -> Result<ConflictPage, SiteError> {
        let members = self.require_members().await?;
        let after = compare::cursor(after)?;
        let page = self
            .service
            .path
            .metadata
            .conflicts(ListConflicts {
                bucket: bucket.id,
                after,
            })
            .await?;
        let listed = |conflict: Conflict| ListedConflict {
            same_content: conflict
                .older
                .as_ref()
                .zip(conflict.current.as_ref())
                .is_some_and(|(older, current)| !current.versioned && older.etag == current.etag),
            key: String::from_utf8_lossy(&conflict.key).into_owned(),
            older: described(&members, &conflict.older.unwrap_or_default()),
            newer_version_id: VersionId::of_row(true, &conflict.newer).to_string(),
            current: described(&members, &conflict.current.unwrap_or_default()),
            open: conflict.is_open,
        };
        let next = (!page.next.is_empty()).then(|| hex::encode(&page.next));
        Ok(ConflictPage {
            conflicts: page.conflicts.into_iter().map(listed).collect(),
            next,
        })
    }
}

/// Decides the conflicts in which this site is preferred, and counts those that wait for an owner. It looks whenever there are
/// new ones, and now and then, because clients end conflicts and change policies.
pub(crate) async fn run(exchange: Arc<Exchange>) {
    let clock = &exchange.service.clock;
    let status = exchange.service.tasks.task("site-conflicts");
    let mut seen = 0;
    let mut next_look = clock.monotonic();
    loop {
        clock.sleep(tuning::MEMBERS_VALID).await;
        let Ok(Some(members)) = exchange.members().await else {
            continue;
        };
        let found = members.answer.conflicts;
        let now = clock.monotonic();
        if found != seen || now >= next_look {
            let decided = decide(&exchange, &members).await;
            status.end_with(&decided);
            match decided {
                Ok(()) => {
                    seen = found;
                    next_look = now + tuning::CONFLICTS_EVERY;
                }
                Err(error) => tracing::debug!(%error, "conflicts cannot be decided now"),
            }
        }
    }
}

async fn decide(exchange: &Exchange, members: &SiteMembers) -> Result<(), ExchangeFault> {
    let service = &exchange.service;
    let own = members.own.member;
    let is_own = |version: &Bytes| members.writer(version).is_some_and(|row| row.member == own);
    let mut undecided = 0_u64;
    let mut next = Some(Bytes::new());
    while let Some(after) = next {
        let page = service
            .path
            .metadata
            .conflicts(ListConflicts { bucket: 0, after })
            .await?;
        for conflict in page.conflicts {
            let older = conflict.older.unwrap_or_default().version;
            let current = conflict.current.unwrap_or_default().version;
            let options = conflict.options.unwrap_or_default();
            undecided += u64::from(options.conflicts() == ConflictPolicy::Manual);
            if options.conflicts() == ConflictPolicy::PreferredSite
                && options.preferred == own
                && is_own(&older)
                && !is_own(&current)
            {
                service
                    .bring_back(&conflict.bucket, &conflict.key, &older, &current)
                    .await?;
            }
        }
        next = (!page.next.is_empty()).then_some(page.next);
    }
    if documents::read::<u64>(service, documents::UNDECIDED).await? != undecided {
        documents::write(service, documents::UNDECIDED, &undecided).await?;
    }
    Ok(())
}
