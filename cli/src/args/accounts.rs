//! Arguments of the commands that manage the users, groups, roles and policies of an account.

use std::path::PathBuf;

use cairn_identity::users::ROOT;
use clap::{Args, Parser, Subcommand};

use super::parse;

/// The account of a command.
#[derive(Clone, Debug, Args)]
pub(crate) struct AccountArgs {
    /// Account ID, as shown by `cairn admin user list`
    #[arg(long, value_name = "ID", default_value = ROOT)]
    pub(crate) account: String,
}

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Create an additional access key. The secret key is shown only once
    Add(NewKeyArgs),
    /// List a user's access keys and service accounts, without secret keys. Without --user, --account or --all-accounts, list the KMS keys
    List(ListKeysArgs),
    /// Deactivate an access key
    Deactivate(KeyArgs),
    /// Reactivate an access key
    Activate(KeyArgs),
    /// Set or remove the time at which an access key expires
    Expire(ExpireKeyArgs),
    /// Delete an access key or a service account
    Remove(KeyArgs),
    #[command(flatten)]
    Kms(KmsKeyCommand),
}

/// What can be done to a KMS key. `cairn admin key` has these commands too.
#[derive(Debug, Subcommand)]
pub(crate) enum KmsKeyCommand {
    /// Create a KMS key for encrypting objects
    Create(KmsKeyArgs),
    /// Show a KMS key
    Show(KmsKeyArgs),
    /// Rotate a KMS key, so that new objects use a new key version. Existing objects stay readable and are not
    /// rewritten
    Rotate(KmsKeyArgs),
    /// Disable a KMS key. Its objects are unreadable until the key is enabled again
    Disable(KmsKeyArgs),
    /// Enable a KMS key and cancel any scheduled deletion
    Enable(KmsKeyArgs),
    /// Disable a KMS key and schedule its deletion. Once the key is deleted, its objects are permanently unreadable
    Delete(DeleteKeyArgs),
}

#[derive(Debug, Subcommand)]
pub(crate) enum KmsKeysCommand {
    /// List the KMS keys
    List,
    #[command(flatten)]
    One(KmsKeyCommand),
}

#[derive(Debug, Parser)]
pub(crate) struct ListKeysArgs {
    /// Account to list access keys for, by the ID shown by `cairn admin user list`
    #[arg(long, value_name = "ID")]
    pub(crate) account: Option<String>,
    /// User name, by default in the account root. With only --account, the account's root user
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// List every access key of every account, including service accounts and personal keys, with its last use
    #[arg(long, conflicts_with_all = ["account", "user"])]
    pub(crate) all_accounts: bool,
}

#[derive(Debug, Parser)]
pub(crate) struct KmsKeyArgs {
    /// Key ID, as used in the header `x-amz-server-side-encryption-aws-kms-key-id`
    pub(crate) id: String,
}

#[derive(Debug, Parser)]
pub(crate) struct DeleteKeyArgs {
    #[command(flatten)]
    pub(crate) key: KmsKeyArgs,
    /// Days until the key is deleted. Enabling the key cancels the deletion
    #[arg(long, value_name = "NUMBER", default_value = "30", value_parser = parse::days)]
    pub(crate) days: u64,
}

#[derive(Debug, Parser)]
pub(crate) struct KeyOwnerArgs {
    #[command(flatten)]
    pub(crate) account: AccountArgs,
    /// User name. With only --account, the account's root user
    #[arg(long, value_name = "NAME", required_unless_present = "account")]
    pub(crate) user: Option<String>,
}

#[derive(Debug, Parser)]
pub(crate) struct NewKeyArgs {
    #[command(flatten)]
    pub(crate) owner: KeyOwnerArgs,
    /// When the key expires: a time such as 2030-01-31T12:00:00Z, or a duration from now such as 90d. Defaults to the expiry
    /// of your own key
    #[arg(long, value_name = "WHEN", value_parser = parse::expiry)]
    pub(crate) expires: Option<String>,
}

#[derive(Debug, Parser)]
pub(crate) struct ExpireKeyArgs {
    #[command(flatten)]
    pub(crate) key: KeyArgs,
    /// A time such as 2030-01-31T12:00:00Z, a duration from now such as 90d, or `never`
    #[arg(value_parser = parse::expiry)]
    pub(crate) when: String,
}

#[derive(Debug, Parser)]
pub(crate) struct KeyArgs {
    #[command(flatten)]
    pub(crate) owner: KeyOwnerArgs,
    /// Access key of the user, or of one of its service accounts. With only --account, of any service account in the account
    pub(crate) access_key: String,
}

#[derive(Debug, Parser)]
pub(crate) struct NameArgs {
    #[command(flatten)]
    pub(crate) account: AccountArgs,
    /// Name of the group, role or policy. A policy can also be given by ARN
    pub(crate) name: String,
}

#[derive(Debug, Parser)]
pub(crate) struct DocumentArgs {
    #[command(flatten)]
    pub(crate) name: NameArgs,
    /// File containing the policy document (JSON)
    pub(crate) file: PathBuf,
}

#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// Create a group
    Add(NameArgs),
    /// List the groups of an account
    List(AccountArgs),
    /// Delete a group that has no users or policies
    Remove(NameArgs),
    /// Add a user to a group
    Join(MemberArgs),
    /// Remove a user from a group
    Leave(MemberArgs),
}

#[derive(Debug, Parser)]
pub(crate) struct MemberArgs {
    #[command(flatten)]
    pub(crate) group: NameArgs,
    /// User name
    pub(crate) user: String,
}

#[derive(Debug, Subcommand)]
pub(crate) enum RoleCommand {
    /// Create a role. The document is the trust policy, which says which principals may assume the role
    Add(DocumentArgs),
    /// List the roles of an account
    List(AccountArgs),
    /// Delete a role that has no policies
    Remove(NameArgs),
}

#[derive(Debug, Subcommand)]
pub(crate) enum PolicyCommand {
    /// Create a managed policy
    Add(DocumentArgs),
    /// List the managed policies available to an account
    List(AccountArgs),
    /// Delete a managed policy that is not attached
    Remove(NameArgs),
    /// Attach a managed policy to a user, a group or a role. MinIO's readonly, readwrite and writeonly work too
    Attach(HolderArgs),
    /// Detach a managed policy
    Detach(HolderArgs),
}

#[derive(Debug, Parser)]
pub(crate) struct HolderArgs {
    #[command(flatten)]
    pub(crate) policy: NameArgs,
    #[command(flatten)]
    pub(crate) holder: Holder,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct Holder {
    /// User name
    #[arg(long, value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// Group name
    #[arg(long, value_name = "NAME")]
    pub(crate) group: Option<String>,
    /// Role name
    #[arg(long, value_name = "NAME")]
    pub(crate) role: Option<String>,
}
