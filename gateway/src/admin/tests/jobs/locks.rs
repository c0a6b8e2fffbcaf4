//! The dry run of a deletion predicts Object Lock as the state machine enforces it.

use std::collections::BTreeSet;
use std::time::Duration;

use cairn_api::jobs::PlannedAction;
use cairn_wire::metadata::{ObjectLock, Retention, RetentionMode};
use http::Method;
use serde_json::json;

use super::restores::{dry_run, must};
use super::{ENABLED, done, keys, put, with_objects, work};
use crate::fakes::Site;
use crate::fakes::keyspace::cluster::CountersKey;
use crate::fakes::keyspace::object::ObjectKey;

const MINUTE_MS: u64 = 60_000;
/// The store's time is this many minutes ahead of the gateway's clock.
const AHEAD: u64 = 30;

/// A key, its legal hold, its retention, and the end that another site has set in compliance mode. Ends are in minutes.
type LockState = (&'static str, bool, RetentionMode, u64, Option<u64>);

const STATES: [LockState; 8] = [
    ("free", false, RetentionMode::None, 0, None),
    ("held", true, RetentionMode::None, 0, None),
    ("compliance", false, RetentionMode::Compliance, 90, None),
    (
        "compliance-ended",
        false,
        RetentionMode::Compliance,
        10,
        None,
    ),
    ("governance", false, RetentionMode::Governance, 90, None),
    (
        "governance-ended",
        false,
        RetentionMode::Governance,
        10,
        None,
    ),
    ("site", false, RetentionMode::Governance, 90, Some(60)),
    ("site-ended", false, RetentionMode::Governance, 90, Some(10)),
];

async fn with_locks(is_suspended: bool) -> Site {
    let site = with_objects(&[]).await;
    must(&site, Method::PUT, "/bucket?versioning", ENABLED).await;
    let lock = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>";
    must(&site, Method::PUT, "/bucket?object-lock", lock).await;
    for (key, ..) in STATES {
        put(&site, key, key).await;
    }
    let begun_ms = site.metadata.row(&CountersKey).unwrap().time_ms;
    let end_ms = |minutes| begun_ms + minutes * MINUTE_MS;
    for (key, mut row) in site.metadata.rows::<ObjectKey>() {
        let state = STATES.iter().find(|state| state.0.as_bytes() == key.key);
        let (_, legal_hold, mode, end, site_end) = *state.unwrap();
        let retention = (mode != RetentionMode::None).then(|| Retention {
            mode: mode.into(),
            until_ms: end_ms(end),
        });
        row.attributes.get_or_insert_default().lock = Some(ObjectLock {
            retention,
            legal_hold,
        });
        row.stamps.get_or_insert_default().compliance_until_ms = site_end.map_or(0, end_ms);
        site.metadata.put_row(&key, &row);
    }
    site.metadata
        .advance(Duration::from_millis(AHEAD * MINUTE_MS));
    // The next entry carries the new time.
    must(&site, Method::PUT, "/bucket?object-lock", lock).await;
    site.metadata
        .change_row(&CountersKey, |row| row.clock_suspended = is_suspended);
    site
}

#[tokio::test]
async fn a_dry_run_names_exactly_the_versions_that_no_lock_protects() {
    for (is_suspended, bypass, expected) in [
        (false, false, "compliance-ended free governance-ended"),
        (
            false,
            true,
            "compliance-ended free governance governance-ended site-ended",
        ),
        (true, false, "free"),
        (true, true, "free governance governance-ended"),
    ] {
        let site = with_locks(is_suspended).await;
        let objects = json!({ "bucket": "bucket", "versions": "all" });
        let specification = json!({ "objects": objects, "bypass_governance": bypass });
        let job = json!({ "kind": "delete", "specification": specification });
        let (changes, _) = dry_run(&site, &job).await;
        let deletions = changes
            .iter()
            .filter(|one| one.action == PlannedAction::Delete);
        let planned: BTreeSet<&str> = deletions.map(|one| one.key.as_str()).collect();

        let working = work(&site);
        done(&site, &job).await;
        working.abort();
        let left = keys(&site, "bucket").await;
        let all = STATES.iter().map(|state| state.0);
        let deleted: BTreeSet<&str> = all
            .filter(|key| !left.iter().any(|one| one == key))
            .collect();
        assert_eq!(
            deleted,
            expected.split(' ').collect(),
            "{is_suspended} {bypass}"
        );
        assert_eq!(planned, deleted, "{is_suspended} {bypass}");
    }
}
