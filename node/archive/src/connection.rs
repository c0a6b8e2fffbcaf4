//! Opens the files of a target.

use std::sync::Arc;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_keys::MasterKey;
use cairn_remote::Secret;
use cairn_world::{Clock, Entropy};

use crate::ArchiveError;
use crate::files::{Bucket, Directory, Files};
use crate::names::TEMPORARY;
use crate::target::{Target, refusal};

/// Everything that is needed to use a target.
#[derive(Clone, Debug)]
pub struct Connection {
    /// The target.
    pub target: Target,
    /// The secret key for a bucket.
    pub secret_key: Option<Secret>,
    /// The session token, if the keys for the bucket are temporary.
    pub session_token: Option<Secret>,
    /// The master key of the store.
    pub master_key: MasterKey,
    /// The clock for signatures, timeouts and the rate limit.
    pub clock: Arc<dyn Clock>,
    /// The source of identifiers and salts.
    pub entropy: Arc<dyn Entropy>,
}

impl Connection {
    pub(crate) fn files(&self) -> Result<Arc<dyn Files>, ArchiveError> {
        self.target.check()?;
        match (&self.target, &self.secret_key) {
            (Target::Directory(path), _) => {
                Ok(Arc::new(Directory::new(path, Arc::clone(&self.entropy))))
            }
            (Target::Bucket(bucket), Some(secret)) => {
                let (token, clock) = (self.session_token.as_ref(), Arc::clone(&self.clock));
                Ok(Arc::new(Bucket::new(bucket, secret, token, clock)?))
            }
            (Target::Bucket(_), None) => Err(refusal("a bucket needs a secret key")),
        }
    }

    /// Writes an empty temporary file, by which a store can recognise its own bucket. Returns the object key.
    ///
    /// # Errors
    /// The target cannot be written.
    #[boxed]
    pub async fn write_probe(&self, name: &str) -> Result<String, ArchiveError> {
        let name = format!("{TEMPORARY}/{name}");
        self.files()?.write(&name, Bytes::new()).await?;
        Ok(match &self.target {
            Target::Directory(_) => name,
            Target::Bucket(bucket) => bucket.key(&name),
        })
    }

    /// Removes the file of [`Connection::write_probe`].
    ///
    /// # Errors
    /// The target does not allow it.
    #[boxed]
    pub async fn remove_probe(&self, name: &str) -> Result<(), ArchiveError> {
        self.files()?.remove(&format!("{TEMPORARY}/{name}")).await
    }
}
