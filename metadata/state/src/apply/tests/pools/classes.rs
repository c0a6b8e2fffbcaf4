//! Chunks that are due for the coding of a class that uses them.

use cairn_wire::metadata::{AssignClasses, Attributes, MarkSuspect, VersionChunks};

use super::*;
use crate::keyspace::cluster::ClusterKey;
use crate::keyspace::due_chunk::{DueChunkKey, DueTotalKey};

impl Store {
    /// Writes chunk 1 with a coding, whatever the class of its object is. Returns the version.
    fn put_in(&mut self, key: &str, class: &str, to: PoolCoding) -> Bytes {
        let Command::PutObject(mut put) = self.upload(key, to, 0) else {
            unreachable!()
        };
        let attributes: &mut Attributes = put.attributes.get_or_insert_default();
        attributes.storage_class = class.into();
        self.done(Command::PutObject(put)).version
    }

    fn assign(&mut self, key: &'static str, version: Bytes) {
        let chunks = VersionChunks {
            key: key.into(),
            version,
            sha256: vec![vec![1; 32].into()],
        };
        self.done(Command::AssignClasses(AssignClasses {
            bucket: 1,
            versions: vec![chunks],
            ..AssignClasses::default()
        }));
    }

    /// The classes that chunks wait for. The index has the same chunks as the totals.
    fn due(&self) -> Vec<String> {
        let asked = GetChunkRows {
            limit: 100,
            from_incarnation: vec![0; 16].into(),
            only_due: true,
            ..GetChunkRows::default()
        };
        let Kind::ChunkPage(page) = self.state.answer(Asked::GetChunkRows(asked)) else {
            unreachable!()
        };
        let totals = self.state.rows_of::<DueTotalKey>();
        assert_eq!(page.chunks.len(), totals.len());
        totals.into_iter().map(|(key, _)| key.class).collect()
    }

    fn is_searching(&self) -> bool {
        self.state.row(&ClusterKey).unwrap().searches_classes
    }

    fn damage(&mut self) {
        self.done(Command::MarkSuspect(MarkSuspect {
            domain: 1,
            sha256: vec![1; 32].into(),
            incarnation: chunk(&self.state, 1).incarnation,
            ..MarkSuspect::default()
        }));
    }
}

#[test]
fn a_damaged_chunk_that_a_weaker_class_replaces_is_due() {
    let mut store = Store::new();
    let (weak, safe) = (store.coding_of(STANDARD), store.set("SAFE", "3+3"));
    store.put_in("a", "SAFE", safe);
    store.damage();
    store.put("b", weak);
    assert_eq!(store.stored(), weak);
    assert_eq!(store.due(), ["SAFE"]);
    let claimed = store.done(leases::claim(&[1]));
    assert!(
        claimed.not_leased.is_empty(),
        "an upload would be no better"
    );
    assert_eq!(store.recode(), 1);
    assert_eq!(store.stored(), safe);
    assert!(store.due().is_empty());
}

#[test]
fn a_weaker_class_replaces_a_chunk_that_lacks_shards_only_if_it_then_survives_more() {
    for (lacking, is_kept) in [(1, true), (3, false)] {
        let mut store = Store::new();
        let (weak, safe) = (store.coding_of(STANDARD), store.set("SAFE", "5+4"));
        let upload = store.upload("a", safe, lacking);
        store.done(upload);
        store.put("b", weak);
        assert_eq!(store.stored(), if is_kept { safe } else { weak });
        assert_eq!(store.due().is_empty(), is_kept);
    }
}

#[test]
fn a_version_that_was_written_with_another_coding_makes_its_chunks_due() {
    let mut store = Store::new();
    let standard = store.coding_of(STANDARD);
    store.set("SAFE", "3+3");
    store.put_in("a", "SAFE", standard);
    assert_eq!(store.due(), ["SAFE"]);
    store.done(delete("a"));
    assert!(store.due().is_empty());
    assert!(store.state.rows_of::<DueChunkKey>().is_empty());
}

#[test]
fn only_a_chunk_without_other_users_gets_a_weaker_first_coding() {
    for is_shared in [false, true] {
        let mut store = Store::new();
        let standard = store.set(STANDARD, "3+3");
        let version = store.put_in("a", "CHEAP", standard);
        if is_shared {
            store.put("b", standard);
        }
        let cheap = store.set("CHEAP", "2+1");
        assert_eq!(store.recode(), 0, "the row does not know the class");
        store.assign("a", version);
        assert_eq!(store.due().is_empty(), is_shared);
        store.recode();
        assert_eq!(store.stored(), if is_shared { standard } else { cheap });
    }
}

#[test]
fn a_part_that_copies_a_due_chunk_keeps_its_coding() {
    let mut store = Store::new();
    let standard = store.set(STANDARD, "3+3");
    store.set("CHEAP", "2+1");
    store.put_in("a", "CHEAP", standard);
    assert_eq!(store.due(), ["CHEAP"]);
    let copied = ExtentWrite {
        claim: Claim::Live.into(),
        ..store.extent(1, standard)
    };
    let place = store.place(copied);
    store.done(put_content("b", place));
    assert!(store.due().is_empty());
    assert_eq!(store.recode(), 0);
}

#[test]
fn the_upgrade_begins_a_search_that_only_a_current_result_ends() {
    let mut store = Store::at(LEVEL_OF_ISOLATION - 1);
    let standard = store.coding_of(STANDARD);
    store.set("SAFE", "3+3");
    let version = store.put_in("a", "SAFE", standard);
    assert!(!store.is_searching() && store.due().is_empty());
    store.state = store.state.raised();
    store.assign("a", version);
    assert_eq!(store.due(), ["SAFE"]);
    let changes = view(&store.state).coding_changes;
    for searched in [changes - 1, changes] {
        assert!(store.is_searching());
        store.done(Command::AssignClasses(AssignClasses {
            searched: Some(searched),
            ..AssignClasses::default()
        }));
    }
    assert!(!store.is_searching());
}
