//! Sends requests and interprets their responses.

use std::time::Duration;

use bytes::Bytes;
use cairn_compat_suite::Call;

use super::client::Client;
use super::{Kind, document};
use crate::simulated::history::{self, Called, Time, When};
use crate::simulated::transport::{Answer, Received};

/// Time limit of a request. It is longer than the pauses that buggify adds to reads.
const PATIENCE: Duration = Duration::from_secs(130);
/// Time limit without injected faults. Reads may then be paused repeatedly but must still succeed.
const PATIENCE_IN_CALM: Duration = Duration::from_secs(900);
/// Start of every XML document.
const DECLARATION: &[u8] = b"<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";
/// Maximum length of a target in the trace.
const TARGET: usize = 160;

/// The speed of a slow body.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pace {
    pub(super) piece: usize,
    pub(super) pause: Duration,
}

/// The start of a request, and whether there were no injected faults at that time.
#[derive(Clone, Copy)]
struct Begun {
    called: u64,
    secs: u64,
    calm: bool,
}

/// Times and result of a request.
pub(super) struct Asked {
    pub(super) when: When,
    pub(super) told: Told,
}

/// The result of a request.
pub(super) enum Told {
    /// A response that the caller must check.
    Answer(Answer),
    /// A response whose body was aborted.
    Broken { head: Answer, received: Bytes },
    /// The request may have had an effect.
    Unknown,
    /// The request had no effect.
    Nothing,
}

impl Client {
    /// Sends a request and waits for its response.
    pub(super) async fn ask(&self, kind: Kind, gateway: usize, call: Call) -> Asked {
        let target = target(&call);
        let begun = self.begin();
        let patience = if begun.calm {
            PATIENCE_IN_CALM
        } else {
            PATIENCE
        };
        let reply = tokio::time::timeout(patience, self.transport().send(gateway, call)).await;
        let reply = reply.map_or(Received::Lost, late_error);
        self.end(begun, kind, gateway, target, reply)
    }

    /// Sends a request with a slow body.
    pub(super) async fn ask_slowly(
        &self,
        kind: Kind,
        gateway: usize,
        call: Call,
        pace: Pace,
    ) -> Asked {
        let target = target(&call);
        // Framing and signatures make the body longer.
        let pieces = 2 + call.body.len() / pace.piece.max(1) * 11 / 10;
        let patience = PATIENCE + pace.pause * u32::try_from(pieces).unwrap_or(u32::MAX);
        let begun = self.begin();
        let sent = self
            .transport()
            .send_slowly(gateway, call, pace.piece, pace.pause);
        let reply = tokio::time::timeout(patience, sent).await;
        self.end(
            begun,
            kind,
            gateway,
            target,
            reply.unwrap_or(Received::Lost),
        )
    }

    fn begin(&self) -> Begun {
        Begun {
            called: self.history().tick(),
            secs: self.transport().now_secs(),
            calm: self.history().is_calm(),
        }
    }

    fn end(
        &self,
        begun: Begun,
        kind: Kind,
        gateway: usize,
        target: String,
        reply: Received,
    ) -> Asked {
        let time = Time {
            client: self.name,
            called: begun.called,
            answered: self.history().tick(),
        };
        let when = When {
            time,
            called_secs: begun.secs,
            answered_secs: self.transport().now_secs(),
        };
        if let Some(undue) = undue(&reply).filter(|_| begun.calm && self.history().is_calm()) {
            self.fault(
                &when,
                &target,
                format!("{undue}, although there were no injected faults"),
            );
        }
        let told = told(reply);
        let (status, counted) = match &told {
            Told::Answer(answer) if answer.status < 400 => {
                (answer.status, history::Received::Acknowledged)
            }
            Told::Answer(answer) => (answer.status, history::Received::Refused),
            Told::Broken { head, .. } => (head.status, history::Received::Unknown),
            Told::Unknown => (0, history::Received::Unknown),
            Told::Nothing => (0, history::Received::Refused),
        };
        let kind = kind.name();
        let called = Called {
            when,
            kind,
            target,
            gateway,
            status,
        };
        self.history().called(called, counted);
        Asked { when, told }
    }

    /// Records a response that is wrong in any case.
    pub(super) fn fault(&self, asked: &When, target: &str, what: impl std::fmt::Display) {
        let Time {
            client,
            called,
            answered,
        } = asked.time;
        let (from, to) = (asked.called_secs, asked.answered_secs);
        let text =
            format!("client {client} [{called}..{answered}] {from}..{to} s, {target}: {what}");
        self.history().fault(text);
    }

    /// Records a response with an unexpected status.
    pub(super) fn strange(&self, asked: &When, target: &str, answer: &Answer) {
        let Answer { status, .. } = answer;
        let mut text = answer.text();
        text.truncate(
            text.char_indices()
                .nth(400)
                .map_or(text.len(), |(at, _)| at),
        );
        self.fault(asked, target, format!("{status} {text}"));
    }
}

/// Describes a result that is wrong without injected faults.
fn undue(reply: &Received) -> Option<String> {
    match reply {
        Received::Lost => Some("there was no response".to_owned()),
        Received::Refused => Some("the gateway was down".to_owned()),
        Received::BrokenBody { .. } => Some("the body was aborted".to_owned()),
        Received::Answer(answer) if answer.status >= 500 && answer.status != 501 => Some(format!(
            "{} {}",
            answer.status,
            document::code(&answer.text())
        )),
        Received::Answer(_) => None,
    }
}

