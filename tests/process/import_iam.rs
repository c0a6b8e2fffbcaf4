//! Users of MinIO keep their keys and permissions in Cairn.

use std::path::Path;

use cairn_compat_suite::Call;
use cairn_s3::Timestamp;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{must_fail, must_run};
use cairn_world::Clock as _;
use cairn_world::real::RealClock;
use serde_json::{Value, json};

/// What `mc admin cluster iam export` writes.
const FILES: [(&str, &str); 6] = [
    (
        "policies.json",
        r#"{"photos":{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["admin:ServerInfo"]},
            {"Effect":"Allow","Action":["s3:GetObject","s3:ListBucket"],"Resource":["arn:aws:s3:::photos/*"]}]}}"#,
    ),
    (
        "users.json",
        r#"{"anna":{"secretKey":"anna-secret","status":"enabled"},
            "bert":{"secretKey":"bert-secret","status":"enabled"},
            "carl":{"secretKey":"carl-secret","status":"disabled"}}"#,
    ),
    (
        "groups.json",
        r#"{"readers":{"version":1,"status":"enabled","members":["bert","carl"]}}"#,
    ),
    (
        "user_mappings.json",
        r#"{"anna":{"version":1,"policy":"photos"}}"#,
    ),
    (
        "group_mappings.json",
        r#"{"readers":{"version":1,"policy":"photos"}}"#,
    ),
    (
        "svcaccts.json",
        r#"{"annaskey":{"parent":"anna","secretKey":"annaskey-secret","claims":{},"sessionPolicy":null,"status":"on"},
            "annaslimitedkey":{"parent":"anna","secretKey":"annaslimitedkey-secret","claims":{},"status":"on",
                "sessionPolicy":{"Version":"2012-10-17","Statement":[
                    {"Effect":"Allow","Action":["s3:GetObject","s3:PutObject"],"Resource":["arn:aws:s3:::photos/b"]}]}},
            "rootskey":{"parent":"minio","secretKey":"rootskey-secret","claims":{},"sessionPolicy":null,"status":"on"}}"#,
    ),
];

/// Runs an import that leaves out parts of policies, and accepts that. Returns what the command says.
fn accepted(server: &Server<'_>, import: &mut std::process::Command) -> String {
    let said = must_fail(import);
    assert!(said.contains("open\tpolicy\t"), "{said}");
    must_run(&mut server.admin(&["omission", "accept", "--all"]));
    said
}

#[test]
fn users_of_minio_keep_their_keys_and_permissions() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "photos");
    must_put(&server.client, "photos/a", b"a");
    let folder = site.home().join("iam-assets");
    std::fs::create_dir(&folder).expect("a new folder");
    for (name, content) in FILES {
        std::fs::write(folder.join(name), content).expect("a file");
    }
    let path = folder.to_str().expect("a path in UTF-8");
    let import = || server.admin(&["import-iam", "--account", "root", path]);
    let first = accepted(&server, &mut import());
    assert!(first.contains("added user anna"), "{first}");
    let again = must_run(&mut import());
    assert!(again.contains("kept user anna"), "{again}");
    assert!(!again.contains("added "), "{again}");

    let status = |key: &str, call: &Call| {
        let secret = format!("{key}-secret");
        let client = server.client.with_credentials(key, &secret);
        client.send(call).expect("the server answers").status
    };
    let (read, write) = (
        Call::new("GET", "photos/a"),
        Call::new("PUT", "photos/b").body("b"),
    );
    for (key, reads, writes) in [
        ("anna", 200, 403),
        ("bert", 200, 403),
        ("carl", 403, 403),
        ("annaskey", 200, 403),
        ("rootskey", 200, 200),
    ] {
        assert_eq!(
            (status(key, &read), status(key, &write)),
            (reads, writes),
            "{key}"
        );
    }

    // For MinIO, all objects of a bucket stand for the bucket too.
    let list = Call::new("GET", "photos");
    assert_eq!(status("anna", &list), 200);
    // So do the actions for objects for those on their versions.
    let version = Call::new("GET", "photos/a").query("versionId", "null");
    assert_eq!(status("anna", &version), 200);
    // A key with a policy of its own may do what both policies allow.
    must_put(&server.client, "photos/b", b"b");
    let read_b = Call::new("GET", "photos/b");
    let limited = [&read, &read_b, &write, &list].map(|call| status("annaslimitedkey", call));
    assert_eq!(limited, [403, 200, 403, 403]);

    let orphan = r#"{"ldapskey":{"parent":"uid=x","secretKey":"ldapskey-secret","claims":{"ldapUser":"uid=x"}}}"#;
    std::fs::write(folder.join("svcaccts.json"), orphan).expect("a file");
    let refused = must_fail(&mut import());
    assert!(refused.contains("open\taccess-key\tldapskey"), "{refused}");
    server.stop();
}

