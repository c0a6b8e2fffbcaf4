//! Damage to every file of a target.

use super::*;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Harm {
    FirstByte,
    LastByte,
    BadSector,
    Truncation,
    Removal,
}

impl Harm {
    fn apply(self, rig: &Rig, name: &str) {
        match self {
            Self::FirstByte => rig.edit(name, |bytes| bytes[0] ^= 1),
            Self::LastByte => rig.edit(name, |bytes| *bytes.last_mut().unwrap() ^= 1),
            Self::BadSector => rig.memory.state().bad_sector = Some((name.to_owned(), 0)),
            Self::Truncation => rig.edit(name, |bytes| bytes.truncate(bytes.len() / 2)),
            Self::Removal => drop(rig.memory.state().files.remove(name)),
        }
    }
}

#[tokio::test]
async fn damage_costs_only_what_it_touches_and_the_next_backup_heals_it() {
    use Harm::*;
    let (intact, store) = (Rig::new().await, Store::of(0..14));
    let id = store.back_up(&intact.archive).await.unwrap().id;
    for name in intact.names("") {
        for harm in [FirstByte, LastByte, BadSector, Truncation, Removal] {
            let (rig, case) = (intact.copy().await, format!("{harm:?} of {name}"));
            harm.apply(&rig, &name);
            let archive = rig.open().await.unwrap();
            let lost = store
                .losses(&archive.backup(None).await.unwrap())
                .await
                .len();
            let expected = match harm {
                _ if !name.starts_with("packs/") => 0..=0,
                LastByte => 0..=0,
                FirstByte | BadSector => 1..=1,
                Truncation | Removal => 1..=8,
            };
            assert!(expected.contains(&lost), "{case}: {lost}");

            let verified = rig.verify().await;
            assert!(!verified.is_intact(), "{case}");
            assert_eq!(verified.lost_chunks, lost as u64, "{case}");
            let named: Vec<&str> = verified.files.iter().map(|(file, _)| &file[3..]).collect();
            let is_nameless = harm == Removal && name.starts_with("index/");
            assert!(is_nameless || named == [name.as_str()], "{case}: {named:?}");

            rig.memory.state().bad_sector = None;
            store.back_up(&archive).await.unwrap();
            if name.starts_with("index/") {
                assert!(rig.prune(2).await.unwrap().damaged_files.is_empty());
            }
            let healed = archive.backup(Some(&id.to_string())).await.unwrap();
            let verified = healed.verify(&|_| {}).await.unwrap();
            assert!(verified.is_intact(), "{case}: {verified:?}");
        }
    }
}

#[tokio::test]
async fn a_backup_replaces_truncated_files_by_itself() {
    let (rig, store) = (Rig::new().await, Store::of(0..14));
    store.back_up(&rig.archive).await.unwrap();
    Harm::Truncation.apply(&rig, &rig.names("packs/")[0]);
    Harm::Truncation.apply(&rig, &rig.names("rows/")[0]);
    assert!(
        store
            .back_up(&rig.archive)
            .await
            .unwrap()
            .counts
            .sent_chunks
            > 0
    );
    assert!(rig.verify().await.is_intact());
}

#[tokio::test]
async fn a_backup_replaces_rows_that_are_damaged_in_place() {
    let (rig, store) = (Rig::new().await, Store::of(0..14));
    store.back_up(&rig.archive).await.unwrap();
    for name in rig.names("rows/") {
        Harm::LastByte.apply(&rig, &name);
    }
    store.back_up(&rig.archive).await.unwrap();
    assert!(rig.verify().await.is_intact());
}

#[tokio::test]
async fn a_backup_does_not_finish_without_the_packs_that_it_counts_on() {
    let (original, store) = (Rig::new().await, Store::of(0..60));
    Store::of(0..14).back_up(&original.archive).await.unwrap();
    for (run, harm) in [
        ("/1-", Harm::Removal),
        ("/2-", Harm::Removal),
        ("/2-", Harm::Truncation),
    ] {
        let rig = original.copy().await;
        let writer = store.send(&rig.archive, PLAN).await.unwrap();
        let packs = rig.names("packs/");
        harm.apply(&rig, packs.iter().find(|name| name.contains(run)).unwrap());
        assert_eq!(
            kind(writer.finish().await),
            Some(ErrorKind::Changed),
            "{run}"
        );
    }
}