/// A long copy can fail after the server has sent status 200. As in SDKs, such a response counts with the
/// status of its error code.
fn late_error(reply: Received) -> Received {
    let Received::Answer(mut answer) = reply else {
        return reply;
    };
    let text = answer.body.strip_prefix(DECLARATION);
    let is_error = text.is_some_and(|text| text.trim_ascii_start().starts_with(b"<Error>"));
    if answer.status == 200 && is_error {
        answer.status = match document::code(&answer.text()).as_str() {
            "InvalidArgument" | "InvalidRequest" => 400,
            "NoSuchBucket" | "NoSuchKey" | "NoSuchUpload" => 404,
            "OperationAborted" | "ConditionalRequestConflict" => 409,
            "PreconditionFailed" => 412,
            _ => 500,
        };
    }
    Received::Answer(answer)
}

/// Formats method, path and query.
fn target(call: &Call) -> String {
    let query: Vec<String> = call
        .query
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    let mut target = format!("{} {}?{}", call.method, call.path, query.join("&"));
    target.truncate(
        target
            .char_indices()
            .nth(TARGET)
            .map_or(target.len(), |(at, _)| at),
    );
    target
}

/// Interprets the result. A request that was refused because of a concurrent one had no effect.
fn told(reply: Received) -> Told {
    match reply {
        Received::Refused => Told::Nothing,
        Received::Lost => Told::Unknown,
        Received::BrokenBody {
            status,
            headers,
            received,
        } => {
            let body = Bytes::new();
            let head = Answer {
                status,
                headers,
                body,
            };
            Told::Broken { head, received }
        }
        Received::Answer(answer) => match answer.status {
            // No client sends requests that are not implemented.
            501 => Told::Answer(answer),
            500.. => Told::Unknown,
            409 => match document::code(&answer.text()).as_str() {
                "OperationAborted" | "ConditionalRequestConflict" => Told::Nothing,
                _ => Told::Answer(answer),
            },
            _ => Told::Answer(answer),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(status: u16, body: &str) -> Received {
        Received::Answer(Answer {
            status,
            headers: Vec::new(),
            body: Bytes::copy_from_slice(body.as_bytes()),
        })
    }

    #[test]
    fn an_error_within_a_200_counts_by_its_code() {
        let status = |root: &str| {
            let text = format!("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n   {root}");
            match late_error(answer(200, &text)) {
                Received::Answer(answer) => answer.status,
                _ => 0,
            }
        };
        let error = |code: &str| status(&format!("<Error><Code>{code}</Code></Error>"));
        assert_eq!(error("InvalidRequest"), 400);
        assert_eq!(error("NoSuchKey"), 404);
        assert_eq!(error("PreconditionFailed"), 412);
        assert_eq!(error("ServiceUnavailable"), 500);
        assert_eq!(status("<CopyObjectResult/>"), 200);
    }

    #[test]
    fn responses_are_divided_into_known_and_unknown_results() {
        assert!(matches!(told(answer(200, "")), Told::Answer(_)));
        assert!(matches!(told(answer(404, "")), Told::Answer(_)));
        assert!(matches!(told(answer(501, "")), Told::Answer(_)));
        for status in [500, 503, 504] {
            assert!(matches!(told(answer(status, "")), Told::Unknown));
        }
        assert!(matches!(told(Received::Lost), Told::Unknown));
        assert!(matches!(told(Received::Refused), Told::Nothing));
        let aborted = "<Error><Code>OperationAborted</Code></Error>";
        assert!(matches!(told(answer(409, aborted)), Told::Nothing));
        let full = "<Error><Code>BucketNotEmpty</Code></Error>";
        assert!(matches!(told(answer(409, full)), Told::Answer(_)));
        let broken = Received::BrokenBody {
            status: 200,
            headers: Vec::new(),
            received: Bytes::from_static(b"x"),
        };
        let Told::Broken { head, received } = told(broken) else {
            panic!("an aborted body must be reported as such");
        };
        assert_eq!((head.status, received.as_ref()), (200, &b"x"[..]));
    }

    #[test]
    fn server_errors_are_wrong_without_injected_faults() {
        assert_eq!(undue(&answer(200, "")), None);
        assert_eq!(undue(&answer(404, "")), None);
        let aborted = "<Error><Code>OperationAborted</Code></Error>";
        assert_eq!(undue(&answer(409, aborted)), None);
        assert_eq!(undue(&answer(501, "")), None);
        let slow = "<Error><Code>SlowDown</Code></Error>";
        assert_eq!(undue(&answer(503, slow)).unwrap(), "503 SlowDown");
        assert!(undue(&Received::Lost).is_some());
        assert!(undue(&Received::Refused).is_some());
        let broken = Received::BrokenBody {
            status: 200,
            headers: Vec::new(),
            received: Bytes::new(),
        };
        assert!(undue(&broken).is_some());
    }

    #[test]
    fn long_targets_are_shortened() {
        let call = Call::new("GET", "b/k").query("a", "1").query("b", "2");
        assert_eq!(target(&call), "GET /b/k?a=1&b=2");
        assert_eq!(
            target(&Call::new("GET", &"é".repeat(500))).chars().count(),
            TARGET
        );
    }
}
