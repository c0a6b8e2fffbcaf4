//! The other stores of replication: the targets to which buckets are copied, and the access keys with which other stores
//! copy theirs to this one.

use std::ops::RangeInclusive;

use cairn_model::format_version::{LEVEL_OF_REPLICATION, LEVEL_OF_SAFE_DEFAULTS};
use cairn_model::limits;
use cairn_wire::metadata::{
    ChangeEvent, ChangeRecord, Destination, MarkReplicating, Origin, PutTarget, Refusal, Reply,
    Target, User,
};

use super::{Context, Stop, Transaction, changes, malformed, refuse, stamps, users};
use crate::keyspace::KeyKind as _;
use crate::keyspace::replication::{DestinationKey, TargetKey};
use crate::keyspace::user::UserKey;
use crate::sites::hooks::{self, AccountEvent};

/// The lengths that an encrypted secret key has only together with a separator and a session token.
const WITH_TOKEN: RangeInclusive<usize> = {
    let longest_key = limits::SEALED_SECRET_OVERHEAD + limits::SECRET_KEY_LEN_MAX;
    longest_key + 1..=longest_key + 1 + limits::SESSION_TOKEN_LEN_MAX
};

/// Whether the cluster has reached the level of replication.
pub(super) fn exist(context: &Context) -> bool {
    context.has_level(LEVEL_OF_REPLICATION)
}

/// The store that replicates with the access key of a change, as versions and change records name it.
pub(super) fn replica_of(context: &Context, origin: Option<&Origin>) -> Option<String> {
    let store = origin?.replica_of.as_ref().filter(|_| exist(context))?;
    Some(store.chars().take(limits::TARGET_ARN_LEN_MAX).collect())
}

/// Creates, replaces or removes a target.
pub(super) fn put(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: PutTarget,
) -> Result<Reply, Stop> {
    let target = command.target.unwrap_or_default();
    if !(1..=limits::TARGET_NAME_LEN_MAX).contains(&target.name.len()) {
        return malformed("the name of a target has a wrong length");
    }
    if target.document.len() > limits::TARGET_LEN_MAX {
        return refuse(Refusal::TooLarge);
    }
    let key = TargetKey(target.name.clone());
    let destinations = txn.get(&key)?.map(|known| known.destinations);
    if target.document.is_empty() {
        match destinations {
            None => return refuse(Refusal::NoSuchKey),
            Some(0) => txn.delete(&key),
            Some(_) => return refuse(Refusal::InUse),
        }
    } else {
        let has_token = context.has_level(LEVEL_OF_SAFE_DEFAULTS)
            && WITH_TOKEN.contains(&target.sealed_secret.len());
        if !has_token && !users::is_sealed_secret(&target.sealed_secret) {
            return malformed("the encrypted secret key of a target has a wrong length");
        }
        let all = txn.scan::<TargetKey>(&[TargetKey::PREFIX], limits::TARGETS_MAX)?;
        if destinations.is_none() && all.len() >= limits::TARGETS_MAX {
            return refuse(Refusal::TooMany);
        }
        let destinations = destinations.map_or_else(|| waiting_for(txn, &key.0), Ok)?;
        let row = Target {
            destinations,
            ..target
        };
        txn.put(&key, &row);
    }
    let record = ChangeRecord {
        event: ChangeEvent::TargetChanged.into(),
        name: key.0,
        ..ChangeRecord::default()
    };
    changes::log(txn, context, record, command.origin.as_ref())?;
    Ok(Reply::default())
}

/// The number of destinations in a new target. The rules of other sites can name it before it is added here.
fn waiting_for(txn: &Transaction<'_>, name: &str) -> Result<u64, Stop> {
    let all = txn.scan::<DestinationKey>(&[DestinationKey::PREFIX], usize::MAX)?;
    Ok(all
        .iter()
        .map(|(_, row)| u64::from(!row.removed && row.target == name))
        .sum())
}

/// Counts a destination that is added to a target, or removed from it. One in the same cluster has no target.
pub(super) fn count(
    txn: &mut Transaction<'_>,
    destination: &Destination,
    change: i64,
) -> Result<(), Stop> {
    if destination.target.is_empty() {
        return Ok(());
    }
    let key = TargetKey(destination.target.clone());
    let Some(mut target) = txn.get(&key)? else {
        if change < 0 || !destination.shared_since.is_empty() {
            return Ok(());
        }
        return Err(Stop::Refused(Refusal::NoSuchKey, key.0));
    };
    target.destinations = target.destinations.saturating_add_signed(change);
    txn.put(&key, &target);
    Ok(())
}

/// Marks an access key as replicating, or removes the mark.
pub(super) fn mark(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: MarkReplicating,
) -> Result<Reply, Stop> {
    let store = command.replica_of.as_deref().unwrap_or_default();
    if store.len() > limits::TARGET_NAME_LEN_MAX {
        return malformed("the name of a target has a wrong length");
    }
    let key = UserKey(command.access_key);
    let Some(known) = txn.get(&key)? else {
        return refuse(Refusal::NoSuchUser);
    };
    let stamp = changes::stamp(txn, context);
    let mut row = User {
        replica_of: command.replica_of,
        stamp: stamps::stored(stamp),
        ..known
    };
    hooks::on_account(txn, context, AccountEvent::Marking(&mut row, known.stamp))?;
    txn.put(&key, &row);
    let record = ChangeRecord {
        event: ChangeEvent::AccessKeyPut.into(),
        account: row.id,
        name: key.0,
        ..ChangeRecord::default()
    };
    changes::log_stamped(txn, context, stamp, record, command.origin.as_ref())?;
    Ok(Reply::default())
}
