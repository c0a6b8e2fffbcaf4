//! The metadata audit over the rows of a test.

use std::collections::BTreeMap;

use cairn_wire::metadata::Content;
use cairn_wire::metadata::content::Place;

use super::State;
use cairn_state::audit::audit;
use cairn_state::keyspace::annotation::AnnotationKey;
use cairn_state::keyspace::manifest::{ManifestKey, PageKey, ReleaseKey};
use cairn_state::keyspace::object::ObjectKey;
use cairn_state::keyspace::session::StagedKey;
use cairn_state::keyspace::upload::PartKey;
use cairn_state::keyspace::version::VersionKey;

/// Audits all rows. Also checks that every manifest that several rows share has a reference count,
/// because the audit does not always notice if it is missing.
///
/// # Panics
/// If anything is wrong.
pub fn check(state: &State) {
    let report = audit(state).unwrap();
    assert!(report.is_clean(), "the audit found: {report:#?}");
    assert_eq!(report.rows_seen(), state.rows.len() as u64);
    sharing_is_said(state);
}

/// Compares the reference counts of manifests with the rows that hold them.
fn sharing_is_said(state: &State) {
    let mut holders: BTreeMap<Vec<u8>, u64> = BTreeMap::new();
    for (key, _) in state.rows_of::<StagedKey>() {
        *holders.entry(key.manifest.to_vec()).or_default() += 1;
    }
    for (key, _) in state.rows_of::<ReleaseKey>() {
        *holders.entry(key.manifest.to_vec()).or_default() += 1;
    }
    let mut hold = |content: Option<Content>| {
        let manifest = match content.and_then(|content| content.place) {
            None | Some(Place::Inline(_)) => return,
            Some(Place::Extents(list)) => list.manifest,
            Some(Place::Pages(pages)) => pages.manifest,
            Some(Place::PartPages(pages)) => pages.manifest,
        };
        *holders.entry(manifest.to_vec()).or_default() += 1;
    };
    for (_, row) in state.rows_of::<ObjectKey>() {
        hold(row.content);
    }
    for (_, row) in state.rows_of::<VersionKey>() {
        hold(row.content);
    }
    for (_, row) in state.rows_of::<PartKey>() {
        hold(row.content);
    }
    for (_, row) in state.rows_of::<AnnotationKey>() {
        hold(row.content);
    }
    for (_, row) in state.rows_of::<PageKey>() {
        row.parts.into_iter().for_each(|part| hold(part.content));
    }
    let newest = state.rows_of::<ObjectKey>().into_iter().map(|(_, row)| row);
    let older = state
        .rows_of::<VersionKey>()
        .into_iter()
        .map(|(_, row)| row);
    for all in newest.chain(older).filter_map(|row| row.annotations) {
        *holders.entry(all.manifest.to_vec()).or_default() += 1;
    }
    holders.retain(|_, rows| *rows > 1);
    let said = state.rows_of::<ManifestKey>().into_iter();
    let said: BTreeMap<Vec<u8>, u64> = said.map(|(key, row)| (key.0.to_vec(), row.refs)).collect();
    assert_eq!(said, holders, "rows that hold one manifest");
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_state::keyspace::KeyKind as _;
    use cairn_state::keyspace::chunk::ChunkKey;

    #[test]
    #[should_panic(expected = "MissingNotIndexed")]
    fn a_row_that_is_not_in_the_index_is_found() {
        let mut state = State::with_bucket();
        let session = state.begin();
        let put = state.put(session, "a", &[1]);
        state.done_in(session, put);
        let (key, mut row) = state.rows_of::<ChunkKey>().remove(0);
        row.suspect = true;
        state.rows.insert(key.encode(), ChunkKey::encode_row(&row));
        check(&state);
    }

    #[test]
    #[should_panic(expected = "ChunkReferences")]
    fn a_wrong_reference_count_is_found() {
        let mut state = State::with_bucket();
        let session = state.begin();
        let put = state.put(session, "a", &[1]);
        state.done_in(session, put);
        check(&state);
        let (key, mut row) = state.rows_of::<ChunkKey>().remove(0);
        row.refs = 2;
        state.rows.insert(key.encode(), ChunkKey::encode_row(&row));
        check(&state);
    }
}
