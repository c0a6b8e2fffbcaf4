//! Connections never take the files that the storage needs.

use cairn_compat_suite::Call;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{self, make_bucket};
use cairn_tests::server::Site;

const FILES: usize = 200;

#[test]
fn connections_beyond_the_limit_of_files_wait() {
    let mut site = Site::new(1);
    let script = format!("ulimit -n {FILES} && exec \"$0\" \"$@\"");
    site.wrapper = vec!["sh".to_owned(), "-c".to_owned(), script];
    let server = site.start();
    let client = &server.client;
    make_bucket(client, "bucket");
    let connect = || client.connect().expect("the port takes the connection");
    let mut first = connect();
    let crowd: Vec<_> = (0..FILES).map(|_| connect()).collect();
    let mut last = connect();
    eventually("the crowd is accepted", HANG_LIMIT, || {
        let files = std::fs::read_dir(format!("/proc/{}/fd", server.pid()));
        let open = files.map_err(|error| error.to_string())?.count();
        (open > FILES / 3)
            .then_some(())
            .ok_or(format!("{open} files"))
    });
    // The first large object needs a new segment.
    let body = vec![7; 1 << 20];
    let put = client.encode(&s3::put("bucket/key", body.clone()));
    let stored = first.exchange("PUT", &put.head, &put.body);
    assert_eq!(stored.expect("the server answers").status, 200);
    drop(crowd);
    let get = client.encode(&Call::new("GET", "bucket/key"));
    let read = last.exchange("GET", &get.head, &get.body);
    assert!(read.expect("the server answers").body == body);
    server.stop();
    let printed = site.printed();
    assert!(!printed.contains("Too many open files"), "{printed}");
    assert!(printed.contains("200 open files allows only"), "{printed}");
}
