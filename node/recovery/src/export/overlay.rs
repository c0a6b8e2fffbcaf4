//! A disk that reads a directory and never changes it.
//!
//! Opening a journal writes to it, and a directory may be read-only. So the first write to a file copies it to a temporary
//! file without a name, and new, renamed and removed names exist only in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use cairn_store::access::{is_damage, named};
use cairn_world::{Access, Capabilities, Disk, DiskFile, DiskLock, OpenMode, Space, lock};

use super::scratch::Scratch;

/// The unit in which a file is copied, so that a bad sector costs no more.
const BLOCK: usize = 4_096;

/// A file with all its handles.
#[derive(Debug, Default)]
struct Inode {
    /// `None` for a new file.
    original: Option<PathBuf>,
    copy: Mutex<Option<Arc<File>>>,
}

#[derive(Debug, Default)]
struct Names {
    /// The files that were opened or changed. `None` is a removed one.
    files: BTreeMap<String, Option<Arc<Inode>>>,
    new_folders: BTreeSet<String>,
}

/// A directory with private changes.
#[derive(Debug)]
pub(crate) struct Overlay {
    source: PathBuf,
    scratch: Scratch,
    names: Mutex<Names>,
}

impl Overlay {
    /// Shows the files below `source`.
    pub(crate) fn over(source: PathBuf, scratch: &Scratch) -> Arc<dyn Disk> {
        Arc::new(Self {
            source,
            scratch: scratch.clone(),
            names: Mutex::default(),
        })
    }

    /// A disk without files.
    pub(crate) fn empty(scratch: &Scratch) -> Arc<dyn Disk> {
        Self::over(scratch.unused_path(), scratch)
    }

    fn find(&self, names: &mut Names, name: &str) -> io::Result<Arc<Inode>> {
        if let Some(known) = names.files.get(name) {
            return known.clone().ok_or_else(|| ErrorKind::NotFound.into());
        }
        let path = self.source.join(name);
        // Opening a named pipe would block.
        if !fs::metadata(&path)?.is_file() {
            return Err(ErrorKind::NotFound.into());
        }
        let inode = Arc::new(Inode {
            original: Some(path),
            copy: Mutex::default(),
        });
        let entry = Some(Arc::clone(&inode));
        names.files.insert(name.to_owned(), entry);
        Ok(inode)
    }
}

impl Disk for Overlay {
    fn open(&self, name: &str, mode: OpenMode, _: Access) -> io::Result<Arc<dyn DiskFile>> {
        let mut names = lock(&self.names);
        let inode = match (mode, self.find(&mut names, name)) {
            (OpenMode::Existing, found) => found?,
            (OpenMode::CreateNew, Ok(_)) => return Err(ErrorKind::AlreadyExists.into()),
            (OpenMode::CreateNew, Err(_)) => {
                let inode = Arc::<Inode>::default();
                let entry = Some(Arc::clone(&inode));
                names.files.insert(name.to_owned(), entry);
                inode
            }
        };
        drop(names);
        let original = inode.original.as_ref().map(File::open).transpose()?;
        Ok(Arc::new(OverlayFile {
            original: original.map(Arc::new),
            inode,
            scratch: self.scratch.clone(),
        }))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let names = lock(&self.names);
        let mut found = BTreeSet::new();
        match fs::read_dir(self.source.join(dir)) {
            Ok(entries) => {
                for entry in entries {
                    let entry = entry?;
                    if !entry.file_type()?.is_dir() {
                        found.extend(entry.file_name().into_string());
                    }
                }
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                if !dir.is_empty() && !names.new_folders.contains(dir) {
                    return Err(error);
                }
            }
            Err(error) => return Err(named(&self.source.join(dir), &error)),
        }
        for (path, inode) in &names.files {
            match (path.rsplit_once('/').unwrap_or(("", path)), inode) {
                ((folder, name), Some(_)) if folder == dir => found.insert(name.to_owned()),
                ((folder, name), None) if folder == dir => found.remove(name),
                _ => continue,
            };
        }
        Ok(found.into_iter().collect())
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        lock(&self.names).new_folders.insert(dir.to_owned());
        Ok(())
    }

    fn overwrite_in_place(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut names = lock(&self.names);
        self.find(&mut names, name)?;
        names.files.insert(name.to_owned(), None);
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut names = lock(&self.names);
        let inode = self.find(&mut names, from)?;
        names.files.insert(from.to_owned(), None);
        names.files.insert(to.to_owned(), Some(inode));
        Ok(())
    }

    fn sync_dir(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn space(&self) -> io::Result<Space> {
        self.scratch.space()
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            direct: false,
            allocate: true,
            punch: false,
            alignment: 1,
        }
    }

