//! Imports from a source whose clock differs from Cairn's, while clients write to Cairn.

use cairn_model::format_version::{FEATURE_LEVEL, LEVEL_OF_SOURCE_TIMES};
use cairn_world::Clock as _;

use super::*;
use crate::fakes::keyspace::cluster::ClusterKey;

const TEN_MINUTES_MS: i64 = 600_000;
const OFFSETS_MS: [i64; 2] = [-TEN_MINUTES_MS, TEN_MINUTES_MS];

/// Starts a source with a clock of its own. Returns the time at which the source has written each key.
async fn source(
    site: &Site,
    keys: &[&str],
    has_versions: bool,
    offset_ms: i64,
) -> (OldBucket, u64) {
    let old = OldBucket::start(&[], has_versions).await;
    let written_ms = site.clock.wall().saturating_add_signed(offset_ms);
    old.set_date(written_ms);
    for key in keys {
        old.put(key, &["old"], written_ms);
    }
    (old, written_ms)
}

/// Returns the content of each key, or the status of its response.
async fn contents(site: &Site, keys: &[&str]) -> Vec<String> {
    let mut found = Vec::new();
    for key in keys {
        let got = ask(site, Method::GET, &format!("/photos/{key}"), "").await;
        found.push(match got.status.as_u16() {
            200 => got.text(),
            status => status.to_string(),
        });
    }
    found
}

/// Runs a job. Returns the keys that it lists as conflicts.
async fn conflicts(site: &Site, old: &OldBucket, kind: &str, name: &str) -> Vec<String> {
    let (_, report) = report_of(site, old, kind, name).await;
    let lines = report
        .lines()
        .filter(|line| line.contains("OperationAborted"));
    let keys = lines.filter_map(|line| line.split(',').nth(1));
    keys.map(str::to_owned).collect()
}

#[tokio::test]
async fn a_live_import_keeps_and_lists_what_clients_have_written() {
    for (offset_ms, has_versions) in OFFSETS_MS
        .into_iter()
        .flat_map(|ms| [(ms, false), (ms, true)])
    {
        let (site, keys) = (site(), ["both", "deleted", "held", "replaced"]);
        let (old, written_ms) = source(&site, &keys, has_versions, offset_ms).await;
        // The job does not get beyond the first step.
        let listing = if has_versions {
            "encoding-type=url&versions"
        } else {
            "max-keys=1000 "
        };
        old.refuse(listing, 503, usize::MAX);
        submit(&site, &old, true).await;
        let working = work(&site);
        until(&site, async || contents(&site, &["held"]).await == ["old"]).await;
        call(&site, Method::PUT, "/photos/both", "client").await;
        call(&site, Method::PUT, "/photos/replaced", "client").await;
        call(&site, Method::DELETE, "/photos/deleted", "").await;
        let listed = call(&site, Method::GET, "/photos?list-type=2&max-keys=9", "").await;
        assert_eq!(listed.matches("<Size>6</Size>").count(), 2, "{listed}");

        if !has_versions {
            old.remove("both");
        }
        old.add("both", &[("late", written_ms + 5_000)]);
        old.recover();
        let [_, _, failures, _] = counts(&site).await;
        let report = call(&site, Method::GET, "/v1/jobs/job/failures", "").await;
        assert!(failures == 1 && report.contains("photos,both,"), "{report}");
        assert_eq!(conflicts(&site, &old, "import", "again").await, ["both"]);
        let found = contents(&site, &keys).await;
        assert_eq!(
            found,
            ["client", "404", "old", "client"],
            "{offset_ms} {has_versions}"
        );
        working.abort();
    }
}

