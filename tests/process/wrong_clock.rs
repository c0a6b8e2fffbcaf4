//! A member whose clock is wrong is named, and serves by the time of the cluster.

use std::process::Command;

use cairn_api::status::ProblemKind;
use cairn_compat_suite::{Call, Signing};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::{make_bucket, must_put};
use cairn_tests::server::{Server, Site};
use cairn_tests::skip;
use cairn_tests::tools::{Tool, must_run};

use crate::advice::Operator;

fn wait_for(server: &Server<'_>, path: &str, words: &[&str]) {
    eventually(path, HANG_LIMIT, || {
        let call = Call::new("GET", path).signing(Signing::None);
        let answer = server.client.send(&call).map_err(|why| why.to_string())?;
        let text = answer.text();
        let has_all = words.iter().all(|word| text.contains(word));
        if has_all { Ok(()) } else { Err(text) }
    });
}

#[test]
fn the_second_of_two_servers_serves_with_a_wrong_clock_and_is_named() {
    let Some(faketime) = Tool::Faketime.find() else {
        return skip::missing_tool("faketime");
    };
    // The command would stay between the test and the server, and pass no signal on.
    let mut faketime = Command::new(faketime);
    let library = must_run(faketime.args(["-m", "-f", "+0", "printenv", "LD_PRELOAD"]));
    let mut first = Site::new(1);
    first.advertise();
    first.add_arguments(&["--coding", "1+0"]);
    let one = first.start();
    let mut second = Site::new(1);
    second.join(&first);
    let two = second.start();
    two.wait_for_members(2, 2);
    make_bucket(&one.client, "first");
    two.stop();

    second.set_variables(&[
        &format!("LD_PRELOAD={}", library.trim()),
        "FAKETIME=+20m",
        "FAKETIME_DONT_FAKE_MONOTONIC=1",
    ]);
    let two = second.start();
    wait_for(&one, "health", &["degraded", "a part is faulty"]);
    two.wait_for_writes();
    two.wait_for_status("one clock is named", |shown| {
        let named = shown.matches("system clock: it is 20m ahead of the time of the voters");
        named.count() == 1
    });
    // New voters compare their clocks within two seconds. Before that, nobody can tell which clock is right.
    must_put(&two.client, "first/key", b"signed with the right time");
    wait_for(&two, "metrics", &["cairn_fault{", r#"kind="clock""#]);

    let operator = Operator::of(&one);
    assert!(
        operator
            .sees(ProblemKind::FaultyPart)
            .title
            .starts_with("Wrong clock")
    );
    two.stop();
    second.set_variables(&[]);
    let _two = second.start();
    operator.sees_the_end_of(ProblemKind::FaultyPart);
}
