//! The targets of replication, and the access keys with which other stores replicate to this one. Only the operator of the
//! cluster manages them.

use std::sync::Arc;

use cairn_api::imports::usual_region;
use cairn_api::replication::{MarkedKey, NewReplicationTarget, ReplicationTarget};
use cairn_api::shell_word;
use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_identity::ForeignKeys;
use cairn_model::limits;
use cairn_objects::{Code, S3Error, SecretKey};
use cairn_remote::s3::{Address, Call, Store, thumbprint};
use cairn_s3::client::FailureKind;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use cairn_world::lock;
use serde::{Deserialize, Serialize};

use crate::fault::CopyFault;
use crate::line::{StoreEndpoint, StoreLine};
use crate::replicator::CachedLine;
use crate::{Replicator, tuning};

/// The lowest bandwidth limit. Stores close the connections of slower senders.
const BANDWIDTH_MIN: u64 = 16 << 10;

/// The stored form of a target, without its secret key. The fields are those of [`ReplicationTarget`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TargetInfo {
    pub(crate) name: String,
    pub(crate) url: String,
    pub(crate) region: String,
    pub(crate) access_key: String,
    pub(crate) thumbprints: Vec<String>,
    pub(crate) bandwidth: Option<u64>,
    pub(crate) omit_tags: bool,
    pub(crate) shared: bool,
    pub(crate) accounts: Vec<String>,
    pub(crate) destinations: u64,
}

impl TargetInfo {
    /// Says how to replace expired credentials. The command repeats every setting, because it replaces all of them.
    pub(crate) fn renewal_advice(&self) -> String {
        let (bandwidth, usual) = (
            self.bandwidth.map(|limit| limit.to_string()),
            usual_region(),
        );
        let mut words = vec![self.name.as_str(), &self.url];
        if self.region != usual {
            words.extend(["--region", &self.region]);
        }
        words.extend(
            self.thumbprints
                .iter()
                .flat_map(|one| ["--thumbprint", one]),
        );
        words.extend(bandwidth.iter().flat_map(|limit| ["--bandwidth", limit]));
        words.extend(self.omit_tags.then_some("--omit-tags"));
        words.extend(self.shared.then_some("--shared"));
        words.extend(self.accounts.iter().flat_map(|id| ["--account", id]));
        let words: Vec<String> = words.into_iter().map(shell_word).collect();
        format!(
            "The target's temporary credentials have expired, and all changes stay queued. Set new credentials in \
             CAIRN_TARGET_ACCESS_KEY, CAIRN_TARGET_SECRET_KEY and CAIRN_TARGET_SESSION_TOKEN, and run `cairn admin target add {}`.",
            words.join(" ")
        )
    }

    fn report(self) -> ReplicationTarget {
        ReplicationTarget {
            name: self.name,
            url: self.url,
            region: self.region,
            access_key: self.access_key,
            thumbprints: self.thumbprints,
            bandwidth: self.bandwidth,
            omit_tags: self.omit_tags,
            shared: self.shared,
            accounts: self.accounts,
            destinations: self.destinations,
        }
    }
}

/// Why a target or a mark was not changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TargetError {
    /// The request is not valid, or the store does not accept it, for this reason.
    Invalid(String),
    /// There is no target with this name.
    NoSuchTarget,
    /// There is no such access key.
    NoSuchKey,
    /// The rules of these buckets name the target.
    InUse(Vec<String>),
    /// An error that is not specific to targets.
    Other(S3Error),
}

impl From<S3Error> for TargetError {
    fn from(error: S3Error) -> Self {
        Self::Other(error)
    }
}

fn check_name(name: &str) -> Result<(), TargetError> {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let most = limits::TARGET_NAME_LEN_MAX;
    if (1..=most).contains(&name.len()) && name.bytes().all(is_allowed) {
        Ok(())
    } else {
        Err(TargetError::Invalid(format!(
            "the name of a target has 1 to {most} lower-case letters, digits and hyphens"
        )))
    }
}

