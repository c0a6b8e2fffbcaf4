//! Introduces the master key, and encrypts the secret keys that older builds have stored in clear text.
//!
//! ```text
//!  level reached ──> key: that of an operator on any member, or a new one
//!                ──> stored by a majority of the voters ──> UseMasterKey: the check value is recorded
//!                ──> secret keys in clear text, page by page ──> SealSecrets
//!  later         ──> members that do not have the key yet get it
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_keys::seal_user;
use cairn_maintenance::leader_task::{LeaderTask, StepError};
use cairn_maintenance::replica::Replica as _;
use cairn_model::limits;
use cairn_rpc::MetadataService as _;
use cairn_state::keyspace::master_key::MasterKeyRow;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{Refusal, SealSecrets, SealedSecret, UseMasterKey, User};

use super::key_copies;
use crate::keys::{HeldKey, Keys};
use crate::raft::{LeaderVote, Member};
use crate::service::Metadata;

/// Time to the next look for members without the key, once all other work is done.
const IDLE: Duration = Duration::from_secs(5);
/// How long a new key waits for members that do not answer. An operator may have given a key to one of them, which would
/// be refused later. Users cannot be added or changed during this time.
const FOR_MEMBERS: Duration = Duration::from_secs(120);
/// The failed attempts to give a member the master key after which the log names the member.
const FAILURES_BEFORE_WARNING: u32 = 5;

/// The task that encrypts secret keys.
pub(super) struct SecretKeys {
    metadata: Arc<Metadata>,
    /// The members that are known to have the master key. Every step asks them again, because a member that restarts
    /// loses a key that it had in memory only.
    holders: BTreeSet<u64>,
    /// How often in a row each member has not confirmed the key.
    without_key: BTreeMap<u64, u32>,
    /// When the first attempt to choose a key found that a member does not answer.
    waits_since: Option<Duration>,
}

/// Whether the time for members that do not answer is over. It begins with the first call.
fn is_over(since: &mut Option<Duration>, now: Duration) -> bool {
    now.saturating_sub(*since.get_or_insert(now)) >= FOR_MEMBERS
}

impl LeaderTask for SecretKeys {
    const ID: &'static str = "secret-key-encryption";
    const NAME: &'static str = "the encryption of secret keys";
    const POLL: Duration = Duration::from_secs(1);
    const RETRY: Duration = Duration::from_secs(5);

    fn start_over(&mut self) {
        self.without_key.clear();
        self.waits_since = None;
    }

    async fn step(&mut self) -> Result<Duration, StepError> {
        let Some(keys) = self.metadata.keys().cloned() else {
            return Ok(IDLE);
        };
        if !self.metadata.seals_secrets()? {
            return Ok(Self::POLL);
        }
        let (held, row) = self.establish(&keys).await?;
        if row.is_sealed {
            Ok(IDLE)
        } else {
            self.seal_page(&keys, &held).await.map(|()| Duration::ZERO)
        }
    }
}

impl SecretKeys {
    pub(super) fn new(metadata: Arc<Metadata>) -> Self {
        Self {
            metadata,
            holders: BTreeSet::new(),
            without_key: BTreeMap::new(),
            waits_since: None,
        }
    }

    /// Makes sure that the cluster has a master key, that this member has it, and that the others get it. Returns the
    /// key and its row.
    pub(super) async fn establish(
        &mut self,
        keys: &Arc<Keys>,
    ) -> Result<(HeldKey, MasterKeyRow), StepError> {
        self.holders.clear();
        // With this vote the members can tell if another leader has decided since.
        let vote = self.metadata.host().leader_vote();
        let recorded = self.metadata.master_key_row().await?;
        let held = self.own_key(keys, recorded.as_ref(), vote).await?;
        self.share(&held, vote).await;
        if let Some(row) = recorded {
            return Ok((held, row));
        }
        let voters = self.metadata.host().members().voters;
        let with_key = voters.iter().filter(|voter| self.has_key(voter)).count();
        if with_key <= voters.len() / 2 {
            let why = "the master key waits until a majority of the voters has stored it";
            return Err(StepError::Failed(why.to_owned()));
        }
        if self.metadata.host().leader_vote().term() != vote.term() {
            let why = "there was another leader, which may have replaced the master key";
            return Err(StepError::Failed(why.to_owned()));
        }
        let row = MasterKeyRow {
            check: Bytes::copy_from_slice(&held.key.check_value()),
            ..MasterKeyRow::default()
        };
        let command = UseMasterKey {
            check: row.check.clone(),
        };
        self.propose(Command::UseMasterKey(command)).await?;
        tracing::debug!("the cluster has a master key");
        Ok((held, row))
    }

    async fn propose(&self, command: Command) -> Result<(), StepError> {
        let reply = self.metadata.propose(0, 0, command).await?;
        match reply.refusal() {
            Refusal::None => Ok(()),
            refusal => Err(StepError::Failed(format!(
                "{} {}",
                refusal.as_str_name(),
                reply.detail
            ))),
        }
    }

