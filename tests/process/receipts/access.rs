//! Who may keep a log and get its receipts, and where it may be written.

use cairn_compat_suite::{Call, Client};
use cairn_tests::s3::make_bucket;
use cairn_tests::server::Site;
use serde_json::{Value, json};

use super::store::*;

fn enabling(client: &Client, path: &str, settings: &Value) -> (u16, String) {
    let answer = send(
        client,
        &Call::new("PUT", &format!("v1/{path}/receipts")).body(settings.to_string()),
    );
    (answer.status, answer.text())
}

#[test]
fn a_log_needs_permissions_and_a_target_that_has_no_log() {
    let site = Site::new(1);
    let server = site.start();
    let root = &server.client;
    create(root);
    make_bucket(root, "third");
    let user =
        json!({"id": "alice", "access_key": "alices-key", "secret_key": "the-secret-of-alice"});
    must(root, &Call::new("POST", "v1/users").body(user.to_string()));
    let alice = &root.with_credentials("alices-key", "the-secret-of-alice");
    make_bucket(alice, "alices");
    let allow = |bucket: &str, effect: &str, action: &str, resource: &str| {
        let statement = json!({"Effect": effect, "Principal": "*", "Action": action, "Resource": format!("arn:aws:s3:::{resource}")});
        must(
            root,
            &Call::new("DELETE", bucket).query("publicAccessBlock", ""),
        );
        must(
            root,
            &Call::new("PUT", bucket)
                .query("policy", "")
                .body(json!({"Statement": statement}).to_string()),
        );
    };
    allow("third", "Allow", "cairn:ManageReceipts", "third");
    allow(LOGS, "Deny", "s3:PutObject", "logs/*");
    enable(&server);
    for (client, path, settings, status, why) in [
        (
            alice,
            "buckets/photos",
            json!({"to": "alices"}),
            403,
            "AccessDenied",
        ),
        (
            alice,
            "buckets/alices",
            json!({"to": LOGS}),
            403,
            "AccessDenied",
        ),
        (
            alice,
            "cluster",
            json!({"to": "alices"}),
            403,
            "AccessDenied",
        ),
        (
            alice,
            "buckets/alices",
            json!({"to": "third"}),
            400,
            "same account",
        ),
        (
            root,
            "buckets/third",
            json!({"to": "third"}),
            400,
            "cannot have receipts itself",
        ),
        (
            root,
            "buckets/third",
            json!({"to": BUCKET}),
            400,
            "cannot have receipts itself",
        ),
        (
            root,
            "buckets/logs",
            json!({"to": "third"}),
            400,
            "stores a log",
        ),
        (
            root,
            "buckets/third",
            json!({"to": "missing"}),
            404,
            "no bucket missing",
        ),
        (
            root,
            "buckets/third",
            json!({"to": LOGS, "every_seconds": 0}),
            400,
            "1 to 3600",
        ),
        (
            root,
            "buckets/photos",
            json!({"to": "third"}),
            409,
            "disable it before",
        ),
    ] {
        let refused = enabling(client, path, &settings);
        assert!(
            refused.0 == status && refused.1.contains(why),
            "{path} {settings}: {refused:?}"
        );
    }
    let position = put(root, "a");
    receipt(root, &position);
    assert_eq!(ask(alice, &position, "0").status, 403);
    allow(BUCKET, "Allow", "cairn:GetReceipt", BUCKET);
    assert_eq!(ask(alice, &position, "0").status, 200);
    assert_eq!(
        send(alice, &Call::new("DELETE", "v1/buckets/photos/receipts")).status,
        403
    );
    for path in ["v1/receipts/logs", "v1/receipts/witnesses", "v1/witness"] {
        assert_eq!(send(alice, &Call::new("GET", path)).status, 403);
    }
}
