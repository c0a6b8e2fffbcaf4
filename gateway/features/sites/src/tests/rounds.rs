//! What does not wait for a round, what is owed, and what is left when a round cannot end.

use bytes::Bytes;
use cairn_api::sites::{Bandwidth, Joining, NewSite, State};
use cairn_fakes::keyspace::bucket::BucketSettingKey;
use cairn_fakes::keyspace::cluster::CountersKey;
use cairn_fakes::keyspace::round::{HoldsKey, InboxKey, KeptKey, OwedKey, QueueKey, QueuedKey};
use cairn_fakes::keyspace::site::ProgressKey;
use cairn_fakes::keyspace::user::{AccountKey, RecordKey, UserKey};
use cairn_model::limits;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    AccountRecord, BucketSetting, ChangeAccount, OwedKind, PutBucketSetting, RemoveUser,
};

use crate::fixture::{NetworkState, TestSite, TwoSites, pass};

const POLICY: u8 = 5;
const USER: u8 = 1;

fn body(byte: u8) -> Bytes {
    vec![byte; 200_000].into()
}

/// Writes an object whose shards are then lost. The returned function brings them back.
pub(super) async fn put_unreadable(site: &TestSite, name: &str) -> impl FnOnce(&TestSite) + use<> {
    let disks = &site.gateway.disks;
    let before = disks.sealed();
    site.put(name, body(99)).await;
    let after = disks.sealed();
    disks.edit(|all| *all = before);
    move |site: &TestSite| site.gateway.disks.edit(|all| all.extend(after))
}

fn owed(site: &TestSite) -> Vec<(OwedKind, String)> {
    let rows = site.metadata.rows::<OwedKey>();
    let counted = site.metadata.row(&CountersKey).unwrap().owed;
    assert_eq!(counted, rows.len() as u64);
    let name = |(key, _): (OwedKey, _)| (key.kind, String::from_utf8(key.name.key).unwrap());
    rows.into_iter().map(name).collect()
}

/// Does the work of the leader, and checks that no row of a round and no reference is left.
fn assert_nothing_is_left(site: &TestSite) {
    let metadata = &site.metadata;
    while let Some(command) = metadata.next_site_command() {
        metadata.run(command);
    }
    assert_eq!(metadata.rows::<QueueKey>(), []);
    assert_eq!(metadata.rows::<QueuedKey>(), []);
    assert_eq!(metadata.rows::<HoldsKey>(), []);
    assert_eq!(metadata.rows::<KeptKey>(), []);
    let report = metadata.audit_rows();
    assert!(report.is_clean(), "{report:?}");
}

/// Returns sites of which `east` has replaced `old` with a version that it cannot read.
async fn pruned_into_a_bad_sector() -> (TwoSites, impl FnOnce(&TestSite)) {
    let sites = TwoSites::joined().await;
    let TwoSites {
        east,
        west,
        network,
    } = &sites;
    let old = east.put("old", body(1)).await;
    pass(5).await;
    network.set(NetworkState::Cut);
    pass(2).await;
    let restore = put_unreadable(east, "bad").await;
    east.put("good", body(2)).await;
    east.delete("old", old).await;
    network.set(NetworkState::Up);
    pass(30).await;
    assert_eq!(west.get("good").await, Some(body(2)));
    assert_eq!(west.get("old").await, Some(body(1)));
    let expected = [
        (OwedKind::Unreadable, "bad".to_owned()),
        (OwedKind::Deletion, "old".to_owned()),
    ];
    assert_eq!(owed(west), expected);
    (sites, restore)
}

#[tokio::test(start_paused = true)]
#[ignore = "full check: slow"]
async fn an_unreadable_version_is_owed_and_only_the_deletions_of_its_round_wait_for_it() {
    let (TwoSites { east, west, .. }, restore) = pruned_into_a_bad_sector().await;
    east.put("later", body(3)).await;
    put_policy(&east, "*").await;
    // The regular comparison finds a difference meanwhile, and its repair must not merge the deletion.
    pass(400).await;
    assert_eq!(west.get("later").await, Some(body(3)));
    assert_eq!(west.get("old").await, Some(body(1)));
    assert_eq!(east.get("old").await, None);
    assert!(!is_public(&west).await, "that would expose the kept object");
    restore(&east);
    pass(60).await;
    assert_eq!(west.get("bad").await, Some(body(99)));
    assert_eq!(west.get("old").await, None);
    assert_eq!(owed(&west), []);
    assert!(is_public(&west).await);
    assert_nothing_is_left(&west);
}

