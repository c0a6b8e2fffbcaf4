//! An import from another store is exact although the server is killed, and a repeated one transfers nothing.

mod folder_store;
mod omissions;

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use cairn_compat_suite::{Call, Client, xml};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{
    completion, list_all, make_bucket, must_put, send_when_available, upload_id,
};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{must_fail, must_run, must_run_and_say};

use self::folder_store::{FolderStore, Objects};

const OBJECTS: usize = 300;
const ENABLED: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const CORS: &str = "<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>*</AllowedOrigin>\
                    </CORSRule></CORSConfiguration>";
/// The headers that an object keeps.
const KEPT: [&str; 9] = [
    "cache-control",
    "content-encoding",
    "content-length",
    "content-type",
    "etag",
    "last-modified",
    "x-amz-meta-team",
    "x-amz-mp-parts-count",
    "x-amz-tagging-count",
];

fn must(client: &Client, call: &Call) -> cairn_compat_suite::Response {
    let response = send_when_available(client, call);
    assert!(response.status < 300, "{}", response.text());
    response
}

/// Writes objects with versions, a delete marker, headers, tags and parts.
fn fill(client: &Client) {
    make_bucket(client, "photos");
    must(
        client,
        &Call::new("PUT", "photos")
            .query("versioning", "")
            .body(ENABLED),
    );
    must(
        client,
        &Call::new("PUT", "photos").query("cors", "").body(CORS),
    );
    for number in 0..OBJECTS {
        must_put(
            client,
            &format!("photos/{number:04}"),
            number.to_string().as_bytes(),
        );
    }
    must_put(client, "photos/0007", b"another version");
    must(client, &Call::new("DELETE", "photos/0008"));
    let described = Call::new("PUT", "photos/a b+c%é")
        .header("cache-control", "no-cache")
        .header("content-encoding", "identity")
        .header("content-type", "text/x-test")
        .header("x-amz-meta-team", "blue")
        .header("x-amz-tagging", "year=2030&x=%20y")
        .body("described");
    must(client, &described);
    put_parts(client);
}

/// Writes an object in three parts.
fn put_parts(client: &Client) {
    let begun = must(
        client,
        &Call::new("POST", "photos/parts").query("uploads", ""),
    );
    let id = upload_id(&begun).expect("an upload");
    let parts = [vec![1; 5 << 20], vec![2; 6 << 20], vec![3; 7]];
    let etags = parts
        .into_iter()
        .zip(1..)
        .map(|(part, number): (Vec<u8>, u32)| {
            let call = Call::new("PUT", "photos/parts").query("partNumber", &number.to_string());
            let stored = must(client, &call.query("uploadId", &id).body(part));
            stored.header("etag").expect("an ETag").to_owned()
        });
    let etags: Vec<String> = etags.collect();
    let complete = Call::new("POST", "photos/parts").query("uploadId", &id);
    must(client, &complete.body(completion(&etags)));
}

/// Describes all versions in the order of a listing, without their IDs.
fn versions(client: &Client) -> Vec<String> {
    let (mut all, mut marker) = (Vec::new(), (String::new(), String::new()));
    loop {
        let mut call = Call::new("GET", "photos").query("versions", "");
        if !marker.0.is_empty() {
            let (key, id) = &marker;
            call = call.query("key-marker", key).query("version-id-marker", id);
        }
        let page = xml::parse(&must(client, &call).text()).expect("a listing");
        for version in &page.children {
            if matches!(version.name.as_str(), "Version" | "DeleteMarker") {
                let fields = ["Key", "LastModified", "ETag", "Size", "IsLatest"];
                let fields = fields.map(|name| version.child(name).unwrap_or_default());
                all.push(format!("{} {}", version.name, fields.join(" ")));
            }
        }
        let next = |name| page.child(name).unwrap_or_default().to_owned();
        marker = (next("NextKeyMarker"), next("NextVersionIdMarker"));
        if page.child("IsTruncated") != Some("true") {
            return all;
        }
    }
}

/// Returns the headers that an object keeps, and its bytes.
fn object(client: &Client, key: &str) -> (Vec<Option<String>>, Vec<u8>) {
    let path = format!("photos/{key}");
    let response = must(client, &Call::new("GET", &path));
    let part = must(client, &Call::new("HEAD", &path).query("partNumber", "1"));
    let kept = KEPT.iter().map(|name| {
        let value = response.header(name).or_else(|| part.header(name));
        value.map(str::to_owned)
    });
    (kept.collect(), response.body.clone())
}

