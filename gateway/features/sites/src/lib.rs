//! Exchanges rows and chunks with the gateways of other sites.
//!
//! ```text
//!   holder   the one gateway of a site that pulls
//!     ├─ puller     one for each peer: batch ──> deltas ──> inbox             sender, in any gateway of the peer
//!     ├─ queues     one `round` for each bucket in an inbox ──> contents ──> line ────────┘
//!     ├─ owed       one for each peer: asks again for what a site could not read
//!     ├─ audit      one for each peer: sums ──> orders ──> repair
//!     ├─ healing    replaces the chunks that this site cannot read
//!     └─ conflicts  brings back the versions of a preferred site
//!   offers   every gateway of a site without an address calls the peers, whose `routes` call back on these connections
//! ```
//!
//! Each module uses only its own layer and those below it. Many of them add methods to [`Exchange`], under the same rule.
//!
//! | Layer | Main modules |
//! |---|---|
//! | Loops | `running`, `holder`, `offers`, `metrics`, `queues`, `round`, `puller`, `owed`, `audit`, `conflicts`, `key_probes` |
//! | Requests | `sender`, `joining`, `admission`, `leaving`, `parting`, `membership`, `succession`, `sharing`, `compare`, `report` |
//! | Steps | `healing`, `repair`, `round_transfer`, `transfer`, `contents`, `holds`, `returning`, `orders`, `faults` |
//! | One site and its lines | `line`, `routes`, `standing`, `readiness`, `floor`, `exchange` |
//! | State and formats | `standing_memory`, `peer_routes`, `line_state`, `documents`, `members`, `messages`, `batch`, `error` |
//!
//! The vector in the metadata says what a site has, and it moves only when all rows before it are merged.
//! `docs/internals/sites.md` explains the rules.

mod absence;
mod addresses;
mod admission;
mod audit;
mod bandwidth;
mod batch;
mod compare;
mod conflicts;
mod contents;
mod documents;
mod entries;
mod error;
mod exchange;
mod failover;
mod faults;
#[cfg(test)]
mod fixture;
mod floor;
mod healing;
mod holder;
mod holds;
mod invitation;
mod join_check;
mod joining;
mod key_probes;
mod lacks;
mod leaving;
mod line;
mod line_state;
mod local_options;
mod members;
mod membership;
mod messages;
mod metrics;
mod namesakes;
mod offers;
mod orders;
mod owed;
mod pacer;
mod parting;
mod peer_refusal;
mod peer_routes;
mod position;
mod puller;
mod queues;
mod readiness;
mod removal;
mod repair;
mod report;
mod restrictions;
mod returning;
mod room;
mod round;
mod round_transfer;
mod routes;
mod running;
mod secrets;
mod sender;
mod sharing;
mod standing;
mod standing_memory;
mod succession;
#[cfg(test)]
mod tests;
mod token;
mod transfer;
mod tuning;
mod unused_tokens;

pub use error::SiteError;
pub use exchange::Exchange;
pub use standing::SiteStanding;
