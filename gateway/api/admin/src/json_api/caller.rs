//! `/v1/caller` and `/v1/permissions`: the identity of the caller, and what it may do.

use std::collections::BTreeMap;

use cairn_api::caller::{
    Caller, PermissionQuestion, Permissions, Person, UsableBucket, UsableBuckets,
};
use cairn_api::routes;
use cairn_api::usage::UploadRoom;
use cairn_identity::{OperatorAction, Origin};
use cairn_model::limits::LIST_BUCKETS_MAX;
use cairn_policy::Resource;
use cairn_s3::encryption::RequestedEncryption;
use cairn_s3::{BucketName, Code, ObjectKey, S3Error, Timestamp};
use cairn_service::access::{BucketRequest, Entry, Writing};
use cairn_service::buckets::ListBuckets;
use cairn_service::{BucketAccess, Service};

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

/// The maximum number of actions in one question.
const ACTIONS_MAX: usize = 100;
/// The maximum number of buckets in a page. Each of them costs a read of the metadata.
const BUCKETS_MAX: usize = 100;

/// What the actions of a question are about.
enum Place {
    Buckets,
    Bucket(Box<BucketAccess>, Option<ObjectKey>),
    Other(String),
}

impl Place {
    /// Finds what a question is about.
    async fn of(
        question: &PermissionQuestion,
        service: &Service,
        origin: &Origin,
    ) -> ApiResult<Self> {
        let name = match (&question.bucket, &question.key, &question.resource) {
            (Some(name), _, None) => BucketName::parse_readable(name)?,
            (None, None, Some(arn)) => return Ok(Self::Other(arn.clone())),
            (None, None, None) => return Ok(Self::Buckets),
            _ => {
                let message = "name a bucket, a bucket and a key, or another resource";
                return Err(ApiError::invalid(message));
            }
        };
        Ok(Self::of_bucket(service, origin, &name, question.key.as_deref()).await?)
    }

    async fn of_bucket(
        service: &Service,
        origin: &Origin,
        name: &BucketName,
        key: Option<&str>,
    ) -> Result<Self, S3Error> {
        let key = key.map(str::to_owned).map(ObjectKey::parse).transpose()?;
        // The client goes on with S3 requests, in which the defaults of the bucket do not count as named.
        let request = BucketRequest {
            entry: Entry::S3,
            ..BucketRequest::new(origin, name)
        };
        let access = Box::new(service.open_bucket(&request).await?);
        Ok(Self::Bucket(access, key))
    }

    async fn allows(
        &self,
        service: &Service,
        origin: &Origin,
        action: &str,
    ) -> Result<bool, S3Error> {
        if let Some(action) = OperatorAction::find(action) {
            return Ok(service.identities.may_operate(origin, action));
        }
        let checked = match self {
            Self::Buckets => service
                .identities
                .check_own(origin, action, Resource::Buckets),
            // The credentials of a session of a user cannot call IAM, whatever its policies say.
            Self::Other(_) if origin.user.is_user_session() => return Ok(false),
            Self::Other(arn) => service
                .identities
                .check_own(origin, action, Resource::Other(arn)),
            Self::Bucket(access, key) => service.check_named(access, action, key.as_ref()).await,
        };
        match checked {
            Ok(()) => Ok(true),
            Err(refused) => match refused.code() {
                Code::AccessDenied | Code::MethodNotAllowed => Ok(false),
                _ => Err(refused),
            },
        }
    }

    /// Returns the headers with which a denied upload would be allowed. There are none if no header helps.
    async fn upload_headers(&self, service: &Service) -> Result<BTreeMap<String, String>, S3Error> {
        const ENCRYPTION: &str = "x-amz-server-side-encryption";
        let mut headers = BTreeMap::new();
        let Self::Bucket(access, Some(key)) = self else {
            return Ok(headers);
        };
        let demands = match service.write_demands(access, Writing::new(key)).await {
            Err(refused) if refused.status() < 500 => return Ok(headers),
            demands => demands?,
        };
        match demands.encryption {
            Some(RequestedEncryption::S3) => {
                headers.insert(ENCRYPTION.to_owned(), "AES256".to_owned());
            }
            Some(RequestedEncryption::Kms(kms)) => {
                headers.insert(ENCRYPTION.to_owned(), "aws:kms".to_owned());
                headers.extend(
                    kms.key
                        .map(|id| ("x-amz-server-side-encryption-aws-kms-key-id".to_owned(), id)),
                );
            }
            Some(RequestedEncryption::Customer(_)) | None => {}
        }
        if demands.only_creates {
            headers.insert("if-none-match".to_owned(), "*".to_owned());
        }
        Ok(headers)
    }

    /// Returns the folders of the bucket that the caller's own policies name, and in which it may read.
    async fn folders(&self, service: &Service, origin: &Origin) -> Vec<String> {
        let mut folders = Vec::new();
        let Self::Bucket(access, None) = self else {
            return folders;
        };
        for example in service
            .identities
            .example_keys(origin, &access.bucket().name)
        {
            // An example has `_` in place of each wildcard.
            let (Some(folder), Ok(key)) = (
                example.strip_suffix("/_"),
                ObjectKey::parse(example.clone()),
            ) else {
                continue;
            };
            let read = service.check_named(access, "s3:GetObject", Some(&key));
            if read.await.is_ok() {
                folders.push(format!("{folder}/"));
            }
        }
        folders
    }

