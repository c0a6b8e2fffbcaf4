//! For whom a job acts.
//!
//! The row of a job names the user and its access key. Each step reads what this key may do now, and the job pauses if the
//! key no longer works, because it may have leaked. Whoever resumes the job then vouches for it, so that it can outlive a
//! rotated key. Conditions of policies see the circumstances of the submission, such as the address of the client.

use std::sync::Arc;

use cairn_data::origin::Principal;
use cairn_identity::iam::KeyHolder;
use cairn_identity::{Identity, Origin, StoredConditions, User};
use cairn_objects::{Code, S3Error};
use cairn_service::Service;
use serde::{Deserialize, Serialize};

/// The submitter of a job, and the circumstances of the submission.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Submitter {
    /// The ID of the account.
    pub(super) account: String,
    /// The unique ID of the user, or an empty text for the root user of the account.
    pub(super) user: String,
    /// The ARN at the time of the submission, for operators.
    pub(super) arn: String,
    /// The access key that signed the submission. Older releases and schedules name none, and any key of the user will do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    access_key: Option<String>,
    circumstances: StoredConditions,
}

/// Which access keys of its submitter let a job work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum KeyRule {
    /// Only the key that signed the submission.
    #[default]
    Own,
    /// The job was paused for lack of a working key. If it is taken again, somebody has resumed it.
    Lacking,
    /// Any key, because the job was resumed although its own key does not work.
    Any,
}

/// Whether a job may work.
pub(super) enum Standing {
    /// It acts for this origin, and this rule holds from now on.
    Acting(Origin, KeyRule),
    /// It has to pause, for this reason.
    Locked(String),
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
            Identity::Limited(limited) => Some(limited.id.clone()),
            Identity::Anonymous => None,
        };
        let Some(id) = id.filter(|_| !user.is_temporary()) else {
            let message =
                "A job can outlive temporary credentials. Submit it with a permanent access key.";
            return Err(S3Error::because(Code::AccessDenied, message));
        };
        Ok(Self {
            account: user.id.clone(),
            user: id,
            arn: user.arn(),
            access_key: (!user.access_key.is_empty()).then(|| user.access_key.clone()),
            circumstances: StoredConditions::of(origin),
        })
    }

    /// Reads whether the job with this name may work now.
    ///
    /// # Errors
    /// `AccessDenied` if the user or the account does not exist any more, and `ServiceUnavailable`.
    pub(super) async fn standing(
        &self,
        service: &Service,
        job: &str,
        rule: KeyRule,
    ) -> Result<Standing, S3Error> {
        let own = self.access_key.as_deref();
        let tried: &[_] = match rule {
            KeyRule::Own => &[(own, KeyRule::Own)],
            KeyRule::Lacking => &[(own, KeyRule::Own), (None, KeyRule::Any)],
            KeyRule::Any => &[(None, KeyRule::Any)],
        };
        let identities = &service.identities;
        for &(key, rule) in tried {
            match identities
                .key_holder(&self.account, &self.user, key)
                .await?
            {
                KeyHolder::Active(user) => return Ok(Standing::Acting(self.origin(*user), rule)),
                KeyHolder::Locked => {}
                KeyHolder::Gone => return Err(self.gone()),
            }
        }
        let arn = &self.arn;
        let cause = match own {
            Some(key) if rule == KeyRule::Own => format!(
                "The access key {key}, with which {arn} submitted this job, no longer works."
            ),
            _ => format!("{arn} submitted this job, and has no access key that works."),
        };
        Ok(Standing::Locked(format!(
            "{cause} When this user has an active access key, continue with `cairn admin job resume {job}`."
        )))
    }

    fn origin(&self, user: User) -> Origin {
        // The logs name the key that has submitted the job.
        let access_key = self.access_key.clone().unwrap_or_default();
        Origin {
            user: Arc::new(User { access_key, ..user }),
            conditions: Arc::new(self.circumstances.clone()),
        }
    }

    fn gone(&self) -> S3Error {
        let message = format!(
            "{} has submitted this job and does not exist any more.",
            self.arn
        );
        S3Error::because(Code::AccessDenied, message)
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

/// Returns for whom a job acts outside of its steps, with the permissions that this identity has now. This needs no working
/// access key. Without a submitter, the job acts for the cluster itself.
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
            conditions: Arc::new(StoredConditions::default()),
        });
    };
    let user = service
        .identities
        .present_user(&submitter.account, &submitter.user);
    Ok(submitter.origin(user.await?.ok_or_else(|| submitter.gone())?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_submitter_of_an_older_release_names_no_access_key() {
        let stored = r#"{"account":"a","user":"AIDA","arn":"arn","circumstances":{"aws:SourceIp":"192.0.2.1"}}"#;
        let submitter: Submitter = serde_json::from_str(stored).unwrap();
        assert_eq!(submitter.access_key, None);
        assert_eq!(serde_json::to_string(&submitter).unwrap(), stored);
    }
}
