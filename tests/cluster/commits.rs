//! Commits and renames take effect as a whole and once, while gateways and voters are killed.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use cairn_compat_suite::{Call, Client, Response};
use cairn_tests::bank::{self, BankState};
use cairn_tests::cluster::{Cluster, GATEWAYS};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::make_bucket;
use cairn_tests::steady_load::StopAtEnd;
use cairn_world::sim::SeededRng;
use serde_json::Value;

const BUCKET: &str = "bank";
const CLIENTS: u64 = 16;

/// A request that has succeeded.
struct Success {
    call: Call,
    response: Response,
}

/// Repeats a request at one gateway after the other until its outcome is known.
fn send(clients: &[Client; GATEWAYS], call: &Call) -> Response {
    let mut turns = clients.iter().cycle();
    eventually("a gateway answers", HANG_LIMIT, || {
        match turns.next().expect("there are gateways").send(call) {
            Ok(response) if response.status < 500 => Ok(response),
            Ok(response) => Err(response.text()),
            Err(error) => Err(error.to_string()),
        }
    })
}

fn look(clients: &[Client; GATEWAYS], list: &Call) -> BankState {
    BankState::of_listing(BUCKET, &send(clients, list).text()).expect("the listing is consistent")
}

fn trade(clients: &[Client; GATEWAYS], random: &mut SeededRng) -> Option<Success> {
    let state = look(clients, &Call::new("GET", BUCKET));
    let token = random.next_u64().to_string();
    let call = if random.chance(1, 4) {
        state.pass_baton(&token)
    } else {
        state.transfer(&token, random)
    };
    let response = send(clients, &call);
    assert!(
        matches!(response.status, 200 | 404 | 412),
        "{}",
        response.text()
    );
    (response.status == 200).then_some(Success { call, response })
}

#[test]
#[ignore = "long: kills processes under load; sim_cluster/commits.rs checks the rule"]
fn the_sum_is_constant_at_every_past_time_and_a_token_works_at_another_gateway() {
    let mut cluster = Cluster::start();
    let clients = cluster.clients();
    make_bucket(&clients[0], BUCKET);
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    let versioning = Call::new("PUT", BUCKET)
        .query("versioning", "")
        .body(enabled);
    for call in [versioning].iter().chain(&bank::opening(BUCKET)) {
        assert_eq!(send(&clients, call).status, 200);
    }
    let successes = Mutex::new(Vec::new());
    let stop = AtomicBool::new(false);
    let progress = || {
        let wanted = successes.lock().unwrap().len() + 20;
        eventually("requests succeed", HANG_LIMIT, || {
            let count = successes.lock().unwrap().len();
            (count >= wanted).then_some(()).ok_or(format!("{count}"))
        });
    };
    let client = |seed| {
        let mut random = SeededRng::new(seed);
        while !stop.load(Ordering::SeqCst) {
            let success = trade(&clients, &mut random);
            successes.lock().unwrap().extend(success);
        }
    };
    std::thread::scope(|scope| {
        let _guard = StopAtEnd::new(&stop);
        for seed in 0..CLIENTS {
            scope.spawn(move || client(seed));
        }
        progress();
        let voter = cluster.voters()[0];
        cluster.node(voter).process.kill_nine();
        progress();
        cluster.gateway(0).process.kill_nine();
        progress();
    });
    let usage = Call::new("GET", &format!("v1/buckets/{BUCKET}/usage"));
    let mut versions = bank::opening(BUCKET).len();
    let mut times = BTreeSet::new();
    let survivor = [clients[1].clone(), clients[1].clone()];
    for Success { call, response } in successes.into_inner().unwrap() {
        let again = send(&survivor, &call);
        assert_eq!(again.text(), response.text());
        assert_eq!(
            again.header("x-amz-version-id"),
            response.header("x-amz-version-id")
        );
        let answer: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        versions += answer["results"].as_array().map_or(1, Vec::len);
        times.extend(answer["time"].as_str().map(str::to_owned));
    }
    let usage: Value = serde_json::from_slice(&send(&survivor, &usage).body).unwrap();
    assert_eq!(
        usage["versions"], versions,
        "each success has taken effect once, and nothing else"
    );
    for time in times {
        look(
            &survivor,
            &Call::new("GET", BUCKET).header("x-cairn-as-of", &time),
        );
    }
}
