//! Targets and rules are added, limited and removed.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_compat_suite::checksums::Algorithm;
use cairn_compat_suite::{Call, Client};
use cairn_tests::patience::Stopwatch;
use cairn_tests::s3::make_bucket;
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{must_fail, must_run};

use super::bucket::{
    self, BUCKET, assert_equal, current, delete, deny_writes, must, object, put, remove_setting,
    rule, send, setting, status, versions,
};
use super::pair::{Numbers, Pair, add_target, caught_up, numbers, site, wait_for, wait_until};

/// Checks that the rule is refused with these words, and is not stored.
fn assert_refused(source: &Client, words: &[&str]) {
    let response = send(source, &rule(""));
    let text = response.text();
    assert_eq!(response.status, 400, "{text}");
    assert!(words.iter().all(|word| text.contains(word)), "{text}");
    let stored = send(source, &Call::new("GET", BUCKET).query("replication", ""));
    assert_eq!(stored.status, 404, "{}", stored.text());
}

#[test]
fn a_rule_needs_a_test_object_to_begin_and_has_no_effect_after_its_removal() {
    let sites = [site(), site()];
    let mut pair = Pair::start(&sites);
    let (here, there) = (pair.here().clone(), pair.there().clone());
    // rustfs#3228: the setup reports success and copies nothing.
    bucket::create(&here);
    assert_refused(&here, &["NoSuchBucket"]);
    make_bucket(&there, BUCKET);
    assert_refused(&here, &["must have versioning enabled"]);
    bucket::enable_versioning(&there);
    must(&there, &deny_writes("*"));
    assert_refused(&here, &["Writing a test object", "AccessDenied"]);
    remove_setting(&there, "policy");
    must(&here, &rule(""));
    put(&here, "kept", "copied");
    pair.assert_all_arrives();

    // minio#20080, minio#21594: deletions still spread after the removal, in either direction.
    remove_setting(&here, "replication");
    delete(&here, "kept");
    put(&here, "between", "not copied");
    must(&here, &rule(""));
    put(&here, "witness", "copied by the next rule");
    caught_up(&here);
    assert_eq!(current(&there, "kept").as_deref(), Some("copied"));
    assert_eq!(versions(&there).len(), 2);
    assert_eq!(status(&here, "between"), "");

    // minio#16265: a dead site cannot be removed.
    pair.kill_target();
    put(&here, "waits", "for a target that never returns");
    let remove = || pair.source.admin(&["target", "remove", "far"]);
    let refusal = must_fail(&mut remove());
    assert!(refusal.contains(BUCKET), "{refusal}");
    remove_setting(&here, "replication");
    assert_refused(&here, &["cannot be reached"]);
    must_run(&mut remove());
    assert_eq!(versions(&here).len(), 5);
}

/// minio#13106, rustfs#3398: existing objects are not copied. minio#17028: the progress is wrong.
#[test]
fn existing_objects_are_copied_once_with_exact_numbers() {
    let sites = [site(), site()];
    let pair = Pair::with_buckets(&sites);
    for number in 0..60 {
        put(
            pair.here(),
            &format!("{}", number % 40),
            format!("{number:10}"),
        );
    }
    delete(pair.here(), "7");
    must(pair.here(), &rule(""));
    put(pair.here(), "new", "0123456789");
    caught_up(pair.here());
    assert_eq!(versions(pair.there()).len(), 1);
    assert_eq!(status(pair.here(), "0"), "");

    let ended = must_run(&mut pair.source.admin(&[
        "replication",
        "copy-existing",
        BUCKET,
        "--wait",
        "--json",
    ]));
    let ended: serde_json::Value = serde_json::from_str(&ended).unwrap();
    assert!(ended["rules"][0]["pass"]["ended"].is_string(), "{ended}");
    let numbers = pair.assert_all_arrives();
    assert_eq!((numbers.copied_versions, numbers.copied_bytes), (62, 610));
    let pass = numbers.pass.expect("a pass");
    assert_eq!(pass.purpose, "existing");
    assert_eq!((pass.versions, pass.bytes), (62, 610));
    assert_eq!((pass.total_versions, pass.total_bytes), (62, 610));
    assert_eq!(status(pair.here(), "0"), "COMPLETED");

    // A new rule has no rows of the replicas, and has to find them in the target.
    remove_setting(pair.here(), "replication");
    put(pair.here(), "between", "no rule");
    let existing =
        "<ExistingObjectReplication><Status>Enabled</Status></ExistingObjectReplication>";
    must(pair.here(), &rule(existing));
    wait_for(pair.here(), "the pass ends", Numbers::has_ended_pass);
    assert_eq!(assert_equal(pair.here(), pair.there()), 63);
}

