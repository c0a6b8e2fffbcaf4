//! Personal keys: service accounts whose owner is a [person](crate::person) instead of a user.
//!
//! The record of each key has what was known about the person at the latest sign-in. A provider does not report who has left,
//! so the keys expire. Sites merge that field like any other: the later sign-in wins, and a deletion wins over both.

use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_objects::{Code, S3Error, SecretKey, Timestamp};
use cairn_policy::{OperatorAction, Resource, minio};
use zeroize::Zeroizing;

use super::directory::{Directory, Kept as _};
use super::documents::{Tag, UserDocument};
use super::error::{IamCode, IamError};
use super::identity::unreadable;
use super::keys::no_key;
use super::request::{Account, Request, Target};
use super::service_accounts::NewServiceAccount;
use super::users::Who;
use crate::caller::{Limited, LimitedKind, Origin};
use crate::person::Person;
use crate::users::{ROOT, User};
use crate::{Identities, own_policies, tuning};

/// The longest lifetime of a personal key in days.
pub const PERSONAL_KEY_DAYS_MAX: u64 = 90;
/// The maximum number of keys of a person. One command can change or delete that many.
const PER_PERSON_MAX: usize = 20;
/// The maximum number of all personal keys. They count as users, so some room must remain for those.
const TOTAL_MAX: usize = 4_000;
/// The tag with the name of a key.
const NAME: &str = "minio:name";
/// The tag with the description of a key.
const DESCRIPTION: &str = "minio:description";

/// A personal key that is to be created.
#[derive(Clone, Debug, Default)]
pub struct NewPersonalKey {
    /// The name, or an empty text.
    pub name: String,
    /// The description, or an empty text.
    pub description: String,
    /// The policy that limits the permissions of the person.
    pub policy: Option<String>,
    /// When the key expires. By default it lasts as long as it can.
    pub end_ms: Option<u64>,
    /// The access key and the secret key from another store. Only an administrator can choose them.
    pub chosen: Option<(String, SecretKey)>,
}

/// A new personal key, with the secret key that is shown only once.
pub struct CreatedKey {
    /// The access key.
    pub access_key: String,
    /// The secret key.
    pub secret_key: Zeroizing<String>,
    /// When the key expires.
    pub end_ms: u64,
}

impl std::fmt::Debug for CreatedKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "CreatedKey({}, ..)", self.access_key)
    }
}

/// A stored personal key.
#[derive(Clone, Debug)]
pub struct PersonalKey {
    /// The access key.
    pub access_key: String,
    /// The owner, as of the latest sign-in.
    pub person: Person,
    /// The name, or an empty text.
    pub name: String,
    /// The description, or an empty text.
    pub description: String,
    /// The policy that limits the permissions of the person.
    pub policy: Option<String>,
    /// When the key was created.
    pub created_ms: u64,
    /// When the key expires.
    pub end_ms: u64,
    /// Whether the key was deactivated.
    pub is_inactive: bool,
}

fn latest_end(created_ms: u64) -> Timestamp {
    Timestamp::from_millis(created_ms.saturating_add(PERSONAL_KEY_DAYS_MAX * 86_400_000))
}

fn too_late() -> IamError {
    let message = format!(
        "A personal key expires at most {PERSONAL_KEY_DAYS_MAX} days after it was created."
    );
    IamError::invalid(message)
}

impl UserDocument {
    /// Refuses an expiry that a personal key cannot have. `None` means never.
    pub(super) fn check_personal_expiry(&self, expires: Option<Timestamp>) -> Result<(), IamError> {
        let is_too_late = expires.is_none_or(|expires| expires > latest_end(self.created_ms));
        if self.person.is_some() && is_too_late {
            return Err(too_late());
        }
        Ok(())
    }

