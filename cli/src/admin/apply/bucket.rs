//! Gives a bucket its declared settings through the S3 API.

use cairn_node::buckets::{BucketDeclaration, BucketEntry};
use cairn_objects::Code;
use cairn_objects::settings::Kind;
use cairn_s3::api::{bucket_setting, object_lock};
use cairn_transfer::{BucketVersioning, RemoteStore, StoreOptions};

use super::{Client, Outcome};
use crate::Fatal;
use crate::cp::{TerminalOutput, fatal};

const OBJECT_LOCK: &str = "object-lock";

pub(super) fn apply(client: &Client, entry: &BucketEntry) -> Result<Outcome, Fatal> {
    let output = TerminalOutput::default();
    let store = RemoteStore::new(client, &output, StoreOptions::default());
    let invalid = |why| Fatal::new("invalid declaration", why);
    let bucket = entry.declaration(None).map_err(invalid)?;
    let name = bucket.name.as_str();
    let mut outcome = create_with_versioning(client, &store, &bucket)?;
    let read = |parameter: &str, missing: Code| match store.bucket_setting(name, parameter) {
        Ok(document) => Ok(Some(document)),
        Err(error) if error.what == missing.as_str() => Ok(None),
        Err(error) => Err(fatal(&error)),
    };
    // The server renders its documents with the same code, so equal settings have equal text.
    let mut write =
        |parameter: &str, stored: Option<String>, wanted: Option<cairn_s3::api::Response>| {
            let wanted = wanted.map(|wanted| String::from_utf8_lossy(wanted.body()).into_owned());
            if stored == wanted {
                return Ok(());
            }
            outcome = outcome.max(Outcome::Updated);
            let written = store.set_bucket_setting(name, parameter, wanted.as_deref());
            written.map_err(|error| fatal(&error))
        };
    if entry.object_lock.is_some() {
        let stored = read(OBJECT_LOCK, Code::ObjectLockConfigurationNotFoundError)?;
        match bucket.object_lock {
            None if stored.is_some() => {
                return Err(Fatal::new("Object Lock", "it cannot be disabled"));
            }
            Some(lock) if stored.is_none() || lock.retention.is_some() => {
                let wanted = object_lock::render_configuration(lock.retention);
                write(OBJECT_LOCK, stored, Some(wanted))?;
            }
            // An omitted retention stays.
            None | Some(_) => {}
        }
    }
    for kind in entry.kinds() {
        let stored = read(kind.parameter(), kind.missing())?;
        let policy = stored.as_deref().filter(|_| kind == Kind::BucketPolicy);
        let settings = entry.declaration(policy).map_err(invalid)?.settings;
        let wanted = settings.iter().find(|setting| setting.kind() == kind);
        let wanted = wanted.map(bucket_setting::render).transpose();
        let wanted = wanted.map_err(|why| Fatal::new(kind.parameter(), why))?;
        write(kind.parameter(), stored, wanted)?;
    }
    Ok(outcome)
}

fn create_with_versioning(
    client: &Client,
    store: &RemoteStore<'_>,
    bucket: &BucketDeclaration,
) -> Result<Outcome, Fatal> {
    let name = bucket.name.as_str();
    let (state, outcome) = match store.versioning(name) {
        Ok(state) => (state, Outcome::Unchanged),
        Err(error) if error.what == "NoSuchBucket" => {
            let created = store.create_bucket(name, client.signer()?.region);
            created.map_err(|error| fatal(&error))?;
            (BucketVersioning::Disabled, Outcome::Created)
        }
        Err(error) => return Err(fatal(&error)),
    };
    let declared = bucket.versioning.or(bucket.object_lock.map(|_| true));
    let wanted = match (declared, state == BucketVersioning::Enabled) {
        (Some(true), false) => BucketVersioning::Enabled,
        (Some(false), true) => BucketVersioning::Suspended,
        (None, _) | (Some(true), true) | (Some(false), false) => return Ok(outcome),
    };
    let changed = store.set_versioning(name, wanted);
    changed.map_err(|error| fatal(&error))?;
    Ok(outcome.max(Outcome::Updated))
}
