//! Accepts replication rules. A test object must arrive in each destination first.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_digest::Md5;
use cairn_model::limits::KEY_LEN_MAX;
use cairn_objects::digest::Algorithm;
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::settings::{DestinationBucket, Kind, Replication, ReplicationRule, Setting};
use cairn_objects::{
    BucketName, Code, ObjectKey, ObjectTags, RequestedEncryption, S3Error, VersionId,
};
use cairn_policy::Resource;
use cairn_remote::s3::{Call, Payload};
use cairn_s3::client::writes::{element, object_headers};
use cairn_service::BucketAccess;
use cairn_service::access::{BucketPermit, BucketRequest, Writing};
use cairn_service::replication::route::RouteToken;
use cairn_service::replication::{RuleScope, TEST_OBJECT, needs_versioning};
use cairn_wire::metadata::Versioning;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http::{HeaderMap, Method};

use crate::fault::CopyFault;
use crate::key::rule_headers;
use crate::line::{Loopback, StoreLine};
use crate::remote::{self, RemoteBucket, SendPermit};
use crate::{Replicator, tuning, versioning};

/// The content of the test object.
const TEST_TEXT: &[u8] =
    b"Cairn has written this object to test a replication rule. It can be deleted.\n";
/// Its CRC-64/NVME. A version has such a checksum unless its writer chose another one.
const TEST_CHECKSUM: &str = "EvRKbpPoL+I=";
/// The destinations that are tested at the same time.
const TESTS_AT_ONCE: usize = 8;
const NOT_VERSIONED: &str = "Destination bucket must have versioning enabled.";

/// What a source bucket gives its new objects, so that a destination has to accept it.
#[derive(Debug)]
struct SourceDefaults {
    has_object_lock: bool,
    encryption: Option<RequestedEncryption>,
    token: RouteToken,
}

/// A test object that looks like the versions which a rule will copy.
#[derive(Debug)]
struct TestObject {
    headers: HeaderMap,
    /// The step, as an error names it.
    step: String,
}

/// Returns a test object for each kind of encryption that a rule will ask for.
fn test_objects(
    rule: &ReplicationRule,
    source: &SourceDefaults,
    omits_tags: bool,
) -> Vec<TestObject> {
    let object = |has_kms_key| {
        let mut headers = HeaderMap::new();
        let mut step = "Writing a test object".to_owned();
        rule_headers(&mut headers, rule, has_kms_key);
        remote::set_md5(&mut headers, &Md5::of(TEST_TEXT));
        remote::set(&mut headers, Algorithm::Crc64Nvme.header(), TEST_CHECKSUM);
        if rule.tags().next().is_some() && !omits_tags {
            let tagged = ObjectHeaders {
                tags: ObjectTags::stored(rule.tags().cloned().collect()),
                ..ObjectHeaders::default()
            };
            headers.extend(object_headers(&tagged));
            step.push_str(" that has tags");
        }
        TestObject { headers, step }
    };
    let mut objects = Vec::new();
    if matches!(source.encryption, Some(RequestedEncryption::S3)) {
        let mut encrypted = object(false);
        remote::set(
            &mut encrypted.headers,
            "x-amz-server-side-encryption",
            "AES256",
        );
        encrypted
            .step
            .push_str(" with SSE-S3, the default of the source bucket,");
        objects.push(encrypted);
    }
    if objects.is_empty() || rule.kms_key().is_some() {
        objects.push(object(true));
    }
    objects
}

/// Returns the key of the test object of a rule. The key of the target may be limited to the prefix.
pub(crate) fn test_key(rule: &ReplicationRule) -> String {
    let mut key = format!("{}{TEST_OBJECT}", rule.prefix());
    key.truncate(KEY_LEN_MAX.max(rule.prefix().len()));
    key
}

/// Returns the error for a destination that does not work.
fn refused(rule: &ReplicationRule, why: impl std::fmt::Display) -> S3Error {
    let message = format!(
        "Rule '{}' cannot replicate to {}. {why}",
        rule.id(),
        rule.arn()
    );
    S3Error::because(Code::InvalidRequest, message)
}

/// Returns the error for a step of the test.
fn failed(rule: &ReplicationRule, step: &str, fault: &CopyFault) -> S3Error {
    refused(rule, format_args!("{step} has failed with {fault}"))
}

