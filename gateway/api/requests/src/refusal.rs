//! The line in the log for a refused request.

use cairn_s3::Code;
use http::StatusCode;

/// Filters in `CAIRN_LOG` select these lines together with those of S3 requests.
const TARGET: &str = "cairn_gateway::request_log";

/// Logs a refused request of an API other than S3. Only faults of the server are warnings.
pub fn log_refusal(id: &str, operation: &str, status: StatusCode, code: &str, message: &str) {
    let is_lost = code == Code::DataLost.as_str();
    if is_lost || (status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED) {
        tracing::warn!(target: TARGET, id, operation, code, %message, "refused")
    } else {
        tracing::debug!(target: TARGET, id, operation, code, %message, "refused")
    }
}
