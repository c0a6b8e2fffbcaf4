//! Roles and identity providers.

use cairn_policy::{Place, Policy, normalise_issuer, normalise_policy};

use super::directory::Directory;
use super::documents::{ProviderDocument, Record as _, RoleDocument, Tag};
use super::error::{IamCode, IamError};
use super::names::{add_tags, check_name, check_path};

/// The possible values of the maximum duration of a session in seconds.
const SESSION_SECS: std::ops::RangeInclusive<u32> = 3_600..=43_200;
/// The maximum length of a description.
const DESCRIPTION_LEN_MAX: usize = 1_000;
/// The maximum number of audiences of a provider.
const CLIENT_IDS_MAX: usize = 100;
/// The maximum number of fingerprints of a provider.
const THUMBPRINTS_MAX: usize = 5;

fn check_role(role: &RoleDocument) -> Result<(), IamError> {
    if !SESSION_SECS.contains(&role.max_session_secs) {
        return Err(IamError::invalid(
            "MaxSessionDuration must be between 3600 and 43200 seconds.",
        ));
    }
    if role.description.chars().count() > DESCRIPTION_LEN_MAX {
        Err(IamError::invalid(
            "A description has at most 1000 characters.",
        ))
    } else {
        Ok(())
    }
}

impl Directory {
    /// Adds a role.
    ///
    /// # Errors
    /// `ValidationError`, `MalformedPolicyDocument`, `EntityAlreadyExists`, `LimitExceeded`.
    pub fn create_role(&mut self, role: &RoleDocument, tags: &[Tag]) -> Result<(), IamError> {
        check_name(RoleDocument::NOUN, &role.name)?;
        check_path(&role.path)?;
        check_role(role)?;
        let mut role = role.clone();
        role.trust = normalise_policy(&role.trust);
        Policy::parse_new(&role.trust, Place::Trust)?;
        add_tags(&mut role.tags, tags)?;
        self.add(role)
    }

    /// Changes the description and the maximum duration of sessions of a role.
    ///
    /// # Errors
    /// `NoSuchEntity`, `ValidationError`.
    pub fn update_role(
        &mut self,
        name: &str,
        description: Option<&str>,
        max_session_secs: Option<u32>,
    ) -> Result<(), IamError> {
        let role = self.edit::<RoleDocument>(name)?;
        if let Some(description) = description {
            description.clone_into(&mut role.description);
        }
        role.max_session_secs = max_session_secs.unwrap_or(role.max_session_secs);
        check_role(role)
    }

    /// Replaces the trust policy of a role.
    ///
    /// # Errors
    /// `NoSuchEntity`, `MalformedPolicyDocument`, `LimitExceeded`.
    pub fn set_trust(&mut self, name: &str, document: &str) -> Result<(), IamError> {
        let role = self.edit::<RoleDocument>(name)?;
        let document = normalise_policy(document);
        Policy::parse_new(&document, Place::Trust)?;
        role.trust = document;
        Ok(())
    }

    /// Adds an identity provider.
    ///
    /// # Errors
    /// `ValidationError`, `EntityAlreadyExists`, `LimitExceeded`.
    pub fn create_provider(
        &mut self,
        provider: &ProviderDocument,
        tags: &[Tag],
    ) -> Result<(), IamError> {
        check_provider(provider)?;
        let mut provider = provider.clone();
        add_tags(&mut provider.tags, tags)?;
        self.add(provider)
    }

    /// Returns the address of the identity provider with an ARN.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn provider_address(&self, arn: &str) -> Result<String, IamError> {
        let start = self.arn_of::<ProviderDocument>("/", "");
        let missing = || IamError::missing(ProviderDocument::NOUN, arn);
        let address = arn.strip_prefix(&start).ok_or_else(missing)?;
        let found = self
            .find::<ProviderDocument>(normalise_issuer(address))
            .map_err(|_| missing())?;
        Ok(found.address.clone())
    }

    /// Changes an identity provider.
    ///
    /// # Errors
    /// `NoSuchEntity`, `ValidationError`, `LimitExceeded`.
    pub fn update_provider(
        &mut self,
        arn: &str,
        change: impl FnOnce(&mut ProviderDocument),
    ) -> Result<(), IamError> {
        let address = self.provider_address(arn)?;
        let provider = self.edit::<ProviderDocument>(&address)?;
        change(provider);
        check_provider(provider)
    }

    /// Removes an identity provider.
    ///
    /// # Errors
    /// `NoSuchEntity`.
    pub fn delete_provider(&mut self, arn: &str) -> Result<(), IamError> {
        let address = self.provider_address(arn)?;
        self.remove::<ProviderDocument>(&address);
        Ok(())
    }
}

pub(crate) fn check_provider(provider: &ProviderDocument) -> Result<(), IamError> {
    let address = &provider.address;
    let is_visible = address
        .bytes()
        .all(|byte| byte.is_ascii_graphic() && !b"?#".contains(&byte));
    if !(1..=247).contains(&address.len()) || !is_visible || address.starts_with('/') {
        return Err(IamError::invalid(
            "The URL of a provider begins with https:// or http:// and has at most 255 characters without a query.",
        ));
    }
    let is_client = |id: &String| (1..=255).contains(&id.chars().count());
    if !provider.client_ids.iter().all(is_client) {
        return Err(IamError::invalid("A client ID has 1 to 255 characters."));
    }
    let is_thumbprint =
        |text: &String| text.len() == 40 && text.bytes().all(|byte| byte.is_ascii_alphanumeric());
    if !provider.thumbprints.iter().all(is_thumbprint) {
        return Err(IamError::invalid(
            "A thumbprint is the SHA-1 of a certificate in 40 hexadecimal digits.",
        ));
    }
    let too_many = |max: usize, what: &str| {
        let message = format!("A provider has at most {max} {what}.");
        Err(IamError::new(IamCode::LimitExceeded, message))
    };
    if provider.client_ids.len() > CLIENT_IDS_MAX {
        return too_many(CLIENT_IDS_MAX, "client IDs");
    }
    if provider.thumbprints.len() > THUMBPRINTS_MAX {
        too_many(THUMBPRINTS_MAX, "thumbprints")
    } else {
        Ok(())
    }
}