/// minio/operator#2390: replicas name KMS keys that the target lacks.
#[test]
fn replicas_get_the_kms_key_of_the_rule_which_the_target_must_have() {
    const KEY_ID: &str = "x-amz-server-side-encryption-aws-kms-key-id";
    let sites = [site(), site()];
    let pair = Pair::with_buckets(&sites);
    let rules = setting(
        "replication",
        "<ReplicationConfiguration><Role></Role><Rule><Status>Enabled</Status><Prefix></Prefix>\
         <SourceSelectionCriteria><SseKmsEncryptedObjects><Status>Enabled</Status></SseKmsEncryptedObjects>\
         </SourceSelectionCriteria><Destination><Bucket>arn:aws:s3:::far/photos</Bucket><EncryptionConfiguration>\
         <ReplicaKmsKeyID>far-key</ReplicaKmsKeyID></EncryptionConfiguration></Destination></Rule>\
         </ReplicationConfiguration>",
    );
    let refusal = send(pair.here(), &rules).text();
    assert!(refusal.contains("KMS.NotFoundException"), "{refusal}");

    must_run(&mut pair.source.admin(&["kms-key", "create", "near-key"]));
    must_run(&mut pair.target.admin(&["kms-key", "create", "far-key"]));
    must(pair.here(), &rules);
    let secret = object("PUT", "secret").header("x-amz-server-side-encryption", "aws:kms");
    must(pair.here(), &secret.header(KEY_ID, "near-key").body("text"));
    assert_eq!(caught_up(pair.here()).failures, 0);
    let replica = must(pair.there(), &object("GET", "secret"));
    let key = replica.header(KEY_ID).expect("a key");
    assert!(key.ends_with("far-key"), "{key}");
    assert_eq!(replica.text(), "text");
}

#[test]
fn a_target_can_do_without_tags() {
    let sites = [site(), site()];
    let pair = Pair::with_buckets(&sites);
    must_run(pair.add_target().arg("--omit-tags"));
    must(pair.here(), &rule(""));
    must(
        pair.here(),
        &object("PUT", "k")
            .header("x-amz-tagging", "a=b")
            .body("text"),
    );
    caught_up(pair.here());
    let tags = "<Tagging><TagSet><Tag><Key>c</Key><Value>d</Value></Tag></TagSet></Tagging>";
    must(
        pair.here(),
        &bucket::with_body(object("PUT", "k").query("tagging", ""), tags),
    );
    pair.assert_all_arrives();
    let there = must(pair.there(), &object("GET", "k").query("tagging", "")).text();
    assert!(!there.contains("<Key>"), "{there}");
    assert_eq!(status(pair.here(), "k"), "COMPLETED");
}

/// minio#16858, rustfs#1723: the bandwidth limit has no effect.
#[test]
fn the_bytes_on_the_line_keep_to_the_bandwidth_limit() {
    const RATE: u64 = 1_000_000;
    /// A short body is sent in one piece, and the next one waits for it.
    const BURST: u64 = 256 << 10;
    let sites = [site(), site()];
    let pair = Pair::with_buckets(&sites);
    must_run(pair.add_target().args(["--bandwidth", "1MB"]));
    must(pair.here(), &rule(""));
    let (watch, before) = (Stopwatch::start(), pair.relay.sent());
    put(pair.here(), "long", vec![1; 1 << 20]);
    for number in 0..8 {
        put(pair.here(), &format!("short/{number}"), vec![2; 128 << 10]);
    }
    // A slow machine only sends less.
    wait_until("all bytes have passed", || {
        let (sent, passed) = (pair.relay.sent() - before, watch.elapsed());
        let allowed = BURST + (RATE as f64 * passed.as_secs_f64()) as u64;
        assert!(sent <= allowed, "{sent} bytes in {passed:?}");
        sent >= 2 << 20
    });
    pair.assert_all_arrives();
}

