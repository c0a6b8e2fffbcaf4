//! Finds the origins from which MinIO has allowed browser requests.

use cairn_minio::Volume;
use cairn_objects::settings::Cors;

use crate::{Fatal, text};

/// MinIO's variable with the origins. It overrides the stored configuration.
pub const CORS_VARIABLE: &str = "MINIO_API_CORS_ALLOW_ORIGIN";

/// Returns no origins if MinIO's origins are unknown, because its default would allow all of them.
pub(super) fn origins(volume: &Volume) -> Vec<String> {
    read(volume).unwrap_or_else(|error| {
        tracing::warn!(%error, "MinIO's CORS origins cannot be read, so browsers are refused until you run `cairn admin cors set`");
        Vec::new()
    })
}

fn read(volume: &Volume) -> Result<Vec<String>, Fatal> {
    let list = match text::setting(CORS_VARIABLE)? {
        Some(list) => list,
        None => volume.cors_origins()?,
    };
    if list.is_empty() {
        return Ok(vec!["*".to_owned()]);
    }
    let mut origins = Vec::new();
    for origin in list.split(',').map(|origin| origin.trim().to_owned()) {
        match Cors::of_origins(vec![origin.clone()]) {
            Ok(_) => origins.push(origin),
            Err(error) => tracing::warn!(%error, "a CORS origin of MinIO was left out"),
        }
    }
    Cors::of_origins(origins.clone()).map_err(|error| Fatal::new("cors_allow_origin", error))?;
    Ok(origins)
}
