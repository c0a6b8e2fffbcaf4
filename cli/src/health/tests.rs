use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::thread::JoinHandle;

use super::*;
use clap::{CommandFactory as _, FromArgMatches as _, Parser as _};

use crate::args::{Args, Command};

fn args(options: &[&str]) -> HealthArgs {
    let line = ["cairn", "health"].iter().chain(options);
    // The README has its reader export CAIRN_ENDPOINT, and no test may reach that server.
    let parser = Args::command().mut_subcommand("health", |health| {
        health.mut_args(|option| option.env(None))
    });
    let matches = parser.try_get_matches_from(line).unwrap();
    match Args::from_arg_matches(&matches).unwrap().command {
        Command::Health(args) => args,
        other => panic!("{other:?}"),
    }
}

/// Starts a server that gives `answer` to one request. The thread returns the head of that request.
fn once(answer: String) -> (String, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let served = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut asked = Vec::new();
        while !asked.ends_with(b"\r\n\r\n") {
            let mut byte = [0];
            stream.read_exact(&mut byte).unwrap();
            asked.extend(byte);
        }
        // The client may have received enough.
        let _ = stream.write_all(answer.as_bytes());
        String::from_utf8(asked).unwrap()
    });
    (endpoint, served)
}

fn answer(status: &str, headers: &str, body: &str) -> String {
    let length = body.len();
    format!(
        "HTTP/1.1 {status}\r\n{headers}content-length: {length}\r\nconnection: close\r\n\r\n{body}"
    )
}

#[test]
fn a_gateway_that_is_ready_is_healthy() {
    let (endpoint, served) = once(answer("200 OK", "", "ready\n"));
    assert_eq!(ask(&args(&["--endpoint", &endpoint])).unwrap(), "ready");
    let asked = served.join().unwrap();
    assert!(
        asked.starts_with("GET /health/ready HTTP/1.1\r\n"),
        "{asked}"
    );
}

#[test]
fn live_and_writes_are_other_questions_and_a_slash_too_many_does_no_harm() {
    for what in ["live", "writes"] {
        let (endpoint, served) = once(answer("200 OK", "", "yes\n"));
        let endpoint = format!("{endpoint}/");
        ask(&args(&[&format!("--{what}"), "--endpoint", &endpoint])).unwrap();
        let asked = served.join().unwrap();
        let line = format!("GET /health/{what} HTTP/1.1\r\n");
        assert!(asked.starts_with(&line), "{asked}");
    }
}

#[test]
fn whoever_is_not_ready_says_why() {
    let reason = "not ready: metadata does not answer\n";
    let (endpoint, served) = once(answer("503 Service Unavailable", "", reason));
    let error = ask(&args(&["--endpoint", &endpoint]))
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("503 not ready: metadata does not answer"),
        "{error}"
    );
    served.join().unwrap();
}

/// The address comes from a file, which otherwise is a reason to doubt that the server runs.
#[test]
fn a_server_that_answers_is_not_to_be_started() {
    let dir = tempfile::tempdir().unwrap();
    let reason = "not ready: the disks are full\n";
    let (endpoint, served) = once(answer("503 Service Unavailable", "", reason));
    std::fs::write(dir.path().join("cairn-endpoint"), endpoint).unwrap();
    let dir = dir.path().to_str().unwrap();
    let error = ask(&args(&["--writes", "--dir", dir])).unwrap_err();
    let error = error.to_string();
    assert!(error.ends_with("the disks are full"), "{error}");
    served.join().unwrap();
}

#[test]
fn a_directory_without_an_address_is_not_judged_by_another_store() {
    let dir = tempfile::tempdir().unwrap();
    let error = ask(&args(&["--dir", dir.path().to_str().unwrap()])).unwrap_err();
    let error = error.to_string();
    assert!(
        error.contains("no server has written its address"),
        "{error}"
    );
}

#[test]
fn another_address_a_flood_and_nobody_are_no_health() {
    let elsewhere = answer("302 Found", "location: http://127.0.0.1:1/\r\n", "");
    let (endpoint, served) = once(elsewhere);
    let error = ask(&args(&["--endpoint", &endpoint]))
        .unwrap_err()
        .to_string();
    assert!(error.contains(": 302"), "{error}");
    served.join().unwrap();

    let (endpoint, served) = once(answer("200 OK", "", &"ready".repeat(4 << 10)));
    ask(&args(&["--endpoint", &endpoint])).unwrap_err();
    served.join().unwrap();

    // The socket keeps its port from other tests, and does not listen.
    let deaf = tokio::net::TcpSocket::new_v4().unwrap();
    deaf.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let free = deaf.local_addr().unwrap();
    ask(&args(&["--endpoint", &format!("http://{free}")])).unwrap_err();
    ask(&args(&["--endpoint", "nonsense"])).unwrap_err();
}

#[test]
fn certificates_that_cannot_be_read_are_said() {
    let missing = args(&[
        "--endpoint",
        "https://127.0.0.1:1",
        "--cacert",
        "/nowhere.pem",
    ]);
    let error = ask(&missing).unwrap_err().to_string();
    assert!(error.contains("/nowhere.pem"), "{error}");
}

#[test]
fn a_healthy_node_is_named_with_its_id() {
    let said = answers(NodeId(7), Duration::from_millis(2));
    assert_eq!(said, "node 0000000000000007 answers in 2.0ms");
}

#[test]
fn a_node_has_no_other_question() {
    for other in ["--live", "--writes", "--insecure"] {
        let line = ["cairn", "health", "--node", "d", other];
        assert!(Args::try_parse_from(line).is_err(), "{other}");
    }
}

#[test]
fn a_store_tells_its_time_in_every_answer() {
    let dated = answer(
        "200 OK",
        "date: Sun, 06 Nov 1994 08:49:37 GMT\r\n",
        "live\n",
    );
    let (endpoint, served) = once(dated);
    assert_eq!(date(&endpoint).unwrap(), 784_111_777);
    served.join().unwrap();
    let (endpoint, served) = once(answer("200 OK", "", "live\n"));
    let error = date(&endpoint).unwrap_err().to_string();
    assert!(error.contains("no date"), "{error}");
    served.join().unwrap();
}
