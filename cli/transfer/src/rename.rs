//! Renames objects inside of a bucket, for `cairn mv`.

mod dry_run;
mod folder;
mod job;
#[cfg(test)]
mod tests;

use cairn_api::commits::{Commit, CommitAction, CommitCopy, CommitOperation, Committed};
use cairn_api::routes;
use cairn_s3::client::ListingKind;
use cairn_world::Entropy as _;
use cairn_world::real::OsEntropy;
use serde::de::DeserializeOwned;

pub use self::folder::{MovedFolder, StartedMove};
use crate::listing::listing_path;
use crate::store::NO_HEADERS;
use crate::{HeaderList, ObjectName, RemoteStore, Result, StoreAnswer, TransferError};

const NAME_TAKEN: &str = "PreconditionFailed";
const NO_SOURCE: &str = "NoSuchKey";

/// What `cairn mv` was asked to do. Both names are in one bucket.
pub struct MoveOrder<'a> {
    /// The store.
    pub store: &'a RemoteStore<'a>,
    /// The object or the folder.
    pub from: ObjectName,
    /// Its new name.
    pub to: ObjectName,
    /// Whether objects at the new names are replaced.
    pub overwrites: bool,
}

/// An object that was renamed, or that a dry run would rename.
#[derive(Clone, Debug)]
pub struct MovedObject {
    /// The old name.
    pub from: ObjectName,
    /// The new name.
    pub to: ObjectName,
    /// Whether the new name had an object, if the store tells.
    pub replaced: Option<bool>,
}

/// Reads a response of the JSON API.
fn read<T: DeserializeOwned>(answer: StoreAnswer) -> Result<T> {
    serde_json::from_slice(&answer.success()?.body)
        .map_err(|error| TransferError::new("the answer", error))
}

fn random_text() -> String {
    format!("{:016x}", OsEntropy.next_u64())
}

impl MoveOrder<'_> {
    /// Renames one object. A prefix gets the last part of the old name.
    ///
    /// # Errors
    /// The store has not confirmed the rename.
    pub fn rename_object(&self) -> Result<MovedObject> {
        self.move_object(|to| self.rename(&self.from, to))
    }

    /// `step` renames the object or predicts the outcome, and returns whether an object is replaced.
    fn move_object(
        &self,
        step: impl FnOnce(&ObjectName) -> Result<Option<bool>>,
    ) -> Result<MovedObject> {
        self.from.check_is_object()?;
        let name = self.from.key.rsplit('/').next().unwrap_or_default();
        let to = self.to.joined(if self.to.is_folder() { name } else { "" });
        self.check_is_no_folder()?;
        let error = match step(&to) {
            Ok(replaced) => {
                let from = self.from.clone();
                return Ok(MovedObject { from, to, replaced });
            }
            Err(error) => error,
        };
        let why = match error.what.as_str() {
            NAME_TAKEN => format!("it was not moved, because {to} exists"),
            NO_SOURCE => "there is no such object. A folder needs --recursive".to_owned(),
            "InvalidStorageClass" => "this store cannot rename objects".to_owned(),
            _ => error.to_string(),
        };
        Err(TransferError::new(&self.from, why))
    }

    /// Refuses a new name that is also that of a folder. `mv` of a shell would move the object into the folder, so a loop over
    /// several objects would replace each with the next.
    fn check_is_no_folder(&self) -> Result<()> {
        if self.to.is_folder() || !self.overwrites {
            return Ok(());
        }
        let (to, folder) = (&self.to, self.to.as_folder());
        let first = [("max-keys", "1"), ("prefix", &folder.key)];
        let path = listing_path(&folder.bucket, ListingKind::Objects, &first);
        let answer = self.store.send("GET", &path, NO_HEADERS, &[])?;
        // A rename needs no permission to list.
        let listed = answer.listing(ListingKind::Objects);
        if listed.is_ok_and(|listed| !listed.objects.is_empty()) {
            let why = format!(
                "this is a folder, so nothing was moved. To move the object into the folder, write {folder}. To give the \
                 object the folder's name, add --no-clobber"
            );
            return Err(TransferError::new(to, why));
        }
        Ok(())
    }

    /// The move of a folder into its subfolder replaces only folder markers, because the other objects there belong to the
    /// folder that is being moved.
    fn may_replace(&self, to: &ObjectName) -> bool {
        let is_inward = self.from.is_folder() && self.to.key.starts_with(&self.from.key);
        self.overwrites && (to.is_folder() || !is_inward)
    }

    /// Returns whether an object was replaced. Other S3 stores do not tell.
    fn rename(&self, from: &ObjectName, to: &ObjectName) -> Result<Option<bool>> {
        let token = random_text() + &random_text();
        // `RenameObject` refuses the object that marks a folder.
        if from.is_folder() {
            let operation = CommitOperation {
                action: CommitAction::Rename(CommitCopy {
                    key: to.key.clone(),
                    from: from.key.clone(),
                    from_if_match: None,
                }),
                if_match: None,
                if_none_match: (!self.may_replace(to)).then(|| "*".to_owned()),
            };
            let commit = Commit::new(Some(token), &[operation]);
            let answer = self
                .store
                .submit(routes::Commit::new(&from.bucket), &commit)?;
            let committed: Committed = read(answer)?;
            return Ok(committed.results.first().and_then(|one| one.replaced));
        }
        let mut headers = HeaderList::from([
            ("x-amz-rename-source".into(), from.path()),
            ("x-amz-client-token".into(), token),
            // Cairn ignores this. MinIO takes a rename for an upload, and would empty the
            // destination if it did not refuse the class.
            ("x-amz-storage-class".into(), "UNCHANGED".into()),
        ]);
        if !self.may_replace(to) {
            headers.insert("if-none-match".into(), "*".into());
        }
        let path = format!("{}?renameObject=", to.path());
        let sent = self.store.send("PUT", &path, &headers, &[]);
        let answer = sent
            .map_err(|error| TransferError::new("the rename is not confirmed", error))?
            .success()?;
        if answer.headers.contains_key("etag") {
            let why = format!("it does not know renames, and has written an empty object to {to}");
            return Err(TransferError::new("the store", why));
        }
        // The page of a proxy has a body.
        if answer.body.is_empty() {
            let replaced = answer.headers.get("x-cairn-replaced");
            Ok(replaced.and_then(|text| text.parse().ok()))
        } else {
            Err(answer.refusal())
        }
    }

    fn object(&self, key: &str) -> ObjectName {
        ObjectName {
            bucket: self.from.bucket.clone(),
            key: key.to_owned(),
        }
    }
}