#[tokio::test]
async fn a_repeated_import_reports_only_the_keys_that_both_stores_have_changed() {
    for offset_ms in OFFSETS_MS {
        let (site, keys) = (site(), ["before", "both", "here", "same", "there"]);
        let (old, written_ms) = source(&site, &keys, false, offset_ms).await;
        call(&site, Method::PUT, "/photos", "").await;
        call(&site, Method::PUT, "/photos/before", "client").await;
        call(&site, Method::PUT, "/photos/same", "old").await;
        let working = work(&site);
        assert_eq!(
            conflicts(&site, &old, "import", "one").await,
            ["before", "same"]
        );
        for key in ["both", "here"] {
            call(&site, Method::PUT, &format!("/photos/{key}"), "client").await;
        }
        for key in ["both", "there"] {
            old.put(key, &["new"], written_ms + 1);
        }
        for (kind, name) in [("import", "two"), ("import", "three"), ("compare", "four")] {
            let found = conflicts(&site, &old, kind, name).await;
            assert_eq!(found, ["before", "both", "same"], "{offset_ms} {name}");
        }
        let found = contents(&site, &keys).await;
        assert_eq!(found, ["client", "client", "client", "old", "new"]);
        working.abort();
    }
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn many_imports_do_not_overfill_the_record_of_a_bucket() {
    let (site, old) = (site(), OldBucket::start(&[], false).await);
    let working = work(&site);
    for number in 1..50 {
        old.put("a", &["a"], number * 1_000);
        assert_eq!(
            import(&site, &old, &format!("job{number}")).await,
            [1, 0, 0, 1]
        );
    }
    working.abort();
}

#[tokio::test]
async fn a_version_is_recognised_whatever_its_time() {
    for first_level in [LEVEL_OF_SOURCE_TIMES - 1, FEATURE_LEVEL] {
        let site = site();
        let set_level = |level| {
            site.metadata
                .change_row(&ClusterKey, |row| row.level = level)
        };
        set_level(first_level);
        let (old, future_ms) = source(&site, &[], true, TEN_MINUTES_MS).await;
        old.add(
            "a",
            &[
                ("a", 0),
                ("bb", future_ms),
                ("", future_ms + 1),
                ("ccc", future_ms + 2),
            ],
        );
        let working = work(&site);
        assert_eq!(import(&site, &old, "one").await, [4, 0, 0, 6]);
        assert_eq!(import(&site, &old, "two").await, [0, 4, 0, 0]);
        set_level(FEATURE_LEVEL);
        old.add("a", &[("ccc", future_ms + 3)]);
        assert_eq!(import(&site, &old, "three").await, [1, 4, 0, 3]);
        let (failures, report) = report_of(&site, &old, "compare", "compared").await;
        assert_eq!(failures, 0, "{first_level} {report}");
        working.abort();
    }
}

/// Returns the entries on the list of omissions.
async fn omissions(site: &Site) -> Vec<Value> {
    let list = call(site, Method::GET, "/v1/import/omissions", "").await;
    let list: Value = serde_json::from_str(&list).unwrap();
    list["omissions"].as_array().unwrap().clone()
}

#[tokio::test]
async fn an_accepted_conflict_opens_again_when_the_source_writes_the_key() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    call(&site, Method::PUT, "/photos", "").await;
    call(&site, Method::PUT, "/photos/a", "client").await;
    let working = work(&site);
    import(&site, &old, "one").await;
    let ids = json!({ "ids": [omissions(&site).await[0]["id"]] }).to_string();
    call(&site, Method::POST, "/v1/import/omissions/accept", &ids).await;
    import(&site, &old, "two").await;
    assert_eq!(omissions(&site).await[0]["state"], "accepted");
    old.put("a", &["new"], 2_000);
    import(&site, &old, "three").await;
    assert_eq!(omissions(&site).await[0]["state"], "open");
    working.abort();
}

#[tokio::test]
async fn a_cancelled_import_is_listed_until_another_import_has_finished() {
    let (site, old) = (site(), OldBucket::start(&["a", "b"], false).await);
    old.refuse("GET /photos/b", 503, usize::MAX);
    submit(&site, &old, false).await;
    let working = work(&site);
    until(&site, async || contents(&site, &["a"]).await == ["a"]).await;
    call(&site, Method::POST, "/v1/jobs/job/cancel", "").await;
    until(&site, async || omissions(&site).await.len() == 1).await;
    old.recover();
    import(&site, &old, "again").await;
    assert!(omissions(&site).await.is_empty());
    working.abort();
}

#[tokio::test]
async fn a_deletion_after_a_cancelled_import_is_not_undone() {
    for is_live in [false, true] {
        let (site, old) = (site(), OldBucket::start(&["a", "b"], false).await);
        old.refuse("GET /photos/b", 503, usize::MAX);
        submit(&site, &old, is_live).await;
        let working = work(&site);
        until(&site, async || contents(&site, &["a"]).await == ["a"]).await;
        call(&site, Method::POST, "/v1/jobs/job/cancel?force=true", "").await;
        until(&site, async || omissions(&site).await.len() == 1).await;
        // The end of a live import follows its entry.
        let delete = async || {
            ask(&site, Method::DELETE, "/photos/a?versionId=null", "")
                .await
                .status
                == 204
        };
        until(&site, delete).await;
        old.recover();
        assert_eq!(conflicts(&site, &old, "import", "again").await, ["a"]);
        assert_eq!(contents(&site, &["a", "b"]).await, ["404", "b"]);
        working.abort();
    }
}

#[tokio::test]
async fn a_listing_of_versions_is_complete_or_fails_if_the_source_has_none() {
    let (site, old) = (site(), OldBucket::start(&["a", "b", "c"], false).await);
    old.refuse("GET /photos/b", 403, usize::MAX);
    submit(&site, &old, true).await;
    let working = work(&site);
    let is_resting = async || {
        let job = call(&site, Method::GET, "/v1/jobs/job", "").await;
        job.contains(r#""resting""#)
    };
    until(&site, is_resting).await;
    for (query, expected) in [
        ("", 409),
        ("&prefix=b", 409),
        ("&key-marker=a&max-keys=1", 409),
        ("&max-keys=1", 200),
        ("&key-marker=b", 200),
    ] {
        let found = status(&site, Method::GET, &format!("/photos?versions{query}")).await;
        assert_eq!(found, expected, "{query}");
    }
    call(&site, Method::DELETE, "/photos/b", "").await;
    assert_eq!(status(&site, Method::GET, "/photos?versions").await, 200);
    working.abort();
}
