//! A site that has left once, and one that has joined it with a snapshot and has returned after a removal: the data of feature
//! level 19. [`new_stores_are_united`] makes the archives in `level-19`, like those of level 10.

use super::*;

fn must_have_both(clients: &[Client; 2]) {
    for client in clients {
        for name in NAMES {
            assert_eq!(get(client, &format!("{name}/key")), name);
        }
        assert!(get(client, "v1/buckets/west/snapshots").contains(r#""state":"complete""#));
    }
}

fn join([east, west]: &[Client; 2], [first, second]: &[String; 2]) {
    let token = admin(
        east,
        "POST",
        "v1/site/token",
        &json!({"name": "east", "addresses": [first]}),
    );
    admin(
        west,
        "POST",
        "v1/site/join",
        &json!({"token": token.get("token"), "name": "west", "addresses": [second]}),
    );
}

#[test]
#[ignore = "long: it only makes the archives"]
fn new_stores_are_united() {
    let mut sites = [new_directory(), new_directory()];
    let addresses = sites.each_mut().map(listen);
    let servers = sites.each_ref().map(Site::start);
    let clients = servers.each_ref().map(as_released);
    let [east, west] = &clients;
    admin(
        east,
        "POST",
        "v1/site/token",
        &json!({"name": "former", "addresses": [NOWHERE]}),
    );
    for (client, name) in clients.iter().zip(NAMES) {
        make_bucket(client, name);
        send(client, &versioning(name, "Enabled"), 200);
        send(
            client,
            &put(&format!("{name}/key"), name.as_bytes().to_vec())
                .header("x-amz-server-side-encryption", "AES256"),
            200,
        );
    }
    admin(east, "POST", "v1/site/leave", &json!({}));
    send(
        west,
        &Call::new("PUT", "v1/buckets/west/snapshots/monday"),
        201,
    );
    join(&clients, &addresses);
    settle(&clients);
    send(east, &Call::new("DELETE", "v1/sites/west"), 200);
    join(&clients, &addresses);
    settle(&clients);
    disconnect(&clients);
    must_put(west, "east/unsent", b"text");
    must_have_both(&clients);
    servers.into_iter().for_each(Server::stop);
    archive(&sites);
}

#[test]
fn stored_sites_that_were_united_keep_the_data_of_both_and_can_return() {
    let mut sites = unpack(19);
    let addresses = sites.each_mut().map(listen);
    let servers = sites.each_ref().map(Site::start);
    let clients = servers.each_ref().map(as_released);
    let [east, _] = &clients;
    must_have_both(&clients);
    clients.iter().for_each(clock::accept);
    // The sites have not met since their upgrade.
    let removal = Call::new("DELETE", "v1/sites/west");
    send(east, &removal, 409);
    send(east, &removal.query("force", "true"), 200);
    admin(
        east,
        "PUT",
        "v1/sites/east",
        &json!({"addresses": [addresses[0]]}),
    );
    join(&clients, &addresses);
    settle(&clients);
    assert_eq!(get(east, "east/unsent"), "text");
    servers.into_iter().for_each(Server::stop);
}
