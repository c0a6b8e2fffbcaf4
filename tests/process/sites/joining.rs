use cairn_compat_suite::Call;
use cairn_tests::server::Site;
use cairn_tests::tools::{must_fail, must_run};
use serde_json::{Value, json};

use super::pair::{Pair, Place, assert_closed, join, report, token, wait_for, wait_until};
use crate::replication::bucket::{self, BUCKET, current, must, object, put, send};

#[test]
fn an_empty_site_takes_over_everything_and_both_keep_accounts_and_keys_equal() {
    let places = Place::two();
    let pair = Pair::start(&places);
    let (here, there) = (pair.here(), pair.there());
    // minio#13106, rustfs#3398: existing objects are not copied.
    must(here, &Call::new("PUT", BUCKET));
    must(here, &object("PUT", "null").body("from before versioning"));
    bucket::enable_versioning(here);
    must(here, &bucket::deny_writes("closed/*"));
    // minio/operator#2390: the other site lacks the keys of encrypted objects.
    must_run(&mut pair.east.admin(&["kms-key", "create", "photos"]));
    let encrypted = object("PUT", "secret").header("x-amz-server-side-encryption", "aws:kms");
    must(
        here,
        &encrypted
            .header("x-amz-server-side-encryption-aws-kms-key-id", "photos")
            .body("secret"),
    );
    let alice = json!({"id": "alice", "access_key": "alice-key", "secret_key": "alice-secret-key"});
    must(here, &Call::new("POST", "v1/users").body(alice.to_string()));
    let keys = must_run(
        &mut pair
            .east
            .admin(&["user", "add", "anna", "--account", "root"]),
    );
    let policy = |server: &cairn_tests::server::Server<'_>, verb| {
        must_run(&mut server.admin(&[
            "policy",
            verb,
            "AmazonS3ReadOnlyAccess",
            "--user",
            "anna",
            "--account",
            "root",
        ]));
    };
    policy(&pair.east, "attach");
    pair.join();
    pair.assert_equal();
    assert_eq!(current(there, "null").unwrap(), "from before versioning");
    assert_eq!(current(there, "secret").unwrap(), "secret");
    assert!(
        must(there, &Call::new("GET", BUCKET).query("policy", ""))
            .text()
            .contains("closed/*")
    );

    // An account has the same number in its ARNs at both sites.
    let caller = |client: &cairn_compat_suite::Client| -> Value {
        let alice = client.with_credentials("alice-key", "alice-secret-key");
        serde_json::from_slice(&must(&alice, &Call::new("GET", "v1/caller")).body).unwrap()
    };
    assert!(caller(here)["arn"].is_string() && caller(here)["arn"] == caller(there)["arn"]);

    // minio#20197, minio#19311: policies are detached, or access keys stop working.
    let keys: Vec<&str> = keys
        .lines()
        .rev()
        .filter_map(|line| line.rsplit(' ').next())
        .collect();
    let status = |client: &cairn_compat_suite::Client| {
        send(
            &client.with_credentials(keys[1], keys[0]),
            &object("GET", "null"),
        )
    };
    assert_eq!(status(there).status, 200, "{keys:?}");
    policy(&pair.west, "detach");
    wait_until("the policy is detached", || status(here).status == 403);
    must_run(
        &mut pair
            .east
            .admin(&["user", "remove", "anna", "--account", "root"]),
    );
    wait_until("the access key is gone", || {
        status(there).text().contains("InvalidAccessKeyId")
    });
}

