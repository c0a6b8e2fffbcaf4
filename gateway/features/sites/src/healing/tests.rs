use bytes::Bytes;
use cairn_api::sites::{Bandwidth, Comparison, DataFault, DefaultsChange};
use cairn_data::chunk_reader::ChunkRow;
use cairn_data::compression;
use cairn_fakes::keyspace::chunk::ChunkKey;
use cairn_objects::Code;
use cairn_service::chunks::ChunkHealing;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Chunk, MarkSuspect};

use super::id_of;
use crate::fixture::{NetworkState, TestSite, TwoSites, long_body, pass};

/// Removes all shards of a site, which does not notice it.
fn lose_shards(site: &TestSite) {
    site.gateway.disks.edit(std::collections::BTreeMap::clear);
}

/// Removes all shards of a site, and marks their chunks as the scrub does.
fn lose_and_scrub(site: &TestSite) {
    lose_shards(site);
    for chunk in site.metadata.chunks() {
        site.metadata.run(Command::MarkSuspect(MarkSuspect {
            domain: chunk.domain,
            sha256: chunk.sha256,
            incarnation: chunk.incarnation,
            reason: "the scrub has found damage".to_owned(),
        }));
    }
}

fn suspects(site: &TestSite) -> Vec<Chunk> {
    let mut chunks = site.metadata.chunks();
    chunks.retain(|chunk| chunk.suspect && chunk.live);
    chunks
}

fn body(number: u32) -> Bytes {
    number.to_be_bytes().repeat(5_000).into()
}

async fn with_one_object() -> TwoSites {
    let sites = TwoSites::joined().await;
    sites.east.put("photo", long_body()).await;
    pass(10).await;
    sites
}

async fn compare(site: &TestSite, other: &str) -> Comparison {
    let access = site.access().await;
    let compared = site.exchange.compare(access.bucket(), other, None);
    compared.await.unwrap()
}

