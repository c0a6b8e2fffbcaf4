//! The files that record damage. A record supersedes those with lower numbers, so none needs to be replaced or deleted.

use std::collections::BTreeSet;

use prost::Message as _;

use super::Suspects;
use crate::context::{Context, Copies};
use crate::error::unless_damaged;
use crate::inventory::PackSet;
use crate::names::{self, DAMAGE};
use crate::{ArchiveError, BackupId, tuning};

/// The default says that no damage is known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct DamageRecord {
    pub(super) suspects: Suspects,
    pub(super) damaged: BTreeSet<BackupId>,
    /// The newest backup that was surveyed.
    pub(super) newest: Option<BackupId>,
    /// Whether damage was found that `damaged` does not reflect yet.
    pub(super) needs_survey: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct DamageMessage {
    #[prost(bytes = "vec", tag = "1")]
    packs: Vec<u8>,
    #[prost(string, repeated, tag = "2")]
    stems: Vec<String>,
    #[prost(string, repeated, tag = "3")]
    damaged: Vec<String>,
    #[prost(string, optional, tag = "4")]
    newest: Option<String>,
    #[prost(bool, tag = "5")]
    needs_survey: bool,
}

impl DamageRecord {
    /// Adds what another command has recorded at the same time.
    pub(super) fn merge(&mut self, other: &Self) {
        self.suspects.add_all(&other.suspects);
        self.needs_survey = true;
    }

    fn encode(&self) -> Vec<u8> {
        let stems = self.suspects.stems.iter().take(tuning::SUSPECT_PIECES);
        let message = DamageMessage {
            packs: self.suspects.packs.encode(),
            stems: stems.cloned().collect(),
            damaged: self.damaged.iter().map(BackupId::to_string).collect(),
            newest: self.newest.map(String::from),
            needs_survey: self.needs_survey,
        };
        message.encode_to_vec()
    }

    fn decode(content: &[u8]) -> Option<Self> {
        let message = DamageMessage::decode(content).ok()?;
        let damaged = message.damaged.iter().map(|id| id.parse().ok());
        Some(Self {
            suspects: Suspects {
                packs: PackSet::decode(&message.packs)?,
                stems: message.stems.into_iter().collect(),
            },
            damaged: damaged.collect::<Option<_>>()?,
            newest: message.newest.and_then(|id| id.parse().ok()),
            needs_survey: message.needs_survey,
        })
    }
}

/// The records of a target.
#[derive(Default)]
pub(super) struct StoredRecords {
    /// What the readable records with the highest number say.
    pub(super) record: DamageRecord,
    number: u32,
    ids: BTreeSet<BackupId>,
}

fn stem(id: BackupId) -> String {
    format!("{DAMAGE}/{id}")
}

pub(super) async fn read(context: &Context) -> Result<StoredRecords, ArchiveError> {
    // A fault in a record is no fault of a backup.
    let (context, mut stored) = (context.fresh(context.id), StoredRecords::default());
    // The second listing shows whether a record was superseded during the read.
    loop {
        let mut ids = BTreeSet::new();
        for file in context.list(DAMAGE).all().await? {
            ids.extend(BackupId::of_copy(&file.name, DAMAGE));
        }
        if ids == stored.ids {
            return Ok(stored);
        }
        stored = StoredRecords::default();
        for id in ids.iter().rev() {
            if id.number < stored.number {
                break;
            }
            let content = context.read_copies(&stem(*id), Copies::AsNeeded).await;
            match unless_damaged(content)?.and_then(|content| DamageRecord::decode(&content)) {
                Some(record) if id.number == stored.number => stored.record.merge(&record),
                Some(record) => (stored.record, stored.number) = (record, id.number),
                None => {}
            }
        }
        stored.ids = ids;
    }
}

impl StoredRecords {
    pub(super) async fn replace(
        mut self,
        context: &Context,
        record: &DamageRecord,
    ) -> Result<(), ArchiveError> {
        if *record != self.record {
            self.number = self.number.saturating_add(1);
            let (number, random) = (self.number, context.entropy.next_u64());
            let (id, content) = (BackupId { number, random }, record.encode());
            for name in names::copies(&stem(id)) {
                let file = context.seal(&name, &content)?;
                context.files.write(&name, file).await?;
            }
            self.ids.insert(id);
        }
        // An empty record is removed too, but only after all that it supersedes.
        if *record != DamageRecord::default() {
            self.ids.retain(|id| id.number < self.number);
        }
        let stems = self.ids.into_iter().map(stem);
        let obsolete: Vec<String> = stems.flat_map(|stem| names::copies(&stem)).collect();
        context.tidy(obsolete).await;
        Ok(())
    }
}
