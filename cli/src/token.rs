//! `cairn token` and `cairn root-keys`: credentials that a running metadata node hands out.

use std::time::Duration;

use cairn_node::credentials::Credentials;
use cairn_node::{borrowed_identity, files};

use crate::args::{RootKeysArgs, TokenArgs};
use crate::{Fatal, console};

/// Creates a join token and prints it, or writes it to a file.
pub(crate) async fn run(args: TokenArgs) -> Result<(), Fatal> {
    let lifetime = Duration::from_secs(args.hours * 3_600);
    let roles = args
        .roles
        .map_or_else(|| borrowed_identity::usual_roles(&args.dir), Ok)?;
    let text = borrowed_identity::join_token(&args.dir, roles, lifetime).await?;
    match &args.output {
        Some(path) => files::replace(path, text.as_bytes(), files::SECRET)
            .map_err(|error| Fatal::new(path.display(), error)),
        None => {
            console::line(text.as_str());
            Ok(())
        }
    }
}

/// Gives the root user the credentials of the environment, or new ones, which are printed only here.
pub(crate) async fn root_keys(args: RootKeysArgs) -> Result<(), Fatal> {
    let given = Credentials::new_from_environment()?;
    let is_given = given.is_some();
    let root = borrowed_identity::replace_root_keys(&args.dir, given).await?;
    if is_given {
        console::line(
            "root has the keys of the environment now. The previous keys no longer work.",
        );
    } else {
        console::line(format_args!(
            "root's new keys, which are shown only once. The previous keys no longer work:\n  access key {}\n  secret key {}",
            root.access_key, root.secret_key
        ));
    }
    Ok(())
}
