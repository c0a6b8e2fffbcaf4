//! Two sites with tombstones, a conflict, a bucket without its name and changes that wait: the data of feature level 10.
//!
//! `level-10/east.tar.gz` and `west.tar.gz` are the directories that [`new_stores_become_sites`] leaves. With an absolute path
//! of a folder in `CAIRN_ARCHIVE`, the test packs them into it. The file `cairn-directories`, with the path of the temporary
//! folder, was emptied afterwards. The addresses of both sites are [`NOWHERE`], because their ports may belong to other
//! processes now.

mod account_numbers;
mod floor;
mod membership;
mod rounds;
mod sharing;
mod upgrade;

use std::path::Path;

use cairn_api::sites::{Report, State};
use cairn_compat_suite::{Call, Client};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put, put};
use cairn_tests::server::{Server, Site, free_port};
use serde_json::{Value, json};

use crate::replication::{new_directory, one_directory};
use crate::versions::{as_released, pack, send, versioning};
use crate::{clock, release};

const NAMES: [&str; 2] = ["east", "west"];
/// A port on loopback that no service has been assigned.
const NOWHERE: &str = "127.0.0.1:4";

/// Gives a server a port for other sites, and returns its address.
fn listen(site: &mut Site) -> String {
    let address = format!("127.0.0.1:{}", free_port());
    site.arguments = vec!["--site-listen".to_owned(), address.clone()];
    address
}

fn admin(client: &Client, method: &str, path: &str, document: &Value) -> Value {
    let response = send(
        client,
        &Call::new(method, path).body(document.to_string()),
        200,
    );
    serde_json::from_slice(&response.body).expect("JSON")
}

fn get(client: &Client, path: &str) -> String {
    send(client, &Call::new("GET", path), 200).text()
}

/// Gives the sites these addresses, at both of them.
fn connect(clients: &[Client; 2], addresses: [&str; 2]) {
    for client in clients {
        for (name, address) in NAMES.iter().zip(addresses) {
            admin(
                client,
                "PUT",
                &format!("v1/sites/{name}"),
                &json!({ "addresses": [address] }),
            );
        }
    }
}

/// Waits until a condition holds at both sites.
fn wait_for(clients: &[Client; 2], what: &str, holds: fn(&Report) -> bool) {
    for client in clients.iter().chain(clients) {
        eventually(what, HANG_LIMIT, || {
            let report: Report = serde_json::from_str(&get(client, "v1/sites")).expect("a report");
            holds(&report)
                .then_some(())
                .ok_or_else(|| format!("{report:?}"))
        });
    }
}

fn settle(clients: &[Client; 2]) {
    wait_for(clients, "the sites lack nothing", |report| {
        report.state == State::Ready
            && report
                .peers
                .iter()
                .all(|peer| peer.pending_changes == Some(0))
    });
}

fn disconnect(clients: &[Client; 2]) {
    connect(clients, [NOWHERE; 2]);
    wait_for(clients, "the lines use the new addresses", |report| {
        report.peers.iter().all(|peer| peer.problem.is_some())
    });
}

fn as_frank(client: &Client) -> Client {
    client.with_credentials("frank-key", "frank-secret-key")
}

fn annotation(method: &str, name: &str) -> Call {
    Call::new(method, "shared/secret")
        .query("annotation", "")
        .query("annotationName", name)
}

fn delete_version(client: &Client, path: &str) {
    let found = send(client, &Call::new("HEAD", path), 200);
    let version = found
        .header("x-amz-version-id")
        .expect("the bucket has versioning");
    send(
        client,
        &Call::new("DELETE", path).query("versionId", version),
        204,
    );
}

/// Writes everything that [`must_be_there`] expects.
fn write(clients: &[Client; 2], addresses: [&str; 2]) {
    let [east, west] = clients;
    admin(
        west,
        "POST",
        "v1/users",
        &json!({"id": "frank", "access_key": "old-key", "secret_key": "old-secret-key"}),
    );
    admin(
        west,
        "POST",
        "v1/users",
        &json!({"id": "frank", "access_key": "frank-key", "secret_key": "frank-secret-key"}),
    );
    admin(
        west,
        "PUT",
        "v1/buckets/shared/site-options",
        &json!({"ordered": true, "conflicts": "manual"}),
    );
    admin(west, "PUT", "v1/site/bandwidth", &json!({"limit": "9MB"}));
    send(
        west,
        &put("shared/secret", vec![b's'; 9_000]).header("x-amz-server-side-encryption", "AES256"),
        200,
    );
    for name in ["kept", "removed"] {
        send(west, &annotation("PUT", name).body(name), 200);
    }
    send(west, &annotation("DELETE", "removed"), 204);
    for path in ["shared/deleted", "shared/deleted-later"] {
        must_put(east, path, b"text");
    }
    delete_version(east, "shared/deleted");
    settle(clients);
    disconnect(clients);
    must_put(east, "shared/both", b"east");
    must_put(west, "shared/both", b"west");
    make_bucket(east, "disputed");
    make_bucket(&as_frank(west), "disputed");
    connect(clients, addresses);
    settle(clients);
    disconnect(clients);
    must_put(east, "shared/waits", &[b'w'; 9_000]);
    delete_version(west, "shared/deleted-later");
}

