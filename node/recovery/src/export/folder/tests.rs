use std::cell::Cell;
use std::os::unix::fs::symlink;

use super::*;
use crate::export::names::{own_path, safe_path};

const TIME_MS: u64 = 1_700_000_000_123;

/// An object that counts its reads. It is lost at its first `!`.
struct Text(&'static str, Cell<u32>);

impl Content for Text {
    fn read(&self, sink: &mut Sink<'_>) -> Result<(), Failure> {
        self.1.set(self.1.get() + 1);
        self.0.bytes().try_for_each(|byte| match byte {
            b'!' => Err(Failure::Lost),
            _ => sink(&[byte]),
        })
    }
}

/// Places an object of the bucket `photos`. Also returns how often it was read.
fn place(folder: &Folder, key: &str, text: &'static str) -> (Result<Placed, Failure>, u32) {
    let length = text.len() as u64;
    let wanted = WantedFile {
        own_path: own_path("photos", key.as_bytes(), length),
        safe_path: safe_path("photos", key.as_bytes(), b""),
        length,
        modified_ms: TIME_MS,
    };
    let content = Text(text, Cell::new(0));
    (folder.place(&wanted, &content), content.1.get())
}

fn under_own_path(arrival: Arrival) -> Placed {
    let renamed = None;
    Placed { arrival, renamed }
}

fn must_be_renamed(folder: &Folder, key: &str, text: &'static str) {
    let (path, _) = place(folder, key, text).0.unwrap().renamed.expect(key);
    let file = folder.path.join(path.to_string());
    assert_eq!(fs::read_to_string(file).unwrap(), text, "{key}");
}

fn names_in(path: &Path) -> Vec<String> {
    let entries = fs::read_dir(path).unwrap();
    let name = |entry: io::Result<fs::DirEntry>| entry.unwrap().file_name().into_string().unwrap();
    entries.map(name).collect()
}

#[test]
fn a_second_run_keeps_files_without_reading_their_objects() {
    let home = tempfile::tempdir().unwrap();
    for (arrival, reads) in [(Arrival::Written, 1), (Arrival::Kept, 0)] {
        let folder = Folder::open(home.path()).unwrap();
        let (placed, read) = place(&folder, "a/b", "text");
        assert_eq!((placed.unwrap(), read), (under_own_path(arrival), reads));
        let (placed, read) = place(&folder, "../b", "other");
        assert_eq!((placed.unwrap().arrival, read), (arrival, reads));
        assert_eq!(place(&folder, "c/", "").0.unwrap(), under_own_path(arrival));
    }
    let file = home.path().join("photos/a/b");
    assert_eq!(fs::read_to_string(&file).unwrap(), "text");
    let modified = file.metadata().unwrap().modified().unwrap();
    assert_eq!(
        modified,
        SystemTime::UNIX_EPOCH + Duration::from_millis(TIME_MS)
    );
    assert!(home.path().join("photos/c").is_dir());
}

#[test]
fn an_unreadable_object_and_an_interrupted_run_leave_nothing() {
    let home = tempfile::tempdir().unwrap();
    let left = home.path().join(OWN_FOLDER).join(TEMPORARY);
    fs::create_dir_all(&left).unwrap();
    fs::write(left.join("object-0"), "half").unwrap();
    let folder = Folder::open(home.path()).unwrap();
    assert!(matches!(
        place(&folder, "a/b", "te!t").0,
        Err(Failure::Lost)
    ));
    assert!(!left.join("object-0").exists());
    let second = Folder::open(home.path()).unwrap_err().to_string();
    assert!(second.contains("using it already"), "{second}");
    drop(folder);
    assert!(names_in(home.path()).is_empty());
}

#[test]
fn existing_files_are_never_replaced() {
    let home = tempfile::tempdir().unwrap();
    let photos = home.path().join("photos");
    fs::create_dir_all(photos.join("folder")).unwrap();
    let theirs = [("longer", "longer"), ("other", "tent"), ("equal", "text")];
    for (name, text) in theirs {
        fs::write(photos.join(name), text).unwrap();
    }
    let folder = Folder::open(home.path()).unwrap();
    for key in ["longer", "other", "folder", "equal/below"] {
        must_be_renamed(&folder, key, "text");
    }
    let kept = place(&folder, "equal", "text").0.unwrap();
    assert_eq!(kept, under_own_path(Arrival::Kept));
    for (name, text) in theirs {
        assert_eq!(fs::read_to_string(photos.join(name)).unwrap(), text);
    }
}

#[test]
fn no_symbolic_link_is_followed() {
    let (home, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let photos = home.path().join("photos");
    fs::create_dir(&photos).unwrap();
    symlink(outside.path(), photos.join("folder")).unwrap();
    symlink(outside.path().join("new"), photos.join("file")).unwrap();
    let own = home.path().join(OWN_FOLDER);
    symlink(outside.path(), &own).unwrap();
    assert!(Folder::open(home.path()).is_err());
    fs::remove_file(&own).unwrap();
    let folder = Folder::open(home.path()).unwrap();
    for (key, text) in [("folder/a", "text"), ("folder/b/", ""), ("file", "text")] {
        must_be_renamed(&folder, key, text);
    }
    fs::remove_dir_all(own.join("renamed")).unwrap();
    symlink(outside.path(), own.join("renamed")).unwrap();
    assert!(matches!(
        place(&folder, "file", "text").0,
        Err(Failure::Object(_))
    ));
    drop(folder);
    assert!(names_in(outside.path()).is_empty());
}

/// The hard link stands for a file system on which `A` and `a` are one file.
#[test]
fn where_names_are_merged_length_and_time_prove_nothing() {
    let home = tempfile::tempdir().unwrap();
    let mut folder = Folder::open(home.path()).unwrap();
    folder.merges_names = true;
    place(&folder, "A", "upper").0.unwrap();
    let photos = home.path().join("photos");
    fs::hard_link(photos.join("A"), photos.join("a")).unwrap();
    must_be_renamed(&folder, "a", "lower");
    let kept = place(&folder, "A", "upper").0.unwrap();
    assert_eq!(kept, under_own_path(Arrival::Kept));
}
