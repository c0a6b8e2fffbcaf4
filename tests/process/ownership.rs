//! A start as another user can leave files that the service's user cannot open.

use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::Path;
use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::Site;
use cairn_tests::tools::must_fail;
use cairn_tests::{binary, damage, skip};

/// Id of the service's user.
const USER: u32 = 10_001;

fn give(path: &Path, user: u32) {
    chown(path, Some(user), Some(user)).expect("root can change the owner");
    if path.is_dir() {
        for entry in path.read_dir().expect("the directory exists") {
            give(&entry.expect("the entry is readable").path(), user);
        }
    }
}

/// The command that starts a process as the service's user.
fn as_user() -> Vec<String> {
    let user = USER.to_string();
    let words = [
        "setpriv",
        "--reuid",
        &user,
        "--regid",
        &user,
        "--clear-groups",
    ];
    words.map(str::to_owned).to_vec()
}

/// Creates a site that other users can access. Returns `None` if the test does not run as root, or if no
/// other user can start the server.
fn site(directories: usize) -> Option<Site> {
    if !rustix::process::geteuid().is_root() {
        skip::machine("starting the server as another user needs root");
        return None;
    }
    let site = Site::new(directories);
    let everybody = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(site.home(), everybody).expect("the permissions can be changed");
    // A parent folder may be inaccessible for other users, or the machine may not know them.
    let user = as_user();
    let (program, words) = user.split_first().expect("the command line has a program");
    let mut passes = Command::new(program);
    passes
        .args(words)
        .args(["sh", "-c", r#""$0" --version && cd "$1""#]);
    passes.arg(binary::cairn()).arg(site.home());
    if !passes.output().is_ok_and(|output| output.status.success()) {
        skip::machine("another user cannot start the binary or access the temporary folder");
        return None;
    }
    Some(site)
}

#[test]
fn the_mount_point_of_an_unmounted_disk_may_be_inaccessible() {
    let Some(mut site) = site(2) else {
        return;
    };
    site.directories.iter().for_each(|disk| give(disk, USER));
    site.wrapper = as_user();
    site.start().stop();
    let disk = site.directories.last().expect("the directory exists");
    std::fs::rename(disk, site.home().join("unmounted")).expect("the directory can be renamed");
    site.confirm_start_on(0);
    give(&site.directories[0].join("cairn-start-alone"), USER);
    for mode in [0o755, 0o000] {
        std::fs::create_dir(disk).expect("the mount point can be created");
        let closed = std::fs::Permissions::from_mode(mode);
        std::fs::set_permissions(disk, closed).expect("root can change the permissions");
        site.start().stop();
        std::fs::remove_dir(disk).expect("the directory is empty");
    }
}

#[test]
fn a_server_with_an_inaccessible_file_names_it_and_does_not_start() {
    let Some(mut site) = site(1) else {
        return;
    };
    let disk = site
        .directories
        .first()
        .expect("the directory exists")
        .clone();
    let server = site.start();
    make_bucket(&server.client, "kept");
    must_put(&server.client, "kept/k", &vec![7; 100_000]);
    server.stop();

    give(&disk, USER);
    let segment = damage::segments(&disk)
        .pop()
        .expect("the disk has a segment");
    give(&segment, 0);
    site.wrapper = as_user();
    let advice = format!("chown -R {USER}:{USER} {}", disk.display());
    site.refuses(&format!("cairn: {}: Permission denied", segment.display()));
    assert!(site.printed().contains(&advice), "{}", site.printed());
    let user = as_user();
    let (program, words) = user.split_first().expect("the command line has a program");
    let mut doctor = Command::new(program);
    doctor.args(words).arg(binary::cairn());
    doctor
        .args(["doctor", "--listen", "127.0.0.1:0"])
        .arg(&disk);
    let said = must_fail(&mut doctor);
    assert!(said.contains(&advice), "{said}");

    give(&disk, USER);
    // Files that do not belong to Cairn may be inaccessible.
    let copy = segment.with_extension("seg.bak");
    std::fs::write(&copy, "").expect("the copy of the segment can be written");
    let keys = disk.join("tls");
    std::fs::create_dir(&keys).expect("the directory can be created");
    let closed = std::fs::Permissions::from_mode(0o700);
    std::fs::set_permissions(&keys, closed).expect("root can change the permissions");
    let server = site.start();
    let got = server.client.send(&Call::new("GET", "kept/k"));
    assert_eq!(got.expect("the server answers").body, vec![7; 100_000]);
    server.stop();
}

#[test]
fn advice_about_a_shared_secret_never_locks_the_server_out() {
    let Some(mut site) = site(1) else {
        return;
    };
    give(&site.directories[0], USER);
    site.wrapper = as_user();
    let key = site.home().join("key");
    std::fs::write(&key, "0123456789abcdef".repeat(4)).unwrap();
    site.add_arguments(&["--master-key-file", key.to_str().unwrap()]);
    for (owner, group, mode, advice) in [
        (USER, USER, 0o640, Some("run chmod 600")),
        (0, 0, 0o644, Some("fsGroup")),
        (0, USER, 0o644, Some("defaultMode: 0440")),
        (0, USER, 0o440, None),
    ] {
        chown(&key, Some(owner), Some(group)).unwrap();
        std::fs::set_permissions(&key, std::fs::Permissions::from_mode(mode)).unwrap();
        site.clear_output();
        site.start().stop();
        let printed = site.printed();
        match advice {
            Some(advice) => assert!(printed.contains(advice), "{printed}"),
            None => assert!(!printed.contains("may read or change"), "{printed}"),
        }
    }
}