/// Checks that a rule can copy the new objects of its bucket.
async fn test(
    remote: &RemoteBucket<'_>,
    rule: &ReplicationRule,
    source: &SourceDefaults,
) -> Result<(), S3Error> {
    if matches!(source.encryption, Some(RequestedEncryption::Kms(_))) && rule.kms_key().is_none() {
        let why = "The source bucket encrypts new objects with SSE-KMS, and the rule would copy none of them. \
                   It needs SseKmsEncryptedObjects and ReplicaKmsKeyID.";
        return Err(refused(rule, why));
    }
    let versioning = versioning::read(remote)
        .await
        .map_err(|fault| failed(rule, "Reading its versioning", &fault))?;
    if !versioning.is_enabled {
        return Err(refused(rule, NOT_VERSIONED));
    }
    if source.has_object_lock {
        let lock = match remote.setting("object-lock").await {
            Err(fault) if fault.status == 404 => Bytes::new(),
            read => {
                read.map_err(|fault| failed(rule, "Reading its object lock configuration", &fault))?
                    .body
            }
        };
        if element(&lock, "ObjectLockEnabled").as_deref() != Some("Enabled") {
            return Err(refused(
                rule,
                "The source bucket has object lock, so the destination needs it too.",
            ));
        }
    }
    for object in test_objects(rule, source, remote.line.omits_tags) {
        send_test_object(remote, rule, object).await?;
    }
    Ok(())
}

/// Sends, finds and deletes a test object.
async fn send_test_object(
    remote: &RemoteBucket<'_>,
    rule: &ReplicationRule,
    object: TestObject,
) -> Result<(), S3Error> {
    let key = test_key(rule);
    let put = remote.send(Call {
        headers: object.headers,
        payload: Payload::Whole(Bytes::from_static(TEST_TEXT)),
        ..remote::call(Method::PUT, &key, &[])
    });
    let answer = put
        .await
        .map_err(|fault| failed(rule, &object.step, &fault))?;
    let id = remote::version_id(&answer);
    let described = remote.head(&key, Some(&id)).await;
    let listed = remote.versions(&key, None, 1).await;
    let deleted = remote
        .send(remote::call(Method::DELETE, &key, &[("versionId", &id)]))
        .await;
    // A retention or a missing permission can keep the version. Then it is hidden at least.
    if deleted.is_err() && remote.mark_deleted(&key, None).await.is_err() {
        tracing::info!(
            destination = rule.arn(),
            key,
            "the test object of a replication rule could not be deleted"
        );
    }
    let described = described.map_err(|fault| failed(rule, "Reading the test object", &fault))?;
    listed.map_err(|fault| failed(rule, "Listing the versions of the test object", &fault))?;
    if described.is_some() && id != VersionId::NULL {
        Ok(())
    } else {
        Err(refused(
            rule,
            "The test object has not arrived there as a version.",
        ))
    }
}

impl Replicator {
    /// Stores the replication rules of a bucket after testing their destinations.
    ///
    /// # Errors
    /// `InvalidRequest` that names the rule and what has failed. `AccessDenied` if the caller may not read the objects or
    /// use the destination. `ServiceUnavailable`.
    #[boxed]
    pub async fn put_rules(
        &self,
        gateway: &Arc<dyn Loopback>,
        access: &BucketPermit,
        rules: Replication,
    ) -> Result<(), S3Error> {
        if access.bucket().versioning() != Versioning::Enabled {
            return Err(needs_versioning());
        }
        self.authorize_as_root(access)?;
        let mut lines = BTreeMap::new();
        let mut tested = BTreeMap::new();
        for rule in rules.rules() {
            let line = match lines.get(rule.arn()) {
                Some(line) => Arc::clone(line),
                None => self.authorized_line(gateway, access, rule).await?,
            };
            lines.insert(rule.arn(), Arc::clone(&line));
            self.authorize_objects(access, rule).await?;
            if rule.is_enabled() {
                let kind = (
                    rule.arn(),
                    rule.storage_class(),
                    rule.kms_key(),
                    rule.account(),
                    rule.changes_owner(),
                    rule.tags().next().is_some(),
                );
                tested.entry(kind).or_insert((rule, line));
            }
        }
        let scope = if access.bucket().is_local {
            RuleScope::ThisSite
        } else {
            self.shared_targets().await?.scope_of(&rules)?
        };
        let source = self.source_defaults(access).await?;
        let tests: Vec<_> = tested
            .into_values()
            .map(|(rule, line)| self.test_rule(rule, line, &source))
            .collect();
        stream::iter(tests)
            .buffered(TESTS_AT_ONCE)
            .try_collect::<()>()
            .await?;
        drop(lines);
        self.service
            .put_replication(access, Some(&rules), scope)
            .await?;
        self.news.send_replace(());
        Ok(())
    }

