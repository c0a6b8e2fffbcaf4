//! The files that record damage. A record supersedes those with lower numbers, so none needs to be replaced or deleted.

use std::collections::BTreeSet;

use prost::Message as _;

use crate::context::{Context, Copies, Suspects};
use crate::names::{self, DAMAGE};
use crate::pack_set::PackSet;
use crate::{ArchiveError, BackupId, ErrorKind, tuning};

/// The default says that no damage is known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct DamageRecord {
    pub(super) suspects: Suspects,
    pub(super) damaged: BTreeSet<BackupId>,
    /// The newest backup that was surveyed.
    pub(super) newest: Option<BackupId>,
    /// Whether damage was found that `damaged` does not reflect yet.
    pub(super) needs_survey: bool,
    /// Whether a record was lost, and the data has not been read since.
    pub(super) is_unverified: bool,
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
    #[prost(bool, tag = "6")]
    is_unverified: bool,
    /// The unreadable records that this one accounts for. Their numbers may be forged, so it cannot just have a higher one.
    #[prost(string, repeated, tag = "7")]
    replaces: Vec<String>,
}

impl DamageRecord {
    /// Adds what another command has recorded at the same time.
    pub(super) fn merge(&mut self, other: &Self) {
        self.suspects.add_all(&other.suspects);
        self.needs_survey = true;
        self.is_unverified |= other.is_unverified;
    }

    fn encode(&self, replaces: &BTreeSet<BackupId>) -> Vec<u8> {
        let stems = self.suspects.stems.iter().take(tuning::SUSPECT_PIECES);
        let message = DamageMessage {
            packs: self.suspects.packs.encode(),
            stems: stems.cloned().collect(),
            damaged: self.damaged.iter().map(BackupId::to_string).collect(),
            newest: self.newest.map(String::from),
            needs_survey: self.needs_survey,
            is_unverified: self.is_unverified,
            replaces: replaces.iter().map(BackupId::to_string).collect(),
        };
        message.encode_to_vec()
    }

    fn decode(content: &[u8], replaced: &mut BTreeSet<String>) -> Option<Self> {
        let message = DamageMessage::decode(content).ok()?;
        replaced.extend(message.replaces);
        let damaged = message.damaged.iter().map(|id| id.parse().ok());
        Some(Self {
            suspects: Suspects {
                packs: PackSet::decode(&message.packs)?,
                stems: message.stems.into_iter().collect(),
            },
            damaged: damaged.collect::<Option<_>>()?,
            newest: message.newest.and_then(|id| id.parse().ok()),
            needs_survey: message.needs_survey,
            is_unverified: message.is_unverified,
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
    /// The unreadable records that no higher number supersedes.
    unreadable: BTreeSet<BackupId>,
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
        let mut replaced = BTreeSet::new();
        for id in ids.iter().rev() {
            if id.number < stored.number {
                break;
            }
            let record = match context.read_copies(&stem(*id), Copies::AsNeeded).await {
                Ok(content) => DamageRecord::decode(&content, &mut replaced),
                Err(error) => match error.kind() {
                    ErrorKind::Damaged | ErrorKind::WrongKey | ErrorKind::NewerFormat => None,
                    _ => return Err(error),
                },
            };
            match record {
                Some(record) if id.number == stored.number => stored.record.merge(&record),
                Some(record) => (stored.record, stored.number) = (record, id.number),
                None => drop(stored.unreadable.insert(*id)),
            }
        }
        let mut unreadable = stored.unreadable.iter();
        stored.record.is_unverified |= unreadable.any(|id| !replaced.contains(&id.to_string()));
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
            let (id, content) = (BackupId { number, random }, record.encode(&self.unreadable));
            for name in names::copies(&stem(id)) {
                let file = context.seal(&name, &content)?;
                context.files.write(&name, file).await?;
            }
            self.ids.insert(id);
        }
        let is_replaced = |id: &BackupId| !record.is_unverified && self.unreadable.contains(id);
        let is_obsolete = |id: &BackupId| id.number < self.number || is_replaced(id);
        let (mut obsolete, current): (Vec<_>, Vec<_>) = self.ids.into_iter().partition(is_obsolete);
        // An empty record is removed too, but only after all that it supersedes.
        if *record == DamageRecord::default() {
            obsolete.extend(current);
        }
        let stems = obsolete.into_iter().map(stem);
        let obsolete: Vec<String> = stems.flat_map(|stem| names::copies(&stem)).collect();
        context.tidy(obsolete).await;
        Ok(())
    }
}
