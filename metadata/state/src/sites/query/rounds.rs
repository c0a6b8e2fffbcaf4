//! Answers with the rows that wait for their rounds, with owed versions and with holds.

use std::ops::Bound;

use bytes::Bytes;
use cairn_model::{RowVersion, limits};
use cairn_store::{View, prefix_end};
use cairn_wire::metadata::change_rounds::Step;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::{
    ChangeRounds, GetRound, HeldForPeer, HoldsAnswer, ListOwed, ListQueues, OwedAnswer, QueueName,
    QueuesAnswer, RoundAnswer, WantedRow,
};
use prost::Message as _;

use super::read;
use crate::apply::{Stop, Transaction, malformed};
use crate::keyspace::KeyKind as _;
use crate::keyspace::round::{HoldsKey, InboxKey, OwedKey, QueueKey};
use crate::keyspace::site::ProgressKey;
use crate::keyspace::user::AccountKey;
use crate::query::{QueryError, page_size};
use crate::sites::rounds::inbox::OpenInbox;
use crate::sites::rounds::needs::{self, Need};
use crate::sites::rounds::queue::{self, Queue};
use crate::sites::{self, progress};

const PAGE: usize = limits::LIST_KEYS_MAX as usize;
/// A page of owed versions ends at this length.
const OWED_LEN_MAX: usize = limits::SITE_BATCH_LEN / 2;

pub(crate) fn queues(view: &dyn View, query: &ListQueues) -> Result<QueuesAnswer, QueryError> {
    read(view, |txn| {
        let progress = progress::load(txn)?.progress;
        let Some(inbox) = OpenInbox::read(txn, &progress, query.member)? else {
            return Ok(QueuesAnswer::default());
        };
        let mut answer = QueuesAnswer::default();
        if query.limit > 0 && inbox.row.queues > 0 {
            let prefix = QueueKey::keys_of(inbox.id()?);
            let end = prefix_end(&prefix);
            let from = match query.after.as_ref().filter(|one| one.inbox == inbox.row.id) {
                Some(after) => queue::key_of(after)?.encode(),
                None => prefix,
            };
            let most = page_size(query.limit, limits::LIST_KEYS_MAX);
            let rows = txn.scan_range::<QueueKey>((Bound::Excluded(from), end), most + 1)?;
            answer.truncated = rows.len() > most;
            answer.queues = rows.into_iter().take(most).map(|(_, row)| row).collect();
        }
        answer.inbox = Some(Box::new(inbox.row));
        Ok(answer)
    })
}

pub(crate) fn round(view: &dyn View, query: &GetRound) -> Result<RoundAnswer, QueryError> {
    read(view, |txn| {
        if !matches!(query.after.len(), 0 | RowVersion::LEN) {
            return malformed("a position is 12 bytes");
        }
        let progress = progress::load(txn)?.progress;
        let Some(queue) = Queue::named(txn, &query.queue.clone().unwrap_or_default())? else {
            return Ok(RoundAnswer::default());
        };
        // The leader deals with an abandoned queue.
        let Some(inbox) = OpenInbox::of_queue(txn, &progress, &queue)? else {
            return Ok(RoundAnswer::default());
        };
        let account = txn.get(&AccountKey(queue.key.bucket.owner.clone()))?;
        let head = inbox.row.latest.as_ref().and_then(|one| one.head.as_ref());
        let mut answer = RoundAnswer {
            domain: account.map_or(0, |account| account.domain),
            may_seal: inbox.moment_of(&queue).is_some(),
            awaits_removals: queue.awaits_removals(txn)?,
            peer_level: head.map_or(0, |head| head.sender_level),
            ..RoundAnswer::default()
        };
        add_wanted(txn, &queue, &query.after, &mut answer)?;
        answer.queue = Some(Box::new(queue.row));
        Ok(answer)
    })
}

fn add_wanted(
    txn: &Transaction<'_>,
    queue: &Queue,
    after: &Bytes,
    answer: &mut RoundAnswer,
) -> Result<(), Stop> {
    let Some(round) = &queue.row.round else {
        return Ok(());
    };
    let after = after.max(&round.ready);
    let last = (&round.last).min(&queue.row.last_with_chunks);
    let most = limits::SITE_ROUND_ROWS_PER_ENTRY;
    let rows = queue.rows_between(txn, after, last, most)?;
    for (place, row) in &rows {
        let position = Bytes::copy_from_slice(&place.position.to_bytes());
        if rows.len() == most {
            answer.next = position.clone();
        }
        if needs::of(txn, row, round)? == Need::Chunks {
            let version = needs::wanted(row);
            answer.rows.push(WantedRow { position, version });
        }
    }
    Ok(())
}