/// Returns the SHA-1 of the certificate of a site.
fn thumbprint(site: &Site) -> String {
    let file = site.certificate().expect("the site uses HTTPS");
    let text = std::fs::read_to_string(file).expect("the certificate is readable");
    let lines = text
        .lines()
        .skip_while(|line| !line.starts_with('-'))
        .skip(1);
    let encoded: String = lines.take_while(|line| !line.starts_with('-')).collect();
    let decode = |text: String| STANDARD.decode(text).expect("Base64");
    hex::encode(decode(Algorithm::Sha1.of(&decode(encoded))))
}

/// rustfs#5148: one of two channels refuses a private certificate.
#[test]
fn a_private_certificate_is_trusted_by_its_thumbprint() {
    let (near, mut far) = (site(), site());
    far.arguments.push("--tls-self-signed".to_owned());
    let (source, target) = (near.start(), far.start());
    let add = || add_target(&source, &target.endpoint, &target.client);
    for options in [&[][..], &["--thumbprint", &"0".repeat(40)]] {
        let refusal = must_fail(add().args(options));
        assert!(refusal.contains("certificate"), "{refusal}");
    }
    must_run(add().args(["--thumbprint", &thumbprint(&far)]));
    bucket::create(&source.client);
    bucket::create(&target.client);
    must(&source.client, &rule(""));
    put(&source.client, "short", "signed");
    put(&source.client, "long", vec![1; 1 << 20]);
    delete(&source.client, "short");
    caught_up(&source.client);
    assert_eq!(assert_equal(&source.client, &target.client), 3);
}

/// Gives the other store a marked access key for the bucket, and returns a client with it.
fn admit_peer(server: &Server<'_>) -> Client {
    let (access_key, secret_key) = ("PEERACCESS", "the-secret-of-the-peer");
    let keys = ["--access-key", access_key, "--secret-key", secret_key];
    must_run(server.admin(&["user", "add", "peer"]).args(keys));
    must_run(&mut server.admin(&["replication", "key", "add", access_key, "--from", "far"]));
    let policy = serde_json::json!({"Version": "2012-10-17", "Statement": [{
        "Effect": "Allow", "Principal": {"CanonicalUser": "peer"}, "Action": "s3:*",
        "Resource": ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"],
    }]});
    must(&server.client, &setting("policy", &policy.to_string()));
    server.client.with_credentials(access_key, secret_key)
}

#[test]
fn two_stores_that_replicate_to_each_other_do_not_loop() {
    let sites = [site(), site()];
    let pair = Pair::with_buckets(&sites);
    let (one, other) = (pair.here(), pair.there());
    // One rule even asks for replicas to be sent on.
    let replicas = "<SourceSelectionCriteria><ReplicaModifications><Status>Enabled</Status></ReplicaModifications>\
                    </SourceSelectionCriteria>";
    for (from, to) in [(&pair.source, &pair.target), (&pair.target, &pair.source)] {
        must_run(&mut add_target(from, &to.endpoint, &admit_peer(to)));
    }
    must(one, &rule(""));
    must(other, &rule(replicas));
    // A replica is a change of its store, so whatever it causes there has arrived after the second round.
    let settle = || {
        for client in [one, other, one, other] {
            caught_up(client);
        }
    };
    // rook#13969: the way back fails.
    put(one, "first", "of one");
    put(other, "second", "of the other");
    put(one, "deleted", "of one");
    delete(one, "deleted");
    settle();
    // minio/mc#4627, ceph#22660: a deletion causes an endless loop.
    assert_eq!(assert_equal(one, other), 4);

    // minio#18916: reading a file creates versions without end.
    for (key, source, target) in [("first", one, other), ("second", other, one)] {
        assert_eq!(current(source, key), current(target, key));
        assert_eq!(status(source, key), "COMPLETED");
        assert_eq!(status(target, key), "REPLICA");
    }
    settle();
    assert_eq!(assert_equal(one, other), 4);
    assert_eq!([one, other].map(|one| numbers(one).copied_versions), [3, 1]);

    // Each object is deleted at the store that has not written it.
    delete(other, "first");
    delete(one, "second");
    settle();
    assert_eq!(assert_equal(one, other), 6);
}

