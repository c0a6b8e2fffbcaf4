//! `cairn admin rotate-master-key`

use std::path::PathBuf;

use cairn_api::kms_keys::{MasterKeyChange, MasterKeyRotation, RotationStep};
use cairn_api::routes;

use super::Client;
use crate::args::ConnectArgs;
use crate::key_copy;
use crate::{Fatal, console};

const WHAT_IS_LEFT: &str = "\
Session tokens, console sessions and join tokens from before the rotation have ended.
Keep all lines of the key file: earlier backups need the earlier keys.

Together with a disk or a backup, the old key still reveals:
  - earlier backups, earlier encrypted objects and uploads, and copies of those objects
  - every secret key that was stored before the rotation
It can also sign for existing receipt logs, and as the existing witness.

If the old key has leaked, replace these next:
  1. the root keys (`cairn root-keys`), and then all other access keys
  2. the keys for other stores, in backup targets, replication targets and imports
  3. receipt logs (`cairn admin receipts disable`, then `enable`) and the witness key (`cairn admin witness enable`)
  4. any node whose disk was copied too (`cairn admin node remove`)";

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
        WHAT_IS_LEFT.lines().for_each(console::line);
    });
    Ok(())
}