    fn is_own(&self, member: &Member) -> bool {
        member.id == self.metadata.host().metrics().node_id
    }

    fn has_key(&self, member: &Member) -> bool {
        self.holders.contains(&member.id) || self.is_own(member)
    }

    /// The other members, learners included.
    fn others(&self) -> Vec<Member> {
        let members = self.metadata.host().members();
        let all = members.voters.into_iter().chain(members.learners);
        all.filter(|member| !self.is_own(member)).collect()
    }

    /// The master key of this member. If its check value is recorded and this member lacks the key, another member has
    /// it.
    async fn own_key(
        &mut self,
        keys: &Arc<Keys>,
        recorded: Option<&MasterKeyRow>,
        vote: LeaderVote,
    ) -> Result<HeldKey, StepError> {
        let Some(row) = recorded else {
            return self.first_key(keys, vote).await;
        };
        let resolve = |held: HeldKey| held.resolve(row);
        if let Some(held) = keys.held().and_then(resolve) {
            return Ok(held);
        }
        let (others, _) = self.keys_of_others(vote).await;
        let Some(found) = others.into_iter().find_map(resolve) else {
            let why = "no metadata node that can be reached has the master key: start one with --master-key-file";
            return Err(StepError::NeedsOperator(why.to_owned()));
        };
        self.metadata.host().keep_key(found.clone(), vote).await?;
        Ok(found)
    }

    /// The key of a cluster that has none yet: one that an operator has given to any member, or a new one if there is
    /// none.
    async fn first_key(
        &mut self,
        keys: &Arc<Keys>,
        vote: LeaderVote,
    ) -> Result<HeldKey, StepError> {
        if let Some(held) = keys.held().filter(|held| held.is_given) {
            return Ok(held);
        }
        let (others, are_all) = self.keys_of_others(vote).await;
        let host = self.metadata.host();
        if let Some(given) = others.into_iter().find(|held| held.is_given) {
            host.keep_key(given.clone(), vote).await?;
            return Ok(given);
        }
        let now = self.metadata.clock().monotonic();
        if !are_all && !is_over(&mut self.waits_since, now) {
            let why = "the master key is not chosen yet, because a metadata node does not answer that may have been started with one";
            return Err(StepError::Failed(why.to_owned()));
        }
        let drawing = Arc::clone(keys);
        Ok(host.blocking(move || drawing.or_generate()).await?)
    }

    /// The keys of the other members, and whether all of them have answered.
    async fn keys_of_others(&self, vote: LeaderVote) -> (Vec<HeldKey>, bool) {
        let (host, mut found, mut are_all) = (self.metadata.host(), Vec::new(), true);
        for member in self.others() {
            match host.exchange_key(&member, None, vote).await {
                Ok(theirs) => found.extend(theirs),
                Err(_) => are_all = false,
            }
        }
        (found, are_all)
    }

    /// Gives the key to the other members, and notes which of them have it.
    async fn share(&mut self, held: &HeldKey, vote: LeaderVote) {
        for member in self.others() {
            match key_copies::give(&self.metadata, &member, held, vote).await {
                Ok(()) => {
                    self.holders.insert(member.id);
                    self.without_key.remove(&member.id);
                }
                Err(error) => {
                    // A member may be away for days, so the log names it once. One that is joining fails the first attempts.
                    let failures = self.without_key.entry(member.id).or_default();
                    *failures = failures.saturating_add(1);
                    if *failures == FAILURES_BEFORE_WARNING {
                        tracing::warn!(%error, "a metadata node does not have the master key");
                    }
                }
            }
        }
    }

    /// Encrypts a page of secret keys.
    async fn seal_page(&self, keys: &Arc<Keys>, held: &HeldKey) -> Result<(), StepError> {
        let limit = limits::SEAL_SECRETS_PER_ENTRY;
        let users = self.metadata.users_in_clear_text(limit).await?;
        let (count, last) = (users.len(), users.len() < limit);
        let seal = |mut user: User| {
            let sealed = seal_user(&held.key, &mut user, keys.entropy());
            sealed.map(|()| SealedSecret {
                access_key: user.access_key,
                sealed: user.sealed_secret,
            })
        };
        let secrets = users.into_iter().map(seal).collect::<Result<_, _>>();
        let secrets = secrets.map_err(|error| StepError::Failed(error.to_string()))?;
        if last {
            // No member may replace its files while a secret key in clear text can still reach its log.
            self.metadata.no_secrets_under_way().await;
        }
        self.propose(Command::SealSecrets(SealSecrets { secrets, last }))
            .await?;
        if count > 0 {
            tracing::info!(count, last, "secret keys are encrypted");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_stays_away_does_not_hold_up_the_key_for_ever() {
        let (mut since, second) = (None, Duration::from_secs(1));
        assert!(!is_over(&mut since, 7 * second));
        assert!(!is_over(&mut since, 6 * second + FOR_MEMBERS));
        assert!(is_over(&mut since, 7 * second + FOR_MEMBERS));
    }
}
