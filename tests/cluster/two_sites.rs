//! Two clusters are sites of each other. They make conflicting changes during a cut, and lose processes while they catch up.

use std::sync::Arc;

use cairn_compat_suite::{Call, Signing};
use cairn_model::format_version::FEATURE_LEVEL;
use cairn_tests::cluster::{Cluster, GATEWAYS};
use cairn_tests::content::Piece;
use cairn_tests::patience::{HANG_LIMIT, eventually};
use cairn_tests::s3::put;
use cairn_tests::sites::{DisputeSet, SiteLine, SitePair};
use serde_json::{Value, json};

/// The gateway that gets a port for other sites first, and therefore pulls.
const PULLING: usize = 1;
/// The gateway of the clients.
const SPARE: usize = 0;
const LARGE: Piece = Piece {
    seed: 1,
    length: 12 << 20,
};

struct ClusterSite {
    cluster: Cluster,
    lines: [Arc<SiteLine>; GATEWAYS],
}

impl ClusterSite {
    fn start() -> Self {
        let mut site = Self {
            cluster: Cluster::start(),
            lines: std::array::from_fn(|_| SiteLine::start()),
        };
        SitePair::wait_for(
            &site.cluster.client(SPARE),
            "v1/cluster",
            "/feature_level",
            &json!(FEATURE_LEVEL),
        );
        site.listen(PULLING);
        site
    }

    fn listen(&mut self, gateway: usize) {
        let line = self.lines.get(gateway).expect("the gateway exists");
        let process = &mut self.cluster.gateway(gateway).process;
        process.stop();
        process.add_argument(format!("--site-listen={}", line.site));
        self.cluster.restart_gateway(gateway);
    }

    /// Waits until `/health/ready` of a gateway has this status.
    fn wait_for_readiness(&self, gateway: usize, status: u16) {
        let call = Call::new("GET", "health/ready").signing(Signing::None);
        eventually("the readiness of a gateway", HANG_LIMIT, || {
            match self.cluster.client(gateway).send(&call) {
                Ok(answer) if answer.status == status => Ok(()),
                Ok(answer) => Err(answer.text()),
                Err(error) => Err(error.to_string()),
            }
        });
    }

    fn addresses(&self) -> [String; GATEWAYS] {
        self.lines.each_ref().map(|line| line.address.to_string())
    }
}

fn through(gateway: usize, east: &ClusterSite, west: &ClusterSite) -> SitePair {
    SitePair {
        east: east.cluster.client(gateway),
        west: west.cluster.client(gateway),
    }
}

fn limit_west(pair: &SitePair, bandwidth: &Value) {
    SitePair::must(
        &pair.west,
        Call::new("PUT", "v1/site/bandwidth").body(bandwidth.to_string()),
    );
}

#[test]
#[ignore = "long: runs two clusters, and waits until another gateway pulls"]
fn clusters_agree_after_a_cut_although_the_pulling_gateway_and_the_leaders_die() {
    let mut east = ClusterSite::start();
    let mut west = ClusterSite::start();
    through(PULLING, &east, &west).join(&east.addresses(), &west.addresses());
    east.listen(SPARE);
    west.listen(SPARE);
    let pair = through(SPARE, &east, &west);
    let lines = [east.lines.clone(), west.lines.clone()].concat();
    let disputes = DisputeSet::all("cut");
    SitePair::must(&pair.east, Call::new("PUT", "photos"));
    pair.prepare(&disputes);

    lines.iter().for_each(|line| line.set_cut(true));
    limit_west(&pair, &json!({"limit": "50KB"}));
    SitePair::must(&pair.east, put("photos/large", LARGE.bytes()));
    SitePair::must(&pair.east, put("photos/both", b"east".to_vec()));
    pair.diverge(&disputes);
    SitePair::must(&pair.west, put("photos/both", b"west".to_vec()));
    // The pulling gateway reads the limit when it renews its lease, every five seconds.
    std::thread::sleep(std::time::Duration::from_secs(10));
    lines.iter().for_each(|line| line.set_cut(false));

    // No position behind the large version is stored, so the next gateway merges the disputes again.
    SitePair::wait_for(
        &pair.west,
        "v1/sites",
        "/peers/0/waiting_bytes",
        &json!(LARGE.length),
    );
    west.cluster.gateway(PULLING).process.kill_nine();
    for cluster in [&mut east.cluster, &mut west.cluster] {
        let leader = cluster.leader();
        cluster.node(leader).process.kill_nine();
    }
    limit_west(&pair, &json!({}));
    pair.settle();

    pair.check(&disputes);
    pair.assert_equal();
    for client in pair.both() {
        let get = |path| SitePair::must(&client, Call::new("GET", path));
        assert!(get("photos/large").body == LARGE.bytes());
        assert_eq!(get("photos/both").text(), "west");
        assert!(get("v1/buckets/photos/conflicts").text().contains("both"));
    }
    pair.revoke_keys(&disputes);
}

#[test]
#[ignore = "long: runs two clusters; the tests of `absence` in cairn-exchange cover the rule"]
fn a_site_with_a_backlog_stays_ready_through_a_rolling_restart_but_not_after_an_outage() {
    let (east, mut west) = (ClusterSite::start(), ClusterSite::start());
    let pair = through(PULLING, &east, &west);
    pair.join(&east.addresses(), &west.addresses());
    SitePair::must(&pair.east, Call::new("PUT", "photos"));
    pair.settle();
    // The backlog lasts for twice as long as the test may wait.
    limit_west(&pair, &json!({"limit": "16KiB"}));
    SitePair::must(&pair.east, put("photos/large", LARGE.bytes()));
    let missing = "/peers/0/missing/bytes";
    SitePair::wait_for(&pair.west, "v1/sites", missing, &json!(LARGE.length));
    for gateway in [PULLING, SPARE] {
        west.cluster.restart_gateway(gateway);
        west.wait_for_readiness(gateway, 200);
    }

    for gateway in [PULLING, SPARE] {
        west.cluster.gateway(gateway).process.stop();
    }
    for gateway in [PULLING, SPARE] {
        west.cluster.restart_gateway(gateway);
        west.wait_for_readiness(gateway, 503);
    }
    limit_west(&through(PULLING, &east, &west), &json!({}));
    for gateway in [PULLING, SPARE] {
        west.wait_for_readiness(gateway, 200);
        SitePair::must(
            &west.cluster.client(gateway),
            Call::new("HEAD", "photos/large"),
        );
    }
}
