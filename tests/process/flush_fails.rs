//! After a failed flush, a server recovers its journal as a start does, because the next flush would succeed without the
//! lost data. It then takes writes again, and everything that was acknowledged exists after a restart.

use std::path::Path;
use std::time::Duration;

use cairn_tests::content::{Content, Piece};
use cairn_tests::flushes::{self, Tampering};
use cairn_tests::oracle::{Answer, Oracle};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{self, make_bucket};
use cairn_tests::server::{Server, Site};
use cairn_tests::skip;
use cairn_tests::tools::Tool;

const BUCKET: &str = "flushes";
const PUTS_MAX: u64 = 120;
/// Number of PUTs after the failure.
const PUTS_AFTER: u64 = 2;
const RECOVERED: &str = "this voter continues with the metadata";

#[test]
fn a_failed_flush_is_not_repeated() {
    sabotage("6");
}

#[test]
fn nothing_is_lost_while_flushes_keep_failing() {
    sabotage("4+");
}

fn sabotage(nth: &str) {
    let Some(strace) = Tool::Strace.find() else {
        return skip::missing_tool("strace");
    };
    let site = Site::new(1);
    let server = site.start();
    make_bucket(&server.client, BUCKET);
    let trace = site.home().join("sabotage.out");
    let saboteur = match Tampering::fails(&strace, server.pid(), nth, &trace) {
        Ok(saboteur) => saboteur,
        Err(why) => return skip::machine(&why),
    };
    let mut oracle = Oracle::default();
    let failed = put_until_failure(&server, &trace, &mut oracle);
    assert!(
        failed,
        "no flush of the journal has failed during {PUTS_MAX} PUTs"
    );
    for number in 0..PUTS_AFTER {
        put(&server, &mut oracle, PUTS_MAX + number);
    }
    drop(saboteur);
    eventually("a write without a restart", HANG_LIMIT, || {
        match put(&server, &mut oracle, 2 * PUTS_MAX) {
            Answer::Acknowledged => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    site.wait_for_output(RECOVERED);
    server.kill_nine();
    look_at_everything(&site, &mut oracle);
}

/// Writes small objects until a flush of the journal has failed.
fn put_until_failure(server: &Server<'_>, trace: &Path, oracle: &mut Oracle) -> bool {
    for number in 0..PUTS_MAX {
        put(server, oracle, number);
        let seen = std::fs::read_to_string(trace).unwrap_or_default();
        let in_journal = |file: &String| file.split('/').any(|part| part == "journal");
        if flushes::sabotaged(&seen).iter().any(in_journal) {
            return true;
        }
    }
    false
}

fn put(server: &Server<'_>, oracle: &mut Oracle, number: u64) -> Answer {
    let (key, piece) = (
        format!("{number:03}"),
        Piece {
            seed: number,
            length: 200,
        },
    );
    let patient = server.client.with_patience(Duration::from_secs(15));
    let answer = s3::answer(&patient.send(&s3::put(&format!("{BUCKET}/{key}"), piece.bytes())));
    oracle.record(&key, Some(Content::Whole(piece)), answer);
    answer
}

fn look_at_everything(site: &Site, oracle: &mut Oracle) {
    let server = site.start();
    let keys: Vec<String> = oracle.keys().map(str::to_owned).collect();
    for key in keys {
        let seen =
            s3::observe(&server.client, &format!("{BUCKET}/{key}")).expect("the read succeeds");
        oracle
            .observe(&key, &seen)
            .unwrap_or_else(|broken| panic!("{broken}"));
    }
    let listing = s3::list_all(&server.client, BUCKET, 50).expect("the listing is valid");
    assert_eq!(oracle.judge_listing(&listing), []);
}
