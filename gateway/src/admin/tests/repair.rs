//! The settings of the repair and the maintenance of nodes.

use cairn_wire::metadata::entry::Command;
use http::Method;
use serde_json::{Value, json};

use crate::fakes::{Got, Site};

const MAINTENANCE: &str = "/v1/nodes/0000000000000001/maintenance";

async fn call(site: &Site, method: Method, target: &str, document: &'static str) -> Got {
    site.call_as("root", method, target, &[], document).await
}

fn read(got: &Got) -> Value {
    assert_eq!(got.status, 200, "{}", got.text());
    serde_json::from_str(&got.text()).unwrap()
}

#[tokio::test]
async fn a_rate_and_a_deadline_replace_each_other() {
    let site = Site::new(2, 1);
    let put = async |document| {
        let got = call(&site, Method::PUT, "/v1/repair", document).await;
        read(&got)["settings"].clone()
    };
    let limited = put(r#"{"rate":"200MB"}"#).await;
    assert_eq!(limited["rate"], 200_000_000);
    assert_eq!(limited["begin_after_seconds"], 3_600);
    let paced = put(r#"{"deadline":"12h","begin_after":"never"}"#).await;
    assert_eq!(paced["deadline_in_seconds"], 43_200);
    assert!(paced["rate"].is_null() && paced["begin_after_seconds"].is_null());
    let free = put(r#"{"deadline":"none","rate":"unlimited","begin_after":1800}"#).await;
    assert!(free["rate"].is_null() && free["deadline"].is_null());
    assert_eq!(free["begin_after_seconds"], 1_800);
    let has_origin = |command: &Command| matches!(command, Command::PutRepairSettings(put) if put.origin.is_some());
    assert!(site.metadata.log().iter().any(has_origin));
}

#[tokio::test]
async fn a_refused_setting_names_its_limit() {
    let site = Site::new(2, 1);
    for (document, cause) in [
        ("{}", "at least one of"),
        (r#"{"rate":0}"#, "at least 100 kB/s"),
        (r#"{"rate":"fast"}"#, "rate: a size is written like"),
        (r#"{"deadline":0}"#, "from 1s to 366d"),
        (r#"{"deadline":18446744073709551615}"#, "from 1s to 366d"),
        (r#"{"begin_after":"5s"}"#, "from 15s to 366d"),
        (r#"{"rate":"1MB","deadline":"1h"}"#, "Choose one"),
        (r#"{"speed":1}"#, "speed"),
    ] {
        let got = call(&site, Method::PUT, "/v1/repair", document).await;
        assert_eq!(got.status, 400, "{document}");
        assert!(got.text().contains(cause), "{document}: {}", got.text());
    }
}

#[tokio::test]
async fn a_maintenance_is_announced_and_ended() {
    let site = Site::new(2, 1);
    let begun = read(&call(&site, Method::PUT, MAINTENANCE, r#"{"duration":"2h"}"#).await);
    assert_eq!(begun["maintenance"][0]["node"], "0000000000000001");
    assert_eq!(begun["maintenance"][0]["seconds_left"], 7_200);
    let ended = read(&call(&site, Method::DELETE, MAINTENANCE, "").await);
    assert_eq!(ended["maintenance"], json!([]));
    let other = "/v1/nodes/0000000000000002/maintenance";
    let unknown = call(&site, Method::DELETE, other, "").await;
    assert!(
        unknown.text().contains("no such node"),
        "{}",
        unknown.text()
    );
    for document in ["{}", r#"{"duration":null}"#, r#"{"duration":0}"#] {
        let got = call(&site, Method::PUT, MAINTENANCE, document).await;
        assert_eq!(got.status, 400, "{document}");
    }
}

#[tokio::test]
async fn only_the_operator_sees_and_steers_the_repair() {
    let site = Site::new(2, 1);
    for (method, target) in [
        (Method::GET, "/v1/repair"),
        (Method::PUT, "/v1/repair"),
        (Method::PUT, MAINTENANCE),
        (Method::DELETE, MAINTENANCE),
    ] {
        assert_eq!(site.call(method, target, "").await.status, 403, "{target}");
    }
}
