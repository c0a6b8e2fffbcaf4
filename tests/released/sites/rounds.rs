//! A round that waits with some of its chunks, owed versions, and a hold that keeps a replaced object: the data of feature
//! level 22. [`new_sites_are_stopped_in_the_middle_of_a_round`] makes the archives in `level-22`, like those of level 10.

use cairn_state::keyspace::KeyKind;
use cairn_state::keyspace::object::InlineKey;
use cairn_state::keyspace::round::{HoldsKey, KeptKey, OwedKey, QueuedKey};
use cairn_store::{LsmSettings, LsmStore, OrderedStore as _};
use cairn_tests::damage;
use cairn_tests::sites::SitePair;

use super::*;

const SMALL_LEN: usize = 9_000;
/// At the lowest bandwidth, this needs eight minutes.
const LARGE_LEN: usize = 8 << 20;

/// Reads rows of a site that does not run.
fn rows<K: KeyKind>(site: &Site) -> Vec<K::Row> {
    let settings = LsmSettings {
        apart: Some(InlineKey::PREFIX),
        ..LsmSettings::default()
    };
    let store = LsmStore::open(site.home().join("one/metadata/gen-1"), settings);
    let store = store.expect("the store opens");
    let (view, from, to) = (store.view(), [K::PREFIX], [K::PREFIX + 1]);
    let found = view.scan(
        std::ops::Bound::Included(&from),
        std::ops::Bound::Excluded(&to),
    );
    found
        .map(|row| K::decode_row(&row.expect("the row is readable").1).expect("the row is valid"))
        .collect()
}

fn must_have_rows([east, west]: &[Site; 2]) {
    let waiting = rows::<QueuedKey>(west);
    assert!(waiting.iter().any(|row| row.attached.is_some()));
    assert!(waiting.iter().any(|row| row.missing_bytes > 0));
    assert_eq!(rows::<OwedKey>(west).len(), 2);
    assert_eq!(rows::<HoldsKey>(east).len(), 1);
    assert_eq!(rows::<KeptKey>(east).len(), 1);
}

fn status(client: &Client, path: &str) -> u16 {
    cairn_tests::s3::send_when_available(client, &Call::new("HEAD", path)).status
}

fn wait_for_status(client: &Client, path: &str, expected: u16) {
    eventually(path, HANG_LIMIT, || match status(client, path) {
        found if found == expected => Ok(()),
        found => Err(found.to_string()),
    });
}

/// Changes bytes in the only chunk that consists of `d`.
fn damage_chunk(site: &Site) {
    let damaged = damage::segments(&site.home().join("one"))
        .into_iter()
        .find_map(|path| {
            let mut bytes = std::fs::read(&path).expect("the segment is readable");
            let at = bytes.windows(64).position(|some| some == [b'd'; 64])?;
            bytes.get_mut(at + 16..at + 32)?.fill(b'!');
            std::fs::write(&path, bytes).ok()
        });
    assert!(damaged.is_some(), "no segment has the chunk");
}

fn received_bytes(client: &Client) -> u64 {
    let call = Call::new("GET", "v1/sites");
    let received = SitePair::field(client, call, "/peers/0/received_bytes");
    received.as_u64().expect("a number")
}

#[test]
#[ignore = "long: it only makes the archives"]
fn new_sites_are_stopped_in_the_middle_of_a_round() {
    let mut sites = [new_directory(), new_directory()];
    let addresses = sites.each_mut().map(listen);
    let addresses = addresses.each_ref().map(String::as_str);
    let [east, west] = sites.each_ref().map(Site::start);
    let clients = [&east, &west].map(as_released);
    let pair = SitePair {
        east: as_released(&east),
        west: as_released(&west),
    };
    pair.join(&[addresses[0].to_owned()], &[addresses[1].to_owned()]);
    for bucket in ["damaged", "waiting"] {
        make_bucket(&pair.east, bucket);
        must_put(&pair.east, &format!("{bucket}/old"), b"old");
    }
    settle(&clients);
    disconnect(&clients);
    must_put(&pair.east, "damaged/unreadable", &[b'd'; SMALL_LEN]);
    must_put(&pair.east, "damaged/readable", b"text");
    send(&pair.east, &Call::new("DELETE", "damaged/old"), 204);
    east.stop();
    damage_chunk(&sites[0]);

    let east = sites[0].start();
    let clients = [&east, &west].map(as_released);
    let [sender, receiver] = &clients;
    must_put(sender, "waiting/small", &[b's'; SMALL_LEN]);
    must_put(sender, "waiting/large", &vec![b'l'; LARGE_LEN]);
    send(sender, &Call::new("DELETE", "waiting/old"), 204);
    let limit = json!({"limit": "16KiB"});
    admin(receiver, "PUT", "v1/site/bandwidth", &limit);
    connect(&clients, addresses);
    wait_for_status(receiver, "damaged/readable", 200);
    let before = received_bytes(receiver);
    eventually("the round has lasted for seconds", HANG_LIMIT, || {
        match received_bytes(receiver) - before {
            100_000.. => Ok(()),
            received => Err(received.to_string()),
        }
    });
    disconnect(&clients);
    must_put(sender, "waiting/large", &[b'n'; SMALL_LEN]);
    east.stop();
    west.stop();
    for site in &sites {
        // This file has the path of the temporary folder.
        std::fs::write(site.home().join("one/cairn-directories"), "").unwrap();
    }
    archive(&sites);
    must_have_rows(&sites);
}

#[test]
fn stored_sites_finish_their_round_and_fetch_what_they_are_owed() {
    must_have_rows(&unpack(22));
    let mut sites = unpack(22);
    let addresses = sites.each_mut().map(listen);
    let servers = sites.each_ref().map(Site::start);
    let clients = servers.each_ref().map(as_released);
    let [east, west] = &clients;
    for (path, expected) in [
        ("waiting/old", 200),
        ("waiting/small", 404),
        ("damaged/old", 200),
        ("damaged/readable", 200),
        ("damaged/unreadable", 404),
    ] {
        assert_eq!(status(west, path), expected, "{path}");
    }
    clients.iter().for_each(clock::accept);
    admin(west, "PUT", "v1/site/bandwidth", &json!({}));
    // An upload of the same bytes heals the chunk.
    must_put(east, "waiting/copy", &[b'd'; SMALL_LEN]);
    connect(&clients, addresses.each_ref().map(String::as_str));
    settle(&clients);
    wait_for_status(west, "damaged/old", 404);
    assert_eq!(get(west, "damaged/unreadable"), "d".repeat(SMALL_LEN));
    assert_eq!(get(west, "waiting/small"), "s".repeat(SMALL_LEN));
    assert_eq!(get(west, "waiting/large"), "n".repeat(SMALL_LEN));
    let [east, west] = clients;
    SitePair { east, west }.assert_equal();
    servers.into_iter().for_each(Server::stop);
}
