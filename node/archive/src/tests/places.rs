//! Real directories, with the real sizes.

use std::fs;
use std::path::Path;

use super::*;

fn at(path: &Path) -> Connection {
    connection(Target::Directory(path.to_owned()))
}

#[tokio::test]
async fn a_directory_is_begun_only_if_it_is_empty_and_its_parent_exists() {
    let home = tempfile::tempdir().unwrap();
    let path = |name: &str| home.path().join(name);
    assert_eq!(
        kind(Archive::open(&at(&path("new"))).await),
        Some(ErrorKind::NoTarget)
    );
    assert!(!path("new").exists());
    let unmounted = Archive::create(&at(&path("usb/new")), HISTORY).await;
    assert_eq!(kind(unmounted), Some(ErrorKind::Refused));
    for folder in ["disk/lost+found", "disk/@eaDir", "photos/backups"] {
        fs::create_dir_all(path(folder)).unwrap();
    }
    let used = Archive::create(&at(&path("photos")), HISTORY).await;
    assert_eq!(kind(used), Some(ErrorKind::NotEmpty));
    assert!(!Target::is_in(&path("photos")));
    for name in ["new", "disk"] {
        let id = Archive::create(&at(&path(name)), HISTORY)
            .await
            .unwrap()
            .id();
        assert_eq!(Archive::open(&at(&path(name))).await.unwrap().id(), id);
        assert!(Target::is_in(&path(name)));
    }
}

#[tokio::test]
async fn a_directory_holds_long_chunks_beside_foreign_files() {
    let home = tempfile::tempdir().unwrap();
    let archive = Archive::create(&at(home.path()), HISTORY).await.unwrap();
    let mut old = Store::of(1..500);
    old.add(seeded_bytes(1, 9 << 20));
    old.add_compressed(&[1; 600_000]);
    let first = old.back_up(&archive).await.unwrap().id;
    let foreign = [
        "notes.txt",
        "packs/ab",
        "index/.DS_Store",
        "backups/1.1",
        "rows/x",
    ];
    for name in foreign {
        fs::write(home.path().join(name), "foreign").unwrap();
    }
    fs::write(home.path().join(".cairn-tmp/1.part"), "killed").unwrap();
    old.assert_is_in(&archive, first).await;
    let new = Store::of(400..520);
    let second = new.back_up(&archive).await.unwrap();
    assert_eq!(second.counts.sent_chunks, 20);
    let pruned = archive
        .prune(&Retention::last(1), PruneMode::Delete)
        .await
        .unwrap();
    assert!(pruned.freed_bytes > 9 << 20);
    new.assert_is_in(&archive, second.id).await;
    let backup = archive.backup(None).await.unwrap();
    assert!(backup.verify(&|_| {}).await.unwrap().is_intact());
    assert!(foreign.iter().all(|name| home.path().join(name).exists()));
    assert!(!home.path().join(".cairn-tmp/1.part").exists());
}

#[tokio::test]
async fn a_directory_that_vanishes_is_unreachable_and_not_damaged() {
    let home = tempfile::tempdir().unwrap();
    let (mount, away) = (home.path().join("mount"), home.path().join("away"));
    let archive = Archive::create(&at(&mount), HISTORY).await.unwrap();
    Store::of(1..9).back_up(&archive).await.unwrap();
    let backup = archive.backup(None).await.unwrap();
    let mut chunks = backup.chunks().await.unwrap();
    fs::rename(&mount, &away).unwrap();
    fs::create_dir(&mount).unwrap();
    let unreachable = Some(ErrorKind::Unavailable);
    assert_eq!(kind(chunks.next().await), unreachable);
    assert_eq!(kind(backup.rows().next().await), unreachable);
    assert_eq!(kind(backup.verify(&|_| {}).await), unreachable);
    assert_eq!(kind(archive.list().await), unreachable);
    assert_eq!(fs::read_dir(&mount).unwrap().count(), 0);
    fs::rename(&away, &mount).unwrap();
    assert!(backup.verify(&|_| {}).await.unwrap().is_intact());
}
