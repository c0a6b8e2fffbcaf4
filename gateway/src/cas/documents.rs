//! The JSON documents of requests. Unknown fields are refused.

use axum::body::Body;
use bytes::Bytes;
use cairn_identity::{Scope, Scopes};
use cairn_model::{Sha256, limits};
use cairn_requests::Caller;
use cairn_requests::json::{self, Fields, JsonError};
use cairn_s3::ObjectTags;
use cairn_s3::object_headers::ObjectHeaders;
use cairn_s3::settings::Tag;
use cairn_service::account_shares::Reservation;
use cairn_service::chunks::EMPTY;
use http::{HeaderName, HeaderValue};
use serde::de::{Deserialize, Deserializer, Error, MapAccess, Visitor};

use super::errors;

/// The maximum number of entries in an object's metadata. Each is a header of the object's responses.
const METADATA_MAX: usize = limits::HEADERS_COUNT_MAX / 2;

/// Reads the whole body of a request, of at most `longest` bytes. The reservation must be held as long as the document.
///
/// # Errors
/// 413, and the errors of [`Caller::document`].
pub(super) async fn read(
    caller: &Caller,
    body: Body,
    longest: u64,
) -> Result<(Bytes, Reservation<'_>), JsonError> {
    let document = caller.document(body, longest).await?;
    document.ok_or_else(|| errors::too_long(longest))
}

/// A hash in 64 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Hash(Sha256);

impl<'de> Deserialize<'de> for Hash {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Digits;
        impl Visitor<'_> for Digits {
            type Value = Hash;

            fn expecting(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                to.write_str("a SHA-256 in 64 hexadecimal digits")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Hash, E> {
                let hash = Sha256::from_hex(text).map(Hash);
                hash.ok_or_else(|| {
                    E::invalid_value(serde::de::Unexpected::Str("other text"), &self)
                })
            }
        }
        from.deserialize_str(Digits)
    }
}

/// `{"chunks":["64 digits", ...]}`
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MissingQuery {
    /// At most `CAS_MISSING_MAX` hashes.
    pub(super) chunks: Vec<Sha256>,
}

impl MissingQuery {
    /// Parses a document.
    ///
    /// # Errors
    /// 400.
    pub(super) fn parse(document: &[u8]) -> Result<Self, JsonError> {
        #[derive(serde::Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Wire {
            chunks: Vec<Hash>,
        }
        let wire: Wire = json::read(document, "a list of chunks").map_err(JsonError::invalid)?;
        check_count(wire.chunks.len(), limits::CAS_MISSING_MAX)?;
        let chunks = wire.chunks.into_iter().map(|hash| hash.0).collect();
        Ok(Self { chunks })
    }
}

fn check_count(count: usize, most: usize) -> Result<(), JsonError> {
    if count > most {
        let refused = JsonError::invalid(format!("a request names at most {most} chunks"));
        return Err(refused.with("most", most));
    }
    Ok(())
}

/// `{"chunks":[{"sha256","length"}, ...],"content_type","metadata":{...},"tags":{...}}`
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ObjectQuery {
    /// The chunks and their lengths, in order and without empty chunks. There are at most `CAS_OBJECT_CHUNKS_MAX`.
    pub(super) chunks: Vec<(Sha256, u32)>,
    /// The headers and metadata that are stored with the object.
    pub(super) headers: ObjectHeaders,
}

impl ObjectQuery {
    /// Parses a document.
    ///
    /// # Errors
    /// 400.
    pub(super) fn parse(document: &[u8]) -> Result<Self, JsonError> {
        #[derive(serde::Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Piece {
            sha256: Hash,
            length: u64,
        }
        #[derive(serde::Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Wire {
            chunks: Vec<Fields<Piece>>,
            #[serde(default)]
            content_type: Option<String>,
            #[serde(default)]
            metadata: Pairs,
            #[serde(default)]
            tags: Pairs,
        }
        let wire: Wire = json::read(document, "an object").map_err(JsonError::invalid)?;
        check_count(wire.chunks.len(), limits::CAS_OBJECT_CHUNKS_MAX)?;
        let pieces = wire.chunks.into_iter();
        let chunks = pieces.map(|Fields(piece)| piece_of(piece.sha256.0, piece.length));
        let chunks = chunks.filter_map(Result::transpose);
        let tags = wire
            .tags
            .0
            .into_iter()
            .map(|(key, value)| Tag { key, value });
        Ok(Self {
            chunks: chunks.collect::<Result<_, _>>()?,
            headers: ObjectHeaders {
                tags: ObjectTags::new(tags.collect())?,
                ..headers(wire.content_type, wire.metadata)?
            },
        })
    }
}

