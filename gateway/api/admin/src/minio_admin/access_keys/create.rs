//! Creates service accounts.

use cairn_identity::iam::documents::{ROOT_ID, Record as _, UserDocument};
use cairn_identity::iam::{Directory, IamCode, IamError, NewServiceAccount, Stamp, Target, Who};
use cairn_identity::person::Person;
use cairn_identity::users::ROOT;
use cairn_policy::minio;
use cairn_requests::trail;
use cairn_s3::Timestamp;
use cairn_s3::sigv4::SecretKey;
use http::StatusCode;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use super::{DESCRIPTION, DISABLED_TAG, NAME, NEVER, Owner, Visible, tag};
use crate::minio_admin::ask::{Ask, Need, Reply};
use crate::minio_admin::error::AdminError;
use crate::minio_admin::policies::converted;
use crate::minio_admin::users::is_disabled;

/// The time that Go has by default. It also stands for no end.
const ZERO: &str = "0001-01-01T00:00:00Z";

/// The maximum number of service accounts that a user can create for itself.
const OWN_MAX: usize = 100;
/// The number of users and service accounts from which on only administrators can create more.
const SHARED_MAX: usize = UserDocument::COUNT_MAX - 500;

/// The document that creates an access key.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub(super) struct NewKey {
    policy: Option<Value>,
    pub(super) target_user: String,
    #[serde(deserialize_with = "text_or_null")]
    access_key: String,
    #[serde(deserialize_with = "text_or_null")]
    secret_key: String,
    status: String,
    name: String,
    description: String,
    expiration: Option<String>,
}

/// MinIO's Python library sends `null` for keys that the server is to generate.
fn text_or_null<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

impl NewKey {
    /// Returns whether the access key is a generated one. `mc` generates 20 upper-case letters and digits itself, and then uses the
    /// key in the response.
    fn has_generated_key(&self) -> bool {
        let is_usual = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit();
        [0, 20].contains(&self.access_key.len()) && self.access_key.chars().all(is_usual)
    }

    fn into_account(self, owner: Owner, stamp: &Stamp) -> Result<NewServiceAccount, AdminError> {
        let text = |chosen: &str, generated: String| match chosen {
            "" => generated,
            chosen => chosen.to_owned(),
        };
        let texts = [(NAME, &self.name), (DESCRIPTION, &self.description)];
        let texts = texts.into_iter().filter(|(_, text)| !text.is_empty());
        let tags = texts.map(|(key, text)| tag(key, text));
        let tags = tags.chain(is_disabled(&self.status)?.then(|| tag(DISABLED_TAG, "true")));
        Ok(NewServiceAccount {
            owner_id: owner.id,
            owner_name: owner.name,
            policy: own_policy(self.policy.as_ref())?,
            expires: end(self.expiration.as_deref(), stamp.now_ms)?,
            tags: tags.collect::<Result<_, _>>()?,
            access_key: text(&self.access_key, stamp.access_key()),
            secret_key: SecretKey::new(text(&self.secret_key, stamp.secret_key())),
        })
    }
}

/// Reads when an access key ends. `None` means never.
pub(super) fn end(text: Option<&str>, now_ms: u64) -> Result<Option<Timestamp>, AdminError> {
    let Some(text) = text.filter(|text| ![NEVER, ZERO].contains(text)) else {
        return Ok(None);
    };
    let end = Timestamp::from_rfc3339(text).filter(|end| *end > Timestamp::from_millis(now_ms));
    let message = "The expiration of an access key is a time in the future.";
    end.map(Some).ok_or_else(|| AdminError::invalid(message))
}

/// Converts the own policy of a service account. As in MinIO, a document without a version and statements means none.
pub(super) fn own_policy(own: Option<&Value>) -> Result<Option<String>, AdminError> {
    let is_empty = |policy: &Value| {
        let has_nothing = |members: &serde_json::Map<String, Value>| {
            let is_blank = |value: &Value| value.is_null() || value == "" || *value == json!([]);
            members.values().all(is_blank)
        };
        policy.is_null() || policy.as_object().is_some_and(has_nothing)
    };
    let own = own.filter(|policy| !is_empty(policy));
    Ok(own.map(converted).transpose()?.map(|own| own.to_string()))
}

/// Returns the permissions that it takes to create a service account for another user.
fn needs(new: &NewServiceAccount) -> Vec<Need> {
    let is_of_root = new.owner_id == ROOT_ID;
    let (owner, name) = if is_of_root {
        (Who::Root, None)
    } else {
        (
            Who::Named(new.owner_name.clone()),
            Some(new.owner_name.as_str()),
        )
    };
    let place = || Target::Place("user", minio::keys_path(name), new.access_key.clone());
    let steps = [
        (true, "iam:CreateUser"),
        (!new.tags.is_empty(), "iam:TagUser"),
        // It gets permissions that no user has.
        (is_of_root, "iam:PutUserPolicy"),
    ];
    let steps = steps.into_iter().filter(|(is_needed, _)| *is_needed);
    let key = Need::new("iam:CreateAccessKey", Target::User(owner));
    let needs = steps.map(|(_, action)| Need::new(action, place()));
    needs.chain([key]).collect()
}

