//! Gives the messages of accounts, records and access keys one form, in which they are merged.

use bytes::Bytes;
use cairn_model::limits;
use cairn_sites::parts::{self, KEY_STATUS, PartValues, REST, ROOT_KEY};
use cairn_sites::{PartedRow, Vector};
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::{KeyStatus, PartHistory, SharedAccessKey, SharedAccount, SharedRecord};
use prost::Message;

use super::{Source, accounts, denials, encoding};
use crate::apply::users::is_sealed_secret;
use crate::apply::{Context, Stop, Transaction, malformed};
use crate::keyspace::site::HistoryKey;
use crate::keyspace::user::RecordKey;

/// A row of an account, or its tombstone.
#[derive(Clone)]
pub(crate) enum SharedAccountRow {
    Account(SharedAccount),
    Record(SharedRecord),
    AccessKey(SharedAccessKey),
}

impl From<SharedAccountRow> for Row {
    fn from(row: SharedAccountRow) -> Self {
        match row {
            SharedAccountRow::Account(row) => Self::Account(row),
            SharedAccountRow::Record(row) => Self::Record(row),
            SharedAccountRow::AccessKey(row) => Self::AccessKey(row),
        }
    }
}

impl SharedAccountRow {
    /// Reads a row with its history.
    pub(crate) fn read(txn: &Transaction<'_>, key: &HistoryKey) -> Result<Option<Self>, Stop> {
        let mut row = match key {
            HistoryKey::Account(id) => accounts::account(txn, id)?.map(Self::Account),
            HistoryKey::Record(key) => accounts::record(txn, key)?.map(Self::Record),
            HistoryKey::AccessKey(key) => accounts::access_key(txn, key)?.map(Self::AccessKey),
        };
        if let Some(row) = &mut row {
            row.set_history(txn.get(key)?.map(Box::new));
        }
        Ok(row)
    }

    /// Writes and logs the row. Its history has a row of its own, and the fields of feature level 22 are merged afterwards.
    pub(super) fn write(
        mut self,
        txn: &mut Transaction<'_>,
        context: &Context,
        source: Source,
    ) -> Result<(), Stop> {
        self.set_history(None);
        match self {
            Self::Account(row) => accounts::write_account(txn, context, source, row),
            Self::Record(mut row) => {
                row.knew.clear();
                row.remnant.clear();
                accounts::write_record(txn, context, source, row)
            }
            Self::AccessKey(mut row) => {
                row.activated_ms = 0;
                accounts::write_access_key(txn, context, source, row)
            }
        }
    }

    pub(super) fn record(&self) -> Option<&SharedRecord> {
        match self {
            Self::Record(row) => Some(row),
            Self::Account(_) | Self::AccessKey(_) => None,
        }
    }

    pub(super) fn access_key(&self) -> Option<&SharedAccessKey> {
        match self {
            Self::AccessKey(row) => Some(row),
            Self::Account(_) | Self::Record(_) => None,
        }
    }

    pub(crate) fn stamp(&self) -> &Bytes {
        match self {
            Self::Account(row) => &row.stamp,
            Self::Record(row) => &row.stamp,
            Self::AccessKey(row) => &row.stamp,
        }
    }

    /// Returns the account whose row must precede this one in a delta.
    pub(crate) fn owner(&self) -> Option<&str> {
        match self {
            Self::Account(_) => None,
            Self::Record(row) => Some(&row.account),
            Self::AccessKey(row) => Some(&row.account),
        }
    }

    /// Returns whether a site with this vector has nothing to learn from the row.
    pub(crate) fn is_known_to(&self, vector: &Vector) -> Result<bool, Stop> {
        match self.history() {
            Some(history) => Ok(vector.covers_all(&encoding::vector(&history.seen)?)),
            None => Ok(vector.covers(encoding::stamp(self.stamp())?)),
        }
    }

    pub(super) fn history(&self) -> Option<&PartHistory> {
        let history = match self {
            Self::Account(row) => &row.history,
            Self::Record(row) => &row.history,
            Self::AccessKey(row) => &row.history,
        };
        history
            .as_deref()
            .filter(|history| history.stamp == self.stamp())
    }

