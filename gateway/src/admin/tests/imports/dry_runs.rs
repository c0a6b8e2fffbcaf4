//! A dry run names what the import does, and the import counts the objects that it replaces and deletes.

use super::*;

fn question(old: &OldBucket) -> String {
    let job: Value = serde_json::from_str(&document(old, "job", false, "create")).unwrap();
    json!({ "kind": "import", "specification": job["specification"] }).to_string()
}

/// Returns the actions and keys of a dry run, after checking that it has changed nothing.
async fn dry_run(site: &Site, old: &OldBucket) -> Vec<String> {
    let contents = async || {
        let got = ask(site, Method::GET, "/photos?versions", "").await;
        got.status.is_success().then(|| got.text())
    };
    let before = contents().await;
    let mut asked: Value = serde_json::from_str(&question(old)).unwrap();
    let mut lines = Vec::new();
    loop {
        let page = call(site, Method::POST, "/v1/dry-runs", &asked.to_string()).await;
        let page: Value = serde_json::from_str(&page).unwrap();
        let line =
            |change: &Value| format!("{} {}", change["action"], change["key"]).replace('"', "");
        lines.extend(page["changes"].as_array().unwrap().iter().map(line));
        if page["next"].is_null() {
            assert_eq!(contents().await, before);
            return lines;
        }
        asked["after"] = page["next"].clone();
    }
}

/// Returns how many objects a job has replaced and deleted.
async fn displaced(site: &Site, name: &str) -> [u64; 2] {
    let job = call(site, Method::GET, &format!("/v1/jobs/{name}"), "").await;
    let job: Value = serde_json::from_str(&job).unwrap();
    ["replaced", "deleted"].map(|count| job[count].as_u64().unwrap())
}

#[tokio::test]
async fn a_dry_run_names_what_is_created_replaced_and_deleted() {
    let (site, old) = (site(), OldBucket::start(&[], true).await);
    for key in ["changed", "deleted", "same"] {
        old.add(key, &[("a", 1_000)]);
    }
    old.add("revived", &[("a", 1_000), ("", 2_000)]);
    let expected = ["create changed", "create deleted", "create same"];
    assert_eq!(dry_run(&site, &old).await, expected);
    let working = work(&site);
    import(&site, &old, "one").await;
    assert_eq!(displaced(&site, "one").await, [0, 0]);

    old.add("changed", &[("bb", 2_000), ("ccc", 3_000)]);
    old.add("deleted", &[("", 2_000)]);
    old.add("new", &[("a", 1_000)]);
    old.remove("revived");
    let expected = [
        "replace changed",
        "delete deleted",
        "create new",
        "create revived",
    ];
    assert_eq!(dry_run(&site, &old).await, expected);
    import(&site, &old, "two").await;
    assert_eq!(displaced(&site, "two").await, [1, 1]);
    assert!(dry_run(&site, &old).await.is_empty());
    working.abort();
}

#[tokio::test]
async fn a_dry_run_names_the_objects_that_exceed_a_quota() {
    let (site, old) = (site(), OldBucket::start(&[], true).await);
    let limit = async |path, bytes: u64| {
        let quota = json!({ "bytes": bytes }).to_string();
        call(&site, Method::PUT, path, &quota).await;
    };
    old.add("first", &[("aa", 1_000), ("bb", 2_000)]);
    limit("/v1/accounts/root/quota", 3).await;
    assert_eq!(dry_run(&site, &old).await, ["fail first"]);
    limit("/v1/accounts/root/quota", 100).await;
    assert_eq!(dry_run(&site, &old).await, ["create first"]);
    let working = work(&site);
    import(&site, &old, "one").await;

    old.add("second", &[("cc", 1_000)]);
    limit("/v1/buckets/photos/quota", 5).await;
    assert_eq!(dry_run(&site, &old).await, ["fail second"]);
    limit("/v1/buckets/photos/quota", 6).await;
    assert_eq!(dry_run(&site, &old).await, ["create second"]);
    working.abort();
}

#[tokio::test]
async fn a_replacement_counts_once_although_its_step_is_repeated() {
    let (site, old) = (site(), OldBucket::start(&["a", "b", "c"], false).await);
    let working = work(&site);
    import(&site, &old, "one").await;
    for key in ["a", "b", "c"] {
        old.put(key, &["newer"], 9_000);
    }
    old.refuse("GET /photos/b", 503, 8);
    // The outdated copy of an object that cannot be read is deleted.
    old.refuse("GET /photos/c", 403, usize::MAX);
    import(&site, &old, "two").await;
    assert_eq!(displaced(&site, "two").await, [2, 1]);
    working.abort();
}

#[tokio::test]
async fn a_dry_run_needs_the_operator_action_of_an_import() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    let got = site.call_as("alice", Method::POST, "/v1/dry-runs", &[], question(&old));
    assert_eq!(got.await.status, 403);
}
