//! `/v1/caller` and `/v1/permissions`: the identity of the caller, and what it may do.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use cairn_api::caller::{
    Caller, PermissionQuestion, Permissions, Person, UsableBucket, UsableBuckets,
};
use cairn_identity::{OperatorAction, Origin};
use cairn_model::limits::LIST_BUCKETS_MAX;
use cairn_policy::Resource;
use cairn_requests::{json, trail};
use cairn_s3::encryption::RequestedEncryption;
use cairn_s3::{BucketName, Code, ObjectKey, S3Error, Timestamp};
use cairn_service::access::{BucketRequest, Entry, Writing};
use cairn_service::buckets::ListBuckets;
use cairn_service::{BucketAccess, Service};
use http::{Request, Response, StatusCode};
use utoipa::OpenApi;

use super::{DOCUMENT_LEN_MAX, admit_if, reply};
use crate::api_error::ApiError;
use crate::state::AdminState;

#[derive(OpenApi)]
#[openapi(paths(show, buckets, permissions))]
pub(super) struct Description;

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
    ) -> Result<Self, ApiError> {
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
}

/// Admits a request of any user that changes nothing.
async fn admit(
    gateway: &Arc<AdminState>,
    request: Request<Body>,
) -> Result<(bytes::Bytes, Origin), ApiError> {
    let admitted = admit_if(|_| Ok(()), gateway, request, DOCUMENT_LEN_MAX).await;
    trail::no_change();
    admitted
}

/// Shows who signs the request
///
/// Every caller may ask.
#[utoipa::path(
    get, path = "/v1/caller", operation_id = "caller", tag = "callers",
    responses((status = 200, body = Caller))
)]
pub(crate) async fn show(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (_, origin) = admit(&gateway, request).await?;
    let user = &origin.user;
    let identities = &gateway.service.identities;
    let actions = OperatorAction::ALL.iter();
    let actions = actions.filter(|action| identities.may_operate(&origin, **action));
    let caller = Caller {
        arn: user.arn(),
        user_id: user.unique_id(),
        account: user.id.clone(),
        account_number: user.account().to_string(),
        operator: user.is_operator() && !user.is_temporary(),
        operator_actions: actions.map(|action| action.name().to_owned()).collect(),
        key_expires: user.expires.map(Timestamp::to_iso8601),
        temporary: user.is_temporary(),
        person: user.person().map(describe_person),
    };
    reply(StatusCode::OK, &caller)
}

/// Returns whether the caller may list a bucket of its account, or read or write some objects in that bucket.
async fn can_use(service: &Service, origin: &Origin, bucket: &str) -> Result<bool, ApiError> {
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

/// Lists the buckets of the caller's account that its policies let it use
///
/// Every caller may ask, unless a policy explicitly denies `s3:ListAllMyBuckets`. A bucket is listed if the caller may list it,
/// or read or write some objects in it. Buckets that only a bucket policy or an ACL opens are not listed.
#[utoipa::path(
    get, path = "/v1/caller/buckets", operation_id = "usableBuckets", tag = "callers",
    params(("after" = Option<String>, Query, description = "The `next` of the previous page.")),
    responses((status = 200, body = UsableBuckets))
)]
pub(crate) async fn buckets(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let query = cairn_s3::Query::try_from(request.uri().query())?;
    let (_, origin) = admit(&gateway, request).await?;
    let service = &gateway.service;
    service.identities.check_usable_bucket_list(&origin)?;
    let mut page = UsableBuckets::default();
    let mut next = Some(query.get("after").unwrap_or_default().to_owned());
    while let Some(after) = next {
        let list = ListBuckets {
            region: None,
            prefix: String::new(),
            after,
            limit: LIST_BUCKETS_MAX,
        };
        let listed = service.list_buckets(&origin.user, list).await?;
        for bucket in listed.buckets {
            if page.buckets.len() == BUCKETS_MAX {
                // The name of any other bucket would be revealed.
                page.next = page.buckets.last().map(|last| last.name.clone());
                return reply(StatusCode::OK, &page);
            }
            if can_use(service, &origin, &bucket.name).await? {
                let (name, created) = (bucket.name, bucket.created.to_iso8601());
                page.buckets.push(UsableBucket { name, created });
            }
        }
        next = listed.next;
    }
    reply(StatusCode::OK, &page)
}

/// Shows which of some actions the caller may carry out
///
/// Every caller may ask.
#[utoipa::path(
    post, path = "/v1/permissions", operation_id = "permissions", tag = "callers",
    request_body(content = PermissionQuestion, example = json!({"actions": ["s3:GetObject", "s3:PutObject"], "bucket": "photos"})),
    responses((status = 200, body = Permissions))
)]
pub(crate) async fn permissions(
    State(gateway): State<Arc<AdminState>>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    let (document, origin) = admit(&gateway, request).await?;
    let question: PermissionQuestion =
        json::read(&document, "a question").map_err(ApiError::invalid)?;
    if question.actions.len() > ACTIONS_MAX {
        let message = format!("a question has at most {ACTIONS_MAX} actions");
        return Err(ApiError::invalid(message));
    }
    let service = &gateway.service;
    let place = Place::of(&question, service, &origin).await?;
    let mut permissions = Permissions::default();
    for action in question.actions {
        if place.allows(service, &origin, &action).await? {
            permissions.allowed.push(action);
        } else if action == "s3:PutObject" {
            permissions.upload_headers = place.upload_headers(service).await?;
        }
    }
    reply(StatusCode::OK, &permissions)
}

pub(super) fn describe_person(person: &cairn_identity::person::Person) -> Person {
    Person {
        source: person.source.clone(),
        subject: person.subject.clone(),
        name: person.name.clone(),
    }
}