/// Creates the command that imports the bucket.
fn import(server: &Server<'_>, source: &Server<'_>, options: &[&str]) -> Command {
    import_from(server, &source.endpoint, source, options)
}

fn import_from(server: &Server<'_>, url: &str, keys: &Server<'_>, options: &[&str]) -> Command {
    let words = ["import", "--from", url, "--bucket", "photos"];
    let mut command = server.admin(&[&words[..], options].concat());
    let keys = keys.client.credentials();
    command.env("CAIRN_SOURCE_ACCESS_KEY", &keys.access_key);
    command.env("CAIRN_SOURCE_SECRET_KEY", &keys.secret_key);
    command
}

/// Returns the names of the jobs that a command has submitted.
fn submitted(output: &str) -> String {
    let name = output.lines().next().and_then(|line| line.split_once('\t'));
    name.expect("the name of a job").0.to_owned()
}

fn shown(server: &Server<'_>, job: &str) -> String {
    must_run(&mut server.admin(&["job", "show", job]))
}

/// Waits until the description of a job contains a text.
fn wait_for(server: &Server<'_>, job: &str, is_reached: impl Fn(&str) -> bool) {
    eventually(job, HANG_LIMIT, || {
        // Each look starts a process.
        std::thread::sleep(Duration::from_millis(200));
        let text = shown(server, job);
        is_reached(&text).then_some(()).ok_or(text)
    });
}

#[test]
#[ignore = "long: an_object_in_parts_goes_on_where_the_import_was_interrupted and admin::tests::imports check the rules"]
fn an_import_is_exact_although_the_server_is_killed() {
    let old = Site::new(1);
    let source = old.start();
    fill(&source.client);
    let mut site = Site::new(1);
    site.arguments = vec!["--import-private-addresses".to_owned()];
    let server = site.start();
    let job = submitted(&must_run(&mut import(
        &server,
        &source,
        &["--detach", "--share", "20"],
    )));
    wait_for(&server, &job, |text| !text.contains("progress\t0 "));
    server.kill_nine();
    let server = site.start();
    wait_for(&server, &job, |text| text.contains("status\tdone"));
    let description = shown(&server, &job);
    assert!(description.contains(" 0 failures"), "{description}");
    let secret = &source.client.credentials().secret_key;
    assert!(!description.contains(secret.as_str()));

    assert_eq!(versions(&server.client), versions(&source.client));
    for key in ["0000", "0007", "a b+c%é", "parts"] {
        assert_eq!(
            object(&server.client, key),
            object(&source.client, key),
            "{key}"
        );
    }
    let cors = must(
        &server.client,
        &Call::new("GET", "photos").query("cors", ""),
    );
    assert!(cors.text().contains("<AllowedOrigin>*</AllowedOrigin>"));

    // What was written here since stays, and nothing is transferred twice.
    must_put(&server.client, "photos/0001", b"mine");
    must_put(&source.client, "photos/new", b"new");
    let again = must_run(&mut import(&server, &source, &[]));
    assert!(again.contains("1 done, 3 bytes"), "{again}");
    assert_eq!(object(&server.client, "0001").1, b"mine");
    assert_eq!(object(&server.client, "new"), object(&source.client, "new"));
    server.stop();
    source.stop();
}

