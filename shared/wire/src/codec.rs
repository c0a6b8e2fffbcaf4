//! Encodes and decodes the messages that can contain every command, query or row.
//!
//! The functions of [`prost::Message`] are generic or inlined, so every crate that calls them compiles the code of all nested
//! messages again. For these messages that is several hundred kilobytes of machine code.

use bytes::Bytes;
use prost::{DecodeError, Message as _};

use crate::{metadata, sites};

/// A message whose encoder and decoder are compiled only in this crate.
pub trait Codec: Sized {
    /// Encodes the message.
    fn to_bytes(&self) -> Bytes;

    /// Decodes a message.
    ///
    /// # Errors
    /// The bytes are not a message of this type.
    fn from_bytes(bytes: Bytes) -> Result<Self, DecodeError>;

    /// Returns the length of the encoded message.
    fn byte_len(&self) -> usize;
}

macro_rules! implement_codec {
    ($($message:ty),*) => {$(
        impl Codec for $message {
            #[inline(never)]
            fn to_bytes(&self) -> Bytes {
                self.encode_to_vec().into()
            }

            #[inline(never)]
            fn from_bytes(bytes: Bytes) -> Result<Self, DecodeError> {
                Self::decode(bytes)
            }

            #[inline(never)]
            fn byte_len(&self) -> usize {
                self.encoded_len()
            }
        }
    )*};
}

implement_codec!(
    metadata::AuditEvent,
    metadata::Entry,
    metadata::Reply,
    metadata::Request,
    metadata::Response,
    sites::Batch,
    sites::Request,
    sites::Response
);
