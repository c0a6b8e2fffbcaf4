//! Calls each route as the description says.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_api::description::openapi;
use cairn_api::route::Declaration;
use cairn_api::routes;
use cairn_boxed::boxed;
use cairn_rpc::quic::{NodeKey, PublicKey};
use cairn_rpc::sites::{SiteAddress, SiteConnection, SiteNetwork, SiteServer, Unreachable};
use cairn_wire::frame::FrameType;
use http::Method;
use serde_json::Value;

use crate::fakes::{Got, Site};

fn document() -> Value {
    serde_json::from_str(openapi()).unwrap()
}

/// The requests and responses of the last release. Responses may gain fields, but may not lose or change any.
fn promised() -> Value {
    let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released");
    let table = std::fs::read_to_string(releases.join("releases.tsv")).unwrap();
    let commit = table.lines().last().unwrap().split('\t').nth(1).unwrap();
    let text = std::fs::read_to_string(releases.join(commit).join("openapi.json"));
    serde_json::from_str(&text.unwrap()).unwrap()
}

/// The path of a route as the description writes it.
fn path(route: &Declaration) -> String {
    route.path.replace("{*", "{")
}

fn operation_of<'a>(document: &'a Value, route: &Declaration) -> &'a Value {
    &document["paths"][path(route)][route.method.name().to_lowercase()]
}

#[test]
fn the_description_names_the_operator_action_of_each_route() {
    let document = document();
    for route in routes::all() {
        let text = operation_of(&document, route)["description"].to_string();
        let action = route
            .admission
            .access
            .action()
            .map_or("", |action| action.name());
        assert!(text.contains(action), "{}: {action}", route.path);
    }
}