    fn personal_key(&self) -> Option<PersonalKey> {
        let person = self.person.clone()?;
        let key = self.keys.first();
        let access_key = key.map_or(&self.name, |key| &key.id).clone();
        let tag = |name: &str| {
            let found = self.tags.iter().find(|tag| tag.key == name);
            found.map(|tag| tag.value.clone()).unwrap_or_default()
        };
        Some(PersonalKey {
            person,
            name: tag(NAME),
            description: tag(DESCRIPTION),
            policy: self.own_policy().map(str::to_owned),
            created_ms: self.created_ms,
            end_ms: self.expiry_of(&access_key).map_or(0, Timestamp::millis),
            is_inactive: key.is_none_or(|key| key.is_inactive),
            access_key,
        })
    }

    /// Returns whether this personal key lacks what the source has said about its owner.
    fn is_behind(&self, person: &Person) -> bool {
        // An older release drops the field when it changes the record. The key then stays invalid, because that release
        // may have replaced the secret key.
        self.person.as_ref().is_some_and(|known| {
            known.confirmed_ms <= person.confirmed_ms && !known.says_the_same(person)
        })
    }
}

impl Directory {
    /// Returns the personal keys of all persons, the oldest first.
    #[must_use]
    pub fn personal_keys(&self) -> Vec<PersonalKey> {
        let users = UserDocument::all(self).values();
        let mut keys: Vec<_> = users.filter_map(|user| user.personal_key()).collect();
        keys.sort_by_key(|key| key.created_ms);
        keys
    }

    fn personal_key_record(&self, access_key: &str) -> Option<Arc<UserDocument>> {
        let is_it = |user: &&Arc<UserDocument>| {
            let own = user.keys.first().map_or(&user.name, |key| &key.id);
            user.person.is_some() && own == access_key
        };
        UserDocument::all(self).values().find(is_it).cloned()
    }

    fn check_new_personal_key(&self, person: &Person) -> Result<(), IamError> {
        let own = self.service_accounts_of(&person.id());
        let mut known = own.iter().filter_map(|key| key.person.as_ref());
        if known
            .any(|known| known.confirmed_ms > person.confirmed_ms && !known.says_the_same(person))
        {
            let message = "Your groups have changed since this session began. Sign in again.";
            return Err(S3Error::because(Code::AccessDenied, message).into());
        }
        let users = UserDocument::all(self).values();
        let message = if own.len() >= PER_PERSON_MAX {
            format!("A person has at most {PER_PERSON_MAX} access keys. Delete one first.")
        } else if users.filter(|user| user.person.is_some()).count() >= TOTAL_MAX {
            format!("A store has at most {TOTAL_MAX} personal keys.")
        } else {
            return Ok(());
        };
        Err(IamError::new(IamCode::LimitExceeded, message))
    }

    /// Deletes the record of a personal key with its access key.
    fn delete_personal_key(&mut self, record: &UserDocument) -> Result<(), IamError> {
        let who = Who::Named(record.name.clone());
        for key in &record.keys {
            self.delete_key(&who, &key.id)?;
        }
        self.remove::<UserDocument>(&record.id);
        Ok(())
    }
}

impl User {
    /// Returns the person that manages its own keys with these credentials. A session policy or a personal key does not allow
    /// that.
    #[must_use]
    pub fn key_owner(&self) -> Option<&Person> {
        let is_unlimited = self.is_person_session() && own_policies(self).session.is_none();
        self.person().filter(|_| is_unlimited)
    }
}

impl Identities {
    /// Returns the identity of a personal key, or `None` if its person has no access.
    pub(super) fn personal_identity(
        &self,
        all: &Directory,
        record: &UserDocument,
    ) -> Result<Option<Limited>, S3Error> {
        let Some(person) = &record.person else {
            return Ok(None);
        };
        let Some(owner) = self.identity_of_person(all, person) else {
            return Ok(None);
        };
        let owner = Limited {
            kind: LimitedKind::PersonalKey(Arc::new(person.clone())),
            ..owner
        };
        all.service_account(record, owner).map(Some)
    }

