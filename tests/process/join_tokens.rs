//! Join tokens of clusters and sites can be listed and revoked, end with the root keys and with their creator, and are audited.

use std::path::Path;
use std::process::Command;

use cairn_tests::binary;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site, without_settings};
use cairn_tests::tools::{must_fail, must_run, must_run_and_say};
use serde_json::Value;

const ENDED: &str = "the token was revoked";

fn on_directory(site: &Site, words: &[&str]) -> Command {
    let mut command = Command::new(binary::cairn());
    without_settings(&mut command);
    command.args(words).arg(&site.directories[0]);
    command
}

/// Runs `--list`, and returns the IDs.
fn listed(mut command: Command) -> Vec<String> {
    let list: Value = serde_json::from_str(&must_run(command.args(["--list", "--json"]))).unwrap();
    let tokens = list["tokens"].as_array().unwrap().iter();
    let ids = tokens.map(|token| token["id"].as_str().unwrap().to_owned());
    ids.collect()
}

/// Waits for a line of the audit log that has this operation and names this target.
fn assert_audited(log: &Path, operation: &str, target: &str) {
    eventually(operation, HANG_LIMIT, || {
        let text = std::fs::read_to_string(log).unwrap_or_default();
        let found = text.lines().any(|line| {
            line.contains(&format!(r#""operation":"{operation}""#))
                && line.contains(&format!(r#""name":"{target}""#))
        });
        found.then_some(()).ok_or(text)
    });
}

#[test]
fn only_a_listed_token_admits_a_server() {
    let (mut first, mut second) = (Site::new(1), Site::new(1));
    let (log, file) = (first.home().join("audit"), first.home().join("token"));
    first.advertise();
    first.add_arguments(&["--coding", "1+0", "--audit-log", &log.to_string_lossy()]);
    second.advertise();
    second.add_arguments(&["--token-file", &file.to_string_lossy()]);
    let _first = first.start();
    let tokens = || listed(on_directory(&first, &["token"]));
    let create = || {
        first.write_token(&file);
        let [id] = tokens().try_into().unwrap();
        id
    };

    let revoked = create();
    must_run(&mut on_directory(&first, &["token", "--revoke", &revoked]));
    second.refuses("the token is not known");
    let repeated = must_fail(&mut on_directory(&first, &["token", "--revoke", &revoked]));
    assert!(repeated.contains("no valid token"), "{repeated}");

    create();
    must_run(&mut on_directory(&first, &["token", "--revoke-all"]));
    second.refuses("the token is not known");

    create();
    let said = must_run_and_say(&mut on_directory(&first, &["root-keys"]));
    assert!(said.contains("All join tokens"), "{said}");
    second.refuses("the token is not known");

    // The refusals had no other reason than the token.
    let used = create();
    let _second = second.start();
    assert_eq!(tokens(), [""; 0]);
    assert_audited(&log, "CreateJoinToken", &revoked);
    assert_audited(&log, "RevokeJoinToken", &revoked);
    assert_audited(&log, "ReplaceRootKeys", "root");
    assert_audited(&log, "UseJoinToken", &used);
    assert_audited(&log, "UseJoinToken", &second.node_id());
}

fn site_with_audit_log() -> Site {
    let mut site = Site::new(1);
    let log = site.home().join("audit");
    site.add_arguments(&["--sites", "--audit-log", &log.to_string_lossy()]);
    site
}

fn create_site_token(server: &Server<'_>) -> Command {
    server.site(&["token", "--name", "east", "--address", &server.endpoint])
}

fn join(server: &Server<'_>, token: &str) -> Command {
    server.site(&["join", token, "--name", "west"])
}

#[test]
fn only_a_listed_token_admits_a_site() {
    let sites = [site_with_audit_log(), site_with_audit_log()];
    let [east, west] = sites.each_ref().map(Site::start);
    let tokens = || listed(east.site(&["token"]));
    assert_eq!(tokens(), [""; 0]);

    let first = must_run(&mut create_site_token(&east));
    let [revoked] = tokens().try_into().unwrap();
    let second = must_run(&mut create_site_token(&east));
    must_run(&mut east.site(&["token", "--revoke", &revoked]));
    assert!(must_fail(&mut join(&west, &first)).contains(ENDED));
    assert!(must_fail(&mut east.site(&["token", "--revoke", &revoked])).contains("no valid token"));
    must_run(join(&west, &second).arg("--dry-run"));
    must_run(&mut east.site(&["token", "--revoke-all"]));
    assert!(must_fail(join(&west, &second).arg("--dry-run")).contains(ENDED));

    let third = must_run(&mut create_site_token(&east));
    let [used] = tokens().try_into().unwrap();
    must_run(&mut join(&west, &third));
    assert_eq!(tokens(), [""; 0]);
    let log = sites[0].home().join("audit");
    assert_audited(&log, "DELETE /v1/site/token", &revoked);
    assert_audited(&log, "POST /v1/site/token", &used);
    assert_audited(&log, "UseSiteToken", &used);
    assert_audited(&log, "UseSiteToken", "west");
}

#[test]
fn a_site_token_ends_with_its_creator_and_with_the_root_keys() {
    const ADD: &str = "user add anna --account root --access-key anna-key --secret-key anna-secret";
    const PROMOTE: &str = "policy attach CairnAdministrator --user anna";
    let (mut first, second) = (site_with_audit_log(), site_with_audit_log());
    let (east, west) = (first.start(), second.start());
    let admin = |lines: &[&str]| {
        for line in lines {
            must_run(&mut east.admin(&line.split(' ').collect::<Vec<_>>()));
        }
    };
    let create = || {
        eventually("anna creates a token", HANG_LIMIT, || {
            let mut command = create_site_token(&east);
            // The commands of a test server take their keys from these variables.
            command.env("CAIRN_ROOT_ACCESS_KEY", "anna-key");
            command.env("CAIRN_ROOT_SECRET_KEY", "anna-secret");
            let output = command.output().unwrap();
            let token = String::from_utf8_lossy(&output.stdout).into_owned();
            let created = output.status.success().then_some(token);
            created.ok_or_else(|| format!("{output:?}"))
        })
    };
    let wait_for_end = |token: &str| {
        eventually("the token ends", HANG_LIMIT, || {
            let output = join(&west, token).arg("--dry-run").output().unwrap();
            let has_ended = String::from_utf8_lossy(&output.stderr).contains(ENDED);
            has_ended.then_some(()).ok_or_else(|| format!("{output:?}"))
        });
    };
    admin(&[ADD, PROMOTE]);
    let demote = "policy detach CairnAdministrator --user anna";
    let deactivate = "key deactivate anna-key --account root --user anna";
    let activate = "key activate anna-key --account root --user anna";
    let remove = "user remove anna --account root";
    let changes: [(&[&str], &[&str]); 3] = [
        (&[demote], &[PROMOTE]),
        (&[deactivate, activate], &[]),
        (&[remove, ADD, PROMOTE], &[]),
    ];
    for (ending, afterwards) in changes {
        let token = create();
        must_run(join(&west, &token).arg("--dry-run"));
        admin(ending);
        wait_for_end(&token);
        admin(afterwards);
        assert_eq!(listed(east.site(&["token"])), [""; 0]);
    }

    let token = create();
    let address = east.endpoint.trim_start_matches("http://").to_owned();
    east.stop();
    first.listen = Some(address);
    let restarted = first.start();
    must_run(join(&west, &token).arg("--dry-run"));
    restarted.stop();
    first.credentials_given = false;
    first.set_variables(&[
        "CAIRN_ROOT_ACCESS_KEY=new-root",
        "CAIRN_ROOT_SECRET_KEY=new-root-secret",
    ]);
    let _east = first.start();
    wait_for_end(&token);
    assert_audited(&first.home().join("audit"), "ReplaceRootKeys", "root");
}
