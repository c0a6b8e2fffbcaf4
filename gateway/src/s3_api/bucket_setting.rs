//! `GET`, `PUT` and `DELETE` of a bucket's settings, such as `/bucket?cors`

use cairn_import::{
    MeaningChange, change_bucket_policy, policy_for_minio_clients, policy_from_minio_client,
};
use cairn_s3::api::bucket_setting::{AWS_MEANING, POLICY_MEANING};
use cairn_s3::api::{Response, bucket_setting, configuration};
use cairn_s3::settings::{Kind, Setting};
use cairn_s3::{Code, S3Error};

use crate::call::Call;

pub(super) async fn answer(call: &Call, kind: Kind, document: &[u8]) -> Result<Response, S3Error> {
    let (service, access) = (call.service(), call.permit()?);
    match call.op.method() {
        _ if kind == Kind::BucketPolicy => Box::pin(answer_policy(call, document)).await,
        "PUT" if kind == Kind::Website && call.gateway.sites.is_empty() => {
            let message = "This gateway serves no websites, so the configuration would have no effect. Start it \
                           with --website-domain.";
            Err(S3Error::because(Code::NotImplemented, message))
        }
        "PUT" if kind == Kind::Notification => put_notification(call, document).await,
        "PUT" if kind == Kind::Replication => Box::pin(put_replication(call, document)).await,
        "PUT" => {
            let setting = bucket_setting::parse(kind, &call.head, document)?;
            let deletes = match &setting {
                // S3 has no other way to end the access logs of a bucket.
                Setting::BucketLogging(logging) => logging.target.is_none(),
                Setting::Tagging(tagging) => tagging.set.tags.is_empty(),
                _ => false,
            };
            if deletes {
                service.delete_setting(access, kind).await?;
            } else {
                service.put_setting(access, &setting).await?;
            }
            Ok(bucket_setting::stored(&setting))
        }
        "DELETE" => {
            service.delete_setting(access, kind).await?;
            Ok(configuration::removed())
        }
        _ => bucket_setting::render(&service.setting(access, kind).await?),
    }
}

/// Reads or changes the policy, which has other rules in a bucket that came from MinIO.
async fn answer_policy(call: &Call, document: &[u8]) -> Result<Response, S3Error> {
    let (service, access, kind) = (call.service(), call.permit()?, Kind::BucketPolicy);
    // Other clients get the stored conditions, so that a copy of the policy has the same effect in any bucket.
    let agent = call.head.headers().get(http::header::USER_AGENT);
    let is_minio_client = agent.is_some_and(|agent| agent.as_bytes().starts_with(b"MinIO"));
    if call.op.method() == "GET" {
        return bucket_setting::render(&match service.setting(access, kind).await? {
            Setting::BucketPolicy(stored) if is_minio_client => {
                Setting::BucketPolicy(policy_for_minio_clients(service, access, stored).await?)
            }
            stored => stored,
        });
    }
    let change = match call.head.header(POLICY_MEANING)? {
        None => MeaningChange::Keep,
        Some(AWS_MEANING) => MeaningChange::SwitchToAws,
        Some(other) => {
            let message = "The only meaning that can be chosen is aws.";
            return Err(S3Error::argument(POLICY_MEANING, other, message));
        }
    };
    if call.op.method() == "DELETE" {
        change_bucket_policy(service, access, None, change).await?;
        return Ok(configuration::removed());
    }
    let setting = bucket_setting::parse(kind, &call.head, document)?;
    let response = bucket_setting::stored(&setting);
    let Setting::BucketPolicy(mut policy) = setting else {
        return Err(S3Error::new(Code::InternalError));
    };
    if is_minio_client {
        policy = policy_from_minio_client(access.settings().policy.as_ref(), policy);
    }
    change_bucket_policy(service, access, Some(policy), change).await?;
    Ok(response)
}

/// Stores the replication rules of a bucket after a test object has arrived in each destination.
async fn put_replication(call: &Call, document: &[u8]) -> Result<Response, S3Error> {
    let setting = bucket_setting::parse(Kind::Replication, &call.head, document)?;
    let response = bucket_setting::stored(&setting);
    let Setting::Replication(rules) = setting else {
        return Err(S3Error::new(Code::InternalError));
    };
    let (replicator, own) = (&call.gateway.admin.replicator, &call.gateway.loopback);
    replicator.put_rules(own, call.permit()?, rules).await?;
    Ok(response)
}

/// Stores the notifications of a bucket after their targets have been checked. A configuration without any
/// deletes them.
async fn put_notification(call: &Call, document: &[u8]) -> Result<Response, S3Error> {
    let (service, access, kind) = (call.service(), call.permit()?, Kind::Notification);
    let setting = bucket_setting::parse(kind, &call.head, document)?;
    let Setting::Notification(notification) = &setting else {
        return Err(S3Error::new(Code::InternalError));
    };
    if notification.rules().next().is_none() {
        service.delete_setting(access, kind).await?;
        return Ok(bucket_setting::stored(&setting));
    }
    let skips = call.head.header("x-amz-skip-destination-validation")?;
    let skips = skips.is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let bucket = access.bucket().name.as_str();
    let request = call.id.map(|id| id.short()).unwrap_or_default();
    let targets = &call.gateway.admin.notifications;
    let checked = targets.check(service, notification, bucket, &request, skips);
    checked.await?;
    service.put_setting(access, &setting).await?;
    Ok(bucket_setting::stored(&setting))
}
