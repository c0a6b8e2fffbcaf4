//! The document of a commit.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_objects::conditions::{EtagMatch, ReadConditions};
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::parts::CompletedPart;
use cairn_objects::settings::Tag;
use cairn_objects::{Code, ObjectKey, ObjectTags, S3Error};
use cairn_service::commits::{
    ClientToken, CommitAction, CommitOperation, CommitSource, RefusedCommit,
};
use http::{HeaderName, HeaderValue};
use serde::Deserialize;
use serde_json::{Map, Value};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CommitDocument {
    token: Option<String>,
    /// Each is parsed on its own, so that an error can name its index.
    operations: Vec<Map<String, Value>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
enum Action {
    Put(Put),
    Complete {
        key: String,
        upload_id: String,
        parts: Vec<Part>,
    },
    Copy(Names),
    Rename(Names),
    Delete {
        key: String,
    },
    Check {
        key: String,
    },
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Put {
    key: String,
    base64: String,
    content_type: Option<String>,
    metadata: Option<BTreeMap<String, String>>,
    tags: Option<BTreeMap<String, String>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Part {
    number: u32,
    etag: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Names {
    key: String,
    from: String,
    from_if_match: Option<Value>,
}

fn invalid(message: impl Into<String>) -> S3Error {
    S3Error::because(Code::InvalidArgument, message.into())
}

impl CommitDocument {
    /// Returns the token. A repetition may have other blanks, and its members in another order.
    pub(super) fn token(&self) -> Result<Option<ClientToken>, S3Error> {
        let Some(token) = &self.token else {
            return Ok(None);
        };
        let mut operations = Value::from(self.operations.clone());
        operations.sort_all_objects();
        ClientToken::new(token, &[operations.to_string().as_bytes()]).map(Some)
    }

    pub(super) fn into_operations(self) -> Result<Vec<CommitOperation>, RefusedCommit> {
        let all = self.operations.into_iter().enumerate();
        all.map(|(index, members)| {
            operation(members).map_err(|error| RefusedCommit::at(index, error))
        })
        .collect()
    }
}

fn operation(mut members: Map<String, Value>) -> Result<CommitOperation, S3Error> {
    let conditions = ReadConditions {
        if_match: etags(members.remove("if_match").as_ref())?,
        if_none_match: etags(members.remove("if_none_match").as_ref())?,
        ..ReadConditions::default()
    };
    if members.len() != 1 || !members.values().all(Value::is_object) {
        return Err(invalid(
            "An operation has one of the objects put, complete, copy, rename, delete and check, and besides it only \
             if_match and if_none_match.",
        ));
    }
    let action = Action::deserialize(Value::Object(members));
    let (action, key) = match action.map_err(|error| invalid(error.to_string()))? {
        Action::Put(put) => (put.action()?, put.key),
        Action::Complete {
            key,
            upload_id,
            parts,
        } => {
            let parts = parts.iter().map(Part::completed).collect();
            (CommitAction::Complete { upload_id, parts }, key)
        }
        Action::Copy(names) => (CommitAction::Copy(names.source()?), names.key),
        Action::Rename(names) => (CommitAction::Rename(names.source()?), names.key),
        Action::Delete { key } => (CommitAction::Delete, key),
        Action::Check { key } => (CommitAction::Check, key),
    };
    Ok(CommitOperation {
        key: object_key(key)?,
        conditions,
        action,
    })
}

fn object_key(text: String) -> Result<ObjectKey, S3Error> {
    ObjectKey::parse(text).map_err(|error| match error.code() {
        Code::InvalidURI => invalid("A key cannot be empty or contain NUL."),
        _ => error,
    })
}

/// Parses a condition. An empty one is refused, because the write would silently lose its protection.
fn etags(condition: Option<&Value>) -> Result<Option<EtagMatch>, S3Error> {
    let Some(condition) = condition.filter(|value| !value.is_null()) else {
        return Ok(None);
    };
    let etags = condition.as_str().and_then(EtagMatch::parse);
    etags
        .map(Some)
        .ok_or_else(|| invalid("A condition is an ETag or *."))
}

impl Part {
    fn completed(&self) -> CompletedPart {
        CompletedPart {
            number: self.number,
            etag: self.etag.trim_matches('"').to_owned(),
            checksum: None,
        }
    }
}

impl Names {
    fn source(&self) -> Result<CommitSource, S3Error> {
        Ok(CommitSource {
            key: object_key(self.from.clone())?,
            alternatives: Vec::new(),
            conditions: ReadConditions {
                if_match: etags(self.from_if_match.as_ref())?,
                ..ReadConditions::default()
            },
        })
    }
}

impl Put {
    fn action(&self) -> Result<CommitAction, S3Error> {
        let bytes = STANDARD.decode(&self.base64);
        let bytes =
            bytes.map_err(|error| invalid(format!("The member base64 is not valid: {error}")))?;
        let tags = self.tags.clone().into_iter().flatten();
        let content_type = self.content_type.as_deref().map(header_value).transpose()?;
        let headers = ObjectHeaders {
            content_type: content_type.filter(|text| !text.is_empty()),
            metadata: self.user_metadata()?,
            tags: ObjectTags::new(tags.map(|(key, value)| Tag { key, value }).collect())?,
            ..ObjectHeaders::default()
        };
        Ok(CommitAction::Put {
            bytes: bytes.into(),
            headers: Box::new(headers),
        })
    }

    fn user_metadata(&self) -> Result<Vec<(String, String)>, S3Error> {
        let mut metadata = BTreeMap::new();
        for (name, value) in self.metadata.iter().flatten() {
            let Ok(lower) = HeaderName::try_from(name) else {
                return Err(invalid(format!("{name:?} cannot be the name of a header.")));
            };
            if metadata
                .insert(lower.to_string(), header_value(value)?)
                .is_some()
            {
                return Err(invalid(format!("The metadata has the name {lower} twice.")));
            }
        }
        Ok(metadata.into_iter().collect())
    }
}

/// Checks a text that reads of the object return in a header.
fn header_value(text: &str) -> Result<String, S3Error> {
    if HeaderValue::from_bytes(text.as_bytes()).is_ok() {
        Ok(text.trim_ascii().to_owned())
    } else {
        Err(invalid(
            "The content type and the metadata cannot have control characters.",
        ))
    }
}
