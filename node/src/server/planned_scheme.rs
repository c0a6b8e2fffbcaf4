//! Sets the erasure-coding scheme that the operator has chosen for added disks or machines, see [`growth`].

use std::time::Duration;

use cairn_cluster::CodingChange;
use cairn_dirs::growth::{self, Scheme};
use cairn_dirs::layout::PLANNED_CODING;
use cairn_gateway::Gateway;
use cairn_host::{Fatal, background_files};
use cairn_membership::startup_calls;
use cairn_objects::storage_class::STANDARD;
use cairn_rpc::MetadataService;

use super::OpenServer;

/// The time in which new disks report their sizes, and in which machines that were started together join.
const SETTLES_WITHIN: Duration = Duration::from_secs(45);
const RETRY_EVERY: Duration = Duration::from_millis(250);
/// The pause between the attempts of a member that could not set the scheme in time.
const LATE_RETRY_EVERY: Duration = Duration::from_secs(30);

/// Sets the scheme before a standalone server accepts its first request.
pub(super) async fn set_before_serving(
    server: &OpenServer,
    planned: Scheme,
    metadata: &dyn MetadataService,
    gateway: &Gateway,
) -> Result<(), Fatal> {
    let Err(error) = set_soon(server, planned, metadata, gateway).await else {
        return Ok(());
    };
    let cluster = startup_calls::cluster(metadata).await?;
    let current = cluster.classes.first().and_then(Scheme::of);
    Err(Fatal::from_text(format!(
        "{error}. To start without protection against the loss of a disk, use {}, and change the scheme later with `cairn admin coding set`",
        current.unwrap_or(planned).keeping_options()
    )))
}

/// Sets the scheme while a member serves, because the other machines need this member in order to join.
pub(super) async fn set_while_serving(
    server: &OpenServer,
    planned: Scheme,
    metadata: &dyn MetadataService,
    gateway: &Gateway,
) {
    let mut outcome = set_soon(server, planned, metadata, gateway).await;
    while let Err(error) = outcome {
        tracing::error!(%error, "the chosen scheme is not in effect yet, and will be tried again");
        server.world.clock.sleep(LATE_RETRY_EVERY).await;
        outcome = set(server, planned, 0, metadata, gateway).await;
    }
}

async fn set_soon(
    server: &OpenServer,
    planned: Scheme,
    metadata: &dyn MetadataService,
    gateway: &Gateway,
) -> Result<(), Fatal> {
    let clock = server.world.clock.as_ref();
    let deadline = clock.monotonic() + SETTLES_WITHIN;
    let peers = server.settings.machine.peers.as_ref();
    let machines = peers.map_or(0, |peers| peers.addresses.len());
    while clock.monotonic() < deadline {
        if set(server, planned, machines, metadata, gateway)
            .await
            .is_ok()
        {
            return Ok(());
        }
        clock.sleep(RETRY_EVERY).await;
    }
    // A machine of `--peers` may never come.
    set(server, planned, 0, metadata, gateway).await
}

/// Makes one attempt. It waits for the disks of so many `machines`, because fewer machines would each get more shards of a
/// chunk.
async fn set(
    server: &OpenServer,
    planned: Scheme,
    machines: usize,
    metadata: &dyn MetadataService,
    gateway: &Gateway,
) -> Result<(), Fatal> {
    let option = format!("--coding {}", planned.coding);
    let cluster = startup_calls::cluster(metadata).await?;
    let current = cluster.classes.first().and_then(Scheme::of);
    // Another member or the operator may have set a scheme meanwhile.
    if !current.is_some_and(|current| current.survives(planned.domain)) {
        let nodes = growth::disks_by_node(&cluster.disks);
        if nodes.len() < machines || !nodes.contains_key(&server.directories.node.0) {
            return Err(Fatal::new(option, "the new disks have not joined yet"));
        }
        let change = CodingChange {
            domain: Some(planned.domain.name().to_owned()),
            ..CodingChange::new(STANDARD, planned.coding)
        };
        let changed = gateway.cluster().change_coding(&change).await;
        changed.map_err(|error| Fatal::new(option, error))?;
        tracing::info!(coding = %planned.coding, domain = %planned.domain, "new objects get this scheme, and the existing objects are being re-encoded");
    }
    for dir in server.directories.paths.clone() {
        background_files::keep(dir.join(PLANNED_CODING), move || {
            growth::forget_plan(std::slice::from_ref(&dir));
            Ok(())
        });
    }
    Ok(())
}