/// Keeps users from filling the account with their service accounts.
fn check_room(all: &Directory, owner_id: &str) -> Result<(), IamError> {
    let message = if all.service_accounts_of(owner_id).len() >= OWN_MAX {
        format!(
            "A user can create at most {OWN_MAX} service accounts for itself. Remove one first."
        )
    } else if all.named::<UserDocument>().count() >= SHARED_MAX {
        format!(
            "The account has {SHARED_MAX} users and service accounts. Only an administrator can add more."
        )
    } else {
        return Ok(());
    };
    Err(IamError::Refused(IamCode::LimitExceeded, message))
}

/// `PUT add-service-account`
pub(in crate::minio_admin) async fn create(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let caller = &ask.origin.user;
    let visible = Visible::read(ask, "iam:CreateAccessKey").await.map_err(|mut refused| {
        // Its person could, so the missing permission of an administrator would mislead.
        if refused.status == StatusCode::FORBIDDEN && caller.person().is_some() && caller.key_owner().is_none() {
            refused.message = "Access keys need a sign-in without a session policy. A personal key cannot create them.".into();
        }
        refused
    })?;
    let mut asked: NewKey = ask.open("an access key").await?;
    let owner = visible.owner(ask, &asked.target_user)?;
    let person = visible.person(ask, &asked.target_user);
    // All accounts share the access keys, so a tenant could take one that somebody else needs.
    let may_choose = owner.is_caller(ask) && person.is_none() && ask.origin.user.id == ROOT;
    if !may_choose || asked.has_generated_key() {
        asked = with_permitted_key(ask, asked)?;
    }
    store(ask, asked, owner, person).await
}

pub(super) async fn read(ask: &Ask<'_>) -> Result<NewKey, AdminError> {
    with_permitted_key(ask, ask.open("an access key").await?)
}

fn with_permitted_key(ask: &Ask<'_>, mut asked: NewKey) -> Result<NewKey, AdminError> {
    match ask.check_chosen_key() {
        Err(refused) if !asked.has_generated_key() => return Err(refused),
        Err(_) => asked.access_key.clear(),
        Ok(()) => {}
    }
    Ok(asked)
}

/// Creates an access key. `person` is the owner, if that is no user.
pub(super) async fn store(
    ask: &Ask<'_>,
    asked: NewKey,
    owner: Owner,
    person: Option<Person>,
) -> Result<Reply, AdminError> {
    let (is_own, is_inactive) = (owner.is_caller(ask), is_disabled(&asked.status)?);
    let stamp = ask.service.identities.stamp();
    let new = asked.into_account(owner, &stamp)?;
    let needs = if is_own {
        vec![Need::new("iam:CreateAccessKey", Target::OwnKeys)]
    } else {
        needs(&new)
    };
    let access_key = new.access_key.as_str();
    // Policies can grant something to a name, so a user that chooses its access key does not choose the name.
    let name = match ask.check_chosen_key() {
        Ok(()) => access_key.to_owned(),
        Err(_) => stamp.access_key(),
    };
    let create = |all: &mut Directory| {
        if is_own {
            check_room(all, &new.owner_id)?;
        }
        let account = all.create_service_account_as(&name, &new, &stamp)?;
        account.is_from_owner = is_own;
        Ok(account.expiry_of(access_key))
    };
    let expires = match &person {
        Some(person) => {
            let identities = &ask.service.identities;
            Some(
                identities
                    .add_personal_key(ask.origin, person, &new)
                    .await?,
            )
        }
        None => ask.change(&needs, create).await?,
    };
    trail::issued(access_key);
    if is_inactive {
        // Only a stored key has a status.
        let who = Who::Named(name.clone());
        ask.change(&needs, |all| all.set_key_status(&who, access_key, true))
            .await?;
    }
    Ok(Reply::Sealed(json!({ "credentials": {
        "accessKey": access_key,
        "secretKey": String::from_utf8_lossy(new.secret_key.as_bytes()),
        "expiration": expires.map_or_else(|| NEVER.to_owned(), Timestamp::to_iso8601),
    } })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_access_key_ends_in_the_future_or_never() {
        let now = Timestamp::from_rfc3339("2026-06-01T12:00:00Z")
            .unwrap()
            .millis();
        for never in [None, Some(NEVER), Some(ZERO)] {
            assert_eq!(end(never, now).unwrap(), None, "{never:?}");
        }
        assert!(end(Some("2026-06-01T12:00:01Z"), now).unwrap().is_some());
        for refused in [
            "2026-06-01T12:00:00Z",
            "2026-06-01T13:30:00+02:00",
            "soon",
            "",
        ] {
            assert!(end(Some(refused), now).is_err(), "{refused}");
        }
    }

    #[test]
    fn generated_keys_are_told_from_chosen_ones() {
        let is_generated = |access_key: &str| {
            let key = NewKey {
                access_key: access_key.to_owned(),
                ..NewKey::default()
            };
            key.has_generated_key()
        };
        assert!(is_generated("C10S02GO3JW7B5XSO2OS") && is_generated(""));
        assert!(!is_generated("annas-key") && !is_generated("c10s02go3jw7b5xso2os"));
    }

    #[test]
    fn only_a_blank_document_means_no_policy() {
        for blank in [
            Value::Null,
            json!({}),
            json!({ "Version": "", "Statement": null }),
        ] {
            assert_eq!(own_policy(Some(&blank)).unwrap(), None, "{blank}");
        }
        for wrong in [
            json!({ "Version": "2012-10-17", "Statement": [] }),
            json!({ "Statements": [{ "Effect": "Deny" }] }),
            json!("readonly"),
        ] {
            assert!(own_policy(Some(&wrong)).is_err(), "{wrong}");
        }
    }
}
