//! What commands and servers need from their machine: small files, text that people write, memory and file descriptors.
//!
//! Every failure is a [`Fatal`], whose text is meant for the operator.

pub mod background_files;
pub mod descriptors;
pub mod dir_probe;
mod fatal;
pub mod files;
pub mod machine_memory;
pub mod text;

pub use fatal::Fatal;