/// Calls a route with the examples of its description, as the operator of the cluster.
async fn call(site: &Site, route: &Declaration, operation: &Value, document: &Value) -> Got {
    let mut target = path(route);
    let mut query = Vec::new();
    for parameter in operation["parameters"].as_array().into_iter().flatten() {
        let name = parameter["name"].as_str().unwrap();
        let example = match &parameter["example"] {
            Value::Null => continue,
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        match parameter["in"].as_str().unwrap() {
            "path" => target = target.replace(&format!("{{{name}}}"), &example),
            _ => query.push(format!("{name}={}", example.replace('/', "%2F"))),
        }
    }
    if !query.is_empty() {
        target = format!("{target}?{}", query.join("&"));
    }
    let content = &operation["requestBody"]["content"]["application/json"];
    let body = match &content["example"] {
        Value::Null => String::new(),
        example => {
            check(example, &content["schema"], document, &target);
            example.to_string()
        }
    };
    let method: Method = route.method.name().parse().unwrap();
    let call = site.call_as("root", method, &target, &[], body);
    tokio::pin!(call);
    loop {
        tokio::select! {
            biased;
            got = &mut call => return got,
            // A backup makes pauses.
            () = tokio::task::yield_now() => site.clock.advance(Duration::from_millis(10)),
        }
    }
}

/// The operations that a site answers without another one.
const OF_SITES: [&str; 8] = [
    "changeSiteDefaults",
    "shareBucket",
    "relocateSite",
    "bucketDigest",
    "bucketConflicts",
    "siteOptions",
    "changeSiteOptions",
    "leaveSites",
];

/// Returns the status with which a route answers the example. Some need more than one gateway with fakes has.
fn expected(operation: &Value) -> u16 {
    match operation["operationId"].as_str().unwrap() {
        "stream" | "siteTunnel" => 426,
        // Without an example, no other store is asked.
        "otherBuckets" | "putReplicationTarget" => 400,
        // The examples name a target that was never used.
        "createBackup" | "pruneBackups" | "putBackupSchedule" => 404,
        "deleteBackupSchedule" | "forgetBackupTarget" => 404,
        // Therefore there is no target, and the bucket has no rules.
        "removeReplicationTarget" | "retryReplication" | "replicateExisting" => 404,
        "replicationDifferences" | "repairReplication" => 404,
        // Nothing was restored, no job writes the logs, and the witness has signed nothing.
        "resumeReceipts" | "resumeReceiptsOfCluster" | "receipt" => 409,
        "addCheckpoint" => 400,
        "witnessedCheckpoint" => 404,
        // The operator is no person, and nobody has a personal key.
        "createPersonalKey" => 403,
        "deletePersonalKey" => 404,
        // The gateway is no development server.
        "resetDevelopmentStore" => 403,
        // The bucket has no such object.
        "restoreVersion" | "editMetadata" | "objectPlacement" => 404,
        // Only a real leader plans tables.
        "setCoding" => 400,
        "removeDisk" | "removeNode" | "loseNode" => 409,
        // The cluster is no site.
        "siteToken" | "joinSites" | "checkJoin" | "removeSite" | "repairSite"
        | "bucketDifferences" => 409,
        id if OF_SITES.contains(&id) => 409,
        _ => {
            let mut statuses = operation["responses"].as_object().unwrap().keys();
            let success = statuses.find(|status| status.starts_with('2'));
            success.unwrap().parse().unwrap()
        }
    }
}

/// Fails if a value does not have the form that a schema describes.
fn check(value: &Value, schema: &Value, document: &Value, at: &str) {
    if let Some(name) = schema["$ref"].as_str() {
        let schema = document.pointer(name.trim_start_matches('#'));
        return check(value, schema.expect(name), document, at);
    }
    for part in schema["allOf"].as_array().into_iter().flatten() {
        check(value, part, document, at);
    }
    // That is how an optional value with a schema of its own is described.
    if let Some([first, second]) = schema["oneOf"].as_array().map(Vec::as_slice)
        && (first["type"] == "null" || second["type"] == "null")
        && !value.is_null()
    {
        let other = if first["type"] == "null" {
            second
        } else {
            first
        };
        return check(value, other, document, at);
    }
    let is_of = |kind: &Value| match kind.as_str().unwrap() {
        "null" => value.is_null(),
        "boolean" => value.is_boolean(),
        "integer" => value.is_u64() || value.is_i64(),
        "number" => value.is_number(),
        "string" => value.is_string(),
        "array" => value.is_array(),
        "object" => value.is_object(),
        other => panic!("{other}"),
    };
    let is_right = match &schema["type"] {
        Value::Null => true,
        Value::Array(kinds) => kinds.iter().any(is_of),
        kind => is_of(kind),
    };
    assert!(is_right, "{at}: {value} is not {}", schema["type"]);
    if let Some(values) = schema["enum"].as_array() {
        assert!(values.contains(value), "{at}: {value}");
    }
    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        check(item, &schema["items"], document, &format!("{at}/{index}"));
    }
    let Some(members) = value.as_object() else {
        return;
    };
    for name in schema["required"].as_array().into_iter().flatten() {
        let name = name.as_str().unwrap();
        assert!(members.contains_key(name), "{at}: {name} is missing");
    }
    for (name, member) in members {
        let known = &schema["properties"][name];
        let is_open = schema["additionalProperties"] != false;
        assert!(is_open || !known.is_null(), "{at}: {name} is not described");
        check(member, known, document, &format!("{at}/{name}"));
    }
}

#[tokio::test]
async fn every_route_answers_as_it_is_described() {
    check_routes(document()).await;
}

#[tokio::test]
async fn every_route_answers_as_it_was_promised() {
    check_routes(promised()).await;
}

#[test]
fn every_promised_operation_keeps_its_id_and_parameters() {
    let (now, promised) = (document(), promised());
    let names = |operation: &Value| -> BTreeSet<String> {
        let parameters = operation["parameters"].as_array().into_iter().flatten();
        parameters.map(|one| one["name"].to_string()).collect()
    };
    for (path, methods) in promised["paths"].as_object().unwrap() {
        for (method, before) in methods.as_object().unwrap() {
            let operation = &now["paths"][path][method];
            // `tests/released/offered.rs` decides whether a whole route may be missing.
            if operation.is_null() {
                continue;
            }
            assert_eq!(
                operation["operationId"], before["operationId"],
                "{method} {path}"
            );
            assert!(
                names(operation).is_superset(&names(before)),
                "{method} {path}"
            );
        }
    }
}

