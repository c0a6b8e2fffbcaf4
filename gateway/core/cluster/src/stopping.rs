//! Asks whether a node may be stopped.

use cairn_boxed::boxed;
use cairn_data::error;
use cairn_data::metadata::QueryError;
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;

use crate::ClusterControl;

const OLD_LEADER: &str = "The leading metadata node runs 0.2.0 or older, which cannot tell. Until the upgrade is complete, stop a node only if `cairn admin cluster` and `cairn admin repair` print no warning.";

impl ClusterControl<'_> {
    /// Asks the leader whether the quorum, writes and all readable data survive without a node. It takes a few seconds.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn check_stop(&self, node: u64) -> Result<wire::StopAnswer, S3Error> {
        match self
            .path
            .metadata
            .check_stop(wire::CheckStop { node })
            .await
        {
            Ok(answer) => Ok(answer),
            Err(QueryError::Protocol(_)) => Ok(wire::StopAnswer {
                verdict: wire::StopVerdict::No.into(),
                reasons: vec![OLD_LEADER.to_owned()],
            }),
            Err(error) => Err(error::of_query(error)),
        }
    }

    /// Returns the addresses of the nodes besides `node` whose disks [`ClusterControl::check_stop`] counts without a test.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn untested_nodes(&self, node: u64) -> Result<Vec<String>, S3Error> {
        let (cluster, status) = (self.read_cluster().await?, self.read_status().await?);
        Ok(untested(&cluster, &status, node))
    }
}

fn untested(cluster: &wire::ClusterAnswer, status: &wire::StatusAnswer, node: u64) -> Vec<String> {
    // One release has added both the test and the usage. An older leader tests no disk, and passes on no usage.
    let is_untested = |disk: &wire::DiskStatus| disk.ready && disk.usage.is_none();
    let reports = status.nodes.iter().filter(|report| report.node != node);
    let old = reports.filter(|report| report.disks.iter().any(is_untested));
    let rows = old.filter_map(|report| cluster.nodes.iter().find(|row| row.node == report.node));
    rows.map(|row| row.address.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::survival::tests::store;

    #[test]
    fn the_disks_of_other_nodes_with_an_older_release_are_untested() {
        let (cluster, mut status) = store("node", &["a", "b", "c", "d"]);
        for report in status.nodes.iter_mut().filter(|report| report.node > 2) {
            report.disks[0].usage = Some(wire::DiskUsage::default());
        }
        assert_eq!(untested(&cluster, &status, 1), ["b"]);
        assert_eq!(untested(&cluster, &status, 4), ["a", "b"]);
    }
}
