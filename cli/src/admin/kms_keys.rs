//! `cairn admin kms-key`, and the part of `cairn admin key` that manages KMS keys.

use cairn_api::kms_keys::{KmsKey, KmsKeyAction, KmsKeyChange, KmsKeys, NewKmsKey};
use cairn_api::routes;

use super::Client;
use crate::args::{KmsKeyCommand, KmsKeysCommand};
use crate::{Fatal, console};

const HEADINGS: [&str; 4] = ["key", "status", "version", "rotated"];

pub(super) fn run(client: &Client, command: &KmsKeysCommand) -> Result<(), Fatal> {
    match command {
        KmsKeysCommand::List => list(client),
        KmsKeysCommand::One(command) => run_one(client, command),
    }
}

/// Creates, shows or changes a key.
pub(super) fn run_one(client: &Client, command: &KmsKeyCommand) -> Result<(), Fatal> {
    let change = |id: &str, change, after_days| {
        client.submit(
            routes::ChangeKey::new(id),
            &KmsKeyChange { change, after_days },
        )
    };
    let key = match command {
        KmsKeyCommand::Create(key) => {
            client.submit(routes::CreateKey, &NewKmsKey { id: key.id.clone() })
        }
        KmsKeyCommand::Show(key) => client.request(routes::ShowKey::new(&key.id)),
        KmsKeyCommand::Rotate(key) => change(&key.id, KmsKeyAction::Rotate, None),
        KmsKeyCommand::Disable(key) => change(&key.id, KmsKeyAction::Disable, None),
        KmsKeyCommand::Enable(key) => change(&key.id, KmsKeyAction::Enable, None),
        KmsKeyCommand::Delete(args) => {
            let id = &args.key.id;
            let question = format_args!(
                "All objects that the KMS key {id} encrypts are lost now and for ever. Delete it?"
            );
            if args.days == 0 && console::agrees(question) == Some(false) {
                return Err(Fatal::new(id, "it was not deleted"));
            }
            change(id, KmsKeyAction::Delete, Some(args.days))
        }
    };
    console::columns(&HEADINGS);
    console::report(&key?, print);
    Ok(())
}

pub(super) fn list(client: &Client) -> Result<(), Fatal> {
    console::report(&client.request(routes::ListKeys)?, |all: &KmsKeys| {
        console::table(&HEADINGS, "There are no KMS keys.");
        all.keys.iter().for_each(print);
    });
    Ok(())
}

fn print(key: &KmsKey) {
    let after = key
        .deleted_after
        .as_ref()
        .map(|time| format!(" after {time}"));
    console::line(format_args!(
        "{}\t{}{}\tversion {}\t{}",
        key.id,
        key.status.name(),
        after.unwrap_or_default(),
        key.versions,
        key.rotated.as_deref().unwrap_or("-")
    ));
}
