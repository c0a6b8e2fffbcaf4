//! Queues lines for the audit log, for changes that can happen without an HTTP request.
//!
//! The entry that makes a change also stores its event, so no sender can leave the event out, and no crash can lose it.

use bytes::Bytes;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_wire::Codec as _;
use cairn_wire::audit_events::{AUDIT_EVENTS, AUDIT_EVENTS_MAX};
use cairn_wire::metadata::{AuditEvent, Header};

use super::{Context, Stop, Transaction};
use crate::keyspace::KeyKind as _;
use crate::keyspace::change::{ReaderKey, ReaderRow};

/// Stores an event until a gateway has written it. Each target is a kind and a name, and must contain no secret.
pub(crate) fn record(
    txn: &mut Transaction<'_>,
    context: &Context,
    operation: &str,
    targets: &[(&str, String)],
) -> Result<(), Stop> {
    if !context.has_level(LEVEL_OF_SAFE_DEFAULTS) {
        return Ok(());
    }
    let prefix = ReaderKey(AUDIT_EVENTS.to_owned()).encode();
    let waiting = txn.scan::<ReaderKey>(&prefix, AUDIT_EVENTS_MAX)?;
    if waiting.len() == AUDIT_EVENTS_MAX
        && let Some((oldest, _)) = waiting.first()
    {
        txn.delete(oldest);
    }
    let target = |(kind, name): &(&str, String)| Header {
        name: (*kind).to_owned(),
        value: name.clone(),
    };
    let event = AuditEvent {
        time_ms: context.now_ms,
        operation: operation.to_owned(),
        targets: targets.iter().map(target).collect(),
    };
    let revision = Bytes::copy_from_slice(&txn.next_version().to_bytes());
    let key = ReaderKey(format!("{AUDIT_EVENTS}{revision:x}"));
    let row = ReaderRow {
        revision,
        document: event.to_bytes(),
        position: Bytes::new(),
    };
    txn.put(&key, &row);
    Ok(())
}
