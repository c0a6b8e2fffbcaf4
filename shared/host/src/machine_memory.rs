//! Finds out how much memory the machine has, and how much of it the container or service of this process may use.

use std::path::{Path, PathBuf};

use cairn_world::real::proc_files;

/// Version 1 of control groups shows "no limit" as a number near 2^63.
const UNLIMITED: u64 = 1 << 62;

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}

/// Returns the memory of the machine in bytes.
pub fn installed() -> u64 {
    // The file comes first, because LXC shows the container's share there. `ProcSubset=pid` hides it from a service.
    proc_files::size(&read(Path::new("/proc/meminfo")), "MemTotal").unwrap_or_else(|| {
        let system = rustix::system::sysinfo();
        system.totalram.saturating_mul(system.mem_unit.into())
    })
}

/// Returns the lowest limit of the control group of this process and of the groups above it, in bytes.
#[must_use]
pub fn group_limit() -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup"));
    lowest_limit(Path::new("/sys/fs/cgroup"), &groups)
}

fn lowest_limit(mount: &Path, groups: &str) -> Option<u64> {
    let files = groups.lines().flat_map(limit_files);
    let limits = files.filter_map(|file| read(&mount.join(file)).trim().parse::<u64>().ok());
    limits.filter(|limit| *limit < UNLIMITED).min()
}

/// Returns the files that can have a limit for a line of `/proc/self/cgroup`. A container may see its own group at the top,
/// although the line has the path on the host.
fn limit_files(line: &str) -> Vec<PathBuf> {
    let mut fields = line.splitn(3, ':').skip(1);
    let controllers = fields.next().unwrap_or_default();
    let group = fields.next().unwrap_or_default().trim_start_matches('/');
    let names: &[&str] = if controllers.is_empty() {
        &["memory.max", "memory.high"]
    } else if controllers.split(',').any(|name| name == "memory") {
        &["memory.limit_in_bytes"]
    } else {
        &[]
    };
    let mut files = Vec::new();
    for group in Path::new(group).ancestors() {
        let dir = Path::new(controllers).join(group);
        files.extend(names.iter().map(|name| dir.join(name)));
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_the_group_and_its_parents_counts() {
        let mount = tempfile::tempdir().unwrap();
        let write = |file: &str, text: &str| {
            let file = mount.path().join(file);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, text).unwrap();
        };
        let limit = |groups| lowest_limit(mount.path(), groups);
        write("slice/service/memory.max", "max\n");
        write("memory/memory.limit_in_bytes", "9223372036854771712\n");
        assert_eq!(limit("4:memory:/\n0::/slice/service\n"), None);
        write("slice/memory.max", "900\n");
        assert_eq!(limit("0::/slice/service\n"), Some(900));
        write("slice/service/memory.high", "800\n");
        assert_eq!(limit("0::/slice/service\n"), Some(800));
        write("memory/memory.limit_in_bytes", "700\n");
        assert_eq!(limit("5:cpu:/slice\n4:memory:/docker/f00\n"), Some(700));
        write("memory.max", "600\n");
        assert_eq!(limit("0::/\n"), Some(600));
    }
}
