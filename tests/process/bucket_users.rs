//! Real clients do their ordinary work as a user of `cairn admin user add --bucket`, who can do nothing else.

use std::path::{Path, PathBuf};

use cairn_compat_suite::{Call, Client};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{self, Tool, must_fail, must_run, must_run_and_say};
use cairn_tests::{binary, skip};
use serde_json::{Value, json};

// Each script uploads `file`, renames `tagged` to `moved`, lists and deletes. `$0` is the client.
const CAIRN: &str = r#""$0" cp file s3://photos/; "$0" mv s3://photos/tagged s3://photos/moved
    "$0" ls s3://photos; "$0" rm s3://photos/file"#;
const AWS: &str = r#""$0" s3 cp file s3://photos/; "$0" s3 mv s3://photos/tagged s3://photos/moved
    "$0" s3 rm s3://photos --recursive --exclude moved"#;
const RCLONE: &str = r#"unset AWS_CA_BUNDLE
    export RCLONE_S3_PROVIDER=Other RCLONE_S3_ENV_AUTH=true RCLONE_S3_NO_CHECK_BUCKET=true RCLONE_S3_ENDPOINT=$AWS_ENDPOINT_URL
    "$0" copy file :s3:photos; "$0" moveto :s3:photos/tagged :s3:photos/moved; "$0" delete :s3:photos --exclude moved"#;
const S3FS: &str = r#"umask 077; echo "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" > passwd; mkdir mounted
    "$0" photos mounted -o "url=$AWS_ENDPOINT_URL,use_path_request_style,passwd_file=passwd"
    trap 'fusermount -uz mounted' EXIT
    cp file mounted/; mv mounted/tagged mounted/moved; ls mounted; rm mounted/file"#;

fn add_user(server: &Server<'_>, arguments: &[&str]) -> [String; 2] {
    let printed = must_run(server.admin(&["user", "add"]).args(arguments));
    ["access key ", "secret key "].map(|name| {
        let value = printed.lines().find_map(|line| line.strip_prefix(name));
        value.expect("the keys are printed").to_owned()
    })
}

fn status(client: &Client, call: &Call) -> u16 {
    client.send(call).expect("the server answers").status
}

/// Carries out an operation of IAM on the account root.
pub(crate) fn iam(server: &Server<'_>, operation: &str, parameters: &Value) {
    let call = Call::new("POST", &format!("v1/accounts/root/{operation}"));
    assert_eq!(
        status(&server.client, &call.body(parameters.to_string())),
        200,
        "{operation}"
    );
}

fn check_client(name: &str, program: Option<PathBuf>, script: &str) {
    let Some(program) = program else {
        return skip::missing_tool(name);
    };
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, "photos");
    let [access_key, secret_key] = add_user(&server, &["app", "--bucket", "photos"]);
    let app = server.client.with_credentials(&access_key, &secret_key);
    // aws-cli uploads this in parts.
    std::fs::write(site.home().join("file"), vec![7; 9 << 20]).expect("the file is written");
    let tagged = Call::new("PUT", "photos/tagged").header("x-amz-tagging", "kind=portrait");
    assert_eq!(status(&app, &tagged.body("text")), 200);
    let mut shell = tools::command(Path::new("sh"), site.home());
    shell.args(["-ec", script]).arg(program).envs([
        ("AWS_ACCESS_KEY_ID", &access_key),
        ("AWS_SECRET_ACCESS_KEY", &secret_key),
        ("AWS_ENDPOINT_URL", &server.endpoint),
    ]);
    must_run(&mut shell);
    let tags = app.send(&Call::new("GET", "photos/moved").query("tagging", ""));
    assert!(
        tags.expect("the server responds")
            .text()
            .contains("portrait"),
        "{script}"
    );
    for gone in ["photos/tagged", "photos/file"] {
        assert_eq!(status(&app, &Call::new("GET", gone)), 404, "{script}");
    }
    server.stop();
}

#[test]
fn cairn_works_with_read_and_write_access() {
    check_client("cairn", Some(binary::cairn().clone()), CAIRN);
}

#[test]
fn aws_cli_works_with_read_and_write_access() {
    check_client("aws-cli", Tool::AwsNewest.find(), AWS);
}

#[test]
fn rclone_works_with_read_and_write_access() {
    check_client("rclone", Tool::Rclone.find(), RCLONE);
}

#[test]
fn s3fs_works_with_read_and_write_access() {
    if std::fs::File::open("/dev/fuse").is_err() {
        return skip::machine("FUSE is not available");
    }
    check_client("s3fs", Tool::S3fs.find(), S3FS);
}

