//! Finds directories below an entry of `/etc/fstab` that is not mounted. Files in such a directory would go to the system
//! disk, and would be hidden as soon as the entry is mounted.

use std::path::{Path, PathBuf};

use cairn_host::files::pasteable;

const FSTAB: &str = "/etc/fstab";
/// The mounts that this process sees, in the format of fstab.
const MOUNTS: &str = "/proc/self/mounts";

/// Returns why `dir` must not get new data, if its file system is not mounted.
pub(crate) fn obstacle(dir: &Path) -> Option<String> {
    let read = |table| Some(String::from_utf8_lossy(&std::fs::read(table).ok()?).into_owned());
    // Opening the directory triggers an automount, so it comes before the mounts are read.
    let _ = std::fs::read_dir(dir);
    let point = unmounted_entry(dir, &read(FSTAB)?, &read(MOUNTS)?)?;
    let point = pasteable(&point);
    Some(format!(
        "{FSTAB} lists {point}, which is not mounted, so the data would be written to another disk. Run `mount {point}`, or remove the entry if it is obsolete"
    ))
}

/// The entry of `fstab` that should contain `dir`, and is not among the `mounts`.
fn unmounted_entry(dir: &Path, fstab: &str, mounts: &str) -> Option<PathBuf> {
    let dir = resolve(dir);
    let mounted = mount_points(mounts).filter(|point| dir.starts_with(point));
    // In a chroot, the root is not among the mounts.
    let mounted = mounted.max().unwrap_or_else(|| PathBuf::from("/"));
    let listed = mount_points(fstab).filter_map(|point| {
        // An entry that has nothing to do with `dir` may be a network file system that hangs.
        crate::dir_probe::unless_hung(move || resolve(&point))
    });
    let innermost = listed.filter(|point| dir.starts_with(point)).max()?;
    (!mounted.starts_with(&innermost)).then_some(innermost)
}

/// The mount points in a table. Swap has no mount point, and `autofs` only holds the place of a later mount.
fn mount_points(table: &str) -> impl Iterator<Item = PathBuf> {
    table.lines().filter_map(|line| {
        let mut fields = line.split_ascii_whitespace();
        let (source, point, kind) = (fields.next()?, fields.next()?, fields.next());
        let is_ignored = source.starts_with('#')
            || !point.starts_with('/')
            || matches!(kind, Some("swap" | "autofs" | "ignore"));
        // These are the escapes of getmntent(3).
        let point = point.replace(r"\040", " ").replace(r"\011", "\t");
        let point = point.replace(r"\012", "\n").replace(r"\134", r"\");
        (!is_ignored).then(|| PathBuf::from(point))
    })
}

/// The absolute path, with symbolic links resolved in the part that exists.
fn resolve(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf());
    let through = |existing: &Path| {
        let rest = path.strip_prefix(existing).ok()?;
        Some(existing.canonicalize().ok()?.iter().chain(rest).collect())
    };
    path.ancestors().find_map(through).unwrap_or(path.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_innermost_entry_above_a_directory_must_be_mounted() {
        let fstab = "\
            # /dev/old /cairn-a/old ext4 defaults 0 2\n\
            #/dev/old /cairn-a/older ext4 defaults 0 2\n\
            UUID=1 / ext4 defaults 0 1\n\
            /swapfile /cairn-swap swap sw 0 0\n\
            /dev/sda2 none swap sw 0 0\n\
            UUID=2\t/cairn-a/ xfs noauto 0 2\n\
            UUID=3 /cairn-a/inner xfs nofail 0 2\n\
            UUID=4 /cairn-my\\040disk xfs x-systemd.automount 0 2\n";
        let trigger = "systemd-1 /cairn-my\\040disk autofs rw 0 0\n";
        let automounted = format!("{trigger}/dev/sdd /cairn-my\\040disk xfs rw 0 0\n");
        let (outer, inner) = ("/dev/b /cairn-a xfs", "/dev/c /cairn-a/inner xfs");
        for (dir, mounts, expected) in [
            ("/cairn-a", "", Some("/cairn-a")),
            ("/cairn-a/data/store", "", Some("/cairn-a")),
            ("/cairn-a/old", outer, None),
            ("/cairn-a/older", outer, None),
            ("/cairn-a/inner/data", outer, Some("/cairn-a/inner")),
            ("/cairn-a/inner/data", inner, None),
            ("/cairn-a/own/data", "tmpfs /cairn-a/own tmpfs", None),
            ("/cairn-ab", "", None),
            ("/cairn-swap", "", None),
            ("/cairn-my disk/data", trigger, Some("/cairn-my disk")),
            ("/cairn-my disk/data", automounted.as_str(), None),
        ] {
            let found = unmounted_entry(Path::new(dir), fstab, mounts);
            assert_eq!(found.as_deref(), expected.map(Path::new), "{dir}");
        }
    }

    #[test]
    fn symbolic_links_are_followed_in_the_directory_and_in_the_entry() {
        let home = tempfile::tempdir().unwrap();
        let home = home.path().canonicalize().unwrap();
        let (point, link) = (home.join("point"), home.join("link"));
        std::fs::create_dir(&point).unwrap();
        std::os::unix::fs::symlink(&point, &link).unwrap();
        let table = |path: &Path| format!("/dev/sdb {} ext4", path.display());
        for (dir, entry) in [(&link, &point), (&point, &link)] {
            let dir = dir.join("new/data");
            let found = unmounted_entry(&dir, &table(entry), "");
            assert_eq!(found.as_ref(), Some(&point));
            assert_eq!(unmounted_entry(&dir, &table(entry), &table(&point)), None);
        }
    }
}
