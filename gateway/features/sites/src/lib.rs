//! Exchanges rows and chunks with the gateways of other sites.
//!
//! ```text
//!   holder   the one gateway of a site that pulls
//!     ├─ puller     one for each peer: batch ──> deltas ──> entries           sender, in any gateway of the peer
//!     │    └─ transfer   one for each version with chunks ──> contents ──> line ──────────┘
//!     ├─ audit      one for each peer: sums ──> orders ──> repair
//!     ├─ healing    replaces the chunks that this site cannot read
//!     └─ conflicts  brings back the versions of a preferred site
//!   offers   every gateway of a site without an address calls the peers, whose `routes` call back on these connections
//! ```
//!
//! There is no queue. The vector in the metadata says what a site has, and it moves only when all rows before it are
//! merged. `docs/internals/sites.md` explains the rules.

mod addresses;
mod admission;
mod audit;
mod backlog;
mod bandwidth;
mod batch;
mod compare;
mod conflicts;
mod contents;
mod copies;
mod documents;
mod entries;
mod error;
mod exchange;
mod failover;
mod faults;
#[cfg(test)]
mod fixture;
mod healing;
mod holder;
mod invitation;
mod join_check;
mod joining;
mod leaving;
mod line;
mod local_options;
mod members;
mod membership;
mod metrics;
mod namesakes;
mod offers;
mod orders;
mod overwrites;
mod pacer;
mod position;
mod puller;
mod readiness;
mod removal;
mod repair;
mod report;
mod restrictions;
mod returning;
mod room;
mod routes;
mod secrets;
mod sender;
mod sharing;
#[cfg(test)]
mod tests;
mod token;
mod transfer;
mod tuning;

pub use bandwidth::Bandwidth;
pub use compare::{Comparison, DataFault, Difference, Digest};
pub use conflicts::{
    BucketOptions, ConflictPage, ListedConflict, OptionsChange, Policy, SiteVersion,
};
pub use error::SiteError;
pub use exchange::Exchange;
pub use join_check::{JoinCheck, JoinKind, NumberChange};
pub use joining::Joining;
pub use leaving::{LeaveRequest, SiteDeparture};
pub use membership::NewSite;
pub use orders::RepairRequest;
pub use report::{PeerReport, Report, ShadowedBucket, SiteName, State};
pub use restrictions::MergeRestriction;
pub use sharing::{DefaultsChange, LocalBucket, NewBuckets, ShareRequest};
