//! Where changes without an HTTP request wait for the audit log of a gateway.

/// The prefix of the reader rows that each hold an [`AuditEvent`](crate::metadata::AuditEvent). They sort by their age.
pub const AUDIT_EVENTS: &str = "audit/";
/// The number of events that can wait. Older events are deleted, because a store need not have an audit log.
pub const AUDIT_EVENTS_MAX: usize = 256;
