//! Runs `cairn admin bucket`, the commands about the usage of accounts, and dry runs under quotas.

use cairn_tests::s3::{self, make_bucket, must_put};
use cairn_tests::server::Site;
use cairn_tests::tools::{must_fail, must_run};

#[test]
fn usage_is_shown_and_quotas_are_set() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "photos");
    make_bucket(&server.client, "empty");
    must_put(&server.client, "photos/a", b"twelve bytes");
    let admin = |words: &[&str]| must_run(&mut server.admin(words));

    let shown = admin(&["bucket", "usage", "photos"]);
    let line = "photos\troot\t1 objects\t1 versions\t0 delete markers\t12 bytes\tquota - bytes, - versions\n";
    assert_eq!(shown, line);
    let all = admin(&["bucket", "usage"]);
    assert!(all.starts_with("empty\t") && all.ends_with(line), "{all}");
    let accounts = admin(&["user", "usage"]);
    assert!(accounts.contains("root\troot\t1 objects"), "{accounts}");

    let set = admin(&["bucket", "quota", "photos", "--bytes", "1KiB"]);
    assert!(set.ends_with("quota 1024 bytes, - versions\n"), "{set}");
    let large = s3::put("photos/b", vec![7; 2_000]);
    let refused = server.client.send(&large).expect("the server answers");
    assert_eq!(refused.status, 403, "{}", refused.text());
    assert!(refused.text().contains("<Code>QuotaExceeded</Code>"));
    admin(&["bucket", "quota", "photos", "--none"]);
    must_put(&server.client, "photos/b", &[7; 2_000]);

    admin(&["user", "quota", "root", "--versions", "2"]);
    let third = s3::put("empty/c", vec![7]);
    let refused = server.client.send(&third).expect("the server answers");
    assert_eq!(refused.status, 403, "{}", refused.text());
    let unknown = must_fail(&mut server.admin(&["bucket", "usage", "nowhere"]));
    assert!(unknown.contains("NoSuchBucket"), "{unknown}");
    server.stop();
}

#[test]
fn a_dry_run_of_a_copy_agrees_with_the_copy_about_quotas() {
    let site = Site::new(1);
    let server = site.start();
    let must_send = |call| assert_eq!(s3::send_when_available(&server.client, &call).status, 200);
    let set_versioning = |status: &str| {
        let document =
            format!("<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>");
        must_send(s3::put("suspended", document.into()).query("versioning", ""));
    };
    make_bucket(&server.client, "suspended");
    set_versioning("Enabled");
    must_put(&server.client, "suspended/a", &[1; 100]);
    set_versioning("Suspended");
    make_bucket(&server.client, "annotated");
    must_put(&server.client, "annotated/a", &[1; 60]);
    let annotation = s3::put("annotated/a", vec![b'n'; 40]).query("annotation", "");
    must_send(annotation.query("annotationName", "note"));
    let file = site.home().join("file");
    let file = file.to_str().unwrap();

    // Each bucket is charged 100 bytes at the start.
    let cases = [
        ("suspended", "199", file, "a", false),
        ("suspended", "200", file, "a", true),
        ("suspended", "200", file, "a", true),
        ("annotated", "199", "s3://annotated/a", "b", false),
        ("annotated", "100", file, "a", true),
    ];
    for (byte, (bucket, quota, from, key, fits)) in (2..).zip(cases) {
        std::fs::write(file, [byte; 100]).unwrap();
        must_run(&mut server.admin(&["bucket", "quota", bucket, "--bytes", quota]));
        let to = format!("s3://{bucket}/{key}");
        for options in [&["--dry-run"][..], &[]] {
            let mut copy = server.command("cp", &[from, &to]);
            let output = copy.args(options).output().unwrap();
            assert_eq!(output.status.success(), fits, "{copy:?}: {output:?}");
        }
    }
    server.stop();
}

#[test]
fn every_user_who_may_upload_gets_the_same_result_from_a_dry_run() {
    let site = Site::new(1);
    let server = site.start();
    let admin = |words: &str| must_run(&mut server.admin(&words.split(' ').collect::<Vec<_>>()));
    let command = |user: &str, name, words: &[&str]| {
        let mut command = server.command(name, words);
        command.env("CAIRN_ROOT_ACCESS_KEY", user);
        command.env("CAIRN_ROOT_SECRET_KEY", "long-secret");
        command
    };
    admin("user add acme --access-key acme --secret-key long-secret");
    for user in ["readwrite", "writeonly"] {
        admin(&format!(
            "user add {user} --account acme --access-key {user} --secret-key long-secret"
        ));
        admin(&format!(
            "policy attach {user} --user {user} --account acme"
        ));
    }
    must_run(&mut command("acme", "mb", &["s3://acme"]));
    let file = site.home().join("file");
    let file = file.to_str().unwrap();

    // The last column is the outcome, and each upload has 100 bytes.
    let cases = [
        ("acme", 99, "a", false),
        ("acme", 100, "a", true),
        ("readwrite", 199, "b", false),
        ("readwrite", 100, "a", true),
        ("writeonly", 199, "b", false),
        ("writeonly", 200, "b", true),
    ];
    for (byte, (user, quota, key, fits)) in (1..).zip(cases) {
        std::fs::write(file, [byte; 100]).unwrap();
        admin(&format!("user quota acme --bytes {quota}"));
        for options in [&["--dry-run"][..], &[]] {
            let mut copy = command(user, "cp", &[file, &format!("s3://acme/{key}")]);
            let output = copy.args(options).output().unwrap();
            assert_eq!(output.status.success(), fits, "{copy:?}: {output:?}");
        }
    }
    server.stop();
}