#[test]
fn applications_can_switch_before_everything_is_imported() {
    let old = Site::new(1);
    let source = old.start();
    make_bucket(&source.client, "photos");
    let key = |number: usize| format!("photos/{number:03}");
    for number in 0..300 {
        must_put(&source.client, &key(number), number.to_string().as_bytes());
    }
    put_parts(&source.client);
    let mut site = Site::new(1);
    site.arguments = vec!["--import-private-addresses".to_owned()];
    let server = site.start();
    let options = ["--live", "--detach", "--share", "1"];
    let job = submitted(&must_run(&mut import(&server, &source, &options)));
    let client = &server.client;
    let is_ready = || {
        client
            .send(&Call::new("HEAD", &key(299)))
            .is_ok_and(|head| head.status == 200)
    };
    while !is_ready() {
        std::thread::sleep(Duration::from_millis(20));
    }
    must(&server.client, &Call::new("DELETE", &key(298)));
    must_put(client, &key(297), b"mine");
    assert_eq!(object(client, "299"), object(&source.client, "299"));
    let create = Call::new("PUT", &key(296)).header("if-none-match", "*");
    let refused = client.send(&create).expect("the server answers");
    assert_eq!(refused.status, 412, "{}", refused.text());
    let part = |client: &Client| {
        let read = Call::new("GET", "photos/parts").header("range", "bytes=5242878-5242881");
        let part = must(client, &read);
        assert_eq!(
            (part.status, part.body.as_slice()),
            (206, &[1, 1, 2, 2][..])
        );
        ["content-range", "etag", "last-modified"].map(|name| part.header(name).map(str::to_owned))
    };
    assert_eq!(part(client), part(&source.client));
    // A page ends where that of one store ends.
    for page in [1_000, 7] {
        let listed = list_all(client, "photos", page).expect("a listing");
        assert_eq!(listed.len(), 300);
        assert!(listed.iter().all(|one| one.key != "298"));
    }
    let usage = must_run(&mut server.admin(&["bucket", "usage", "photos"]));
    assert!(usage.contains("import unfinished"), "{usage}");
    // Another import finishes the work of one that was cancelled.
    must_run(&mut server.admin(&["job", "cancel", &job, "--force"]));
    must_run(&mut import(&server, &source, &["--live"]));
    source.stop();
    assert_eq!(
        list_all(client, "photos", 1_000).expect("a listing").len(),
        300
    );
    assert_eq!(object(client, "297").1, b"mine");
    let gone = client.send(&Call::new("GET", &key(298)));
    assert_eq!(gone.expect("the server answers").status, 404);
    server.stop();
}

/// Returns the entries of a bucket at one level, page by page.
fn level(client: &Client, prefix: &str, page: usize) -> Vec<String> {
    let (mut entries, mut token) = (Vec::new(), None::<String>);
    loop {
        let mut call = Call::new("GET", "photos").query("list-type", "2");
        call = call.query("delimiter", "/").query("prefix", prefix);
        call = call.query("max-keys", &page.to_string());
        if let Some(token) = &token {
            call = call.query("continuation-token", token);
        }
        let page = xml::parse(&must(client, &call).text()).expect("a listing");
        let listed = [
            page.texts("Contents/Key"),
            page.texts("CommonPrefixes/Prefix"),
        ];
        entries.extend(listed.concat().into_iter().collect::<BTreeSet<_>>());
        token = page.child("NextContinuationToken").map(str::to_owned);
        if token.is_none() {
            return entries;
        }
    }
}

#[test]
fn listings_have_the_order_of_s3_although_the_old_store_sorts_by_folders() {
    let names = ["a", "a b", "a-", "a-b", "a.txt", "a0", "b"];
    let inner = names
        .iter()
        .flat_map(|outer| names.iter().map(move |name| format!("{outer}/{name}")));
    let keys: BTreeSet<String> = inner
        .chain(names.iter().map(|name| (*name).to_owned()))
        .collect();
    let objects = keys
        .iter()
        .map(|key| (key.clone(), vec![key.clone().into_bytes()]));
    // No object is transferred before the listings are complete.
    let store = FolderStore::start(objects.collect(), "");
    let mut site = Site::new(1);
    site.arguments = vec!["--import-private-addresses".to_owned()];
    let server = site.start();
    let options = ["--live", "--detach"];
    let job = submitted(&must_run(&mut import_from(
        &server, &store.url, &server, &options,
    )));
    let client = &server.client;
    let list = |page| {
        let listed = list_all(client, "photos", page)?;
        Ok::<_, String>(listed.into_iter().map(|one| one.key).collect::<Vec<_>>())
    };
    while !list(1_000).is_ok_and(|keys| !keys.is_empty()) {
        std::thread::sleep(Duration::from_millis(20));
    }
    let expected: Vec<String> = keys.iter().cloned().collect();
    for page in [1, 4, 1_000] {
        assert_eq!(list(page).expect("a listing"), expected, "{page}");
    }
    for prefix in ["", "a/", "a"] {
        let entry = |key: &String| {
            let rest = key.strip_prefix(prefix)?;
            let end = rest
                .find('/')
                .map_or(key.len(), |end| prefix.len() + end + 1);
            Some(key[..end].to_owned())
        };
        let expected: BTreeSet<String> = keys.iter().filter_map(entry).collect();
        let expected: Vec<String> = expected.into_iter().collect();
        for page in [1, 4, 1_000] {
            assert_eq!(level(client, prefix, page), expected, "{prefix} {page}");
        }
    }
    // A folder disappears with its last object.
    for key in keys.iter().filter(|key| key.starts_with("b/")) {
        must(client, &Call::new("DELETE", &format!("photos/{key}")));
    }
    let top = level(client, "", 1_000);
    assert!(!top.contains(&"b/".to_owned()), "{top:?}");
    assert!(top.contains(&"a/".to_owned()), "{top:?}");
    store.release();
    wait_for(&server, &job, |text| text.contains("status\tdone"));
    let expected: Vec<String> = expected
        .into_iter()
        .filter(|key| !key.starts_with("b/"))
        .collect();
    assert_eq!(list(1_000).expect("a listing"), expected);
    assert_eq!(must(client, &Call::new("GET", "photos/a-/a")).body, b"a-/a");
    server.stop();
}