/// Creates the call that replicates one bucket to another bucket of the target `far`.
fn rule_between(from: &str, to: &str) -> Call {
    let document = format!(
        "<ReplicationConfiguration><Role></Role><Rule><ID>all</ID><Status>Enabled</Status><Priority>1</Priority><Filter></Filter>\
         <DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication>\
         <Destination><Bucket>arn:aws:s3:::far/{to}</Bucket></Destination></Rule></ReplicationConfiguration>"
    );
    bucket::with_body(Call::new("PUT", from).query("replication", ""), &document)
}

/// Lets every change go around a ring twice, and checks the numbers of versions and of delete markers in each bucket.
fn settle_ring(client: &Client, ring: &[&str], expected: [usize; 2]) {
    for name in ring.iter().cycle().take(2 * ring.len() + 1) {
        let numbers = Call::new("GET", &format!("v1/buckets/{name}/replication"));
        wait_until("nothing is pending", || {
            must(client, &numbers)
                .text()
                .contains(r#""pending_changes":0"#)
        });
    }
    for name in ring {
        let listing = must(client, &Call::new("GET", name).query("versions", "")).text();
        let counts = ["<Version>", "<DeleteMarker>"].map(|tag| listing.matches(tag).count());
        assert_eq!(counts, expected, "{listing}");
    }
}

#[test]
fn changes_without_marked_keys_pass_each_bucket_of_a_ring_once() {
    let site = site();
    let server = site.start();
    let client = &server.client;
    must_run(&mut add_target(&server, &server.endpoint, client));
    let get =
        |path: &str, parameter| must(client, &Call::new("GET", path).query(parameter, "")).text();
    let set = |path: &str, parameter, document: &str| {
        must(
            client,
            &bucket::with_body(Call::new("PUT", path).query(parameter, ""), document),
        );
    };
    for ring in [&["east", "west"][..], &["one", "two", "three"]] {
        for name in ring {
            must(
                client,
                &Call::new("PUT", name).header("x-amz-bucket-object-lock-enabled", "true"),
            );
        }
        for (from, to) in ring.iter().zip(ring.iter().cycle().skip(1)) {
            must(client, &rule_between(from, to));
        }
        let (first, second) = (format!("{}/key", ring[0]), format!("{}/key", ring[1]));
        let settle = |versions, markers| settle_ring(client, ring, [versions, markers]);
        must(client, &Call::new("PUT", &first).body("old"));
        // A client that knows the destination's fingerprint still cannot keep its write from the destination.
        let versioning = must(client, &Call::new("GET", ring[1]).query("versioning", ""));
        let forged = format!(
            "route:{}",
            versioning.header("cairn-route-fingerprint").unwrap()
        );
        must(
            client,
            &Call::new("PUT", &first)
                .header("cairn-replica-route", &forged)
                .body("new"),
        );
        settle(2, 0);
        for value in ["red", "green", "blue"] {
            set(
                &second,
                "tagging",
                &format!(
                    "<Tagging><TagSet><Tag><Key>a</Key><Value>{value}</Value></Tag></TagSet></Tagging>"
                ),
            );
        }
        set(
            &second,
            "legal-hold",
            "<LegalHold><Status>ON</Status></LegalHold>",
        );
        settle(2, 0);
        for key in ring.iter().map(|name| format!("{name}/key")) {
            assert_eq!(must(client, &Call::new("GET", &key)).text(), "new");
            assert!(
                get(&key, "tagging").contains("blue") && get(&key, "legal-hold").contains("ON")
            );
        }
        must(client, &Call::new("DELETE", &second));
        settle(2, 1);
    }
}
