//! The service `cairn.v1.Changes`.

use cairn_api::route::Route;
use cairn_api::routes;
use futures_util::{StreamExt as _, stream};
use http::Method;
use http_body_util::BodyExt as _;
use tonic::Status;

use crate::call::{IncomingCall, SHORT_MESSAGE_LEN};
use crate::counterpart::CounterpartRequest;
use crate::messages::{Change, ChangePage, ListChangesRequest, WatchChangesRequest};
use crate::reply::{self, CallReply};
use crate::{documents, refusal};

pub(crate) const SERVICE: &str = "cairn.v1.Changes";

const CHANGES: &str = routes::Changes::DECLARATION.path;

pub(crate) async fn answer(mut call: IncomingCall, method: &str) -> CallReply {
    call.authenticate(CHANGES).await?;
    match method {
        "ListChanges" => list(call).await,
        "WatchChanges" => watch(call).await,
        _ => Err(refusal::unknown(method)),
    }
}

async fn list(mut call: IncomingCall) -> CallReply {
    let asked: ListChangesRequest = call.message(SHORT_MESSAGE_LEN).await?;
    let request = CounterpartRequest::new(Method::GET, CHANGES)
        .parameter("bucket", &asked.bucket)
        .parameter("after", &asked.after)
        .parameter("limit", &asked.limit)
        .parameter("wait", &asked.wait);
    let response = documents::whole(call.sender.send(request).await?).await?;
    let lines = response
        .body()
        .split(|byte| *byte == b'\n')
        .filter(|line| !line.is_empty());
    let changes = lines.map(documents::parse).collect::<Result<_, _>>()?;
    Ok(reply::one(response.headers(), ChangePage { changes }))
}

async fn watch(mut call: IncomingCall) -> CallReply {
    let asked: WatchChangesRequest = call.message(SHORT_MESSAGE_LEN).await?;
    let request = CounterpartRequest::new(Method::GET, CHANGES)
        .parameter("bucket", &asked.bucket)
        .parameter("after", &asked.after)
        .header("accept", "text/event-stream");
    let (parts, body) = call.sender.send(request).await?.into_parts();
    let mut events = EventReader::default();
    let changes = body.into_data_stream().flat_map(move |piece| match piece {
        Ok(piece) => stream::iter(events.read(&piece)),
        Err(failed) => stream::iter(vec![Err(failed)]),
    });
    let ended = Status::unavailable("The stream has ended. Call again with the last position.");
    Ok(reply::many(
        &parts.headers,
        changes.chain(stream::iter([Err(ended)])),
    ))
}

/// Reads the server-sent events of the gateway.
#[derive(Default)]
struct EventReader {
    /// The beginning of a line.
    rest: Vec<u8>,
    /// What the lines of the current event have said.
    event: Option<Result<Change, Status>>,
}

impl EventReader {
    /// Returns the changes that these bytes complete. A sign of life has only an ID, and becomes a `Position`.
    fn read(&mut self, piece: &[u8]) -> Vec<Result<Change, Status>> {
        let mut changes = Vec::new();
        for part in piece.split_inclusive(|byte| *byte == b'\n') {
            self.rest.extend_from_slice(part);
            let Some(line) = self.rest.strip_suffix(b"\n") else {
                break;
            };
            if let Some(position) = line.strip_prefix(b"id: ") {
                self.event = Some(Ok(Change {
                    position: String::from_utf8_lossy(position).into_owned(),
                    event: "Position".to_owned(),
                    ..Change::default()
                }));
            } else if let Some(document) = line.strip_prefix(b"data: ") {
                self.event = Some(documents::parse(document));
            } else if line.is_empty() {
                changes.extend(self.event.take());
            }
            self.rest.clear();
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_read_wherever_the_pieces_end() {
        let text = b"id: 1\ndata: {\"position\":\"1\",\"event\":\"BucketCreated\",\"key\":\"a\\n\"}\n\nid: 2\n\n";
        for length in 1..=text.len() {
            let mut events = EventReader::default();
            let changes = text.chunks(length).flat_map(|piece| events.read(piece));
            let changes = changes
                .map(Result::unwrap)
                .map(|change| [change.position, change.event, change.key]);
            assert_eq!(
                changes.collect::<Vec<_>>(),
                [["1", "BucketCreated", "a\n"], ["2", "Position", ""]]
            );
        }
    }
}
