//! `cairn lifecycle` changes one rule, and only objects in its folder get an expiry.

use cairn_compat_suite::Call;
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::Site;
use cairn_tests::tools::{must_fail, must_run, must_run_and_say};

use super::Store;

const MINIMUM: &str = "x-amz-transition-default-minimum-object-size";

#[test]
fn one_command_expires_a_folder_and_keeps_the_other_rules() {
    let site = Site::new(1);
    let store = Store::start(&site);
    let selections = [
        ("filter", "<Filter><Prefix>old </Prefix></Filter>"),
        ("prefix", "<Prefix>old </Prefix>"),
    ];
    for (bucket, selection) in selections {
        make_bucket(&store.server.client, bucket);
        let rule = format!(
            "<Rule><ID>own</ID><Status>Enabled</Status>{selection}<Expiration><Days>9</Days></Expiration></Rule>"
        );
        let put = Call::new("PUT", bucket)
            .query("lifecycle", "")
            .header(MINIMUM, "varies_by_storage_class");
        assert_eq!(
            store
                .send(&put.body(format!(
                    "<LifecycleConfiguration>{rule}</LifecycleConfiguration>"
                )))
                .status,
            200
        );
        let before = store.setting(bucket, "lifecycle");
        for days in [7, 30] {
            must_run(
                &mut store.cairn(&format!("lifecycle expire s3://{bucket}/tmp --days {days}")),
            );
        }
        let expires = |key: &str| {
            let path = format!("{bucket}/{key}");
            must_put(&store.server.client, &path, b"text");
            store
                .send(&Call::new("HEAD", &path))
                .header("x-amz-expiration")
                .is_some()
        };
        assert_eq!(["tmp/a", "tmp.zip"].map(expires), [true, false]);
        let shown = must_run(&mut store.cairn(&format!("lifecycle show s3://{bucket}")));
        assert_eq!(
            shown.lines().last(),
            Some("expire/tmp/\tEnabled\tPrefix=tmp/\tExpiration(Days=30)")
        );
        assert_eq!(shown.lines().count(), 2);
        let mut remove = store.cairn(&format!("lifecycle remove s3://{bucket} expire/tmp/"));
        must_run(&mut remove);
        assert!(must_fail(&mut remove).contains("no lifecycle rule"));
        let after = store.send(&Call::new("GET", bucket).query("lifecycle", ""));
        assert_eq!(
            (after.header(MINIMUM), Some(after.text())),
            (Some("varies_by_storage_class"), before)
        );
    }
    must_run(&mut store.cairn("versioning enable s3://filter"));
    let said = must_run_and_say(&mut store.cairn("lifecycle expire s3://filter --days 1"));
    assert!(said.contains("--noncurrent-days"), "{said}");
    let both = must_run(&mut store.cairn("lifecycle expire s3://filter --noncurrent-days 2"));
    assert!(
        both.contains("Expiration(Days=1), NoncurrentVersionExpiration(NoncurrentDays=2)"),
        "{both}"
    );
    for wrong in [
        "s3://filter/tmp.zip --days 1",
        "s3://filter --days 0",
        "s3://filter/*.log --days 1",
        "s3://filter",
        "s3://missing --days 1",
    ] {
        must_fail(&mut store.cairn(&format!("lifecycle expire {wrong}")));
    }
}
