//! A service that uses the fakes, for tests of its rules. The tests call it as the protocols do.

use std::sync::Arc;

use bytes::Bytes;
use cairn_fakes::keyspace::cluster::CountersKey;
use cairn_fakes::{FakeMetadata, HandClock};
use cairn_identity::Origin;
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::results::{DeletedObject, PutOutput};
use cairn_objects::settings::{BucketPolicy, Setting};
use cairn_objects::{BucketName, Code, S3Error, Timestamp, VersionId};
use cairn_wire::metadata::Versioning;
use futures_util::TryStreamExt as _;
use serde_json::{Value, json};

use crate::access::{BucketAction, BucketRequest, Entry, ListParameters};
use crate::buckets::CreateBucket;
use crate::listings::ListObjects;
use crate::objects::{DeleteObject, FoundFor, PutObject, ReadObject, Version, plain};
use crate::testing::{self, TestGateway};
pub(crate) use crate::testing::{key, plain_bucket};
use crate::{BucketAccess, BucketPermit, Service};

/// A service with alice's bucket `bucket`. Another account belongs to bob.
#[derive(Debug)]
pub(crate) struct Fixture {
    pub(crate) service: Arc<Service>,
    pub(crate) metadata: Arc<FakeMetadata>,
    pub(crate) clock: Arc<HandClock>,
}

/// Lists everything in one page.
pub(crate) const ALL: ListObjects<'_> = ListObjects {
    prefix: "",
    delimiter: None,
    after: "",
    limit: 1_000,
    as_of: None,
    sent: ListParameters::All,
};

pub(crate) fn bucket_name() -> BucketName {
    BucketName::parse("bucket").unwrap()
}

/// Describes a request to the S3 API.
pub(crate) fn s3_request<'a>(origin: &'a Origin, bucket: &'a BucketName) -> BucketRequest<'a> {
    BucketRequest {
        entry: Entry::S3,
        ..BucketRequest::new(origin, bucket)
    }
}

/// Returns the error code of a result.
pub(crate) fn refusal<T>(result: Result<T, S3Error>) -> Option<Code> {
    result.err().map(|refused| refused.code())
}

impl Fixture {
    /// Creates the service and the bucket, with versions and object lock or without.
    pub(crate) async fn new(object_lock: bool) -> Self {
        let metadata = testing::new_metadata();
        metadata.add_user("alice", "alice", "alicesecret", false);
        metadata.add_user("bob", "bob", "bobsecret", false);
        let gateway = TestGateway::over(metadata, 1);
        let fixture = Self {
            service: gateway.service,
            metadata: gateway.metadata,
            clock: gateway.clock,
        };
        let name = bucket_name();
        let create = CreateBucket {
            object_lock,
            ..plain_bucket(&name)
        };
        let alice = fixture.origin("alice").await;
        fixture.service.create_bucket(&alice, create).await.unwrap();
        fixture
    }

    /// Creates the service and the bucket, with versions but without object lock.
    pub(crate) async fn versioned() -> Self {
        let fixture = Self::new(false).await;
        fixture.set_versioning(Versioning::Enabled).await.unwrap();
        fixture
    }

    /// Returns a request of a user.
    pub(crate) async fn origin(&self, user: &str) -> Origin {
        testing::origin_of(&self.service, user).await
    }

    /// Finds the bucket for an S3 request of a user.
    pub(crate) async fn open(&self, user: &str) -> BucketAccess {
        let (origin, bucket) = (self.origin(user).await, bucket_name());
        let request = s3_request(&origin, &bucket);
        self.service.open_bucket(&request).await.unwrap()
    }

    /// Returns the access of the owner. No policy can deny it the action of this proof.
    pub(crate) async fn alice(&self) -> BucketPermit {
        let (alice, action) = (self.open("alice").await, BucketAction::PutBucketPolicy);
        let permit = self.service.permit_bucket(&alice, action.into());
        permit.await.unwrap()
    }

    /// Writes an object for a user.
    pub(crate) async fn put(
        &self,
        user: &str,
        name: &str,
        headers: ObjectHeaders,
    ) -> Result<PutOutput, S3Error> {
        let access = self.open(user).await;
        let key = key(name);
        let put = PutObject {
            headers,
            ..plain(&key, "")
        };
        self.service.put_made(&access, put, "text".into()).await
    }

    /// Writes a text for alice. Returns the version that the answer names.
    pub(crate) async fn write(&self, name: &str, text: &'static str) -> Option<VersionId> {
        let (alice, key) = (self.alice().await, key(name));
        let written = self.service.put_text(&alice, &key, "", text.into()).await;
        written.unwrap().version_id
    }

    /// Reads the text of a version for alice.
    pub(crate) async fn read(&self, name: &str, version: Version) -> Result<String, S3Error> {
        let (service, key) = (&self.service, key(name));
        let (alice, bucket) = (self.origin("alice").await, bucket_name());
        let request = s3_request(&alice, &bucket);
        let found = service.find_object(&request, &key, version, FoundFor::Bytes);
        let (access, found) = found.await?;
        let read = service.get_object(&access, &key, found, ReadObject::default());
        let (_, body) = read.await?;
        let pieces: Vec<Bytes> = body.unwrap().try_collect().await.unwrap();
        Ok(String::from_utf8(pieces.concat()).unwrap())
    }

    /// Deletes a version for alice, or the object.
    pub(crate) async fn delete(
        &self,
        name: &str,
        version: Option<VersionId>,
    ) -> Result<DeletedObject, S3Error> {
        let version_id = version.map(|version| version.to_string());
        let object = DeleteObject {
            key: &key(name),
            version_id: version_id.as_deref(),
            conditions: &Default::default(),
            bypass_governance: false,
        };
        let alice = self.alice().await;
        self.service.delete_object(&alice, object).await
    }

    pub(crate) async fn set_versioning(&self, to: Versioning) -> Result<(), S3Error> {
        let alice = self.alice().await;
        self.service.put_versioning(&alice, to).await
    }

    /// Returns the time of the newest change in the metadata.
    pub(crate) fn now(&self) -> Timestamp {
        let counters = self.metadata.row(&CountersKey).unwrap();
        Timestamp::from_millis(counters.time_ms)
    }

    /// Replaces the policy of the bucket: bob may carry out these actions on all objects if the conditions are met.
    pub(crate) async fn allow_bob(&self, actions: &[&str], condition: Value) {
        let bob = self.origin("bob").await;
        let text = json!({ "Version": "2012-10-17", "Statement": [{
            "Effect": "Allow", "Principal": { "AWS": bob.user.arn() }, "Action": actions,
            "Resource": "arn:aws:s3:::bucket/*", "Condition": condition,
        }]});
        let policy = Setting::BucketPolicy(BucketPolicy {
            text: text.to_string(),
        });
        let alice = self.alice().await;
        self.service.put_setting(&alice, &policy).await.unwrap();
    }
}