#[test]
fn a_user_has_only_the_access_that_was_named() {
    let site = Site::new(1);
    let server = site.start();
    for bucket in ["photos", "photos-other"] {
        make_bucket(&server.client, bucket);
    }
    must_put(&server.client, "photos/a", b"a");
    let client = |arguments: &[&str]| {
        let [access_key, secret_key] = add_user(&server, arguments);
        server.client.with_credentials(&access_key, &secret_key)
    };
    let writer = client(&["writer", "--bucket", "photos"]);
    let reader = client(&["reader", "--bucket", "photos", "--read-only"]);
    for (call, expected) in [
        (
            Call::new("GET", "photos/a").query("tagging", ""),
            [200, 200],
        ),
        (Call::new("PUT", "photos/a").body("b"), [403, 200]),
        (
            Call::new("DELETE", "photos/a").query("versionId", "null"),
            [403, 403],
        ),
        (
            Call::new("DELETE", "photos").query("policy", ""),
            [403, 403],
        ),
        (Call::new("GET", "photos-other"), [403, 403]),
    ] {
        assert_eq!([status(&reader, &call), status(&writer, &call)], expected);
    }
    must_run(&mut server.admin(&["policy", "attach", "readwrite", "--user", "reader"]));
    assert_eq!(status(&reader, &Call::new("GET", "photos-other")), 200);
    let listed = must_run(server.admin(&["user", "list"]).env("CAIRN_OUTPUT", "table"));
    assert!(listed.contains("user/writer"), "{listed}");
    must_fail(&mut server.admin(&["user", "add", "all", "--bucket", "photos*"]));
    // Nobody gets a root key by forgetting `--user`.
    must_fail(&mut server.admin(&["key", "add"]));
    server.stop();
}

#[test]
fn a_user_of_several_buckets_is_added_shown_and_removed() {
    let site = Site::new(1);
    let server = site.start();
    let admin = |command: &str| server.admin(&command.split(' ').collect::<Vec<_>>());
    let keys = "--access-key app-key --secret-key app-secret";
    let add = format!("user add app --bucket one,two --bucket three {keys}");
    assert_eq!(must_run(&mut admin(&add)), must_run(&mut admin(&add)));
    let app = server.client.with_credentials("app-key", "app-secret");
    for (bucket, expected) in [("one", 200), ("two", 200), ("three", 200), ("four", 403)] {
        make_bucket(&server.client, bucket);
        assert_eq!(status(&app, &Call::new("GET", bucket)), expected);
    }
    must_fail(&mut admin(&format!("{add} --read-only")));
    must_fail(&mut admin(&format!("{add}-other")));
    // The access key is taken, and no user without a key is left.
    must_fail(&mut admin(&format!("user add other --bucket one {keys}")));
    must_fail(&mut admin("user show other"));

    must_run(&mut admin("group add staff"));
    must_run(&mut admin("group join staff app"));
    must_run(&mut admin("policy attach readonly --group staff"));
    let shown = must_run_and_say(&mut admin("user show app"));
    for part in [
        "access key app-key (Active)",
        "inline policy buckets of user app",
        "arn:aws:s3:::three/*",
        "attached policy readonly of group staff",
        "Bucket policies, ACLs and roles are not included",
    ] {
        assert!(shown.contains(part), "{part}: {shown}");
    }

    // A name that can mean the user or an account is refused.
    assert!(must_fail(&mut admin("user add app --replace-keys")).contains("key add --user app"));
    must_run(&mut admin(
        "user add app --access-key tenant --secret-key their-secret",
    ));
    let refused = must_fail(&mut admin("user remove app"));
    for form in ["user remove tenant", "user remove app --account root"] {
        assert!(
            refused.contains(&format!("{form} --")),
            "the store is named: {refused}"
        );
    }
    must_run(&mut admin(
        "user add app --account app --replace-keys --access-key tenant --secret-key other-secret",
    ));
    must_run(&mut admin("user remove tenant"));
    assert_eq!(status(&app, &Call::new("GET", "one")), 200);
    must_run(&mut admin("user remove app"));
    assert_eq!(status(&app, &Call::new("GET", "one")), 403);
    must_fail(&mut admin("user remove app"));
    server.stop();
}

#[test]
fn a_user_learns_the_names_of_only_the_buckets_that_it_can_use() {
    let site = Site::new(1);
    let server = site.start();
    for bucket in ["closed", "inbox", "photos", "secret"] {
        make_bucket(&server.client, bucket);
    }
    let [access_key, secret_key] = add_user(&server, &["app", "--bucket", "closed,photos,absent"]);
    let app = server.client.with_credentials(&access_key, &secret_key);
    let denial = json!({ "Statement": {
        "Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": ["arn:aws:s3:::closed", "arn:aws:s3:::closed/*"],
    } });
    let close = Call::new("PUT", "closed").query("policy", "");
    assert_eq!(status(&server.client, &close.body(denial.to_string())), 204);
    let list = |effect: &str, action: &str, resource: &str| {
        let policy = json!({ "Version": "2012-10-17", "Statement": { "Effect": effect, "Action": action, "Resource": resource } });
        let put = json!({ "UserName": "app", "PolicyName": "more", "PolicyDocument": policy.to_string() });
        iam(&server, "PutUserPolicy", &put);
        let listed = app.send(&Call::new("GET", "v1/caller/buckets"));
        let listed: Value = serde_json::from_str(&listed.unwrap().text()).unwrap();
        let buckets = listed["buckets"].as_array().into_iter().flatten();
        buckets
            .map(|bucket| bucket["name"].clone())
            .collect::<Vec<_>>()
    };
    assert_eq!(list("Allow", "s3:GetBucketLocation", "*"), ["photos"]);
    assert_eq!(
        list(
            "Allow",
            "s3:GetObject",
            "arn:aws:s3:::in*/${aws:username}/*.pdf"
        ),
        ["inbox", "photos"]
    );
    assert_eq!(
        list("Allow", "s3:PutObject", "arn:aws:s3:::inbox/*"),
        ["inbox", "photos"]
    );
    assert_eq!(status(&app, &Call::new("GET", "/")), 403);
    assert!(list("Deny", "s3:ListAllMyBuckets", "*").is_empty());
    server.stop();
}
