//! A sync from a source that is not what it seems: an unmounted disk, or a file that has changed through a mapping.

use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::Path;
use std::sync::Mutex;

use super::fake_store::{BUCKET, FakeBucket, FakeStore};
use super::{Outcome, Scene};
use crate::equal_files::{EqualFile, EqualFiles};
use crate::{FolderOptions, NameFilter, NameRule, ObjectName};

/// A tmpfs on Linux, and so another file system than that of most temporary directories.
const SHARED_MEMORY: &str = "/dev/shm";

fn scene(keys: &[&str], files: &[&str]) -> Scene {
    let folder = tempfile::tempdir().unwrap();
    for name in files {
        let path = folder.path().join(name);
        if name.ends_with('/') {
            std::fs::create_dir_all(path).unwrap();
        } else {
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "file").unwrap();
        }
    }
    let objects = keys
        .iter()
        .map(|key| ((*key).to_owned(), b"object".to_vec()));
    Scene {
        folder,
        store: FakeStore(Mutex::new(FakeBucket {
            objects: objects.collect(),
            ..FakeBucket::default()
        })),
        prefix: ObjectName {
            bucket: BUCKET.to_owned(),
            key: String::new(),
        },
        options: FolderOptions {
            filter: NameFilter(vec![NameRule::new("*.tmp", false).unwrap()]),
            deletes: true,
            ..FolderOptions::default()
        },
    }
}

fn upload(scene: &Scene) -> Outcome {
    scene.run(false, |run| {
        run.upload_folder(scene.folder.path(), &scene.prefix, &scene.options)
    })
}

fn download(scene: &Scene) -> Outcome {
    scene.run(false, |run| {
        run.download_folder(&scene.prefix, scene.folder.path(), &scene.options)
    })
}

/// Checks that a sync changes nothing, and that the option in its message then deletes two names.
fn check_needs_max_delete(mut scene: Scene, sync: fn(&Scene) -> Outcome) {
    let refused = sync(&scene);
    assert!(
        refused.has_failed && refused.changes.is_empty(),
        "{refused:?}"
    );
    assert!(
        refused.notes.concat().contains("add --max-delete 2"),
        "{refused:?}"
    );
    scene.options.deletions_max = Some(2);
    let done = sync(&scene);
    assert!(!done.has_failed && done.totals.deleted == 2, "{done:?}");
}

#[test]
fn a_source_without_files_deletes_only_with_max_delete() {
    for files in [&[][..], &["a/", "b/c/"], &["lost+found/#12"], &["a.tmp"]] {
        check_needs_max_delete(scene(&["a/1", "2"], files), upload);
    }
    for keys in [["lost+found/#12"], ["a.tmp"]] {
        check_needs_max_delete(scene(&keys, &["a/1", "2"]), download);
    }
    assert!(!upload(&scene(&[], &[])).has_failed);
}

#[test]
fn an_emptied_subfolder_is_deleted_unless_it_was_a_mount_point() {
    assert_eq!(
        upload(&scene(&["disk/1"], &["a", "disk/"])).totals.deleted,
        1
    );

    let (mut scene, cache) = (scene(&[], &["a"]), tempfile::tempdir().unwrap());
    let device = |path: &Path| path.metadata().unwrap().dev();
    let disk = tempfile::tempdir_in(SHARED_MEMORY).ok();
    let Some(disk) = disk.filter(|disk| device(disk.path()) != device(scene.folder.path())) else {
        return;
    };
    for name in ["1", "2"] {
        std::fs::write(disk.path().join(name), name).unwrap();
    }
    let mount_point = scene.folder.path().join("disk");
    symlink(disk.path(), &mount_point).unwrap();
    scene.options.mount_cache = Some(cache.path().to_owned());
    assert!(!upload(&scene).has_failed);
    std::fs::remove_file(&mount_point).unwrap();
    std::fs::create_dir(&mount_point).unwrap();
    scene.options.deletes = false;
    assert!(!upload(&scene).has_failed);
    scene.options.deletes = true;
    check_needs_max_delete(scene, upload);
}

#[test]
fn a_file_in_memory_is_not_remembered_because_a_mapping_changes_no_time() {
    let Ok(folder) = tempfile::tempdir_in(SHARED_MEMORY) else {
        return;
    };
    let (path, prefix) = (folder.path().join("db"), scene(&[], &[]).prefix);
    let file = std::fs::File::create(&path).unwrap();
    file.set_modified(std::time::UNIX_EPOCH).unwrap();
    let fact = EqualFile::new(&file.metadata().unwrap(), "etag");
    let load = || EqualFiles::load(Some(folder.path()), folder.path(), &prefix);
    let record = load();
    record.insert(&fact, &path);
    record.save().unwrap();
    assert!(!load().contains(&fact));
}
