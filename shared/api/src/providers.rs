//! The claim mappings of identity providers, and the keys and revocations of the persons who sign in there.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::caller::Person;
use crate::states::PersonalKeyState;

/// Lets a claim of a provider name policies.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewClaimMapping {
    /// The URL of the provider.
    pub issuer: String,
    /// The claim with the names of policies.
    pub claim: String,
    /// Only policies whose names begin with this text are granted. A mapping without this field is refused. An empty text
    /// lets the claim name every policy, including `consoleAdmin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub prefix: Option<String>,
    /// Added to the client IDs of the provider.
    #[serde(default)]
    pub client_ids: Vec<String>,
}

/// The mappings that apply at a gateway.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ClaimMappings {
    /// One mapping for each provider.
    pub mappings: Vec<ClaimMapping>,
}

/// How the tokens of a provider name policies.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ClaimMapping {
    /// The URL of the provider.
    pub issuer: String,
    /// The accepted audiences.
    pub client_ids: Vec<String>,
    /// The claim. Null if two sites have changed the mapping at the same time.
    pub claim: Option<String>,
    /// Only policies whose names begin with this text are granted.
    pub prefix: String,
    /// The policies of everybody, which replace the claim.
    pub policies: Vec<String>,
    /// False if the variables of this gateway name the provider.
    pub stored: bool,
}

/// Asks for a personal access key.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct NewPersonalKey {
    /// A name to recognise the key by.
    pub name: String,
    /// What the key is for.
    pub description: String,
    /// Limits the permissions of the person.
    #[schema(value_type = Option<Object>)]
    pub policy: Option<Value>,
    /// The lifetime, 1 to 90. The default is 90.
    pub days: Option<u64>,
}

/// A new personal access key.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct CreatedPersonalKey {
    /// The access key ID.
    pub access_key: String,
    /// The secret key, which is shown only once.
    pub secret_key: String,
    /// When the key expires.
    pub expires: String,
}

/// A list of personal access keys.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PersonalKeys {
    /// The keys.
    pub keys: Vec<PersonalKey>,
}

/// A personal access key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PersonalKey {
    /// The access key ID.
    pub access_key: String,
    /// The name that its owner has chosen.
    pub name: String,
    /// What the key is for.
    pub description: String,
    /// The owner.
    pub person: Person,
    /// The names of the owner's policies.
    pub policies: Vec<String>,
    /// Whether a policy of the key limits those policies.
    pub has_own_policy: bool,
    /// `active`, `inactive`, `suspended` or `expired`.
    #[schema(value_type = String)]
    pub status: PersonalKeyState,
    /// When the key was created.
    pub created: String,
    /// When the key expires.
    pub expires: String,
}

/// A personal access key that was deleted.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DeletedPersonalKey {
    /// The access key ID.
    pub access_key: String,
}

/// Ends the sessions of a person.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Revocation {
    /// The claim `sub`, the DN of an LDAP user, or a login name. For an identity provider, the email address works too.
    pub subject: String,
}

/// A revocation that was stored.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Revoked {
    /// As in the request.
    pub subject: String,
    /// The DN of the user that the LDAP directory has under this login name. That user was revoked too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ldap_user: Option<String>,
}
