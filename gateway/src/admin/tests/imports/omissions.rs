//! The list of what imports have left behind.

use cairn_api::imports::{Omission, OmissionKind, OmissionList, OmissionState};

use super::*;

const LIST: &str = "/v1/import/omissions";

async fn entries(site: &Site) -> Vec<Omission> {
    let list = call(site, Method::GET, LIST, "").await;
    serde_json::from_str::<OmissionList>(&list)
        .unwrap()
        .omissions
}

async fn states(site: &Site) -> Vec<String> {
    let line = |entry: Omission| format!("{:?} {:?} {}", entry.state, entry.kind, entry.name);
    entries(site).await.into_iter().map(line).collect()
}

async fn accept_all(site: &Site) {
    let ids: Vec<String> = entries(site)
        .await
        .into_iter()
        .map(|entry| entry.id)
        .collect();
    call(
        site,
        Method::POST,
        &format!("{LIST}/accept"),
        &json!({ "ids": ids }).to_string(),
    )
    .await;
}

#[tokio::test]
async fn accepting_some_objects_accepts_no_other_objects() {
    let (site, old) = (site(), OldBucket::start(&["a"], false).await);
    let working = work(&site);
    old.refuse("GET /photos/a", 403, usize::MAX);
    import(&site, &old, "first").await;
    assert_eq!(states(&site).await, ["Open Objects photos"]);
    accept_all(&site).await;
    import(&site, &old, "second").await;
    assert_eq!(states(&site).await, ["Accepted Objects photos"]);
    old.recover();
    old.put("b", &["b"], 1_000);
    old.refuse("GET /photos/b", 403, usize::MAX);
    import(&site, &old, "third").await;
    assert_eq!(states(&site).await, ["Open Objects photos"]);
    old.recover();
    import(&site, &old, "fourth").await;
    assert!(entries(&site).await.is_empty());
    working.abort();
}

#[tokio::test]
async fn a_website_of_a_store_without_policies_is_listed_until_the_bucket_has_a_policy() {
    let settings = Settings {
        import_private_addresses: true,
        website_domains: vec!["web.test".to_owned()],
        ..Settings::default()
    };
    let (site, old) = (
        Site::with_settings(1, 0, settings),
        OldBucket::start(&[], false).await,
    );
    let website = "<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument></WebsiteConfiguration>";
    old.set("website", website);
    old.refuse("?policy", 501, usize::MAX);
    old.refuse("?replication", 403, usize::MAX);
    let working = work(&site);
    assert_eq!(report_of(&site, &old, "import", "job").await.0, 1);
    let unknown = "Unknown Setting photos?replication";
    assert_eq!(report_of(&site, &old, "compare", "compared").await.0, 1);
    assert_eq!(states(&site).await, ["Open Setting photos?policy", unknown]);
    let policy = r#"{"Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::photos/*"}]}"#;
    call(&site, Method::PUT, "/photos?policy", policy).await;
    assert_eq!(states(&site).await, [unknown]);
    call(&site, Method::DELETE, "/photos", "").await;
    assert!(entries(&site).await.is_empty());
    working.abort();
}

#[tokio::test]
async fn a_repeated_import_completes_a_setting_that_lacks_rules() {
    let (site, old) = (site(), OldBucket::start(&[], false).await);
    let cors = |methods: [&str; 2]| {
        let rules = methods.map(|method| format!("<CORSRule><AllowedMethod>{method}</AllowedMethod><AllowedOrigin>*</AllowedOrigin></CORSRule>"));
        format!("<CORSConfiguration>{}</CORSConfiguration>", rules.concat())
    };
    let working = work(&site);
    for (method, rules, listed) in [
        ("PATCH", 1, &["Open Rule photos?cors rule 1"][..]),
        ("PUT", 2, &[]),
    ] {
        old.set("cors", &cors([method, "GET"]));
        import(&site, &old, &method.to_lowercase()).await;
        let stored = call(&site, Method::GET, "/photos?cors", "").await;
        assert_eq!(stored.matches("<CORSRule>").count(), rules);
        assert_eq!(states(&site).await, listed);
    }
    working.abort();
}

#[tokio::test]
async fn one_open_entry_stands_for_those_beyond_the_limit() {
    let site = site();
    let users: Vec<Value> = (0..300)
        .map(|number| json!({ "kind": "user", "name": number.to_string() }))
        .collect();
    let found = json!({ "source": "iam-export", "scope": "iam/root/", "omissions": users });
    call(&site, Method::POST, LIST, &found.to_string()).await;
    let all = entries(&site).await;
    let last = all.last().unwrap();
    assert_eq!(
        (all.len(), last.kind, last.state),
        (201, OmissionKind::More, OmissionState::Open)
    );
    let unknown = ask(
        &site,
        Method::POST,
        &format!("{LIST}/accept"),
        r#"{"ids":["none"]}"#,
    )
    .await;
    assert_eq!(unknown.status, 400);
}
