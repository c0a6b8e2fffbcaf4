//! The settings of a bucket during and after its import.

use super::*;

const LOCK: &str = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
    <Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>";

fn policy(effect: &str, actions: &[&str]) -> String {
    let resources = ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"];
    json!({ "Statement": [{ "Effect": effect, "Principal": "*", "Action": actions, "Resource": resources }] }).to_string()
}

async fn wait_for(site: &Site, status: &str) {
    let wanted = format!(r#""status":"{status}""#);
    until(site, async || {
        call(site, Method::GET, "/v1/jobs/job", "")
            .await
            .contains(&wanted)
    })
    .await;
}

/// Starts a live import that cannot copy the key `held`.
async fn unfinished(site: &Site, old: &OldBucket) -> JoinHandle<()> {
    old.refuse("GET /photos/held", 403, usize::MAX);
    submit(site, old, true).await;
    let working = work(site);
    wait_for(site, "resting").await;
    working
}

async fn finish(site: &Site, old: &OldBucket) {
    old.recover();
    call(site, Method::POST, "/v1/jobs/job/resume", "").await;
    wait_for(site, "done").await;
    assert!(!is_blocked(site).await);
}

async fn is_blocked(site: &Site) -> bool {
    let gateway = &site.gateway.inner;
    !gateway
        .admin
        .import
        .blocked(&gateway.service)
        .await
        .unwrap()
        .is_empty()
}

#[tokio::test]
async fn a_live_import_has_its_settings_first_and_brings_back_no_removed_setting() {
    let (site, old) = (site(), OldBucket::start(&["a", "held"], true).await);
    old.set("policy", &policy("Allow", &["s3:GetObject"]));
    old.set("object-lock", LOCK);
    let working = unfinished(&site, &old).await;
    assert!(is_blocked(&site).await);
    assert_eq!(status(&site, Method::GET, "/photos?policy").await, 200);
    assert!(
        call(&site, Method::GET, "/photos?object-lock", "")
            .await
            .contains("COMPLIANCE")
    );
    assert_eq!(status(&site, Method::GET, "/photos/a?retention").await, 404);
    call(&site, Method::DELETE, "/photos?policy", "").await;
    finish(&site, &old).await;
    import(&site, &old, "again").await;
    assert_eq!(status(&site, Method::GET, "/photos?policy").await, 404);
    working.abort();
}

#[tokio::test]
async fn a_deletion_frees_the_object_or_is_refused_during_a_live_import() {
    let (site, old) = (site(), OldBucket::start(&["a", "held"], false).await);
    let working = unfinished(&site, &old).await;
    assert_eq!(
        status(&site, Method::DELETE, "/photos/a?versionId=null").await,
        409
    );
    call(&site, Method::DELETE, "/photos/a", "").await;
    finish(&site, &old).await;
    call(&site, Method::DELETE, "/photos/held", "").await;
    assert!(
        !call(&site, Method::GET, "/photos?versions", "")
            .await
            .contains("<Version>")
    );
    working.abort();
}

#[tokio::test]
async fn a_copied_policy_stops_clients_and_other_sources_but_not_its_import() {
    let (site, old) = (site(), OldBucket::start(&["a"], true).await);
    old.set("policy", &policy("Deny", &["s3:*"]));
    submit(&site, &old, true).await;
    let working = work(&site);
    assert_eq!(counts(&site).await, [1, 0, 0, 1]);
    assert_eq!(report_of(&site, &old, "compare", "compared").await.0, 0);
    assert_eq!(status(&site, Method::GET, "/photos/a").await, 403);
    let other = OldBucket::start(&["b"], true).await;
    call(
        &site,
        Method::POST,
        "/v1/jobs",
        &document(&other, "other", false, "skip"),
    )
    .await;
    until(&site, async || {
        call(&site, Method::GET, "/v1/jobs/other", "")
            .await
            .contains("AccessDenied")
    })
    .await;
    working.abort();
}

#[tokio::test]
async fn a_restriction_that_cannot_be_read_or_translated_blocks_a_live_import() {
    for unreadable in [None, Some("?policy"), Some("?publicAccessBlock")] {
        let (site, old) = (site(), OldBucket::start(&["a"], false).await);
        match unreadable {
            Some(parameter) => old.refuse(parameter, 403, usize::MAX),
            None => old.set(
                "policy",
                &policy("Deny", &["s3:GetObject"]).replace("Principal", "Unknown"),
            ),
        }
        submit(&site, &old, true).await;
        let working = work(&site);
        wait_for(&site, "failed").await;
        assert!(is_blocked(&site).await);
        assert_eq!(status(&site, Method::GET, "/photos/a").await, 404);
        old.set("policy", "");
        finish(&site, &old).await;
        working.abort();
    }
}

#[tokio::test]
async fn one_unknown_lifecycle_rule_drops_no_other_rule() {
    let (site, old) = (site(), OldBucket::start(&[], false).await);
    let rule = |id: &str, more: &str| {
        format!(
            "<Rule><ID>{id}</ID><Status>Enabled</Status><Filter/><Expiration><Days>9</Days>{more}</Expiration></Rule>"
        )
    };
    let rules = [
        rule("first", ""),
        rule("odd", "<Unknown>1</Unknown>"),
        rule("last", ""),
    ]
    .concat();
    old.set(
        "lifecycle",
        &format!("<LifecycleConfiguration>{rules}</LifecycleConfiguration>"),
    );
    let working = work(&site);
    let (failures, report) = report_of(&site, &old, "import", "job").await;
    assert!(
        failures == 1 && report.contains("left out (odd "),
        "{report}"
    );
    assert_eq!(
        call(&site, Method::GET, "/photos?lifecycle", "")
            .await
            .matches("<Rule>")
            .count(),
        2
    );
    working.abort();
}

#[tokio::test]
async fn a_withdrawn_setting_differs_and_a_setting_of_a_client_is_only_listed() {
    let (site, old) = (site(), OldBucket::start(&[], false).await);
    let working = work(&site);
    old.set(
        "policy",
        &policy("Allow", &["s3:GetObject", "s3:ListBucket"]),
    );
    import(&site, &old, "job").await;
    old.set(
        "policy",
        &policy("Allow", &["s3:ListBucket", "s3:GetObject"]),
    );
    assert_eq!(report_of(&site, &old, "compare", "reordered").await.0, 0);
    old.set("policy", "");
    let (failures, report) = report_of(&site, &old, "compare", "withdrawn").await;
    assert!(
        failures == 1 && report.contains("delete-bucket-policy"),
        "{report}"
    );
    call(
        &site,
        Method::PUT,
        "/photos?policy",
        &policy("Allow", &["s3:GetObject"]),
    )
    .await;
    let (failures, report) = report_of(&site, &old, "compare", "own").await;
    assert!(
        failures == 0 && report.contains("only in Cairn"),
        "{report}"
    );
    old.refuse("?policy", 403, usize::MAX);
    assert_eq!(report_of(&site, &old, "compare", "unknown").await.0, 1);
    working.abort();
}

#[tokio::test]
async fn a_key_that_cannot_see_locks_is_refused() {
    for parameter in ["retention", "legal-hold"] {
        let (site, old) = (site(), OldBucket::start(&["a"], true).await);
        old.set("object-lock", LOCK);
        old.refuse(parameter, 403, usize::MAX);
        let job = document(&old, "job", false, "skip");
        let refusal = site
            .call_as("root", Method::POST, "/v1/jobs", &[], job)
            .await
            .text();
        assert!(refusal.contains("s3:GetObjectRetention"), "{refusal}");
    }
}

#[tokio::test]
async fn a_second_source_does_not_publish_the_objects_of_the_first() {
    let (site, private) = (site(), OldBucket::start(&["a"], false).await);
    let public = OldBucket::start(&["b"], false).await;
    public.set("policy", &policy("Allow", &["s3:GetObject"]));
    let working = work(&site);
    import(&site, &private, "job").await;
    assert_eq!(report_of(&site, &public, "import", "second").await.0, 1);
    let (_, report) = report_of(&site, &public, "compare", "compared").await;
    assert!(
        report.contains("another URL") && !report.contains("--delete"),
        "{report}"
    );
    assert_eq!(status(&site, Method::GET, "/photos?policy").await, 404);
    working.abort();
}

#[tokio::test]
async fn a_live_import_does_not_finish_with_an_emptied_source() {
    let (site, old) = (site(), OldBucket::start(&["held"], false).await);
    let working = unfinished(&site, &old).await;
    old.remove("held");
    call(&site, Method::POST, "/v1/jobs/job/resume", "").await;
    until(&site, async || {
        call(&site, Method::GET, "/v1/jobs/job/failures", "")
            .await
            .contains("become empty")
    })
    .await;
    wait_for(&site, "resting").await;
    assert!(is_blocked(&site).await);
    working.abort();
}

#[tokio::test]
async fn a_lock_that_is_hidden_for_one_key_fails_its_import_and_its_comparison() {
    let (site, old) = (site(), OldBucket::start(&["a", "b"], true).await);
    old.set("object-lock", LOCK);
    let working = work(&site);
    for (round, kind) in ["import", "import", "compare"].into_iter().enumerate() {
        old.refuse("/photos/b?legal-hold", 403, usize::MAX);
        let (failures, report) = report_of(&site, &old, kind, &format!("hidden-{round}")).await;
        assert!(
            failures == 1 && report.contains("s3:GetObjectLegalHold"),
            "{report}"
        );
        old.recover();
        import(&site, &old, &format!("after-{round}")).await;
    }
    working.abort();
}

#[tokio::test]
async fn a_public_source_publishes_neither_earlier_objects_nor_a_later_source() {
    let public = OldBucket::start(&["a"], false).await;
    public.set("policy", &policy("Allow", &["s3:GetObject"]));
    let (used, new) = (site(), site());
    let working = [work(&used), work(&new)];
    call(&used, Method::PUT, "/photos", "").await;
    call(&used, Method::PUT, "/photos/own", "private").await;
    assert_eq!(report_of(&used, &public, "import", "first").await.0, 1);
    assert_eq!(status(&used, Method::GET, "/photos?policy").await, 404);

    import(&new, &public, "first").await;
    let private = OldBucket::start(&["b"], false).await;
    submit(&new, &private, false).await;
    wait_for(&new, "failed").await;
    assert_eq!(status(&new, Method::GET, "/photos/b").await, 404);
    working.iter().for_each(JoinHandle::abort);
}

#[tokio::test]
async fn a_repeated_import_publishes_no_object_that_a_client_has_added() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    let working = work(&site);
    import(&site, &old, "first").await;
    call(&site, Method::PUT, "/photos/own", "private").await;
    old.set("policy", &policy("Allow", &["s3:GetObject"]));
    assert_eq!(report_of(&site, &old, "import", "second").await.0, 1);
    assert_eq!(status(&site, Method::GET, "/photos?policy").await, 404);
    call(&site, Method::DELETE, "/photos/own", "").await;
    import(&site, &old, "third").await;
    assert_eq!(status(&site, Method::GET, "/photos?policy").await, 200);
    working.abort();
}

#[tokio::test]
#[ignore = "full check: slow"]
async fn the_search_for_objects_of_clients_continues_behind_its_first_page() {
    let (site, old) = (site(), OldBucket::start(&["a"], true).await);
    let working = work(&site);
    import(&site, &old, "first").await;
    let markers: String = (0..1_000)
        .map(|number| format!("<Object><Key>deleted-{number}</Key></Object>"))
        .collect();
    let body = format!("<Delete>{markers}</Delete>");
    let digest = base64::Engine::encode(
        &base64::prelude::BASE64_STANDARD,
        cairn_digest::Sha256::of(&body),
    );
    let deleted = site
        .call_as(
            "root",
            Method::POST,
            "/photos?delete",
            &[("x-amz-checksum-sha256", &digest)],
            body,
        )
        .await
        .text();
    assert_eq!(
        deleted.matches("<DeleteMarker>").count(),
        1_000,
        "{deleted}"
    );
    call(&site, Method::PUT, "/photos/own", "private").await;
    old.set("policy", &policy("Allow", &["s3:GetObject"]));
    assert_eq!(report_of(&site, &old, "import", "second").await.0, 1);
    assert_eq!(status(&site, Method::GET, "/photos?policy").await, 404);
    working.abort();
}
