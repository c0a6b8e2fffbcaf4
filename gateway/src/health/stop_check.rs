//! `/minio/health/cluster?maintenance=true`: whether this server may be stopped, with the status codes of MinIO.

use std::time::Duration;

use cairn_wire::metadata::StopVerdict;
use http::StatusCode;
use tokio::sync::Mutex;

use crate::state::AppState;

/// When the last check began, and its verdict. There is no verdict if the metadata did not answer.
#[derive(Debug, Default)]
pub(super) struct LastStopCheck(Mutex<Option<(Duration, Option<StopVerdict>)>>);

/// The status and the text of the answer. The caller is anonymous, so the text names no machine.
pub(super) async fn answer(inner: &AppState, last: &LastStopCheck) -> (StatusCode, &'static str) {
    match verdict(inner, last).await {
        Some(StopVerdict::Yes) => (StatusCode::OK, "ok to stop\n"),
        Some(StopVerdict::NotYet | StopVerdict::No) => (
            StatusCode::PRECONDITION_FAILED,
            "not ok to stop: `cairn admin node ok-to-stop` gives the reasons\n",
        ),
        None => (
            StatusCode::SERVICE_UNAVAILABLE,
            "not ok to stop: the metadata does not answer\n",
        ),
    }
}

/// Anyone can ask at any rate, so waiting callers share one check. A check that began before a caller asked is too old.
async fn verdict(inner: &AppState, last: &LastStopCheck) -> Option<StopVerdict> {
    let asked_at = inner.clock.monotonic();
    let mut last = last.0.lock().await;
    if let Some((_, verdict)) = last.filter(|(begun_at, _)| *begun_at > asked_at) {
        return verdict;
    }
    let begun_at = inner.clock.monotonic();
    let node = inner.admin.node.unwrap_or_default();
    let answer = inner.service.cluster().check_stop(node).await;
    let verdict = answer.ok().map(|answer| answer.verdict());
    *last = Some((begun_at, verdict));
    verdict
}
