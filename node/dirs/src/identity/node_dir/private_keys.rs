//! The two files with private keys, which are either PEM or sealed with the master key.

use cairn_host::{Fatal, files};
use cairn_keys::MasterKey;
use zeroize::Zeroizing;

use super::{AUTHORITY_KEY, KEY, NodeDir};
use crate::identity::sealed;

impl NodeDir {
    /// Reads a private key as PEM.
    pub(super) fn private_key(&self, name: &str) -> Result<Zeroizing<String>, Fatal> {
        let text = Zeroizing::new(self.get(name)?);
        if sealed::is_sealed(&text) {
            sealed::open(self.data_dir(), &self.dir.join(name), &text)
        } else {
            Ok(text)
        }
    }

    pub(super) fn put_private_key(
        &self,
        name: &str,
        pem: &str,
        master: Option<&MasterKey>,
    ) -> Result<(), Fatal> {
        let sealed = master.map(|key| sealed::seal(key, pem)).transpose()?;
        self.put(
            name,
            sealed.as_deref().unwrap_or(pem).as_bytes(),
            files::SECRET,
        )
    }

    pub(super) fn has_sealed_keys(&self) -> bool {
        self.get(KEY).is_ok_and(|text| sealed::is_sealed(&text))
    }

    /// Seals the private keys of a voter in all copies with the active key of `master`. Each file is replaced atomically, and
    /// both forms can be read, so the work can be interrupted. Releases before feature level 28 cannot read sealed keys.
    pub fn seal_keys(&self, master: &MasterKey) -> Result<(), Fatal> {
        let mut outcome = Ok(());
        for name in [AUTHORITY_KEY, KEY] {
            let pem = self.private_key(name)?;
            for dir in self.copies.iter().chain([&self.dir]) {
                outcome = outcome.and(sealed::keep(&dir.join(name), master, &pem));
            }
        }
        outcome
    }
}