    fn set_history(&mut self, history: Option<Box<PartHistory>>) {
        match self {
            Self::Account(row) => row.history = history,
            Self::Record(row) => row.history = history,
            Self::AccessKey(row) => row.history = history,
        }
    }

    /// Checks the limits of a received row, and returns its name.
    pub(super) fn checked_key(&self) -> Result<HistoryKey, Stop> {
        match self {
            Self::Account(row) => {
                if !(1..=limits::PRINCIPAL_LEN_MAX).contains(&row.id.len()) || row.number == 0 {
                    return malformed("the id or the number of an account");
                }
                Ok(HistoryKey::Account(row.id.clone()))
            }
            Self::Record(row) => record_key(row).map(HistoryKey::Record),
            Self::AccessKey(row) => {
                let (shortest, longest) = limits::ACCESS_KEY_LEN;
                if !(shortest..=longest).contains(&row.access_key.len())
                    || !row.account.is_empty() && !is_sealed_secret(&row.sealed_secret)
                {
                    return malformed("an access key of another site");
                }
                Ok(HistoryKey::AccessKey(row.access_key.clone()))
            }
        }
    }

    /// Returns the parts, or `None` for a tombstone.
    pub(super) fn values(&self) -> Option<PartValues> {
        let mut values = PartValues::new();
        match self {
            Self::Account(row) => {
                let rest = SharedAccount {
                    display_name: row.display_name.clone(),
                    email: row.email.clone(),
                    extra: row.extra.clone(),
                    ..SharedAccount::default()
                };
                values.insert(REST.to_owned(), rest.encode_to_vec());
                values.insert(ROOT_KEY.to_owned(), row.access_key.clone().into_bytes());
            }
            Self::Record(row) => return denials::parts_of(row),
            Self::AccessKey(row) if row.account.is_empty() => return None,
            Self::AccessKey(row) => {
                let rest = SharedAccessKey {
                    account: row.account.clone(),
                    user: row.user.clone(),
                    sealed_secret: row.sealed_secret.clone(),
                    ..SharedAccessKey::default()
                };
                let is_inactive = row.status() == KeyStatus::Inactive;
                values.insert(REST.to_owned(), rest.encode_to_vec());
                values.insert(KEY_STATUS.to_owned(), vec![is_inactive.into()]);
            }
        }
        Some(values)
    }

    /// Replaces the stamp and the parts.
    pub(super) fn with_parts(self, merged: &PartedRow) -> Result<Self, Stop> {
        let stamp = encoding::stamp_bytes(merged.stamp);
        let values = merged.values.as_ref();
        let part = |name| {
            values
                .and_then(|all| all.get(name))
                .map_or(&[][..], Vec::as_slice)
        };
        Ok(match self {
            Self::Account(row) => Self::Account(SharedAccount {
                id: row.id,
                number: row.number,
                stamp,
                access_key: String::from_utf8_lossy(part(ROOT_KEY)).into_owned(),
                ..decode(part(REST))?
            }),
            Self::Record(mut row) => {
                let document = values.map(parts::join).unwrap_or_default();
                row.record.get_or_insert_default().document = document.into();
                Self::Record(SharedRecord { stamp, ..row })
            }
            Self::AccessKey(row) => Self::AccessKey(SharedAccessKey {
                access_key: row.access_key,
                stamp,
                status: part(KEY_STATUS).first().copied().unwrap_or_default().into(),
                ..decode(part(REST))?
            }),
        })
    }
}

fn decode<T: Message + Default>(part: &[u8]) -> Result<T, Stop> {
    T::decode(part).or_else(|_| malformed("a part of a row"))
}

/// Checks the limits of a received record, and returns its name.
pub(super) fn record_key(row: &SharedRecord) -> Result<RecordKey, Stop> {
    if let Some(record) = &row.record
        && let Ok(kind @ 1..) = u8::try_from(record.kind)
        && record.name.len() <= limits::RECORD_NAME_LEN_MAX
        && record.document.len() <= limits::RECORD_LEN_MAX
    {
        return Ok(RecordKey {
            account: row.account.clone(),
            kind,
            name: record.name.clone(),
        });
    }
    malformed("a record of another site")
}
