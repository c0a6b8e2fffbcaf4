//! For whom a job acts.
//!
//! A job can outlive the access key with which it was submitted, so its row names the user. Each step reads what this
//! user may do now. Conditions of policies see the circumstances of the submission, such as the address of the client.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_data::origin::Principal;
use cairn_identity::{Identity, LimitedKind, Origin, User};
use cairn_objects::{Code, S3Error};
use cairn_policy::{Context, Key, Plain};
use cairn_service::Service;
use serde::{Deserialize, Serialize};

/// The condition keys whose values a job keeps.
const KEPT: [Plain; 7] = [
    Plain::SourceIp,
    Plain::SecureTransport,
    Plain::UserAgent,
    Plain::RequestedRegion,
    Plain::S3TlsVersion,
    Plain::S3AuthType,
    Plain::S3SignatureVersion,
];

/// The submitter of a job, and the circumstances of the submission.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Submitter {
    /// The ID of the account.
    pub(super) account: String,
    /// The unique ID of the user, or an empty text for the root user of the account.
    pub(super) user: String,
    /// The ARN at the time of the submission, for operators.
    pub(super) arn: String,
    circumstances: Circumstances,
}

/// The values of condition keys by their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Circumstances(BTreeMap<String, String>);

impl Context for Circumstances {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        match key {
            Key::Plain(key) if index == 0 => {
                let value = self.0.get(key.name())?;
                Some(Cow::Borrowed(value))
            }
            _ => None,
        }
    }
}

impl Submitter {
    /// Describes the origin of a request.
    ///
    /// # Errors
    /// `AccessDenied` for a caller that has no permanent access key.
    pub(super) fn of(origin: &Origin) -> Result<Self, S3Error> {
        let user = &origin.user;
        let id = match &user.identity {
            Identity::Root => Some(String::new()),
            Identity::Limited(limited) if limited.kind == LimitedKind::User => {
                Some(limited.id.clone())
            }
            Identity::Limited(_) | Identity::Anonymous => None,
        };
        let Some(id) = id.filter(|_| !user.is_temporary()) else {
            let message =
                "A job can outlive temporary credentials. Submit it with a permanent access key.";
            return Err(S3Error::because(Code::AccessDenied, message));
        };
        let value = |key: &Plain| {
            let value = origin.conditions.value(&Key::Plain(*key), 0)?;
            Some((key.name().to_owned(), value.into_owned()))
        };
        Ok(Self {
            account: user.id.clone(),
            user: id,
            arn: user.arn(),
            circumstances: Circumstances(KEPT.iter().filter_map(value).collect()),
        })
    }
}

/// Stands for the cluster itself in the change log.
#[derive(Debug)]
pub(super) struct Cluster;

impl Principal for Cluster {
    fn arn(&self) -> String {
        "cairn".to_owned()
    }
}

/// Returns for whom a job acts, with the permissions that this identity has now. Without a submitter, that is the
/// cluster itself.
///
/// # Errors
/// `AccessDenied` if the user or the account does not exist any more, and `ServiceUnavailable`.
pub(super) async fn origin_of(
    service: &Service,
    submitter: Option<&Submitter>,
) -> Result<Origin, S3Error> {
    let Some(submitter) = submitter else {
        return Ok(Origin {
            user: Arc::new(User::cluster()),
            conditions: Arc::new(Circumstances::default()),
        });
    };
    let user = service
        .identities
        .present_user(&submitter.account, &submitter.user);
    let user = user.await?.ok_or_else(|| {
        let message = format!(
            "{} has submitted this job and does not exist any more.",
            submitter.arn
        );
        S3Error::because(Code::AccessDenied, message)
    })?;
    Ok(Origin {
        user: Arc::new(user),
        conditions: Arc::new(submitter.circumstances.clone()),
    })
}