#[test]
fn an_object_in_parts_goes_on_where_the_import_was_interrupted() {
    let parts = vec![vec![1; 5 << 20], vec![2; 5 << 20], vec![3; 7]];
    let objects = [("parts".to_owned(), parts.clone())];
    let store = FolderStore::start(objects.into(), "partNumber=2");
    let mut site = Site::new(1);
    site.arguments = vec!["--import-private-addresses".to_owned()];
    let server = site.start();
    let options = ["--detach"];
    let job = submitted(&must_run(&mut import_from(
        &server, &store.url, &server, &options,
    )));
    eventually("the other parts", HANG_LIMIT, || {
        let uploads = Call::new("GET", "photos").query("uploads", "");
        let uploads = send_when_available(&server.client, &uploads).text();
        let after_tag = uploads.split("<UploadId>").nth(1);
        let id = after_tag.and_then(|rest| rest.split('<').next());
        let listing = Call::new("GET", "photos/parts").query("uploadId", id.ok_or("no upload")?);
        let listed = must(&server.client, &listing).text();
        let count = listed.matches("<Part>").count();
        (count == 2).then_some(()).ok_or(listed)
    });
    server.kill_nine();
    let server = site.start();
    store.release();
    wait_for(&server, &job, |text| text.contains("status\tdone"));
    let stored = must(&server.client, &Call::new("GET", "photos/parts"));
    assert_eq!(stored.body, parts.concat());
    let etag = cairn_compat_suite::checksums::multipart_etag(parts.iter().map(Vec::as_slice));
    assert_eq!(stored.header("etag"), Some(etag.as_str()));
    for kept in ["partNumber=1", "partNumber=3"] {
        assert_eq!(store.count(kept), 1, "{kept}");
    }
    let uploads = Call::new("GET", "photos").query("uploads", "");
    let uploads = must(&server.client, &uploads).text();
    assert!(!uploads.contains("<Upload>"), "{uploads}");
    server.stop();
}

/// Imports objects while the old store holds back the responses to requests that end with `held`, until eight of them wait.
fn import_eight_at_once(objects: Objects, held: &str) {
    let store = FolderStore::start(objects.clone(), held);
    let mut site = Site::new(1);
    site.arguments = vec!["--import-private-addresses".to_owned()];
    let server = site.start();
    let mut command = import_from(&server, &store.url, &server, &["--detach"]);
    let job = submitted(&must_run(&mut command));
    eventually("eight transfers", HANG_LIMIT, || {
        let waiting = store.count(held);
        (waiting >= 8).then_some(()).ok_or(waiting.to_string())
    });
    assert_eq!(submitted(&must_run(&mut command)), job, "it reattaches");
    store.release();
    wait_for(&server, &job, |text| text.contains("status\tdone"));
    let text = shown(&server, &job);
    assert!(
        text.contains(&format!("objects\t{} done", objects.len())),
        "{text}"
    );
    for (key, parts) in objects {
        let stored = must(&server.client, &Call::new("GET", &format!("photos/{key}")));
        assert!(stored.body == parts.concat(), "{key}");
    }
    server.stop();
}