async fn check_routes(document: Value) {
    let site = Site::new(2, 1);
    for bucket in ["/photos", "/logs"] {
        let created = site.call(Method::PUT, bucket, "").await;
        assert_eq!(created.status, 200, "{}", created.text());
    }
    // The example of an archive selects this object.
    site.call(Method::PUT, "/photos/2026/a.jpg", "a").await;
    let own = site.call_as("root", Method::PUT, "/cluster-logs", &[], "");
    assert_eq!(own.await.status, 200);
    // Snapshots need versioning, which comes with object lock.
    let locked = [("x-amz-bucket-object-lock-enabled", "true")];
    assert_eq!(
        site.call_with(Method::PUT, "/albums", &locked, "")
            .await
            .status,
        200
    );
    // The example restores the bucket to a time at which it existed.
    site.clock.advance(Duration::from_secs(3_600));
    for route in routes::all() {
        let operation = operation_of(&document, route);
        // The trace has no end.
        if !operation.is_null() && route.path != "/v1/trace" {
            check_route(&site, route, &document, expected(operation)).await;
        }
    }
}

/// Calls a route with its examples, and compares the answer with the description.
async fn check_route(site: &Site, route: &Declaration, document: &Value, status: u16) {
    let operation = operation_of(document, route);
    let got = call(site, route, operation, document).await;
    let answer = String::from_utf8_lossy(&got.body);
    let at = format!("{} {}: {answer}", route.method.name(), route.path);
    assert_eq!(got.status, status, "{at}");
    let mut response = &operation["responses"][got.status.as_str()];
    if response.is_null() {
        response = &operation["responses"]["default"];
    }
    if let Some(name) = response["$ref"].as_str() {
        response = document.pointer(name.trim_start_matches('#')).unwrap();
    }
    let Some(content) = response["content"].as_object() else {
        assert_eq!(answer, "", "{at}");
        return;
    };
    let schema = &content[got.header("content-type")]["schema"];
    match got.header("content-type") {
        "text/csv"
        | "text/plain; charset=utf-8"
        | "application/octet-stream"
        | "application/zip" => {}
        "application/x-ndjson" => {
            for line in answer.lines() {
                check(&serde_json::from_str(line).unwrap(), schema, document, &at);
            }
        }
        _ => check(
            &serde_json::from_str(&answer).unwrap(),
            schema,
            document,
            &at,
        ),
    }
}

/// A port on which no other site answers.
#[derive(Debug)]
struct Silent;

#[boxed]
impl SiteNetwork for Silent {
    async fn call(
        &self,
        _: &NodeKey,
        _: &SiteAddress,
        _: Bytes,
    ) -> Result<(FrameType, Bytes), Unreachable> {
        Err(Unreachable("there is no line".to_owned()))
    }

    async fn dial(
        &self,
        _: &NodeKey,
        _: &str,
        _: Option<PublicKey>,
        _: Arc<dyn SiteServer>,
    ) -> Result<Box<dyn SiteConnection>, Unreachable> {
        Err(Unreachable("there is no line".to_owned()))
    }

    async fn serve(&self, _: &NodeKey, _: Arc<dyn SiteServer>) -> Unreachable {
        std::future::pending().await
    }
}

#[tokio::test]
async fn the_routes_of_a_site_answer_as_they_are_described() {
    check_routes_of_a_site(document()).await;
    check_routes_of_a_site(promised()).await;
}

async fn check_routes_of_a_site(document: Value) {
    let site = Site::new(2, 1);
    site.gateway.connect_sites(Arc::new(Silent));
    for id in ["siteToken", "sites"].into_iter().chain(OF_SITES) {
        let route = routes::all().find(|route| operation_of(&document, route)["operationId"] == id);
        check_route(&site, route.unwrap(), &document, 200).await;
        site.call(Method::PUT, "/photos", "").await;
    }
}

#[tokio::test]
async fn everybody_can_read_the_description() {
    let site = Site::new(1, 0);
    let request = http::Request::get("/v1/openapi.json").header("host", "s3.test");
    let got = site.send(request.body("".into()).unwrap(), "".into()).await;
    assert_eq!((got.status.as_u16(), got.text().as_str()), (200, openapi()));
}
