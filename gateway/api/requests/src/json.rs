//! JSON documents of the chunk API, the change feed and the admin APIs.

mod chunk_errors;
mod error;

use std::marker::PhantomData;

use axum::body::Body;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Response, StatusCode};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserialize, DeserializeOwned, Deserializer, MapAccess, Visitor};
use serde_json::Value;

pub use error::{ErrorCode, JsonError};

/// A value that is parsed from a JSON object only. serde would also accept an array with the values
/// of the fields.
pub struct Fields<T>(pub T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Fields<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Named<T>(PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for Named<T> {
            type Value = Fields<T>;

            fn expecting(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                to.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Fields<T>, A::Error> {
                T::deserialize(MapAccessDeserializer::new(map)).map(Fields)
            }
        }
        from.deserialize_map(Named(PhantomData))
    }
}

/// Parses a document, which must be a JSON object. `what` names the expected content in the error
/// message.
///
/// # Errors
/// The reason why the document is invalid.
pub fn read<T: DeserializeOwned>(document: &[u8], what: &str) -> Result<T, String> {
    let unmarked = document.strip_prefix("\u{feff}".as_bytes());
    serde_json::from_slice(unmarked.unwrap_or(document))
        .map(|Fields(value)| value)
        .map_err(|error| format!("not {what}: {}", shortened(error.to_string())))
}

/// As [`read`], for a document that can contain policies.
///
/// # Errors
/// The reason why the document is invalid, including a name that occurs twice.
pub fn read_strictly<T: DeserializeOwned>(document: &[u8], what: &str) -> Result<T, String> {
    cairn_policy::check_unique_names(document).map_err(|error| format!("not {what}: {error}"))?;
    read(document, what)
}

/// Leaves out the middle of a long text that repeats the input. Its end often says what was expected, and where.
fn shortened(text: String) -> String {
    const LONGEST: usize = 2_000;
    const KEPT: usize = 250;
    let length = text.chars().count();
    if length <= LONGEST {
        return text;
    }
    let start: String = text.chars().take(KEPT).collect();
    let end: String = text.chars().skip(length - KEPT).collect();
    format!("{start}…{end}")
}

/// Creates a JSON response.
pub fn answer(status: StatusCode, value: &Value) -> Response<Body> {
    let mut response = Response::new(Body::from(value.to_string()));
    *response.status_mut() = status;
    let kind = HeaderValue::from_static("application/json");
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}
