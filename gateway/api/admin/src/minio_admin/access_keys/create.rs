//! Creates access keys.

use cairn_identity::iam::documents::{Tag, UserDocument};
use cairn_identity::iam::{Directory, IamCode, IamError, Stamp, Target, Who};
use cairn_policy::minio;
use cairn_requests::trail;
use cairn_s3::Timestamp;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use super::{DESCRIPTION, DISABLED_TAG, NAME, NEVER, check_inherited, parent, tag};
use crate::minio_admin::ask::{Ask, Need, Reply};
use crate::minio_admin::error::AdminError;
use crate::minio_admin::policies::converted;
use crate::minio_admin::users::is_disabled;

/// The time that Go has by default. It also stands for no end.
const ZERO: &str = "0001-01-01T00:00:00Z";

/// The document that creates an access key.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
struct NewKey {
    policy: Option<Value>,
    target_user: String,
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
    /// Returns whether the keys are generated ones. `mc` generates them itself, and then uses those in the response. It
    /// takes 20 upper-case letters and digits for the access key, and 40 characters for the secret key.
    fn has_generated_keys(&self) -> bool {
        let is_usual = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit();
        match (self.access_key.len(), self.secret_key.len()) {
            (0, 0) => true,
            (20, 40) => self.access_key.chars().all(is_usual),
            _ => false,
        }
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

/// Returns the inline policy for an access key with a policy of its own. It denies the rest of what the user may do.
/// The root user may do everything, so its access keys may do what their policies allow.
pub(super) fn own_policy(own: Option<&Value>, parent: &str) -> Result<Option<Value>, AdminError> {
    let own = own
        .filter(|policy| !policy.is_null())
        .map(converted)
        .transpose()?;
    match (own, parent) {
        (own, "") => Ok(Some(own.unwrap_or_else(minio::all))),
        (None, _) => Ok(None),
        (Some(own), parent) => {
            let own = minio::of_user(&own, parent).unwrap_or(own);
            let limits = minio::limits(&own);
            limits.map(Some).map_err(|why| {
                AdminError::invalid(format!("The access key cannot be limited: {why}."))
            })
        }
    }
}

/// The user that replaces an access key.
struct Plan {
    user: UserDocument,
    tags: Vec<Tag>,
    /// The user whose groups and policies it gets. An empty name stands for the root user.
    parent: String,
    inline: Vec<(&'static str, Value)>,
    secret_key: String,
    is_inactive: bool,
}

impl Plan {
    fn new(parent: String, asked: &NewKey, stamp: &Stamp) -> Result<Self, AdminError> {
        let generated = (stamp.access_key(), stamp.secret_key());
        let text = |chosen: &str, generated: String| match chosen {
            "" => generated,
            chosen => chosen.to_owned(),
        };
        let texts = [(NAME, &asked.name), (DESCRIPTION, &asked.description)];
        let texts = texts.into_iter().filter(|(_, text)| !text.is_empty());
        let tags = texts.map(|(key, text)| tag(key, text));
        let is_inactive = is_disabled(&asked.status)?;
        let tags = tags.chain(is_inactive.then(|| tag(DISABLED_TAG, "true")));
        let end = end(asked.expiration.as_deref(), stamp.now_ms)?;
        let end = end.map(|end| (minio::END_POLICY, minio::ending(&end.to_iso8601())));
        let own = own_policy(asked.policy.as_ref(), &parent)?;
        let own = own.map(|policy| (minio::OWN_POLICY, policy));
        Ok(Self {
            tags: tags.collect::<Result<_, _>>()?,
            user: UserDocument {
                id: stamp.id("AIDA"),
                name: text(&asked.access_key, generated.0),
                path: minio::keys_path(Some(parent.as_str()).filter(|parent| !parent.is_empty())),
                created_ms: stamp.now_ms,
                ..UserDocument::default()
            },
            parent,
            inline: end.into_iter().chain(own).collect(),
            secret_key: text(&asked.secret_key, generated.1),
            is_inactive,
        })
    }

    /// Returns the permissions that IAM demands for the same steps.
    fn needs(&self, all: &Directory) -> Vec<Need> {
        let place = || Target::Place("user", self.user.path.clone(), self.user.name.clone());
        let need = |action| Need::new(action, place());
        let parent = Some(self.parent.as_str()).filter(|parent| !parent.is_empty());
        let parent = parent.and_then(|parent| all.find::<UserDocument>(parent).ok());
        let attached = parent
            .into_iter()
            .flat_map(|parent| all.attached(&parent.policies));
        let attached = attached
            .map(|policy| need("iam:AttachUserPolicy").with_policy(&all.arn_of_managed(&policy)));
        let groups = parent.into_iter().flat_map(|parent| all.groups_of(parent));
        let groups = groups.map(|group| Need::group("iam:AddUserToGroup", &group.name));
        let tags = self.tags.first().map(|_| need("iam:TagUser"));
        let own = ["iam:CreateUser", "iam:PutUserPolicy", "iam:CreateAccessKey"].map(need);
        let status = self.is_inactive.then(|| need("iam:UpdateAccessKey"));
        attached
            .chain(groups)
            .chain(tags)
            .chain(status)
            .chain(own)
            .collect()
    }

    fn run(&self, all: &mut Directory, stamp: &Stamp) -> Result<(), IamError> {
        let name = self.user.name.as_str();
        all.create_user(&self.user, &self.tags)?;
        if !self.parent.is_empty() {
            let parent = all.find::<UserDocument>(&self.parent)?.clone();
            let inherited = &parent.policies.inline;
            if self
                .inline
                .iter()
                .any(|(name, _)| inherited.contains_key(*name))
            {
                let message = format!(
                    "The user {} has a policy with a name that access keys need.",
                    self.parent
                );
                return Err(IamError::Refused(IamCode::InvalidInput, message));
            }
            all.edit::<UserDocument>(name)?.inherit(&parent);
        }
        for (policy, document) in &self.inline {
            all.put_inline::<UserDocument>(name, policy, &document.to_string())?;
        }
        check_inherited(all, &[name.to_owned()])?;
        let who = Who::Named(name.to_owned());
        all.import_key(&who, name, &self.secret_key, stamp)
            .map(drop)
    }
}

/// `PUT add-service-account`
pub(in crate::minio_admin) async fn create(ask: &Ask<'_>) -> Result<Reply, AdminError> {
    let all = ask.directory().await?;
    let mut asked: NewKey = ask.open("an access key").await?;
    match ask.check_chosen_key() {
        Err(refused) if !asked.has_generated_keys() => return Err(refused),
        Err(_) => {
            asked.access_key.clear();
            asked.secret_key.clear();
        }
        Ok(()) => {}
    }
    let stamp = ask.service.identities.stamp();
    let plan = Plan::new(parent(ask, &all, &asked.target_user)?, &asked, &stamp)?;
    let created = ask.change(plan.needs(&all), |all| plan.run(all, &stamp));
    created.await?;
    trail::issued(&plan.user.name);
    if plan.is_inactive {
        // Only a stored key has a status.
        let name = &plan.user.name;
        let who = Who::Named(name.clone());
        let need = Need::user("iam:UpdateAccessKey", name);
        ask.change([need], |all| all.set_key_status(&who, name, true))
            .await?;
    }
    let expiration = asked.expiration.as_deref().unwrap_or(NEVER);
    Ok(Reply::Sealed(json!({ "credentials": {
        "accessKey": plan.user.name,
        "secretKey": plan.secret_key,
        "expiration": expiration,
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
        let is_generated = |access_key: &str, secret_key: &str| {
            let key = NewKey {
                access_key: access_key.to_owned(),
                secret_key: secret_key.to_owned(),
                ..NewKey::default()
            };
            key.has_generated_keys()
        };
        let secret = "x".repeat(40);
        assert!(is_generated("C10S02GO3JW7B5XSO2OS", &secret) && is_generated("", ""));
        assert!(!is_generated("C10S02GO3JW7B5XSO2OS", "my-secret"));
        assert!(!is_generated("annas-key", &secret));
    }

    #[test]
    fn an_own_policy_only_limits_an_access_key() {
        let allow = json!({ "Version": "2012-10-17", "Statement": [
            { "Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::a/*" },
        ] });
        let of_user = own_policy(Some(&allow), "anna").unwrap().unwrap();
        let effects = minio::statements(&of_user).iter();
        assert!(
            effects
                .map(|one| &one["Effect"])
                .all(|effect| effect == "Deny")
        );
        assert_eq!(own_policy(None, "anna").unwrap(), None);
        assert_eq!(
            own_policy(Some(&Value::Null), "").unwrap(),
            Some(minio::all())
        );
    }
}