#[test]
fn slow_objects_among_quick_ones_are_imported_at_the_same_time() {
    let object = |number: u8| match number % 16 {
        0 => (format!("{number:03}-large"), vec![vec![number; 1_100_000]]),
        _ => (format!("{number:03}-small"), vec![vec![number; 10]]),
    };
    import_eight_at_once((0..128).map(object).collect(), "-large");
}

#[test]
fn the_parts_of_an_object_are_imported_at_the_same_time() {
    let length = |number: u8| if number < 7 { 5 << 20 } else { 10 };
    let parts = (0..8).map(|number| vec![number; length(number)]);
    import_eight_at_once([("parts".to_owned(), parts.collect())].into(), "");
}

#[test]
fn a_damaged_transfer_is_repeated() {
    let store = FolderStore::start([("key".to_owned(), vec![b"text".to_vec()])].into(), "none");
    store.damage_next_transfer();
    let mut site = Site::new(1);
    site.arguments = vec!["--import-private-addresses".to_owned()];
    let server = site.start();
    must_run(&mut import_from(&server, &store.url, &server, &[]));
    assert_eq!(store.count("key"), 2);
    let stored = must(&server.client, &Call::new("GET", "photos/key"));
    assert_eq!(stored.text(), "text");
    server.stop();
}

/// The ETag of an object with SSE-KMS is not its MD5, so those here and there differ.
#[test]
fn encrypted_objects_are_imported_once() {
    const METHOD: &str = "x-amz-server-side-encryption";
    for is_old_encrypted in [true, false] {
        let (old, mut site) = (Site::new(1), Site::new(1));
        site.arguments = vec!["--import-private-addresses".to_owned()];
        let (source, server) = (old.start(), site.start());
        for client in [&source.client, &server.client] {
            make_bucket(client, "photos");
        }
        let put = Call::new("PUT", "photos/a").body("text");
        let put = if is_old_encrypted {
            put.header(METHOD, "aws:kms")
        } else {
            put
        };
        must(&source.client, &put);
        if !is_old_encrypted {
            let rule = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
                        <SSEAlgorithm>aws:kms</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>\
                        </ServerSideEncryptionConfiguration>";
            let call = Call::new("PUT", "photos").query("encryption", "");
            must(&server.client, &call.body(rule));
        }
        for expected in ["1 done, 4 bytes, 0 skipped", "0 done, 0 bytes, 1 skipped"] {
            let text = must_run(&mut import(&server, &source, &[]));
            assert!(text.contains(expected), "{is_old_encrypted}: {text}");
        }
        server.stop();
        source.stop();
    }
}

#[test]
fn a_private_address_needs_permission() {
    let old = Site::new(1);
    let source = old.start();
    let site = Site::new(1);
    let server = site.start();
    let refused = must_fail(&mut import(&server, &source, &[]));
    assert!(refused.contains("--import-private-addresses"), "{refused}");
    server.stop();
    source.stop();
}

#[test]
fn an_object_whose_time_has_gone_back_in_the_old_store_differs_and_is_imported_again() {
    let old = Site::new(1);
    let source = old.start();
    make_bucket(&source.client, "photos");
    must_put(&source.client, "photos/staged", b"the release");
    std::thread::sleep(Duration::from_millis(1_100));
    must_put(&source.client, "photos/served", b"stale");
    let mut site = Site::new(1);
    site.arguments = vec!["--import-private-addresses".to_owned()];
    let server = site.start();
    must_run(&mut import(&server, &source, &[]));
    let rename = Call::new("PUT", "photos/served").query("renameObject", "");
    must(
        &source.client,
        &rename.header("x-amz-rename-source", "staged"),
    );
    let compared = import(&server, &source, &["--compare"]).output();
    let compared = compared.expect("the command starts");
    assert_eq!(compared.status.code(), Some(1), "{compared:?}");
    let planned = must_run_and_say(&mut import(&server, &source, &["--delete", "--dry-run"]));
    assert!(planned.contains(", 1 to delete,"), "{planned}");
    must_run(&mut import(&server, &source, &["--delete", "--yes"]));
    assert_eq!(object(&server.client, "served").1, b"the release");
    must_run(&mut import(&server, &source, &["--compare"]));
}