    /// Returns what the quotas still allow. A caller who may only upload does not learn which objects exist.
    async fn upload_room(
        &self,
        service: &Service,
        origin: &Origin,
    ) -> Result<Option<UploadRoom>, S3Error> {
        let Self::Bucket(access, Some(key)) = self else {
            return Ok(None);
        };
        let sees_object = self.allows(service, origin, "s3:GetObject").await?
            || service
                .check_named(access, "s3:ListBucket", None)
                .await
                .is_ok();
        service
            .upload_room(access, sees_object.then_some(key))
            .await
    }
}

pub(super) async fn show(call: Call<routes::Caller>) -> ApiResult<Caller> {
    let user = &call.origin.user;
    let identities = &call.service.identities;
    let actions = OperatorAction::ALL.iter();
    let actions = actions.filter(|action| identities.may_operate(&call.origin, **action));
    Ok(Caller {
        arn: user.arn(),
        user_id: user.unique_id(),
        account: user.id.clone(),
        account_number: user.account().to_string(),
        operator: user.is_operator() && !user.is_temporary(),
        operator_actions: actions.map(|action| action.name().to_owned()).collect(),
        key_expires: user.expires.map(Timestamp::to_iso8601),
        temporary: user.is_temporary(),
        person: user.person().map(describe_person),
    })
}

/// Returns whether the caller may list a bucket of its account, or read or write some objects in that bucket.
async fn can_use(service: &Service, origin: &Origin, bucket: &str) -> ApiResult<bool> {
    let mut probes = vec![("s3:ListBucket", None)];
    let keys = service.identities.example_keys(origin, bucket);
    for key in keys
        .iter()
        .filter(|key| ObjectKey::parse((*key).clone()).is_ok())
    {
        probes.extend(["s3:GetObject", "s3:PutObject"].map(|action| (action, Some(key.as_str()))));
    }
    for (action, key) in probes {
        // The caller's own policies rule out most buckets without a read of the metadata.
        let resource = key.map_or(Resource::Bucket(bucket), |key| {
            Resource::Object(bucket, key)
        });
        if service
            .identities
            .check_own(origin, action, resource)
            .is_err()
        {
            continue;
        }
        let name = BucketName::parse_readable(bucket)?;
        let place = match Place::of_bucket(service, origin, &name, key).await {
            Err(error) if error.code() == Code::NoSuchBucket => return Ok(false),
            place => place?,
        };
        if place.allows(service, origin, action).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(super) async fn buckets(call: Call<routes::UsableBuckets>) -> ApiResult<UsableBuckets> {
    let service = &call.service;
    service.identities.check_usable_bucket_list(&call.origin)?;
    let mut page = UsableBuckets::default();
    let mut next = Some(call.query().get("after").unwrap_or_default().to_owned());
    while let Some(after) = next {
        let list = ListBuckets {
            region: None,
            prefix: String::new(),
            after,
            limit: LIST_BUCKETS_MAX,
        };
        let listed = service.list_buckets(&call.origin.user, list).await?;
        for bucket in listed.buckets {
            if page.buckets.len() == BUCKETS_MAX {
                // The name of any other bucket would be revealed.
                page.next = page.buckets.last().map(|last| last.name.clone());
                return Ok(page);
            }
            if can_use(service, &call.origin, &bucket.name).await? {
                let (name, created) = (bucket.name, bucket.created.to_iso8601());
                page.buckets.push(UsableBucket { name, created });
            }
        }
        next = listed.next;
    }
    Ok(page)
}

pub(super) async fn permissions(call: Call<routes::Permissions>) -> ApiResult<Permissions> {
    let question = call.document("a question")?;
    if question.actions.len() > ACTIONS_MAX {
        let message = format!("a question has at most {ACTIONS_MAX} actions");
        return Err(ApiError::invalid(message));
    }
    let service = &call.service;
    let place = Place::of(&question, service, &call.origin).await?;
    if let Some(key) = &question.kms_key {
        let action = "s3:PutEncryptionConfiguration";
        if !matches!(place, Place::Bucket(..))
            || !place.allows(service, &call.origin, action).await?
        {
            return Err(S3Error::new(Code::AccessDenied).into());
        }
        service.check_kms_key(key).await?;
    }
    let mut permissions = Permissions::default();
    for action in question.actions {
        if place.allows(service, &call.origin, &action).await? {
            permissions.allowed.push(action);
        } else if action == "s3:PutObject" {
            permissions.upload_headers = place.upload_headers(service).await?;
        } else if action == "s3:ListBucket" {
            permissions.folders = place.folders(service, &call.origin).await;
        }
    }
    let mut allowed = permissions.allowed.iter();
    if allowed.any(|action| action == "s3:PutObject") || !permissions.upload_headers.is_empty() {
        permissions.upload_room = place.upload_room(service, &call.origin).await?;
    }
    Ok(permissions)
}

pub(super) fn describe_person(person: &cairn_identity::person::Person) -> Person {
    Person {
        source: person.source.clone(),
        subject: person.subject.clone(),
        name: person.name.clone(),
    }
}