/// Checks a target that is being added, and returns its stored form.
fn check_target(name: String, request: &NewReplicationTarget) -> Result<TargetInfo, TargetError> {
    let invalid = |message: String| Err(TargetError::Invalid(message));
    check_name(&name)?;
    let least = limits::SECRET_KEY_LEN_MIN;
    let most = limits::SECRET_KEY_LEN_MAX;
    if !(least..=most).contains(&request.secret_key.len()) {
        return invalid(format!(
            "the secret key of a target has {least} to {most} bytes"
        ));
    }
    let region = request.region.clone().unwrap_or_else(usual_region);
    for (what, text) in [("access key", &request.access_key), ("region", &region)] {
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return invalid(format!(
                "the {what} of a target consists of ASCII without blanks"
            ));
        }
    }
    if request.bandwidth.is_some_and(|limit| limit < BANDWIDTH_MIN) {
        return invalid(format!(
            "a bandwidth limit is at least {BANDWIDTH_MIN} bytes per second"
        ));
    }
    let thumbprints = request.thumbprints.iter().map(|text| {
        thumbprint(text).map_err(|error| TargetError::Invalid(error.message().to_owned()))
    });
    Ok(TargetInfo {
        name,
        url: request.url.trim().to_owned(),
        region,
        access_key: request.access_key.clone(),
        thumbprints: thumbprints.collect::<Result<_, _>>()?,
        bandwidth: request.bandwidth,
        omit_tags: request.omit_tags,
        shared: request.shared,
        accounts: request.accounts.clone(),
        destinations: 0,
    })
}

fn info(row: &wire::Target) -> Result<TargetInfo, S3Error> {
    let stored: TargetInfo = serde_json::from_slice(&row.document).map_err(|error| {
        tracing::error!(target_name = row.name, %error, "a target cannot be read: add it again");
        S3Error::new(Code::InternalError)
    })?;
    Ok(TargetInfo {
        destinations: row.destinations,
        ..stored
    })
}

impl Replicator {
    async fn target_rows(&self, keys: bool) -> Result<wire::TargetsAnswer, S3Error> {
        Ok(self
            .service
            .path
            .metadata
            .targets(wire::ListTargets { keys })
            .await?)
    }

    /// Refuses a request that needs a target, if this store may be a rehearsal of a restore.
    pub(crate) async fn require_released(&self) -> Result<(), S3Error> {
        let views = &self.service.path.views;
        views
            .require_released("contacts no replication target")
            .await
    }

    fn connect(&self, target: &TargetInfo, keys: &ForeignKeys) -> Result<StoreLine, S3Error> {
        let address = Address {
            url: &target.url,
            region: &target.region,
            access_key: &target.access_key,
            session_token: keys.session_token(),
            thumbprints: &target.thumbprints,
        };
        let (clock, secret) = (&self.service.clock, SecretKey::new(keys.secret_key()));
        let store = Store::new(address, secret, self.allows_private, Arc::clone(clock))?;
        let mut line = StoreLine::new(
            StoreEndpoint::Target(Box::new(store)),
            target.bandwidth,
            clock,
        );
        line.omits_tags = target.omit_tags;
        Ok(line)
    }

    /// Returns the way to a target, and its description. All destinations there share the line.
    pub(crate) async fn line_to(
        &self,
        name: &str,
    ) -> Result<(Arc<StoreLine>, TargetInfo), S3Error> {
        self.require_released().await?;
        let rows = self.target_rows(false).await?.targets;
        let Some(row) = rows.into_iter().find(|row| row.name == name) else {
            let message = format!(
                "There is no target {name}. The operator adds one with `cairn admin target add`."
            );
            return Err(S3Error::because(Code::InvalidRequest, message));
        };
        let target = info(&row)?;
        let known = |known: &CachedLine| {
            let is_same =
                known.row.document == row.document && known.row.sealed_secret == row.sealed_secret;
            is_same.then(|| Arc::clone(&known.line))
        };
        if let Some(line) = lock(&self.lines).get(name).and_then(known) {
            return Ok((line, target));
        }
        let keys = self
            .service
            .identities
            .open_foreign(&target.access_key, row.sealed_secret.clone());
        let made = Arc::new(self.connect(&target, &keys.await?)?);
        let mut lines = lock(&self.lines);
        let line = lines.get(name).and_then(known).unwrap_or(made);
        lines.insert(
            name.to_owned(),
            CachedLine {
                row,
                line: Arc::clone(&line),
            },
        );
        Ok((line, target))
    }

