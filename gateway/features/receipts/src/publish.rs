//! Signs the head that the row of a log has, collects the signatures of witnesses, and writes the checkpoint.

use std::collections::BTreeMap;

use cairn_tlog::tile::CHECKPOINT;
use cairn_tlog::witness::{SUBMIT, Submission};
use cairn_tlog::{Checkpoint, Files as _, LogCopy, Policy, Witness};
use futures_util::future::join_all;

use crate::folder::LogFolder;
use crate::row::LogRow;
use crate::{ReceiptError, Receipts};

/// The size of the last checkpoint that each witness has signed, by its key. A wrong one costs a second request.
pub(crate) type WitnessedSizes = BTreeMap<String, u64>;

impl Receipts {
    /// Publishes the checkpoint with as many signatures as there are. Returns why witnesses have not signed.
    pub(crate) async fn publish(
        &self,
        row: &LogRow,
        folder: &LogFolder<'_>,
        policy: &Policy,
        sizes: &mut WitnessedSizes,
    ) -> Result<Vec<String>, ReceiptError> {
        let signer = row.signer(&self.service, &row.log).await?;
        let signed = Checkpoint::sign(&signer, row.log.size, row.log.root()?);
        let published = match folder.checkpoint().await {
            Err(ReceiptError::Damaged(_)) => None,
            read => read?,
        };
        let mut checkpoint = signed.clone();
        let mut missing = Vec::new();
        let mut requests = Vec::new();
        for witness in policy.witnesses() {
            if let Some(published) = &published
                && checkpoint.add_from(&witness.key, published)
            {
                continue;
            }
            let old = sizes.get(&witness.key.to_string()).copied().unwrap_or(0);
            requests.push(self.submit(witness, old, &signed, folder));
            missing.push(witness);
        }
        let answers = join_all(requests).await;
        let mut problems = Vec::new();
        for (witness, answer) in missing.into_iter().zip(answers) {
            let name = &witness.name;
            match answer {
                Ok(answer) if checkpoint.add_answer(&witness.key, &answer) => {
                    sizes.insert(witness.key.to_string(), row.log.size);
                }
                Ok(_) => problems.push(format!("witness {name}: it signs with another key")),
                Err(why) => problems.push(format!("witness {name}: {why}")),
            }
        }
        if published.as_ref() != Some(&checkpoint) {
            folder
                .write(CHECKPOINT, checkpoint.to_string().into())
                .await?;
        }
        Ok(problems)
    }

    /// Asks a witness for its signature.
    async fn submit(
        &self,
        witness: &Witness,
        mut old: u64,
        checkpoint: &Checkpoint,
        folder: &LogFolder<'_>,
    ) -> Result<String, String> {
        let size = checkpoint.head().size;
        // A witness that knows another size than `old` names it, and is asked once more.
        for _ in 0..2 {
            if old > size {
                return Err(format!(
                    "it has signed a longer history of this log, with {old} entries"
                ));
            }
            let proof = LogCopy::new(folder, size).consistency(old).await;
            let proof = proof.map_err(|error| error.to_string())?;
            let submission = Submission {
                old,
                proof,
                checkpoint: checkpoint.clone(),
            };
            match self
                .call(witness, SUBMIT, Some(submission.to_string()))
                .await?
            {
                (200, answer) => return Ok(answer),
                (409, known) => {
                    old = known
                        .trim_end()
                        .parse()
                        .map_err(|_| "its answer is no size")?
                }
                (404, _) => return Err("it does not know this log, or its URL is wrong".to_owned()),
                (422, _) => return Err("it has signed another history of this log".to_owned()),
                (status, _) => return Err(format!("it answers with the status {status}")),
            }
        }
        Err("it signs other checkpoints of this log at the same time".to_owned())
    }
}
