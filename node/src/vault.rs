//! The certificates and credentials for the connection to Vault, which are in files or in the environment.

use std::path::Path;

use cairn_dirs::master_key;
use cairn_gateway::{Settings, VaultSettings};
use cairn_host::{Fatal, text};

use crate::settings::ServeSettings;

/// The environment variable with the credentials.
const VARIABLE: &str = "CAIRN_VAULT_CREDENTIALS";

/// Adds the certificates and the credentials of the operator to the connection to Vault, if there is one.
///
/// # Errors
/// There are two credentials, or none for a Vault on another machine, or a file cannot be read or used.
pub(crate) fn complete(settings: &mut Settings, serve: &ServeSettings) -> Result<(), Fatal> {
    let Some(vault) = &mut settings.vault else {
        return Ok(());
    };
    if let Some(file) = &serve.vault_cacert {
        trust(vault, file)?;
    }
    log_in(vault, serve.vault_credentials_file.as_deref())
}

fn trust(vault: &mut VaultSettings, file: &Path) -> Result<(), Fatal> {
    let trusted = vault.set_authorities(text::pem(file)?);
    trusted.map_err(|why| Fatal::new(file.display(), why))
}

fn log_in(vault: &mut VaultSettings, file: Option<&Path>) -> Result<(), Fatal> {
    match (file, text::setting(VARIABLE)?) {
        (Some(_), Some(_)) => Err(Fatal::new(
            VARIABLE,
            "set it or --vault-credentials-file (CAIRN_VAULT_CREDENTIALS_FILE), not both",
        )),
        (Some(file), None) => {
            let credentials = text::read(file)?;
            master_key::warn_if_shared(file, "the credentials for Vault");
            let set = vault.set_credentials(&credentials);
            set.map_err(|why| Fatal::new(file.display(), why))
        }
        (None, Some(credentials)) => {
            let set = vault.set_credentials(&credentials);
            set.map_err(|why| Fatal::new(VARIABLE, why))
        }
        (None, None) => vault.rely_on_agent().map_err(|why| {
            let missing =
                "name a file with a token or a role for Vault, too: --vault-credentials-file";
            Fatal::new("--vault-url", format!("{missing}; {why}"))
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vault_needs_credentials_and_may_have_an_authority() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("credentials");
        std::fs::write(&file, "role_id=a\nsecret_id=b\n").unwrap();
        let mut vault = VaultSettings::parse("https://vault.example").unwrap();
        log_in(&mut vault, Some(&file)).unwrap();
        let refused = log_in(&mut vault, None).unwrap_err().to_string();
        assert!(refused.contains("--vault-credentials-file"), "{refused}");
        let mut agent = VaultSettings::parse("http://127.0.0.1:8100").unwrap();
        log_in(&mut agent, None).unwrap();
        let refused = trust(&mut vault, &file).unwrap_err().to_string();
        assert!(refused.contains("no certificate"), "{refused}");
    }
}
