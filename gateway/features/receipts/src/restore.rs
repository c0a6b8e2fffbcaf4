//! After a restore from a backup, the old log may have signed entries that the cluster no longer knows. Its key must
//! never sign again. A new log begins, and names the newest head of the old one that anybody provides.

use cairn_api::receipts::{ReceiptLogs, ResumeLog};
use cairn_boxed::boxed;
use cairn_model::planted::{Bug, planted};
use cairn_tlog::conflict::Statement;
use cairn_tlog::witness::origin_hash;
use cairn_tlog::{Checkpoint, Policy, Verifier, encode_hash, tile};

use crate::error::invalid;
use crate::row::{HeadSource, LogPhase, LogRecord, LogRow, PreviousHead, StoredRow};
use crate::{ReceiptError, Receipts, Subject, read_generation, tuning};

/// Takes the head of a checkpoint if the log has signed it and it is the newest so far. Returns whether it is signed.
fn consider(
    previous: &mut PreviousHead,
    checkpoint: &Checkpoint,
    log: &Verifier,
    source: HeadSource,
) -> bool {
    let head = checkpoint.head();
    let is_signed = head.origin == previous.origin && checkpoint.is_signed_by(log);
    if is_signed && head.size > previous.size {
        previous.size = head.size;
        previous.root = encode_hash(&head.root);
        previous.source = source;
    }
    is_signed
}

impl LogRow {
    /// Returns the newest known head of the current log, if it waits after a restore.
    fn restored_head(&self) -> Option<PreviousHead> {
        match self.phase {
            LogPhase::Restored { .. } => self.previous.clone(),
            _ => None,
        }
    }

    /// Ends the current log if it belongs to another generation of the cluster.
    fn notice_restore(&mut self, generation: u16, now_ms: u64) {
        if self.generation == generation || planted(Bug::ReceiptLogOutlivesRestore) {
            return;
        }
        match self.phase {
            LogPhase::Writing => {
                let until_ms = now_ms + tuning::RESUME_AFTER_MS;
                self.phase = LogPhase::Restored { until_ms };
                self.previous = Some(self.head(HeadSource::Backup));
            }
            LogPhase::Closing | LogPhase::Sealed => self.phase = LogPhase::Closed,
            LogPhase::Closed | LogPhase::Restored { .. } => {}
        }
    }
}

impl Receipts {
    /// Begins the next log after a restore, without waiting any longer for a checkpoint.
    ///
    /// # Errors
    /// The log was not restored, or has not signed the checkpoint.
    #[boxed]
    pub async fn resume(
        &self,
        subject: &Subject,
        resume: &ResumeLog,
    ) -> Result<ReceiptLogs, ReceiptError> {
        self.require_released().await?;
        let service = self.service.as_ref();
        let given = resume
            .checkpoint
            .as_deref()
            .map(Statement::parse)
            .transpose();
        let given = given.map_err(ReceiptError::of_request)?;
        let generation = read_generation(service).await?;
        let stored = StoredRow::of(service, subject.log_subject()).await?;
        let mut restored = stored.row().clone();
        // The writer may not have seen the restore yet.
        restored.notice_restore(generation, 0);
        let Some(mut previous) = restored.restored_head() else {
            let why = "the log does not wait after a restore";
            return Err(ReceiptError::State(why.to_owned()));
        };
        let signer = restored.signer(service, &restored.log).await?;
        let key = signer.verifier();
        if let Some(given) = given
            && !consider(&mut previous, given.checkpoint(), key, HeadSource::Operator)
        {
            let origin = previous.origin;
            return invalid(format!("the log {origin} has not signed this checkpoint"));
        }
        let policy = self.policy().await?.policy;
        self.ask_witnesses(&policy, key, &mut previous).await;
        let log = LogRecord::new(service, generation, &restored.log.to).await?;
        let begin = |row: &mut LogRow| {
            if row.log.id != restored.log.id || row.phase == LogPhase::Closed {
                return Err(ReceiptError::contended());
            }
            row.begin(log.clone(), generation, previous.clone());
            Ok(())
        };
        self.change(subject, begin).await
    }

    /// Notices a restore, and begins the next log once the operator has had the time to provide a checkpoint.
    pub(crate) async fn follow_restore(
        &self,
        stored: &mut StoredRow,
        generation: u16,
        policy: &Policy,
    ) -> Result<(), ReceiptError> {
        let service = self.service.as_ref();
        let now_ms = service.clock.wall();
        if stored.row().generation == generation {
            return Ok(());
        }
        stored
            .change(service, |row| row.notice_restore(generation, now_ms))
            .await?;
        let row = stored.row();
        if matches!(row.phase, LogPhase::Restored { until_ms } if now_ms < until_ms) {
            return Ok(());
        }
        let Some(mut previous) = row.restored_head() else {
            return Ok(());
        };
        let signer = row.signer(service, &row.log).await?;
        self.ask_witnesses(policy, signer.verifier(), &mut previous)
            .await;
        let log = LogRecord::new(service, generation, &row.log.to).await?;
        stored
            .change(service, |row| row.begin(log, generation, previous))
            .await
    }

    async fn ask_witnesses(&self, policy: &Policy, log: &Verifier, previous: &mut PreviousHead) {
        let path = format!("{}/{}", origin_hash(log.name()), tile::CHECKPOINT);
        for witness in policy.witnesses() {
            if let Ok((200, answer)) = self.call(witness, &path, None).await
                && let Ok(checkpoint) = Checkpoint::parse(&answer)
            {
                consider(previous, &checkpoint, log, HeadSource::Witness);
            }
        }
    }
}
