//! Versions that cannot be copied.

use cairn_compat_suite::checksums::{base64, content_md5, etag};
use cairn_tests::tools::must_run;

use super::bucket::{
    BUCKET, current, deny_writes, must, object, put, remove_setting, status, versions, write,
};
use super::pair::{Pair, caught_up, site, wait_for};

/// Returns the key, the version and the code of each failure that the command line lists.
fn listed(pair: &Pair<'_>) -> Vec<String> {
    let shown = must_run(&mut pair.source.admin(&["replication", "failures", BUCKET]));
    let failure = |line: &str| match line.split('\t').collect::<Vec<_>>()[..] {
        ["arn:aws:s3:::far/photos", key, version, _, code, _] => {
            Some(format!("{key} {version} {code}"))
        }
        _ => None,
    };
    shown.lines().filter_map(failure).collect()
}

#[test]
fn failures_stay_listed_over_a_restart_and_a_retry_keeps_the_current_version() {
    let sites = [site(), site()];
    let mut pair = Pair::with_rule(&sites);
    must(pair.there(), &deny_writes("denied/*"));
    let alone = put(pair.here(), "denied/alone", "alone");
    let older = put(pair.here(), "denied/twice", "older");
    // minio#16463: objects with a key of the client are skipped in silence.
    let (name, key) = ("x-amz-server-side-encryption-customer", [7; 32]);
    let secret = object("PUT", "secret")
        .header(&format!("{name}-algorithm"), "AES256")
        .header(&format!("{name}-key"), &base64(&key))
        .header(&format!("{name}-key-md5"), &content_md5(&key));
    let secret = write(pair.here(), &secret.body("secret"));
    put(pair.here(), "allowed", "no failure holds this up");
    assert_eq!(caught_up(pair.here()).failures, 3);
    assert_eq!(versions(pair.there()).len(), 1);

    // rustfs#3421: failures are forgotten at a restart.
    pair.kill_and_start_source();
    let secret = format!("secret {secret} SSECNotReplicable");
    let expected = [
        format!("denied/alone {alone} AccessDenied"),
        format!("denied/twice {older} AccessDenied"),
        secret.clone(),
    ];
    assert_eq!(listed(&pair), expected);
    assert_eq!(status(pair.here(), "denied/alone"), "FAILED");

    remove_setting(pair.there(), "policy");
    put(pair.here(), "denied/twice", "newer");
    caught_up(pair.here());
    must_run(&mut pair.source.admin(&["replication", "retry", BUCKET]));
    wait_for(pair.here(), "one failure is left", |numbers| {
        numbers.failures == 1
    });
    assert_eq!(listed(&pair), [secret]);
    assert_eq!(status(pair.here(), "denied/alone"), "COMPLETED");
    // minio#12483: the sites disagree about the newest version.
    for (key, text) in [("denied/alone", "alone"), ("denied/twice", "newer")] {
        assert_eq!(current(pair.there(), key).as_deref(), Some(text));
    }
    let (there, older) = (versions(pair.there()), etag(b"older"));
    assert!(there.iter().any(|one| one.contains(&older)), "{there:?}");
    assert_eq!(current(pair.there(), "secret"), None);
}
