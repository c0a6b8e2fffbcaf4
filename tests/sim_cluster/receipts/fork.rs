//! The operator of the first site uses its master key to sign two histories, as the log and as a witness.

use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_tlog::conflict::{Evidence, Statement};
use cairn_tlog::witness::Submission;
use cairn_tlog::{Checkpoint, Files, Invalid, LogCopy, Purpose, Signer};
use cairn_wire::metadata::GetReader;
use cairn_wire::metadata::answer::Answer;
use cairn_wire::metadata::query::Query;
use cairn_world::sim::SeededRng;
use futures_util::future::join_all;
use serde_json::Value;

use super::World;
use super::checks::{Bucket, require};
use crate::sites::site::{Door, Site};

/// A history that continues the honest log.
struct Fork<'b> {
    shared: &'b Bucket<'b>,
    files: Vec<(String, Vec<u8>)>,
    checkpoint: Checkpoint,
}

impl Files for Fork<'_> {
    type Error = Invalid;

    async fn read(&self, path: &str) -> Result<Option<Vec<u8>>, Invalid> {
        match self.files.iter().find(|(own, _)| own == path) {
            Some((_, bytes)) => Ok(Some(bytes.clone())),
            None => self.shared.read(path).await,
        }
    }
}

impl<'b> Fork<'b> {
    async fn new(
        shared: &'b Bucket<'b>,
        log: &Signer,
        name: &str,
        entries: u64,
    ) -> Result<Self, Invalid> {
        let head = shared.checkpoint().await?.unwrap().head().clone();
        let mut growth = LogCopy::new(shared, head.size).grow(&head.root).await?;
        (0..entries).try_for_each(|_| growth.push(name.as_bytes()))?;
        let grown = growth.finish();
        let checkpoint = Checkpoint::sign(log, grown.size, grown.root);
        Ok(Self {
            shared,
            files: grown.files,
            checkpoint,
        })
    }

    fn copy(&self) -> LogCopy<'_, Self> {
        LogCopy::new(self, self.checkpoint.head().size)
    }

    /// Tries to get the signature of a witness, from whatever size it names.
    async fn submit(&self, door: &Door, mut random: SeededRng) -> Option<String> {
        let mut old = 0;
        for _ in 0..4 {
            tokio::time::sleep(Duration::from_millis(random.below(30))).await;
            let (proof, checkpoint) = (
                self.copy().consistency(old).await.ok()?,
                self.checkpoint.clone(),
            );
            let body = Submission {
                old,
                proof,
                checkpoint,
            }
            .to_string();
            let answer = door
                .send(
                    random.next_u64(),
                    Call::new("POST", "v1/witness/add-checkpoint").body(body),
                )
                .await?;
            match answer.status {
                200 => return Some(answer.text()),
                409 => old = answer.text().trim_end().parse().ok()?,
                _ => {}
            }
        }
        None
    }
}

impl World {
    /// Derives the keys of the log and of the witness, as the operator can.
    async fn keys(&self, origin: &str) -> Result<[Signer; 2], String> {
        let site = self.sites.first().unwrap();
        let mut voters = site
            .cluster
            .machines
            .values()
            .filter_map(|machine| machine.voter.as_ref());
        let master = voters.find_map(|voter| voter.key.read()).unwrap().key;
        let name = "witness/key".to_owned();
        let Answer::Reader(row) = site
            .cluster
            .ask(Query::GetReader(GetReader { name }))
            .await?
        else {
            return Err("the answer is not that of a reader".to_owned());
        };
        let row: Value = serde_json::from_slice(&row.document).unwrap();
        let seed = master.of_witness(row.get("id").and_then(Value::as_str).unwrap());
        let keys = [
            (origin, Purpose::Log, master.of_log(origin)),
            (&site.door.name, Purpose::Witness, seed),
        ];
        Ok(keys.map(|(name, purpose, seed)| Signer::new(name, purpose, &seed).unwrap()))
    }

    pub(super) async fn show_two_histories(&mut self) -> Result<(), String> {
        let mut random = SeededRng::new(self.random.next_u64());
        let shared = Bucket::open(self.door(0)).await?;
        let origin = shared
            .checkpoint()
            .await
            .map_err(|why| why.0)?
            .unwrap()
            .head()
            .origin
            .clone();
        let keys = self.keys(&origin).await?;
        let shown = self.submit_both(&shared, &keys, &mut random).await;
        shown.map_err(|why| format!("two histories: {why}"))
    }

    async fn submit_both(
        &self,
        shared: &Bucket<'_>,
        [log, own]: &[Signer; 2],
        random: &mut SeededRng,
    ) -> Result<(), Invalid> {
        let length = 1 + random.below(3);
        let forks = [
            Fork::new(shared, log, "short", length).await?,
            Fork::new(shared, log, "long", length + random.below(3)).await?,
        ];
        let mut submitting = Vec::new();
        for fork in &forks {
            let honest = self.sites.iter().skip(1);
            submitting.push(join_all(
                honest.map(|site| fork.submit(&site.door, SeededRng::new(random.next_u64()))),
            ));
        }
        let (answers, mut signed) = (join_all(submitting).await, Vec::new());
        // Its size alone does not tell a witness that this history is another one.
        let longest = Fork::new(shared, log, "longest", 9).await?;
        for Site { door, .. } in self.sites.iter().skip(1) {
            let answer = longest
                .submit(door, SeededRng::new(random.next_u64()))
                .await;
            require(answer.is_none(), || {
                format!("{} signs a further one", door.name)
            })?;
        }
        for (fork, mut answers) in forks.iter().zip(answers) {
            let mut checkpoint = fork.checkpoint.clone();
            let first = Submission {
                old: 0,
                proof: Vec::new(),
                checkpoint: checkpoint.clone(),
            };
            answers.insert(
                0,
                first
                    .cosign(own, log.verifier(), None, 1)
                    .ok()
                    .map(|own| own.answer),
            );
            for (witness, answer) in self.policy.witnesses().iter().zip(answers) {
                checkpoint.add_answer(&witness.key, &answer.unwrap_or_default());
            }
            signed.push(checkpoint);
        }
        let counts: Vec<usize> = signed
            .iter()
            .map(|one| self.policy.signers(one).unwrap().len())
            .collect();
        // Each of the three honest witnesses signs one history, so exactly one history has two of them.
        let valid = signed
            .iter()
            .filter(|one| self.policy.verify(one).is_ok())
            .count();
        require(valid == 1, || {
            format!("{valid} of them count, with {counts:?} signatures")
        })?;
        let ([short, long], [_, longer]) = (<[_; 2]>::try_from(signed).unwrap(), &forks);
        let extension = longer.copy().extension(short.head().size, &long).await?;
        self.check_evidence(
            Evidence([Statement::Checkpoint(short), Statement::Receipt(extension)]),
            log,
        )
    }

    fn check_evidence(&self, evidence: Evidence, log: &Signer) -> Result<(), Invalid> {
        let conflict = Evidence::parse(&evidence.to_string())?.verify(&self.policy)?;
        let accused: Vec<&str> = conflict
            .witnesses
            .iter()
            .map(|one| one.name.as_str())
            .collect();
        let is_right = conflict.origin == log.verifier().name() && accused == ["site-0"];
        require(is_right, || format!("the evidence names {conflict:?}"))
    }
}
