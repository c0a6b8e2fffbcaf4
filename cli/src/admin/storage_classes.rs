//! `cairn admin storage-class`.

use cairn_api::codings::{StorageClass, StorageClassCoding, StorageClasses};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::{Client, repair};
use crate::args::StorageClassCommand;
use crate::client::read;
use crate::{Fatal, console};

pub(super) fn run(client: &Client, command: StorageClassCommand) -> Result<(), Fatal> {
    console::columns(&["storage class", "erasure coding"]);
    let (class, waiting) = match command {
        StorageClassCommand::List => {
            let found: StorageClasses = client.fetch("/v1/storage-classes")?;
            console::report(&found, |found| found.storage_classes.iter().for_each(print));
            return Ok(());
        }
        StorageClassCommand::Set {
            name,
            coding,
            waiting,
        } => {
            let coding = coding.to_string();
            (
                client.submit("PUT", &path(&name), &StorageClassCoding { coding })?,
                waiting,
            )
        }
        StorageClassCommand::Reset { name, waiting } => (
            read(&client.call("DELETE", &path(&name), Vec::new())?)?,
            waiting,
        ),
    };
    console::report(&class, print);
    repair::await_recoding(client, waiting)
}

fn path(name: &str) -> String {
    let name = utf8_percent_encode(name, NON_ALPHANUMERIC);
    format!("/v1/storage-classes/{name}")
}

fn print(class: &StorageClass) {
    console::line(format_args!("{}\t{}", class.name, class.coding));
}
