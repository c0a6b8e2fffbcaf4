//! Tests uploads that are committed long after their gateway has begun a newer session. The old session must stay open
//! until the commit, or the leader condemns the shards as orphans.
//!
//! ```text
//!   slow uploads ── a newer session begins ── the bodies are stored ── the leader searches for orphans
//!        ── the uploads are committed ── garbage is deleted ── GET must return every body
//! ```

use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_model::limits;
use cairn_tests::simulated::transport::{Received, Transport};
use cairn_world::buggify;
use cairn_world::sim::SeededRng;
use futures_util::future::join_all;

use crate::clients::{must, new_bytes};
use crate::points;

const BUCKET: &str = "simulated-lingering";
const UPLOADS: usize = 10;
/// A body is a single chunk, so its upload cannot move to the newer session. The upload takes 88 seconds.
const LENGTH: usize = 88 * PIECE;
const PIECE: usize = 4_096;
const PAUSE: Duration = Duration::from_secs(1);
/// Time after which the sessions that protect condemned shards have ended.
const GARBAGE_DELETED: Duration = Duration::from_secs(3 * limits::SESSION_SECS);

/// Runs the test. Returns the errors that it finds.
pub(crate) async fn phase(
    transport: &dyn Transport,
    random: &mut SeededRng,
) -> Result<Vec<String>, String> {
    must(transport, Call::new("PUT", BUCKET)).await?;
    let objects: Vec<_> = (0..UPLOADS)
        .map(|number| (format!("{BUCKET}/{number}"), new_bytes(random, LENGTH)))
        .collect();
    points::begin(&["put-lingers", "orphans-early"])?;
    let uploads = objects.iter().map(|(key, body)| {
        transport.send_slowly(0, Call::new("PUT", key).body(body.clone()), PIECE, PAUSE)
    });
    let responses = join_all(uploads).await;
    buggify::end();
    tokio::time::sleep(GARBAGE_DELETED).await;
    let mut wrong = Vec::new();
    for ((key, body), response) in objects.iter().zip(responses) {
        if !matches!(&response, Received::Answer(answer) if answer.status == 200) {
            return Err(format!("PUT {key}: {response:?}"));
        }
        let read = transport.send(1, Call::new("GET", key)).await;
        if matches!(&read, Received::Answer(answer) if answer.status == 200 && answer.body == *body)
        {
            must(transport, Call::new("DELETE", key)).await?;
        } else {
            wrong.push(format!("{key} cannot be read after a late commit"));
        }
    }
    if wrong.is_empty() {
        must(transport, Call::new("DELETE", BUCKET)).await?;
    }
    Ok(wrong)
}