pub(crate) fn owed(view: &dyn View, query: &ListOwed) -> Result<OwedAnswer, QueryError> {
    read(view, |txn| {
        let counters = txn.counters();
        let mut answer = OwedAnswer {
            total: counters.owed,
            unreadable: counters.unreadable,
            ..OwedAnswer::default()
        };
        let mut after = match query.after.first() {
            _ if counters.owed == 0 => return Ok(answer),
            None => vec![OwedKey::PREFIX],
            Some(&OwedKey::PREFIX) => query.after.to_vec(),
            Some(_) => return malformed("the cursor is not one of owed versions"),
        };
        let most = page_size(query.limit.max(1), limits::LIST_KEYS_MAX);
        let mut length = 0;
        loop {
            let range = (
                Bound::Excluded(after.clone()),
                prefix_end(&[OwedKey::PREFIX]),
            );
            let Some((key, mut row)) = txn.scan_range::<OwedKey>(range, 1)?.pop() else {
                return Ok(answer);
            };
            if answer.versions.len() == most || length > OWED_LEN_MAX {
                answer.next = after.into();
                return Ok(answer);
            }
            after = if query.one_per_bucket {
                // No kind has this number.
                [OwedKey::keys_of(&key.name.bucket), vec![u8::MAX]].concat()
            } else {
                key.encode()
            };
            row.is_settled = sites::owed::is_settled(txn, &row)?;
            row.is_blocked = sites::owed::is_blocked(txn, &key)?;
            length += row.encoded_len();
            answer.versions.push(row);
        }
    })
}

pub(crate) fn holds(view: &dyn View) -> Result<HoldsAnswer, QueryError> {
    read(view, |txn| {
        let mut holds = Vec::new();
        if txn.counters().held_buckets > 0 {
            for (HoldsKey(bucket), row) in txn.scan::<HoldsKey>(&[HoldsKey::PREFIX], PAGE)? {
                let keeping = row.holds.iter().filter(|hold| hold.contents > 0);
                holds.extend(keeping.map(|hold| HeldForPeer {
                    member: hold.member,
                    bucket,
                    versions: hold.contents,
                    bytes: hold.bytes,
                }));
            }
        }
        Ok(HoldsAnswer { holds })
    })
}

/// What the leader does for rounds: it releases ended holds, finishes merges, and drops abandoned rows.
pub(super) fn work(txn: &Transaction<'_>) -> Result<Option<Command>, Stop> {
    let step = match ended_hold(txn)? {
        Some(bucket) => Some(Step::Release(bucket)),
        None => unattended(txn)?,
    };
    Ok(step.map(|step| Command::ChangeRounds(ChangeRounds { step: Some(step) })))
}

fn ended_hold(txn: &Transaction<'_>) -> Result<Option<u64>, Stop> {
    let counters = txn.counters();
    if counters.held_buckets == 0 {
        return Ok(None);
    }
    let rows = txn.scan::<HoldsKey>(&[HoldsKey::PREFIX], PAGE)?;
    let ended = rows
        .iter()
        .find(|(_, row)| row.holds.iter().any(|hold| hold.end_ms <= counters.time_ms));
    Ok(ended.map(|(key, _)| key.0))
}

fn unattended(txn: &Transaction<'_>) -> Result<Option<Step>, Stop> {
    let exchange = match txn.get(&ProgressKey)? {
        Some(_) => Some(progress::load(txn)?),
        None => None,
    };
    if let Some(round) = exchange.as_ref().and_then(|one| one.merging.first()) {
        return Ok(Some(Step::Advance(QueueName {
            inbox: round.inbox.clone(),
            owner: round.owner.clone(),
            bucket: round.bucket.clone(),
        })));
    }
    let mut open = Vec::new();
    for (InboxKey(member), _) in txn.scan::<InboxKey>(&[InboxKey::PREFIX], PAGE)? {
        let inbox = match &exchange {
            Some(exchange) => OpenInbox::read(txn, &exchange.progress, member)?,
            None => None,
        };
        match inbox {
            Some(inbox) => open.push(inbox.id()?),
            None => return Ok(Some(Step::Restart(member))),
        }
    }
    let mut from = vec![QueueKey::PREFIX];
    loop {
        let range = (Bound::Included(from), prefix_end(&[QueueKey::PREFIX]));
        let Some((key, row)) = txn.scan_range::<QueueKey>(range, 1)?.pop() else {
            return Ok(None);
        };
        if !open.contains(&key.inbox) {
            return Ok(row.name.map(Step::Advance));
        }
        // No owner begins with this byte, because owners are text.
        from = [QueueKey::keys_of(key.inbox), vec![u8::MAX]].concat();
    }
}
