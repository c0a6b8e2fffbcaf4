//! Sites of a release are upgraded one after the other while each lacks changes of the other.

use cairn_model::format_version::FEATURE_LEVEL;
use cairn_tests::binary;
use cairn_tests::sites::SitePair;
use cairn_world::sim::seeded_bytes;

use super::*;

/// At the lowest bandwidth, a pack needs a minute.
const PACK_LEN: usize = 1 << 20;

fn limit_bandwidth(clients: &[Client; 2], limit: Option<&str>) {
    for client in clients {
        admin(
            client,
            "PUT",
            "v1/site/bandwidth",
            &json!({ "limit": limit }),
        );
    }
}

fn pack_of(bucket: &str, number: u64) -> Vec<u8> {
    seeded_bytes(2 * number + u64::from(bucket == "west"), PACK_LEN)
}

/// Writes a pack, names it in the index, and deletes the pack before it.
fn repack(client: &Client, bucket: &str, number: u64) {
    let pack = format!("{bucket}/pack-{number}");
    must_put(client, &pack, &pack_of(bucket, number));
    must_put(client, &format!("{bucket}/index"), pack.as_bytes());
    if let Some(before) = number.checked_sub(1) {
        let delete = Call::new("DELETE", &format!("{bucket}/pack-{before}"));
        send(client, &delete, 204);
    }
}

/// Checks that a bucket has only the pack that its index names, and returns the number of that pack.
fn indexed_pack(client: &Client, bucket: &str) -> u64 {
    let pack = get(client, &format!("{bucket}/index"));
    let number = pack.rsplit('-').next().and_then(|text| text.parse().ok());
    let number = number.expect("the index names a pack");
    assert!(send(client, &Call::new("GET", &pack), 200).body == pack_of(bucket, number));
    assert_eq!(get(client, bucket).matches("<Key>pack-").count(), 1);
    number
}

/// Lets each site write to its own bucket, and waits until the other one has begun to fetch that.
fn begin_backlog(clients: &[Client; 2], number: u64) {
    limit_bandwidth(clients, Some("16KiB"));
    for (client, bucket) in clients.iter().zip(NAMES) {
        repack(client, bucket, number);
    }
    wait_for(clients, "the sites have heard of the packs", |report| {
        let mut peers = report.peers.iter();
        peers.all(|peer| peer.waiting_versions > 0 || peer.pending_changes == Some(0))
    });
}

fn finish_backlog(clients: &[Client; 2], number: u64) {
    limit_bandwidth(clients, None);
    settle(clients);
    for client in clients {
        assert_eq!(
            NAMES.map(|bucket| indexed_pack(client, bucket)),
            [number; 2]
        );
    }
    let [east, west] = clients.clone();
    SitePair { east, west }.assert_equal();
}

/// The server is not waited for, because it may be ready only when it has caught up.
fn upgraded(site: &mut Site) -> Server<'_> {
    site.program = None;
    let server = site.launch();
    eventually("the server responds", HANG_LIMIT, || {
        match server.health("live") {
            Some(200) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    let (client, level) = (as_released(&server), json!(FEATURE_LEVEL));
    SitePair::wait_for(&client, "v1/cluster", "/feature_level", &level);
    server
}

#[test]
#[ignore = "long: waits for the feature level of two sites"]
fn released_sites_with_backlogs_are_upgraded_and_then_keep_the_order_of_changes() {
    let Some(released) = binary::released() else {
        return;
    };
    let mut sites = [new_directory(), new_directory()];
    let [east_address, west_address] = sites.each_mut().map(listen);
    let [east_site, west_site] = &mut sites;
    east_site.program = Some(released.clone());
    west_site.program = Some(released);
    let (east, west) = (east_site.start(), west_site.start());
    let clients = [&east, &west].map(as_released);
    let pair = SitePair {
        east: as_released(&east),
        west: as_released(&west),
    };
    pair.join(&[east_address], &[west_address]);
    make_bucket(&pair.east, "later");
    for (client, bucket) in clients.iter().zip(NAMES) {
        make_bucket(client, bucket);
        repack(client, bucket, 0);
    }
    finish_backlog(&clients, 0);

    begin_backlog(&clients, 1);
    east.stop();
    let east = upgraded(east_site);
    let clients = [&east, &west].map(as_released);
    finish_backlog(&clients, 1);
    begin_backlog(&clients, 2);
    finish_backlog(&clients, 2);

    begin_backlog(&clients, 3);
    west.stop();
    let west = upgraded(west_site);
    let clients = [&east, &west].map(as_released);
    finish_backlog(&clients, 3);

    // The object in the other bucket shows that the index and the deletion have had time to arrive.
    let [lost, survivor] = &clients;
    limit_bandwidth(&clients, Some("16KiB"));
    repack(lost, "east", 4);
    must_put(lost, "later/key", b"text");
    eventually(
        "the other bucket's object arrives",
        HANG_LIMIT,
        || match survivor.send(&Call::new("HEAD", "later/key")) {
            Ok(response) if response.status == 200 => Ok(()),
            other => Err(format!("{other:?}")),
        },
    );
    east.kill_nine();
    let removal = Call::new("DELETE", "v1/sites/east").query("force", "true");
    send(survivor, &removal, 200);
    assert!(indexed_pack(survivor, "east") >= 3);
    west.stop();
}
