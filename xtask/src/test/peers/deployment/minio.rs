//! Runs MinIO, alone or distributed. With a certificate, its processes also call each other over HTTPS.

use std::path::Path;

use super::{ACCESS_KEY, CERTIFICATES, Deployment, SECRET_KEY};
use crate::test::peers::layout::ErasureCoding;

const SETTINGS: [(&str, &str); 7] = [
    ("MINIO_ROOT_USER", ACCESS_KEY),
    ("MINIO_ROOT_PASSWORD", SECRET_KEY),
    ("MINIO_UPDATE", "off"),
    ("MINIO_CALLHOME_ENABLE", "off"),
    ("MINIO_BROWSER", "off"),
    // SSE-S3 needs a key.
    (
        "MINIO_KMS_SECRET_KEY",
        "bench:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=",
    ),
    // MinIO refuses directories on the root file system unless that is larger than this limit.
    ("MINIO_ROOTDISK_THRESHOLD_SIZE", "1"),
];

pub(in crate::test::peers) fn start(
    store: &mut Deployment,
    tools: &Path,
    coding: Option<ErasureCoding>,
) -> Result<(), String> {
    let machines = store.machines.clone();
    let mut volumes = Vec::new();
    for machine in &machines {
        let url = if machines.len() > 1 { &machine.url } else { "" };
        volumes.extend(
            machine
                .directories
                .iter()
                .map(|directory| format!("{url}{directory}")),
        );
    }
    for machine in &machines {
        let mut server = store.command(tools.join("minio/bin/minio"));
        server.envs(SETTINGS);
        if let Some(ErasureCoding { parity, .. }) = coding {
            server.env("MINIO_STORAGE_CLASS_STANDARD", format!("EC:{parity}"));
        }
        server.args(["server", "--quiet", "--address", &machine.s3_address]);
        if store.tls {
            server.args(["--certs-dir", CERTIFICATES]);
        }
        store.spawn(server.args(&volumes))?;
    }
    store.wait_for_health("/minio/health/cluster")?;
    // A quorum does not show that a process has reached both others. It has if they would be a quorum without it.
    if coding.is_some_and(|coding| usize::from(coding.parity) * machines.len() >= volumes.len()) {
        store.wait_for_health("/minio/health/cluster?maintenance=true")?;
    }
    Ok(())
}
