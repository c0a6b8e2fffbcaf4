use cairn_objects::VersionId;
use cairn_objects::results::ListedVersion;
use cairn_wire::metadata::Versioning::{Enabled, Suspended};

use super::*;
use crate::fixture::{ALL, Fixture, refusal};

/// Returns `key version` for every version, and the common prefixes, from pages of this size. `seen` is called with the
/// versions of each page.
async fn pages(
    fixture: &Fixture,
    delimiter: Option<&str>,
    size: u32,
    mut seen: impl AsyncFnMut(&[ListedVersion<'_>]),
) -> Vec<String> {
    let alice = fixture.alice().await;
    let (mut entries, mut after, mut version) = (Vec::new(), String::new(), None);
    loop {
        let list = ListObjects {
            delimiter,
            after: &after,
            limit: size,
            ..ALL
        };
        let page = fixture
            .service
            .list_object_versions(&alice, list, version.as_deref());
        let page = page.await.unwrap();
        let versions = page.versions.decode().unwrap();
        assert!(versions.len() + page.common_prefixes.len() <= size as usize);
        let shown = |one: &ListedVersion<'_>| format!("{} {}", one.object.key, one.version_id);
        entries.extend(versions.iter().map(shown));
        entries.extend(page.common_prefixes.iter().cloned());
        seen(&versions).await;
        let Some(end) = page.next else {
            return entries;
        };
        after = end.key;
        version = end.version_id.map(|id| id.to_string());
    }
}

#[tokio::test]
async fn pages_of_versions_and_markers_add_up() {
    let fixture = Fixture::new(false).await;
    fixture.write("a", "null").await;
    fixture.set_versioning(Enabled).await.unwrap();
    let mut expected = vec!["a null".to_owned()];
    for _ in 0..3 {
        let written = fixture.write("a", "x").await.unwrap();
        expected.insert(0, format!("a {written}"));
    }
    let marker = fixture.delete("a", None).await.unwrap();
    expected.insert(0, format!("a {}", marker.version_id.unwrap()));
    for key in ["b/1", "b/2", "c"] {
        let written = fixture.write(key, "x").await.unwrap();
        expected.push(format!("{key} {written}"));
    }
    for size in [1, 2, 3, 1_000] {
        let listed = pages(&fixture, None, size, async |_| {}).await;
        assert_eq!(listed, expected, "{size}");
        let grouped = pages(&fixture, Some("/"), size, async |_| {}).await;
        assert_eq!(grouped.len(), 7, "{grouped:?}");
        assert!(grouped.contains(&"b/".to_owned()));
    }
    let within = ListObjects {
        prefix: "b/",
        ..ALL
    };
    let alice = fixture.alice().await;
    let page = fixture.service.list_object_versions(&alice, within, None);
    let page = page.await.unwrap();
    let keys = page.versions.decode().unwrap().into_iter();
    let keys: Vec<&str> = keys.map(|version| version.object.key).collect();
    assert_eq!(keys, ["b/1", "b/2"]);
}

#[tokio::test]
async fn a_page_begins_after_the_named_version() {
    let fixture = Fixture::versioned().await;
    let old = fixture.write("a/1", "x").await.unwrap();
    let new = fixture.write("a/1", "x").await.unwrap();
    let other = fixture.write("b", "x").await.unwrap();
    let alice = fixture.alice().await;
    let listed = async |delimiter, after: Option<VersionId>| {
        let list = ListObjects {
            delimiter,
            after: "a/1",
            ..ALL
        };
        let after = after.map(|id| id.to_string());
        let page = fixture
            .service
            .list_object_versions(&alice, list, after.as_deref());
        let page = page.await.unwrap();
        assert!(page.common_prefixes.is_empty() && page.next.is_none());
        let versions = page.versions.decode().unwrap().into_iter();
        versions
            .map(|version| version.version_id)
            .collect::<Vec<_>>()
    };
    assert_eq!(listed(None, Some(new)).await, [old, other]);
    assert_eq!(listed(None, None).await, [other]);
    let grouped = listed(Some("/"), Some(new)).await;
    assert_eq!(grouped, [other], "as a page within a group");
}

/// Clients empty a bucket like this. The null version may be the last one of a page.
#[tokio::test]
async fn a_bucket_can_be_emptied_page_by_page() {
    for size in [1, 2, 3] {
        let fixture = Fixture::versioned().await;
        for _ in 0..2 {
            fixture.write("a", "x").await;
        }
        fixture.set_versioning(Suspended).await.unwrap();
        fixture.write("a", "null").await;
        fixture.set_versioning(Enabled).await.unwrap();
        fixture.write("a", "x").await;
        fixture.delete("a", None).await.unwrap();
        let alice = fixture.alice().await;
        let deleted = pages(
            &fixture,
            None,
            size,
            async |page: &[ListedVersion<'_>]| {
                for one in page {
                    let deleted = fixture.delete(one.object.key, Some(one.version_id)).await;
                    assert_eq!(refusal(deleted), None);
                }
            },
        );
        assert_eq!(deleted.await.len(), 5, "{size}");
        let emptied = fixture.service.delete_bucket(&alice).await;
        assert_eq!(refusal(emptied), None);
    }
}

#[tokio::test]
async fn a_listing_shows_the_objects_of_that_time() {
    let fixture = Fixture::versioned().await;
    for key in ["a", "b/1", "b/2"] {
        fixture.write(key, "old").await;
    }
    let then = Some(fixture.now());
    fixture.delete("a", None).await.unwrap();
    fixture.write("b/1", "newer").await;
    fixture.write("c/1", "new").await;
    let alice = fixture.alice().await;
    let listed = async |list| {
        let page = fixture.service.list_objects(&alice, list).await.unwrap();
        let objects = page.objects.decode().unwrap();
        let objects = objects.map(|object| format!("{} {}", object.key, object.size));
        objects.chain(page.common_prefixes).collect::<Vec<_>>()
    };
    let grouped = ListObjects {
        delimiter: Some("/"),
        as_of: then,
        ..ALL
    };
    assert_eq!(listed(grouped).await, ["a 3", "b/"]);
    let within = ListObjects {
        prefix: "b/",
        ..ALL
    };
    assert_eq!(listed(within).await, ["b/1 5", "b/2 3"]);
    let within = ListObjects {
        as_of: then,
        ..within
    };
    assert_eq!(listed(within).await, ["b/1 3", "b/2 3"]);
}