#[tokio::test]
async fn files_cannot_take_each_others_places() {
    let (rig, store) = (Rig::new().await, Store::of(0..14));
    store.back_up(&rig.archive).await.unwrap();
    for folder in ["packs/", "index/", "rows/", "backups/"] {
        let (rig, names) = (rig.copy().await, rig.names(folder));
        let other = rig.memory.state().files[&names[1]].0.to_vec();
        rig.edit(&names[0], |bytes| *bytes = other);
        let expected = (format!("/b/{}", names[0]), Fault::Damaged);
        assert_eq!(rig.verify().await.files, [expected]);
    }
}

#[tokio::test]
async fn the_packs_replace_the_whole_index() {
    let (rig, store) = (Rig::new().await, Store::of(0..60));
    let id = store.back_up(&rig.archive).await.unwrap().id;
    rig.delete("index/");
    rig.delete("cairn-target");
    store.assert_is_in(&rig.open().await.unwrap(), id).await;
    assert_eq!(rig.verify().await.unindexed_chunks, 60);
    let pruned = rig.copy().await;
    pruned.prune(1).await.unwrap();
    assert_eq!(pruned.verify().await.unindexed_chunks, 0);
    assert_eq!(
        store
            .back_up(&rig.archive)
            .await
            .unwrap()
            .counts
            .sent_chunks,
        0
    );
    assert!(rig.verify().await.is_intact());
}

#[tokio::test]
async fn a_lost_manifest_hides_no_other_backup() {
    let (rig, store) = (Rig::new().await, Store::of(0..3));
    let first = store.back_up(&rig.archive).await.unwrap().id;
    store.back_up(&rig.archive).await.unwrap();
    for name in rig.names("backups/2-") {
        Harm::LastByte.apply(&rig, &name);
    }
    rig.delete("cairn-target");
    let archive = rig.open().await.unwrap();
    let listed = archive.list().await.unwrap();
    assert!(listed[0].info.is_ok() && listed[1].info.is_err());
    let refused = archive.backup(None).await.unwrap_err().to_string();
    assert!(refused.contains(&format!("--backup {first}")), "{refused}");
    assert_eq!(store.back_up(&archive).await.unwrap().id.number, 3);
}

#[tokio::test]
async fn verify_finds_a_chunk_that_was_wrong_when_it_was_sent() {
    let (rig, mut store) = (Rig::new().await, Store::of(1..4));
    let wrong = store.chunks.values_mut().next().unwrap();
    wrong.bytes = vec![0; wrong.bytes.len()].into();
    store.back_up(&rig.archive).await.unwrap();
    let verified = rig.verify().await;
    assert_eq!(
        (verified.chunks, verified.lost_chunks, verified.files.len()),
        (2, 1, 1)
    );
}

#[tokio::test]
async fn verify_reports_rows_without_any_copy() {
    let (intact, store) = (Rig::new().await, Store::of(0..14));
    store.back_up(&intact.archive).await.unwrap();
    for name in intact.names("rows/").iter().step_by(2) {
        let rig = intact.copy().await;
        rig.delete(name.strip_suffix(".1").unwrap());
        let verified = rig.verify().await;
        assert_eq!((verified.lost_pieces, verified.files.len()), (1, 2));
    }
}

#[tokio::test]
async fn a_single_chunk_is_found_without_an_index_and_is_never_returned_damaged() {
    let (rig, mut store) = (Rig::new().await, Store::of(1..5));
    let text = b"compressed ".repeat(50);
    store.add_compressed(&text);
    let chunk = store.add_row(&text, ChunkState::Live);
    store.back_up(&rig.archive).await.unwrap();
    let read = async |chunk: ChunkId| {
        let finder = rig.archive.finder();
        finder.read(chunk, text.len() as u64).await.unwrap()
    };
    assert_eq!(read(chunk).await.unwrap(), text);
    let newer = store.add_row(b"newer", ChunkState::Live);
    assert_eq!(read(newer).await, Err(Loss::Missing { file: None }));
    for pack in rig.names("packs/") {
        rig.edit(&pack, |bytes| bytes.iter_mut().for_each(|byte| *byte ^= 1));
    }
    assert!(matches!(read(chunk).await, Err(Loss::Damaged { .. })));
    for pack in rig.names("packs/") {
        rig.edit(&pack, |bytes| bytes.iter_mut().for_each(|byte| *byte ^= 1));
    }
    rig.delete("index/");
    assert_eq!(read(chunk).await.unwrap(), text);
}