    /// Creates a personal key. The caller is a session of this person, or controls the administrators.
    ///
    /// # Errors
    /// `AccessDenied`, `ValidationError`, `MalformedPolicyDocument`, `LimitExceeded`, `EntityAlreadyExists`, and `ServiceUnavailable`.
    #[boxed]
    pub async fn create_personal_key(
        &self,
        origin: &Origin,
        person: &Person,
        key: &NewPersonalKey,
    ) -> Result<CreatedKey, IamError> {
        let stamp = self.stamp();
        let generated = || (stamp.access_key(), SecretKey::new(stamp.secret_key()));
        let (access_key, secret_key) = key.chosen.clone().unwrap_or_else(generated);
        if key.chosen.is_some() {
            self.check_operator(origin, OperatorAction::ControlAdministrators)?;
        }
        let texts = [(NAME, &key.name), (DESCRIPTION, &key.description)].into_iter();
        let tags = texts
            .filter(|(_, text)| !text.is_empty())
            .map(|(key, text)| Tag {
                key: key.to_owned(),
                value: text.clone(),
            });
        let new = NewServiceAccount {
            owner_id: person.id(),
            owner_name: person.id(),
            policy: key.policy.clone(),
            expires: key.end_ms.map(Timestamp::from_millis),
            tags: tags.collect(),
            access_key,
            secret_key,
        };
        let expires = self.add_personal_key(origin, person, &new).await?;
        Ok(CreatedKey {
            secret_key: String::from_utf8_lossy(new.secret_key.as_bytes())
                .into_owned()
                .into(),
            access_key: new.access_key,
            end_ms: expires.millis(),
        })
    }

    /// Creates a service account for a person, and returns when it expires.
    ///
    /// # Errors
    /// As [`Identities::create_personal_key`].
    #[boxed]
    pub async fn add_personal_key(
        &self,
        origin: &Origin,
        person: &Person,
        new: &NewServiceAccount,
    ) -> Result<Timestamp, IamError> {
        let stamp = self.stamp();
        let latest = latest_end(stamp.now_ms);
        let expires = new.expires.unwrap_or(latest.whole_second());
        if expires > latest {
            return Err(too_late());
        }
        let new = NewServiceAccount {
            owner_id: person.id(),
            owner_name: person.id(),
            expires: Some(expires),
            ..new.clone()
        };
        let request = Request::plain("iam:CreateAccessKey", Target::OwnKeys);
        let account = if origin.user.key_owner() == Some(person) {
            // A Deny usually names users, and the ARN of a person is not that of a user.
            let path = minio::keys_path(Some(&new.owner_name));
            let arn = format!(
                "arn:aws:iam::{}:user{path}{}",
                origin.user.account(),
                new.access_key
            );
            self.check_not_denied(origin, request.action, Resource::Other(&arn))?;
            Account::Own
        } else if origin.user.person().is_some_and(|own| own.is_same(person)) {
            let message = "A personal key or a session with a session policy cannot create access keys. Sign in without a policy.";
            return Err(S3Error::because(Code::AccessDenied, message).into());
        } else {
            // The key gets whatever the person gets later.
            self.check_operator(origin, OperatorAction::ControlAdministrators)?;
            Account::Named(ROOT)
        };
        self.delete_expired_personal_keys().await?;
        let created = self.administer(origin, account, &request, |all| {
            all.check_new_personal_key(person)?;
            all.create_service_account(&new, &stamp)?.person = Some(person.clone());
            Ok(expires)
        });
        created.await
    }

    /// Returns the records of the account, and the personal keys of the caller or of everybody.
    ///
    /// # Errors
    /// `AccessDenied`, `ServiceUnavailable`.
    #[boxed]
    pub async fn list_personal_keys(
        &self,
        origin: &Origin,
        whose: KeysOf,
    ) -> Result<(Directory, Vec<PersonalKey>), IamError> {
        let owner = origin.user.key_owner().filter(|_| whose == KeysOf::Caller);
        let request = match owner {
            Some(_) => Request::plain("iam:ListAccessKeys", Target::OwnKeys),
            None => Request::plain("iam:GetAccountAuthorizationDetails", Target::Account),
        };
        let all = self.administer(origin, Account::Own, &request, |all| Ok(all.clone()));
        let all = all.await?;
        let mut keys = all.personal_keys();
        keys.retain(|key| owner.is_none_or(|owner| owner.is_same(&key.person)));
        Ok((all, keys))
    }

