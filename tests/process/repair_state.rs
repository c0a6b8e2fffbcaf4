//! From the failure of a directory until its last shard is rebuilt, the command line, the JSON API and the metrics show
//! the protection that is left and the bytes to go.

use std::time::Duration;

use cairn_compat_suite::{Call, Signing};
use cairn_tests::objects::Objects;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::{must_fail, must_run};
use serde_json::Value;

const OBJECTS: usize = 48;
/// At the lowest rate the repair takes more than two minutes, in which the test looks at it.
const LENGTH: usize = 800_000;
/// Each look at the state starts a process.
const LOOK_EVERY: Duration = Duration::from_millis(300);

fn admin(server: &Server<'_>, words: &[&str]) -> String {
    must_run(&mut server.admin(words))
}

/// Waits until the answer of `GET /v1/repair` meets a condition, and returns it.
fn state_when(server: &Server<'_>, what: &str, is_met: impl Fn(&Value) -> bool) -> Value {
    eventually(what, HANG_LIMIT, || {
        std::thread::sleep(LOOK_EVERY);
        let state = admin(server, &["repair", "--json"]);
        let state: Value = serde_json::from_str(&state).expect("the answer is JSON");
        if is_met(&state) {
            Ok(state)
        } else {
            Err(state.to_string())
        }
    })
}

fn number(state: &Value, pointer: &str) -> u64 {
    let number = state.pointer(pointer).and_then(Value::as_u64);
    number.unwrap_or_default()
}

/// Waits until a series of the metrics meets a condition.
fn metric_when(server: &Server<'_>, series: &str, is_met: impl Fn(u64) -> bool) {
    eventually(series, HANG_LIMIT, || {
        std::thread::sleep(LOOK_EVERY);
        let call = Call::new("GET", "metrics").signing(Signing::None);
        let answer = server.client.send(&call).expect("the server answers");
        let text = answer.text();
        let value = text.lines().find_map(|line| line.strip_prefix(series));
        match value.and_then(|value| value.trim().parse().ok()) {
            Some(value) if is_met(value) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}

fn must_say(server: &Server<'_>, words: &[&str], expected: &[&str]) {
    let said = admin(server, words);
    for text in expected {
        assert!(said.contains(text), "{text}: {said}");
    }
}

#[test]
fn the_state_is_true_from_the_failure_of_a_directory_to_the_end_of_its_repair() {
    let mut site = Site::new(4);
    site.arguments = ["--coding", "2+1"].map(str::to_owned).to_vec();
    let server = site.start();
    let mut objects = Objects::new(&server.client, "repaired");
    objects.write(&server.client, &[LENGTH; OBJECTS]);
    let is_whole = |state: &Value| {
        number(state, "/protection/0/spare") == 1
            && number(state, "/protection/0/bytes") == (OBJECTS * LENGTH) as u64
    };
    state_when(&server, "all data is whole", is_whole);
    let settings = ["repair", "--rate", "100kB", "--begin-after", "never"];
    must_say(&server, &settings, &["at most 100 kB/s", "after\tnever"]);
    let refused = must_fail(&mut server.admin(&["repair", "--rate", "1kB"]));
    assert!(refused.contains("at least 100 kB/s"), "{refused}");
    server.stop();

    site.directories.pop();
    let server = site.start();
    let is_waiting = |state: &Value| number(state, "/waiting_bytes") > 0;
    let waiting = state_when(&server, "the shards wait", is_waiting);
    let all = number(&waiting, "/waiting_bytes");
    must_say(&server, &["repair"], &["NO PROTECTION", "is `never`"]);

    admin(&server, &["repair", "--begin-after", "15s"]);
    let has_advanced = |state: &Value| (1..all).contains(&number(state, "/repair_bytes"));
    state_when(&server, "the bytes to go fall", has_advanced);
    must_say(&server, &["repair"], &["NO PROTECTION", "being rebuilt"]);
    must_say(&server, &["cluster"], &["survives no loss", "to rebuild"]);
    must_say(&server, &["job", "show", "repair"], &["running", " to go"]);
    let left = r#"cairn_repair_left_bytes{kind="repair"}"#;
    let unprotected = r#"cairn_protection_bytes{spare="0",state="degraded"}"#;
    metric_when(&server, left, |bytes| (1..all).contains(&bytes));
    metric_when(&server, unprotected, |bytes| bytes > 0);

    admin(&server, &["repair", "--rate", "unlimited"]);
    let has_ended = |state: &Value| {
        let remedy = state.pointer("/away/0/remedy");
        is_whole(state) && remedy.is_some_and(|remedy| remedy == "emptied")
    };
    state_when(&server, "the repair ends", has_ended);
    let whole = "survives the loss of any 1 of 3 directories\n";
    must_say(&server, &["cluster"], &[whole, "WARNING: missing: "]);
    metric_when(&server, left, |bytes| bytes == 0);
    metric_when(&server, unprotected, |bytes| bytes == 0);
    objects.must_be_there(&server.client, HANG_LIMIT, "after the repair");
    server.stop();
}
