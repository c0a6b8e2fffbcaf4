//! `cairn admin user`.

use cairn_api::accounts::{NewUser, User, Users};
use cairn_dirs::credentials::Credentials;
use cairn_identity::users::ROOT;
use cairn_policy::AccessLevel;
use cairn_world::real::OsEntropy;
use serde_json::Value;

use super::accounts::{Account, CreatedKey, NO_SUCH_ENTITY, explain};
use super::{Client, accounts, usage, user_permissions};
use crate::args::{NewUserArgs, UserCommand};
use crate::{Fatal, console};

const USERS: &str = "/v1/users";

pub(super) fn run(client: &Client, command: UserCommand) -> Result<(), Fatal> {
    match command {
        UserCommand::List { account: None } => list(client),
        UserCommand::List { account: Some(id) } => accounts::list_users(client, &id),
        UserCommand::Show { name, account } => {
            let id = &account.account;
            user_permissions::show(&Account { client, id }, &name)
        }
        UserCommand::Usage { account, sizes } => usage::accounts(client, account.as_deref(), sizes),
        UserCommand::Quota(args) => usage::limit_account(client, args),
        UserCommand::Remove {
            access_key: name,
            account: Some(id),
        } => accounts::remove_user(&Account { client, id: &id }, &name),
        UserCommand::Remove {
            access_key: name,
            account: None,
        } => remove(client, &name),
        UserCommand::Add(args) if args.account.is_some() || !args.bucket.is_empty() => {
            add_user(client, &args)
        }
        UserCommand::Add(args) => add_account(client, args),
    }
}

fn given_keys(args: &NewUserArgs) -> Option<Credentials> {
    Some(Credentials {
        access_key: args.access_key.clone()?,
        secret_key: args.secret_key.clone()?,
    })
}

fn add_user(client: &Client, args: &NewUserArgs) -> Result<(), Fatal> {
    let (name, id) = (&args.id, args.account.as_deref().unwrap_or(ROOT));
    let (level, verbs) = if args.read_only {
        (AccessLevel::Read, "read")
    } else {
        (AccessLevel::ReadWrite, "read and write")
    };
    let policy = (!args.bucket.is_empty()).then(|| level.policy(&args.bucket));
    let (account, keys) = (Account { client, id }, given_keys(args));
    accounts::add_user(&account, name, policy.as_ref(), keys.as_ref())?;
    if policy.is_none() {
        explain(format_args!(
            "A new user has no permissions. To allow all buckets of the account, run\n`cairn admin policy attach readwrite --user {name} --account {id}`."
        ));
    }
    for bucket in &args.bucket {
        match client.fetch::<Value>(&format!("/v1/buckets/{bucket}/usage")) {
            Err(why) if why.has_code("NoSuchBucket") => console::notice(format_args!(
                "The bucket {bucket} does not exist yet, and this user cannot create it."
            )),
            Ok(usage) if accounts::text_of(&usage, "account") != id => {
                console::notice(format_args!(
                    "The bucket {bucket} belongs to another account, so its bucket policy must allow this user too."
                ))
            }
            // An administrator of users need not have the permission to read usage.
            Ok(_) | Err(_) => explain(format_args!("The user can {verbs} the bucket {bucket}.")),
        }
    }
    Ok(())
}

/// Removes the account with this access key or this id, or else a user of the account root.
fn remove(client: &Client, name: &str) -> Result<(), Fatal> {
    let known = users(client)?;
    let is_key = known.iter().any(|user| user.access_key == name);
    let named = known.iter().find(|user| !is_key && user.id == name);
    let root = Account { client, id: ROOT };
    let user = root.find_user(name);
    let is_no_user = user.as_ref().is_err_and(|why| why.has_code(NO_SUCH_ENTITY));
    if !is_key && named.is_none() && !is_no_user {
        return accounts::remove_user(&root, name);
    }
    let access_key = named.map_or(name, |user| &user.access_key);
    let path = format!("{USERS}/{}", usage::encoded(access_key));
    client.call("DELETE", &path, Vec::new()).inspect_err(|why| {
        if why.has_code("NoSuchUser") {
            console::notice("No account and no user of the account root has this name. For a user of another account, add --account.");
        }
    })?;
    if user.is_ok() {
        console::notice(format_args!(
            "The account was removed, but the user {name} of the account root remains. `cairn admin user remove {name} --account root` removes it."
        ));
    }
    accounts::done("removed", name)
}

fn add_account(client: &Client, args: NewUserArgs) -> Result<(), Fatal> {
    let keys = given_keys(&args).unwrap_or_else(|| Credentials::generate(&OsEntropy));
    let user = NewUser {
        id: args.id.clone(),
        display_name: args.display_name.unwrap_or_else(|| args.id.clone()),
        email: args.email,
        access_key: keys.access_key.clone(),
        secret_key: keys.secret_key.clone(),
        replace_keys: args.replace_keys,
    };
    match client.submit("POST", USERS, &user) {
        // An older server does not know the field.
        Err(refused) if refused.to_string().contains("unknown field `replace_keys`") => {
            post_to_older(client, user)?
        }
        posted => posted?,
    };
    CreatedKey {
        user: &args.id,
        access_key: &keys.access_key,
        secret_key: &keys.secret_key,
        expires: None,
    }
    .print(
        &Account {
            client,
            id: &args.id,
        },
        None,
    );
    if args.replace_keys {
        console::line("keys that this user had before no longer work");
        console::notice(format_args!(
            "The additional keys, service accounts and users of the account remain valid. Review `cairn admin key list --account {0}` and `cairn admin user list --account {0}`.",
            args.id
        ));
    } else if args.id != ROOT {
        explain(
            "This is a separate account, which cannot see the buckets of other accounts.\nTo create a user for an existing bucket, use --bucket.",
        );
    }
    if args.id == ROOT {
        console::line(
            "servers of a cluster update their file root-credentials, but on a storage node that file keeps the old keys",
        );
    }
    Ok(())
}

/// Adds a user on an older server, which always replaces keys. The request is sent only if no other access key would
/// stop working.
fn post_to_older(client: &Client, user: NewUser) -> Result<User, Fatal> {
    let mut known = users(client)?.into_iter();
    if known.any(|known| known.id == user.id && known.access_key != user.access_key) {
        let why = "the user exists and has other keys: --replace-keys puts these in their place, and the old ones stop working";
        return Err(Fatal::new(user.id, why));
    }
    client.submit(
        "POST",
        USERS,
        &NewUser {
            replace_keys: true,
            ..user
        },
    )
}

fn users(client: &Client) -> Result<Vec<User>, Fatal> {
    client.fetch(USERS).map(|Users { users }| users)
}

fn list(client: &Client) -> Result<(), Fatal> {
    console::report(&client.fetch(USERS)?, |all: &Users| {
        explain("Accounts, each with the key of its root user:");
        console::columns(&["access key", "account", "name", "email", "operator"]);
        for user in &all.users {
            let root = if user.root {
                console::either("yes", "root")
            } else {
                "-"
            };
            console::line(format_args!(
                "{}\t{}\t{}\t{}\t{root}",
                user.access_key, user.id, user.display_name, user.email
            ));
        }
    });
    if console::is_for_people() {
        console::line("\nUsers of the account root (--account selects another account):");
        // The exit code does not depend on the form of the output.
        accounts::list_users(client, ROOT).unwrap_or_else(console::notice);
    }
    Ok(())
}
