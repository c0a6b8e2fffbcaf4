//! Finds the leader of the metadata group, and makes another voter the leader.

use std::time::Duration;

use cairn_compat_suite::Call;
use serde::Deserialize;

use super::Cluster;
use crate::patience::{HANG_LIMIT, eventually};
use crate::s3;

/// Time limit of one request before it is sent again.
const ANSWER_PATIENCE: Duration = Duration::from_secs(10);
const BUCKET: &str = "elections";

/// The fields of `GET /v1/cluster` that the tests read.
#[derive(Debug, Deserialize)]
struct Answer {
    feature_level: u32,
    nodes: Vec<NodeAnswer>,
}

#[derive(Debug, Deserialize)]
struct NodeAnswer {
    address: String,
    leads: bool,
    votes: bool,
}

impl Cluster {
    /// Returns the number of the node that leads the metadata group.
    ///
    /// # Panics
    /// There is no leader within [`HANG_LIMIT`].
    #[must_use]
    pub fn leader(&self) -> usize {
        eventually("a voter leads", HANG_LIMIT, || {
            let answer = self.described()?;
            let leader = answer.nodes.iter().find(|node| node.leads);
            let leader = leader.ok_or("the group has no leader")?;
            let listens = |node: &super::Node| {
                node.process.option("--listen") == Some(leader.address.as_str())
            };
            let index = self.nodes.iter().position(listens);
            index.ok_or_else(|| format!("no node of the test listens on {}", leader.address))
        })
    }

    /// Returns the feature level of the cluster.
    ///
    /// # Errors
    /// The gateway does not report it.
    pub fn feature_level(&self) -> Result<u32, String> {
        self.described().map(|answer| answer.feature_level)
    }

    /// Waits until all voters have their votes. A new cluster accepts writes while its first node is the only voter.
    pub(super) fn wait_for_votes(&self) {
        eventually("all voters vote", HANG_LIMIT, || {
            let nodes = self.described()?.nodes;
            if nodes.iter().filter(|node| node.votes).count() == self.voters().len() {
                Ok(())
            } else {
                Err(format!("{nodes:?}"))
            }
        });
    }

    fn described(&self) -> Result<Answer, String> {
        let client = self.client(0).with_patience(ANSWER_PATIENCE);
        let response = client.send(&Call::new("GET", "v1/cluster"));
        let response = response.map_err(|why| why.to_string())?;
        if response.status != 200 {
            return Err(format!("{} {}", response.status, response.text()));
        }
        serde_json::from_slice(&response.body).map_err(|why| why.to_string())
    }

    /// Makes the voter `chosen` the leader of a group of three. All three run before and afterwards.
    ///
    /// One voter is stopped while an entry is committed. Then the leader stops. The voter without the entry
    /// cannot win the election, so that `chosen` becomes the leader.
    ///
    /// # Panics
    /// `chosen` does not become the leader.
    pub fn make_leader(&mut self, chosen: usize) {
        let leader = self.leader();
        if leader == chosen {
            return;
        }
        let voters = self.voters();
        assert_eq!(voters.len(), 3, "a group of three voters");
        let third = voters
            .into_iter()
            .find(|one| ![leader, chosen].contains(one));
        let third = third.expect("there is a third voter");
        self.node(third).process.stop();
        self.commit_an_entry();
        self.node(leader).process.stop();
        self.node(third).process.start();
        assert_eq!(
            self.leader(),
            chosen,
            "the only voter with the complete log must become the leader"
        );
        self.node(leader).process.start();
        self.wait_whole();
    }

    fn commit_an_entry(&self) {
        let client = self.client(0).with_patience(ANSWER_PATIENCE);
        eventually("an entry is committed", HANG_LIMIT, || {
            let bucket = client.send(&Call::new("PUT", BUCKET));
            bucket.map_err(|why| why.to_string())?;
            let put = client.send(&s3::put(&format!("{BUCKET}/entry"), b"entry".to_vec()));
            match put {
                Ok(response) if response.status == 200 => Ok(()),
                Ok(response) => Err(format!("{} {}", response.status, response.text())),
                Err(why) => Err(why.to_string()),
            }
        });
    }
}
