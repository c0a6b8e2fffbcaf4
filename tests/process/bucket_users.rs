//! Real clients do their ordinary work as a user of `cairn admin user add --bucket`, who can do nothing else.

use std::path::{Path, PathBuf};

use cairn_compat_suite::{Call, Client};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{self, Tool, must_fail, must_run};
use cairn_tests::{binary, skip};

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
