//! The list of what moves have left behind.
//!
//! Each entry is a document, and belongs to a *scope*: a bucket from one source, the IAM records of an account, or a whole
//! store. Whatever examines a scope replaces its entries. An entry that is found again has the same ID, and so stays accepted.

mod bucket;

use std::collections::{BTreeMap, BTreeSet};

use cairn_api::imports::{
    FoundOmissions, IamRecord, Omission, OmissionKind, OmissionRepair, OmissionState,
};
use cairn_boxed::boxed;
use cairn_s3::settings::Kind;
use cairn_s3::{BucketName, Code, S3Error};
use cairn_service::Service;
use serde_json::json;

pub(crate) use self::bucket::{BucketOmissions, FailedObjects, Pass, SettingGap};
use crate::iam;
use crate::record::digest;
use crate::settings::SettingValue;

/// The ID of the entry follows.
const PREFIX: &str = "imports/omissions/";
/// Beyond these limits, a scope gets a single entry for all its other omissions.
const ENTRIES_MAX: usize = 2_000;
const SCOPE_ENTRIES_MAX: usize = 200;
/// The lengths of texts in JSON, with which an entry fits into a document.
const NAME_LEN_MAX: usize = 256;
const SENTENCES_LEN_MAX: usize = 900;

type Selection<'a> = &'a (dyn Fn(&Omission) -> bool + Sync);

/// Returns the beginning of a text that takes at most `longest` bytes in JSON. Control characters become blanks.
fn cut(text: &str, longest: usize) -> String {
    let mut length = 0;
    text.chars()
        .map(|letter| if letter.is_control() { ' ' } else { letter })
        .take_while(|letter| {
            length += letter.len_utf8() + usize::from(matches!(letter, '"' | '\\'));
            length <= longest
        })
        .collect()
}

/// Returns an entry as it is stored. The given ID can be a digest of details that the reason does not show.
fn stored_form(mut entry: Omission, found: &FoundOmissions) -> Omission {
    if entry.scope.is_empty() {
        entry.scope.clone_from(&found.scope);
    }
    found
        .source
        .trim_end_matches('/')
        .clone_into(&mut entry.source);
    let names = [&mut entry.name, &mut entry.scope, &mut entry.source];
    for name in names
        .into_iter()
        .chain(&mut entry.bucket)
        .chain(&mut entry.job)
    {
        *name = cut(name, NAME_LEN_MAX);
    }
    for text in [&mut entry.reason, &mut entry.remedy] {
        *text = cut(text, SENTENCES_LEN_MAX);
    }
    entry
        .repair
        .take_if(|repair| json!(repair).to_string().len() > 2 * NAME_LEN_MAX);
    let identity = json!([entry.id, entry.scope, entry.kind, entry.name, entry.reason]);
    entry.id = format!("{:.12}", digest(identity.to_string()));
    entry
}

/// Decides from the state of the store whether entries have ended.
struct Repairs<'a> {
    service: &'a Service,
    /// The records of the account `root`, once an entry has needed them.
    iam: Option<BTreeMap<IamRecord, String>>,
}

impl Repairs<'_> {
    async fn has_ended(&mut self, entry: &Omission) -> Result<bool, S3Error> {
        let service = self.service;
        if let Some(OmissionRepair::Iam(record)) = &entry.repair {
            if self.iam.is_none() {
                self.iam = Some(iam::records(&service.identities.root_directory().await?));
            }
            return Ok(self
                .iam
                .as_ref()
                .is_some_and(|all| all.contains_key(record)));
        }
        let Some(Ok(name)) = entry.bucket.as_deref().map(BucketName::parse) else {
            return Ok(false);
        };
        let Some(settings) = service.settings_of(&name).await? else {
            return Ok(true);
        };
        Ok(Kind::ALL.iter().any(|&kind| {
            entry.repair == Some(OmissionRepair::Setting(kind.parameter().to_owned()))
                && settings
                    .get(kind)
                    .and_then(SettingValue::unless_empty)
                    .is_some()
        }))
    }
}

/// Returns the selected entries, beginning with those that are open, and removes those that have ended.
///
/// # Errors
/// `ServiceUnavailable`.
#[boxed]
pub async fn list_omissions(
    service: &Service,
    is_selected: Selection<'_>,
) -> Result<Vec<Omission>, S3Error> {
    let (mut entries, mut repairs) = (Vec::new(), Repairs { service, iam: None });
    for stored in service.documents.list::<Omission>(PREFIX).await? {
        if !is_selected(&stored.document) {
            continue;
        }
        if repairs.has_ended(&stored.document).await? {
            service.documents.delete(&stored).await?;
        } else {
            entries.push(stored.document);
        }
    }
    entries.sort_by_cached_key(|entry| (entry.state, entry.kind, entry.name.clone()));
    Ok(entries)
}

