//! Changes and removes access keys.

use cairn_identity::iam::documents::{Tag, UserDocument};
use cairn_identity::iam::{Directory, IamError, Stamp, Target};
use cairn_s3::Timestamp;
use http::StatusCode;
use serde::Deserialize;
use serde_json::Value;

use super::create::{end, own_policy};
use super::{DESCRIPTION, DISABLED_TAG, Key, NAME, Visible, tag};
use crate::minio_admin::ask::{Ask, Need, Reply};
use crate::minio_admin::error::AdminError;
use crate::minio_admin::users::{self, erase, needs_to_erase};

/// The document that changes an access key. What it leaves out stays.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
struct Changed {
    new_policy: Option<Value>,
    new_secret_key: String,
    new_status: String,
    new_name: String,
    new_description: String,
    new_expiration: Option<String>,
}

/// A new value of something that an access key can also lack.
struct Replacement<T>(Option<T>);

/// The changes of an access key.
struct Plan {
    tags: Vec<Tag>,
    policy: Option<Replacement<String>>,
    expires: Option<Replacement<Timestamp>>,
    is_inactive: Option<bool>,
    secret_key: Option<String>,
}

impl Plan {
    fn new(asked: Changed, now_ms: u64) -> Result<Self, AdminError> {
        let texts = [
            (NAME, &asked.new_name),
            (DESCRIPTION, &asked.new_description),
        ];
        let texts = texts.into_iter().filter(|(_, text)| !text.is_empty());
        let tags = texts.map(|(key, text)| tag(key, text));
        let policy = asked.new_policy.map(|policy| own_policy(Some(&policy)));
        let expires = asked.new_expiration.map(|text| end(Some(&text), now_ms));
        let status = Some(asked.new_status.as_str()).filter(|status| !status.is_empty());
        Ok(Self {
            tags: tags.collect::<Result<_, _>>()?,
            policy: policy.transpose()?.map(Replacement),
            expires: expires.transpose()?.map(Replacement),
            is_inactive: status.map(users::is_disabled).transpose()?,
            secret_key: Some(asked.new_secret_key).filter(|secret| !secret.is_empty()),
        })
    }

    /// Returns the permissions that the change of a key needs.
    fn needs(&self, ask: &Ask<'_>, key: &Key) -> Vec<Need> {
        let has_limits = self.policy.is_some() || self.expires.is_some();
        let is_account = key.user.is_service_account();
        let (target, steps) = if key.is_own(ask) {
            // Wider limits are as good as a new key.
            let is_new = has_limits || self.secret_key.is_some();
            let steps = vec![
                (is_new, "iam:CreateAccessKey"),
                (true, "iam:UpdateAccessKey"),
            ];
            (Target::OwnKeys, steps)
        } else {
            let is_updated = self.is_inactive.is_some() || has_limits && !is_account;
            let steps = vec![
                (!self.tags.is_empty(), "iam:TagUser"),
                (has_limits && is_account, "iam:PutUserPolicy"),
                (self.secret_key.is_some(), "iam:CreateAccessKey"),
                (is_updated, "iam:UpdateAccessKey"),
            ];
            (Target::User(key.holder()), steps)
        };
        let steps = steps.into_iter().filter(|(is_needed, _)| *is_needed);
        steps
            .map(|(_, action)| Need::new(action, target.clone()))
            .collect()
    }

    /// Changes what only a service account has.
    fn change_account(&self, all: &mut Directory, name: &str) -> Result<(), IamError> {
        all.tag::<UserDocument>(name, &self.tags)?;
        match self.is_inactive {
            Some(false) => all.untag::<UserDocument>(name, &[DISABLED_TAG.to_owned()])?,
            Some(true) => {
                let off = Tag {
                    key: DISABLED_TAG.to_owned(),
                    value: "true".to_owned(),
                };
                all.tag::<UserDocument>(name, &[off])?;
            }
            None => {}
        }
        match &self.policy {
            Some(Replacement(policy)) => all.set_own_policy(name, policy.as_deref()),
            None => Ok(()),
        }
    }

    fn run(&self, all: &mut Directory, key: &Key, stamp: &Stamp) -> Result<(), IamError> {
        key.check_current(all)?;
        let holder = key.holder();
        if let Some(Replacement(expires)) = &self.expires {
            all.set_key_expiry(&holder, &key.id, *expires)?;
        }
        if key.user.is_service_account() {
            self.change_account(all, &key.user.name)?;
        }
        if let Some(secret_key) = &self.secret_key {
            all.replace_secret(&holder, &key.id, secret_key, stamp)?;
        }
        match self.is_inactive {
            Some(is_inactive) => all.set_key_status(&holder, &key.id, is_inactive),
            None => Ok(()),
        }
    }
}

/// `POST update-service-account?accessKey=KEY`
pub(in crate::minio_admin) async fn update(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let visible = Visible::read(ask, "iam:UpdateAccessKey").await?;
    let asked: Changed = ask.open("changes of an access key").await?;
    let key = visible.key(ask)?;
    let stamp = ask.service.identities.stamp();
    let plan = Plan::new(asked, stamp.now_ms)?;
    // Bucket policies can allow a service account more than its owner, who has not seen the secret of an administrator's key.
    let has_known_secret = key.user.is_from_owner || key.user.person.is_some();
    if plan.secret_key.is_some() && !(key.is_own(ask) && has_known_secret) {
        ask.check_chosen_key()?;
    }
    if !key.user.is_service_account() && (!plan.tags.is_empty() || plan.policy.is_some()) {
        let message = "This access key was created with IAM. It has no name, description and policy of its own.";
        return Err(AdminError::invalid(message));
    }
    if plan.secret_key.is_some() && (plan.is_inactive.is_some() || key.is_inactive) {
        let message = "The access key is disabled, or will be. Change its secret key and its status one after the other.";
        return Err(AdminError::invalid(message));
    }
    let owner = visible.all.owner_of(&key.user);
    if plan.is_inactive == Some(false) && owner.is_some_and(|owner| owner.is_disabled()) {
        let message = format!("The user {} is disabled. Enable it first.", key.owner.name);
        return Err(AdminError::invalid(message));
    }
    ask.change(plan.needs(ask, &key), |all| plan.run(all, &key, &stamp))
        .await?;
    Ok(Reply::Done(StatusCode::NO_CONTENT))
}

/// `DELETE delete-service-account?accessKey=KEY`
pub(in crate::minio_admin) async fn remove(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let visible = Visible::read(ask, "iam:DeleteAccessKey").await?;
    let key = visible.key(ask)?;
    let (holder, is_account) = (key.holder(), key.user.is_service_account());
    let needs = if key.is_own(ask) {
        vec![Need::new("iam:DeleteAccessKey", Target::OwnKeys)]
    } else if is_account {
        needs_to_erase(&visible.all, &key.user)
    } else {
        vec![Need::new(
            "iam:DeleteAccessKey",
            Target::User(holder.clone()),
        )]
    };
    let removed = ask.change(&needs, |all| {
        key.check_current(all)?;
        if is_account {
            erase(all, &key.user.name)
        } else {
            all.delete_key(&holder, &key.id)
        }
    });
    removed.await?;
    Ok(Reply::Done(StatusCode::NO_CONTENT))
}
