//! The routes for the change log.

use crate::changes;
use crate::route::{Lines, NoContent, TokenScope};

routes! {
    tag "changes" as CHANGES_ROUTES;

    /// Reads the change log, as lines of JSON or as server-sent events
    ///
    /// For one bucket, the policies must allow cairn:ReadChanges.
    Changes: Get "/v1/changes" -> 200 Lines<changes::Change>;
        access PoliciesOr(ReadChanges), or_token(TokenScope::Changes), unread_body();
        query bucket: &str = "photos", about("The bucket whose changes are read.");
        query after: &str, about("A position, or `now` for the end of the log.");
        query limit: u32 = 10, range(1, 1000), about("The maximum number of changes.");
        query wait: u32, range(0, 60), about("The seconds to wait for a change at the end of the log.");

    /// Streams the lines of the change log over a WebSocket
    ///
    /// For one bucket, the policies must allow cairn:ReadChanges.
    Stream: Get "/v1/stream" -> 101 NoContent;
        access PoliciesOr(ReadChanges), or_token(TokenScope::Changes), unread_body();
        query bucket: &str = "photos", about("The bucket whose changes are read.");
        query after: &str, about("A position, or `now` for the end of the log.");
}
