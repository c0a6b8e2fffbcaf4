//! Metrics of a process, and the ids of requests and traces.
//!
//! ```text
//!   Registry (one per process, passed as an argument, never global)
//!      └── family: name, help, type, label names
//!             └── series: label values ──► Counter | Gauge | Histogram   atomics, shared by Arc
//!                                              │
//!   prometheus::render ◄───────────────────────┘
//! ```
//!
//! The [`catalog`] defines every metric of Cairn, and series are created from its constants.
//!
//! This crate reads no clock and generates no random numbers. Durations and random bytes are
//! arguments.

pub mod catalog;
pub mod counter;
mod metric;
pub mod prometheus;
pub mod request_id;
pub mod trace_parent;

pub use counter::{Buckets, Counter, Gauge, GaugeGuard, Histogram, Registry, Unit};
pub use metric::Metric;
pub use request_id::{RequestId, RequestIdError, RequestIds};
pub use trace_parent::{TraceParent, TraceParentError};
