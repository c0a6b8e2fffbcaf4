//! Renames objects inside of a bucket, for `cairn mv`.

mod folder;
mod job;

use cairn_world::Entropy as _;
use cairn_world::real::OsEntropy;
use serde_json::{Value, json};

pub use self::folder::MovedFolder;
use crate::store::NO_HEADERS;
use crate::{HeaderList, ObjectName, RemoteStore, Result, StoreAnswer, TransferError, escaped};

const NAME_TAKEN: &str = "PreconditionFailed";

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

fn random_text() -> String {
    format!("{:016x}", OsEntropy.next_u64())
}

impl MoveOrder<'_> {
    /// Renames one object, and returns its new name. A prefix gets the last part of the old one.
    ///
    /// # Errors
    /// The store has not confirmed the rename.
    pub fn rename_object(&self) -> Result<ObjectName> {
        self.from.check_is_object()?;
        let name = self.from.key.rsplit('/').next().unwrap_or_default();
        let to = self.to.joined(if self.to.is_folder() { name } else { "" });
        let Err(error) = self.rename(&self.from, &to) else {
            return Ok(to);
        };
        let why = match error.what.as_str() {
            NAME_TAKEN => format!("it was not moved, because {to} exists"),
            "NoSuchKey" => "there is no such object. A folder needs --recursive".to_owned(),
            "InvalidStorageClass" => "this store cannot rename objects".to_owned(),
            _ => error.to_string(),
        };
        Err(TransferError::new(&self.from, why))
    }

    fn rename(&self, from: &ObjectName, to: &ObjectName) -> Result<()> {
        let token = random_text() + &random_text();
        // `RenameObject` refuses the object that marks a folder.
        if from.is_folder() {
            let operation = json!({
                "rename": { "from": from.key, "key": to.key },
                "if_none_match": (!self.overwrites).then_some("*"),
            });
            let path = format!("/v1/buckets/{}/commit", escaped(&from.bucket));
            let commit = json!({ "token": token, "operations": [operation] });
            return self.post(&path, &commit)?.success().map(drop);
        }
        let mut headers = HeaderList::from([
            ("x-amz-rename-source".into(), from.path()),
            ("x-amz-client-token".into(), token),
            // Cairn ignores this. MinIO takes a rename for an upload, and would empty the
            // destination if it did not refuse the class.
            ("x-amz-storage-class".into(), "UNCHANGED".into()),
        ]);
        if !self.overwrites {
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
            Ok(())
        } else {
            Err(answer.refusal())
        }
    }

    fn post(&self, path: &str, document: &Value) -> Result<StoreAnswer> {
        self.store
            .send("POST", path, NO_HEADERS, document.to_string().as_bytes())
    }

    fn object(&self, key: &str) -> ObjectName {
        ObjectName {
            bucket: self.from.bucket.clone(),
            key: key.to_owned(),
        }
    }
}
