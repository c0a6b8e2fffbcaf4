//! Gives one row of a round its chunks, and decides what it means if the peer does not send them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_data::session::Entered;
use cairn_wire::metadata::change_rounds::Step;
use cairn_wire::metadata::{AttachContent, Content, QueueName, SharedVersion, WantedRow};

use crate::contents::{ChunkTurns, PeerContents};
use crate::error::{ExchangeFault, UNEXPECTED};
use crate::line::PeerLine;
use crate::peer_refusal::RefusalCause;
use crate::transfer::CurrentVersion;
use crate::{entries, tuning};

/// What the peer does so that the chunks of a round stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SenderDuty {
    /// It can have deleted a chunk before the hold began.
    MayHold,
    /// It has held the round since before its moment.
    Holds,
}

/// Why a row has not got its chunks.
#[derive(Debug)]
pub(crate) enum RowFault {
    /// The peer has deleted or replaced the version, and the round must reach that change.
    Superseded,
    /// The peer has gone back to a state without the version.
    Forgotten,
    /// The peer cannot read the version now. This is the text for the operator.
    Unavailable(String),
    Other(ExchangeFault),
}

impl From<ExchangeFault> for RowFault {
    fn from(fault: ExchangeFault) -> Self {
        Self::Other(fault)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Owed,
    SealAgain,
    Retry,
}

/// Decides about a version that the peer still has, but whose chunks it does not send.
fn verdict(cause: RefusalCause, duty: SenderDuty, failing_for: Duration) -> Verdict {
    match (cause, duty) {
        // An annotation may have been replaced.
        (RefusalCause::Deleted, SenderDuty::MayHold) => Verdict::SealAgain,
        (RefusalCause::Deleted | RefusalCause::Lost, _) => Verdict::Owed,
        _ if failing_for >= tuning::UNREADABLE_PATIENCE => Verdict::Owed,
        _ => Verdict::Retry,
    }
}

/// What the transfers of one pass over a round share.
pub(crate) struct RoundTransfer {
    pub(crate) line: Arc<PeerLine>,
    pub(crate) queue: QueueName,
    pub(crate) turns: Arc<ChunkTurns>,
    /// The domain of the chunks at this site.
    pub(crate) domain: u64,
    pub(crate) duty: SenderDuty,
    /// How long the peer has failed to read chunks of the round.
    pub(crate) failing_for: Duration,
}

impl RoundTransfer {
    /// Returns the number in the reply to the entry.
    pub(crate) async fn attach(self: Arc<Self>, row: WantedRow) -> Result<u64, RowFault> {
        let version = row.version.ok_or(UNEXPECTED)?;
        let content = version.content.clone().ok_or(UNEXPECTED)?;
        let contents = PeerContents::of(&self.line, &self.turns, &version, self.domain);
        let fault = match Box::pin(contents.bring(content)).await {
            Ok(brought) => {
                let content = Some(brought.content.clone());
                return Ok(self.send(&brought.session, row.position, content).await?);
            }
            Err(fault) => fault,
        };
        let cause = match &fault {
            ExchangeFault::Refused(refusal) => refusal.cause,
            ExchangeFault::Invalid(_) => RefusalCause::Unknown,
            ExchangeFault::Unreachable(_)
            | ExchangeFault::Outdated(_)
            | ExchangeFault::BelowFloor(_)
            | ExchangeFault::Full
            | ExchangeFault::Here(_) => return Err(fault.into()),
        };
        match Box::pin(CurrentVersion::ask(&self.line, &version)).await? {
            None => return Err(RowFault::Forgotten),
            Some(current) if !current.is(&version) => return Err(RowFault::Superseded),
            Some(_) => {}
        }
        let problem = format!("{} does not arrive: {fault}", path_of(&version));
        match verdict(cause, self.duty, self.failing_for) {
            Verdict::SealAgain => Err(RowFault::Superseded),
            Verdict::Retry => Err(RowFault::Unavailable(problem)),
            Verdict::Owed => {
                let session = self.line.service().enter().await;
                let session = session.map_err(ExchangeFault::from)?;
                Ok(self.send(&session, row.position, None).await?)
            }
        }
    }

    async fn send(
        &self,
        session: &Entered,
        position: Bytes,
        content: Option<Content>,
    ) -> Result<u64, ExchangeFault> {
        let command = AttachContent {
            queue: Some(self.queue.clone()),
            position,
            content,
        };
        let reply = entries::change_rounds(session, Step::Attach(Box::new(command))).await?;
        Ok(reply.number)
    }
}

/// The bucket and the key of a version, for a message.
pub(crate) fn path_of(version: &SharedVersion) -> String {
    let key = String::from_utf8_lossy(&version.key);
    format!("{}/{key:.100}", version.bucket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_owed_only_if_waiting_or_a_later_moment_cannot_help() {
        use {RefusalCause::*, SenderDuty::*, Verdict::*};
        for (cause, duty, seconds, expected) in [
            (Lost, MayHold, 0, Owed),
            (Deleted, MayHold, 9_999, SealAgain),
            (Deleted, Holds, 0, Owed),
            (Unknown, Holds, 599, Retry),
            (Unknown, MayHold, 600, Owed),
        ] {
            let found = verdict(cause, duty, Duration::from_secs(seconds));
            assert_eq!(found, expected, "{cause:?} {duty:?} {seconds}");
        }
    }
}