/// Replaces the entries of a scope, and returns the new entries.
///
/// # Errors
/// `ServiceUnavailable`.
#[boxed]
pub async fn record_omissions(
    service: &Service,
    found: FoundOmissions,
) -> Result<Vec<Omission>, S3Error> {
    let scope = cut(&found.scope, NAME_LEN_MAX);
    replace(service, found, &|entry| entry.scope.starts_with(&scope)).await
}

#[boxed]
async fn replace(
    service: &Service,
    mut found: FoundOmissions,
    is_replaced: Selection<'_>,
) -> Result<Vec<Omission>, S3Error> {
    let before = service.documents.list::<Omission>(PREFIX).await?;
    let others = before
        .iter()
        .filter(|old| !is_replaced(&old.document))
        .count();
    let room = ENTRIES_MAX.saturating_sub(others).min(SCOPE_ENTRIES_MAX);
    let mut shown = std::mem::take(&mut found.omissions);
    let more = summary(&shown.split_off(room.min(shown.len())));
    let mut entries: BTreeMap<String, Omission> = BTreeMap::new();
    for entry in shown.into_iter().chain(more) {
        let entry = stored_form(entry, &found);
        entries
            .entry(format!("{PREFIX}{}", entry.id))
            .and_modify(|same| same.count = same.count.saturating_add(entry.count))
            .or_insert(entry);
    }
    let mut repairs = Repairs { service, iam: None };
    for (name, entry) in &mut entries {
        // What Cairn has already, in spite of the omission, is no sign of a repair.
        if entry.repair.is_some() && repairs.has_ended(entry).await? {
            entry.repair = None;
        }
        let old = before
            .iter()
            .find(|old| old.name == *name)
            .map(|old| &old.document);
        if old.is_some_and(|old| old.state == OmissionState::Accepted) {
            entry.state = OmissionState::Accepted;
        }
        if old != Some(&*entry) {
            service.documents.overwrite(name, &*entry).await?;
        }
    }
    // The old entries go last, so that a crash leaves too many entries instead of too few.
    for old in &before {
        if is_replaced(&old.document) && !entries.contains_key(&old.name) {
            service.documents.remove(&old.name).await?;
        }
    }
    Ok(entries.into_values().collect())
}

/// Returns the entry that stands for entries beyond the limits.
fn summary(entries: &[Omission]) -> Option<Omission> {
    let first = entries.iter().min_by_key(|entry| entry.state)?;
    let details: Vec<_> = entries
        .iter()
        .map(|entry| [&entry.id, &entry.name, &entry.reason])
        .collect();
    Some(Omission {
        id: digest(json!(details).to_string()),
        kind: OmissionKind::More,
        reason: format!(
            "This entry and {} others do not fit into the list.",
            entries.len() - 1
        ),
        remedy: "Repair the other entries, and repeat the import.".to_owned(),
        count: entries
            .iter()
            .map(|entry| entry.count)
            .fold(0, u64::saturating_add),
        repair: None,
        ..first.clone()
    })
}

/// Accepts entries, and returns them.
///
/// # Errors
/// `InvalidArgument` for an unknown ID, and `ServiceUnavailable`.
#[boxed]
pub async fn accept_omissions(service: &Service, ids: &[String]) -> Result<Vec<Omission>, S3Error> {
    let ids: BTreeSet<&String> = ids.iter().collect();
    let mut entries = list_omissions(service, &|entry| ids.contains(&entry.id)).await?;
    if let Some(id) = ids
        .iter()
        .find(|id| entries.iter().all(|entry| entry.id != ***id))
    {
        let message = format!("No omission has the ID {id:.64}, so nothing was accepted.");
        return Err(S3Error::because(Code::InvalidArgument, message));
    }
    for entry in &mut entries {
        entry.state = OmissionState::Accepted;
        let name = format!("{PREFIX}{}", entry.id);
        service.documents.overwrite(&name, &*entry).await?;
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use cairn_model::limits::READER_LEN_MAX;

    use super::*;

    #[test]
    fn the_longest_entry_fits_into_a_document() {
        let long = "\"\u{1}é".repeat(2_000);
        let entry = Omission {
            bucket: Some(long.clone()),
            job: Some(long.clone()),
            count: u64::MAX,
            repair: Some(OmissionRepair::Setting("a".repeat(490))),
            ..Omission::new(OmissionKind::Difference, &long, &long, &long)
        };
        let found = FoundOmissions {
            source: long.clone(),
            scope: long,
            omissions: Vec::new(),
        };
        let stored = stored_form(entry, &found);
        assert!(stored.repair.is_some());
        assert!(json!(stored).to_string().len() <= READER_LEN_MAX);
    }
}
