//! Which buckets a site shares, and what its new buckets are like.

use cairn_api::sites::{DefaultsChange, LocalBucket, NewBuckets, NewSite, ShareRequest};
use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_model::{limits, typed};
use cairn_objects::S3Error;
use cairn_wire::metadata::change_sites::Change;
use cairn_wire::metadata::{Bucket, BucketDefaults, GetBucket, Refusal};

use crate::members::SiteMembers;
use crate::{Exchange, SiteError, entries};

impl SiteMembers {
    pub(crate) fn defaults(&self) -> BucketDefaults {
        self.progress.defaults.unwrap_or_default()
    }

    pub(crate) fn new_buckets(&self) -> NewBuckets {
        NewBuckets {
            versioning: !self.defaults().without_versioning,
            local: self.defaults().local,
        }
    }

    pub(crate) fn local_buckets(&self) -> Vec<LocalBucket> {
        let all = self.answer.local_buckets.iter().filter_map(|row| {
            let site = self.numbered(row.member).filter(|site| !site.removed)?;
            Some(LocalBucket {
                name: row.name.clone(),
                site: site.name.clone(),
            })
        });
        all.collect()
    }
}

impl Exchange {
    async fn named_bucket(&self, name: &str) -> Result<Bucket, SiteError> {
        let name = format!("{:.80}", typed::unquoted(name));
        let missing = SiteError::Invalid(format!("this cluster has no bucket {name:?}"));
        let query = GetBucket {
            name,
            known_settings: None,
        };
        self.service
            .path
            .metadata
            .bucket(query)
            .await?
            .buckets
            .pop()
            .ok_or(missing)
    }

    /// Returns the buckets that a first token or a join keeps local. A site can only repeat what holds already.
    pub(crate) async fn local_buckets_of(&self, site: &NewSite) -> Result<Vec<String>, SiteError> {
        if site.local.len() > limits::SITE_LOCAL_BUCKETS_NAMED {
            return Err(SiteError::Invalid(format!(
                "a request can name {} local buckets",
                limits::SITE_LOCAL_BUCKETS_NAMED
            )));
        }
        let members = self.read_members().await?;
        if let Some(members) = &members
            && site
                .versioning
                .is_some_and(|asked| asked != members.new_buckets().versioning)
        {
            let why = "this cluster is a site already; `cairn site defaults` changes the versioning of its new buckets";
            return Err(SiteError::Conflict(why.to_owned()));
        }
        let mut names = Vec::new();
        for name in &site.local {
            let bucket = self.named_bucket(name).await?;
            if members.is_some() && !bucket.is_local {
                let why = format!(
                    "this cluster is a site already, and has shared the bucket {} permanently",
                    bucket.name
                );
                return Err(SiteError::Conflict(why));
            }
            names.push(bucket.name);
        }
        Ok(names)
    }

    /// Changes what the new buckets of this site are like.
    ///
    /// # Errors
    /// See [`SiteError`].
    #[boxed]
    pub async fn change_defaults(&self, change: DefaultsChange) -> Result<(), SiteError> {
        let before = self.require_members().await?.new_buckets();
        self.change_sharing(Change::Defaults(BucketDefaults {
            without_versioning: !change.versioning.unwrap_or(before.versioning),
            local: change.local.unwrap_or(before.local),
        }))
        .await
    }

    /// Shares a local bucket for good. Its versions follow in the background.
    ///
    /// # Errors
    /// See [`SiteError`].
    #[boxed]
    pub async fn share(&self, request: &ShareRequest) -> Result<(), SiteError> {
        cairn_identity::trail::target("bucket", &request.bucket);
        let mut all = self.require_members().await?.local_buckets().into_iter();
        let bucket = match (
            self.named_bucket(&request.bucket).await,
            all.find(|one| one.name == request.bucket),
        ) {
            (Err(SiteError::Invalid(why)), Some(local)) => {
                return Err(SiteError::Invalid(format!(
                    "{why}; share it at the site {}",
                    local.site
                )));
            }
            (found, _) => found?,
        };
        self.change_sharing(Change::Share(bucket.id)).await
    }

    async fn change_sharing(&self, change: Change) -> Result<(), SiteError> {
        let command = entries::of_change(change);
        let session = self.service.enter().await?;
        session.propose(command).await.map_err(explained)?;
        Ok(())
    }
}

fn explained(error: CommitError) -> SiteError {
    let CommitError::Refused { refusal, detail } = &error else {
        return S3Error::from(error).into();
    };
    SiteError::Conflict(match refusal {
        Refusal::BucketExists => {
            "the sites share another bucket of this account with the same name; delete one of them"
                .to_owned()
        }
        Refusal::HasSnapshots => {
            format!(
                "until all sites are upgraded, a bucket with snapshots cannot be shared; delete {detail} first"
            )
        }
        Refusal::TooSoon => {
            format!("the bucket is a fork that is still being filled; wait for the job {detail}")
        }
        Refusal::TooMany => format!(
            "{} buckets are being shared; wait until one is complete",
            limits::SITE_SHARINGS_MAX
        ),
        _ => return S3Error::from(error).into(),
    })
}
