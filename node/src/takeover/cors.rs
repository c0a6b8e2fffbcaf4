//! Finds the origins from which MinIO has allowed browser requests.

use cairn_api::imports::{Omission, OmissionKind};
use cairn_host::{Fatal, text};
use cairn_minio::Volume;
use cairn_objects::settings::Cors;

/// MinIO's variable with the origins. It overrides the stored configuration.
pub const CORS_VARIABLE: &str = "MINIO_API_CORS_ALLOW_ORIGIN";

fn omission(kind: OmissionKind, reason: &str) -> Omission {
    let remedy = "Name all origins with `cairn admin cors set ORIGIN...`, and accept this entry.";
    Omission::new(kind, "cors_allow_origin", reason, remedy)
}

/// Returns no origins if MinIO's origins are unknown, because its default would allow all of them.
pub(super) fn origins(volume: &Volume, omissions: &mut Vec<Omission>) -> Vec<String> {
    read(volume, omissions).unwrap_or_else(|error| {
        let reason =
            format!("MinIO's CORS origins cannot be read, so browsers are refused: {error}");
        omissions.push(omission(OmissionKind::Setting, &reason));
        Vec::new()
    })
}

fn read(volume: &Volume, omissions: &mut Vec<Omission>) -> Result<Vec<String>, Fatal> {
    let list = match text::setting(CORS_VARIABLE)? {
        Some(list) => list,
        None => volume.cors_origins().map_err(super::unreadable)?,
    };
    if list.is_empty() {
        return Ok(vec!["*".to_owned()]);
    }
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
