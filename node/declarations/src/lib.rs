//! The users, buckets and settings that an operator declares, and that a start writes to the metadata.
//!
//! ```text
//!   bootstrap   reads the bootstrap file
//!   users       stores the root user and the contents of that file
//!   buckets     creates the declared buckets; `cairn admin apply` reads the same entries
//! ```

pub mod bootstrap;
pub mod buckets;
pub mod users;
