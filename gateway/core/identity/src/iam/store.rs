//! Reads and changes the records of accounts, and remembers what was read.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_data::metadata::CommitError;
use cairn_model::limits;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::entry::Command;
use cairn_world::lock;

use super::audit::{self, Difference};
use super::creator::Creator;
use super::directory::{Directory, KeyChange};
use super::documents::{
    GroupDocument, ManagedPolicy, ProviderDocument, Record as _, RoleDocument, UserDocument,
};
use super::error::{IamCode, IamError};
use super::identity::unreadable;
use super::keys::no_key;
use super::length::length_after;
use super::names::Stamp;
use super::promotions::{Confirmation, PendingMarks};
use super::request::{Account, Request, Target};
use super::users::Who;
use crate::caller::{Identity, Limited, Origin, account_of_user};
use crate::{Identities, trail, tuning};

/// The records of an account at one revision.
#[derive(Debug)]
pub(crate) struct Known {
    pub(super) revision: Bytes,
    pub(crate) directory: Directory,
    /// The length of the stored documents.
    length: usize,
    /// Whether two records may have one name, because they come from different sites.
    has_namesakes: bool,
}

impl Known {
    /// Returns the records that differ in a changed copy of the directory.
    pub(super) fn changes_in(
        &self,
        changed: &Directory,
    ) -> Result<Vec<wire::AccountRecord>, S3Error> {
        let records = changed.changes_since(&self.directory);
        records.map_err(|error| unreadable("a changed record", &error))
    }
}

/// What a query for the identity of a user has found.
type Found = Option<Arc<Limited>>;

/// What a gateway has read about accounts.
#[derive(Debug, Default)]
pub(crate) struct KnownAccounts {
    /// The accounts by ID.
    accounts: Mutex<BTreeMap<String, Arc<Known>>>,
    /// The identities by account and user ID, with the revision of the account at which they were read. `None` for a user
    /// that does not exist.
    identities: Mutex<BTreeMap<String, (Bytes, Found)>>,
    /// Held while an account is read, so that many requests for it need its memory once.
    reading: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<()>>>>,
    /// Held while changes are stored. Without it, many changes at the same time would refuse each other.
    turn: tokio::sync::Mutex<()>,
    pub(super) pending_marks: PendingMarks,
}

impl KnownAccounts {
    fn get(&self, account: &str) -> Option<Arc<Known>> {
        lock(&self.accounts).get(account).cloned()
    }

    /// Returns whether this gateway knows no other revision of an account.
    fn is_latest(&self, account: &str, known: &Known) -> bool {
        let latest = self.get(account);
        latest.is_none_or(|latest| latest.revision == known.revision)
    }

    fn put(&self, account: &str, known: &Arc<Known>) {
        let mut all = lock(&self.accounts);
        all.remove(account);
        let length: usize = all.values().map(|known| known.length).sum();
        if length + known.length > tuning::KNOWN_ACCOUNTS_LEN || all.len() >= tuning::CACHED_ROWS {
            all.clear();
        }
        all.insert(account.to_owned(), Arc::clone(known));
    }

    /// Returns the lock for reading an account.
    fn reading(&self, account: &str) -> Arc<tokio::sync::Mutex<()>> {
        let mut all = lock(&self.reading);
        if all.len() >= tuning::CACHED_ROWS {
            all.clear();
        }
        Arc::clone(all.entry(account.to_owned()).or_default())
    }

    /// Returns the identity of a user if it was read at this revision.
    pub(super) fn identity(&self, user: &str, revision: &Bytes) -> Option<Found> {
        let all = lock(&self.identities);
        let (known, limited) = all.get(user)?;
        (known == revision).then(|| limited.clone())
    }

    pub(super) fn put_identity(&self, user: String, revision: Bytes, found: &Found) {
        let mut all = lock(&self.identities);
        if all.len() >= tuning::CACHED_ROWS {
            all.clear();
        }
        all.insert(user, (revision, found.clone()));
    }
}

impl Identities {
    /// Returns the time and random bytes for a request.
    #[must_use]
    pub fn stamp(&self) -> Stamp {
        Stamp::draw(self.clock.as_ref(), self.entropy.as_ref())
    }

    /// Authorizes a request, and runs an operation on the records of the account. Its changes are stored. The
    /// operation runs again if another change came first.
    ///
    /// # Errors
    /// `AccessDenied`, the errors of the operation, and `ServiceUnavailable`.
    pub async fn administer<T: Send>(
        &self,
        origin: &Origin,
        account: Account<'_>,
        request: &Request,
        operation: impl Fn(&mut Directory) -> Result<T, IamError> + Send + Sync,
    ) -> Result<T, IamError> {
        let mut outcome = None;
        let mut attempt = |directory: &mut Directory| {
            outcome = Some(operation(directory)?);
            Ok(())
        };
        self.change_account(origin, account, request, &mut attempt)
            .await?;
        outcome.ok_or_else(|| S3Error::new(Code::InternalError).into())
    }

