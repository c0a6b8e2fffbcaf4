//! Changes and removes access keys.

use cairn_identity::iam::documents::{Tag, UserDocument};
use cairn_identity::iam::{Directory, IamError, Stamp, Who};
use cairn_policy::minio;
use http::StatusCode;
use serde::Deserialize;
use serde_json::Value;

use super::create::{end, own_policy};
use super::{DESCRIPTION, DISABLED_TAG, Key, NAME, find, tag};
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

/// The changes of the user that replaces an access key.
#[derive(Default)]
struct Plan {
    tags: Vec<Tag>,
    /// Inline policies to store, or to remove if there is no document.
    inline: Vec<(&'static str, Option<Value>)>,
    is_inactive: Option<bool>,
    secret_key: Option<String>,
}

impl Plan {
    fn new(ask: &Ask<'_>, asked: &Changed, parent: &str) -> Result<Self, AdminError> {
        let mut plan = Self::default();
        for (key, text) in [
            (NAME, &asked.new_name),
            (DESCRIPTION, &asked.new_description),
        ] {
            if !text.is_empty() {
                plan.tags.push(tag(key, text)?);
            }
        }
        if let Some(policy) = &asked.new_policy {
            plan.inline
                .push((minio::OWN_POLICY, own_policy(Some(policy), parent)?));
        }
        if let Some(text) = &asked.new_expiration {
            let end = end(Some(text), ask.service.identities.stamp().now_ms)?;
            let policy = end.map(|end| minio::ending(&end.to_iso8601()));
            plan.inline.push((minio::END_POLICY, policy));
        }
        if !asked.new_status.is_empty() {
            plan.is_inactive = Some(users::is_disabled(&asked.new_status)?);
        }
        if !asked.new_secret_key.is_empty() {
            ask.check_chosen_key()?;
            plan.secret_key = Some(asked.new_secret_key.clone());
        }
        Ok(plan)
    }

    /// Returns the permissions that IAM demands for the same steps.
    fn needs(&self, holder: &Who) -> Vec<Need> {
        let steps = [
            (!self.tags.is_empty(), "iam:TagUser"),
            (!self.inline.is_empty(), "iam:PutUserPolicy"),
            (self.secret_key.is_some(), "iam:CreateAccessKey"),
            (self.is_inactive.is_some(), "iam:UpdateAccessKey"),
        ];
        let steps = steps.into_iter().filter(|(is_needed, _)| *is_needed);
        let target = || cairn_identity::iam::Target::User(holder.clone());
        steps
            .map(|(_, action)| Need::new(action, target()))
            .collect()
    }

    /// Changes what only the user of an access key has.
    fn change_user(&self, all: &mut Directory, name: &str) -> Result<(), IamError> {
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
        for (policy, document) in &self.inline {
            match document {
                Some(document) => {
                    all.put_inline::<UserDocument>(name, policy, &document.to_string())?
                }
                None => drop(
                    all.edit::<UserDocument>(name)?
                        .policies
                        .inline
                        .remove(*policy),
                ),
            }
        }
        Ok(())
    }

    fn run(&self, all: &mut Directory, key: &Key, stamp: &Stamp) -> Result<(), IamError> {
        let holder = key.holder();
        if key.is_user() {
            self.change_user(all, &key.user.name)?;
        }
        if let Some(secret_key) = &self.secret_key {
            users::put_key(all, &holder, (&key.id, secret_key), stamp)?;
        }
        match self.is_inactive {
            Some(is_inactive) => all.set_key_status(&holder, &key.id, is_inactive),
            None => Ok(()),
        }
    }
}

/// `POST update-service-account?accessKey=KEY`
pub(in crate::minio_admin) async fn update(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let all = ask.directory().await?;
    let asked: Changed = ask.open("changes of an access key").await?;
    let key = find(&all, ask.need("accessKey")?)?;
    let plan = Plan::new(ask, &asked, &key.parent)?;
    let has_own = !plan.tags.is_empty() || !plan.inline.is_empty();
    if !key.is_user() && has_own {
        let message = "This access key was created with IAM. It has no name, description, policy and expiration of its own.";
        return Err(AdminError::invalid(message));
    }
    if plan.secret_key.is_some() && (plan.is_inactive.is_some() || key.is_inactive) {
        let message = "The access key is disabled, or will be. Change its secret key and its status one after the other.";
        return Err(AdminError::invalid(message));
    }
    let parent = users::find(&all, &key.parent).ok();
    let is_enabled = |user: &UserDocument| user.keys.iter().any(|key| !key.is_inactive);
    if plan.is_inactive == Some(false)
        && key.is_user()
        && parent.is_some_and(|user| !is_enabled(&user))
    {
        let message = format!("The user {} is disabled. Enable it first.", key.parent);
        return Err(AdminError::invalid(message));
    }
    let stamp = ask.service.identities.stamp();
    ask.change(plan.needs(&key.holder()), |all| plan.run(all, &key, &stamp))
        .await?;
    Ok(Reply::Done(StatusCode::NO_CONTENT))
}

/// `DELETE delete-service-account?accessKey=KEY`
pub(in crate::minio_admin) async fn remove(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let all = ask.directory().await?;
    let key = find(&all, ask.need("accessKey")?)?;
    if key.is_user() {
        let needs = needs_to_erase(&all, &key.user);
        ask.change(&needs, |all| erase(all, &key.user.name)).await?;
    } else {
        let holder = key.holder();
        let target = cairn_identity::iam::Target::User(holder.clone());
        let need = Need::new("iam:DeleteAccessKey", target);
        ask.change([need], |all| all.delete_key(&holder, &key.id))
            .await?;
    }
    Ok(Reply::Done(StatusCode::NO_CONTENT))
}