    /// No other process sees the changes. The locks of the source are held by [`crate::export::sources`].
    fn lock(&self, _: &str) -> io::Result<Box<dyn DiskLock>> {
        Ok(Box::new(PrivateLock))
    }

    /// A caller could write to a path.
    fn path(&self, _: &str) -> Option<PathBuf> {
        None
    }
}

#[derive(Debug)]
struct PrivateLock;

impl DiskLock for PrivateLock {}

#[derive(Debug)]
struct OverlayFile {
    /// It is open for reading only.
    original: Option<Arc<File>>,
    inode: Arc<Inode>,
    scratch: Scratch,
}

impl OverlayFile {
    /// The file with the current content. `None` for a new file that is still empty.
    fn readable(&self) -> Option<Arc<File>> {
        let copy = lock(&self.inode.copy).clone();
        copy.or_else(|| self.original.clone())
    }

    fn writable(&self) -> io::Result<Arc<File>> {
        let mut copy = lock(&self.inode.copy);
        if let Some(file) = copy.as_ref() {
            return Ok(Arc::clone(file));
        }
        let file = self.scratch.nameless_file()?;
        if let Some(original) = &self.original {
            copy_sparsely(original, &file)?;
        }
        Ok(Arc::clone(copy.insert(Arc::new(file))))
    }
}

/// Copies a file without its zeros. Unreadable blocks become zeros too, which fail their checksums.
fn copy_sparsely(from: &File, to: &File) -> io::Result<()> {
    let len = from.metadata()?.len();
    to.set_len(len)?;
    let mut block = [0; BLOCK];
    for offset in (0..len).step_by(BLOCK) {
        let read = match read_fully(from, &mut block, offset) {
            Err(error) if is_damage(&error) => 0,
            read => read?,
        };
        if block != [0; BLOCK] {
            to.write_all_at(block.get(..read).unwrap_or_default(), offset)?;
        }
    }
    Ok(())
}

fn read_fully(file: &File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    let mut filled = 0;
    while let Some(rest) = buf.get_mut(filled..).filter(|rest| !rest.is_empty()) {
        match file.read_at(rest, offset + filled as u64) {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

impl DiskFile for OverlayFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let file = self.readable();
        file.map_or(Ok(0), |file| read_fully(&file, buf, offset))
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.writable()?.write_all_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        let file = self.readable();
        file.map_or(Ok(0), |file| Ok(file.metadata()?.len()))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.writable()?.set_len(len)
    }

    fn allocate(&self, offset: u64, len: u64) -> io::Result<()> {
        self.set_len(self.len()?.max(offset + len))
    }

    fn punch(&self, _: u64, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(file: &dyn DiskFile) -> String {
        let mut bytes = vec![0; 64];
        let len = file.read_at(&mut bytes, 0).unwrap();
        String::from_utf8_lossy(&bytes[..len]).into_owned()
    }

    #[test]
    fn changes_are_visible_but_do_not_reach_the_source() {
        let (source, home) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let log = source.path().join("log");
        fs::create_dir(&log).unwrap();
        for name in ["changed", "moved", "removed"] {
            fs::write(log.join(name), name).unwrap();
        }
        let scratch = Scratch::new(home.path().to_owned()).unwrap();
        let disk = Overlay::over(source.path().to_owned(), &scratch);
        let open = |name, mode| disk.open(name, mode, Access::Direct);
        let earlier = open("log/changed", OpenMode::Existing).unwrap();
        let changed = open("log/changed", OpenMode::Existing).unwrap();
        changed.write_at(b"CH", 0).unwrap();
        assert_eq!(text(earlier.as_ref()), "CHanged");
        disk.remove("log/removed").unwrap();
        assert!(open("log/removed", OpenMode::Existing).is_err());
        assert!(open("log/moved", OpenMode::CreateNew).is_err());
        disk.create_dir("new").unwrap();
        disk.rename("log/moved", "new/moved").unwrap();
        let moved = open("new/moved", OpenMode::Existing).unwrap();
        assert_eq!(text(moved.as_ref()), "moved");
        assert_eq!(
            open("log/added", OpenMode::CreateNew)
                .unwrap()
                .len()
                .unwrap(),
            0
        );
        assert_eq!(disk.list("log").unwrap(), ["added", "changed"]);
        assert_eq!(disk.list("new").unwrap(), ["moved"]);

        assert_eq!(fs::read_dir(source.path()).unwrap().count(), 1);
        assert_eq!(fs::read_dir(&log).unwrap().count(), 3);
        for name in ["changed", "moved", "removed"] {
            assert_eq!(fs::read_to_string(log.join(name)).unwrap(), name);
        }
    }
}
