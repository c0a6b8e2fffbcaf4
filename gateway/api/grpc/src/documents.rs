//! Converts the JSON answers of counterparts to messages, whose fields have the names of the members.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::Response;
use http_body_util::BodyExt as _;
use serde::de::{Deserialize, DeserializeOwned, Deserializer, Error};
use serde_json::Value;
use tonic::Status;

use crate::Body;

/// The member that a message contains as JSON text.
const VERBATIM: &str = "specification";

/// Reads the whole body of a response.
pub(crate) async fn whole(response: Response<Body>) -> Result<Response<Bytes>, Status> {
    let (parts, body) = response.into_parts();
    let bytes = body.collect().await?.to_bytes();
    Ok(Response::from_parts(parts, bytes))
}

/// Reads the message that the document of a response stands for.
pub(crate) async fn read<M: DeserializeOwned>(body: Body) -> Result<M, Status> {
    parse(&body.collect().await?.to_bytes())
}

/// Parses a document. A member that is null leaves its field unset.
pub(crate) fn parse<M: DeserializeOwned>(document: &[u8]) -> Result<M, Status> {
    let parsed = serde_json::from_slice(document).and_then(|mut value| {
        remove_nulls(&mut value);
        serde_json::from_value(value)
    });
    parsed.map_err(|error| Status::internal(format!("An answer has no gRPC form: {error}")))
}

fn remove_nulls(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        Value::Object(members) => members.retain(|name, member| {
            if name != VERBATIM {
                remove_nulls(member);
            }
            !member.is_null()
        }),
        _ => {}
    }
}

/// Reads bytes in base64.
pub(crate) fn base64<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Bytes>, D::Error> {
    let bytes = STANDARD.decode(String::deserialize(from)?);
    Ok(Some(bytes.map_err(D::Error::custom)?.into()))
}

/// Reads any value as its JSON text.
pub(crate) fn text<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    Ok(Value::deserialize(from)?.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::{DownloadPlan, JobList};

    #[test]
    fn null_leaves_a_field_unset_and_stays_in_a_specification() {
        let list =
            br#"{"jobs":[{"expected":null,"problem":null,"details":{"rows":1},"specification":{"prefix":null}}]}"#;
        let job = parse::<JobList>(list).unwrap().jobs.remove(0);
        assert_eq!((job.expected, job.problem.as_str()), (None, ""));
        assert_eq!(job.specification, r#"{"prefix":null}"#);
        assert_eq!(job.details, r#"{"rows":1}"#);
    }

    #[test]
    fn bytes_in_the_metadata_are_decoded() {
        let plan: DownloadPlan = parse(br#"{"chunks":[{"data":"aGk="},{"length":9}]}"#).unwrap();
        let data: Vec<_> = plan.chunks.into_iter().map(|extent| extent.data).collect();
        assert_eq!(data, [Some(Bytes::from("hi")), None]);
    }
}
