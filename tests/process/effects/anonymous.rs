//! Random sequences of declarations, `cairn anonymous` and mc, each followed by anonymous requests.

use std::path::Path;
use std::process::Command;

use cairn_compat_suite::Call;
use cairn_tests::random::{self, Random};
use cairn_tests::s3::must_put;
use cairn_tests::server::{ACCESS_KEY, SECRET_KEY, Site};
use cairn_tests::skip;
use cairn_tests::tools::{Tool, must_fail, must_run};
use serde_json::{Value, json};

use super::{Store, outcome};

const STEPS: usize = 7;
/// The field of the report that describes each request of [`probe`].
const PROBES: [&str; 5] = ["get", "get", "list", "put", "delete"];
/// Which of these requests each level allows.
const LEVELS: [(&str, Allowed); 5] = [
    ("none", [false; 5]),
    ("read", [true, true, false, false, false]),
    ("download", [true, true, true, false, false]),
    ("upload", [false, false, false, true, true]),
    ("public", [true; 5]),
];

type Allowed = [bool; 5];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Start {
    NoPolicy,
    OpenedByMc,
    FolderOpenedByMc,
    DeclaredByRelease,
    HandWritten,
    Conditional,
    Denying,
    PublicAcls,
}

const STARTS: [Start; 8] = [
    Start::NoPolicy,
    Start::OpenedByMc,
    Start::FolderOpenedByMc,
    Start::DeclaredByRelease,
    Start::HandWritten,
    Start::Conditional,
    Start::Denying,
    Start::PublicAcls,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Apply,
    Set,
    SetByForce,
    Mc,
}

fn mc(store: &Store<'_>, program: &Path, level: &str, target: &str) -> Command {
    let mut command = cairn_tests::tools::command(program, store.site.home());
    let keys = format!("://{ACCESS_KEY}:{SECRET_KEY}@");
    command.env("MC_HOST_store", store.server.endpoint.replace("://", &keys));
    command.args(["anonymous", "set", level, &format!("store/{target}")]);
    command
}

fn probe(store: &Store<'_>, bucket: &str) -> Allowed {
    [
        Call::new("GET", &format!("{bucket}/file")),
        Call::new("GET", &format!("{bucket}/shared/file")),
        Call::new("GET", bucket),
        Call::new("PUT", &format!("{bucket}/new")).body("new"),
        Call::new("DELETE", &format!("{bucket}/new")),
    ]
    .map(|call| store.allows_anonymous(call))
}

fn prepare(store: &Store<'_>, program: &Path, bucket: &str, start: Start) {
    let (mut create, mut shared) = (
        Call::new("PUT", bucket),
        Call::new("PUT", &format!("{bucket}/shared/file")),
    );
    if start == Start::PublicAcls {
        create = create
            .header("x-amz-object-ownership", "ObjectWriter")
            .header("x-amz-acl", "public-read-write");
        shared = shared.header("x-amz-acl", "public-read");
    }
    assert_eq!(
        [create, shared.body("shared")].map(|call| store.send(&call).status),
        [200; 2]
    );
    must_put(&store.server.client, &format!("{bucket}/file"), b"file");
    let both = ["", "/*"].map(|keys| format!("arn:aws:s3:::{bucket}{keys}"));
    let statement = match start {
        Start::NoPolicy | Start::PublicAcls => return,
        Start::OpenedByMc => return drop(must_run(&mut mc(store, program, "public", bucket))),
        Start::FolderOpenedByMc => {
            return drop(must_run(&mut mc(
                store,
                program,
                "download",
                &format!("{bucket}/shared/"),
            )));
        }
        Start::DeclaredByRelease => json!({
            "Sid": "DeclaredAnonymousAccess", "Effect": "Allow", "Principal": {"AWS": ["*"]},
            "Action": ["s3:GetBucketLocation", "s3:GetObject", "s3:ListBucket"], "Resource": both,
        }),
        Start::HandWritten => json!({
            "Sid": "HandWritten", "Effect": "Allow", "Principal": "*", "Action": "s3:*Object", "Resource": both[1],
        }),
        Start::Conditional => json!({
            "Sid": "HandWritten", "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": both[1],
            "Condition": {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}},
        }),
        Start::Denying => {
            json!({"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": both[1]})
        }
    };
    let policy = json!({"Version": "2012-10-17", "Statement": [statement]});
    assert!(store.try_to_set(bucket, "policy", &policy.to_string()));
}

/// Whether the bucket still has the access of its start in a form that mc does not edit on MinIO either.
fn is_beyond_mc(store: &Store<'_>, bucket: &str, start: Start) -> bool {
    let has = |text| {
        store
            .setting(bucket, "policy")
            .is_some_and(|policy| policy.contains(text))
    };
    match start {
        Start::NoPolicy | Start::OpenedByMc | Start::Denying => false,
        Start::FolderOpenedByMc => has("shared/"),
        Start::DeclaredByRelease => has("DeclaredAnonymousAccess"),
        Start::HandWritten | Start::Conditional => has("HandWritten"),
        Start::PublicAcls => store.setting(bucket, "publicAccessBlock").is_none(),
    }
}

fn field_of<'v>(report: &'v Value, name: &str) -> &'v Value {
    report.get(name).expect("the report has the field")
}

