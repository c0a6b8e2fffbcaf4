//! A repeated import does not take an object for present whose data is lost.

use std::collections::BTreeMap;

use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use super::*;

const LEN: u64 = 9_000;

fn text(letter: &str) -> String {
    letter.repeat(LEN as usize)
}

fn destroy_all(site: &Site) {
    site.disks.edit(BTreeMap::clear);
    for chunk in site.metadata.chunks() {
        site.metadata.run(Command::MarkSuspect(wire::MarkSuspect {
            domain: chunk.domain,
            sha256: chunk.sha256,
            incarnation: chunk.incarnation,
            reason: "a scrub".to_owned(),
        }));
    }
}

#[tokio::test]
async fn a_lost_object_is_transferred_again() {
    let (site, old) = (site(), OldBucket::start(&["inline"], false).await);
    old.put("plain", &[&text("p")], 1_000);
    old.put("secret", &[&text("s")], 1_000);
    old.describe("secret", "x-amz-server-side-encryption", "AES256");
    let working = work(&site);
    assert_eq!(import(&site, &old, "one").await[..3], [3, 0, 0]);
    destroy_all(&site);
    old.refuse("GET /photos/plain", 403, usize::MAX);
    assert_eq!(import(&site, &old, "two").await, [1, 1, 1, LEN]);
    assert_eq!(
        ask(&site, Method::GET, "/photos/plain", "").await.status,
        422
    );
    old.recover();
    assert_eq!(import(&site, &old, "three").await, [1, 2, 0, LEN]);
    assert_eq!(
        call(&site, Method::GET, "/photos/plain", "").await,
        text("p")
    );
    assert_eq!(
        call(&site, Method::GET, "/photos/secret", "").await,
        text("s")
    );
    working.abort();
}

#[tokio::test]
async fn the_current_version_is_written_once_more_and_an_older_one_is_a_failure() {
    let (site, old) = (site(), OldBucket::start(&[], true).await);
    old.add("a", &[(&text("a"), 1_000), (&text("b"), 2_000)]);
    old.describe("a", "x-amz-server-side-encryption", "AES256");
    let working = work(&site);
    assert_eq!(import(&site, &old, "one").await[..3], [2, 0, 0]);
    destroy_all(&site);
    assert_eq!(import(&site, &old, "two").await, [1, 0, 1, LEN]);
    assert_eq!(import(&site, &old, "three").await, [0, 1, 1, 0]);
    assert_eq!(call(&site, Method::GET, "/photos/a", "").await, text("b"));
    working.abort();
}
