//! Checks a log as an auditor would, over S3 and the JSON API.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use cairn_compat_suite::{Call, xml};
use cairn_receipts::{LogState, ReceiptLogs, WitnessReport};
use cairn_tlog::audit::{Audit, audit};
use cairn_tlog::tile::{self, Tile, WIDTH};
use cairn_tlog::{Checkpoint, Files, Invalid, LogCopy, Receipt, Wanted};
use serde_json::{Value, json};

use super::{LOG, World};
use crate::restore;
use crate::sites::site::Door;

/// How often a receipt is asked for. The job of a lost gateway waits for the end of its session.
const ATTEMPTS: usize = 30;

/// The files of a log. Each is read once, and remembered with its version.
pub(super) struct Bucket<'d> {
    door: &'d Door,
    prefix: String,
    known: Mutex<BTreeMap<String, (Vec<u8>, String)>>,
}

impl<'d> Bucket<'d> {
    pub(super) async fn open(door: &'d Door) -> Result<Self, String> {
        let report: ReceiptLogs = door.admin("GET", LOG, None).await?;
        Ok(Self {
            door,
            prefix: report.log.prefix,
            known: Mutex::default(),
        })
    }

    async fn file(&self, path: &str) -> Result<Option<(Vec<u8>, String)>, Invalid> {
        if let Some(known) = self.known.lock().unwrap().get(path) {
            return Ok(Some(known.clone()));
        }
        let answer = self
            .door
            .ask(Call::new("GET", &format!("logs/{}{path}", self.prefix)))
            .await
            .map_err(Invalid)?;
        let Some(version) = answer
            .header("x-amz-version-id")
            .filter(|_| answer.status == 200)
        else {
            return Ok(None);
        };
        let file = (answer.body.to_vec(), version.to_owned());
        self.known
            .lock()
            .unwrap()
            .insert(path.to_owned(), file.clone());
        Ok(Some(file))
    }

    /// Returns every checkpoint that the log has published, with its version.
    async fn checkpoints(&self) -> Result<Vec<(Checkpoint, String)>, Invalid> {
        let key = format!("{}{}", self.prefix, tile::CHECKPOINT);
        let listing = Call::new("GET", "logs")
            .query("versions", "")
            .query("prefix", &key);
        let (listed, mut all) = (
            self.door.must(listing).await.map_err(Invalid)?.text(),
            Vec::new(),
        );
        for version in xml::parse(&listed).unwrap().texts("Version/VersionId") {
            let call = Call::new("GET", &format!("logs/{key}")).query("versionId", &version);
            all.push((
                Checkpoint::parse(&self.door.must(call).await.map_err(Invalid)?.text())?,
                version,
            ));
        }
        Ok(all)
    }
}

impl Files for Bucket<'_> {
    type Error = Invalid;

    async fn read(&self, path: &str) -> Result<Option<Vec<u8>>, Invalid> {
        Ok(self.file(path).await?.map(|(bytes, _)| bytes))
    }
}

pub(super) fn require(holds: bool, why: impl FnOnce() -> String) -> Result<(), Invalid> {
    holds.then_some(()).ok_or_else(|| Invalid(why()))
}

/// Writes an object, and waits for its receipt.
async fn newest_receipt(door: &Door) -> Result<Receipt, String> {
    let written = door.must(Call::new("PUT", "proven/last")).await?;
    let call = Call::new("GET", "v1/receipts")
        .query("bucket", "proven")
        .query("wait", "20");
    let (call, mut last) = (
        call.query("position", written.header("x-cairn-position").unwrap()),
        String::new(),
    );
    for _ in 0..ATTEMPTS {
        last = door.ask(call.clone()).await?.text();
        if let Ok(receipt) = Receipt::parse(&last) {
            return Ok(receipt);
        }
    }
    Err(format!("{} has no receipt: {last}", door.name))
}

impl World {
    pub(super) async fn check_log(&self, place: usize) -> Result<(), String> {
        let door = self.door(place);
        let newest = newest_receipt(door).await?;
        let checked = self
            .check_files(&Bucket::open(door).await?, newest.checkpoint())
            .await;
        checked.map_err(|why| format!("the log of {}: {why}", door.name))
    }

    async fn check_files(&self, files: &Bucket<'_>, witnessed: &Checkpoint) -> Result<(), Invalid> {
        self.policy.verify(witnessed)?;
        let published = files.checkpoints().await?;
        // A command whose answer was lost can arrive after the last one of the clients.
        let newest = published
            .iter()
            .map(|(one, _)| one)
            .max_by_key(|one| one.head().size)
            .unwrap();
        let found = audit(files, newest.head()).await?;
        require(found == Audit::default(), || {
            format!("it lacks entries: {found:?}")
        })?;
        let mut copy = LogCopy::new(files, newest.head().size);
        for position in self.acknowledged.get(files.door.place).unwrap() {
            let receipt = copy
                .find(&Wanted::Position(position.clone()), newest)
                .await?;
            require(receipt.is_some(), || {
                format!("the change {position} has no receipt")
            })?;
        }
        for (checkpoint, version) in &published {
            let size = checkpoint.head().size;
            copy.extension(size, newest)
                .await?
                .check_extends(checkpoint.head())?;
            let edge = files
                .file(&Tile::of_hashes(0, (size - 1) / WIDTH).path(size))
                .await?;
            let is_in_order = edge.is_none_or(|(_, stored)| stored < *version);
            require(is_in_order, || {
                format!("the checkpoint of size {size} is older than its tiles")
            })?;
        }
        Ok(())
    }

    /// Restores the second site. Its log must end, and its witness must be silent.
    pub(super) async fn check_restore(&mut self) -> Result<(), String> {
        let site = self.sites.get_mut(1).unwrap();
        let old = newest_receipt(&site.door).await?;
        site.faults
            .violations
            .extend(restore::act(&mut site.cluster, &mut self.random).await?);
        tokio::time::sleep(Duration::from_secs(90)).await;
        let door = &site.door;
        let (log, witness): (ReceiptLogs, WitnessReport) = (
            door.admin("GET", LOG, None).await?,
            door.admin("GET", "v1/witness", None).await?,
        );
        if log.state != LogState::Restored || witness.key.is_some() {
            return Err(format!(
                "keys still sign after a restore: {log:?} {witness:?}"
            ));
        }
        let next: ReceiptLogs = door
            .admin("POST", &format!("{LOG}/resume"), Some(json!({})))
            .await?;
        for other in &self.sites {
            let trust = json!({ "key": next.log.key, "trusted": true });
            other
                .door
                .admin::<Value>("POST", "v1/witness/logs", Some(trust))
                .await?;
        }
        let (files, size) = (
            Bucket::open(self.door(1)).await?,
            newest_receipt(self.door(1)).await?.checkpoint().head().size,
        );
        let bundle = files
            .read(&Tile::of_entries(0).path(size))
            .await
            .map_err(|why| why.0)?;
        let bundle = String::from_utf8_lossy(&bundle.unwrap_or_default()).into_owned();
        let named = cairn_tlog::encode_hash(&old.checkpoint().head().root);
        require(bundle.contains(&named), || {
            format!("the new log does not name the old one: {bundle}")
        })
        .map_err(|why| why.0)
    }
}