fn check_shown(store: &Store<'_>, bucket: &str, seen: Allowed) -> Result<(), String> {
    let json = |words: &str| {
        let text = outcome(&mut store.cairn(&format!("{words} s3://{bucket} --json")))?;
        serde_json::from_str::<Value>(&text).map_err(|why| why.to_string())
    };
    let shown = json("anonymous show")?;
    let contradicts = |(field, is_allowed): (&&str, bool)| {
        field_of(&shown, field) == if is_allowed { "no" } else { "yes" }
    };
    let name = field_of(&shown, "access")
        .as_str()
        .unwrap_or_default()
        .replace("private", "none");
    let is_named_wrongly = LEVELS
        .iter()
        .any(|(level, allowed)| *level == name && *allowed != seen);
    if PROBES.iter().zip(seen).any(contradicts)
        || is_named_wrongly
        || json("stat")?.get("anonymous") != Some(&shown)
    {
        return Err(format!("{shown} is shown"));
    }
    Ok(())
}

/// Returns the violations.
fn run_sequence(
    store: &Store<'_>,
    program: &Path,
    bucket: &str,
    start: Start,
    random: &mut Random,
) -> Vec<String> {
    prepare(store, program, bucket, start);
    let at_start = probe(store, bucket);
    let mut history = format!("{start:?}");
    let mut violations = Vec::from_iter(
        check_shown(store, bucket, at_start)
            .err()
            .map(|why| format!("{history}: {why}")),
    );
    for _ in 0..STEPS {
        let way = *random.pick(&[
            Way::Apply,
            Way::Apply,
            Way::Set,
            Way::SetByForce,
            Way::Mc,
            Way::Mc,
        ]);
        let (level, asked) = match *random.pick(&LEVELS) {
            ("read", _) if way == Way::Mc => LEVELS[0],
            picked => picked,
        };
        let before = store.setting(bucket, "policy");
        let result = outcome(&mut match way {
            Way::Apply => store.apply(&json!({"buckets": [{"name": bucket, "anonymous": level}]})),
            Way::Set => store.cairn(&format!("anonymous set {level} s3://{bucket}")),
            Way::SetByForce => store.cairn(&format!("anonymous set {level} s3://{bucket} --force")),
            Way::Mc => mc(store, program, level, bucket),
        });
        history = format!("{history}, {way:?} {level}");
        let seen = probe(store, bucket);
        let mut violate = |why: &str| violations.push(format!("{history}: {seen:?}: {why}"));
        if let Err(why) = check_shown(store, bucket, seen) {
            violate(&why);
        }
        if let Err(error) = result {
            let is_explained = way != Way::SetByForce
                && is_beyond_mc(store, bucket, start)
                && error.contains("statement ");
            if !is_explained || store.setting(bucket, "policy") != before {
                violate(&error);
            }
            continue;
        }
        let is_excepted = way == Way::Mc && is_beyond_mc(store, bucket, start);
        let requests = PROBES.into_iter().zip(seen).zip(asked).zip(at_start);
        for (((field, is_allowed), is_asked), was_allowed) in requests {
            // While a folder is open, mc leaves the listing of the whole bucket alone, also on MinIO.
            let mc_keeps = was_allowed || (start == Start::FolderOpenedByMc && field == "list");
            if is_allowed && !is_asked && !(is_excepted && mc_keeps) {
                violate(&format!("{field} is allowed"));
            }
            if is_asked && !is_allowed && !(start == Start::Denying && field == "delete") {
                violate(&format!("{field} is denied"));
            }
        }
    }
    violations
}

#[test]
fn anonymous_clients_get_what_was_asked_for_and_what_is_shown() {
    let Some(program) = Tool::Mc.find() else {
        return skip::missing_tool("mc");
    };
    let site = Site::new(1);
    let store = Store::start(&site);
    let mut random = Random::new(random::seed(1));
    let rounds = if skip::long_run() { 10 } else { 1 };
    let starts = STARTS
        .into_iter()
        .cycle()
        .take(rounds * STARTS.len())
        .enumerate();
    let violations: Vec<String> = starts
        .flat_map(|(number, start)| {
            run_sequence(
                &store,
                &program,
                &format!("bucket-{number}"),
                start,
                &mut random,
            )
        })
        .collect();
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

#[test]
fn access_that_the_public_access_block_would_cancel_is_refused() {
    let site = Site::new(1);
    let store = Store::start(&site);
    must_run(&mut store.cairn("mb s3://media"));
    let block = "<PublicAccessBlockConfiguration><RestrictPublicBuckets>true</RestrictPublicBuckets></PublicAccessBlockConfiguration>";
    assert!(store.try_to_set("media", "publicAccessBlock", block));
    let declaration = json!({"buckets": [{"name": "media", "anonymous": "read"}]});
    for mut command in [
        store.apply(&declaration),
        store.cairn("anonymous set read s3://media"),
    ] {
        assert!(must_fail(&mut command).contains("RestrictPublicBuckets"));
        assert_eq!(store.setting("media", "policy"), None);
    }
    assert!(must_fail(&mut store.cairn("anonymous show s3://missing")).contains("NoSuchBucket"));
}
