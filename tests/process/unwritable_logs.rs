//! A log that cannot be written neither ends a server nor makes it wait.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use cairn_compat_suite::Call;
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Server, Site};
use rustix::fs::{CWD, Mode, OFlags};

fn named_pipe(site: &Site) -> PathBuf {
    let path = site.home().join("pipe");
    rustix::fs::mkfifoat(CWD, &path, Mode::RWXU).expect("the pipe is created");
    path
}

/// Opens both ends of a pipe.
fn open(pipe: &Path) -> File {
    let flags = OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC;
    File::from(rustix::fs::open(pipe, flags, Mode::empty()).expect("the pipe opens"))
}

/// Sends both outputs and the audit log to `path`.
fn redirect(site: &mut Site, path: &Path) {
    let script = format!("exec \"$0\" \"$@\" > '{}' 2>&1", path.display());
    site.wrapper = vec!["sh".to_owned(), "-c".to_owned(), script];
    site.arguments = vec!["--audit-log=-".to_owned()];
}

fn serves_and_stops(server: Server<'_>) {
    let stranger = server.client.with_credentials("nobody", "mistyped-secret");
    for number in 0..20 {
        let refused = stranger.send(&Call::new("GET", &format!("bucket/{number}")));
        assert_eq!(refused.expect("the server answers").status, 403);
    }
    make_bucket(&server.client, "bucket");
    must_put(&server.client, "bucket/key", b"content");
    server.stop();
}

#[test]
fn the_reader_may_end() {
    let mut site = Site::new(1);
    let pipe = named_pipe(&site);
    let reader = open(&pipe);
    redirect(&mut site, &pipe);
    let server = site.start();
    drop(reader);
    serves_and_stops(server);
}

#[test]
fn the_reader_may_stop_reading() {
    let mut site = Site::new(1);
    let pipe = named_pipe(&site);
    let mut reader = open(&pipe);
    while reader.write(&[b'\n'; 4_096]).is_ok() {}
    redirect(&mut site, &pipe);
    serves_and_stops(site.start());
}

#[test]
fn the_disk_of_the_log_may_be_full() {
    let mut site = Site::new(1);
    redirect(&mut site, Path::new("/dev/full"));
    serves_and_stops(site.start());
}

#[test]
fn the_pipe_of_the_audit_log_may_have_no_reader() {
    let mut site = Site::new(1);
    site.arguments = vec![format!("--audit-log={}", named_pipe(&site).display())];
    serves_and_stops(site.start());
}
