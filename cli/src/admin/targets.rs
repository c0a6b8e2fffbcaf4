//! `cairn admin target`, and the access keys of `cairn admin replication key`.

use cairn_api::replication::{KeyMark, MarkedKeys, NewReplicationTarget, ReplicationTarget};
use cairn_api::routes;
use cairn_host::text;
use serde_json::json;

use super::Client;
use super::import::key;
use crate::args::{NewTargetArgs, ReplicatingKeyCommand, SizeArgs, TargetCommand};
use crate::{Fatal, console};

pub(super) fn run(client: &Client, command: &TargetCommand) -> Result<(), Fatal> {
    match command {
        TargetCommand::Add(args) => console::report(&add(client, args)?, |target| {
            print(std::slice::from_ref(target), SizeArgs::default());
        }),
        TargetCommand::List(sizes) => {
            let all = client.request(routes::ListReplicationTargets)?;
            console::report(&all, |all| print(&all.targets, *sizes));
        }
        TargetCommand::Remove { name } => {
            client.request(routes::RemoveReplicationTarget::new(name))?;
            console::report(&json!({ "action": "removed", "name": name }), |_| ());
        }
    }
    Ok(())
}

fn print(targets: &[ReplicationTarget], sizes: SizeArgs) {
    console::table(
        &[
            "name",
            "url",
            "access key",
            "bytes/s",
            "accounts",
            "destinations",
        ],
        "There are no replication targets.",
    );
    for target in targets {
        let bandwidth = target
            .bandwidth
            .map_or_else(|| "-".to_owned(), |limit| sizes.format(limit));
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
}

fn add(client: &Client, args: &NewTargetArgs) -> Result<ReplicationTarget, Fatal> {
    let target = NewReplicationTarget {
        url: args.url.clone(),
        access_key: key("CAIRN_TARGET_ACCESS_KEY")?,
        secret_key: key("CAIRN_TARGET_SECRET_KEY")?,
        session_token: text::setting("CAIRN_TARGET_SESSION_TOKEN")?,
        region: Some(args.region.clone()),
        thumbprints: args.thumbprints.clone(),
        bandwidth: args.bandwidth,
        omit_tags: args.omit_tags,
        shared: args.shared,
        accounts: args.accounts.clone(),
    };
    client.submit(routes::PutReplicationTarget::new(&args.name), &target)
}

/// Changes the mark of an access key, and shows the marked ones.
pub(super) fn keys(client: &Client, command: &ReplicatingKeyCommand) -> Result<(), Fatal> {
    let marked: MarkedKeys = match command {
        ReplicatingKeyCommand::Add { access_key, from } => client.submit(
            routes::MarkReplicatingKey::new(access_key),
            &KeyMark { from: from.clone() },
        )?,
        ReplicatingKeyCommand::List => client.request(routes::ListReplicatingKeys)?,
        ReplicatingKeyCommand::Remove { access_key } => {
            client.request(routes::UnmarkReplicatingKey::new(access_key))?
        }
    };
    console::report(&marked, |marked| {
        console::table(
            &["access key", "account", "from"],
            "No access key is marked for replication.",
        );
        for key in &marked.keys {
            let from = key.from.as_deref().unwrap_or("-");
            console::line(format_args!("{}\t{}\t{from}", key.access_key, key.account));
        }
    });
    Ok(())
}
