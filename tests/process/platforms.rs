//! A server in the sandbox of the systemd units, and on a file system without hard links.

use std::process::Command;

use cairn_tests::server::Site;
use cairn_tests::tools::{Tool, must_fail};
use cairn_tests::{binary, skip};

/// A command that runs the words after it in the site's wrapper.
fn wrapped(site: &Site) -> Command {
    let mut command = Command::new("env");
    command.args(&site.wrapper);
    command
}

/// Returns `None` and skips the test if this machine does not allow the wrapper.
fn with_wrapper(wrapper: &[&str]) -> Option<Site> {
    let mut site = Site::new(1);
    site.wrapper = wrapper.iter().map(|word| (*word).to_owned()).collect();
    let trial = wrapped(&site).arg("true").output().expect("env starts");
    if !trial.status.success() {
        skip::machine(String::from_utf8_lossy(&trial.stderr).trim());
    }
    trial.status.success().then_some(site)
}

/// A site whose servers run like a service, after `mounts` in a private mount namespace.
fn sandboxed(mounts: &str) -> Option<Site> {
    let script =
        format!(r#"{mounts} && INVOCATION_ID=1 CAIRN_LOG=info,cairn_dirs::budget=debug exec "$@""#);
    with_wrapper(&["unshare", "--mount", "sh", "-c", &script, "sh"])
}

#[test]
fn a_service_without_proc_meminfo_finds_the_memory_of_the_machine() {
    let planned_mib = |options: &str| {
        let site = sandboxed(&format!(
            "mount -t tmpfs none /sys/fs/cgroup && mount -t proc -o {options} proc /proc"
        ))?;
        site.start().stop();
        let printed = site.printed();
        let (_, rest) = printed.split_once("memory_mib=").expect(&printed);
        Some(rest.split(' ').next().unwrap().parse::<u64>().unwrap())
    };
    if let (Some(plain), Some(hidden)) = (planned_mib("rw"), planned_mib("subset=pid")) {
        // The memory of a virtual machine can change between the starts.
        assert!(plain.abs_diff(hidden) <= plain / 20, "{plain} {hidden}");
    }
}

#[test]
fn a_service_with_a_read_only_directory_names_the_setting_of_systemd() {
    let disk = tempfile::tempdir().unwrap();
    let mount = format!("mount --bind -o ro '{0}' '{0}'", disk.path().display());
    let Some(mut site) = sandboxed(&mount) else {
        return;
    };
    site.directories = vec![disk.path().to_owned()];
    site.refuses("ReadWritePaths=");
    Site::on(disk.path()).start().stop();
    site.refuses("ReadWritePaths=");
}

#[test]
fn doctor_and_the_server_name_missing_hard_links() {
    let Some(strace) = Tool::Strace.find() else {
        return skip::missing_tool("strace");
    };
    let strace = strace.to_str().unwrap();
    let refusal = "--inject=linkat:error=EPERM";
    let Some(site) = with_wrapper(&[strace, "-Df", "--trace=linkat", refusal]) else {
        return;
    };
    let mut doctor = wrapped(&site);
    doctor.arg(binary::cairn());
    doctor.args(["doctor", "--listen", "127.0.0.1:0"]);
    let said = must_fail(doctor.args(&site.directories));
    assert!(said.contains("with hard links"), "{said}");
    assert_eq!(site.directories[0].read_dir().unwrap().count(), 0);
    site.refuses("with hard links");
}