    async fn source_defaults(&self, access: &BucketAccess) -> Result<SourceDefaults, S3Error> {
        // Unlike the stored setting, this one includes the default of the server.
        let encryption = match self.service.setting(access, Kind::BucketEncryption).await {
            Ok(Setting::BucketEncryption(encryption)) => encryption.by_default(),
            Err(error) if error.status() != 404 => return Err(error),
            _ => None,
        };
        Ok(SourceDefaults {
            has_object_lock: access.bucket().object_lock,
            encryption,
            token: self.service.route_token(access.bucket()).await?,
        })
    }

    /// Checks that the caller may let the root user of the bucket's account work for it. Replication reads all objects, so
    /// a rule would otherwise get around what policies deny the caller. AWS asks for the same action.
    fn authorize_as_root(&self, access: &BucketAccess) -> Result<(), S3Error> {
        let user = access.user();
        if user.is_operator() {
            return Ok(());
        }
        if user.id != access.bucket().owner {
            let message = "Only the account that owns a bucket can give it replication rules.";
            return Err(S3Error::because(Code::AccessDenied, message));
        }
        let root = format!("arn:aws:iam::{}:root", user.account());
        let identities = &self.service.identities;
        identities.check_own(access.origin(), "iam:PassRole", Resource::Other(&root))
    }

    /// Checks that the caller could copy the objects of a rule by hand.
    async fn authorize_objects(
        &self,
        access: &BucketAccess,
        rule: &ReplicationRule,
    ) -> Result<(), S3Error> {
        let key = ObjectKey::parse(test_key(rule))?;
        self.service
            .check_named(access, "s3:GetObjectVersion", Some(&key))
            .await?;
        let named = DestinationBucket::parse(rule.arn());
        let Some(named) = named.filter(|named| named.target.is_none()) else {
            return Ok(());
        };
        let bucket =
            BucketName::parse(named.bucket).map_err(|error| refused(rule, error.message()))?;
        let request = BucketRequest::new(access.origin(), &bucket);
        let there = match self.service.open_bucket(&request).await {
            Err(error) if error.code() == Code::NoSuchBucket => {
                return Err(refused(rule, "Destination bucket must exist."));
            }
            opened => opened?,
        };
        self.service
            .write_demands(&there, Writing::new(&key))
            .await?;
        // As on AWS, this holds for disabled rules too, which get no test object.
        if there.bucket().versioning() != Versioning::Enabled {
            return Err(refused(rule, NOT_VERSIONED));
        }
        Ok(())
    }

    /// Returns the way to the destination of a rule, if the caller may use it.
    async fn authorized_line(
        &self,
        gateway: &Arc<dyn Loopback>,
        access: &BucketAccess,
        rule: &ReplicationRule,
    ) -> Result<Arc<StoreLine>, S3Error> {
        let Some(name) = DestinationBucket::parse(rule.arn()).and_then(|named| named.target) else {
            if rule.arn() == DestinationBucket::arn_of(&access.bucket().name) {
                return Err(refused(
                    rule,
                    "Destination bucket cannot be the same as the source bucket.",
                ));
            }
            return self.line_within(gateway, access.bucket()).await;
        };
        let (line, target) = self.line_to(name).await?;
        let user = access.user();
        if !user.is_operator() && !target.accounts.contains(&user.id) {
            let message = format!(
                "This account may not use the target {name}. The operator allows it with `cairn admin target add --account`."
            );
            return Err(S3Error::because(Code::AccessDenied, message));
        }
        Ok(line)
    }

    async fn test_rule(
        &self,
        rule: &ReplicationRule,
        line: Arc<StoreLine>,
        source: &SourceDefaults,
    ) -> Result<(), S3Error> {
        let clock = &self.service.clock;
        let permit = SendPermit::for_command(clock);
        let remote = RemoteBucket {
            line,
            permit: &permit,
            bucket: DestinationBucket::parse(rule.arn()).map_or("", |named| named.bucket),
            account: rule.account(),
            route: Some(source.token.extend(None)),
        };
        tokio::select! {
            biased;
            tested = test(&remote, rule, source) => tested,
            () = clock.sleep(tuning::TEST_PATIENCE) => Err(refused(rule, "The destination does not answer.")),
        }
    }
}
