//! `cairn admin storage-class`.

use cairn_api::codings::{StorageClass, StorageClassCoding};
use cairn_api::routes;

use super::{Client, repair};
use crate::args::StorageClassCommand;
use crate::{Fatal, console};

pub(super) fn run(client: &Client, command: StorageClassCommand) -> Result<(), Fatal> {
    console::columns(&["storage class", "erasure coding"]);
    let (class, waiting) = match command {
        StorageClassCommand::List => {
            let found = client.request(routes::StorageClasses)?;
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
                client.submit(
                    routes::SetStorageClass::new(&name),
                    &StorageClassCoding { coding },
                )?,
                waiting,
            )
        }
        StorageClassCommand::Reset { name, waiting } => (
            client.request(routes::ResetStorageClass::new(&name))?,
            waiting,
        ),
    };
    console::report(&class, print);
    repair::await_recoding(client, waiting)
}

fn print(class: &StorageClass) {
    console::line(format_args!("{}\t{}", class.name, class.coding));
}
