//! Stores the rows of other sites until their round is complete, and then merges them (`docs/internals/sites.md`).

pub(crate) mod inbox;
mod merging;
pub(crate) mod needs;
pub(crate) mod queue;
mod receiving;
mod staging;

use cairn_model::RowVersion;
use cairn_sites::Vector;
use cairn_wire::metadata::change_rounds::Step;
use cairn_wire::metadata::{AttachContent, ChangeRounds, QueueName, Refusal, Reply};

use self::inbox::OpenInbox;
use self::merging::Work;
use self::queue::Queue;
use super::encoding::vector;
use super::{holds, owed, progress};
use crate::apply::manifests::{self, References};
use crate::apply::{Context, Stop, Transaction, malformed, refuse, reply_with};
use crate::keyspace::round::InboxKey;
use crate::keyspace::site::{ProgressKey, SharedBucketKey};
use crate::keyspace::user::AccountKey;

pub(crate) fn change(
    txn: &mut Transaction<'_>,
    context: &Context,
    command: ChangeRounds,
) -> Result<Reply, Stop> {
    let Some(step) = command.step else {
        return malformed("the step of a round");
    };
    match step {
        Step::Receive(command) => return receiving::receive(txn, context, *command),
        Step::Seal(name) => return advance(txn, context, &name, seal),
        Step::Attach(command) => {
            let name = command.queue.clone().unwrap_or_default();
            return advance(txn, context, &name, |txn, queue| {
                attach(txn, context, queue, *command)
            });
        }
        Step::Advance(name) => return advance(txn, context, &name, |_, _| Ok(())),
        Step::Restart(member) => txn.delete(&InboxKey(member)),
        Step::Settle(command) => owed::settle(txn, context, command)?,
        Step::Hold(command) => holds::put(txn, &command)?,
        Step::Release(bucket) => holds::release(txn, bucket)?,
        Step::EndHolds(bucket) => holds::end_all(txn, bucket)?,
    }
    Ok(Reply::default())
}

/// Changes a queue, and then takes its round as far as one entry can.
fn advance(
    txn: &mut Transaction<'_>,
    context: &Context,
    name: &QueueName,
    change: impl FnOnce(&mut Transaction<'_>, &mut Queue) -> Result<(), Stop>,
) -> Result<Reply, Stop> {
    // Another gateway or the leader may have finished the queue.
    let Some(mut queue) = Queue::named(txn, name)? else {
        return Ok(Reply::default());
    };
    change(txn, &mut queue)?;
    let work = if context.is_site() {
        merging::advance(txn, context, queue)?
    } else {
        queue.drop_rows(txn)?
    };
    Ok(reply_with(u64::from(work == Work::Remains)))
}

fn seal(txn: &mut Transaction<'_>, queue: &mut Queue) -> Result<(), Stop> {
    let inbox = OpenInbox::of_queue(txn, &progress::load(txn)?.progress, queue)?;
    match inbox.as_ref().and_then(|inbox| inbox.moment_of(queue)) {
        Some(moment) => queue.seal(txn, moment),
        None => refuse(Refusal::TooSoon),
    }
}

fn attach(
    txn: &mut Transaction<'_>,
    context: &Context,
    queue: &mut Queue,
    command: AttachContent,
) -> Result<(), Stop> {
    let Some(position) = RowVersion::from_bytes(&command.position) else {
        return malformed("a position is 12 bytes");
    };
    let place = queue.place(position);
    let Some(mut row) = txn
        .get(&place)?
        .filter(|row| row.attached.is_none() && queue.is_sealed(position))
    else {
        return Ok(());
    };
    row.is_unreadable = command.content.is_none();
    if let Some(content) = command.content {
        let account = txn.get(&AccountKey(queue.key.bucket.owner.clone()))?;
        row.domain = account.map_or(0, |account| account.domain);
        let (content, length) =
            manifests::attach_received(txn, context, row.domain, content, References::New)?;
        if needs::content_of(&row).and_then(manifests::length_in_chunks) != Some(length) {
            return malformed("the content has another length than its version");
        }
        row.attached = Some(content);
    }
    queue.uncount_missing(&mut row);
    txn.put(&place, &row);
    Ok(())
}

/// The vector up to which a bucket is merged. Other buckets can hold back the vector of the site.
pub(crate) fn vector_of(txn: &Transaction<'_>, bucket: &SharedBucketKey) -> Result<Vector, Stop> {
    let progress = txn.get(&ProgressKey)?.unwrap_or_default();
    let mut merged = vector(&progress.vector)?;
    for peer in &progress.peers {
        if let Some(complete) = complete_up_to(txn, peer.member, bucket)? {
            merged.join(&complete);
        }
    }
    Ok(merged)
}

/// The vector of the last moment of a peer that a bucket has merged, apart from [owed](owed::is_incomplete) versions.
pub(crate) fn complete_up_to(
    txn: &Transaction<'_>,
    member: u32,
    bucket: &SharedBucketKey,
) -> Result<Option<Vector>, Stop> {
    let Some(row) = txn.get(&InboxKey(member))? else {
        return Ok(None);
    };
    let inbox = OpenInbox { member, row };
    let complete = match inbox.queue(txn, bucket)? {
        Some(queue) => queue.row.complete,
        None => inbox.latest_vector(),
    };
    vector(&complete).map(Some)
}
