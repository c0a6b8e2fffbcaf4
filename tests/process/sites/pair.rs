//! The sites `east` and `west`.

use std::process::Command;
use std::sync::Arc;

use cairn_api::sites::{PeerReport, Report, State};
use cairn_compat_suite::{Call, Client};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::random::Random;
use cairn_tests::server::{Server, Site};
use cairn_tests::sites::SiteLine;
use cairn_tests::tools::must_run;

use crate::replication::bucket::{BUCKET, must, send};

/// The directory of a server, and the line to it.
pub(crate) struct Place {
    pub(crate) site: Site,
    pub(super) line: Arc<SiteLine>,
}

impl Place {
    pub(super) fn new() -> Self {
        let (mut site, line) = (Site::new(1), SiteLine::start());
        site.arguments = vec![
            format!("--site-listen={}", line.site),
            "--sse-c-over-http".to_owned(),
        ];
        Self { site, line }
    }

    pub(crate) fn two() -> [Self; 2] {
        [Self::new(), Self::new()]
    }

    pub(super) fn address(&self) -> String {
        self.line.address.to_string()
    }
}

/// Returns a token of the first site.
pub(super) fn token(server: &Server<'_>, place: &Place) -> String {
    must_run(&mut server.site(&[
        "token",
        "--name",
        "east",
        "--versioning",
        "on",
        "--address",
        &place.address(),
    ]))
}

pub(super) fn join(server: &Server<'_>, token: &str, name: &str, address: &str) -> Command {
    server.site(&["join", token, "--name", name, "--address", address])
}

pub(super) fn report(client: &Client) -> Report {
    serde_json::from_slice(&must(client, &Call::new("GET", "v1/sites")).body).expect("a report")
}

/// Checks that a site sends load balancers and this request away.
pub(super) fn assert_closed(server: &Server<'_>, call: &Call, why: &str) {
    wait_until("the site is not ready", || {
        let mut health = Command::new(cairn_tests::binary::cairn());
        health.args(["health", "--endpoint", &server.endpoint]);
        let said = health.output().expect("the program starts");
        !said.status.success()
            && String::from_utf8_lossy(&[said.stdout, said.stderr].concat()).contains(why)
    });
    let refusal = send(&server.client, call);
    assert!(refusal.status == 503 && refusal.text().contains(why));
}

/// Waits until the only peer fulfils a condition.
pub(super) fn wait_for(
    client: &Client,
    what: &str,
    holds: impl Fn(&PeerReport) -> bool,
) -> PeerReport {
    eventually(what, HANG_LIMIT, || {
        let mut report = report(client);
        report
            .peers
            .pop_if(|peer| holds(peer))
            .ok_or_else(|| format!("{report:?}"))
    })
}

pub(super) fn wait_until(what: &str, holds: impl Fn() -> bool) {
    eventually(what, HANG_LIMIT, || {
        holds().then_some(()).ok_or_else(|| "not yet".to_owned())
    });
}

/// Returns bytes that cannot be compressed.
pub(super) fn noise(seed: u64, length: usize) -> Vec<u8> {
    let mut random = Random::new(seed);
    std::iter::repeat_with(|| random.next_u64().to_be_bytes())
        .flatten()
        .take(length)
        .collect()
}

/// Two running servers.
pub(crate) struct Pair<'p> {
    pub(super) places: &'p [Place; 2],
    pub(crate) east: Server<'p>,
    pub(crate) west: Server<'p>,
}

impl<'p> Pair<'p> {
    /// Starts the servers, which are no sites yet.
    pub(crate) fn start(places: &'p [Place; 2]) -> Self {
        let [mut east, mut west] = places.each_ref().map(|place| place.site.launch());
        east.wait_ready();
        west.wait_ready();
        Self { places, east, west }
    }

    pub(crate) fn join(&self) {
        let [east, west] = self.places;
        must_run(&mut join(
            &self.west,
            &token(&self.east, east),
            "west",
            &west.address(),
        ));
        self.settle();
    }

    /// Starts two sites with a bucket that has object lock.
    pub(crate) fn joined(places: &'p [Place; 2]) -> Self {
        let pair = Self::start(places);
        must(
            pair.here(),
            &Call::new("PUT", BUCKET).header("x-amz-bucket-object-lock-enabled", "true"),
        );
        pair.join();
        pair
    }

    /// The client of `east`.
    pub(crate) fn here(&self) -> &Client {
        &self.east.client
    }

    /// The client of `west`.
    pub(crate) fn there(&self) -> &Client {
        &self.west.client
    }

    pub(crate) fn set_cut(&self, is_cut: bool) {
        self.places
            .iter()
            .for_each(|place| place.line.set_cut(is_cut));
    }

    /// The bytes that `west` has got from `east`.
    pub(super) fn sent(&self) -> u64 {
        let [east, _] = self.places;
        east.line.sent()
    }

    pub(super) fn kill_and_start_west(&mut self) {
        let [_, west] = self.places;
        self.west.kill_nine_now();
        self.west = west.site.start();
    }

    /// Waits until both sites accept writes and lack nothing.
    pub(crate) fn settle(&self) {
        for client in [self.there(), self.here(), self.there()] {
            wait_until("the site is ready", || report(client).state == State::Ready);
            wait_for(client, "the other site lacks nothing", |peer| {
                peer.pending_changes == Some(0)
            });
        }
    }

    /// Waits until the sites lack nothing, and checks that they list the same versions and find no difference.
    #[track_caller]
    pub(super) fn assert_equal(&self) {
        self.settle();
        let [here, there] = [self.here(), self.there()]
            .map(|client| must(client, &Call::new("GET", BUCKET).query("versions", "")).text());
        assert_eq!(here, there);
        assert!(must_run(&mut self.east.site(&["compare"])).contains("photos\twest\tequal"));
    }
}
