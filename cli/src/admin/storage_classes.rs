//! `cairn admin storage-class`.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::json;

use super::Client;
use crate::args::StorageClassCommand;
use crate::{Fatal, console};

#[derive(Debug, Deserialize)]
struct Classes {
    storage_classes: Vec<Class>,
}

#[derive(Debug, Deserialize)]
struct Class {
    name: String,
    coding: String,
}

pub(super) fn run(client: &Client, command: StorageClassCommand) -> Result<(), Fatal> {
    match command {
        StorageClassCommand::List => {
            let found = client.call("GET", "/v1/storage-classes", Vec::new())?;
            let found: Classes = read(&found)?;
            found.storage_classes.iter().for_each(print);
        }
        StorageClassCommand::Set { name, coding } => {
            let document = json!({ "coding": coding.to_string() });
            let document = document.to_string().into_bytes();
            print(&read(&client.call("PUT", &path(&name), document)?)?);
        }
        StorageClassCommand::Reset { name } => {
            print(&read(&client.call("DELETE", &path(&name), Vec::new())?)?);
        }
    }
    Ok(())
}

fn path(name: &str) -> String {
    let name = utf8_percent_encode(name, NON_ALPHANUMERIC);
    format!("/v1/storage-classes/{name}")
}

pub(super) fn read<'a, T: Deserialize<'a>>(answer: &'a str) -> Result<T, Fatal> {
    serde_json::from_str(answer).map_err(|error| Fatal::new("the answer", error))
}

fn print(class: &Class) {
    console::line(format_args!("{}\t{}", class.name, class.coding));
}
