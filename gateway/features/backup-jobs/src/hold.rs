//! The hold, with which a backup delays the deletion of chunks.
//!
//! The leader's side is `backup_holds` in `metadata/maintenance`.

use cairn_objects::S3Error;
use cairn_service::Service;

/// What the names of the holds begin with. The name of the job follows.
pub const HOLDS: &str = "backups/holds/";

/// Holds every chunk that loses its last reference from now on.
pub(crate) async fn place(service: &Service, job: &str) -> Result<(), S3Error> {
    let session = service.enter().await?;
    let name = format!("{HOLDS}{job}");
    service.documents.overwrite(&name, &session.id()).await
}

/// Removes the hold of a job, if it has one.
pub(crate) async fn remove(service: &Service, job: &str) -> Result<(), S3Error> {
    match service
        .documents
        .read::<u64>(&format!("{HOLDS}{job}"))
        .await?
    {
        Some(hold) => service.documents.delete(&hold).await,
        None => Ok(()),
    }
}
