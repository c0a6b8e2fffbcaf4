//! Two sites with a local bucket, a bucket that was shared later, a loser, an overwrite that waits and a shared replication rule:
//! the data of feature level 18. [`new_sites_share_some_buckets`] makes the archives in `level-18`, like those of level 10. The
//! stored sites may not call private addresses, so they leave the port of the target alone.

use super::*;

fn share_rule(server: &Server<'_>) {
    let client = as_released(server);
    for bucket in ["originals", "replicas"] {
        make_bucket(&client, bucket);
        send(&client, &versioning(bucket, "Enabled"), 200);
    }
    let target = json!({
        "url": server.endpoint, "access_key": release::ACCESS_KEY, "secret_key": release::SECRET_KEY, "shared": true,
    });
    admin(&client, "PUT", "v1/replication/targets/far", &target);
    let rules = crate::replication::RULES.replace(":::replicas", ":::far/replicas");
    send(
        &client,
        &Call::new("PUT", "originals")
            .query("replication", "")
            .body(rules),
        200,
    );
}

fn must_have_buckets(clients: &[Client; 2]) {
    let [east, west] = clients;
    assert_eq!(get(east, "home/key"), "before");
    send(west, &Call::new("PUT", "home"), 409);
    for client in clients {
        let rules = send(
            client,
            &Call::new("GET", "originals").query("replication", ""),
            200,
        );
        assert!(rules.text().contains("far/replicas"));
        assert_eq!(get(client, "later/key"), "before");
        assert_eq!(get(client, "plain/both"), "west");
        let listed: cairn_api::sites::ConflictPage =
            serde_json::from_str(&get(client, "v1/buckets/plain/conflicts")).expect("a page");
        let loser = &listed
            .conflicts
            .first()
            .expect("a conflict")
            .older
            .version_id;
        assert_eq!(
            send(
                client,
                &Call::new("GET", "plain/both").query("versionId", loser),
                200
            )
            .text(),
            "east"
        );
    }
    assert_eq!(get(west, "plain/key"), "before");
}

#[test]
#[ignore = "long: it only makes the archives"]
fn new_sites_share_some_buckets() {
    let mut sites = [new_directory(), new_directory()];
    let addresses = sites.each_mut().map(listen);
    sites[0]
        .arguments
        .push("--replication-private-addresses".to_owned());
    let servers = sites.each_ref().map(Site::start);
    let clients = servers.each_ref().map(as_released);
    let [east, west] = &clients;
    for bucket in ["home", "later", "plain"] {
        make_bucket(east, bucket);
        must_put(east, &format!("{bucket}/key"), b"before");
    }
    let first = json!({"name": "east", "addresses": [addresses[0]], "local": ["home", "later"]});
    let token = admin(east, "POST", "v1/site/token", &first);
    let second = json!({"token": token["token"], "name": "west", "addresses": [addresses[1]]});
    admin(west, "POST", "v1/site/join", &second);
    admin(east, "POST", "v1/site/share", &json!({"bucket": "later"}));
    share_rule(&servers[0]);
    settle(&clients);
    disconnect(&clients);
    must_put(east, "plain/both", b"east");
    must_put(west, "plain/both", b"west");
    connect(&clients, addresses.each_ref().map(String::as_str));
    settle(&clients);
    disconnect(&clients);
    must_put(east, "plain/key", &[b'w'; 9_000]);
    must_have_buckets(&clients);
    servers.into_iter().for_each(Server::stop);
    archive(&sites);
}

#[test]
fn stored_sites_keep_their_local_buckets_and_their_losers() {
    let mut sites = unpack(18);
    let addresses = sites.each_mut().map(listen);
    let servers = sites.each_ref().map(Site::start);
    let clients = servers.each_ref().map(as_released);
    let [east, west] = &clients;
    must_have_buckets(&clients);
    clients.iter().for_each(clock::accept);
    send(west, &Call::new("DELETE", "plain/both"), 204);
    connect(&clients, addresses.each_ref().map(String::as_str));
    settle(&clients);
    assert_eq!(get(west, "plain/key"), "w".repeat(9_000));
    for bucket in ["later", "plain"] {
        let path = format!("v1/buckets/{bucket}/digest");
        assert_eq!(get(east, &path), get(west, &path));
        assert!(get(east, &path).contains(r#""count":1"#));
    }
    servers.into_iter().for_each(Server::stop);
}
