//! What the tests of real and of simulated sites share.

mod cases;
mod disputes;
pub mod iam;
mod line;
mod pair;

use cairn_boxed::boxed;
use cairn_compat_suite::Call;
use serde_json::json;

pub use disputes::DisputeSet;
pub use line::SiteLine;
pub use pair::SitePair;

use crate::simulated::transport::Answer;

/// The bucket with the objects that policies name.
const BUCKET: &str = "disputes";

/// The root user of a site.
#[boxed]
pub trait SiteClient: Sync {
    /// Sends a request, and repeats it while the site is unavailable.
    async fn answer(&self, call: Call) -> Result<Answer, String>;

    /// Sends a request that must succeed.
    async fn success(&self, call: Call) -> Result<Answer, String> {
        let what = format!("{} {} {:?}", call.method, call.path, call.query);
        let answer = self.answer(call).await?;
        if answer.status >= 300 {
            return Err(format!("{what}: {} {}", answer.status, answer.text()));
        }
        Ok(answer)
    }
}

/// Returns the request that lets everybody read the keys with a pattern.
#[must_use]
pub fn publication(bucket: &str, pattern: &str) -> Call {
    let policy = json!({"Statement": {
        "Effect": "Allow",
        "Principal": "*",
        "Action": "s3:GetObject",
        "Resource": format!("arn:aws:s3:::{bucket}/{pattern}"),
    }});
    Call::new("PUT", bucket)
        .query("policy", "")
        .body(policy.to_string())
}
