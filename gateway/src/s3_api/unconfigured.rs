//! The operations on settings of buckets that cannot be configured.
//!
//! ```text
//!   Get…      the default value, or the error for a setting that does not exist
//!   Delete…   404, because there is no configuration with this ID
//!   Put…      200 if the request contains the current value, otherwise 501
//! ```
//!
//! Nothing is stored for these settings, so one table contains all their operations. A setting of a
//! bucket that becomes configurable moves to `cairn_objects::settings`, and [`super::bucket_setting`]
//! answers its operations.

use cairn_s3::api::{Response, configuration};
use cairn_s3::{Code, Op, S3Error};

use crate::call::Call;

/// How an operation is answered.
enum Answer {
    /// With the error for a setting that does not exist.
    Missing(Code),
    /// With an empty root element.
    Empty(&'static str),
    /// With an empty list of configurations.
    EmptyList(&'static str),
    /// With a fixed document.
    Document(fn() -> Response),
    /// Whether the bucket policy or the access control list gives access to the public.
    PolicyStatus,
    /// With 200 if the request contains the default value.
    Unchanged,
}

use Answer::{Document, Empty, EmptyList, Missing, PolicyStatus, Unchanged};

const TABLE: &[(Op, Answer)] = &[
    (
        Op::GetBucketAccelerateConfiguration,
        Empty("AccelerateConfiguration"),
    ),
    (Op::GetBucketPolicyStatus, PolicyStatus),
    (
        Op::GetBucketRequestPayment,
        Document(configuration::request_payment),
    ),
    (
        Op::GetBucketAnalyticsConfiguration,
        Missing(Code::NoSuchConfiguration),
    ),
    (
        Op::GetBucketIntelligentTieringConfiguration,
        Missing(Code::NoSuchConfiguration),
    ),
    (
        Op::GetBucketMetricsConfiguration,
        Missing(Code::NoSuchConfiguration),
    ),
    (
        Op::ListBucketAnalyticsConfigurations,
        EmptyList("ListBucketAnalyticsConfigurationResult"),
    ),
    (
        Op::ListBucketIntelligentTieringConfigurations,
        EmptyList("ListBucketIntelligentTieringConfigurationsOutput"),
    ),
    (
        Op::ListBucketMetricsConfigurations,
        EmptyList("ListMetricsConfigurationsResult"),
    ),
    (
        Op::DeleteBucketAnalyticsConfiguration,
        Missing(Code::NoSuchConfiguration),
    ),
    (
        Op::DeleteBucketIntelligentTieringConfiguration,
        Missing(Code::NoSuchConfiguration),
    ),
    (
        Op::DeleteBucketMetricsConfiguration,
        Missing(Code::NoSuchConfiguration),
    ),
    (Op::PutBucketRequestPayment, Unchanged),
];

/// Answers an operation in the table.
///
/// # Errors
/// `NotImplemented` for other operations, and for a request that would change a setting.
pub(super) async fn answer(call: &Call, document: &[u8]) -> Result<Response, S3Error> {
    let row = TABLE.iter().find(|(op, _)| *op == call.op);
    let Some((op, answer)) = row else {
        return Err(S3Error::not_implemented(call.op.name()));
    };
    let (service, access) = (call.service(), call.permit()?);
    Ok(match answer {
        Missing(code) => return Err(S3Error::new(*code)),
        Empty(root) => configuration::empty(root),
        EmptyList(root) => configuration::empty_list(root),
        Document(document) => document(),
        PolicyStatus => configuration::policy_status(service.is_public(access).await?),
        Unchanged => {
            configuration::check_unchanged(*op, document)?;
            configuration::stored()
        }
    })
}
