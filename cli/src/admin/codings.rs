//! `cairn admin coding`.

use cairn_placement::DomainLevel;
use cairn_placement::amounts::size;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::json;

use super::Client;
use super::storage_classes::read;
use crate::args::{CodingCommand, SetCodingArgs};
use crate::{Fatal, console};

#[derive(Debug, Deserialize)]
struct Codings {
    codings: Vec<Coding>,
    given_up: Vec<Coding>,
}

#[derive(Debug, Deserialize)]
struct Coding {
    storage_class: String,
    coding: String,
    failure_domain: String,
    shards_per_domain: u32,
    disk_kind: String,
}

#[derive(Debug, Deserialize)]
struct Plan {
    coding: Coding,
    survives: String,
    writes_during_loss: bool,
    object_bytes: u64,
    free_bytes: u64,
    recoded_bytes: u64,
    written_bytes: u64,
    dry_run: bool,
}

pub(super) fn run(client: &Client, command: &CodingCommand) -> Result<(), Fatal> {
    let lines = match command {
        CodingCommand::Set(args) => set(client, args)?.lines(),
        CodingCommand::List => {
            let found: Codings = read(&client.call("GET", "/v1/codings", Vec::new())?)?;
            let old = found
                .given_up
                .iter()
                .map(|old| format!("{}\tbeing given up", old.line()));
            found.codings.iter().map(Coding::line).chain(old).collect()
        }
    };
    lines.into_iter().for_each(console::line);
    Ok(())
}

fn set(client: &Client, args: &SetCodingArgs) -> Result<Plan, Fatal> {
    let document = json!({
        "coding": args.coding.to_string(),
        "failure_domain": args.failure_domain.map(DomainLevel::name),
        "shards_per_domain": args.shards_per_domain,
        "disk_kind": args.disk_kind,
        "allow_no_parity": args.allow_no_parity,
        "dry_run": args.dry_run,
    });
    let path = format!(
        "/v1/codings/{}",
        utf8_percent_encode(&args.class, NON_ALPHANUMERIC)
    );
    read(&client.call("PUT", &path, document.to_string().into_bytes())?)
}

impl Coding {
    fn line(&self) -> String {
        format!(
            "{}\t{}\tshards in one {}: {}\tdisks: {}",
            self.storage_class,
            self.coding,
            self.failure_domain,
            self.shards_per_domain,
            self.disk_kind
        )
    }
}

impl Plan {
    fn lines(&self) -> Vec<String> {
        let writes = if self.writes_during_loss {
            "go on"
        } else if self.coding.shards_per_domain > 1 {
            "can STOP for a single missing disk, and STOP"
        } else {
            "STOP"
        };
        let end = if self.dry_run {
            "Nothing was changed."
        } else {
            "New data gets this coding. `cairn admin repair` shows the recoding of the rest."
        };
        vec![
            self.coding.line(),
            self.survives.clone(),
            format!(
                "writes\t{writes} while one {} is away",
                self.coding.failure_domain
            ),
            format!(
                "capacity\t{} for objects, {} free",
                size(self.object_bytes),
                size(self.free_bytes)
            ),
            format!(
                "recoding\t{} to read, {} to write",
                size(self.recoded_bytes),
                size(self.written_bytes)
            ),
            end.to_owned(),
        ]
    }
}