/// Returns a chunk and its length, or `None` for the empty chunk.
fn piece_of(hash: Sha256, length: u64) -> Result<Option<(Sha256, u32)>, JsonError> {
    if (hash == EMPTY) != (length == 0) {
        let refused = JsonError::invalid("only the empty chunk has length 0");
        return Err(refused.with("sha256", hash.to_string()));
    }
    if hash == EMPTY {
        return Ok(None);
    }
    let length = u32::try_from(length).ok();
    match length.filter(|length| u64::from(*length) <= limits::CHUNK_LEN_MAX) {
        Some(length) => Ok(Some((hash, length))),
        None => {
            let refused = JsonError::invalid("this length is not possible for a chunk");
            Err(refused.with("sha256", hash.to_string()))
        }
    }
}

/// The names and values of a JSON object, in their order.
#[derive(Debug, Default)]
struct Pairs(Vec<(String, String)>);

impl<'de> Deserialize<'de> for Pairs {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Texts;
        impl<'de> Visitor<'de> for Texts {
            type Value = Pairs;

            fn expecting(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                to.write_str("an object of texts")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Pairs, A::Error> {
                let mut pairs = Vec::new();
                while let Some(pair) = map.next_entry()? {
                    if pairs.len() == METADATA_MAX {
                        return Err(A::Error::custom(format!(
                            "too much metadata: the limit is {METADATA_MAX} names"
                        )));
                    }
                    pairs.push(pair);
                }
                Ok(Pairs(pairs))
            }
        }
        from.deserialize_map(Texts)
    }
}

/// Converts the content type and the metadata to the headers that a PUT of the object would have.
fn headers(content_type: Option<String>, metadata: Pairs) -> Result<ObjectHeaders, JsonError> {
    if content_type
        .as_deref()
        .is_some_and(|text| text.is_empty() || !is_value(text))
    {
        return Err(JsonError::invalid(
            "content_type has characters that a header cannot contain",
        ));
    }
    let mut pairs = Vec::with_capacity(metadata.0.len());
    for (name, value) in metadata.0 {
        let is_name = !name.is_empty() && HeaderName::try_from(&name).is_ok();
        if !is_name || !is_value(&value) {
            return Err(JsonError::invalid(
                "this metadata has characters that a header cannot contain",
            )
            .with("name", name));
        }
        pairs.push((name.to_ascii_lowercase(), value));
    }
    pairs.sort_unstable();
    if let Some(name) = twice(&pairs) {
        return Err(JsonError::invalid("metadata is given twice").with("name", name));
    }
    let headers = ObjectHeaders {
        content_type,
        metadata: pairs,
        ..Default::default()
    };
    headers.check()?;
    Ok(headers)
}

/// Returns whether a header can have this value without changing it.
fn is_value(text: &str) -> bool {
    text.trim() == text
        && !text.chars().any(char::is_control)
        && HeaderValue::from_bytes(text.as_bytes()).is_ok()
}

/// Returns a name that occurs twice.
fn twice(sorted: &[(String, String)]) -> Option<&str> {
    sorted.windows(2).find_map(|pair| match pair {
        [(one, _), (other, _)] if one == other => Some(one.as_str()),
        _ => None,
    })
}

/// `{"expires_in": duration, "scopes": ["chunks", "changes", "jobs", "catalog", "status"]}`, or an empty document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TokenQuery {
    /// The lifetime in seconds, from 1 to `TOKEN_SECS_MAX`.
    pub(super) expires_in: u64,
    pub(super) scopes: Scopes,
}

impl TokenQuery {
    /// Parses a document.
    ///
    /// # Errors
    /// 400.
    pub(super) fn parse(document: &[u8]) -> Result<Self, JsonError> {
        #[derive(Default, serde::Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Wire {
            #[serde(default, deserialize_with = "cairn_api::typed::seconds")]
            expires_in: Option<u64>,
            #[serde(default)]
            scopes: Option<Vec<Scope>>,
        }
        let wire: Wire = match document {
            [] => Wire::default(),
            _ => json::read(document, "a request for a token").map_err(JsonError::invalid)?,
        };
        let expires_in = wire.expires_in.unwrap_or(limits::TOKEN_SECS_DEFAULT);
        if !(1..=limits::TOKEN_SECS_MAX).contains(&expires_in) {
            let refused = JsonError::invalid("a token lives from a second to seven days");
            return Err(refused.with("longest", limits::TOKEN_SECS_MAX));
        }
        if wire.scopes.as_ref().is_some_and(Vec::is_empty) {
            return Err(JsonError::invalid("a token has at least one scope"));
        }
        let scopes = wire.scopes.map_or(Scopes::DEFAULT, Scopes::from_iter);
        Ok(Self { expires_in, scopes })
    }
}

#[cfg(test)]
mod tests;