    /// The part of [`Self::administer`] that is not compiled again for each operation.
    #[boxed]
    async fn change_account(
        &self,
        origin: &Origin,
        account: Account<'_>,
        request: &Request,
        operation: &mut (dyn FnMut(&mut Directory) -> Result<(), IamError> + Send),
    ) -> Result<(), IamError> {
        let managed = match account {
            Account::Own => self.managed_account(origin, request).await?,
            Account::Named(_) => None,
        };
        let id = match (&managed, account) {
            (Some(id), _) => id.as_str(),
            (None, Account::Own) => origin.user.id.as_str(),
            (None, Account::Named(id)) => id,
        };
        trail::named(|| audit::named(id, request));
        let mut asked = request.clone();
        if managed.is_some() {
            asked.target = Target::User(Who::Root);
        }
        let (mut turn, mut confirmed) = (None, Confirmation::default());
        for _ in 0..tuning::ACCOUNT_TRIES {
            let known = self.account_to_change(id).await?;
            self.authorize_iam(origin, account, &asked, &known.directory)?;
            let mut changed = known.directory.clone();
            changed.creator = Creator::of(&origin.user, id);
            if managed.is_some() {
                let others = changed.name_root(id)?;
                operation(&mut changed)?;
                changed.hide_root(others)?;
            } else {
                operation(&mut changed)?;
            }
            let mut records = known.changes_in(&changed)?;
            if records.is_empty() && changed.key_changes.is_empty() {
                return Ok(());
            }
            if id == crate::users::ROOT {
                if self.remove_abandoned_marks(&known).await? {
                    continue;
                }
                let promoted =
                    self.guard_administrators(origin, &known.directory, &changed, &records)?;
                if !confirmed.covers(&promoted, &known.directory) {
                    // Revocations must not wait behind this change.
                    turn = None;
                    confirmed = self.announce(&known, promoted).await?;
                    continue;
                }
                if confirmed.remove_finished(&known.directory, &mut changed) {
                    records = known.changes_in(&changed)?;
                }
            }
            if turn.is_none() {
                turn = Some(self.records.turn.lock().await);
                if !self.records.is_latest(id, &known) {
                    continue;
                }
            }
            if self.store_changes(id, &known, changed, records).await? {
                return Ok(());
            }
        }
        Err(S3Error::new(Code::OperationAborted).into())
    }

    /// Returns the records of an account with unique names, and with the keys that have rows.
    #[boxed]
    async fn account_to_change(&self, id: &str) -> Result<Arc<Known>, IamError> {
        let mut known = self.account(id).await?;
        if known.as_ref().is_some_and(|known| known.has_namesakes) {
            // A site that accepts no writes must still answer reads.
            if let Err(error) = self.rename_namesakes(id).await {
                tracing::warn!(account = id, ?error, "two records still have one name");
            }
            known = self.account(id).await?;
        }
        let known = known.ok_or_else(|| IamError::missing("account", id))?;
        Ok(self.with_stored_keys(id, known).await?)
    }