/// Writes an export with the given files. The others are empty.
fn export(folder: &Path, files: &[(&str, &str)]) -> String {
    std::fs::create_dir_all(folder).expect("a new folder");
    for (name, content) in files {
        std::fs::write(folder.join(name), content).expect("a file");
    }
    folder.to_str().expect("a path in UTF-8").to_owned()
}

/// Returns the statuses of calls with an access key.
fn statuses<const N: usize>(server: &Server<'_>, key: &str, calls: [Call; N]) -> [u16; N] {
    let client = server
        .client
        .with_credentials(key, &format!("{key}-secret"));
    calls.map(|call| client.send(&call).expect("the server answers").status)
}

/// Returns a point in time as MinIO writes it.
fn seconds_from_now(seconds: i64) -> String {
    let now = RealClock::new().wall();
    Timestamp::from_millis(now.saturating_add_signed(seconds * 1_000)).to_iso8601()
}

/// The access keys that end in [`import_keys`], of a user and of the root user, with and without policies of their own.
const ENDING: [&str; 4] = ["inherits", "limited", "rootskey", "rootslimited"];

/// Imports access keys that end at a point in time, one that never ends, and one that has ended. Returns what the command
/// says.
fn import_keys(server: &Server<'_>, folder: &Path, end: &str) -> String {
    let limited = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:Get*"],"Resource":["arn:aws:s3:::*"]}]}"#;
    let over = seconds_from_now(-86_400);
    let keys = [
        ("inherits", "anna", "null", end),
        ("limited", "anna", limited, end),
        ("rootskey", "minio", "null", end),
        ("rootslimited", "minio", limited, end),
        ("endless", "anna", "null", NEVER),
        ("over", "anna", "null", over.as_str()),
    ];
    let keys = keys.map(|(name, parent, own, end)| {
        format!(
            r#""{name}":{{"parent":"{parent}","secretKey":"{name}-secret","sessionPolicy":{own},"status":"on","expiration":"{end}"}}"#
        )
    });
    let path = export(
        folder,
        &[
            ("policies.json", ALL),
            (
                "users.json",
                r#"{"anna":{"secretKey":"anna-secret","status":"enabled"}}"#,
            ),
            (
                "user_mappings.json",
                r#"{"anna":{"version":1,"policy":"all"}}"#,
            ),
            ("svcaccts.json", &format!("{{{}}}", keys.join(","))),
        ],
    );
    must_run(&mut server.admin(&["import-iam", "--account", "root", &path]))
}

#[test]
fn access_keys_end_when_they_did_in_minio() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "photos");
    must_put(&server.client, "photos/a", b"a");
    let folder = site.home().join("iam-assets");
    let import = |end: &str| import_keys(&server, &folder, end);
    let read = |name: &str| statuses(&server, name, [Call::new("GET", "photos/a")]);

    // An earlier release has created the keys without an end.
    import(NEVER);
    let said = import(&seconds_from_now(3_600));
    assert!(
        said.contains("left access key over: it ended at "),
        "{said}"
    );
    assert!(said.contains("access key limited ends at "), "{said}");
    for name in ENDING.iter().chain(&["anna", "endless"]) {
        assert_eq!(read(name), [200], "{name}");
    }
    assert_eq!(read("over"), [403]);

    // Such a key cannot remove its end, whatever its user may do.
    let attach = ["policy", "attach", "IAMFullAccess", "--user", "anna"];
    must_run(&mut server.admin(&[&attach[..], &["--account", "root"]].concat()));
    let remove = Call::new("POST", "v1/iam/UpdateAccessKey")
        .body(r#"{"UserName":"inherits","AccessKeyId":"inherits","Expiration":"never"}"#);
    assert_eq!(statuses(&server, "inherits", [remove]), [403]);

    import(&seconds_from_now(1));
    for name in ENDING {
        eventually("the key ends", HANG_LIMIT, || match read(name) {
            [403] => Ok(()),
            other => Err(format!("{name}: {other:?}")),
        });
        let everything = [
            Call::new("GET", "photos/a"),
            Call::new("GET", ""),
            Call::new("PUT", "photos/b"),
        ];
        assert_eq!(statuses(&server, name, everything), [403; 3], "{name}");
    }
    let again = import(&seconds_from_now(-1));
    assert!(again.contains("disabled access key limited"), "{again}");
    assert_eq!(read("endless"), [200]);
    server.stop();
}

