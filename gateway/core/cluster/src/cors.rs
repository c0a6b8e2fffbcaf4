//! The CORS origins of buckets without rules.

use cairn_boxed::boxed;
use cairn_data::view::{CORS_ORIGINS, cors_origins};
use cairn_objects::S3Error;
use cairn_objects::settings::Cors;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::ClusterControl;

impl ClusterControl<'_> {
    /// Returns the default CORS origins.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn cors_origins(&self) -> Result<Vec<String>, S3Error> {
        Ok(cors_origins(&self.read_cluster().await?.extra))
    }

    /// Replaces the default CORS origins. Other gateways follow when they refresh their view.
    ///
    /// # Errors
    /// Those of [`Cors::of_origins`], and `ServiceUnavailable`.
    #[boxed]
    pub async fn set_cors_origins(&self, origins: &[String]) -> Result<(), S3Error> {
        Cors::of_origins(origins.to_vec())?;
        let cluster = self.read_cluster().await?;
        let mut extra = cluster.extra;
        extra.retain(|setting| setting.name != CORS_ORIGINS);
        if !origins.is_empty() {
            extra.push(wire::Header {
                name: CORS_ORIGINS.to_owned(),
                value: origins.join(","),
            });
        }
        let command = Command::PutSettings(wire::PutSettings {
            location_constraints: cluster.location_constraints,
            extra,
            ..wire::PutSettings::default()
        });
        self.enter().await?.propose(command).await?;
        let views = &self.path.views;
        views.newer_than(views.cached().as_ref()).await?;
        Ok(())
    }
}