fn must_be_there(clients: &[Client; 2]) {
    for client in clients {
        assert_eq!(
            [get(client, "shared/before"), get(client, "shared/both")],
            ["alone", "west"]
        );
        assert_eq!(get(client, "shared/secret"), "s".repeat(9_000));
        assert_eq!(send(client, &annotation("GET", "kept"), 200).text(), "kept");
        send(client, &annotation("GET", "removed"), 404);
        send(client, &Call::new("GET", "shared/deleted"), 404);
        assert!(get(&as_frank(client), "v1/caller").contains("frank"));
        assert!(get(client, "v1/buckets/shared/conflicts").contains(r#""open":true"#));
        assert!(get(client, "v1/buckets/shared/site-options").contains("manual"));
    }
    wait_for(clients, "the sites have their tombstones", |report| {
        report.tombstones >= 3 && report.shadowed_buckets.len() == 1
    });
    assert!(
        clients
            .iter()
            .any(|client| get(client, "v1/sites").contains("9MB"))
    );
}

#[test]
#[ignore = "long: waits for lines that were cut, and makes the archives; stored_sites_go_on_exchanging checks the rule"]
fn new_stores_become_sites() {
    let mut sites = [new_directory(), new_directory()];
    let addresses = sites.each_mut().map(listen);
    let servers = sites.each_ref().map(Site::start);
    let clients = servers.each_ref().map(as_released);
    make_bucket(&clients[0], "shared");
    must_put(&clients[0], "shared/before", b"alone");
    send(&clients[0], &versioning("shared", "Enabled"), 200);
    let token = admin(
        &clients[0],
        "POST",
        "v1/site/token",
        &json!({"name": "east", "addresses": [addresses[0]]}),
    );
    admin(
        &clients[1],
        "POST",
        "v1/site/join",
        &json!({"token": token["token"], "name": "west", "addresses": [addresses[1]]}),
    );
    settle(&clients);
    write(&clients, addresses.each_ref().map(String::as_str));
    must_be_there(&clients);
    servers.into_iter().for_each(Server::stop);
    archive(&sites);
}

fn archive(sites: &[Site; 2]) {
    if let Some(folder) = std::env::var_os("CAIRN_ARCHIVE") {
        for (site, name) in sites.iter().zip(NAMES) {
            pack(
                site.home(),
                &Path::new(&folder).join(format!("{name}.tar.gz")),
            );
        }
    }
}

fn unpack(level: u32) -> [Site; 2] {
    NAMES.map(|name| {
        let site = one_directory();
        release::unpack(&format!("../level-{level}/{name}.tar.gz"), site.home());
        site
    })
}

#[test]
fn stored_sites_go_on_exchanging() {
    let mut sites = unpack(10);
    let addresses = sites.each_mut().map(listen);
    let servers = sites.each_ref().map(Site::start);
    let clients = servers.each_ref().map(as_released);
    must_be_there(&clients);
    send(&clients[1], &Call::new("GET", "shared/waits"), 404);
    clients.iter().for_each(clock::accept);
    connect(&clients, addresses.each_ref().map(String::as_str));
    settle(&clients);
    make_bucket(&clients[0], "new");
    assert!(
        send(
            &clients[0],
            &Call::new("GET", "new").query("versioning", ""),
            200
        )
        .text()
        .contains("Enabled")
    );
    assert_eq!(get(&clients[1], "shared/waits"), "w".repeat(9_000));
    send(&clients[0], &Call::new("GET", "shared/deleted-later"), 404);
    assert_eq!(
        get(&clients[0], "v1/buckets/shared/digest"),
        get(&clients[1], "v1/buckets/shared/digest")
    );
    servers.into_iter().for_each(Server::stop);
}