/// How MinIO writes that a key does not end.
const NEVER: &str = "1970-01-01T00:00:00Z";
const ALL: &str = r#"{"all":{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]}]}}"#;

#[test]
fn policies_keep_what_cairn_can_keep() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "photos");
    must_put(&server.client, "photos/a", b"a");
    let policies = r#"{
        "read photos": {"Version":"2012-10-17","Statement":[{"Sid":"read all of it","Effect":"Allow",
            "Action":["s3:GetObject","lambda:InvokeFunction","sqs:*"],"Resource":["arn:aws:s3:::photos/*","arn:aws:sqs:::jobs"]}]},
        "not deleted": {"Version":"2012-10-17","Statement":[
            {"Effect":"Allow","NotAction":["s3:Delete*","lambda:*"],"Resource":["*"]},
            {"Effect":"Deny","Action":["s3:PutObject","sqs:SendMessage"],"Resource":["arn:aws:s3:::photos/*"],
                "Condition":{"StringEquals":{"jwt:groups":"x"}}}]},
        "AdministratorAccess": {"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["*"],"Resource":["*"]}]}
    }"#;
    // Editors of Windows write a byte-order mark and other line ends.
    let policies = format!("\u{feff}{}", policies.replace('\n', "\r\n"));
    let users = ["reader", "keeper", "everything"];
    let users =
        users.map(|name| format!(r#""{name}":{{"secretKey":"{name}-secret","status":"enabled"}}"#));
    let path = export(
        &site.home().join("iam-assets"),
        &[
            ("policies.json", &policies),
            ("users.json", &format!("{{{}}}", users.join(","))),
            (
                "user_mappings.json",
                r#"{"reader":{"policy":"read photos"},"everything":{"policy":"AdministratorAccess"}}"#,
            ),
            (
                "groups.json",
                r#"{"my team":{"status":"enabled","members":["keeper"]}}"#,
            ),
            (
                "group_mappings.json",
                r#"{"my team":{"policy":"not deleted"}}"#,
            ),
        ],
    );
    let said = accepted(
        &server,
        &mut server.admin(&["import-iam", "--account", "root", &path]),
    );
    for expected in [
        "added policy read photos as read-photos",
        "added policy not deleted as claim-",
        "left out of policy read photos: lambda:InvokeFunction",
        "left out of policy not deleted: the condition StringEquals jwt:groups",
    ] {
        assert!(said.contains(expected), "{expected}\n{said}");
    }
    for (name, expected) in [
        ("reader", [200, 403, 403, 403]),
        ("keeper", [200, 403, 403, 403]),
        ("everything", [200, 200, 204, 403]),
    ] {
        let calls = [
            Call::new("GET", "photos/a"),
            Call::new("PUT", "photos/b").body("b"),
            Call::new("DELETE", "photos/b"),
            Call::new("POST", "v1/iam/ListUsers").body("{}"),
        ];
        assert_eq!(statuses(&server, name, calls), expected, "{name}");
    }
    server.stop();
}

#[test]
fn a_user_with_too_many_groups_keeps_every_deny_or_is_disabled() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "photos");
    let policy = |effect: &str, action: &str| json!({ "Statement": [{ "Effect": effect, "Action": action, "Resource": "*" }] });
    let (mut groups, mut mappings) = (json!({}), json!({}));
    for number in 10..21 {
        for (kind, member) in [("allow", "fits"), ("deny", "overflows")] {
            groups[format!("{kind}{number}")] = json!({ "members": [member] });
            mappings[format!("{kind}{number}")] = json!({ "policy": kind });
        }
    }
    groups["deny20"] = json!({ "members": ["fits", "overflows"] });
    let users: Value = ["fits", "overflows"]
        .into_iter()
        .map(|name| (name, json!({ "secretKey": format!("{name}-secret") })))
        .collect();
    let policies =
        json!({ "allow": policy("Allow", "s3:*"), "deny": policy("Deny", "s3:DeleteObject") });
    let path = export(
        &site.home().join("iam-assets"),
        &[
            ("policies.json", &policies.to_string()),
            ("users.json", &users.to_string()),
            ("groups.json", &groups.to_string()),
            ("group_mappings.json", &mappings.to_string()),
            ("user_mappings.json", r#"{"overflows":{"policy":"allow"}}"#),
            (
                "svcaccts.json",
                r#"{"child":{"parent":"overflows","secretKey":"child-secret"}}"#,
            ),
        ],
    );
    must_fail(&mut server.admin(&["import-iam", "--account", "root", &path]));
    for (key, expected) in [
        ("fits", [200, 403]),
        ("overflows", [403, 403]),
        ("child", [403, 403]),
    ] {
        let calls = [Call::new("GET", "photos"), Call::new("DELETE", "photos/a")];
        assert_eq!(statuses(&server, key, calls), expected, "{key}");
    }
}

