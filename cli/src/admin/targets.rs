//! `cairn admin target`, and the access keys of `cairn admin replication key`.

use serde::Deserialize;
use serde_json::json;

use super::Client;
use super::import::key;
use super::usage::{encoded, read};
use crate::args::{NewTargetArgs, ReplicatingKeyCommand, TargetCommand};
use crate::{Fatal, console};

const TARGETS: &str = "/v1/replication/targets";
const KEYS: &str = "/v1/replication/keys";

#[derive(Debug, Deserialize)]
struct Target {
    name: String,
    url: String,
    access_key: String,
    bandwidth: Option<u64>,
    accounts: Vec<String>,
    destinations: u64,
    #[serde(default)]
    shared: bool,
}

#[derive(Debug, Deserialize)]
struct Targets {
    targets: Vec<Target>,
}

#[derive(Debug, Deserialize)]
struct Key {
    access_key: String,
    account: String,
    from: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Keys {
    keys: Vec<Key>,
}

pub(super) fn run(client: &Client, command: &TargetCommand) -> Result<(), Fatal> {
    let targets = match command {
        TargetCommand::Add(args) => vec![add(client, args)?],
        TargetCommand::List => read::<Targets>(&client.call("GET", TARGETS, Vec::new())?)?.targets,
        TargetCommand::Remove { name } => {
            let path = format!("{TARGETS}/{}", encoded(name));
            return client.call("DELETE", &path, Vec::new()).map(drop);
        }
    };
    console::columns(&[
        "name",
        "url",
        "access key",
        "bytes/s",
        "accounts",
        "destinations",
    ]);
    for target in targets {
        let bandwidth = target
            .bandwidth
            .map_or_else(|| "-".to_owned(), |limit| limit.to_string());
        let shared = if target.shared { "\tshared" } else { "" };
        console::line(format_args!(
            "{}\t{}\t{}\t{bandwidth}\t{}\t{}{shared}",
            target.name,
            target.url,
            target.access_key,
            target.accounts.join(","),
            target.destinations
        ));
    }
    Ok(())
}

fn add(client: &Client, args: &NewTargetArgs) -> Result<Target, Fatal> {
    let mut document = json!({
        "url": args.url,
        "access_key": key("CAIRN_TARGET_ACCESS_KEY")?,
        "secret_key": key("CAIRN_TARGET_SECRET_KEY")?,
        "region": args.region,
        "thumbprints": args.thumbprints,
        "bandwidth": args.bandwidth,
        "accounts": args.accounts,
    });
    // Older servers refuse a field that they do not know.
    for (name, is_set) in [("omit_tags", args.omit_tags), ("shared", args.shared)] {
        if is_set && let Some(fields) = document.as_object_mut() {
            fields.insert(name.to_owned(), true.into());
        }
    }
    let path = format!("{TARGETS}/{}", encoded(&args.name));
    read(&client.call("PUT", &path, document.to_string().into_bytes())?)
}

/// Changes the mark of an access key, and shows the marked ones.
pub(super) fn keys(client: &Client, command: &ReplicatingKeyCommand) -> Result<(), Fatal> {
    let path = |access_key| format!("{KEYS}/{}", encoded(access_key));
    let answer = match command {
        ReplicatingKeyCommand::Add { access_key, from } => {
            let document = json!({ "from": from }).to_string();
            client.call("PUT", &path(access_key), document.into_bytes())?
        }
        ReplicatingKeyCommand::List => client.call("GET", KEYS, Vec::new())?,
        ReplicatingKeyCommand::Remove { access_key } => {
            client.call("DELETE", &path(access_key), Vec::new())?
        }
    };
    console::columns(&["access key", "account", "from"]);
    for key in read::<Keys>(&answer)?.keys {
        let from = key.from.as_deref().unwrap_or("-");
        console::line(format_args!("{}\t{}\t{from}", key.access_key, key.account));
    }
    Ok(())
}
