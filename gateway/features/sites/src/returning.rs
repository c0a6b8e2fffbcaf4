//! Asks the sponsor of a returning site which of its rows were deleted and forgotten, and drops them.

use cairn_model::limits;
use cairn_wire::metadata::change_sites::Change;
use cairn_wire::metadata::{GetDelta, HeldRow, ListHeldRows, SiteProgress, SiteReturn};
use futures_util::future::try_join_all;
use prost::Message as _;

use crate::error::{ExchangeFault, UNEXPECTED};
use crate::line::PeerLine;
use crate::{entries, tuning};

/// The rest of a request is for its other fields, and for a relay.
const ROWS_LEN_MAX: usize = limits::SITE_REQUEST_LEN_MAX - 1_024;

/// Does what a return needs of a line instead of its next pull. Returns whether there was anything.
pub(crate) async fn takes_turn(
    line: &PeerLine,
    progress: &SiteProgress,
) -> Result<bool, ExchangeFault> {
    match &progress.returning {
        Some(returning) if returning.sponsor != line.peer.member => {
            line.service().clock.sleep(tuning::PULL_WAIT).await
        }
        Some(returning) if !returning.is_checked => {
            Box::pin(check_page(line, progress.member, returning)).await?
        }
        _ => return Ok(false),
    }
    Ok(true)
}

async fn check_page(
    line: &PeerLine,
    member: u32,
    reached: &SiteReturn,
) -> Result<(), ExchangeFault> {
    let service = line.service();
    let after = reached.after.clone();
    let page = service
        .path
        .metadata
        .held_rows(ListHeldRows { after })
        .await?;
    let mut calls = Vec::new();
    for held in split(page.rows, 0) {
        calls.push(line.pull(GetDelta {
            member,
            is_joining: true,
            held,
            ..GetDelta::default()
        }));
    }
    let answers = try_join_all(calls).await?;
    let session = service.enter().await?;
    for mut answer in answers {
        let delta = answer.pop().ok_or(UNEXPECTED)?;
        let rows = delta.rows.into_iter().filter_map(|row| row.row).collect();
        entries::merge(&session, &delta.head.ok_or(UNEXPECTED)?, rows).await?;
    }
    let reached = SiteReturn {
        sponsor: reached.sponsor,
        is_checked: page.next.is_empty(),
        after: page.next,
    };
    let command = entries::of_change(Change::Checked(reached));
    session.persist(command).await?;
    Ok(())
}

/// Divides rows among requests, of which `reserved` further bytes are in use.
pub(crate) fn split(rows: Vec<HeldRow>, reserved: usize) -> Vec<Vec<HeldRow>> {
    let mut all: Vec<Vec<HeldRow>> = Vec::new();
    let mut length = 0;
    for mut row in rows {
        row.description.clear();
        length += row.encoded_len();
        match all.last_mut() {
            Some(last)
                if reserved + length <= ROWS_LEN_MAX
                    && last.len() < limits::SITE_ROWS_PER_ENTRY =>
            {
                last.push(row)
            }
            _ => {
                length = row.encoded_len();
                all.push(vec![row]);
            }
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_request_fits_whatever_the_length_of_the_keys() {
        for length in [1, 235, 2_500] {
            let row = HeldRow {
                name: vec![1; length].into(),
                ..HeldRow::default()
            };
            let all = split(vec![row; 200], 0);
            assert_eq!(all.concat().len(), 200);
            for held in all {
                assert!(held.len() <= limits::SITE_ROWS_PER_ENTRY);
                assert!(
                    GetDelta {
                        held,
                        ..GetDelta::default()
                    }
                    .encoded_len()
                        + 100
                        < limits::SITE_REQUEST_LEN_MAX
                );
            }
        }
    }
}
