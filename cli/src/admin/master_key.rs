//! `cairn admin rotate-master-key`

use std::path::PathBuf;

use cairn_api::kms_keys::{MasterKeyChange, MasterKeyRotation, RotationStep};
use cairn_api::routes;

use super::Client;
use crate::args::{AFTER_ROTATION, AFTER_ROTATION_AT_SITE, ConnectArgs};
use crate::key_copy;
use crate::{Fatal, console};

pub(super) fn prepare(client: &Client) -> Result<(), Fatal> {
    let change = MasterKeyChange {
        step: RotationStep::Prepare,
        key_proof: None,
    };
    let prepared = client.submit(routes::RotateMasterKey, &change)?;
    console::report(&prepared, |prepared: &MasterKeyRotation| {
        console::line("Every voter has the new master key. It is not active yet.");
        let file = prepared.file.as_deref().unwrap_or("the keys");
        let option = if prepared.needs_copy {
            " --key-copy COPY"
        } else {
            ""
        };
        console::line(format_args!(
            "Copy {file} to another disk or machine, and run `cairn admin rotate-master-key{option}`."
        ));
    });
    Ok(())
}

pub(super) fn rotate(
    client: &Client,
    store: &ConnectArgs,
    copy: Option<PathBuf>,
) -> Result<(), Fatal> {
    let proof = copy.map(|copy| key_copy::proof_from(client, &copy, store.dir.as_deref(), None));
    let change = MasterKeyChange {
        step: RotationStep::Rotate,
        key_proof: proof.transpose()?,
    };
    let rotated = client.submit(routes::RotateMasterKey, &change)?;
    console::report(&rotated, |rotated: &MasterKeyRotation| {
        console::line(format_args!(
            "The master key was rotated: key {} is active. KMS keys with a new version: {}.",
            rotated.active_key, rotated.renewed_kms_keys
        ));
        AFTER_ROTATION.lines().for_each(console::line);
        if rotated.unconfirmed_sites.is_some() {
            AFTER_ROTATION_AT_SITE.lines().for_each(console::line);
        }
    });
    let unconfirmed = rotated.unconfirmed_sites.unwrap_or_default();
    if unconfirmed.is_empty() {
        return Ok(());
    }
    Err(Fatal::from_text(format!(
        "the master key was rotated, but these sites have not confirmed the new key of this site, and may still accept the old key: {}. Do not repeat the rotation. Each site confirms once it is connected, and `cairn site list` then shows no pending changes for it. If a connected site does not confirm, remove this site there, and join again",
        console::printable(&unconfirmed.join(", "))
    )))
}
