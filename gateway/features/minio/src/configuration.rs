//! Reads the server settings that `mc admin config set` has stored.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{Unreadable, Volume};

/// The name of the only or unnamed target of a subsystem.
const DEFAULT_TARGET: &str = "_";

/// The stored values, each under the name of the variable that overrides it.
pub type StoredSettings = BTreeMap<String, String>;

impl Volume {
    /// Reads the server settings. MinIO's defaults are stored too.
    ///
    /// # Errors
    /// A configuration that is damaged, encrypted or of an unknown form.
    pub fn configuration(&self) -> Result<StoredSettings, Unreadable> {
        let (root, key) = (self.system("config"), "config.json");
        let Some(document) = self.document(&root, key)? else {
            return Ok(StoredSettings::new());
        };
        let reason = "the configuration is encrypted or has an unknown form";
        parse(&document).ok_or_else(|| Unreadable::new(&root.join(key), reason))
    }
}

fn parse(document: &[u8]) -> Option<StoredSettings> {
    type Targets = BTreeMap<String, Option<Vec<Value>>>;
    let subsystems: BTreeMap<String, Option<Targets>> = serde_json::from_slice(document).ok()?;
    subsystems.get("api")?;
    let mut settings = StoredSettings::new();
    for (subsystem, targets) in subsystems {
        for (target, pairs) in targets.unwrap_or_default() {
            for pair in pairs.unwrap_or_default() {
                let (key, value) = (pair.get("key")?.as_str()?, pair.get("value")?.as_str()?);
                let mut name = format!("MINIO_{subsystem}_{key}").to_ascii_uppercase();
                if target != DEFAULT_TARGET {
                    name = format!("{name}_{target}");
                }
                settings.insert(name, value.to_owned());
            }
        }
    }
    Some(settings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_settings_get_the_names_of_their_variables() {
        let document = br#"{"api":{"_":[{"key":"root_access","value":"off"}]},"heal":{"_":null},
            "audit_webhook":{"siem":[{"key":"enable","value":"on"}]}}"#;
        let settings = parse(document).unwrap();
        assert_eq!(settings["MINIO_API_ROOT_ACCESS"], "off");
        assert_eq!(settings["MINIO_AUDIT_WEBHOOK_ENABLE_siem"], "on");
        for unknown in [&b"\x01\x8f\0\0"[..], b"{}", br#"{"version":"33"}"#] {
            assert_eq!(parse(unknown), None);
        }
    }
}
