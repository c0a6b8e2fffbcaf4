//! The contents of small objects, which are rows.

use cairn_keyspace::object::InlineKey;

use super::*;

const OBJECTS: u64 = 2_000;

/// A store with the contents of these versions.
fn store_of(versions: impl Iterator<Item = u64>) -> Store {
    let row = |version: u64| -> Row {
        let key = [&[InlineKey::PREFIX][..], &version.to_be_bytes()].concat();
        (key.into(), seeded_bytes(version, 2_000).into())
    };
    Store {
        rows: versions.map(row).collect(),
        ..Store::default()
    }
}

/// The same store after every hundredth object was replaced.
fn replaced() -> Store {
    store_of((0..OBJECTS + OBJECTS / 100).filter(|version| version % 100 != 50))
}

/// Opens the target with the real sizes.
async fn open(rig: &Rig, divided_rows: u64) -> Archive {
    let tuning = Tuning {
        divided_rows,
        ..Tuning::DEFAULT
    };
    let context = Context::new(&rig.connection, rig.memory.clone(), tuning);
    Archive::open_in(&context).await.unwrap()
}

#[tokio::test]
async fn replacing_one_object_in_a_hundred_sends_less_than_a_fifth() {
    let (rig, old, new) = (Rig::new().await, store_of(0..OBJECTS), replaced());
    let archive = open(&rig, Tuning::DEFAULT.divided_rows).await;
    let first = old.back_up(&archive).await.unwrap();
    assert!(rig.names("rows/").len() as u64 <= OBJECTS / 4);
    assert_eq!(old.back_up(&archive).await.unwrap().counts.sent_bytes, 0);
    let second = new.back_up(&archive).await.unwrap();
    assert!(second.counts.sent_bytes < first.counts.sent_bytes / 5);
    old.assert_is_in(&archive, first.id).await;
    let keep = Retention::last(1);
    archive.prune(&keep, PruneMode::Delete).await.unwrap();
    new.assert_is_in(&archive, second.id).await;
}

#[tokio::test]
async fn an_undivided_piece_is_used_until_it_changes() {
    let (rig, old) = (Rig::new().await, store_of(0..OBJECTS));
    // Release 0.4.0 divides no piece.
    let first = old.back_up(&open(&rig, 0).await).await.unwrap();
    let archive = open(&rig, OBJECTS).await;
    assert_eq!(old.back_up(&archive).await.unwrap().counts.sent_bytes, 0);
    let new = store_of(1..OBJECTS);
    let changed = new.back_up(&archive).await.unwrap();
    assert!(changed.counts.sent_bytes < first.counts.sent_bytes / 3);
    new.assert_is_in(&archive, changed.id).await;
}

#[tokio::test]
async fn the_number_of_parts_has_a_limit() {
    let (rig, store) = (Rig::new().await, store_of(0..OBJECTS));
    let archive = open(&rig, OBJECTS / 10).await;
    let id = store.back_up(&archive).await.unwrap().id;
    assert!(rig.names("rows/").len() as u64 <= OBJECTS / 20);
    store.assert_is_in(&archive, id).await;
}
