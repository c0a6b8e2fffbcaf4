//! The files of a stopped store, held in memory. Most of a store is preallocated space, so only the used part of each file
//! is kept, and copies are sparse.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;

/// The physical sector of current disks, and the unit in which Linux fails a read.
pub(super) const SECTOR: usize = 4_096;

pub(super) struct StoredFile {
    /// The position of its data directory on the command line.
    pub(super) directory: usize,
    pub(super) path: PathBuf,
    /// The path below the data directory, with `N` for numbers and hashes.
    pub(super) kind: String,
    pub(super) len: u64,
    /// The bytes up to the last one that is not zero.
    pub(super) used: Vec<u8>,
    permissions: Permissions,
    inode: u64,
}

impl StoredFile {
    /// Creates the file, or overwrites it.
    pub(super) fn write(&self) -> io::Result<()> {
        let file = File::create(&self.path)?;
        file.set_permissions(self.permissions.clone())?;
        file.write_all_at(&self.used, 0)?;
        file.set_len(self.len)
    }

    /// The offsets of the sectors that are not filled with zeros.
    pub(super) fn used_sectors(&self) -> Vec<usize> {
        let sectors = (0..).step_by(SECTOR).zip(self.used.chunks(SECTOR));
        let used = sectors.filter(|(_, sector)| !is_zero(sector));
        used.map(|(offset, _)| offset).collect()
    }
}

#[derive(Default)]
pub(super) struct Image {
    directories: Vec<PathBuf>,
    /// Each folder comes before the folders in it.
    pub(super) folders: Vec<(PathBuf, Permissions)>,
    pub(super) files: Vec<StoredFile>,
}

impl Image {
    pub(super) fn read(directories: &[PathBuf]) -> io::Result<Self> {
        let mut image = Self {
            directories: directories.to_vec(),
            ..Self::default()
        };
        for (directory, root) in directories.iter().enumerate() {
            image.add(directory, root, root)?;
        }
        Ok(image)
    }

    fn add(&mut self, directory: usize, root: &Path, path: &Path) -> io::Result<()> {
        let found = fs::metadata(path)?;
        if found.is_dir() {
            self.folders.push((path.to_owned(), found.permissions()));
            let entries = fs::read_dir(path)?.map(|entry| entry.map(|entry| entry.path()));
            let mut entries = entries.collect::<io::Result<Vec<_>>>()?;
            entries.sort();
            return (entries.iter()).try_for_each(|entry| self.add(directory, root, entry));
        }
        let below = path.strip_prefix(root).map_err(io::Error::other)?;
        self.files.push(StoredFile {
            directory,
            path: path.to_owned(),
            kind: kind(&below.to_string_lossy()),
            len: found.len(),
            used: used_part(&File::open(path)?)?,
            permissions: found.permissions(),
            inode: found.ino(),
        });
        Ok(())
    }

    /// Replaces the data directories. Hard links are kept, because damage to one name reaches the others.
    pub(super) fn put_back(&self) -> io::Result<()> {
        for directory in &self.directories {
            match fs::remove_dir_all(directory) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                removed => removed?,
            }
        }
        for (folder, permissions) in &self.folders {
            fs::create_dir(folder)?;
            fs::set_permissions(folder, permissions.clone())?;
        }
        let mut written = BTreeMap::new();
        for file in &self.files {
            match written.insert(file.inode, &file.path) {
                Some(other_name) => fs::hard_link(other_name, &file.path)?,
                None => file.write()?,
            }
        }
        Ok(())
    }

    pub(super) fn kinds(&self) -> BTreeMap<&str, Vec<&StoredFile>> {
        let mut kinds = BTreeMap::<_, Vec<_>>::new();
        for file in &self.files {
            kinds.entry(file.kind.as_str()).or_default().push(file);
        }
        kinds
    }
}

fn is_zero(sector: &[u8]) -> bool {
    static ZEROS: [u8; SECTOR] = [0; SECTOR];
    ZEROS.starts_with(sector)
}

fn used_part(file: &File) -> io::Result<Vec<u8>> {
    let mut end = 0;
    loop {
        match seek(file, SeekFrom::Data(end)) {
            Err(Errno::NXIO) => break,
            start => end = seek(file, SeekFrom::Hole(start?))?,
        }
    }
    let mut bytes = vec![0; end as usize];
    file.read_exact_at(&mut bytes, 0)?;
    let last = bytes.chunks(SECTOR).rposition(|sector| !is_zero(sector));
    bytes.truncate(last.map_or(0, |last| (last + 1) * SECTOR));
    while bytes.last() == Some(&0) {
        bytes.pop();
    }
    bytes.shrink_to_fit();
    Ok(bytes)
}

/// Replaces the numbers and hashes in a path by `N`.
fn kind(path: &str) -> String {
    let is_separator = |letter: char| !letter.is_ascii_alphanumeric();
    let mut kind = String::new();
    for piece in path.split_inclusive(is_separator) {
        let (word, separator) = piece.split_at(piece.trim_end_matches(is_separator).len());
        let is_hash = word.len() >= 8 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
        let stem = word.trim_end_matches(|letter: char| is_hash || letter.is_ascii_digit());
        kind.push_str(stem);
        if stem != word {
            kind.push('N');
        }
        kind.push_str(separator);
    }
    kind
}

#[test]
fn numbers_and_hashes_do_not_make_a_kind() {
    for (path, expected) in [
        ("segments/000000000000002a.seg", "segments/N.seg"),
        ("gen-1/values-34/v12", "gen-N/values-N/vN"),
        ("table-fedcbafedcbafedcba", "table-N"),
        ("cairn-directory.toml", "cairn-directory.toml"),
    ] {
        assert_eq!(kind(path), expected);
    }
}

#[test]
fn a_copy_has_the_bytes_lengths_and_hard_links_of_the_original() {
    let home = tempfile::tempdir().unwrap();
    let root = home.path().join("data");
    fs::create_dir_all(root.join("empty")).unwrap();
    let file = File::create(root.join("table")).unwrap();
    file.write_all_at(b"first", 0).unwrap();
    file.write_all_at(b"last", 3 * SECTOR as u64).unwrap();
    file.set_len(100_000).unwrap();
    fs::hard_link(root.join("table"), root.join("link")).unwrap();
    let original = fs::read(root.join("table")).unwrap();
    let image = Image::read(std::slice::from_ref(&root)).unwrap();
    assert_eq!(image.files[0].used_sectors(), [0, 3 * SECTOR]);

    fs::write(root.join("table"), b"changed").unwrap();
    fs::write(root.join("later"), b"new").unwrap();
    image.put_back().unwrap();
    assert!(fs::read(root.join("table")).unwrap() == original);
    assert_eq!(fs::metadata(root.join("link")).unwrap().nlink(), 2);
    assert!(root.join("empty").is_dir() && !root.join("later").exists());
}
