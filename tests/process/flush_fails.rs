//! After a failed flush, a server recovers its journal as a start does, because the next flush would succeed without the
//! lost data. It acknowledges nothing until a flush succeeds, and everything that was acknowledged exists after a restart.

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
const SUSPENDED: &str = "this voter stops using its metadata";
const PATIENCE: Duration = Duration::from_secs(15);
const RECOVERED: &str = "this voter continues with the metadata";

#[test]
fn a_failed_flush_is_not_repeated() {
    sabotage("6");
}

#[test]
fn nothing_is_lost_while_flushes_keep_failing() {
    sabotage("4+");
}

/// strace counts the calls of each thread, so with any later number than 1 a new thread has flushes that succeed.
#[test]
fn nothing_is_acknowledged_while_every_flush_fails() {
    let Some(strace) = Tool::Strace.find() else {
        return skip::missing_tool("strace");
    };
    let site = Site::new(2);
    let server = site.start();
    make_bucket(&server.client, BUCKET);
    let mut oracle = Oracle::default();
    put_until_acknowledged(&server, &mut oracle, 0);
    let trace = site.home().join("sabotage.out");
    let saboteur = match Tampering::fails(&strace, server.pid(), "1+", &trace) {
        Ok(saboteur) => saboteur,
        Err(why) => return skip::machine(&why),
    };
    // The PUTs meet the failure itself, the server without its journal, and its attempts to open the journal again.
    let mut number = 0;
    let mut put_in_vain = || {
        number += 1;
        let answer = put_within(&server, &mut oracle, number, Duration::from_secs(2));
        assert!(!matches!(answer, Answer::Acknowledged), "PUT {number}");
    };
    eventually("the failure of the journal", HANG_LIMIT, || {
        put_in_vain();
        let printed = site.printed();
        printed.contains(SUSPENDED).then_some(()).ok_or(printed)
    });
    (0..PUTS_AFTER).for_each(|_| put_in_vain());
    drop(saboteur);
    put_until_acknowledged(&server, &mut oracle, u64::from(u32::MAX));
    server.kill_nine();
    look_at_everything(&site, &mut oracle);
}

fn put_until_acknowledged(server: &Server<'_>, oracle: &mut Oracle, number: u64) {
    eventually("a write without a restart", HANG_LIMIT, || {
        match put(server, oracle, number) {
            Answer::Acknowledged => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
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
    put_until_acknowledged(&server, &mut oracle, 2 * PUTS_MAX);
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
    put_within(server, oracle, number, PATIENCE)
}

fn put_within(server: &Server<'_>, oracle: &mut Oracle, number: u64, patience: Duration) -> Answer {
    let (key, piece) = (
        format!("{number:03}"),
        Piece {
            seed: number,
            length: 200,
        },
    );
    let patient = server.client.with_patience(patience);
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
