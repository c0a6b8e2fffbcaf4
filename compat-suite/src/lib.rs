//! Tests any S3 server over HTTP.
//!
//! The suite is independent of Cairn: it implements S3 as AWS documents it and depends on no crate of
//! the product. Its HTTP client is small and blocking, so that a case controls which bytes are sent at
//! which time.
//!
//! ```text
//! cases/<operation>   one file per operation, one function per documented behaviour
//!    │
//!    ▼
//! Client ─ Call ──► sigv4 (headers, query, chunk chain, trailers) ──► http::Connection ──► server
//!    ▲                                                                     │
//!    └── xml, checksums ◄──────────────────── Response ◄───────────────────┘
//! ```

pub mod call;
pub mod cases;
pub mod checksums;
pub mod client;
pub mod clients;
pub mod expectation;
pub mod http;
pub mod report;
pub mod runner;
pub mod sigv4;
pub mod timestamp;
pub mod tls;
pub mod xml;

pub use call::{Call, Payload, Signing};
pub use client::Client;
pub use http::{HttpError, Response};