    /// Renames the users, groups, roles and policies of an account whose name another site has given to another one.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn rename_namesakes(&self, account: &str) -> Result<(), IamError> {
        while let Some(known) = self.account(account).await?
            && known.has_namesakes
        {
            let mut changed = known.directory.clone();
            changed.rename_namesake();
            let records = known.changes_in(&changed)?;
            if records.is_empty() {
                break;
            }
            self.store_changes(account, &known, changed, records)
                .await?;
        }
        Ok(())
    }

    /// Returns the other account whose root user a request is about. An administrator of policies names such a user
    /// by the ID of its account, and can only manage its policies.
    #[boxed]
    async fn managed_account(
        &self,
        origin: &Origin,
        request: &Request,
    ) -> Result<Option<String>, S3Error> {
        let user = &origin.user;
        let Target::User(Who::Named(name)) = &request.target else {
            return Ok(None);
        };
        let may = user.manages_policies && matches!(user.identity, Identity::Root);
        let is_operator = name == crate::users::ROOT;
        if !may || is_operator || *name == user.id || !request.action.contains("UserPolic") {
            return Ok(None);
        }
        let own = self.account(&user.id).await?;
        let is_own = own.is_some_and(|own| own.directory.find::<UserDocument>(name).is_ok());
        if is_own {
            Ok(None)
        } else {
            Ok(self.account(name).await?.map(|_| name.clone()))
        }
    }

    /// Returns the records of an account, or `None` if there is no such account.
    #[boxed]
    pub(crate) async fn account(&self, id: &str) -> Result<Option<Arc<Known>>, S3Error> {
        if let Some(known) = self.recall(id).await? {
            return Ok(known);
        }
        let reading = self.records.reading(id);
        let _reading = reading.lock().await;
        // Another request may have read it in the meantime.
        if let Some(known) = self.recall(id).await? {
            return Ok(known);
        }
        let users = self.read_users().await?;
        let Some(root) = users.into_iter().find(|user| user.id == id) else {
            return Ok(None);
        };
        for _ in 0..tuning::ACCOUNT_TRIES {
            let directory = Directory::of(account_of_user(&root));
            if let Some(known) = self.read_account(id, directory).await? {
                let known = Arc::new(known);
                self.records.put(id, &known);
                return Ok(Some(known));
            }
        }
        Err(S3Error::new(Code::ServiceUnavailable))
    }

    /// Gives the users of a site the access keys that have rows. The result is not kept for the revision, because that stays
    /// the same when another site deletes a key.
    #[boxed]
    pub(super) async fn with_stored_keys(
        &self,
        id: &str,
        known: Arc<Known>,
    ) -> Result<Arc<Known>, S3Error> {
        let mut keys = Vec::new();
        let mut keys_after = Some(String::new());
        while keys_after.is_some() {
            let query = wire::GetAccount {
                account: id.to_owned(),
                keys_after,
                ..wire::GetAccount::default()
            };
            let Some(page) = self.metadata.account(query).await?.keys else {
                return Ok(known);
            };
            keys.extend(page.keys);
            keys_after = page.next;
        }
        let mut directory = known.directory.clone();
        directory.adopt_keys(&keys);
        Ok(Arc::new(Known {
            revision: known.revision.clone(),
            directory,
            ..*known
        }))
    }

    /// Returns what `account` returns, or `None` if the account has to be read for it.
    async fn recall(&self, id: &str) -> Result<Option<Option<Arc<Known>>>, S3Error> {
        let found = self.ask(id, 0, "").await?;
        if !found.exists {
            return Ok(Some(None));
        }
        let known = self.records.get(id);
        let known = known.filter(|known| known.revision == found.revision);
        Ok(known.map(Some))
    }

    async fn ask(&self, id: &str, kind: u32, after: &str) -> Result<wire::AccountAnswer, S3Error> {
        let query = wire::GetAccount {
            account: id.to_owned(),
            records: Vec::new(),
            kind,
            after: after.to_owned(),
            limit: limits::RECORDS_PER_ANSWER,
            keys_after: None,
        };
        Ok(self.metadata.account(query).await?)
    }

    /// Reads all records of an account. Returns `None` if the account has changed in the meantime.
    async fn read_account(
        &self,
        id: &str,
        mut directory: Directory,
    ) -> Result<Option<Known>, S3Error> {
        let (mut revision, mut length) = (None, 0);
        let kinds = [
            UserDocument::KIND,
            GroupDocument::KIND,
            RoleDocument::KIND,
            ManagedPolicy::KIND,
            ProviderDocument::KIND,
        ];
        for kind in kinds {
            let mut after = String::new();
            loop {
                let page = self.ask(id, kind, &after).await?;
                if *revision.get_or_insert_with(|| page.revision.clone()) != page.revision {
                    return Ok(None);
                }
                for record in page.records {
                    let loaded = directory.load(&record);
                    loaded.map_err(|error| unreadable(&record.name, &error))?;
                    length += record.document.len();
                    after = record.name;
                }
                if !page.truncated {
                    break;
                }
            }
        }
        Ok(Some(Known {
            revision: revision.unwrap_or_default(),
            has_namesakes: directory.clone().rename_namesake(),
            directory,
            length,
        }))
    }

    /// Stores the changes of an operation. Returns whether they were based on the current records.
    #[boxed]
    pub(super) async fn store_changes(
        &self,
        id: &str,
        known: &Known,
        mut changed: Directory,
        records: Vec<wire::AccountRecord>,
    ) -> Result<bool, IamError> {
        let difference = Difference {
            account: id,
            old: &known.directory,
            new: &changed,
        };
        let targets = difference.targets_if_audited(&records);
        let changes = std::mem::take(&mut changed.key_changes);
        changed.creator = Creator::default();
        let length = length_after(known.length, &known.directory, &changed, &records)?;
        let (keys, removed_keys) = self.key_rows(id, changes).await?;
        self.check_no_leak_returns(&known.directory, &keys, &removed_keys)
            .await?;
        let command = Command::ChangeAccount(wire::ChangeAccount {
            origin: None,
            account: id.to_owned(),
            revision: known.revision.clone(),
            records,
            keys,
            removed_keys,
        });
        let session = self.enter().await?;
        let reply = match trail::commit(targets, session.propose(command)).await {
            Ok(reply) => reply,
            // Another site may just have deleted one of the access keys.
            Err(CommitError::Refused {
                refusal: Refusal::RowChanged | Refusal::NoSuchUser,
                ..
            }) => return Ok(false),
            Err(CommitError::Refused {
                refusal: Refusal::UserConflict,
                ..
            }) => {
                let message = "Another user has this access key.";
                return Err(IamError::new(IamCode::EntityAlreadyExists, message));
            }
            Err(CommitError::Refused {
                refusal: Refusal::TooLarge,
                ..
            }) => {
                let message = "The record is too large. Remove policies or tags from it.";
                return Err(IamError::new(IamCode::LimitExceeded, message));
            }
            Err(refused) => return Err(S3Error::from(refused).into()),
        };
        let known = Known {
            revision: reply.version,
            has_namesakes: known.has_namesakes && changed.clone().rename_namesake(),
            directory: changed,
            length,
        };
        self.records.put(id, &Arc::new(known));
        // Their policies may have changed.
        self.users.clear();
        Ok(true)
    }

    /// Returns the rows of the access keys that a command creates or replaces, and the access keys that it
    /// removes.
    async fn key_rows(
        &self,
        account: &str,
        changes: Vec<KeyChange>,
    ) -> Result<(Vec<wire::User>, Vec<String>), IamError> {
        let (mut rows, mut removed) = (Vec::new(), Vec::new());
        for change in changes {
            match change {
                KeyChange::Remove { access_key } => removed.push(access_key),
                KeyChange::RequireAccountKey { access_key } => {
                    let row = self.key_row(&access_key).await?;
                    if !row.is_some_and(|row| row.id == account && row.user.is_empty()) {
                        return Err(no_key(&access_key));
                    }
                }
                KeyChange::SetStatus {
                    access_key,
                    is_inactive,
                } => {
                    let row = self.key_row(&access_key).await?;
                    let row = row.ok_or_else(|| IamError::missing("Access Key", &access_key))?;
                    let status = if is_inactive {
                        wire::KeyStatus::Inactive
                    } else {
                        wire::KeyStatus::Active
                    };
                    rows.push(wire::User {
                        status: status.into(),
                        ..row
                    });
                }
                KeyChange::Create {
                    access_key,
                    secret_key,
                    user,
                } => {
                    let secret_key = String::from_utf8_lossy(secret_key.as_bytes()).into_owned();
                    let row = wire::User {
                        id: account.to_owned(),
                        access_key,
                        secret_key,
                        user,
                        ..wire::User::default()
                    };
                    rows.push(Box::pin(self.seal_if_changed(row)).await?);
                }
            }
        }
        Ok((rows, removed))
    }

    /// Refuses to replace a key that was deactivated by itself by an equal one, as a script does that is run again.
    async fn check_no_leak_returns(
        &self,
        before: &Directory,
        new: &[wire::User],
        removed: &[String],
    ) -> Result<(), IamError> {
        for row in new.iter().filter(|row| removed.contains(&row.access_key)) {
            let owner = before.owner_of_key(&row.access_key);
            if owner.is_ok_and(|owner| owner.deactivated_keys.contains(&row.access_key))
                && let Some(stored) = self.key_row(&row.access_key).await?
                && stored.status() == wire::KeyStatus::Inactive
                && stored.sealed_secret == row.sealed_secret
            {
                let message = "This access key was deactivated and may have leaked. Choose another secret key, or run \
                               `cairn admin key activate`.";
                return Err(IamError::invalid(message));
            }
        }
        Ok(())
    }

    /// Returns the row of an access key, with an encrypted secret key.
    pub(crate) async fn key_row(&self, access_key: &str) -> Result<Option<wire::User>, S3Error> {
        let query = wire::GetUser {
            access_key: access_key.to_owned(),
            sealed: true,
        };
        Ok(self.metadata.user(query).await?.users.pop())
    }

    /// Returns when an access key was last used, in milliseconds since 1970, to about an hour. 0 if no use is recorded.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn key_used_ms(&self, access_key: &str) -> Result<u64, S3Error> {
        let row = self.key_row(access_key).await?;
        Ok(row.map_or(0, |row| row.used_ms))
    }
}
