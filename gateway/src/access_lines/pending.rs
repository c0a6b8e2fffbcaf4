//! Writes the lines about the collected accesses of a request, also if its client disconnects. A command goes on in that
//! case, so a client could otherwise change an object without a trace.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use cairn_data::origin;
use cairn_model::planted::{Bug, planted};
use cairn_requests::Client;
use cairn_requests::json::ErrorCode;
use cairn_s3::Code;
use cairn_service::accesses::{self, Access, Accesses, Outcome};
use http::header::{HeaderValue, REFERER, USER_AGENT};
use http::{Request, Response, StatusCode};

use super::{Deletions, Lines};
use crate::access_log::accesses::{self as lines_of, Ending, EntryPoint};
use crate::access_log::line::Line;
use crate::request_log::Asked;
use crate::state::AppState;

/// A request that has no response yet.
pub(crate) struct Pending<'a> {
    gateway: &'a Arc<AppState>,
    asked: &'a Asked,
    entry: EntryPoint,
    /// When the request arrived, by the monotonic clock.
    begun: Duration,
    is_answered: bool,
}

/// What the lines of a request outside of S3 show of its connection and headers.
struct Sender {
    client: Client,
    referer: Option<HeaderValue>,
    agent: Option<HeaderValue>,
}

impl<'a> Pending<'a> {
    /// Follows an S3 request.
    pub(crate) fn of_s3(gateway: &'a Arc<AppState>, asked: &'a Asked, begun: Duration) -> Self {
        Self {
            gateway,
            asked,
            entry: EntryPoint::Rest,
            begun,
            is_answered: false,
        }
    }

    /// Completes the lines of an S3 request with those about its other objects, and adds them when the response ends.
    pub(crate) fn answer_s3(
        mut self,
        mut lines: Lines,
        failure: Option<Code>,
        response: Response<Body>,
    ) -> Response<Body> {
        // The lines of `DeleteObjects` name all its objects.
        if let Some(accesses) = self.take()
            && response.extensions().get::<Deletions>().is_none()
        {
            lines.add_further(self.lines(&accesses, ending(response.status())));
        }
        let failure = failure.map(Code::as_str);
        lines.follow(self.gateway, self.asked, failure, self.begun, response)
    }

    /// Returns the accesses of the request, if a log needs any.
    fn take(&mut self) -> Option<Accesses> {
        self.is_answered = true;
        let accesses = accesses::of_request(origin::observer()?.as_ref());
        let mut all = accesses.all.iter();
        if accesses.omitted > 0 && all.any(|access| access.bucket.logged.is_some()) {
            self.gateway.access_logs.dropped.add(accesses.omitted);
        }
        Some(accesses)
    }

    fn lines(&self, accesses: &Accesses, ending: Ending) -> Vec<Line> {
        if self.entry == EntryPoint::Cas && planted(Bug::AccessChunksNotLogged) {
            return Vec::new();
        }
        let is_refused = |access: &Access| matches!(access.outcome, Outcome::Refused(_));
        let ending = match ending {
            Ending::Failed if accesses.all.iter().any(is_refused) => Ending::Refused,
            other => other,
        };
        let all = accesses.all.iter();
        all.filter_map(|access| lines_of::line(self.entry, access, ending))
            .collect()
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        if self.is_answered {
            return;
        }
        if let Some(accesses) = self.take() {
            let lines = Lines::of(self.lines(&accesses, Ending::Interrupted));
            // Each of these lines has a result of its own, and is written when the response is dropped.
            let unsent = Response::new(Body::empty());
            drop(lines.follow(self.gateway, self.asked, None, self.begun, unsent));
        }
    }
}

fn ending(status: StatusCode) -> Ending {
    if status.as_u16() < 400 {
        Ending::Succeeded
    } else {
        Ending::Failed
    }
}

impl Sender {
    fn of(request: &Request<Body>) -> Self {
        let headers = request.headers();
        Self {
            client: Client::of(request.extensions()),
            referer: headers.get(REFERER).cloned(),
            agent: headers.get(USER_AGENT).cloned(),
        }
    }
}

/// Answers a request of the chunk API or the JSON API, and adds its lines when the response ends.
pub(crate) async fn follow<F: Future<Output = Response<Body>>>(
    gateway: &Arc<AppState>,
    request: Request<Body>,
    answer: impl FnOnce(Request<Body>) -> F,
) -> Response<Body> {
    let (asked, sender) = (Asked::of(&request), Sender::of(&request));
    let is_chunk_api = asked.path().starts_with("/cas/");
    let mut pending = Pending {
        gateway,
        asked: &asked,
        entry: if is_chunk_api {
            EntryPoint::Cas
        } else {
            EntryPoint::Api
        },
        begun: gateway.clock.monotonic(),
        is_answered: false,
    };
    let response = answer(request).await;
    let Some(accesses) = pending.take() else {
        return response;
    };
    let (referer, agent) = (sender.referer.as_ref(), sender.agent.as_ref());
    let lines = pending.lines(&accesses, ending(response.status()));
    let lines = lines.into_iter();
    let lines = lines.map(|line| line.sent_by(sender.client, referer, agent));
    let failure = response.extensions().get::<ErrorCode>().map(|code| code.0);
    Lines::of(lines.collect()).follow(gateway, &asked, failure, pending.begun, response)
}
