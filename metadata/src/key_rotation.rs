//! Answers queries for the master key. Before a rotation, the leader makes sure that every voter has the new key.

use cairn_keys::{MASTER_KEYS_MAX, MasterKey};
use cairn_maintenance::replica::Replica as _;
use cairn_rpc::MetadataError;
use cairn_state::keyspace::master_key::MasterKeyRow;
use cairn_wire::metadata::{MasterKeyAnswer, MasterKeyRead};

use crate::keys::HeldKey;
use crate::raft::Member;
use crate::service::Metadata;

/// Why the master key cannot be rotated now.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error(
        "the node {voter} has not confirmed its keys, and every node that may vote must: {why}"
    )]
    Unconfirmed { voter: String, why: String },
    #[error(
        "the master key is supplied to some voters and stored by others. Restart every voter with --master-key-file"
    )]
    MixedSources,
    #[error(
        "the node {0} has no new key. Add the same new line at the end of the key file of every server, and keep the other lines. `openssl rand -hex 32` creates a key. A voter that uses CAIRN_MASTER_KEY needs a restart with both keys, separated by a comma"
    )]
    NotSupplied(String),
    #[error(
        "the node {0} has no new key. Generate one with `cairn admin rotate-master-key --prepare`"
    )]
    NotPrepared(String),
    #[error("the node {0} has another new key than the leader")]
    Differs(String),
    #[error("a store can have at most {MASTER_KEYS_MAX} master keys in its life")]
    TooMany,
}

fn name_of(voter: &Member) -> String {
    format!("{:016x} {}", voter.id, voter.address)
        .trim_end()
        .to_owned()
}

fn unconfirmed(voter: &Member, why: impl std::fmt::Display) -> Obstacle {
    Obstacle::Unconfirmed {
        voter: name_of(voter),
        why: why.to_string(),
    }
}

/// Only a line behind the active key is new. A store that was created with a file of several keys has not recorded the earlier
/// lines as its predecessors, although they may have leaked.
fn without_stale_keys(mut held: HeldKey, row: &MasterKeyRow) -> Option<HeldKey> {
    let in_file_order = held.key.activate(&row.check)?;
    if held.is_given && in_file_order.rotated().is_none() {
        held.key = in_file_order.active();
    }
    Some(held)
}

impl Metadata {
    /// Answers `GetMasterKey`.
    pub(crate) async fn read_master_key(
        &self,
        read: MasterKeyRead,
    ) -> Result<MasterKeyAnswer, MetadataError> {
        if read == MasterKeyRead::Applied {
            return self.master_key();
        }
        let row = self.master_key_row().await?;
        let mut answer = self.master_key()?;
        let Some(row) = row.filter(|_| read != MasterKeyRead::Current) else {
            return Ok(answer);
        };
        let (members, own) = (self.host().members(), self.host().metrics().node_id);
        let leader = members.voters.iter().find(|voter| voter.id == own);
        let leader = leader
            .filter(|_| self.host().is_leader())
            .ok_or_else(|| self.not_leader())?;
        match self.confirm_new_key(leader, &row, read).await {
            Ok(key) => {
                answer.key = key.as_bytes().to_vec().into();
                answer.ring = key.ring_bytes().into();
            }
            Err(obstacle) => answer.obstacle = obstacle.to_string(),
        }
        Ok(answer)
    }

    /// Returns a ring whose last key is new, and is found by the next start of every voter.
    async fn confirm_new_key(
        &self,
        leader: &Member,
        row: &MasterKeyRow,
        read: MasterKeyRead,
    ) -> Result<MasterKey, Obstacle> {
        let mut own = self.keys_of(leader, row).await?;
        let mut others = self.keys_of_others(&own, row).await?;
        let generates = read == MasterKeyRead::Prepared && !own.is_given;
        if own.key.key_count() + usize::from(generates) > MASTER_KEYS_MAX {
            return Err(Obstacle::TooMany);
        }
        if generates {
            self.share_new_key(leader, &own, &others).await?;
            own = self.keys_of(leader, row).await?;
            others = self.keys_of_others(&own, row).await?;
        }
        let lacks_key = |voter| {
            if own.is_given {
                Obstacle::NotSupplied(name_of(voter))
            } else {
                Obstacle::NotPrepared(name_of(voter))
            }
        };
        let new = own.key.rotated().ok_or_else(|| lacks_key(leader))?;
        match others
            .iter()
            .find(|(_, held)| !held.key.fits(&new.check_value()))
        {
            None => Ok(own.key),
            Some((voter, held)) if held.key.rotated().is_none() => Err(lacks_key(voter)),
            Some((voter, _)) => Err(Obstacle::Differs(name_of(voter))),
        }
    }

    /// Returns the keys that the next start of a voter finds.
    async fn keys_of(&self, voter: &Member, row: &MasterKeyRow) -> Result<HeldKey, Obstacle> {
        let host = self.host();
        let held = if voter.id == host.metrics().node_id {
            let held = host.confirm_key().await;
            Some(held.map_err(|why| unconfirmed(voter, why))?)
        } else {
            let held = host.confirm_key_of(voter, host.leader_vote()).await;
            held.map_err(|why| unconfirmed(voter, why))?
        };
        let held = held.and_then(|held| without_stale_keys(held, row)?.resolve(row));
        held.ok_or_else(|| unconfirmed(voter, "it lacks the current master key"))
    }

    async fn keys_of_others(
        &self,
        own: &HeldKey,
        row: &MasterKeyRow,
    ) -> Result<Vec<(Member, HeldKey)>, Obstacle> {
        let (leader, mut found) = (self.host().metrics().node_id, Vec::new());
        let members = self.host().members();
        // A learner is about to vote.
        let voters = members.voters.into_iter().chain(members.learners);
        for voter in voters.filter(|voter| voter.id != leader) {
            let held = self.keys_of(&voter, row).await?;
            if held.is_given != own.is_given {
                return Err(Obstacle::MixedSources);
            }
            found.push((voter, held));
        }
        Ok(found)
    }

    /// Gives every voter a generated key. `own` is the ring of the leader.
    async fn share_new_key(
        &self,
        leader: &Member,
        own: &HeldKey,
        others: &[(Member, HeldKey)],
    ) -> Result<(), Obstacle> {
        let (host, keys) = (self.host(), self.keys().cloned());
        let keys = keys.ok_or_else(|| unconfirmed(leader, "it keeps no master key"))?;
        let waiting = own.key.rotated().map(|key| key.check_value());
        let now = self.clock().monotonic();
        let held = host
            .blocking(move || keys.add_generated(waiting, now))
            .await;
        let held = held.map_err(|why| unconfirmed(leader, why))?;
        for (voter, _) in others {
            let given = host
                .exchange_key(voter, Some(&held), host.leader_vote())
                .await;
            given.map_err(|why| unconfirmed(voter, why))?;
        }
        Ok(())
    }
}
