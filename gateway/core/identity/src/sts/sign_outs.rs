//! The sign-outs from the web console, which all gateways of the cluster know.
//!
//! ```text
//!   sign-out ──> document console/sign-outs/K     {"K3J5W2QAZ7XM":1795003600, …}
//!                                │ each gateway reads it once a second, while it has requests of such sessions
//!   cookie of the session K3J5W2QAZ7XM…  ──> refused
//! ```
//!
//! A browser deletes its cookie at the sign-out, but there may be a copy. The first letter of its ID decides to which
//! of 32 [documents](cairn_data::documents) a session belongs.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_boxed::boxed;
use cairn_model::limits;
use cairn_objects::{Code, S3Error};

use super::console_session::{ConsoleSession, IDLE_MS};
use crate::Identities;

/// How long a sign-out is remembered, in seconds. The session can no longer be renewed, so a copy of its cookie ends
/// within an hour. The rest of the time is for gateways whose clocks differ.
const KEPT_SECS: u64 = IDLE_MS / 1_000 + 15 * 60;
/// The number of letters that identify a session in a document.
const LETTERS: usize = 12;
/// How often a sign-out is tried while other gateways change the same document.
const ATTEMPTS: u32 = 8;

/// The sessions that were ended, each with the time at which this is forgotten, in seconds since 1970.
type Ended = BTreeMap<String, u64>;

/// A document with sign-outs, as it is cached.
pub(crate) type SignOuts = Arc<Ended>;

/// Returns the name of the document to which a session belongs, and the name of the session in it.
fn places(session: &str) -> (String, &str) {
    let letter = session.get(..1).unwrap_or_default();
    let short = session.get(..LETTERS).unwrap_or(session);
    (format!("console/sign-outs/{letter}"), short)
}

/// Adds a session, and removes those that need not be remembered any more. If there are still too many, the oldest makes
/// room.
fn add(ended: &mut Ended, session: &str, now: u64) {
    ended.retain(|_, until| *until > now);
    while ended.len() >= limits::CONSOLE_SIGN_OUTS_MAX {
        let oldest = ended.iter().min_by_key(|(_, until)| **until);
        let Some(oldest) = oldest.map(|(session, _)| session.clone()) else {
            break;
        };
        ended.remove(&oldest);
    }
    ended.insert(session.to_owned(), now.saturating_add(KEPT_SECS));
}

impl Identities {
    /// Ends a session of the web console. Within a second, no gateway accepts its cookies any more.
    ///
    /// # Errors
    /// `ServiceUnavailable`, also if the outcome is unknown.
    #[boxed]
    pub async fn end_console_session(&self, session: &ConsoleSession) -> Result<(), S3Error> {
        let (document, short) = places(&session.id);
        for _ in 0..ATTEMPTS {
            let mut stored = self.documents.read_or_default::<Ended>(&document).await?;
            let mut ended = stored.document.clone();
            add(&mut ended, short, self.clock.wall() / 1_000);
            let begun = self.clock.monotonic();
            if self.documents.replace(&mut stored, ended).await? {
                let ended = Arc::new(stored.document);
                self.sign_outs.put(&document, begun, Some(&ended));
                return Ok(());
            }
        }
        Err(S3Error::new(Code::ServiceUnavailable))
    }

    /// Returns whether the user has ended a session of the web console.
    pub(super) async fn has_signed_out(&self, session: &str) -> Result<bool, S3Error> {
        let (document, short) = places(session);
        let known = match self.sign_outs.get(&document, self.clock.monotonic()) {
            Some(known) => known,
            None => self.read_sign_outs(&document).await?,
        };
        Ok(known.contains_key(short))
    }

    async fn read_sign_outs(&self, document: &str) -> Result<SignOuts, S3Error> {
        let begun = self.clock.monotonic();
        let read = Arc::new(self.documents.read_or_default(document).await?.document);
        self.sign_outs.put(document, begun, Some(&read));
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sign_out_is_remembered_for_longer_than_a_cookie_lasts() {
        let mut ended = Ended::new();
        add(&mut ended, "first", 100);
        add(&mut ended, "second", 100 + IDLE_MS / 1_000);
        assert!(ended.contains_key("first"));
        add(&mut ended, "third", 100 + KEPT_SECS);
        assert!(!ended.contains_key("first") && ended.contains_key("second"));
    }

    #[test]
    fn a_full_document_has_room_for_the_next_sign_out() {
        let mut ended = Ended::new();
        let name = |number: u64| format!("{number:0LETTERS$}");
        let most = limits::CONSOLE_SIGN_OUTS_MAX as u64;
        for number in 0..=most {
            add(&mut ended, &name(number), 1_795_000_000 + number);
        }
        assert_eq!(ended.len(), limits::CONSOLE_SIGN_OUTS_MAX);
        assert!(!ended.contains_key(&name(0)) && ended.contains_key(&name(most)));
        let length = serde_json::to_vec(&ended).unwrap().len();
        assert!(length <= limits::READER_LEN_MAX, "{length}");
    }
}
