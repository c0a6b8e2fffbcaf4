//! After a restore from a backup, the old log may have signed entries that the cluster no longer knows. Its key must
//! never sign again. A new log begins, and names the newest head of the old one that anybody provides.

use cairn_model::planted::{Bug, planted};
use cairn_tlog::conflict::Statement;
use cairn_tlog::witness::origin_hash;
use cairn_tlog::{Checkpoint, Policy, Verifier, encode_hash, tile};
use serde::Deserialize;

use crate::documents::Stored;
use crate::row::{Log, Phase, Previous, Row, Source};
use crate::{ReceiptError, Receipts, Report, Subject, tuning};

/// The request to begin the next log now.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Resume {
    /// A checkpoint or a receipt of the old log.
    pub checkpoint: Option<String>,
}

/// Takes the head of a checkpoint if the log has signed it and it is the newest so far. Returns whether it is signed.
fn consider(
    previous: &mut Previous,
    checkpoint: &Checkpoint,
    log: &Verifier,
    source: Source,
) -> bool {
    let head = checkpoint.head();
    let is_signed = head.origin == previous.origin && checkpoint.is_signed_by(log);
    if is_signed && head.size > previous.size {
        (previous.size, previous.root, previous.source) =
            (head.size, encode_hash(&head.root), source);
    }
    is_signed
}

impl Row {
    /// Ends the current log if it belongs to another generation of the cluster.
    fn notice_restore(&mut self, generation: u16, now_ms: u64) {
        if self.generation == generation || planted(Bug::ReceiptLogOutlivesRestore) {
            return;
        }
        match self.phase {
            Phase::Writing => {
                let until_ms = now_ms + tuning::RESUME_AFTER_MS;
                self.phase = Phase::Restored { until_ms };
                self.previous = Some(self.head(Source::Backup));
            }
            Phase::Closing | Phase::Sealed => self.phase = Phase::Closed,
            Phase::Closed | Phase::Restored { .. } => {}
        }
    }
}

impl Receipts {
    /// Begins the next log after a restore, without waiting any longer for a checkpoint.
    ///
    /// # Errors
    /// The log was not restored, or has not signed the checkpoint.
    pub async fn resume(&self, subject: &Subject, resume: &Resume) -> Result<Report, ReceiptError> {
        let service = self.service.as_ref();
        let given = resume
            .checkpoint
            .as_deref()
            .map(Statement::parse)
            .transpose();
        let given = given.map_err(ReceiptError::of_request)?;
        let generation =
            u16::try_from(service.read_cluster().await?.generation).unwrap_or(u16::MAX);
        let mut next = Row::of(service, subject.id()).await?.document;
        next.notice_restore(generation, 0);
        let (Phase::Restored { .. }, Some(mut previous)) = (next.phase, next.previous.clone())
        else {
            return Err(ReceiptError::State(
                "the log does not wait after a restore".to_owned(),
            ));
        };
        let signer = next.signer(service, &next.log).await?;
        if given.is_some_and(|given| {
            !consider(
                &mut previous,
                given.checkpoint(),
                signer.verifier(),
                Source::Operator,
            )
        }) {
            return Err(ReceiptError::Invalid(format!(
                "the log {} has not signed this checkpoint",
                previous.origin
            )));
        }
        self.ask_witnesses(&self.policy().await?.0, signer.verifier(), &mut previous)
            .await;
        let begin = |row: &mut Row| {
            if row.log.id != next.log.id || row.phase == Phase::Closed {
                return Err(ReceiptError::contended());
            }
            row.begin(
                Log::new(service, generation, &row.log.to),
                generation,
                previous.clone(),
            );
            Ok(())
        };
        self.change(subject, begin).await
    }

    /// Notices a restore, and begins the next log once the operator has had the time to provide a checkpoint.
    pub(crate) async fn follow_restore(
        &self,
        stored: &mut Stored<Row>,
        generation: u16,
        policy: &Policy,
    ) -> Result<(), ReceiptError> {
        let (service, now_ms) = (self.service.as_ref(), self.service.clock.wall());
        if stored.document.generation == generation {
            return Ok(());
        }
        stored
            .change(service, |row| row.notice_restore(generation, now_ms))
            .await?;
        let row = &stored.document;
        let is_due = matches!(row.phase, Phase::Restored { until_ms } if until_ms <= now_ms);
        let Some(mut previous) = row.previous.clone().filter(|_| is_due) else {
            return Ok(());
        };
        let signer = row.signer(service, &row.log).await?;
        self.ask_witnesses(policy, signer.verifier(), &mut previous)
            .await;
        let log = Log::new(service, generation, &row.log.to);
        stored
            .change(service, |row| row.begin(log, generation, previous))
            .await
    }

    async fn ask_witnesses(&self, policy: &Policy, log: &Verifier, previous: &mut Previous) {
        let path = format!("{}/{}", origin_hash(log.name()), tile::CHECKPOINT);
        for witness in policy.witnesses() {
            if let Ok((200, answer)) = self
                .call(witness.url.as_deref().unwrap_or_default(), &path, None)
                .await
                && let Ok(checkpoint) = Checkpoint::parse(&answer)
            {
                consider(previous, &checkpoint, log, Source::Witness);
            }
        }
    }
}