#[tokio::test(start_paused = true)]
async fn deleting_an_owed_version_at_its_site_releases_the_deletions() {
    let (TwoSites { east, west, .. }, _) = pruned_into_a_bad_sector().await;
    let (key, _) = west.metadata.rows::<OwedKey>().remove(0);
    east.delete("bad", cairn_objects::VersionId::Id(key.name.version))
        .await;
    pass(40).await;
    assert_eq!(west.get("old").await, None);
    assert_eq!(owed(&west), []);
}

#[tokio::test(start_paused = true)]
async fn a_returning_site_keeps_the_version_that_it_owes() {
    let (TwoSites { east, west, .. }, restore) = pruned_into_a_bad_sector().await;
    west.exchange.remove("east").await.unwrap();
    pass(15).await;
    // Only a site that is behind the horizon asks about its rows.
    west.metadata
        .change_row(&ProgressKey, |row| row.horizon = row.vector.clone());
    restore(&east);
    let joining = Joining {
        token: west.exchange.token_of_root(NewSite::default()).await,
        name: "east".to_owned(),
        addresses: vec!["east.example:1".to_owned()],
        drop_forgotten: true,
        ..Joining::default()
    };
    east.exchange.join(joining).await.unwrap();
    pass(60).await;
    for site in [&east, &west] {
        assert_eq!(site.get("bad").await, Some(body(99)));
        assert_eq!(site.get("old").await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn the_replacement_of_a_lost_site_gets_the_kept_objects_until_the_owed_key_is_written_again()
{
    let (
        TwoSites {
            east,
            west,
            network,
        },
        _,
    ) = pruned_into_a_bad_sector().await;
    put_policy(&east, "*").await;
    pass(5).await;
    drop(east);
    west.exchange.remove("east").await.unwrap();
    let north = TestSite::start(3, &network);
    pass(1).await;
    let joining = Joining {
        token: west.exchange.token_of_root(NewSite::default()).await,
        name: "north".to_owned(),
        addresses: vec!["north.example:1".to_owned()],
        ..Joining::default()
    };
    north.exchange.join(joining).await.unwrap();
    pass(60).await;
    assert_eq!(north.report().await.state, State::Ready);
    assert_eq!(north.get("old").await, Some(body(1)));
    assert_eq!((owed(&north).len(), owed(&north)), (2, owed(&west)));
    let debtors = |site: &TestSite| {
        let rows = site.metadata.rows::<OwedKey>().into_iter();
        rows.map(|(_, row)| row.member).collect::<Vec<u32>>()
    };
    let lost = west.exchange.require_members().await.unwrap();
    let lost = lost
        .answer
        .members
        .iter()
        .find(|row| row.removed)
        .unwrap()
        .member;
    assert_eq!(
        (debtors(&north), debtors(&west)),
        (vec![lost; 2], vec![lost; 2])
    );
    north.put("bad", body(4)).await;
    pass(60).await;
    for site in [&west, &north] {
        assert_eq!((owed(site), site.get("old").await), (Vec::new(), None));
        assert_eq!(site.get("bad").await, Some(body(4)));
        assert!(!is_public(site).await, "the lost site has made this grant");
    }
}

#[tokio::test(start_paused = true)]
async fn a_site_joins_although_one_version_is_unreadable() {
    let sites = TwoSites::apart().await;
    let _restore = put_unreadable(&sites.east, "bad").await;
    sites.east.put("good", body(2)).await;
    sites.join().await;
    pass(20).await;
    assert_eq!(sites.west.report().await.state, State::Ready);
    assert_eq!(sites.west.get("good").await, Some(body(2)));
    assert_eq!(owed(&sites.west), [(OwedKind::Unreadable, "bad".into())]);
}

#[tokio::test(start_paused = true)]
#[ignore = "full check: slow"]
async fn a_version_that_stays_unavailable_becomes_owed() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    network.set(NetworkState::WithoutChunks);
    east.put("data", body(1)).await;
    east.put("index", "text").await;
    pass(550).await;
    assert_eq!(west.get("index").await, None);
    pass(150).await;
    assert_eq!(west.get("index").await.unwrap(), "text");
    assert_eq!(owed(&west), [(OwedKind::Unreadable, "data".into())]);
}

async fn put_policy(site: &TestSite, principal: &str) {
    let statement = serde_json::json!({"Statement": [{
        "Effect": "Allow", "Principal": {"AWS": principal}, "Action": "s3:GetObject", "Resource": "arn:aws:s3:::bucket/*",
    }]});
    let document = serde_json::json!({"Policy": statement.to_string()}).to_string();
    site.metadata
        .run(Command::PutBucketSetting(PutBucketSetting {
            bucket: site.access().await.bucket().id,
            setting: Some(BucketSetting {
                kind: POLICY.into(),
                document: document.into(),
            }),
            ..PutBucketSetting::default()
        }));
}

async fn is_public(site: &TestSite) -> bool {
    let key = BucketSettingKey {
        bucket: site.access().await.bucket().id,
        kind: POLICY,
    };
    let document = site.metadata.row(&key).unwrap_or_default().document;
    String::from_utf8_lossy(&document).contains(r#"\"AWS\":\"*\""#)
}

fn add_reader(site: &TestSite) {
    put_user_with(site, "ReadOnlyAccess");
}

fn put_user_with(site: &TestSite, policy: &str) {
    let account = site.metadata.row(&AccountKey("bob".to_owned())).unwrap();
    let document = format!(
        r#"{{"name":"anna","policies":{{"attached":["arn:aws:iam::aws:policy/{policy}"]}}}}"#
    );
    site.metadata.run(Command::ChangeAccount(ChangeAccount {
        account: "bob".to_owned(),
        revision: account.revision,
        records: vec![AccountRecord {
            kind: USER.into(),
            name: "anna".to_owned(),
            document: document.into(),
        }],
        ..ChangeAccount::default()
    }));
}

#[tokio::test(start_paused = true)]
async fn revocations_pass_a_round_and_the_grants_of_its_bucket_follow_its_deletions() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    let secret = east.put("secret", "text").await;
    east.metadata.add_user("eve", "eve", "evesecret", false);
    east.metadata.add_user("bob", "bob", "bobsecret", false);
    pass(5).await;
    network.set(NetworkState::WithoutChunks);
    east.put("long", body(1)).await;
    east.delete("secret", secret).await;
    put_policy(&east, "*").await;
    east.metadata.run(Command::RemoveUser(RemoveUser {
        access_key: "eve".to_owned(),
        origin: None,
    }));
    add_reader(&east);
    pass(10).await;
    assert_eq!(west.metadata.row(&UserKey("eve".to_owned())), None);
    assert!(west.get("secret").await.is_some() && !is_public(&west).await);
    assert_eq!(
        west.metadata.rows::<RecordKey>().len(),
        1,
        "another account"
    );
    network.set(NetworkState::Up);
    pass(30).await;
    assert!(west.get("secret").await.is_none() && is_public(&west).await);
    network.set(NetworkState::WithoutChunks);
    east.put("long", body(2)).await;
    pass(3).await;
    put_policy(&east, "arn:aws:iam::123456789012:root").await;
    pass(5).await;
    assert!(!is_public(&west).await);
    assert_eq!(west.get("long").await, Some(body(1)));
}

#[tokio::test(start_paused = true)]
async fn a_new_user_follows_the_deletions_in_the_buckets_of_its_account() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    east.metadata.add_user("bob", "bob", "bobsecret", false);
    let service = &east.gateway.service;
    let bob = cairn_service_testing::origin_of(service, "bob").await;
    let name = cairn_objects::BucketName::parse("bobs").unwrap();
    let bucket = cairn_service_testing::plain_bucket(&name);
    service.create_bucket(&bob, bucket).await.unwrap();
    let access = east.gateway.access_as(&bob, "bobs").await;
    let key = cairn_service_testing::key("report");
    let put = |text| service.put_text(&access, &key, "text/plain", text);
    put("confidential".into()).await.unwrap();
    pass(5).await;
    network.set(NetworkState::WithoutChunks);
    put(body(1)).await.unwrap();
    add_reader(&east);
    pass(10).await;
    assert_eq!(west.metadata.rows::<RecordKey>(), []);
    network.set(NetworkState::Up);
    pass(30).await;
    assert_eq!(west.metadata.rows::<RecordKey>().len(), 1);

    let has = |site: &TestSite, policy: &str| {
        let (_, row) = site.metadata.rows::<RecordKey>().remove(0);
        String::from_utf8_lossy(&row.document).contains(policy)
    };
    network.set(NetworkState::WithoutChunks);
    put(body(2)).await.unwrap();
    put_user_with(&east, "AmazonS3FullAccess");
    pass(10).await;
    assert!(!has(&west, "ReadOnlyAccess") && !has(&west, "AmazonS3FullAccess"));
    assert!(has(&east, "AmazonS3FullAccess"));
    network.set(NetworkState::Up);
    pass(30).await;
    assert!(has(&west, "AmazonS3FullAccess"));
    assert_eq!(
        west.metadata.rows::<RecordKey>(),
        east.metadata.rows::<RecordKey>()
    );
    assert_nothing_is_left(&west);
}

#[tokio::test(start_paused = true)]
async fn a_new_denial_applies_through_a_membership_that_waits() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    let store = |kind, name: &str, document: &str| {
        let owner = east.metadata.row(&AccountKey("root".to_owned())).unwrap();
        east.metadata.run(Command::ChangeAccount(ChangeAccount {
            account: "root".to_owned(),
            revision: owner.revision,
            records: vec![AccountRecord {
                kind,
                name: name.to_owned(),
                document: document.to_owned().into(),
            }],
            ..ChangeAccount::default()
        }));
    };
    let group = |effect: &str| {
        let policy = serde_json::json!({"Statement": [{"Effect": "Allow"}, {"Effect": effect}]});
        serde_json::json!({"name": "g", "policies": {"inline": {"p": policy.to_string()}}})
            .to_string()
    };
    store(2, "guests", &group("Allow"));
    store(1, "anna", r#"{"name":"anna"}"#);
    let secret = east.put("secret", "text").await;
    pass(5).await;
    network.set(NetworkState::WithoutChunks);
    east.put("long", body(1)).await;
    east.delete("secret", secret).await;
    store(1, "anna", r#"{"groups":["guests"],"name":"anna"}"#);
    pass(5).await;
    store(2, "guests", &group("Deny"));
    pass(5).await;
    let (_, anna) = west.metadata.rows::<RecordKey>().remove(0);
    let anna = String::from_utf8_lossy(&anna.document);
    assert!(anna.contains("Deny") && !anna.contains("guests"), "{anna}");
    network.set(NetworkState::Up);
    pass(30).await;
    let records = west.metadata.rows::<RecordKey>();
    assert_eq!(records, east.metadata.rows::<RecordKey>());
    assert!(!String::from_utf8_lossy(&records[0].1.document).contains("Deny"));
    assert!(west.report().await.restrictions.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_lost_peer_leaves_neither_waiting_rows_nor_held_chunks() {
    let TwoSites {
        east,
        west,
        network,
    } = TwoSites::joined().await;
    let bandwidth = Bandwidth {
        limit: Some("32KiB".to_owned()),
        schedule: Vec::new(),
    };
    west.exchange.limit(&bandwidth).await.unwrap();
    network.set(NetworkState::Cut);
    pass(2).await;
    east.put("small", vec![1; 10_000]).await;
    let long = east.put("long", vec![2; 1_000_000]).await;
    network.set(NetworkState::Up);
    pass(12).await;
    east.delete("long", long).await;
    assert_eq!(east.metadata.rows::<KeptKey>().len(), 1);
    assert!(east.metadata.audit_rows().is_clean());
    network.set(NetworkState::Cut);
    let waiting = west.metadata.rows::<QueuedKey>();
    assert!(waiting.iter().any(|(_, row)| row.attached.is_some()));
    assert!(west.metadata.audit_rows().is_clean());
    west.exchange.remove("east").await.unwrap();
    pass(limits::SITE_HOLD_MS / 1_000 + 10).await;
    for site in [&east, &west] {
        assert_nothing_is_left(site);
    }
    assert_eq!(west.metadata.rows::<InboxKey>(), []);
    assert_eq!(west.get("small").await, None);
}
