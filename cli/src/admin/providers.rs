//! `cairn admin provider`.

use std::collections::BTreeSet;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::json;

use super::{Client, printable};
use crate::args::ProviderCommand;
use crate::{Fatal, console};

const MAPPINGS: &str = "/v1/claim-mappings";
const KEYS: &str = "/v1/personal-keys";
const REVOCATIONS: &str = "/v1/revocations";

#[derive(Debug, Deserialize)]
struct Mappings {
    mappings: Vec<Mapping>,
}

#[derive(Debug, Deserialize)]
struct Mapping {
    issuer: String,
    client_ids: Vec<String>,
    claim: Option<String>,
    prefix: String,
    policies: Vec<String>,
    stored: bool,
}

#[derive(Debug, Deserialize)]
struct Keys {
    keys: Vec<Key>,
}

#[derive(Debug, Deserialize)]
struct Key {
    access_key: String,
    person: Person,
    policies: Vec<String>,
    status: String,
    expires: String,
}

#[derive(Debug, Deserialize)]
struct Person {
    source: String,
    subject: String,
    name: String,
}

impl Person {
    /// The server stores a DN in lower case, and without blanks around its commas.
    fn has_subject(&self, typed: &str) -> bool {
        let components: Vec<&str> = typed.split(',').map(str::trim).collect();
        self.subject == typed
            || self.source == cairn_policy::LDAP
                && self.subject == components.join(",").to_lowercase()
    }
}

pub(super) fn run(client: &Client, command: ProviderCommand) -> Result<(), Fatal> {
    match command {
        ProviderCommand::List => print_mappings(&client.fetch(MAPPINGS)?),
        ProviderCommand::Map {
            issuer,
            claim,
            prefix,
            clients,
        } => {
            let prefix = prefix.unwrap_or_default();
            let mapping = json!({ "issuer": issuer, "claim": claim, "prefix": prefix, "client_ids": clients });
            print_mappings(&client.submit("PUT", MAPPINGS, &mapping)?);
            if prefix.is_empty() {
                console::notice(format_args!(
                    "The claim {claim} can name every policy of the account root, including consoleAdmin. --prefix limits that."
                ));
            }
        }
        ProviderCommand::Unmap { issuer } => {
            let issuer = utf8_percent_encode(&issuer, NON_ALPHANUMERIC);
            client.call("DELETE", &format!("{MAPPINGS}?issuer={issuer}"), Vec::new())?;
            console::line("removed");
        }
        ProviderCommand::Keys => print_keys(&keys(client)?),
        ProviderCommand::Revoke {
            access_key: Some(access_key),
            ..
        } => revoke(client, &access_key)?,
        ProviderCommand::Revoke { subject, .. } => {
            revoke_all(client, &subject.unwrap_or_default())?
        }
    }
    Ok(())
}

fn keys(client: &Client) -> Result<Vec<Key>, Fatal> {
    Ok(client.fetch::<Keys>(&format!("{KEYS}?all=true"))?.keys)
}

fn revoke(client: &Client, access_key: &str) -> Result<(), Fatal> {
    let encoded = utf8_percent_encode(access_key, NON_ALPHANUMERIC);
    client.call("DELETE", &format!("{KEYS}/{encoded}"), Vec::new())?;
    console::line(format_args!("{}\tdeleted", printable(access_key)));
    Ok(())
}

fn revoke_all(client: &Client, subject: &str) -> Result<(), Fatal> {
    let all = keys(client)?.into_iter();
    let (own, others): (Vec<_>, Vec<_>) = all.partition(|key| key.person.has_subject(subject));
    if own.is_empty()
        && let Some(key) = others
            .iter()
            .find(|key| key.person.name.to_lowercase() == subject.to_lowercase())
    {
        let real = printable(&key.person.subject);
        let why =
            format!("this is the name of a person whose subject is {real}. Nothing was revoked");
        return Err(Fatal::new(subject, why));
    }
    let sources: BTreeSet<&str> = own.iter().map(|key| key.person.source.as_str()).collect();
    if sources.len() > 1 {
        let why =
            "people of several providers have this subject. Revoke their access keys one by one";
        return Err(Fatal::new(subject, why));
    }
    // Ending the sessions needs more rights than deleting the keys, so the keys are deleted in any case.
    let revocation = json!({ "subject": subject }).to_string();
    let ended = client.call("POST", REVOCATIONS, revocation.into_bytes());
    own.iter()
        .try_for_each(|key| revoke(client, &key.access_key))?;
    ended.map_err(|why| Fatal::new("the sessions stay open, and can create new keys", why))?;
    if own.is_empty() {
        console::notice(
            "No personal key has this subject. The sessions with this subject, login name or email address have ended. Sessions are not stored, so a misspelt name cannot be detected; the audit log shows each sign-in.",
        );
    } else {
        console::line(format_args!("{}\tsessions ended", printable(subject)));
    }
    Ok(())
}

fn print_mappings(found: &Mappings) {
    if found.mappings.is_empty() {
        console::notice("No provider maps claims to policies.");
        return;
    }
    console::columns(&["provider", "clients", "policies", "set by"]);
    for mapping in &found.mappings {
        let Mapping {
            prefix, policies, ..
        } = mapping;
        let rule = match &mapping.claim {
            None => "none: two sites changed the mapping at once, so map it again".to_owned(),
            Some(_) if !policies.is_empty() => format!("{} for everybody", policies.join(",")),
            Some(claim) => format!("{prefix}* from the claim {claim}"),
        };
        let origin = if mapping.stored {
            "command"
        } else {
            "variables"
        };
        let cells = [
            mapping.issuer.as_str(),
            &mapping.client_ids.join(","),
            &rule,
            origin,
        ];
        console::line(cells.map(printable).join("\t"));
    }
}

fn print_keys(keys: &[Key]) {
    console::columns(&[
        "access key",
        "status",
        "expires",
        "name",
        "subject",
        "provider",
        "policies",
    ]);
    for key in keys {
        let Person {
            source,
            subject,
            name,
        } = &key.person;
        let policies = key.policies.join(",");
        let cells = [
            &key.access_key,
            &key.status,
            &key.expires,
            name,
            subject,
            source,
            &policies,
        ];
        console::line(cells.map(|cell| printable(cell)).join("\t"));
    }
}
