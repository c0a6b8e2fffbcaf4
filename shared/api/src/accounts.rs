//! Accounts with their root users, and their rate limits.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::states::PersonalKeyState;
use crate::typed;

/// Creates an account with its root user, or changes the user.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewUser {
    /// The ID of the account.
    pub id: String,
    /// The name in listings.
    #[serde(default)]
    pub display_name: String,
    /// The email address.
    #[serde(default)]
    pub email: String,
    /// The access key.
    #[schema(min_length = 3, max_length = 128)]
    pub access_key: String,
    /// The secret key.
    #[schema(min_length = 8, max_length = 1024)]
    pub secret_key: String,
    /// Whether other keys of an existing user are replaced. By default they are.
    // The first servers refuse the field, and always replace the keys.
    #[serde(default = "replaces_keys", skip_serializing_if = "Clone::clone")]
    pub replace_keys: bool,
    /// Whether the ID may be that of a removed account. The account then has its buckets, users and roles again, and the
    /// keys of its users work again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reopen: bool,
}

fn replaces_keys() -> bool {
    true
}

/// The root user of an account.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct User {
    /// The ID of the account.
    pub id: String,
    /// The name in listings.
    pub display_name: String,
    /// The email address.
    pub email: String,
    /// The access key.
    pub access_key: String,
    /// Whether this is the root user of the cluster.
    pub root: bool,
}

/// The root users of all accounts.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Users {
    /// The users.
    pub users: Vec<User>,
    /// The access keys of one account, with `keys_of`. The list of users is empty then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<AccountKeyPage>,
}

/// A page of the access keys of an account.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AccountKeyPage {
    /// The keys, in ascending order.
    pub keys: Vec<AccountKey>,
    /// The `after` of the next page, if there is one.
    pub next: Option<String>,
}

/// An access key of any kind, without its secret key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AccountKey {
    /// The access key.
    pub access_key: String,
    /// The ID of the account.
    pub account: String,
    /// `root`, `user`, `service-account` or `personal`.
    pub kind: String,
    /// The ARN of the user or person for whom the key acts. Null if the owner of a service account was deleted.
    pub owner: Option<String>,
    /// Whether the key works. A key is suspended if its owner has no access.
    #[schema(value_type = String)]
    pub status: PersonalKeyState,
    /// When the key was created. Null for the first key of an account.
    pub created: Option<String>,
    /// When the key expires.
    pub expires: Option<String>,
    /// When the key was last used at this site, to about an hour. Null if no use is recorded.
    pub last_used: Option<String>,
}

/// Sets a rate limit. Without numbers, it removes the limit.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRateLimit {
    /// The limited access key. Without it, the limit applies to the whole account.
    pub access_key: Option<String>,
    /// The most requests per second.
    #[serde(default, deserialize_with = "typed::count")]
    pub requests_per_second: Option<u64>,
    /// The most bytes per second, as a number or a size such as `50MB`.
    #[serde(default, deserialize_with = "typed::size")]
    #[schema(schema_with = typed::size_schema)]
    pub bytes_per_second: Option<u64>,
}

/// A rate limit.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RateLimit {
    /// The limited access key. Without it, the limit applies to the whole account.
    pub access_key: Option<String>,
    /// The most requests per second.
    pub requests_per_second: Option<u64>,
    /// The most bytes per second.
    pub bytes_per_second: Option<u64>,
}

/// The rate limits of an account and its access keys.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RateLimits {
    /// The limits.
    pub limits: Vec<RateLimit>,
}
