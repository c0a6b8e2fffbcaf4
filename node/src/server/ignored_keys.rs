//! Reports keys in the settings of a cluster member that the cluster does not have.
//!
//! A member applies neither the root variables nor a bootstrap file, because the settings of its peers can differ. An
//! operator who changes a leaked key there and restarts would believe that the key is revoked, so the status shows a fault.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;

use cairn_declarations::bootstrap::Bootstrap;
use cairn_declarations::users::{self, StoredRoot};
use cairn_dirs::credentials::{Credentials, KeySource};
use cairn_host::{Fatal, files};
use cairn_membership::REFRESH_EVERY;
use cairn_rpc::MetadataService;
use cairn_world::{CheckedFaults, Fault, FaultKind};

use super::OpenServer;

/// Shows the faults until the cluster has got the keys. The settings of a process do not change, so no fault arises later.
pub(super) async fn report(server: &OpenServer, metadata: &dyn MetadataService) -> Infallible {
    let faults = Arc::new(CheckedFaults::default());
    server.world.health.watch(&faults);
    // A file that cannot be read must not stop a member, which does not need it.
    let file = server.settings.bootstrap.as_deref();
    let bootstrap = file.and_then(|file| Bootstrap::read(file).ok());
    loop {
        if let Ok(found) = find(server, metadata, bootstrap.as_ref()).await {
            let is_settled = found.is_empty();
            faults.set(found);
            if is_settled {
                pending::<!>().await;
            }
        }
        server.world.clock.next_round(REFRESH_EVERY).await;
    }
}

async fn find(
    server: &OpenServer,
    metadata: &dyn MetadataService,
    bootstrap: Option<&Bootstrap>,
) -> Result<Vec<Fault>, Fatal> {
    let mut faults = Vec::new();
    let root = StoredRoot::read(metadata).await?;
    let root = root.ok_or_else(|| Fatal::new("metadata", "there is no root user yet"))?;
    let given = match root.source {
        KeySource::Minio => Credentials::unchecked_from_environment(),
        KeySource::Generated | KeySource::Supplied | KeySource::Other | KeySource::Unknown => {
            Credentials::from_environment()
        }
    };
    // Variables with replaced keys are the normal state after `cairn root-keys`.
    if matches!(given, Ok(Some(given)) if given != root.credentials && !root.has_replaced(&given)) {
        let dir = files::pasteable(server.directories.first()?);
        faults.push(Fault {
            kind: FaultKind::Credentials,
            part: "root variables".to_owned(),
            problem: "the environment of this server has other root keys than the cluster. They have no effect, and root's previous keys are still valid".to_owned(),
            remedy: format!("To give root these keys, run `cairn root-keys {dir}` with them in CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY. Otherwise remove the variables and restart the server"),
        });
    }
    if let Some(bootstrap) = bootstrap
        && let Some(id) = users::with_unapplied_keys(metadata, bootstrap).await?
    {
        faults.push(Fault {
            kind: FaultKind::Credentials,
            part: "bootstrap file".to_owned(),
            problem: format!("the file has other keys for the account {id} than the cluster. They have no effect, and the account's previous keys are still valid"),
            remedy: format!("To give the account these keys, run `cairn admin user add {id} --replace-keys` with --access-key and --secret-key. Otherwise remove --bootstrap and restart the server"),
        });
    }
    Ok(faults)
}
