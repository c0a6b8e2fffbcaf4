//! Reading and writing of XML documents.
//!
//! [`read`] parses documents with serde and quick-xml, after it has checked the size, the encoding,
//! the depth and the root element. [`write`](mod@write) is a small writer that cannot produce an invalid
//! document, such as one with an unescaped carriage return, a control character or an unclosed
//! element.

pub mod read;
pub mod write;

/// The namespace of every S3 document except `Error`.
pub const NAMESPACE: &str = "http://s3.amazonaws.com/doc/2006-03-01/";
