//! Requests to the bucket `photos`, which has this name in every store.

use cairn_compat_suite::checksums::content_md5;
use cairn_compat_suite::{Call, Client, Response, xml};
use cairn_tests::s3::send_when_available;

pub(crate) const BUCKET: &str = "photos";
const ENABLED: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";

pub(crate) fn send(client: &Client, call: &Call) -> Response {
    client.send(call).expect("the server answers")
}

pub(crate) fn must(client: &Client, call: &Call) -> Response {
    let response = send_when_available(client, call);
    let (status, method, path) = (response.status, &call.method, &call.path);
    assert!(
        status < 300,
        "{method} {path}: {status} {}",
        response.text()
    );
    response
}

/// Creates a request for an object.
pub(crate) fn object(method: &str, key: &str) -> Call {
    Call::new(method, &format!("{BUCKET}/{key}"))
}

/// Adds a body and its digest to a request.
pub(crate) fn with_body(call: Call, body: &str) -> Call {
    let digest = content_md5(body.as_bytes());
    call.header("content-md5", &digest).body(body)
}

/// Creates the request that stores a setting of the bucket.
pub(crate) fn setting(name: &str, document: &str) -> Call {
    with_body(Call::new("PUT", BUCKET).query(name, ""), document)
}

/// Creates the bucket with versioning.
pub(crate) fn create(client: &Client) {
    must(client, &Call::new("PUT", BUCKET));
    enable_versioning(client);
}

pub(crate) fn enable_versioning(client: &Client) {
    must(client, &setting("versioning", ENABLED));
}

/// Creates the request for a rule that copies all keys and their delete markers to the target `far`.
pub(crate) fn rule(further_elements: &str) -> Call {
    let document = format!(
        "<ReplicationConfiguration><Role></Role><Rule><ID>all</ID><Status>Enabled</Status><Priority>1</Priority>\
         <Filter><Prefix></Prefix></Filter>{further_elements}\
         <DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication>\
         <Destination><Bucket>arn:aws:s3:::far/{BUCKET}</Bucket></Destination></Rule></ReplicationConfiguration>"
    );
    setting("replication", &document)
}

/// Creates the request for a policy that lets nobody write these keys.
pub(crate) fn deny_writes(keys: &str) -> Call {
    let policy = serde_json::json!({"Version": "2012-10-17", "Statement": [{
        "Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": format!("arn:aws:s3:::{BUCKET}/{keys}"),
    }]});
    setting("policy", &policy.to_string())
}

pub(crate) fn remove_setting(client: &Client, name: &str) {
    must(client, &Call::new("DELETE", BUCKET).query(name, ""));
}

/// Sends a request that creates a version, and returns its ID.
pub(crate) fn write(client: &Client, call: &Call) -> String {
    let response = must(client, call);
    let id = response.header("x-amz-version-id");
    id.expect("the bucket has versioning").to_owned()
}

pub(crate) fn put(client: &Client, key: &str, body: impl Into<Vec<u8>>) -> String {
    write(client, &object("PUT", key).body(body))
}

/// Writes a delete marker.
pub(crate) fn delete(client: &Client, key: &str) -> String {
    write(client, &object("DELETE", key))
}

pub(crate) fn delete_version(client: &Client, key: &str, id: &str) {
    must(client, &object("DELETE", key).query("versionId", id));
}

/// Returns the text of the current version, or `None` if there is none.
pub(crate) fn current(client: &Client, key: &str) -> Option<String> {
    let response = send(client, &object("GET", key));
    assert!(matches!(response.status, 200 | 404), "{}", response.text());
    (response.status == 200).then(|| response.text())
}

/// Returns the replication status of the current version, which is empty if it has none.
pub(crate) fn status(client: &Client, key: &str) -> String {
    let response = must(client, &object("HEAD", key));
    let status = response.header("x-amz-replication-status");
    status.unwrap_or_default().to_owned()
}

/// Describes all versions and delete markers in the order of a listing, without their IDs and times.
pub(crate) fn versions(client: &Client) -> Vec<String> {
    let (mut all, first) = (Vec::new(), Call::new("GET", BUCKET).query("versions", ""));
    let mut call = first.clone();
    loop {
        let page = xml::parse(&must(client, &call).text()).expect("a listing");
        for version in &page.children {
            let fields: &[&str] = match version.name.as_str() {
                "Version" => &["Key", "IsLatest", "ETag", "Size"],
                "DeleteMarker" => &["Key", "IsLatest"],
                _ => continue,
            };
            let fields = fields.iter().filter_map(|name| version.child(name));
            all.push(fields.collect::<Vec<_>>().join(" "));
        }
        if page.child("IsTruncated") != Some("true") {
            return all;
        }
        let next = |name| page.child(name).unwrap_or_default();
        call = first.clone().query("key-marker", next("NextKeyMarker"));
        call = call.query("version-id-marker", next("NextVersionIdMarker"));
    }
}

/// Checks that two stores have the same versions in the same order, and returns their number.
#[track_caller]
pub(crate) fn assert_equal(source: &Client, target: &Client) -> usize {
    let (here, there) = (versions(source), versions(target));
    let same = here.iter().zip(&there).take_while(|(a, b)| a == b).count();
    let rest = |all: &[String]| all.iter().skip(same).take(8).cloned().collect::<Vec<_>>();
    assert_eq!(rest(&here), rest(&there), "after {same} equal versions");
    same
}
