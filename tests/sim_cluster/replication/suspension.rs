//! Suspends the versioning of the destination. Each write there then replaces the version `null` of its key.

use std::time::Duration;

use cairn_compat_suite::Call;

use super::pair::{DESTINATION, Pair, SOURCE, versioning};

const KEY: &str = "suspended";
const FOREIGN: &str = "foreign";
/// Long enough for a version to be copied.
const COPYING: Duration = Duration::from_secs(15);

/// Returns the errors that it finds. There must be no faults.
pub(super) async fn check(pair: &Pair) -> Result<Vec<String>, String> {
    let source = format!("{SOURCE}/{KEY}");
    let destination = format!("{DESTINATION}/{KEY}");
    pair.insist(versioning(DESTINATION, "Suspended")).await?;
    pair.insist(Call::new("PUT", &destination).body(FOREIGN))
        .await?;
    pair.insist(Call::new("PUT", &source).body("own")).await?;
    tokio::time::sleep(COPYING).await;

    let mut wrong = Vec::new();
    let written = pair.insist(Call::new("HEAD", &source)).await?;
    if written.header("x-amz-replication-status") == Some("COMPLETED") {
        wrong.push("a version is COMPLETED although the destination keeps no versions".to_owned());
    }
    pair.insist(versioning(DESTINATION, "Enabled")).await?;
    let retry = format!("v1/buckets/{SOURCE}/replication/retry");
    pair.insist(Call::new("POST", &retry)).await?;
    pair.until_copied().await?;
    let get = Call::new("GET", &destination);
    if pair.insist(get.clone()).await?.text() != "own" {
        wrong.push("a version is not copied after the destination has versioning again".to_owned());
    }
    if pair.insist(get.query("versionId", "null")).await?.text() != FOREIGN {
        wrong.push("a replica has destroyed the object of another writer".to_owned());
    }
    Ok(wrong)
}
