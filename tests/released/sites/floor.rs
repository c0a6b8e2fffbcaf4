//! A site of an older release is refused without harm, and catches up once it is upgraded.

use cairn_tests::sites::SitePair;

use super::*;

const LEN: usize = 9_000;

/// Waits until the only peer of a site has a problem with this text.
fn wait_for_problem(client: &Client, text: &str) {
    eventually(text, HANG_LIMIT, || {
        let problem = SitePair::field(client, Call::new("GET", "v1/sites"), "/peers/0/problem");
        let is_found = problem.as_str().is_some_and(|one| one.contains(text));
        is_found.then_some(()).ok_or_else(|| problem.to_string())
    });
}

fn pair_of(east: &Server<'_>, west: &Server<'_>) -> SitePair {
    SitePair {
        east: as_released(east),
        west: as_released(west),
    }
}

#[test]
#[ignore = "long: needs an older release; tests::floor of the sites checks the rules"]
fn an_older_site_is_refused_until_it_is_upgraded() {
    let Some(older) = release::older_program() else {
        return;
    };
    let mut sites = [new_directory(), new_directory()];
    let [east_address, west_address] = sites.each_mut().map(listen);
    let [east_site, west_site] = &mut sites;
    east_site.program = Some(older.clone());
    west_site.program = Some(older);
    let (east, west) = (east_site.start(), west_site.start());
    let pair = pair_of(&east, &west);
    pair.join(&[east_address], &[west_address]);
    make_bucket(&pair.east, "files");
    for key in ["files/kept", "files/deleted"] {
        must_put(&pair.east, key, &[b'k'; LEN]);
    }
    let frank = json!({"id": "frank", "access_key": "frank-key", "secret_key": "frank-secret-key"});
    admin(&pair.east, "POST", "v1/users", &frank);
    pair.settle();

    east.stop();
    east_site.program = None;
    let east = east_site.start();
    let pair = pair_of(&east, &west);
    must_put(&pair.east, "files/east", &[b'e'; LEN]);
    must_put(&pair.west, "files/west", &[b'w'; LEN]);
    send(&pair.east, &Call::new("DELETE", "files/deleted"), 204);
    SitePair::must(&pair.east, Call::new("DELETE", "v1/users/frank-key"));
    for client in pair.both() {
        wait_for_problem(&client, "the site west is below feature level");
        wait_for_problem(&client, "Stop all its processes and upgrade it");
    }
    send(&pair.east, &Call::new("GET", "files/west"), 404);
    send(&pair.west, &Call::new("GET", "files/east"), 404);
    assert_eq!(get(&pair.west, "files/deleted"), "k".repeat(LEN));
    assert!(get(&as_frank(&pair.west), "v1/caller").contains("frank"));

    west.stop();
    west_site.program = None;
    let west = west_site.start();
    let pair = pair_of(&east, &west);
    pair.settle();
    pair.assert_equal();
    for client in pair.both() {
        for key in ["kept", "east", "west"] {
            assert_eq!(
                get(&client, &format!("files/{key}")),
                key.split_at(1).0.repeat(LEN)
            );
        }
        send(&client, &Call::new("GET", "files/deleted"), 404);
        eventually("the key is revoked", HANG_LIMIT, || {
            match as_frank(&client).send(&Call::new("GET", "v1/caller")) {
                Ok(response) if response.status == 403 => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    }
    east.stop();
    west.stop();
}
