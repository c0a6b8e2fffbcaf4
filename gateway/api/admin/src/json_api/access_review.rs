//! `GET /v1/buckets?public` and `?naming`: which buckets of all accounts are public, and which policies name a user.

use cairn_api::anonymous::AnonymousSummary;
use cairn_api::routes;
use cairn_api::usage::{AccessReview, NamingStatement, PublicBucket, Usage};
use cairn_identity::{OperatorAction, account_of_user};
use cairn_model::typed;
use cairn_policy::{Mention, SoughtUser, minio};
use cairn_s3::{BucketName, Code};
use cairn_service::BucketAccess;
use cairn_service::access::BucketRequest;
use serde_json::Value;

use super::anonymous;
use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

/// Reviews the buckets of a page, if the request asks for it.
pub(super) async fn review(
    call: &Call<routes::BucketUsages>,
    buckets: &[Usage],
) -> ApiResult<Option<AccessReview>> {
    let (service, query) = (&call.service, call.query());
    let finds_public = query.get("public").map_or(Ok(false), typed::switch);
    let finds_public = finds_public.map_err(|why| ApiError::invalid(format!("public: {why}")))?;
    let invalid = || {
        ApiError::invalid(
            "the ARN must be that of a user, a person, or the root user of an account",
        )
    };
    let sought = query
        .get("naming")
        .map(|arn| SoughtUser::parse(arn).ok_or_else(invalid));
    let mut sought = sought.transpose()?;
    if !finds_public && sought.is_none() {
        return Ok(None);
    }
    service
        .identities
        .check_operator(&call.origin, OperatorAction::ReadAccounts)?;
    let accounts = service.identities.read_users().await?;
    if let Some(user) = &mut sought {
        let account = accounts
            .iter()
            .find(|row| account_of_user(row) == user.account);
        user.canonical_id = account.map(|row| row.id.as_str());
        user.id = query.non_empty("user_id");
    }
    let mut review = AccessReview::default();
    for usage in buckets {
        let name = BucketName::parse(&usage.name)?;
        let bucket = match service
            .open_bucket(&BucketRequest::new(&call.origin, &name))
            .await
        {
            Err(error) if error.code() == Code::NoSuchBucket => continue,
            opened => opened?,
        };
        if bucket.settings().is_unreadable() {
            review.unreadable.push(usage.name.clone());
            continue;
        }
        if let Some(user) = &sought {
            review.statements.extend(statements(&bucket, user));
        }
        if finds_public {
            let report = anonymous::report(service, &bucket).await?;
            if report.access != AnonymousSummary::Private {
                let account = bucket.bucket().owner.clone();
                review.public.push(PublicBucket { account, report });
            }
        }
    }
    Ok(Some(review))
}

fn statements(bucket: &BucketAccess, user: &SoughtUser<'_>) -> Vec<NamingStatement> {
    let Some((policy, text)) = bucket.settings().policy_with_text() else {
        return Vec::new();
    };
    // The text has been parsed as a policy, so it is valid JSON.
    let document: Value =
        serde_json::from_str(text.trim_start_matches('\u{feff}')).unwrap_or_default();
    let documents = minio::statements(&document);
    let describe = |(number, mention): (usize, Mention)| NamingStatement {
        bucket: bucket.bucket().name.clone(),
        account: bucket.bucket().owner.clone(),
        statement: number,
        named_by: mention.name().to_owned(),
        document: documents
            .get(number - 1)
            .map(Value::to_string)
            .unwrap_or_default(),
    };
    user.mentions_in(policy).into_iter().map(describe).collect()
}
