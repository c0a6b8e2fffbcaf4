//! Describes a request for `cairn admin trace`. Every text that a client can influence passes through [`redact`].

mod redact;

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_api::trace::TracedRequest;
use cairn_requests::trail::Diagnosis;
use cairn_s3::{Code, S3Error, Timestamp};
use http::Request;
use percent_encoding::percent_decode_str;

use crate::audit::{Answered, Kind};
use crate::state::AppState;

/// The status of a request whose client has disconnected, as in nginx.
const CLIENT_CLOSED: u16 = 499;
/// The maximum number of headers, and of lines of a cause.
const LINES_MAX: usize = 64;

/// What the trace needs of a request in addition to the audit log.
pub(crate) struct PendingTrace {
    api: &'static str,
    begun: Duration,
    headers: BTreeMap<String, String>,
    pub(crate) response_bytes: Option<u64>,
}

impl PendingTrace {
    /// Returns `None` if nobody listens.
    pub(crate) fn begin<B>(
        gateway: &AppState,
        api: &'static str,
        request: &Request<B>,
    ) -> Option<Self> {
        gateway.admin.trace_listeners.is_active().then(|| {
            let headers = request.headers().iter().map(|(name, value)| {
                let (name, value) = (name.as_str(), String::from_utf8_lossy(value.as_bytes()));
                (redact::text(name), redact::value(name, &value))
            });
            Self {
                api,
                begun: gateway.clock.monotonic(),
                headers: headers.take(LINES_MAX).collect(),
                response_bytes: None,
            }
        })
    }

    /// Sends the request to the listeners.
    pub(crate) fn publish(self, gateway: &AppState, answered: &Answered<'_>) {
        let Answered { asked, trail, .. } = answered;
        let mut event = answered.describe(Kind::Refusal);
        // A website that sends its own error document reports no code.
        if event.status == Some(Code::AccessDenied.status()) {
            event.error.get_or_insert(Code::AccessDenied.as_str());
        }
        let method = redact::text(asked.method().as_str());
        let cause = trail
            .diagnosis
            .as_ref()
            .map(|diagnosis| cause(diagnosis, event.error, event.reason, &method));
        // An unknown access key may be a secret key in the wrong place.
        let is_known =
            trail.user.is_some() || event.error == Some(Code::SignatureDoesNotMatch.as_str());
        let access_key = match trail.access_key.as_deref() {
            Some(key) if !is_known => Some(redact::text(&format!("{key:.4}..."))),
            key => key.map(redact::text),
        };
        let of_chunk_api = asked.path().strip_prefix("/cas/objects/");
        let of_chunk_api = of_chunk_api.and_then(|rest| rest.split('/').next());
        let length = self.headers.get("content-length");
        let took = gateway.clock.monotonic().saturating_sub(self.begun);
        gateway.admin.trace_listeners.publish(TracedRequest {
            time: Timestamp::from_millis(gateway.clock.wall()).to_iso8601(),
            request_id: event.request_id,
            client: asked.client().map(|address| address.to_string()),
            identity: event.identity.as_deref().map(redact::text),
            access_key,
            operation: format!("{}.{}", self.api, trail.operation.unwrap_or(&method)),
            bucket: event.bucket.as_deref().or(of_chunk_api).map(redact::text),
            protocol: format!("{:?}", asked.protocol()),
            method,
            path: redact::text(&percent_decode_str(asked.path()).decode_utf8_lossy()),
            query: redact::query(asked.uri().query().unwrap_or_default()),
            status: event.status.unwrap_or(CLIENT_CLOSED),
            duration_us: u64::try_from(took.as_micros()).unwrap_or(u64::MAX),
            request_bytes: length.and_then(|length| length.parse().ok()),
            response_bytes: self.response_bytes,
            headers: self.headers,
            error: event.error.map(str::to_owned),
            cause: cause.unwrap_or_default(),
        });
    }
}

/// Explains the error with this code. `refusal` is its message, if the audit log shows it too. Other messages can quote the
/// request body, so they are shown only if they are constant.
fn cause(
    diagnosis: &Diagnosis,
    code: Option<&str>,
    refusal: Option<String>,
    method: &str,
) -> Vec<String> {
    let error = diagnosis.error.as_ref().filter(|_| code.is_some());
    let message = refusal
        .as_deref()
        .or(error.and_then(S3Error::constant_message));
    let mut lines = Vec::from_iter(message);
    if code == Some(Code::AccessDenied.as_str()) {
        // Policies are also asked about actions that the request can do without. The message tells which answer counted,
        // unless the API has replaced it.
        let told = error.map(S3Error::message).or(message);
        let denials = diagnosis.denials.iter();
        let decisive = denials
            .clone()
            .filter(|one| Some(one.message.as_str()) == told);
        match decisive.map(|one| one.reason.as_str()).collect::<Vec<_>>() {
            reasons if reasons.is_empty() => lines.extend(denials.map(|one| one.reason.as_str())),
            reasons => lines = reasons,
        }
    }
    let error = error.filter(|_| refusal.is_some());
    lines.extend(error.and_then(S3Error::note));
    let mut lines: Vec<_> = lines.into_iter().map(redact::message).collect();
    let signed = error.and_then(|error| {
        error
            .field("CanonicalRequest")
            .or(error.field("StringToSign"))
    });
    // A form signs its policy instead, which can contain tokens and keys.
    if let Some(signed) = signed.filter(|signed| signed.lines().next() == Some(method)) {
        lines.push("The server verified the signature against this request:".to_owned());
        lines.extend(
            signed
                .lines()
                .take(LINES_MAX)
                .map(|line| format!("  {}", redact::signed_line(line))),
        );
    }
    lines
}
