//! Remembers keys that the root user of an account has had, so that an outdated setting cannot make them valid again.
//!
//! The account `root` records its keys when they are replaced. Other accounts record their keys once a bootstrap file has
//! declared them. The history is a setting of the account, so it also outlives the removal of the account.

use cairn_keys::MasterKey;
use cairn_model::{limits, typed};
use cairn_wire::metadata::Header;

/// The fingerprints of up to [`limits::KEY_HISTORY_MAX`] pairs of an access key and a secret key. The first one is never
/// forgotten, and the others follow in the order of their addition.
#[derive(Clone, Debug)]
pub struct KeyHistory {
    master: Option<MasterKey>,
    fingerprints: Vec<String>,
}

impl KeyHistory {
    /// The name of the setting. Its value has the fingerprints, separated by commas.
    pub const SETTING: &str = "key_history";

    /// Reads the history in the settings of an account. A store that has no master key yet records nothing.
    #[must_use]
    pub fn read(settings: &[Header], master: Option<MasterKey>) -> Self {
        let stored = settings
            .iter()
            .filter(|setting| setting.name == Self::SETTING);
        let fingerprints = stored.flat_map(|setting| setting.value.split(','));
        Self {
            master,
            fingerprints: fingerprints.map(str::to_owned).collect(),
        }
    }

    /// Returns whether the history has these keys.
    #[must_use]
    pub fn contains(&self, access_key: &str, secret_key: &str) -> bool {
        self.fingerprint(access_key, secret_key)
            .is_some_and(|fingerprint| self.fingerprints.contains(&fingerprint))
    }

    /// Adds keys.
    pub fn add(&mut self, access_key: &str, secret_key: &str) {
        if !self.contains(access_key, secret_key) {
            self.fingerprints
                .extend(self.fingerprint(access_key, secret_key));
        }
        if self.fingerprints.len() > limits::KEY_HISTORY_MAX {
            self.fingerprints.remove(1);
        }
    }

    /// Adds the keys that a bootstrap file declares now. No number of later changes makes the history forget them.
    pub fn add_declared(&mut self, access_key: &str, secret_key: &str) {
        self.add(access_key, secret_key);
        let declared = self.fingerprint(access_key, secret_key);
        self.fingerprints
            .sort_by_key(|one| Some(one) != declared.as_ref());
    }

    /// Returns the setting that stores the history, or `None` for an empty history.
    #[must_use]
    pub fn setting(&self) -> Option<Header> {
        (!self.fingerprints.is_empty()).then(|| Header {
            name: Self::SETTING.to_owned(),
            value: self.fingerprints.join(","),
        })
    }

    /// White space around a secret key does not count, because gateways accept root's secret key with and without it.
    fn fingerprint(&self, access_key: &str, secret_key: &str) -> Option<String> {
        let master = self.master.as_ref()?;
        Some(master.fingerprint(access_key, typed::trim(secret_key)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(settings: &[Header]) -> KeyHistory {
        KeyHistory::read(settings, MasterKey::from_bytes(&[7; 32]))
    }

    #[test]
    fn a_full_history_has_the_declared_and_the_latest_keys_and_reveals_no_secret() {
        let mut history = read(&[]);
        assert_eq!(history.setting(), None);
        history.add("admin", "earlier");
        history.add_declared("admin", "declared");
        for number in 0..limits::KEY_HISTORY_MAX {
            history.add("admin", &format!("secret-{number}"));
            history.add("admin", &format!("secret-{number}\n"));
        }
        let stored = [history.setting().unwrap()];
        assert!(!stored[0].value.contains("secret"));
        let history = read(&stored);
        assert!(history.contains("admin", "secret-1"));
        assert!(history.contains("admin", "declared"));
        assert!(!history.contains("admin", "secret-0"));
        assert!(!history.contains("admins", "ecret-1"));
        let of_other_store = KeyHistory::read(&stored, MasterKey::from_bytes(&[8; 32]));
        assert!(!of_other_store.contains("admin", "secret-1"));
    }
}
