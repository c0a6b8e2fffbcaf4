//! The source and the destination, and requests to them.

use std::sync::Arc;
use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_tests::simulated::transport::{Answer, Received, Transport};
use serde::Deserialize;

use crate::clients::must;
use crate::clock::TrueTime;
use crate::cluster::Cluster;
use crate::observe;

pub(super) const SOURCE: &str = "simulated-source";
pub(super) const DESTINATION: &str = "simulated-destination";
/// Longest wait for the answer to a request.
const ANSWER: Duration = Duration::from_secs(40);
/// Pause before a request is repeated.
const AGAIN: Duration = Duration::from_secs(1);
/// Time limit for a request with all its repetitions.
const PATIENCE: Duration = Duration::from_secs(20 * 60);

/// The answer to `GET /v1/buckets/{bucket}/replication`.
#[derive(Default, Deserialize)]
struct Report {
    rules: Vec<Numbers>,
}

#[derive(Deserialize)]
struct Numbers {
    pending_changes: Option<u64>,
    failures: u64,
}

pub(super) fn versioning(bucket: &str, status: &str) -> Call {
    let document =
        format!("<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>");
    Call::new("PUT", bucket)
        .query("versioning", "")
        .body(document)
}

/// Two buckets with versions, and a rule that copies everything from one to the other.
pub(super) struct Pair {
    transport: Arc<dyn Transport>,
    time: TrueTime,
    /// The id of the destination.
    pub(super) destination: u64,
}

impl Pair {
    /// Creates the buckets and the rule. There must be no faults.
    pub(super) async fn begin(
        cluster: &Cluster,
        transport: &Arc<dyn Transport>,
    ) -> Result<Self, String> {
        for bucket in [SOURCE, DESTINATION] {
            must(transport.as_ref(), Call::new("PUT", bucket)).await?;
            must(transport.as_ref(), versioning(bucket, "Enabled")).await?;
        }
        let rules = format!(
            "<ReplicationConfiguration><Role></Role><Rule><Status>Enabled</Status><Prefix></Prefix>\
             <DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication>\
             <Destination><Bucket>arn:aws:s3:::{DESTINATION}</Bucket></Destination></Rule></ReplicationConfiguration>"
        );
        let put = Call::new("PUT", SOURCE).query("replication", "");
        must(transport.as_ref(), put.body(rules)).await?;
        Ok(Self {
            transport: Arc::clone(transport),
            time: cluster.time,
            destination: observe::bucket(cluster, DESTINATION).await?,
        })
    }

    /// Sends a request once, to the gateway that `choice` selects. Returns the answer, if there was one.
    pub(super) async fn send(&self, choice: u64, call: Call) -> Option<Answer> {
        let gateway = usize::try_from(choice % self.transport.gateways() as u64).unwrap();
        match tokio::time::timeout(ANSWER, self.transport.send(gateway, call)).await {
            Ok(Received::Answer(answer)) => Some(answer),
            _ => None,
        }
    }

    /// Repeats a request until it gets the answer that is awaited.
    pub(super) async fn until(
        &self,
        call: Call,
        is_awaited: impl Fn(&Answer) -> bool,
    ) -> Result<Answer, String> {
        let begun = self.time.elapsed();
        let mut attempts = 0;
        loop {
            attempts += 1;
            match self.send(attempts, call.clone()).await {
                Some(answer) if is_awaited(&answer) => return Ok(answer),
                last if self.time.elapsed() - begun > PATIENCE => {
                    let (method, path) = (&call.method, &call.path);
                    return Err(format!("{method} {path} is still answered with {last:?}"));
                }
                _ => tokio::time::sleep(AGAIN).await,
            }
        }
    }

    /// Repeats a request until it succeeds.
    pub(super) async fn insist(&self, call: Call) -> Result<Answer, String> {
        self.until(call, |answer| answer.status < 300).await
    }

    /// Waits until no change waits and no version is listed as failed.
    pub(super) async fn until_copied(&self) -> Result<(), String> {
        let is_copied = |answer: &Answer| {
            let report: Report = serde_json::from_slice(&answer.body).unwrap_or_default();
            matches!(
                report.rules.as_slice(),
                [Numbers {
                    pending_changes: Some(0),
                    failures: 0
                }]
            )
        };
        let get = Call::new("GET", &format!("v1/buckets/{SOURCE}/replication"));
        self.until(get, is_copied).await.map(drop)
    }
}