async fn create_local_bucket(site: &TestSite, name: &str) {
    let change: DefaultsChange = serde_json::from_str(r#"{"local": true}"#).unwrap();
    site.exchange.change_defaults(change).await.unwrap();
    site.gateway.create_bucket(name).await;
    assert!(site.gateway.access(name).await.bucket().is_local);
}

#[tokio::test(start_paused = true)]
async fn what_the_scrub_finds_is_healed_without_a_read_also_in_old_versions() {
    let TwoSites { east, .. } = &with_one_object().await;
    let newest = east.put("photo", body(1)).await;
    pass(10).await;
    lose_and_scrub(east);
    assert_eq!(suspects(east).len(), 2);
    pass(12).await;
    assert_eq!(suspects(east), []);
    assert!(east.metadata.chunks().iter().all(|chunk| chunk.refs == 1));
    assert_eq!(east.peer().await.healed_chunks, 2);
    east.delete("photo", newest).await;
    assert_eq!(east.get("photo").await, Some(long_body()));
}

#[tokio::test(start_paused = true)]
async fn a_compressed_chunk_is_compressed_again() {
    let TwoSites { east, .. } = &with_one_object().await;
    let service = &east.gateway.service;
    let session = service.enter().await.unwrap();
    let row = ChunkRow::read(&east.metadata.chunks()[0]).unwrap();
    let stored = compression::compress(&service.path, &session, &row, "").await;
    assert!(stored.unwrap().is_some());
    drop(session);
    lose_and_scrub(east);
    pass(10).await;
    assert_eq!(east.get("photo").await, Some(long_body()));
    assert!(!east.metadata.chunks()[0].frame_ends.is_empty());
}

#[tokio::test(start_paused = true)]
async fn healing_keeps_the_bandwidth() {
    let TwoSites { east, .. } = &with_one_object().await;
    let bandwidth = Bandwidth {
        limit: Some("16KiB".to_owned()),
        schedule: Vec::new(),
    };
    east.exchange.limit(&bandwidth).await.unwrap();
    pass(1).await;
    lose_and_scrub(east);
    pass(10).await;
    assert_eq!(suspects(east).len(), 1);
    pass(10).await;
    assert_eq!(east.get("photo").await, Some(long_body()));
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_comes_back_is_asked_at_once() {
    let TwoSites { east, network, .. } = &with_one_object().await;
    network.set(NetworkState::Cut);
    lose_and_scrub(east);
    pass(170).await;
    assert_eq!(suspects(east).len(), 1);
    network.set(NetworkState::Up);
    pass(20).await;
    assert_eq!(suspects(east), []);
}

#[tokio::test(start_paused = true)]
async fn chunks_that_both_sites_have_lost_are_not_read_and_hold_up_no_others() {
    let TwoSites { east, west, .. } = &TwoSites::joined().await;
    for number in 0..40 {
        east.put(&number.to_string(), body(number)).await;
    }
    pass(20).await;
    lose_and_scrub(west);
    lose_and_scrub(east);
    east.put("photo", long_body()).await;
    pass(10).await;
    lose_and_scrub(east);
    pass(10).await;
    assert_eq!(suspects(east).len(), 40);
    let reads = || [east, west].map(|site| site.gateway.disks.reads().0);
    pass(30).await;
    let before = reads();
    pass(60).await;
    assert_eq!(reads(), before);
}

#[tokio::test(start_paused = true)]
async fn a_chunk_of_a_local_bucket_is_not_asked_for() {
    let TwoSites { east, west, .. } = &with_one_object().await;
    // A request would heal the chunk, because both sites happen to have it.
    for (site, name) in [(east, "scratch"), (west, "other")] {
        create_local_bucket(site, name).await;
        site.gateway.put(name, "secret", body(1)).await;
    }
    lose_and_scrub(east);
    assert_eq!(east.gateway.get("scratch", "secret").await, None);
    pass(30).await;
    let left: Vec<u32> = suspects(east).iter().map(|chunk| chunk.length).collect();
    assert_eq!(left, [20_000]);
    assert_eq!(east.get("photo").await, Some(long_body()));
}

#[tokio::test(start_paused = true)]
async fn a_read_has_its_chunk_healed_although_the_chunk_is_not_due() {
    let TwoSites { east, west, .. } = &with_one_object().await;
    let shards = west.gateway.disks.sealed();
    let rows = west.metadata.rows::<ChunkKey>();
    lose_shards(west);
    lose_and_scrub(east);
    pass(200).await;
    west.gateway.disks.edit(|all| *all = shards);
    for (key, row) in &rows {
        west.metadata.put_row(key, row);
    }
    assert_eq!(east.get("photo").await, None);
    pass(4).await;
    assert_eq!(east.get("photo").await, Some(long_body()));
}

#[tokio::test(start_paused = true)]
async fn a_wrong_copy_is_refused_and_a_deleted_chunk_stays_deleted() {
    let TwoSites { east, .. } = &TwoSites::apart().await;
    let version = east.put("photo", long_body()).await;
    let chunk = id_of(&east.metadata.chunks()[0]).unwrap();
    let service = &east.gateway.service;
    for wrong in [vec![8; 200_000], vec![7; 100]] {
        let refused = service.heal_chunk(chunk, vec![wrong.into()]).await;
        assert_eq!(refused.unwrap_err().code(), Code::BadDigest);
    }
    // The version is deleted while the copy is written.
    let seals = &east.gateway.disks.seals;
    let permits = seals.forget_permits(usize::MAX);
    let (healed, ()) = tokio::join!(service.heal_chunk(chunk, vec![long_body()]), async {
        pass(1).await;
        east.delete("photo", version).await;
        seals.add_permits(permits);
    });
    assert_eq!(healed.unwrap(), ChunkHealing::Obsolete);
    assert!(east.metadata.chunks().iter().all(|chunk| !chunk.live));
}

#[tokio::test(start_paused = true)]
async fn a_comparison_names_unreadable_versions_at_either_site() {
    let TwoSites {
        east,
        west,
        network,
    } = &with_one_object().await;
    network.set(NetworkState::WithoutChunks);
    lose_and_scrub(east);
    for (site, other, is_readable_here) in [(east, "west", false), (west, "east", true)] {
        let found = compare(site, other).await;
        let [one] = found.differences.as_slice() else {
            panic!("{found:?}");
        };
        assert_eq!(
            (one.key.as_str(), one.here, one.there, one.fault),
            (
                "photo",
                is_readable_here,
                !is_readable_here,
                Some(DataFault::Unreadable)
            )
        );
    }
    network.set(NetworkState::Up);
    pass(20).await;
    let found = compare(west, "east").await;
    assert!(found.covers_data && found.differences.is_empty() && found.next.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_comparison_names_a_version_that_is_owed_to_either_site() {
    let TwoSites {
        east,
        west,
        network,
    } = &TwoSites::joined().await;
    network.set(NetworkState::Cut);
    east.put("photo", long_body()).await;
    lose_and_scrub(east);
    network.set(NetworkState::Up);
    pass(20).await;
    for (site, other, is_owed_there) in [(east, "west", true), (west, "east", false)] {
        let found = compare(site, other).await.differences;
        let owed = found.iter().find(|one| one.fault == Some(DataFault::Owed));
        let owed = owed.map(|one| (one.key.as_str(), one.here));
        assert_eq!(owed, Some(("photo", is_owed_there)), "{found:?}");
    }
}
