//! The master key of a cluster, and what it encrypts: the secret keys of users, the tokens of temporary
//! credentials, and the keys that encrypt objects. Also checks signatures of identity providers, and
//! signs checkpoints.
//!
//! ```text
//!   master key ─ HMAC ─┬─> check value     stored in the metadata; shows whether a process has the right key
//!                      ├─> AES-256 key ──> encrypts secret keys (AES-256-GCM)
//!                      ├─> one AES-256 key per temporary access key ──> encrypts its session token
//!                      ├─> one AES-256 key per session of the web console ──> encrypts the cookie
//!                      └─> AES-256 key ──> encryption keys ──> data keys of objects ──> one AES-256 key per body
//! ```
//!
//! This crate does no I/O. `cairn_node` reads and writes the files with the key.

mod body;
mod data_key;
mod file;
mod master;
mod minio;
mod ring;
mod secret;
mod session;
mod signature;
mod signing;

pub use body::{BODY_ID_LEN, BodyCipher, TAG_LEN, digest_salt, mask_md5, part_digest};
pub use data_key::{
    CannotDecrypt, DATA_KEY_LEN, DataKey, open_encryption_key, seal_encryption_key,
};
pub use file::{open_file, seal_file};
pub use master::{CHECK_LEN, CheckValue, KEY_LEN, KEY_TEXT_LEN_MAX, KeyTextError, MasterKey};
pub use minio::{DOCUMENT_RANDOM_LEN, open_document, seal_document};
pub use ring::MASTER_KEYS_MAX;
pub use secret::{CannotOpen, open_user, seal_user};
pub use session::{open_console_session, open_session, seal_console_session, seal_session};
pub use signature::{Curve, PublicKey};
pub use signing::SigningKey;
