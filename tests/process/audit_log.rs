//! The audit log of a server, while its file is rotated, and rate limits from the command line.

use std::path::Path;

use cairn_compat_suite::Call;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::make_bucket;
use cairn_tests::server::Site;
use cairn_tests::tools::must_run;

fn wait_for(file: &Path, text: &str) -> String {
    eventually(text, HANG_LIMIT, || {
        let lines = std::fs::read_to_string(file).map_err(|error| error.to_string())?;
        if lines.contains(text) {
            Ok(lines)
        } else {
            Err(lines)
        }
    })
}

#[test]
fn a_rotated_audit_log_continues_in_a_new_file() {
    let mut site = Site::new(1);
    let file = site.home().join("audit.log");
    let old = site.home().join("audit.log.1");
    site.arguments = vec!["--audit-log".to_owned(), file.display().to_string()];
    let server = site.start();
    make_bucket(&server.client, "first");
    let lines = wait_for(&file, r#""bucket":"first""#);
    assert!(lines.contains(r#""client":"127.0.0.1""#), "{lines}");
    std::fs::rename(&file, &old).expect("the file is accessible");
    server.hang_up();
    make_bucket(&server.client, "second");
    // The last lines are written before the process ends.
    server.stop();
    wait_for(&file, r#""bucket":"second""#);
    let old = std::fs::read_to_string(&old).expect("the file is accessible");
    assert!(!old.contains("second"), "{old}");
}

#[test]
fn a_limit_is_set_shown_and_removed() {
    let site = Site::new(1);
    let server = site.start();
    let keys = ["--access-key", "CAROLACCESS", "--secret-key", "carols-key"];
    must_run(&mut server.admin(&[&["user", "add", "carol"], &keys[..]].concat()));
    let limit = |words: &[&str]| must_run(&mut server.admin(&[&["limit"], words].concat()));
    let carol = server.client.with_credentials("CAROLACCESS", "carols-key");
    // Ten requests at once are more than a gateway grants.
    let refused = || {
        let send = |_| {
            carol
                .send(&Call::new("GET", ""))
                .expect("the server answers")
        };
        let statuses = (0..10).map(send).map(|response| response.status);
        statuses.filter(|status| *status == 503).count()
    };
    let wait_until = |is_limited: bool| {
        eventually("the limit takes effect", HANG_LIMIT, || match refused() {
            count if (count > 0) == is_limited => Ok(()),
            count => Err(format!("{count} refused")),
        });
    };
    assert_eq!(refused(), 0);
    let set = limit(&["set", "carol", "--requests", "1"]);
    assert!(set.contains("1 requests/s"), "{set}");
    assert_eq!(limit(&["show", "carol"]), set);
    wait_until(true);
    limit(&["clear", "carol"]);
    wait_until(false);
    server.stop();
}
