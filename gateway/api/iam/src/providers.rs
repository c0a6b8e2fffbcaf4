//! OpenID Connect identity providers.

use std::sync::Arc;

use cairn_identity::iam::documents::ProviderDocument;
use cairn_identity::iam::{PageRequest, Target};
use cairn_policy::split_issuer;
use serde_json::json;

use super::show;
use super::task::{Ask, Task};
use crate::QueryError;

const ARN: &str = "OpenIDConnectProviderArn";

pub(super) fn create(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let url = ask.need("Url")?;
    let (address, is_plain) = split_issuer(&url)
        .ok_or_else(|| QueryError::validation("Url must begin with https:// or http://."))?;
    // The gateway reads such a provider on its own machine, which other accounts must not reach.
    if is_plain && ask.caller.is_some_and(|caller| !caller.is_operator()) {
        let message = "Only the operator of the cluster can register a provider with http://.";
        return Err(QueryError::new(403, "AccessDenied", message));
    }
    let provider = ProviderDocument {
        address: address.to_owned(),
        is_plain,
        created_ms: ask.stamp.now_ms,
        client_ids: ask.parameters.list("ClientIDList"),
        thumbprints: ask.parameters.list("ThumbprintList"),
        ..ProviderDocument::default()
    };
    let tags = ask.tags();
    let target = Target::Place("oidc-provider", "/".to_owned(), provider.address.clone());
    Ok(Task::new(target, move |all| {
        all.create_provider(&provider, &tags)?;
        Ok(show::with_tags(json!({ ARN: all.arn(&provider) }), &tags))
    }))
}

pub(super) fn get(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let arn = ask.need(ARN)?;
    Ok(Task::new(Target::Arn(arn.clone()), move |all| {
        let provider = all.find::<ProviderDocument>(&all.provider_address(&arn)?)?;
        // AWS leaves out https://, and has no providers over http.
        let scheme = if provider.is_plain { "http://" } else { "" };
        let shown = json!({
            "Url": format!("{scheme}{}", provider.address),
            "ClientIDList": provider.client_ids,
            "ThumbprintList": provider.thumbprints,
            "CreateDate": show::date(provider.created_ms),
        });
        Ok(show::with_tags(shown, &provider.tags))
    }))
}

pub(super) fn list(_: &Ask<'_>) -> Result<Task, QueryError> {
    let target = Target::Place("oidc-provider", "/".to_owned(), String::new());
    Ok(Task::new(target, |all| {
        let every = PageRequest {
            marker: String::new(),
            max: usize::MAX,
        };
        let providers: Vec<Arc<ProviderDocument>> = all.named().cloned().collect();
        let providers = every.cut(providers, |provider| &provider.address);
        let arn = |provider: &Arc<ProviderDocument>| json!({ "Arn": all.arn(provider.as_ref()) });
        let shown: Vec<_> = providers.items.iter().map(arn).collect();
        Ok(json!({ "OpenIDConnectProviderList": shown }))
    }))
}

fn change(
    ask: &Ask<'_>,
    change: impl Fn(&mut ProviderDocument) + Send + Sync + 'static,
) -> Result<Task, QueryError> {
    let arn = ask.need(ARN)?;
    Ok(Task::silent(Target::Arn(arn.clone()), move |all| {
        all.update_provider(&arn, |provider| change(provider))
    }))
}

pub(super) fn add_client(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let client = ask.need("ClientID")?;
    change(ask, move |provider| {
        if !provider.client_ids.contains(&client) {
            provider.client_ids.push(client.clone());
        }
    })
}

pub(super) fn remove_client(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let client = ask.need("ClientID")?;
    change(ask, move |provider| {
        provider.client_ids.retain(|known| *known != client)
    })
}

pub(super) fn set_thumbprints(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let thumbprints = ask.parameters.list("ThumbprintList");
    change(ask, move |provider| {
        provider.thumbprints.clone_from(&thumbprints)
    })
}

pub(super) fn tag(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (arn, tags) = (ask.need(ARN)?, ask.tags());
    Ok(Task::silent(Target::Arn(arn.clone()), move |all| {
        all.tag::<ProviderDocument>(&all.provider_address(&arn)?, &tags)
    }))
}

pub(super) fn untag(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (arn, keys) = (ask.need(ARN)?, ask.parameters.list("TagKeys"));
    Ok(Task::silent(Target::Arn(arn.clone()), move |all| {
        all.untag::<ProviderDocument>(&all.provider_address(&arn)?, &keys)
    }))
}

pub(super) fn list_tags(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let (arn, page) = (ask.need(ARN)?, ask.page()?);
    Ok(Task::new(Target::Arn(arn.clone()), move |all| {
        let provider = all.find::<ProviderDocument>(&all.provider_address(&arn)?)?;
        Ok(show::page_of_tags(&page, &provider.tags))
    }))
}

pub(super) fn delete(ask: &Ask<'_>) -> Result<Task, QueryError> {
    let arn = ask.need(ARN)?;
    Ok(Task::silent(Target::Arn(arn.clone()), move |all| {
        all.delete_provider(&arn)
    }))
}
