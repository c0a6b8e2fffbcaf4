//! `cairn admin provider`.

use std::collections::BTreeSet;

use cairn_api::caller::Person;
use cairn_api::providers::{
    ClaimMapping, ClaimMappings, NewClaimMapping, PersonalKey, PersonalKeys, Revocation, Revoked,
};
use cairn_api::routes;
use cairn_api::states::PersonalKeyState;

use super::Client;
use crate::Fatal;
use crate::args::ProviderCommand;
use crate::console::{self, printable};

/// The server stores a DN in lower case, and without blanks around its commas.
fn has_subject(person: &Person, typed: &str) -> bool {
    let components: Vec<&str> = typed.split(',').map(str::trim).collect();
    person.subject == typed
        || person.source == cairn_policy::LDAP
            && person.subject == components.join(",").to_lowercase()
}

pub(super) fn run(client: &Client, command: ProviderCommand) -> Result<(), Fatal> {
    match command {
        ProviderCommand::List => {
            console::report(&client.request(routes::ClaimMappings)?, print_mappings)
        }
        ProviderCommand::Map {
            issuer,
            claim,
            prefix,
            clients,
        } => {
            let mapping = NewClaimMapping {
                issuer,
                claim,
                prefix,
                client_ids: clients,
            };
            console::report(&client.submit(routes::MapClaim, &mapping)?, print_mappings);
        }
        ProviderCommand::Unmap { issuer } => {
            let left = client.request(routes::UnmapClaim::new().issuer(&issuer))?;
            console::report(&left, |_| console::line("removed"));
        }
        ProviderCommand::Keys => console::report(&keys(client)?, |all| print_keys(&all.keys)),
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

fn keys(client: &Client) -> Result<PersonalKeys, Fatal> {
    client.request(routes::PersonalKeys::new().all(true))
}

fn revoke(client: &Client, access_key: &str) -> Result<(), Fatal> {
    let deleted = client.request(routes::DeletePersonalKey::new(access_key))?;
    console::report(&deleted, |deleted| {
        console::line(format_args!("{}\tdeleted", printable(&deleted.access_key)));
    });
    Ok(())
}

fn revoke_all(client: &Client, subject: &str) -> Result<(), Fatal> {
    let all = keys(client)?.keys.into_iter();
    let (own, others): (Vec<_>, Vec<_>) = all.partition(|key| has_subject(&key.person, subject));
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
    let revocation = Revocation {
        subject: subject.to_owned(),
    };
    let ended = client.submit(routes::RevokePerson, &revocation);
    own.iter()
        .try_for_each(|key| revoke(client, &key.access_key))?;
    let revoked =
        ended.map_err(|why| Fatal::new("the sessions stay open, and can create new keys", why))?;
    if own.is_empty() {
        explain_name(client, &revoked, &others)?;
    }
    console::report(&revoked, |_| {
        if !own.is_empty() {
            console::line(format_args!("{}\tsessions ended", printable(subject)));
        }
    });
    Ok(())
}

/// Says whom a revocation has reached although no key has its subject. `before` are the keys from before the revocation.
fn explain_name(client: &Client, revoked: &Revoked, before: &[PersonalKey]) -> Result<(), Fatal> {
    match &revoked.ldap_user {
        Some(dn) => console::notice(format_args!(
            "The sessions of {} have ended.",
            printable(dn)
        )),
        None => console::notice(
            "No personal key has this subject, so Cairn cannot tell whether it names anybody. Sessions have ended if it is their \
             subject, their login name, or the email address from an OpenID provider. The audit log shows each sign-in.",
        ),
    }
    let was_active = |key: &PersonalKey| {
        let mut before = before.iter();
        before.any(|old| old.access_key == key.access_key && old.status == PersonalKeyState::Active)
    };
    let after = keys(client)?.keys;
    let stopped = after
        .iter()
        .filter(|key| key.status == PersonalKeyState::Suspended && was_active(key));
    for subject in stopped
        .map(|key| &key.person.subject)
        .collect::<BTreeSet<_>>()
    {
        console::notice(format_args!(
            "The keys of {} are suspended. To delete them, revoke that subject.",
            printable(subject)
        ));
    }
    Ok(())
}

fn print_mappings(found: &ClaimMappings) {
    if found.mappings.is_empty() {
        console::notice("No provider maps claims to policies.");
        return;
    }
    console::columns(&["provider", "clients", "policies", "set by"]);
    for mapping in &found.mappings {
        let ClaimMapping {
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

fn print_keys(keys: &[PersonalKey]) {
    console::table(
        &[
            "access key",
            "status",
            "expires",
            "name",
            "subject",
            "provider",
            "policies",
        ],
        "There are no personal access keys.",
    );
    for key in keys {
        let Person {
            source,
            subject,
            name,
        } = &key.person;
        let policies = key.policies.join(",");
        let cells = [
            &key.access_key,
            key.status.name(),
            &key.expires,
            name,
            subject,
            source,
            &policies,
        ];
        console::line(cells.map(printable).join("\t"));
    }
}