#[test]
fn a_refusal_to_join_names_its_cause() {
    let (places, plain) = (Place::two(), Site::new(1));
    let (pair, plain) = (Pair::start(&places), plain.start());
    let refuses = |mut command: std::process::Command, why: &str| {
        let said = must_fail(&mut command);
        assert!(said.contains(why), "{said}");
    };
    let first = ["token", "--name", "east", "--address", &places[0].address()];
    refuses(plain.site(&first), "--site-listen");
    refuses(pair.east.site(&["token"]), "needs a name");
    must(pair.here(), &Call::new("PUT", BUCKET));
    let misspelt = [first.as_slice(), &["--local", "fotos"]].concat();
    refuses(pair.east.site(&misspelt), "no bucket \"fotos\"");
    let (token, address) = (token(&pair.east, &places[0]), places[1].address());

    refuses(
        join(&pair.west, &token[..60], "west", &address),
        "incomplete",
    );
    must(pair.there(), &Call::new("PUT", BUCKET));
    refuses(
        join(&pair.west, &token, "west", &address),
        "both stores have the bucket photos",
    );
    must(pair.there(), &Call::new("DELETE", BUCKET));
    // rustfs#3228: the setup reports success and copies nothing.
    refuses(
        join(&pair.west, &token, "west", &places[0].address()),
        "must answer at its addresses",
    );
    refuses(
        join(&pair.west, &token, "east", &address),
        "another site has this name",
    );
    assert!(report(pair.here()).peers.is_empty() && report(pair.there()).site.is_none());

    must_run(&mut join(&pair.west, &token, "west", &address));
    let third = Place::new();
    refuses(
        join(&third.site.start(), &token, "north", &third.address()),
        "has been used",
    );
    refuses(pair.east.site(&["remove", "east"]), "cannot remove itself");
    refuses(
        pair.east.site(&["remove", "south"]),
        "no site is named south",
    );
}

#[test]
fn a_site_is_removed_without_its_help_has_no_effect_afterwards_and_is_rebuilt_from_nothing() {
    let (places, new) = (Place::two(), Place::new());
    let mut pair = Pair::joined(&places);
    let version = put(pair.there(), "kept", "from the west");
    pair.settle();
    // minio#16265: a dead site cannot be removed alone.
    pair.set_cut(true);
    must_run(&mut pair.east.site(&["remove", "west"]));
    // minio#20080, minio#21594: deletions still spread after the removal.
    bucket::delete_version(pair.there(), "kept", &version);
    put(pair.here(), "later", "from the east");
    pair.set_cut(false);
    wait_for(pair.there(), "the site learns of its removal", |peer| {
        peer.problem
            .as_ref()
            .is_some_and(|why| why.contains("was removed"))
    });
    assert_eq!(current(pair.there(), "later"), None);
    assert_closed(&pair.west, &object("PUT", "key"), "removed");

    pair.west = new.site.start();
    must_run(&mut join(
        &pair.west,
        &token(&pair.east, &places[0]),
        "west",
        &new.address(),
    ));
    pair.assert_equal();
    assert_eq!(current(pair.there(), "kept").unwrap(), "from the west");
}

#[test]
fn a_site_names_options_that_differ_and_why_it_needs_versioning() {
    let mut places = Place::two();
    places[0].site.arguments.push("--encrypt=false".to_owned());
    places[1].site.arguments.push("--encrypt".to_owned());
    let pair = Pair::joined(&places);
    must(pair.here(), &Call::new("PUT", "plain"));
    let suspend = Call::new("PUT", "plain")
        .query("versioning", "")
        .body("<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>");
    assert!(send(pair.here(), &suspend).text().contains("is a site"));
    wait_for(pair.here(), "the options are known", |peer| {
        !peer.different_options.is_empty()
    });
    let listed = must_run(&mut pair.east.site(&["list"]));
    assert!(
        listed.contains("options: --encrypt (set only there)"),
        "{listed}"
    );
    // The objects of east are in clear text at west too.
    let encryption = Call::new("GET", BUCKET).query("encryption", "");
    assert_eq!(send(pair.there(), &encryption).status, 404);
}

#[test]
fn a_site_encrypts_once_another_site_does() {
    let mut places = Place::two();
    places[1].site.arguments.push("--encrypt".to_owned());
    let pair = Pair::joined(&places);
    wait_until("both sites encrypt", || {
        send(
            pair.here(),
            &Call::new("GET", BUCKET).query("encryption", ""),
        )
        .status
            == 200
    });
}
