//! Objects that the source has deleted since their import.

use super::*;

#[tokio::test]
async fn only_imported_objects_that_the_source_lacks_are_reported_and_deleted() {
    for has_versions in [false, true] {
        let keys = ["deleted", "replaced", "unlisted", "unknown", "stays"];
        let (site, old) = (site(), OldBucket::start(&keys, has_versions).await);
        let working = work(&site);
        import(&site, &old, "job").await;
        keys[..4].iter().for_each(|key| old.remove(key));
        old.refuse("HEAD /photos/unlisted", 200, usize::MAX);
        old.refuse("HEAD /photos/unknown", 403, usize::MAX);
        for target in ["/photos/own", "/photos/replaced"] {
            call(&site, Method::PUT, target, "of a client").await;
        }
        let (failures, report) = report_of(&site, &old, "compare", "before").await;
        assert_eq!(failures, 2 + u64::from(has_versions), "{report}");
        assert_eq!(status(&site, Method::GET, "/photos/deleted").await, 200);

        assert_eq!(
            report_of(&site, &old, "import-delete", "deletion").await.0,
            1
        );
        for key in keys.into_iter().chain(["own"]) {
            let expected = if key == "deleted" { 404 } else { 200 };
            assert_eq!(
                status(&site, Method::GET, &format!("/photos/{key}")).await,
                expected,
                "{key}"
            );
        }
        let (failures, report) = report_of(&site, &old, "compare", "after").await;
        assert!(
            failures == 1 && report.contains("photos,unknown,"),
            "{report}"
        );
        working.abort();
    }
}

#[tokio::test]
async fn a_locked_version_and_a_version_of_an_existing_key_are_only_reported() {
    let (site, old) = (site(), OldBucket::start(&["locked", "undone"], true).await);
    old.set("object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>");
    old.describe("locked", "x-amz-object-lock-legal-hold", "ON");
    old.add("undone", &[("second", 2_000)]);
    let working = work(&site);
    assert_eq!(import(&site, &old, "job").await, [3, 0, 0, 18]);
    old.remove("locked");
    old.remove("undone");
    let (_, report) = report_of(&site, &old, "import-delete", "deletion").await;
    assert_eq!(report.matches(",Kept,").count(), 2, "{report}");
    let (failures, report) = report_of(&site, &old, "compare", "compared").await;
    assert!(
        failures == 2 && report.contains(" 's3://photos/undone'`"),
        "{report}"
    );
    working.abort();
}
