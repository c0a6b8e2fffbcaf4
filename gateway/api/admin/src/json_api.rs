//! The JSON API below `/v1`. Requests are signed as for S3. Those for jobs, changes, searches and the status can have a
//! bearer token instead.
//!
//! ```text
//!   request ─> router ─> handler ─> call (admission) ─> the function of the route, in the module of its subject
//! ```
//!
//! [`cairn_api::routes`] declares each route with its admission and its messages. Most routes need an operator action.
//! Every caller can ask for its identity and what it may do, manage its own account and its jobs as far as policies
//! allow, and read the usage and the changes of its buckets.

mod access_review;
mod accounts;
mod anonymous;
mod archive;
mod backup;
mod bucket_snapshots;
mod call;
mod caller;
mod catalog;
mod change_log;
mod claim_mappings;
mod clock;
mod cluster;
mod codings;
mod commit;
mod complete_backups;
mod compression;
mod continuation;
mod cors;
mod disks;
mod handler;
mod imports;
mod jobs;
mod keys;
mod limits;
mod load;
mod lost;
mod nodes;
mod objects;
mod personal_keys;
mod purge;
mod receipts;
mod release;
mod repair;
mod replication;
mod replication_targets;
mod reset;
mod restore;
mod router;
mod sites;
mod space;
mod storage_classes;
mod targets;
mod tasks;
mod trace;
mod usage;
mod users;
mod witness;

use cairn_identity::{OperatorAction, Origin};
use cairn_service::Service;

pub use self::router::router;

/// Returns whether an operator action takes the place of the policies of a bucket. The root user stays subject to them.
pub(crate) fn oversees(service: &Service, origin: &Origin, action: OperatorAction) -> bool {
    !origin.user.is_operator() && service.identities.may_operate(origin, action)
}
