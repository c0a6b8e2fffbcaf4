//! The memory of a server does not depend on the size of uploads and downloads, and their number does not take it beyond
//! its bound.

use std::process::Command;

use cairn_compat_suite::{Call, Payload};
use cairn_tests::content::Piece;
use cairn_tests::s3::{self, make_bucket, send_when_available};
use cairn_tests::server::{Server, Site, give_credentials};
use cairn_tests::tools::{self, Tool, must_run};
use cairn_tests::{binary, skip};
use rustix::process::{Resource, getrlimit, setrlimit};

const TRANSFERS: u64 = 6;
const LENGTH: usize = 128 << 20;
/// Limit that is much smaller than the bodies and larger than all buffers, stores and caches.
const RESIDENT_MAX_KIB: u64 = 384 << 10;

#[test]
fn memory_does_not_grow_with_bodies() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "large");
    let body = Piece {
        seed: 8,
        length: LENGTH,
    }
    .bytes();
    let Some(before) = peak_resident_kib(&server) else {
        return skip::machine("the memory of the server cannot be read from /proc");
    };
    in_parallel(TRANSFERS, |transfer| {
        let call = s3::put(&format!("large/{transfer}"), body.clone()).payload(Payload::Unsigned);
        let response = send_when_available(&server.client, &call);
        assert_eq!(response.status, 200, "{}", response.text());
    });
    in_parallel(TRANSFERS, |transfer| {
        let response = server
            .client
            .send(&Call::new("GET", &format!("large/{transfer}")));
        assert!(
            response.expect("the server answers").body == body,
            "object {transfer} has the wrong content"
        );
    });
    let after = peak_resident_kib(&server).expect("the memory of the server is known");
    assert!(
        after < RESIDENT_MAX_KIB,
        "after {TRANSFERS} bodies of {LENGTH} bytes, the memory has grown from {before} to {after} KiB"
    );
    server.stop();
}

#[test]
fn slow_downloads_and_many_uploads_stay_within_the_bound() {
    if !raise_open_files() {
        return skip::machine("the limit of open files is below 4,096");
    }
    let mut site = Site::new(6);
    site.arguments = vec!["--memory=512MiB".to_owned(), "--encrypt".to_owned()];
    let server = site.start();
    let client = &server.client;
    make_bucket(client, "large");
    let body = Piece {
        seed: 9,
        length: 6 << 20,
    }
    .bytes();
    s3::must_put(client, "large/video", &body);
    let get = client.encode(&Call::new("GET", "large/video"));
    let begin = |_| {
        let mut download = client.connect().expect("the port takes the connection");
        download.send(&get.head).expect("the request is sent");
        download
    };
    let downloads: Vec<_> = (0..1_000).map(begin).collect();
    let put = client.encode(&s3::put("large/new", body.clone()).payload(Payload::Unsigned));
    // The sockets hold less than the first part, so all uploads are running before the first one ends.
    let (first, last) = put.body.split_at(put.body.len() - 1);
    let all_run = std::sync::Barrier::new(64);
    in_parallel(64, |_| {
        let mut upload = client.connect().expect("the port takes the connection");
        let begun = upload.send(&put.head).and_then(|()| upload.send(first));
        all_run.wait();
        begun
            .and_then(|()| upload.send(last))
            .expect("the server reads the body");
        let response = upload.receive("PUT");
        assert_eq!(response.expect("the server answers").status, 200);
    });
    let every = if skip::long_run() { 1 } else { 50 };
    for mut download in downloads.into_iter().step_by(every) {
        assert!(download.receive("GET").expect("the download ends").body == body);
    }
    let peak = peak_resident_kib(&server).expect("the memory of the server is known");
    assert!(peak < 512 << 10, "{peak} KiB");
    server.stop();
}

/// Each disk has its own threads, and an allocator must not keep free buffers of every size for each of them.
#[test]
fn overwrites_of_many_sizes_stay_within_a_small_budget() {
    /// The budget without the pages of a release's program file. A debug build maps far more of these.
    const ANONYMOUS_MAX_KIB: u64 = (256 - 64) << 10;
    let mut site = Site::new(8);
    site.arguments = vec!["--memory=256MiB".to_owned()];
    let server = site.start();
    let requests = if skip::long_run() { "60000" } else { "6000" };
    let mut bench = Command::new(binary::cairn());
    give_credentials(&mut bench);
    bench.args("bench churn --size 4KiB --max-size 1MiB --objects 200 --clients 32".split(' '));
    bench.args([
        "--keep",
        "--requests",
        requests,
        "--endpoint",
        &server.endpoint,
    ]);
    let output = bench.output().expect("the load generator starts");
    assert!(output.status.success(), "{output:?}");
    let Some(anonymous) = memory_kib(&server, "RssAnon:") else {
        return skip::machine("the memory of the server cannot be read from /proc");
    };
    assert!(anonymous < ANONYMOUS_MAX_KIB, "{anonymous} KiB");
    server.stop();
}

/// Runs the clients of `crowd.py` against a server with the smallest budget.
fn withstand_a_crowd(options: &[&str]) {
    let Some(python) = Tool::Python.find() else {
        return skip::missing_tool("boto3");
    };
    if !raise_open_files() {
        return skip::machine("the limit of open files is below 4,096");
    }
    let mut site = Site::new(1);
    site.arguments = vec!["--memory=128MiB".to_owned()];
    let server = site.start();
    if peak_resident_kib(&server).is_none() {
        return skip::machine("the memory of the server cannot be read from /proc");
    }
    let script = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/process/constant_memory/crowd.py"
    );
    let mut crowd = tools::command(&python, site.home());
    give_credentials(&mut crowd);
    crowd.args(["-B", script, "--memory-mib", "128"]);
    crowd.args(["--address", server.endpoint.trim_start_matches("http://")]);
    crowd.args(["--pid", &server.pid().to_string()]);
    must_run(crowd.args(options));
    server.stop();
}

#[test]
fn hundreds_of_clients_with_every_kind_of_request_stay_within_the_smallest_budget() {
    withstand_a_crowd(&[]);
}

#[test]
#[ignore = "long: hundreds_of_clients_with_every_kind_of_request_stay_within_the_smallest_budget mixes the kinds for seconds"]
fn hundreds_of_clients_with_each_kind_of_request_stay_within_the_smallest_budget() {
    withstand_a_crowd(&["--each-kind", "--drain", "--seconds", "4"]);
}

#[test]
fn too_little_memory_is_refused() {
    let mut site = Site::new(1);
    site.arguments = vec!["--memory=512".to_owned()];
    site.refuses("at least 128MiB");
}

/// Returns whether this process and its children can open at least 4,096 files now.
fn raise_open_files() -> bool {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    files.maximum.is_none_or(|most| most >= 4_096) && setrlimit(Resource::Nofile, files).is_ok()
}

fn in_parallel(count: u64, transfer: impl Fn(u64) + Sync) {
    std::thread::scope(|scope| {
        for number in 0..count {
            let transfer = &transfer;
            scope.spawn(move || transfer(number));
        }
    });
}

/// Peak memory of the server.
fn peak_resident_kib(server: &Server<'_>) -> Option<u64> {
    memory_kib(server, "VmHWM:")
}

fn memory_kib(server: &Server<'_>, field: &str) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid())).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    line.trim().strip_suffix("kB")?.trim().parse().ok()
}