#[test]
fn withdrawn_access_is_reported_with_the_commands_that_remove_it() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "photos");
    let folder = site.home().join("iam-assets");
    let path = export(&folder, &FILES);
    let import = || server.admin(&["import-iam", "--account", "root", &path]);
    accepted(&server, &mut import());
    must_run(&mut server.admin(&["user", "add", "own", "--account", "root"]));
    export(
        &folder,
        &[
            (
                "users.json",
                r#"{"anna":{"secretKey":"another-secret"},"bert":{"secretKey":"bert-secret"}}"#,
            ),
            ("groups.json", "{}"),
            ("group_mappings.json", "{}"),
            ("svcaccts.json", "{}"),
        ],
    );
    let said = must_fail(&mut import());
    assert!(said.contains("only in Cairn: user own"), "{said}");
    for line in said.lines().filter(|line| line.starts_with("differs ")) {
        let command = line.split('`').nth(1).unwrap();
        must_run(&mut server.admin(&Vec::from_iter(command.split(' ').skip(2))));
    }
    must_run(&mut import());
    for key in ["anna", "bert", "annaskey", "rootskey"] {
        eventually(key, HANG_LIMIT, || {
            match statuses(&server, key, [Call::new("GET", "photos")]) {
                [403] => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    }
    export(
        &folder,
        &[("policies.json", &FILES[0].1.replace("photos/*", "photos/a"))],
    );
    assert!(must_fail(&mut import()).contains("differs policy photos"));
}

#[test]
fn a_key_with_another_owner_and_an_oversized_deny_are_not_passed_over() {
    let site = Site::new(1);
    let server = site.start();
    let folder = site.home().join("iam-assets");
    let path = export(&folder, &FILES);
    let import = || server.admin(&["import-iam", "--account", "root", &path]);
    accepted(&server, &mut import());
    let resources = Vec::from_iter((0..600).map(|number| format!("arn:aws:s3:::b{number}/*")));
    let large = json!({ "large": { "Statement": [{ "Effect": "Deny", "Action": "s3:*", "Resource": resources }] } });
    export(
        &folder,
        &[
            (
                "svcaccts.json",
                &FILES[5].1.replace(r#""anna""#, r#""bert""#),
            ),
            ("policies.json", &large.to_string()),
        ],
    );
    let said = must_fail(&mut import());
    assert!(said.contains("differs access key annaskey"), "{said}");
    assert!(said.contains("locks out OpenID users of large"), "{said}");
}

#[test]
fn a_repeated_import_restores_no_access_that_was_withdrawn_in_cairn() {
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "photos");
    let path = export(&site.home().join("iam-assets"), &FILES);
    let admin = |line: &str| {
        let words = line.split(' ').chain(["--account", "root"]);
        server.admin(&Vec::from_iter(words))
    };
    let import = |option: &str| admin(&format!("import-iam {path}{option}"));
    let await_status = |key: &str, expected: u16| {
        eventually(key, HANG_LIMIT, || {
            match statuses(&server, key, [Call::new("GET", "photos")]) {
                [status] if status == expected => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    };
    accepted(&server, &mut import(""));
    for (withdrawal, key) in [
        ("user remove rootskey", "rootskey"),
        ("key remove anna --user anna", "anna"),
        ("policy detach photos --user anna", "annaskey"),
        ("group leave readers bert", "bert"),
        ("policy detach photos --group readers", "bert"),
        ("user remove bert", "bert"),
    ] {
        must_run(&mut admin(withdrawal));
        await_status(key, 403);
        let said = must_fail(&mut import(""));
        assert!(said.contains("it was removed in Cairn"), "{said}");
        assert!(!said.contains("added "), "{withdrawal}: {said}");
        must_run(&mut server.admin(&["omission", "accept", "--all"]));
        must_run(&mut import(""));
        must_run(&mut import(" --restore-deleted"));
        await_status(key, 200);
    }

    let expire = json!({ "UserName": "rootskey", "AccessKeyId": "rootskey", "Expiration": seconds_from_now(3_600) });
    let call = |operation: &str, parameters: Value| {
        let call = Call::new("POST", &format!("v1/accounts/root/{operation}"));
        let response = server.client.send(&call.body(parameters.to_string()));
        response.expect("the server responds").text()
    };
    let shown = || call("ListAccessKeys", json!({ "UserName": "rootskey" }));
    call("UpdateAccessKey", expire);
    let limited = shown();
    assert!(limited.contains("Expiration"), "{limited}");
    must_run(&mut import(""));
    assert_eq!(shown(), limited);
}
