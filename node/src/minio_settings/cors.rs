//! Gives a new store the origins from which MinIO allows browser requests.

use cairn_api::imports::{Omission, OmissionKind};
use cairn_gateway::Gateway;
use cairn_host::Fatal;
use cairn_minio::Volume;
use cairn_objects::settings::Cors;

use super::values::{Place, Values};
use crate::takeover::record_omissions;

/// MinIO's variable with the origins.
pub(super) const VARIABLE: &str = "MINIO_API_CORS_ALLOW_ORIGIN";
const REMEDY: &str =
    "Name all origins with `cairn admin cors set ORIGIN...`, and accept this entry.";

fn omission(kind: OmissionKind, reason: &str) -> Omission {
    Omission::new(kind, "cors_allow_origin", reason, REMEDY)
}

/// Sets no origins if MinIO's origins are unknown, because its default would allow all of them.
pub(crate) async fn adopt(gateway: &Gateway, volume: Option<&Volume>) -> Result<(), Fatal> {
    let mut omissions = Vec::new();
    let origins = origins(&Values::read(volume), &mut omissions).unwrap_or_else(|error| {
        let reason =
            format!("MinIO's CORS origins cannot be read, so browsers are refused: {error}");
        omissions.push(omission(OmissionKind::Setting, &reason));
        Vec::new()
    });
    record_omissions(gateway, "cors".to_owned(), omissions).await?;
    let set = gateway.set_cors_origins(&origins).await;
    set.map_err(|error| Fatal::new("the CORS origins", error))
}

fn origins(values: &Values, omissions: &mut Vec<Omission>) -> Result<Vec<String>, Fatal> {
    let list = match (values.get(VARIABLE), values.unknown.first()) {
        (Some(list), _) => list,
        (None, Some((_, why))) => return Err(Fatal::from_text(why.clone())),
        (None, None) => "*",
    };
    let mut origins = Vec::new();
    for origin in list.split(',').map(|origin| origin.trim().to_owned()) {
        match Cors::of_origins(vec![origin.clone()]) {
            Ok(_) => origins.push(origin),
            Err(error) => omissions.push(omission(
                OmissionKind::Rule,
                &format!("The origin {origin} was left out: {error}"),
            )),
        }
    }
    Cors::of_origins(origins.clone()).map_err(|error| Fatal::new("cors_allow_origin", error))?;
    Ok(origins)
}

/// Returns an omission if the store allows an origin that the variable excludes.
pub(super) async fn ignored_variable(gateway: &Gateway) -> Option<Omission> {
    let values = Values::read(None);
    let named: Vec<&str> = values.get(VARIABLE)?.split(',').map(str::trim).collect();
    let is_named = |origin: &String| named.contains(&origin.as_str());
    let allowed = gateway.cors_origins().await;
    if named.contains(&"*") || allowed.is_ok_and(|allowed| allowed.iter().all(is_named)) {
        return None;
    }
    let reason =
        "The variable counts only at the first start, and the store allows other origins too.";
    Some(super::omission(VARIABLE, Place::Variable, reason, REMEDY))
}
