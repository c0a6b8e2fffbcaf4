//! Tests uploads that use the old partition table after a move has begun, and end long after the move. Their
//! shards are on the old disks, and the move has not seen their rows.
//!
//! ```text
//!   a machine joins ── moves begin ── gateways do not know it yet ── they start slow uploads
//!        ── the moves end ── the uploads are committed
//! ```

use std::sync::Arc;
use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_model::limits::CELL_LEN;
use cairn_tests::simulated::transport::{Received, Transport};
use cairn_world::buggify;
use cairn_world::sim::SeededRng;
use futures_util::future::join_all;

use crate::clients::{Clients, Pace, must, new_bytes};
use crate::cluster::Cluster;
use crate::{look, observe, points};

const BUCKET: &str = "simulated-late";
/// Size of a body. It has more than one stripe, so that the gateway selects the disks before the body is
/// complete.
const LENGTH: usize = 360_000;
/// The gateway selects the disks after the first cell. The rest takes four minutes, which is faster than the minimum rate.
const PACE: Pace = Pace {
    head_start: CELL_LEN as usize,
    piece: 4_096,
    pause: Duration::from_millis(3_200),
};
const UPLOADS: usize = 12;
/// Time after which a gateway uses a new session.
const SESSION_ENDS: Duration = Duration::from_secs(65);
/// Time limit for the start of the moves.
const PATIENCE: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(20);
const POINT: &str = "pass-late";

/// Runs the test. Returns the errors that it finds.
pub(crate) async fn phase(
    cluster: &mut Cluster,
    transport: &dyn Transport,
    random: &mut SeededRng,
) -> Result<Vec<String>, String> {
    must(transport, Call::new("PUT", BUCKET)).await?;
    tokio::time::sleep(SESSION_ENDS).await;
    // This point delays the repair pass of the leader. Its orders would otherwise tell the nodes about the
    // moves at once.
    points::begin(&[POINT])?;
    cluster.join(false).await?;
    if !moves_begin(cluster).await? {
        buggify::end();
        must(transport, Call::new("DELETE", BUCKET)).await?;
        return Ok(Vec::new());
    }
    // Jobs may have opened sessions meanwhile. The move would wait for these, and then find their uploads.
    for gateway in 0..transport.gateways() {
        points::begin(&["session-rotated"])?;
        transport.send(gateway, Call::new("GET", &key(0))).await;
    }
    let clients = Clients {
        gateways: Arc::clone(&cluster.gateways),
        time: cluster.time,
    };
    let uploads = (0..UPLOADS).map(|number| {
        let call = Call::new("PUT", &key(number)).body(new_bytes(random, LENGTH));
        clients.send_paced(number % 2, call, PACE)
    });
    buggify::end();
    let begun = cluster.time.elapsed();
    let received = join_all(uploads).await;
    let statuses: Vec<u16> = received.iter().map(status).collect();
    tracing::info!(?statuses, took = ?cluster.time.elapsed() - begun, "late uploads");
    observe::until_mended(cluster).await?;
    let wrong = look::healed(cluster).await?;
    if wrong.is_empty() {
        for path in (0..UPLOADS).map(key).chain([BUCKET.to_owned()]) {
            must(transport, Call::new("DELETE", &path)).await?;
        }
    }
    Ok(wrong)
}

fn status(received: &Received) -> u16 {
    match received {
        Received::Answer(answer) => answer.status,
        _ => 0,
    }
}

fn key(number: usize) -> String {
    format!("{BUCKET}/{number}")
}

async fn moves_begin(cluster: &Cluster) -> Result<bool, String> {
    let begun = cluster.time.elapsed();
    while cluster.time.elapsed() - begun < PATIENCE {
        if !cluster.cluster().await?.moves.is_empty() {
            return Ok(true);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok(false)
}
