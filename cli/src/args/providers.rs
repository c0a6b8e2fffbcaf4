//! Arguments of `cairn admin provider`.

use clap::{ArgGroup, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum ProviderCommand {
    /// List the providers whose claims name policies
    List,
    /// Let people sign in without a role. A claim in their token names their policies in the account `root`
    Map {
        /// URL of the OpenID Connect provider, as in the claim `iss`
        #[arg(value_name = "URL")]
        issuer: String,
        /// Claim that contains the policy names, for example `groups`
        #[arg(long, value_name = "NAME")]
        claim: String,
        /// Grant only policies whose names begin with this text. Required. With the empty prefix `''`, anybody who can create
        /// a group named `consoleAdmin` at the provider can become an administrator
        #[arg(long, value_name = "TEXT")]
        prefix: Option<String>,
        /// Client ID whose tokens are accepted. Repeat for several clients. Required unless the provider is registered
        #[arg(long = "client", value_name = "ID")]
        clients: Vec<String>,
    },
    /// Stop sign-in without a role. Sessions and personal access keys of the provider stop working
    Unmap {
        /// URL of the provider
        #[arg(value_name = "URL")]
        issuer: String,
    },
    /// List the personal access keys of all people
    Keys,
    /// Delete a personal access key, or end all sessions and keys of a person
    #[command(group = ArgGroup::new("which").required(true))]
    Revoke {
        /// Access key to delete
        #[arg(value_name = "ACCESS_KEY", group = "which")]
        access_key: Option<String>,
        /// End the sessions and delete the keys of the person with this subject, as shown by `cairn admin provider keys`.
        /// For a person without keys, the login name works too
        #[arg(long, value_name = "SUBJECT", group = "which")]
        subject: Option<String>,
    },
}
