//! `cairn admin user`.

use cairn_api::accounts::{NewUser, User, Users};
use cairn_api::routes;
use cairn_api::shell_word;
use cairn_dirs::credentials::Credentials;
use cairn_identity::users::ROOT;
use cairn_model::quota::QuotaHolder;
use cairn_policy::AccessLevel;
use cairn_world::real::OsEntropy;

use super::accounts::{Account, CreatedKey, NO_SUCH_ENTITY, explain};
use super::{Client, accounts, usage, user_permissions};
use crate::advice::for_same_store;
use crate::args::{NewUserArgs, UserCommand};
use crate::{Fatal, console};

pub(super) fn run(client: &Client, command: UserCommand) -> Result<(), Fatal> {
    match command {
        UserCommand::List { account: None } => list(client),
        UserCommand::List { account: Some(id) } => accounts::list_users(client, &id),
        UserCommand::Show {
            name,
            account,
            bucket_policies,
        } => {
            let id = &account.account;
            if bucket_policies {
                user_permissions::show_bucket_policies(&Account { client, id }, &name)
            } else {
                user_permissions::show(&Account { client, id }, &name)
            }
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
        UserCommand::Add(args) if args.replace_keys => {
            check_replacement(client, &args)?;
            add_account(client, args)
        }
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
        match client.request(routes::BucketUsage::new(bucket)) {
            Err(why) if why.has_code("NoSuchBucket") => console::notice(format_args!(
                "The bucket {bucket} does not exist yet, and this user cannot create it."
            )),
            Ok(usage) if usage.account != id => console::notice(format_args!(
                "The bucket {bucket} belongs to another account, so its bucket policy must allow this user too."
            )),
            // An administrator of users need not have the permission to read usage.
            Ok(_) | Err(_) => explain(format_args!("The user can {verbs} the bucket {bucket}.")),
        }
    }
    Ok(())
}

/// Returns whether the account root has a user or a service account with this name.
fn is_user_of_root(client: &Client, name: &str) -> Result<bool, Fatal> {
    match (Account { client, id: ROOT }).find_user(name) {
        Ok(_) => Ok(true),
        // The name of an account need not be a valid user name.
        Err(why) if why.has_code(NO_SUCH_ENTITY) || why.has_code("ValidationError") => Ok(false),
        Err(why) => Err(why),
    }
}

/// Removes the account with this access key or this id, or else a user of the account root.
fn remove(client: &Client, name: &str) -> Result<(), Fatal> {
    let mut named = users(client)?;
    named.retain(|account| account.access_key == name || account.id == name);
    match (named.as_slice(), is_user_of_root(client, name)?) {
        ([], true) => accounts::remove_user(&Account { client, id: ROOT }, name),
        // The server explains what else the name may be, such as the access key of a user.
        ([], false) => close_account(client, name).inspect_err(|why| {
            if why.has_code("NoSuchUser") {
                console::notice("No account and no user of the account root has this name. For a user of another account, add --account.");
            }
        }),
        ([account], false) => {
            close_account(client, &account.access_key)?;
            if let Some(buckets) = bucket_list(client, &account.id) {
                console::notice(format_args!(
                    "The account's buckets remain: {buckets}. Anonymous clients and other accounts keep the access that their policies and ACLs grant. `cairn anonymous set none s3://BUCKET` ends anonymous access."
                ));
            }
            accounts::done("removed", name)
        }
        (named, is_user) => {
            let mut forms: Vec<_> = named.iter().map(|one| removal_of(one, name)).collect();
            forms.extend(is_user.then(|| {
                let name = shell_word(name);
                for_same_store(format!("the user of the account root: cairn admin user remove {name} --account root"))
            }));
            let forms = forms.join("\n  ");
            let why = format!("the name is ambiguous, so nothing was removed. To remove\n  {forms}");
            Err(Fatal::new(name, why))
        }
    }
}

fn close_account(client: &Client, access_key: &str) -> Result<(), Fatal> {
    client
        .request(routes::RemoveUser::new(access_key))
        .map(drop)
}

/// Says how to remove an account without using its ambiguous name.
fn removal_of(account: &User, ambiguous: &str) -> String {
    let id = shell_word(&account.id);
    let mut names = [&account.access_key, &account.id].into_iter();
    match names.find(|name| *name != ambiguous) {
        Some(name) => for_same_store(format!(
            "the account {id}: cairn admin user remove {}",
            shell_word(name)
        )),
        None => for_same_store(format!(
            "the account {id}, give it a new access key, and then remove it by that key: cairn admin user add {id} --account {id} --replace-keys"
        )),
    }
}

/// Names the buckets of an account. Returns `None` if it has none.
fn bucket_list(client: &Client, id: &str) -> Option<String> {
    let mut names = Vec::new();
    let listed = usage::for_all(client, QuotaHolder::Bucket, |bucket| {
        if bucket.account == id {
            names.push(bucket.name);
        }
    });
    match listed {
        Ok(()) => (!names.is_empty()).then(|| names.join(", ")),
        // An administrator of users need not have the permission to read usage.
        Err(_) => Some("see `cairn admin bucket usage`".to_owned()),
    }
}

/// Refuses `--replace-keys` if the operator may mean a user, whose keys would stay valid.
fn check_replacement(client: &Client, args: &NewUserArgs) -> Result<(), Fatal> {
    let account = match &args.account {
        Some(id) if *id == args.id => return Ok(()),
        Some(id) => id,
        None if args.id != ROOT && is_user_of_root(client, &args.id)? => ROOT,
        None => return Ok(()),
    };
    let (name, account) = (shell_word(&args.id), shell_word(account));
    let of_user = for_same_store(format!(
        "cairn admin key add --user {name} --account {account}"
    ));
    let of_account = for_same_store(format!(
        "cairn admin user add {name} --account {name} --replace-keys"
    ));
    let why = format!(
        "--replace-keys applies to accounts, not to their users, so nothing was changed. To replace the keys of\n  \
         the user of the account {account}: `{of_user}`, and then `key remove` for the old key\n  \
         an account named {name}: `{of_account}`"
    );
    Err(Fatal::new(&args.id, why))
}

fn add_account(client: &Client, args: NewUserArgs) -> Result<(), Fatal> {
    console::restrict_output()?;
    let keys = given_keys(&args).unwrap_or_else(|| Credentials::generate(&OsEntropy));
    let user = NewUser {
        id: args.id.clone(),
        display_name: args.display_name.unwrap_or_else(|| args.id.clone()),
        email: args.email,
        access_key: keys.access_key.clone(),
        secret_key: keys.secret_key.clone(),
        replace_keys: args.replace_keys,
        reopen: args.reopen,
    };
    client.submit(routes::PutUser, &user)?;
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
    if args.reopen {
        console::notice(format_args!(
            "The account is open, with everything that it had before a removal. Its buckets: {1}. Its additional keys, service accounts, users and roles work again. Review `cairn admin key list --account {0}` and `cairn admin user list --account {0}`.",
            args.id,
            bucket_list(client, &args.id).as_deref().unwrap_or("none")
        ));
    } else if args.replace_keys {
        console::line("other keys that this user had before no longer work");
        console::notice(format_args!(
            "The additional keys, service accounts and users of the account remain valid. Review `cairn admin key list --account {0}` and `cairn admin user list --account {0}`.",
            args.id
        ));
    } else if args.id != ROOT {
        explain(
            "This is a separate account, which cannot see the buckets of other accounts.\nTo create a user for an existing bucket, use --bucket.",
        );
    }
    Ok(())
}

fn users(client: &Client) -> Result<Vec<User>, Fatal> {
    client
        .request(routes::ListUsers::new())
        .map(|all| all.users)
}

fn list(client: &Client) -> Result<(), Fatal> {
    console::report(&client.request(routes::ListUsers::new())?, |all: &Users| {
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
