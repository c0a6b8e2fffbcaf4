//! The document in which a site tells the others how far it is with the shared rules. An outdated one is still true.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_digest::Sha256;
use cairn_model::RowVersion;
use cairn_objects::S3Error;
use cairn_service::heard_sites::replication_document;
use cairn_sites::Vector;
use cairn_wire::metadata as wire;
use serde::{Deserialize, Serialize};

use super::SharedTargets;
use crate::progress::{LogPosition, StoredProgress};
use crate::{Replicator, rows};

/// The destinations that a note has room for. The others share the empty name.
const NAMED_MAX: usize = 24;

/// The note of a site. One that takes no part has the default value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SiteNote {
    /// For each peer, the position of its change log up to which this site had all changes.
    pub(super) received: BTreeMap<u32, LogPosition>,
    /// The end of the own change log at that moment.
    pub(super) end: LogPosition,
    /// The destinations that had work afterwards.
    busy: BTreeMap<String, BusyDestination>,
}

/// A destination with work.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct BusyDestination {
    /// All changes up to this position are dealt with.
    pub(super) done: LogPosition,
    pub(super) has_pass: bool,
    pub(super) has_problem: bool,
}

/// Returns a short name that a destination has at all sites.
fn name_of(row: &wire::Destination) -> String {
    let mut name = hex::encode(Sha256::of(
        format!("{} {}", row.bucket_name, row.arn).as_bytes(),
    ));
    name.truncate(12);
    name
}

/// Returns the last of the positions of a site that a vector covers.
fn reached(vector: &[u8], positions: &[u8]) -> LogPosition {
    let read = |bytes| Vector::from_bytes(bytes).unwrap_or_default();
    let newest = read(vector).meet(&read(positions)).newest();
    let version = RowVersion::from(newest.unwrap_or_default());
    LogPosition {
        bytes: Bytes::copy_from_slice(&version.to_bytes()),
    }
}

/// Returns whether a site has all that it needs to send versions in their order.
pub(super) fn has_caught_up(progress: &wire::SiteProgress) -> bool {
    !progress.is_joining && !progress.peers.iter().any(|peer| peer.is_awaited)
}

impl SiteNote {
    pub(super) fn work_on(&self, row: &wire::Destination) -> Option<&BusyDestination> {
        self.busy.get(&name_of(row)).or_else(|| self.busy.get(""))
    }

    fn add(&mut self, row: &wire::Destination, work: BusyDestination) {
        if self.busy.len() < NAMED_MAX {
            self.busy.insert(name_of(row), work);
            return;
        }
        let others = self
            .busy
            .entry(String::new())
            .or_insert_with(|| work.clone());
        others.has_pass |= work.has_pass;
        others.has_problem |= work.has_problem;
        others.done = work.done.min(others.done.clone());
    }
}

impl Replicator {
    /// Brings the note of this site up to date. Returns whether other sites can be waiting for it.
    pub(crate) async fn write_note(&self) -> Result<bool, S3Error> {
        let service = &self.service;
        let progress = service
            .path
            .metadata
            .site_progress(wire::GetSiteProgress {})
            .await?;
        if progress.peers.is_empty() {
            return Ok(false);
        }
        let name = replication_document(progress.member);
        let mut stored = service.documents.read_or_default::<SiteNote>(&name).await?;
        let targets = self.shared_targets().await?;
        let mut note = SiteNote::default();
        let precedes_one = progress
            .peers
            .iter()
            .any(|peer| peer.member > progress.member);
        if !targets.names.is_empty() && precedes_one && has_caught_up(&progress) {
            note = self.make_note(&progress, &targets).await?;
        }
        if note != stored.document {
            // If another gateway was faster, its note is as good.
            service.documents.replace(&mut stored, note).await?;
        }
        Ok(!targets.names.is_empty())
    }

    /// The destinations are read after the progress, so one without work has dealt with all that was received.
    async fn make_note(
        &self,
        progress: &wire::SiteProgress,
        targets: &SharedTargets,
    ) -> Result<SiteNote, S3Error> {
        let received =
            |peer: &wire::SitePeer| (peer.member, reached(&progress.vector, &peer.positions));
        let mut note = SiteNote {
            received: progress.peers.iter().map(received).collect(),
            end: reached(&progress.positions, &progress.positions),
            busy: BTreeMap::new(),
        };
        for row in self.destinations().await? {
            // Rules that stay at this site can name the same destination as the shared ones.
            if row.removed || !targets.names.contains(&row.target) {
                continue;
            }
            let snapshot = rows::one(&self.service, row.bucket, &row.id).await?;
            let Some((snapshot, (_, rules))) =
                snapshot.zip(rows::rules(&self.service, &row).await?)
            else {
                continue;
            };
            let reading = &snapshot.reading;
            let mut stored = StoredProgress::of(&snapshot);
            stored.plan_pass(&snapshot, &rules, &reading.position);
            let done = if reading.compared_after.is_empty() {
                &reading.position
            } else {
                &reading.compared_after
            };
            let mut work = BusyDestination {
                done: LogPosition {
                    bytes: done.clone(),
                },
                has_pass: stored.open_pass().is_some(),
                has_problem: stored.problem.is_some(),
            };
            if snapshot.end.changes == reading.changes && reading.compared_after.is_empty() {
                work.done = note.end.clone();
            }
            if work.has_pass || work.done < note.end {
                note.add(&row, work);
            }
        }
        Ok(note)
    }
}

#[cfg(test)]
mod tests {
    use cairn_model::limits::{READER_LEN_MAX, SITE_PEERS_MAX};

    use super::*;

    #[test]
    fn a_note_fits_into_its_row_and_shows_no_destination_further_than_it_is() {
        let position = |number| LogPosition {
            bytes: vec![number; RowVersion::LEN].into(),
        };
        let row = |number: u8| wire::Destination {
            arn: number.to_string(),
            ..wire::Destination::default()
        };
        let peers = (0..=u32::MAX).rev().take(SITE_PEERS_MAX);
        let mut note = SiteNote {
            received: peers.map(|member| (member, position(1))).collect(),
            end: position(1),
            busy: BTreeMap::new(),
        };
        for number in (0..200).rev() {
            note.add(
                &row(number),
                BusyDestination {
                    done: position(number),
                    ..BusyDestination::default()
                },
            );
        }
        assert!(serde_json::to_vec(&note).unwrap().len() <= READER_LEN_MAX);
        assert!(
            (0..200).all(|number| note.work_on(&row(number)).unwrap().done <= position(number))
        );
    }
}
