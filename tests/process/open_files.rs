//! Connections never take the files that the storage needs.

use cairn_compat_suite::Call;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{self, make_bucket};
use cairn_tests::server::Site;

const FILES: usize = 200;

#[test]
fn connections_beyond_the_limit_leave_files_to_the_storage() {
    let mut site = Site::new(1);
    let script = format!("ulimit -n {FILES} && exec \"$0\" \"$@\"");
    site.wrapper = vec!["sh".to_owned(), "-c".to_owned(), script];
    let server = site.start();
    let client = &server.client;
    make_bucket(client, "bucket");
    let connect = || client.connect().expect("the port takes the connection");
    // The first large object needs a new segment. Its upload begins now, because an idle connection could be closed.
    let body = vec![7; 1 << 20];
    let put = client.encode(&s3::put("bucket/key", body.clone()));
    let mut first = connect();
    first.send(&put.head).expect("the request is sent");
    let crowd: Vec<_> = (0..FILES).map(|_| connect()).collect();
    eventually("the crowd is accepted", HANG_LIMIT, || {
        let files = std::fs::read_dir(format!("/proc/{}/fd", server.pid()));
        let open = files.map_err(|error| error.to_string())?.count();
        (open > FILES / 3)
            .then_some(())
            .ok_or(format!("{open} files"))
    });
    first.send(&put.body).expect("the server reads the body");
    let stored = first.receive("PUT");
    assert_eq!(stored.expect("the server answers").status, 200);
    drop(crowd);
    let read = s3::send_when_available(client, &Call::new("GET", "bucket/key"));
    assert!(read.body == body);
    server.stop();
    let printed = site.printed();
    assert!(!printed.contains("Too many open files"), "{printed}");
    assert!(printed.contains("200 open files allows only"), "{printed}");
}
