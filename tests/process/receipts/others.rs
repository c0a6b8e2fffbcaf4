//! Other programs read the log and its receipts: aws-cli, Go's `sumdb`, and the Python of the manual.

use std::path::Path;
use std::process::Command;

use cairn_tests::server::Site;
use cairn_tests::skip;
use cairn_tests::tools::{Tool, aws, clients, must_fail, must_run};

use super::store::*;

const MANUAL: &str = include_str!("../../../docs/features/receipts.md");
const GO: &str = "/usr/bin/go";
const GO_PACKAGES: &str = "/usr/share/gocode";
const CRYPTOGRAPHY: &str = "/usr/lib/python3/dist-packages/cryptography";

fn sumdb(home: &Path, key: &str, log: &str, receipt: &str) -> Command {
    save(home, "sumdb.go", include_str!("sumdb.go"));
    let mut go = Command::new(GO);
    go.current_dir(home)
        .args(["run", "sumdb.go", key, log, receipt]);
    go.env("GO111MODULE", "off")
        .env("GOPATH", GO_PACKAGES)
        .env("GOCACHE", clients().join("go-cache"));
    go
}

fn python(home: &Path, key: &str, receipt: &str) -> Command {
    let (_, code) = MANUAL
        .split_once("```python\n")
        .expect("the manual has a verifier");
    save(
        home,
        "verify.py",
        code.split("```").next().expect("it has an end"),
    );
    let mut python = Command::new("/usr/bin/python3");
    python.current_dir(home).args(["verify.py", receipt, key]);
    python
}

#[test]
fn a_copy_of_the_log_serves_offline_and_other_implementations_accept_it() {
    let needed = [GO, CRYPTOGRAPHY, "/usr/share/gocode/src/golang.org/x/mod"];
    if Tool::AwsNewest.find().is_none() || !needed.iter().all(|path| Path::new(path).exists()) {
        return skip::missing_tool("aws-cli, Go with x/mod, or python3-cryptography");
    }
    let site = Site::new(1);
    let (server, home) = (site.start(), site.home());
    let client = &server.client;
    create(client);
    let key = enable(&server);
    let s3 = |words: &[&str]| must_run(aws(Tool::AwsNewest, &server, home, &["s3"]).args(words));
    save(
        home,
        "film",
        (0..9_u32 << 20)
            .map(|at| (at % 251) as u8)
            .collect::<Vec<_>>(),
    );
    s3(&["cp", "film", "s3://photos/film"]);
    let early = must_run(&mut server.receipt(&["get", BUCKET, "film"]));
    assert!(entry(&early)["etag"].as_str().unwrap().ends_with("-2"));
    save(home, "early", &early);
    receipt(client, &put_many(client, 300));
    save(
        home,
        "online",
        must_run(
            server
                .receipt(&["get", BUCKET, "--extends", "early"])
                .current_dir(home),
        ),
    );
    // The partial files of the first tile are deleted after the checkpoint.
    receipt(client, &put(client, "last"));
    s3(&["sync", "s3://logs", "copy"]);
    let log = format!("copy/{}", report(client).log.prefix);
    assert!(!home.join(&log).join("tile/entries/000.p").exists());
    server.stop();

    let get = |what: &str| cairn(home, &format!("receipt get photos {what} --copy copy"));
    let verify = |what: &str| cairn(home, &format!("verify --key {key} {what}"));
    save(home, "late", get("film"));
    says(&verify("late film"), "has this content");
    save(home, "offline", get("--extends early"));
    for later in ["online", "offline", &log] {
        says(&verify(&format!("{later} --extends early")), "extends\t2\n");
    }
    says(&verify(&log), "entries\t303\nremoved\t0\ngaps\t0\n");

    says(
        &must_run(&mut sumdb(home, &key, &log, "early")),
        "303 entries",
    );
    assert!(must_run(&mut python(home, &key, "late")).contains("\"key\": \"film\""));
    save(home, "moved", early.replace("\nindex 1\n", "\nindex 0\n"));
    assert!(
        must_fail(&mut sumdb(home, &key, &log, "moved")).contains("invalid transparency proof")
    );
    assert!(must_fail(&mut python(home, &key, "moved")).contains("not a valid receipt"));
    let (head, signature) = early.rsplit_once(' ').unwrap();
    let other = if &signature[20..21] == "A" { "B" } else { "A" };
    save(
        home,
        "forged",
        format!("{head} {}{other}{}", &signature[..20], &signature[21..]),
    );
    assert!(must_fail(&mut python(home, &key, "forged")).contains("InvalidSignature"));
}
