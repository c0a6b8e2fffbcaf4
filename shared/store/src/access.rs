//! Distinguishes lost data from files that are inaccessible.
//!
//! Most I/O errors say nothing about the contents of a file: missing permission, too many open
//! files, no memory, a timeout. Code that repairs or discards data because of an error must first
//! call [`is_damage`].

use std::io::{self, ErrorKind};
use std::path::Path;

use cairn_world::ErrorMessage;
use rustix::io::Errno;

/// The numbers (errno(3)) with which Linux reports that a device or a file system has lost or
/// changed data.
const DAMAGE: [i32; 6] = [
    5,   // EIO
    61,  // ENODATA: a medium error of the block layer
    74,  // EBADMSG: a wrong checksum of ext4 or XFS
    84,  // EILSEQ: a failed integrity check of the block layer
    117, // EUCLEAN: damaged structures of a file system
    121, // EREMOTEIO: a critical error of the target
];

/// Whether an I/O error means that a file is gone or that its contents are lost or wrong. After any
/// other error the file can be intact and readable later.
#[must_use]
pub fn is_damage(error: &io::Error) -> bool {
    match (error.kind(), error.raw_os_error()) {
        (ErrorKind::NotFound, _) => true,
        (_, Some(number)) => DAMAGE.contains(&number),
        // The error is not from the system but from code that has read the contents.
        (kind, None) => matches!(
            kind,
            ErrorKind::InvalidData | ErrorKind::UnexpectedEof | ErrorKind::Other
        ),
    }
}

/// Adds the name of the file to an error. [`is_damage`] returns the same for both errors.
#[must_use]
pub fn named(path: &Path, error: &io::Error) -> io::Error {
    let kind = match error.kind() {
        ErrorKind::NotFound => ErrorKind::NotFound,
        _ if is_damage(error) => ErrorKind::InvalidData,
        kind => kind,
    };
    io::Error::new(
        kind,
        ErrorMessage::caused_by(error, format!("{}: {error}", path.display())),
    )
}

/// Creates a hard link, as every checkpoint of a store does.
///
/// # Errors
/// Those of link(2). A file system without hard links reports a missing permission, so that error gets an explanation.
pub fn hard_link(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::hard_link(from, to).map_err(|error| match Errno::from_io_error(&error) {
        Some(Errno::PERM | Errno::OPNOTSUPP | Errno::NOSYS) => io::Error::new(
            error.kind(),
            format!("cannot create a hard link: {error}. Metadata and indexes need a file system with hard links, such as ext4 or XFS"),
        ),
        _ => error,
    })
}

/// The first file below `directory` that this process cannot read. It explains errors that name no
/// file.
pub(crate) fn first_refused(directory: &Path) -> Option<io::Error> {
    let refused = |path: &Path, error: io::Error| (!is_damage(&error)).then(|| named(path, &error));
    let entries = match std::fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) => return refused(directory, error),
    };
    entries.flatten().find_map(|entry| {
        let path = entry.path();
        match entry.file_type() {
            Ok(kind) if kind.is_dir() => first_refused(&path),
            _ => refused(&path, std::fs::File::open(&path).err()?),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const EPERM: i32 = 1;
    const EACCES: i32 = 13;
    const ENFILE: i32 = 23;
    const EMFILE: i32 = 24;
    const ETIMEDOUT: i32 = 110;

    #[test]
    fn only_errors_about_contents_are_damage_and_a_name_changes_nothing() {
        let of_the_system = |number| io::Error::from_raw_os_error(number);
        let damage = DAMAGE.map(of_the_system).into_iter().chain([
            ErrorKind::NotFound.into(),
            ErrorKind::UnexpectedEof.into(),
            io::Error::other("the checksum does not fit"),
        ]);
        let refused = [EPERM, EACCES, ENFILE, EMFILE, ETIMEDOUT].map(of_the_system);
        let refused = refused
            .into_iter()
            .chain([ErrorKind::PermissionDenied.into()]);
        let all = damage.map(|error| (error, true));
        for (error, expected) in all.chain(refused.map(|error| (error, false))) {
            assert_eq!(is_damage(&error), expected, "{error}");
            let named = named(Path::new("data/table"), &error);
            assert_eq!(is_damage(&named), expected, "{named}");
            assert!(named.to_string().starts_with("data/table: "), "{named}");
        }
    }
}
