//! The source loses data, and gets it back from its replicas and from a backup.

use cairn_tests::backups::{backup, with_key_copy};
use cairn_tests::damage;
use cairn_tests::random::Random;
use cairn_tests::tools::{must_fail, must_run};
use cairn_world::sim::seeded_bytes;

use super::bucket::{self, BUCKET, must, object, put, send, write};
use super::pair::{Pair, caught_up, site};

/// Returns bytes that shrink to half of their length.
fn content(seed: u64) -> Vec<u8> {
    let random = seeded_bytes(seed, 300_000);
    random.iter().map(|byte| b'a' + byte % 16).collect()
}

#[test]
#[ignore = "long: a_replica_heals_the_parts_of_an_encrypted_object_unless_it_is_lost_too covers the job"]
fn lost_data_is_healed_from_a_replica_or_a_backup_and_the_rest_is_named() {
    let sites = [site(), site()];
    let mut pair = Pair::with_buckets(&sites);
    let encrypted = |key, seed| {
        let call = object("PUT", key).header("x-amz-server-side-encryption", "AES256");
        call.body(content(seed))
    };
    put(pair.here(), "saved", content(0));
    write(pair.here(), &encrypted("saved-encrypted", 1));
    must_run(
        &mut pair
            .source
            .admin(&["bucket", "compression", BUCKET, "on", "--wait"]),
    );
    let said = must_run(&mut pair.source.admin(&["bucket", "compression", BUCKET]));
    assert!(
        !said.contains("\t0 B compressed") && !said.contains("still looking"),
        "{said}"
    );
    must_run(&mut pair.source.admin(&["bucket", "compression", BUCKET, "off"]));
    let mut create = backup(&pair.source, "create");
    must_run(with_key_copy(
        create.arg(sites[0].home().join("backups")),
        &sites[0].directories[0],
    ));
    put(pair.here(), "nowhere", content(4));
    must(pair.here(), &bucket::rule(""));
    put(pair.here(), "copied", content(2));
    write(pair.here(), &encrypted("copied-encrypted", 3));
    caught_up(pair.here());

    // The start would drop damaged records at the end of a segment, so the server keeps running.
    for segment in damage::segments(&sites[0].directories[0]) {
        for at in damage::blocks_with_data(&segment)
            .iter()
            .skip(8)
            .step_by(16)
        {
            damage::flip_bit_in_block(&segment, *at, &mut Random::new(*at));
        }
    }
    assert_eq!(send(pair.here(), &object("GET", "copied")).status, 422);
    let verify = ["replication", "verify", BUCKET];
    let said = must_fail(&mut pair.source.admin(&verify));
    assert!(!said.contains(" 0 different"), "{said}");

    let job = ["job", "submit", "verify", "s3://photos", "--repair"];
    must_fail(pair.source.admin(&job).args(["--name", "heal", "--wait"]));
    let report = must_run(&mut pair.source.admin(&["job", "show", "heal", "--failures"]));
    for (key, expected) in [
        ("saved", "Healed from the backups in "),
        ("saved-encrypted", "Healed from the backups in "),
        ("copied", "Healed from the replica in "),
        ("copied-encrypted", "Healed from the replica in "),
        ("nowhere", "no file of the backup has the data"),
    ] {
        let is_named =
            |line: &str| line.starts_with(&format!("photos,{key},")) && line.contains(expected);
        assert!(report.lines().any(is_named), "{key}: {report}");
    }
    must_run(&mut pair.source.admin(&verify));
    pair.kill_and_start_source();
    for (seed, key) in (0..).zip(["saved", "saved-encrypted", "copied", "copied-encrypted"]) {
        assert!(must(pair.here(), &object("GET", key)).body == content(seed));
    }
}