    /// Returns all targets.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn targets(&self) -> Result<Vec<ReplicationTarget>, S3Error> {
        self.target_rows(false)
            .await?
            .targets
            .iter()
            .map(|row| info(row).map(TargetInfo::report))
            .collect()
    }

    /// Adds a target, or replaces the one with its name, after checking that the store answers and knows the keys.
    ///
    /// # Errors
    /// `Invalid` with what is wrong, and as [`Replicator::targets`].
    #[boxed]
    pub async fn put_target(
        &self,
        name: String,
        request: NewReplicationTarget,
    ) -> Result<ReplicationTarget, TargetError> {
        let new = check_target(name, &request)?;
        self.require_released().await?;
        let keys = ForeignKeys::new(&request.secret_key, request.session_token.as_deref())?;
        let sealed = self.service.identities.seal_foreign(&new.access_key, &keys);
        let sealed_secret = sealed.await?;
        let line = self.connect(&new, &keys);
        let line = line.map_err(|_| {
            TargetError::Invalid(
                "this is not the URL of a store, such as https://s3.example:9000".to_owned(),
            )
        })?;
        let answer = tokio::select! {
            biased;
            answer = line.call_with_retries(Call::default()) => answer,
            () = self.service.clock.sleep(tuning::TEST_PATIENCE) => Err("it does not answer".to_owned()),
        };
        let answer = answer
            .map_err(|why| TargetError::Invalid(format!("the store cannot be reached: {why}")))?;
        if let Some(failure) = answer.failure().filter(|one| one.kind.is_temporary()) {
            return Err(TargetError::Invalid(format!("the store {failure}")));
        }
        // Any other refusal is about a permission that replication does not need.
        let failure = answer.refusal();
        if matches!(
            failure.kind,
            FailureKind::Expired | FailureKind::Unauthenticated
        ) {
            let refusal = CopyFault::of_failure(&failure);
            return Err(TargetError::Invalid(format!(
                "the store does not accept the keys. {refusal}"
            )));
        }
        let target = wire::Target {
            name: new.name.clone(),
            document: serde_json::to_vec(&new).unwrap_or_default().into(),
            sealed_secret,
            destinations: 0,
        };
        self.change_target(target).await?;
        self.news.send_replace(());
        let (_, stored) = self.line_to(&new.name).await?;
        Ok(stored.report())
    }

    /// Removes a target that no rule names.
    ///
    /// # Errors
    /// `NoSuchTarget`, `InUse`, and as [`Replicator::targets`].
    #[boxed]
    pub async fn remove_target(&self, name: &str) -> Result<(), TargetError> {
        check_name(name).map_err(|_| TargetError::NoSuchTarget)?;
        let target = wire::Target {
            name: name.to_owned(),
            ..wire::Target::default()
        };
        self.change_target(target).await?;
        lock(&self.lines).remove(name);
        Ok(())
    }

    async fn change_target(&self, target: wire::Target) -> Result<(), TargetError> {
        let name = target.name.clone();
        let command = Command::PutTarget(wire::PutTarget {
            target: Some(target),
            origin: None,
        });
        let Err(refused) = self.service.enter().await?.propose(command).await else {
            return Ok(());
        };
        let CommitError::Refused { refusal, .. } = &refused else {
            return Err(S3Error::from(refused).into());
        };
        Err(match refusal {
            Refusal::NoSuchKey => TargetError::NoSuchTarget,
            Refusal::TooMany => TargetError::Invalid(format!(
                "a cluster has at most {} targets",
                limits::TARGETS_MAX
            )),
            Refusal::TooLarge => TargetError::Invalid(format!(
                "the description of a target has at most {} bytes",
                limits::TARGET_LEN_MAX
            )),
            Refusal::InUse => {
                let users = self.destinations().await?.into_iter();
                let users = users.filter(|row| row.target == name && !row.removed);
                let mut buckets: Vec<String> = users.map(|row| row.bucket_name).collect();
                buckets.dedup();
                TargetError::InUse(buckets)
            }
            _ => S3Error::from(refused).into(),
        })
    }

    /// Returns the access keys that are marked as replicating.
    ///
    /// # Errors
    /// As [`Replicator::targets`].
    #[boxed]
    pub async fn marked_keys(&self) -> Result<Vec<MarkedKey>, S3Error> {
        let key = |row: wire::User| MarkedKey {
            access_key: row.access_key,
            account: row.id,
            from: row.replica_of.filter(|name| !name.is_empty()),
        };
        Ok(self
            .target_rows(true)
            .await?
            .keys
            .into_iter()
            .map(key)
            .collect())
    }

    /// Marks an access key as one with which a store replicates. `from` is the name of that store as a target, or empty if it
    /// is not known. `None` removes the mark.
    ///
    /// # Errors
    /// `NoSuchKey`, `Invalid` for a name that no target can have, and as [`Replicator::targets`].
    #[boxed]
    pub async fn mark_key(
        &self,
        access_key: &str,
        from: Option<String>,
    ) -> Result<(), TargetError> {
        from.as_deref()
            .filter(|name| !name.is_empty())
            .map(check_name)
            .transpose()?;
        let command = Command::MarkReplicating(wire::MarkReplicating {
            access_key: access_key.to_owned(),
            replica_of: from,
            origin: None,
        });
        let outcome = self.service.enter().await?.propose(command).await;
        self.service.identities.forget_user(access_key);
        match outcome {
            Ok(_) => Ok(()),
            Err(CommitError::Refused {
                refusal: Refusal::NoSuchUser,
                ..
            }) => Err(TargetError::NoSuchKey),
            Err(refused) => Err(S3Error::from(refused).into()),
        }
    }
}
