//! The normal form of the issuers of identity providers.
//!
//! Many issuers end in a slash. Providers, sessions and the values of claim keys know an issuer only without that slash, so
//! [`normalise_policy`] rewrites a policy before it is stored. A stored policy with another spelling comes from release 0.5.0
//! or earlier, where that spelling matched nothing. Such a policy has two readings, as written and normalised, and allows
//! only what both allow.

use crate::fault::quoted;
use crate::json::Node;
use crate::keys::{Key, is_issuer};
use crate::statement::Statement;
use crate::statements::Statements;

/// What precedes the address in the ARN of a provider.
const BEFORE_ADDRESS: &str = ":oidc-provider/";

/// Returns an issuer, or the address or ARN of a provider, without trailing slashes.
pub fn normalise_issuer(issuer: &str) -> &str {
    issuer.trim_end_matches('/')
}

/// Returns the normalised address in the URL of an issuer, and whether the scheme is `http`.
pub fn split_issuer(url: &str) -> Option<(&str, bool)> {
    let (address, is_plain) = match url.strip_prefix("https://") {
        Some(address) => (address, false),
        None => (url.strip_prefix("http://")?, true),
    };
    Some((normalise_issuer(address), is_plain))
}

/// Returns the address of a provider that a policy names with or without the scheme.
fn address_of(issuer: &str) -> &str {
    split_issuer(issuer).map_or(normalise_issuer(issuer), |(address, _)| address)
}

/// Returns the normal form of the name of a condition key, if that form differs from `name`.
pub fn normalise_key(name: &str) -> Option<String> {
    let Ok(Key::Claim(issuer, claim)) = Key::parse(name) else {
        return None;
    };
    let address = address_of(&issuer);
    let key = Key::Claim(address.into(), claim);
    let normal = key.to_string();
    // `jwt/:sub` must not turn into `jwt:sub`, which is another key.
    (normal != name && is_issuer(address) && Key::parse(&normal) == Ok(key)).then_some(normal)
}

/// Returns the normal form of a value with variables or with the ARN of a provider, if that form differs from `value`.
fn normalise_value(value: &str) -> Option<String> {
    let mut parts = value.split("${");
    let mut normal = parts.next()?.to_owned();
    for part in parts {
        let name = part.split([',', '}']).next()?.trim();
        normal.push_str("${");
        match normalise_key(name) {
            Some(key) => normal.push_str(&part.replacen(name, &key, 1)),
            None => normal.push_str(part),
        }
    }
    // The name of a bucket or a key can contain the same text.
    if let Some((start, issuer)) = normal.split_once(BEFORE_ADDRESS)
        && !start.contains('/')
        && !start.contains(":s3:")
    {
        normal = [start, BEFORE_ADDRESS, address_of(issuer)].concat();
    }
    (normal != value).then_some(normal)
}

/// Normalises the issuers in a policy that is about to be stored. All other text stays as it is, even if it is not valid.
pub fn normalise_policy(policy: &str) -> String {
    let (mut normal, mut rest) = (String::new(), policy);
    while let Some(start) = rest.find('"') {
        let (before, from_quote) = rest.split_at(start);
        let mut strings = serde_json::Deserializer::from_str(from_quote).into_iter::<String>();
        let Some(Ok(text)) = strings.next() else {
            break;
        };
        let (literal, after) = from_quote.split_at(strings.byte_offset());
        let changed = if after.trim_start().starts_with(':') {
            normalise_key(&text)
        } else {
            normalise_value(&text)
        };
        let changed = changed.map(|text| serde_json::Value::from(text).to_string());
        normal.push_str(before);
        normal.push_str(changed.as_deref().unwrap_or(literal));
        rest = after;
    }
    normal + rest
}

/// Normalises a parsed policy, and returns whether it has changed. Unlike the text of a policy, the result can have a key twice.
pub(crate) fn normalise_node(node: &mut Node) -> bool {
    let replace = |text: &mut String, normalise: fn(&str) -> Option<String>| {
        normalise(text).map(|normal| *text = normal).is_some()
    };
    let mut has_changed = false;
    match node {
        Node::Null | Node::Scalar(_) => {}
        Node::Text(text) => has_changed = replace(text, normalise_value),
        Node::List(items) => {
            for item in items {
                has_changed |= normalise_node(item);
            }
        }
        Node::Map(members) => {
            for (name, value) in members {
                has_changed |= replace(name, normalise_key) | normalise_node(value);
            }
        }
    }
    has_changed
}

/// Refuses the keys of claims that have no normal form, and therefore never have a value.
pub(crate) fn check_keys(statements: &Statements) -> Result<(), String> {
    for key in statements.iter().flat_map(Statement::keys) {
        if matches!(key, Key::Claim(issuer, _) if is_issuer(issuer) && !is_issuer(address_of(issuer)))
        {
            return Err(format!(
                "The key {} never has a value. The address of its provider needs a dot, a port or a path.",
                quoted(&key.to_string())
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
