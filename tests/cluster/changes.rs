//! A reader of the change log is killed and started again under load, while voters lead and fail. It gets every
//! acknowledged write exactly once, in the order of the writes.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_compat_suite::{Call, Client};
use cairn_tests::cluster::{Cluster, GATEWAYS};
use cairn_tests::oracle::Answer;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::random::Random;
use cairn_tests::s3;
use cairn_tests::steady_load::StopAtEnd;
use serde::Deserialize;

const BUCKET: &str = "changes";
const WRITERS: usize = 3;

#[test]
#[ignore = "long: kills two leaders under load; the simulation's reader of the change log checks the rule"]
fn a_reader_misses_and_repeats_nothing() {
    let mut cluster = Cluster::start();
    cluster.wait_whole();
    let clients = cluster.clients();
    s3::make_bucket(&clients[0], BUCKET);
    let stop = AtomicBool::new(false);
    let (written, mut reader) = std::thread::scope(|scope| {
        let (clients, stop) = (&clients, &stop);
        let writers: Vec<_> = (0..WRITERS)
            .map(|writer| scope.spawn(move || write(clients, writer, stop)))
            .collect();
        let reader = scope.spawn(move || {
            let mut reader = Reader::new();
            while !stop.load(Ordering::Relaxed) {
                reader.read(clients).ok();
            }
            reader
        });
        let guard = StopAtEnd::new(stop);
        for _ in 0..2 {
            let leader = cluster.leader();
            cluster.node(leader).process.kill_nine();
            std::thread::sleep(Duration::from_secs(2));
            cluster.node(leader).process.start();
            cluster.wait_whole();
        }
        drop(guard);
        let written = writers
            .into_iter()
            .map(|writer| writer.join().expect("it writes"));
        let written: Vec<Vec<String>> = written.collect();
        (written, reader.join().expect("it reads"))
    });
    eventually("the reader is at the end", HANG_LIMIT, || {
        match reader.read(&clients)? {
            0 => Ok(()),
            new => Err(format!("there were {new} more changes")),
        }
    });
    check(&written, &reader.keys);
}

/// Writes objects one after the other, and returns the keys of those that were acknowledged. A write without an
/// answer may have happened, so no key is used twice.
fn write(clients: &[Client], writer: usize, stop: &AtomicBool) -> Vec<String> {
    let client = clients.get(writer % GATEWAYS).expect("the gateway exists");
    let mut acknowledged = Vec::new();
    for number in 0_u32.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let key = format!("{writer}/{number:06}");
        let put = client.send(&s3::put(&format!("{BUCKET}/{key}"), b"content".to_vec()));
        if s3::answer(&put) == Answer::Acknowledged {
            acknowledged.push(key);
        }
    }
    acknowledged
}

#[derive(Debug, Deserialize)]
struct Line {
    position: String,
    event: String,
    key: Option<String>,
}

/// A program that stores what it reads together with its position.
struct Reader {
    position: Option<String>,
    keys: Vec<String>,
    random: Random,
}

impl Reader {
    fn new() -> Self {
        Self {
            position: None,
            keys: Vec::new(),
            random: Random::new(28),
        }
    }

    /// Starts the program, which reads a page through any gateway. Sometimes it is killed before it has stored
    /// the page. Returns the number of changes in the page.
    fn read(&mut self, clients: &[Client]) -> Result<usize, String> {
        let call = Call::new("GET", "v1/changes").query("bucket", BUCKET);
        let mut call = call.query("limit", "20").query("wait", "1");
        if let Some(position) = &self.position {
            call = call.query("after", position);
        }
        let response = self.random.pick(clients).send(&call);
        let response = response.map_err(|why| why.to_string())?;
        if response.status != 200 {
            return Err(format!("{} {}", response.status, response.text()));
        }
        let text = response.text();
        let lines = text.lines().map(serde_json::from_str::<Line>);
        let lines: Vec<Line> = lines
            .collect::<Result<_, _>>()
            .map_err(|why| why.to_string())?;
        if self.random.below(4) == 0 {
            return Err("killed".to_owned());
        }
        self.position = lines.last().map(|last| last.position.clone());
        assert!(lines.iter().all(|line| line.event != "Gap"), "{text}");
        let keys: Vec<String> = lines.into_iter().filter_map(|line| line.key).collect();
        let count = keys.len();
        self.keys.extend(keys);
        Ok(count)
    }
}

fn check(written: &[Vec<String>], read: &[String]) {
    let distinct: BTreeSet<&String> = read.iter().collect();
    assert_eq!(distinct.len(), read.len(), "a change was repeated");
    for keys in written {
        assert!(keys.len() > 10, "only {} writes", keys.len());
        let known: BTreeSet<&String> = keys.iter().collect();
        let seen = read.iter().filter(|key| known.contains(key));
        assert!(seen.eq(keys), "a change is missing or in the wrong place");
    }
}