    /// Deletes a personal key. Its person needs no permission for that, but a denial holds.
    ///
    /// # Errors
    /// `AccessDenied`, `NoSuchEntity`, `ServiceUnavailable`.
    #[boxed]
    pub async fn delete_personal_key(
        &self,
        origin: &Origin,
        access_key: &str,
    ) -> Result<(), IamError> {
        let found = self.root_directory().await?.personal_key_record(access_key);
        let owner = origin.user.key_owner().map(Person::id);
        let target = match &found {
            Some(record) if owner.is_some() && record.owner_id() == owner.as_deref() => {
                Target::OwnKeys
            }
            Some(record) => Target::User(Who::Named(record.name.clone())),
            None => Target::User(Who::Named(access_key.to_owned())),
        };
        let request = Request::plain("iam:DeleteAccessKey", target);
        let deleted = self.administer(origin, Account::Own, &request, |all| {
            // The permission was checked for this record, whatever has the access key now.
            let record = found
                .as_ref()
                .and_then(|found| UserDocument::all(all).get(&found.id));
            let record = record.cloned().ok_or_else(|| no_key(access_key))?;
            all.delete_personal_key(&record)
        });
        deleted.await
    }

    /// Gives the keys of a person what its source has just said. Nothing is written if they have that already.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn update_personal_keys(&self, person: &Person) -> Result<(), IamError> {
        let id = person.id();
        let is_behind =
            |key: &UserDocument| key.owner_id() == Some(id.as_str()) && key.is_behind(person);
        let update = |all: &mut Directory, key: &UserDocument| {
            all.edit::<UserDocument>(&key.name)?.person = Some(person.clone());
            Ok(())
        };
        self.change_keys_where(&is_behind, &update).await.map(drop)
    }

    /// Makes room for new keys, because nobody deletes the keys of a person who has left.
    async fn delete_expired_personal_keys(&self) -> Result<(), IamError> {
        let now_ms = self.clock.wall();
        let has_expired = |key: &UserDocument| {
            key.person.is_some() && latest_end(key.created_ms).millis() < now_ms
        };
        let delete = |all: &mut Directory, key: &UserDocument| all.delete_personal_key(key);
        self.change_keys_where(&has_expired, &delete)
            .await
            .map(drop)
    }

    /// Changes records of the account `root` in the name of the cluster, until none passes a test. Returns their names.
    async fn change_keys_where(
        &self,
        test: &(dyn Fn(&UserDocument) -> bool + Sync),
        change: &PersonalKeyChange<'_>,
    ) -> Result<Vec<String>, IamError> {
        let (mut names, mut conflicts) = (Vec::new(), 0);
        while conflicts < tuning::ACCOUNT_TRIES {
            let known = self.account(ROOT).await?;
            let has_any = |all: &Directory| UserDocument::all(all).values().any(|user| test(user));
            let Some(known) = known.filter(|known| has_any(&known.directory)) else {
                return Ok(names);
            };
            let known = self.with_stored_keys(ROOT, known).await?;
            let mut changed = known.directory.clone();
            let mut batch = Vec::new();
            for key in UserDocument::all(&known.directory).values() {
                if batch.len() < PER_PERSON_MAX && test(key) {
                    change(&mut changed, key)?;
                    batch.push(key.name.clone());
                }
            }
            let records = changed.changes_since(&known.directory);
            let records = records.map_err(|error| unreadable("a changed record", &error))?;
            if !records.is_empty() && self.store_changes(ROOT, &known, changed, records).await? {
                names.extend(batch);
            } else {
                conflicts += 1;
            }
        }
        Err(S3Error::new(Code::ServiceUnavailable).into())
    }
}

/// Whose personal keys are listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeysOf {
    /// Those of the caller if it is a person, and otherwise all.
    Caller,
    /// All.
    Everybody,
}

/// Changes the record of a personal key.
type PersonalKeyChange<'a> =
    dyn Fn(&mut Directory, &UserDocument) -> Result<(), IamError> + Sync + 'a;
