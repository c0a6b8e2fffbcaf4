//! A source and a target, and the numbers of the rule between them.

use std::process::Command;

use cairn_compat_suite::{Call, Client};
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::server::{Server, Site};
use cairn_tests::tools::must_run;
use serde::Deserialize;

use super::bucket::{self, BUCKET, must};
use super::relay::Relay;

/// The numbers of a rule in the JSON API.
#[derive(Debug, Deserialize)]
pub(crate) struct Numbers {
    pub(super) pending_changes: Option<u64>,
    pub(super) pending_bytes: Option<u64>,
    pub(super) lag_seconds: u64,
    pub(super) failures: u64,
    pub(super) copied_versions: u64,
    pub(super) copied_bytes: u64,
    pub(crate) problem: Option<String>,
    pub(super) pass: Option<Pass>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Pass {
    pub(super) purpose: String,
    pub(super) versions: u64,
    pub(super) bytes: u64,
    pub(super) total_versions: u64,
    pub(super) total_bytes: u64,
    pub(super) ended: Option<String>,
}

impl Numbers {
    pub(super) fn pending(&self) -> Option<(u64, u64)> {
        self.pending_changes.zip(self.pending_bytes)
    }

    pub(super) fn has_ended_pass(&self) -> bool {
        self.pass.as_ref().is_some_and(|pass| pass.ended.is_some())
    }
}

pub(super) fn numbers(source: &Client) -> Numbers {
    #[derive(Deserialize)]
    struct Rules {
        rules: [Numbers; 1],
    }
    let call = Call::new("GET", &format!("v1/buckets/{BUCKET}/replication"));
    let text = must(source, &call).text();
    let Rules { rules: [rule] } =
        serde_json::from_str(&text).unwrap_or_else(|why| panic!("{why}: {text}"));
    rule
}

/// Waits until the numbers of the rule fulfil a condition.
pub(crate) fn wait_for(source: &Client, what: &str, holds: impl Fn(&Numbers) -> bool) -> Numbers {
    eventually(what, HANG_LIMIT, || match numbers(source) {
        numbers if holds(&numbers) => Ok(numbers),
        numbers => Err(format!("{numbers:?}")),
    })
}

/// Waits until every change so far has been dealt with.
pub(crate) fn caught_up(source: &Client) -> Numbers {
    wait_for(source, "nothing is pending", |numbers| {
        numbers.pending_changes == Some(0)
    })
}

/// Waits until a condition holds.
pub(super) fn wait_until(what: &str, holds: impl Fn() -> bool) {
    eventually(what, HANG_LIMIT, || {
        holds().then_some(()).ok_or_else(|| "not yet".to_owned())
    });
}

/// Creates the site of a server that may replicate to this machine.
pub(super) fn site() -> Site {
    let mut site = Site::new(1);
    let arguments = ["--replication-private-addresses", "--sse-c-over-http"];
    site.arguments = arguments.map(str::to_owned).into();
    site
}

/// Creates the command that adds the target `far` with the keys of a client.
pub(crate) fn add_target(source: &Server<'_>, url: &str, keys: &Client) -> Command {
    let mut command = source.admin(&["target", "add", "far", url]);
    command.env("CAIRN_TARGET_ACCESS_KEY", &keys.credentials().access_key);
    command.env("CAIRN_TARGET_SECRET_KEY", &keys.credentials().secret_key);
    command
}

/// Two running servers. The first one has the second one as its target `far`.
pub(super) struct Pair<'s> {
    sites: &'s [Site; 2],
    pub(super) source: Server<'s>,
    pub(super) target: Server<'s>,
    pub(super) relay: Relay,
}

impl<'s> Pair<'s> {
    /// Starts the servers, without buckets.
    pub(super) fn start(sites: &'s [Site; 2]) -> Self {
        let [mut source, mut target] = sites.each_ref().map(Site::launch);
        source.wait_ready();
        target.wait_ready();
        let relay = Relay::start();
        relay.lead_to(Some(target.client.authority()));
        let pair = Self {
            sites,
            source,
            target,
            relay,
        };
        must_run(&mut pair.add_target());
        pair
    }

    /// Starts the servers with a bucket each, and without a rule.
    pub(super) fn with_buckets(sites: &'s [Site; 2]) -> Self {
        let pair = Self::start(sites);
        bucket::create(pair.here());
        bucket::create(pair.there());
        pair
    }

    /// Starts the servers with a bucket each, and a rule between them.
    pub(super) fn with_rule(sites: &'s [Site; 2]) -> Self {
        let pair = Self::with_buckets(sites);
        must(pair.here(), &bucket::rule(""));
        pair
    }

    pub(super) fn add_target(&self) -> Command {
        let url = format!("http://{}", self.relay.address);
        add_target(&self.source, &url, self.there())
    }

    /// The client of the source.
    pub(super) fn here(&self) -> &Client {
        &self.source.client
    }

    /// The client of the target.
    pub(super) fn there(&self) -> &Client {
        &self.target.client
    }

    pub(super) fn kill_target(&mut self) {
        // The server of another test may get the port.
        self.relay.lead_to(None);
        self.target.kill_nine_now();
    }

    pub(super) fn start_target(&mut self) {
        let [_, site] = self.sites;
        self.target = site.start();
        self.relay.lead_to(Some(self.target.client.authority()));
    }

    pub(super) fn start_source(&mut self) {
        let [site, _] = self.sites;
        self.source = site.start();
    }

    pub(super) fn kill_and_start_source(&mut self) {
        self.source.kill_nine_now();
        self.start_source();
    }

    /// Waits until nothing is pending, and checks that both sides are equal and that each version was counted once.
    #[track_caller]
    pub(super) fn assert_all_arrives(&self) -> Numbers {
        let numbers = caught_up(self.here());
        let versions = bucket::assert_equal(self.here(), self.there());
        let counted = (numbers.copied_versions, numbers.failures);
        assert_eq!(counted, (versions as u64, 0), "{numbers:?}");
        numbers
    }
}
