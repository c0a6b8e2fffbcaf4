//! The entries with which a site changes its metadata. Received rows take as many as they need.

use bytes::Bytes;
use cairn_data::metadata::CommitError;
use cairn_data::session::Entered;
use cairn_model::limits;
use cairn_sites::settings::{CREATION, GUARDED};
use cairn_wire::metadata::change_rounds::Step;
use cairn_wire::metadata::change_sites::Change;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::shared_row::Row;
use cairn_wire::metadata::site_delta::Extent;
use cairn_wire::metadata::{
    BucketPart, ChangeRounds, ChangeSites, MergeDelta, Reply, SharedBucket, SharedRow, SiteDelta,
    SiteHead,
};
use prost::Message as _;

use crate::error::ExchangeFault;
use crate::tuning;

/// Merges rows without storing a position.
pub(crate) async fn merge(
    session: &Entered,
    head: &SiteHead,
    rows: Vec<Row>,
) -> Result<(), ExchangeFault> {
    for delta in split(head, rows, None) {
        let command = Command::MergeDelta(MergeDelta { delta: Some(delta) });
        while session.persist(command.clone()).await?.number != 0 {}
    }
    Ok(())
}

pub(crate) async fn change_rounds(session: &Entered, step: Step) -> Result<Reply, CommitError> {
    let command = ChangeRounds { step: Some(step) };
    session.persist(Command::ChangeRounds(command)).await
}

pub(crate) fn of_change(change: Change) -> Command {
    Command::ChangeSites(ChangeSites {
        change: Some(change),
        origin: None,
    })
}

/// Divides rows among entries. Only the last one has the position.
pub(crate) fn split(head: &SiteHead, rows: Vec<Row>, extent: Option<Extent>) -> Vec<SiteDelta> {
    // Rows can be merged before the deltas that precede them. Only a position needs those.
    let empty = || SiteDelta {
        head: Some(SiteHead {
            basis: Bytes::new(),
            ..head.clone()
        }),
        ..SiteDelta::default()
    };
    let mut all = Vec::new();
    let mut last = empty();
    let mut length = 0;
    for row in rows.into_iter().flat_map(pieces) {
        length += row.encoded_len();
        if !last.rows.is_empty()
            && (length > tuning::ENTRY_ROWS_LEN || last.rows.len() == limits::SITE_ROWS_PER_ENTRY)
        {
            all.push(std::mem::replace(&mut last, empty()));
            length = row.encoded_len();
        }
        last.rows.push(SharedRow { row: Some(row) });
    }
    if extent.is_some() {
        all.push(SiteDelta {
            head: Some(head.clone()),
            extent,
            ..last
        });
    } else if !last.rows.is_empty() {
        all.push(last);
    }
    all
}

/// Splits a bucket that is too long for an entry. The settings for which conflicts matter stay together, and each other
/// one gets a row. Of the former only the lifecycle rules can be long.
fn pieces(row: Row) -> Vec<Row> {
    let Row::Bucket(bucket) = &row else {
        return vec![row];
    };
    if bucket.encoded_len() <= tuning::ENTRY_ROWS_LEN {
        return vec![row];
    }
    let (guarded, others): (Vec<_>, Vec<_>) = bucket.settings.iter().cloned().partition(|one| {
        GUARDED.contains(&one.kind)
            || [
                CREATION,
                BucketPart::ObjectLock as u32,
                BucketPart::Versioning as u32,
                BucketPart::Fork as u32,
            ]
            .contains(&one.kind)
    });
    let piece = |settings| {
        Row::Bucket(SharedBucket {
            settings,
            ..bucket.clone()
        })
    };
    let others = others.into_iter().map(|setting| vec![setting]);
    std::iter::once(guarded).chain(others).map(piece).collect()
}

#[cfg(test)]
mod tests {
    use cairn_wire::metadata::SharedSetting;

    use super::*;

    #[test]
    fn a_bucket_with_the_longest_settings_fits_into_entries_of_which_only_the_last_has_the_position()
     {
        let setting = |kind| SharedSetting {
            kind,
            document: vec![1; limits::BUCKET_SETTING_LEN_MAX].into(),
            ..SharedSetting::default()
        };
        let bucket = SharedBucket {
            settings: [1, 7, 8, 10, 12].map(setting).into(),
            ..SharedBucket::default()
        };
        let head = SiteHead {
            basis: "basis".into(),
            ..SiteHead::default()
        };
        let mut all = split(&head, vec![Row::Bucket(bucket)], Some(Extent::Whole(true)));
        assert!(
            all.len() == 5
                && all
                    .iter()
                    .all(|delta| (delta.encoded_len() as u64) < limits::ENTRY_LEN_MAX)
        );
        assert_eq!(
            all.pop().map(|last| (last.head, last.extent)),
            Some((Some(head), Some(Extent::Whole(true))))
        );
        assert!(
            all.iter()
                .all(|delta| delta.extent.is_none() && delta.head == Some(SiteHead::default()))
        );
    }

    #[test]
    fn nothing_needs_no_entry() {
        assert_eq!(split(&SiteHead::default(), Vec::new(), None), []);
    }
}
