//! `cairn token` and `cairn root-keys`: credentials that a running metadata node hands out.

use std::path::Path;
use std::time::Duration;

use cairn_api::sites::TokenList;
use cairn_dirs::credentials::{Credentials, REMAINING_ACCESS};
use cairn_host::files;
use cairn_node::borrowed_identity::{self, TokenAction};
use serde::Serialize;

use crate::args::{RootKeysArgs, TokenArgs};
use crate::{Fatal, console};

#[derive(Serialize)]
struct TokenReport<'a> {
    /// The token is left out if it was written to a file.
    token: Option<&'a str>,
    file: Option<&'a Path>,
    valid_seconds: u64,
}

#[derive(Serialize)]
struct RootKeysReport<'a> {
    access_key: &'a str,
    /// A secret key of the environment is not repeated.
    secret_key: Option<&'a str>,
}

/// Prints the unused tokens of a cluster or a site.
pub(crate) fn show_tokens(list: &TokenList) {
    console::report(list, |list| {
        console::table(
            &["id", "expires", "admits", "creator"],
            "There are no unused tokens.",
        );
        for token in &list.tokens {
            let cells = [&token.id, &token.expires, &token.admits, &token.creator];
            console::line(cells.map(|cell| console::printable(cell)).join("\t"));
        }
    });
}

/// Lists or revokes join tokens, or creates a token and prints it or writes it to a file.
pub(crate) async fn run(args: TokenArgs) -> Result<(), Fatal> {
    args.format.select();
    if let Some(action) = args.action.chosen() {
        show_tokens(&borrowed_identity::manage_join_tokens(&args.dir, action).await?);
        return Ok(());
    }
    let lifetime = Duration::from_secs(args.hours * 3_600);
    let roles = args
        .roles
        .map_or_else(|| borrowed_identity::usual_roles(&args.dir), Ok)?;
    let text = borrowed_identity::join_token(&args.dir, roles, lifetime).await?;
    let file = args.output.as_deref();
    if let Some(path) = file {
        files::replace(path, text.as_bytes(), files::SECRET)
            .map_err(|error| Fatal::new(path.display(), error))?;
    } else {
        console::restrict_output()?;
    }
    let report = TokenReport {
        token: file.is_none().then_some(text.as_str()),
        file,
        valid_seconds: lifetime.as_secs(),
    };
    console::report(&report, |report| {
        report.token.iter().for_each(console::line)
    });
    Ok(())
}

/// Gives the root user the credentials of the environment, or new ones, which are printed only here.
pub(crate) async fn root_keys(args: RootKeysArgs) -> Result<(), Fatal> {
    args.format.select();
    let given = Credentials::new_from_environment()?;
    let is_given = given.is_some();
    console::restrict_output()?;
    let root = borrowed_identity::replace_root_keys(&args.dir, given).await?;
    if console::is_json() {
        console::json(&RootKeysReport {
            access_key: &root.access_key,
            secret_key: (!is_given).then_some(root.secret_key.as_str()),
        });
    } else if is_given {
        console::line(
            "root has the keys of the environment now. The previous keys no longer work.",
        );
    } else {
        console::line(format_args!(
            "root's new keys, which are shown only once. The previous keys no longer work:\n  access key {}\n  secret key {}",
            root.access_key, root.secret_key
        ));
    }
    // The metadata revokes the tokens only after an upgrade is complete, and only then can they be listed.
    match borrowed_identity::manage_join_tokens(&args.dir, TokenAction::List).await {
        Ok(left) if left.tokens.is_empty() => console::notice("All join tokens are revoked."),
        _ => console::notice(
            "Join tokens may still be valid. Once all members run this release, revoke them with `cairn token --revoke-all DIR` and `cairn site token --revoke-all`.",
        ),
    }
    console::notice(format_args!("{REMAINING_ACCESS}."));
    Ok(())
}
