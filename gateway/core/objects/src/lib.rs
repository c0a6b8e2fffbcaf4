//! The types that all protocols of the gateway share.
//!
//! S3, `/cas` and the admin API parse their requests into these types, and the object service takes
//! and returns them. This crate does not depend on HTTP and does no I/O.
//!
//! ```text
//!   names              BucketName, ObjectKey, CopySource
//!   parts              the parts that complete a multipart upload
//!   owner              Owner, the account that owns a bucket or an object
//!   dates, typed_time  Timestamp, and the spellings of a time on the command line
//!   object_headers     the headers and metadata that are stored with an object
//!   encoded_words      how metadata that is not ASCII travels in headers
//!   annotation         the names of annotations
//!   tags, lock         the tags of an object, and what protects it from its deletion
//!   conditions, range  when to read or write, and which bytes
//!   encryption         how a client asks for the encryption of an object, and what responses tell
//!   digest             checksums, and Verified: the proof that a body matches its declared digests
//!   error              S3Error and Code, the errors of every protocol
//!   results            what the operations on objects return
//!   secret             SecretKey
//!   settings           the settings of buckets: CORS rules, tags and others
//!   lifecycle          what the lifecycle rules of a bucket do to an object
//!   storage_class      the storage classes of AWS
//!   version            VersionId
//! ```

pub mod annotation;
pub mod conditions;
pub mod dates;
pub mod digest;
pub mod encoded_words;
pub mod encryption;
pub mod error;
pub mod lifecycle;
pub mod lock;
pub mod names;
pub mod object_headers;
pub mod owner;
pub mod parts;
pub mod range;
pub mod results;
pub mod secret;
pub mod settings;
pub mod storage_class;
pub mod tags;
pub mod typed_time;
pub mod version;

pub use annotation::AnnotationName;
pub use dates::Timestamp;
pub use encryption::{CustomerKey, RequestedEncryption, ShownEncryption};
pub use error::{Code, S3Error};
pub use lock::ObjectLock;
pub use names::{BucketName, CopySource, ObjectKey};
pub use owner::Owner;
pub use secret::SecretKey;
pub use tags::ObjectTags;
pub use version::VersionId;
