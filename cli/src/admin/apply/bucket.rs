//! Gives a bucket its declared settings through the S3 API.

use cairn_api::routes;
use cairn_declarations::buckets::{BucketDeclaration, BucketEntry};
use cairn_objects::Code;
use cairn_objects::settings::Setting;
use cairn_policy::minio::PolicyDocument;
use cairn_s3::api::{Response, object_lock};
use cairn_transfer::{BucketVersioning, RemoteStore, StoreOptions};

use super::lockout::exempting;
use super::{Client, Outcome};
use crate::Fatal;
use crate::bucket_settings::{RemoteBucket, fatal, render};
use crate::console::printable;
use crate::cp::TerminalOutput;

const OBJECT_LOCK: &str = "object-lock";
const DENIED: &str = "AccessDenied";

pub(super) fn apply(client: &Client, entry: &BucketEntry) -> Result<Outcome, Fatal> {
    let output = TerminalOutput::default();
    let store = RemoteStore::new(client, &output, StoreOptions::default());
    let declare = |stored: Option<&str>| {
        let declared = entry.declaration(stored);
        declared.map_err(|why| Fatal::new("nothing was changed", printable(&why)))
    };
    let mut declared = declare(None)?;
    let name = declared.name.clone();
    let bucket = RemoteBucket {
        store: &store,
        name: name.as_str(),
    };
    let mut outcome = create(client, bucket)?;
    if !entry.has_policy() && entry.anonymous.is_none() {
        set_all_but_policy(bucket, entry, &declared, &mut outcome).map_err(with_advice)?;
        return Ok(outcome);
    }
    let mut stored = bucket.policy()?;
    declared = declare(stored.as_deref())?;
    let wanted = declared.settings.iter().find_map(|setting| match setting {
        Setting::BucketPolicy(policy) => Some(policy.text.as_str()),
        _ => None,
    });
    // A bucket from MinIO stores a repeated policy with a condition in each statement.
    let translated = wanted.and_then(PolicyDocument::parse);
    let translated = translated.map(|policy| policy.for_anonymous_only());
    let before = stored.clone();
    // The policy comes last, because it may deny the other changes.
    let others = match set_all_but_policy(bucket, entry, &declared, &mut outcome) {
        Err(error) if error.has_code(DENIED) && entry.has_policy() && stored.is_some() => {
            let caller = client.request(routes::Caller)?;
            stored = wanted
                .map(|policy| exempting(policy, &caller.arn))
                .transpose()?;
            bucket.set_policy(stored.as_deref())?;
            // Even if this fails, the declared policy must replace the exemption.
            set_all_but_policy(bucket, entry, &declared, &mut outcome)
        }
        Err(error) => return Err(with_advice(error)),
        Ok(()) => Ok(()),
    };
    if stored.as_deref() != wanted {
        bucket.set_policy(wanted)?;
    }
    others?;
    if let Some(level) = entry.anonymous {
        bucket.confirm_level(level, |grant| {
            grant.statement.is_some() && entry.has_policy()
        })?;
    }
    let is_unchanged = before.as_deref() == wanted
        || (before.is_some() && before == translated && bucket.policy()? == before);
    Ok(if is_unchanged {
        outcome
    } else {
        outcome.max(Outcome::Updated)
    })
}

fn with_advice(error: Fatal) -> Fatal {
    if error.has_code(DENIED) {
        Fatal::new(
            error,
            "if the bucket policy is the cause, declare it or its replacement in `policy`",
        )
    } else {
        error
    }
}

fn create(client: &Client, bucket: RemoteBucket<'_>) -> Result<Outcome, Fatal> {
    match bucket.store.versioning(bucket.name) {
        Ok(_) => Ok(Outcome::Unchanged),
        Err(error) if error.what == "NoSuchBucket" => {
            let created = bucket
                .store
                .create_bucket(bucket.name, client.signer()?.region);
            created.map_err(|error| fatal(&error))?;
            Ok(Outcome::Created)
        }
        // The owner of a bucket can read its policy, whatever the policy denies.
        Err(error) if error.what == DENIED => bucket.policy().map(|_| Outcome::Unchanged),
        Err(error) => Err(fatal(&error)),
    }
}

/// Raises `outcome` with each change, so that it also counts the changes before a failure.
fn set_all_but_policy(
    bucket: RemoteBucket<'_>,
    entry: &BucketEntry,
    declared: &BucketDeclaration,
    outcome: &mut Outcome,
) -> Result<(), Fatal> {
    let mut record = |has_changed: bool| {
        if has_changed {
            *outcome = Outcome::Updated.max(*outcome);
        }
    };
    if let Some(level) = entry.anonymous {
        record(bucket.prepare_level(level)?);
    }
    if let Some(is_enabled) = declared.versioning.or(declared.object_lock.map(|_| true)) {
        record(set_versioning(bucket, is_enabled)?);
    }
    if entry.object_lock.is_some() {
        let stored = bucket.document(OBJECT_LOCK, Code::ObjectLockConfigurationNotFoundError)?;
        match declared.object_lock {
            None if stored.is_some() => {
                return Err(Fatal::new("Object Lock", "it cannot be disabled"));
            }
            Some(lock) if stored.is_none() || lock.retention.is_some() => {
                let wanted = object_lock::render_configuration(lock.retention);
                record(replace(
                    bucket,
                    OBJECT_LOCK,
                    stored.as_deref(),
                    Some(&wanted),
                )?);
            }
            // An omitted retention stays.
            None | Some(_) => {}
        }
    }
    for (kind, _) in entry.rules() {
        let stored = bucket.document(kind.parameter(), kind.missing())?;
        let wanted = render(
            declared
                .settings
                .iter()
                .find(|setting| setting.kind() == kind),
        )?;
        record(replace(
            bucket,
            kind.parameter(),
            stored.as_deref(),
            wanted.as_ref(),
        )?);
    }
    Ok(())
}

/// Returns whether the setting has changed. The server renders its documents with the same code, so equal settings have
/// equal text.
fn replace(
    bucket: RemoteBucket<'_>,
    parameter: &str,
    stored: Option<&str>,
    wanted: Option<&Response>,
) -> Result<bool, Fatal> {
    let differs = stored.map(str::as_bytes) != wanted.map(|wanted| wanted.body().as_ref());
    if differs {
        bucket.set_rendered(parameter, wanted)?;
    }
    Ok(differs)
}

/// Returns whether the state has changed.
fn set_versioning(bucket: RemoteBucket<'_>, is_enabled: bool) -> Result<bool, Fatal> {
    let state = bucket.store.versioning(bucket.name);
    if is_enabled == (state.map_err(|error| fatal(&error))? == BucketVersioning::Enabled) {
        return Ok(false);
    }
    let wanted = if is_enabled {
        BucketVersioning::Enabled
    } else {
        BucketVersioning::Suspended
    };
    let changed = bucket.store.set_versioning(bucket.name, wanted);
    changed.map(|()| true).map_err(|error| fatal(&error))
}
