//! What the declaration of a route consists of. The declarations themselves are in [`crate::routes`].

use std::collections::BTreeMap;
use std::marker::PhantomData;

use cairn_model::OperatorAction;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;
use utoipa::openapi::{RefOr, Schema};

/// A route of the JSON API. A value has the parameters of one request.
pub trait Route: Sized {
    /// The body of the request.
    type Request;
    /// The body of a successful response.
    type Response;

    /// Everything else about the route.
    const DECLARATION: &'static Declaration;

    /// Creates the value from the decoded parameters of a path.
    fn from_path(parameter: &dyn Fn(&str) -> String) -> Self;

    /// Returns the percent-encoded path with the query.
    fn target(&self) -> String;

    /// Adds a parameter of the query once for each value, as in `search.with(name, Search::name)` for an `Option`.
    fn with<T>(self, values: impl IntoIterator<Item = T>, add: impl Fn(Self, T) -> Self) -> Self {
        values.into_iter().fold(self, add)
    }
}

/// The facts about a route, from which the router, the clients and the OpenAPI document derive.
#[derive(Debug)]
pub struct Declaration {
    /// The name of the type. With a lower-case initial, it is the ID of the operation.
    pub name: &'static str,
    pub method: Method,
    /// The path, with its parameters in braces. A parameter that begins with `*` can contain slashes.
    pub path: &'static str,
    pub admission: Admission,
    /// The status of a successful response.
    pub status: u16,
    pub(crate) tag: &'static str,
    /// A summary in the first line, and then the description.
    pub(crate) comment: &'static str,
    pub(crate) path_parameters: &'static [Parameter],
    pub(crate) query_parameters: &'static [Parameter],
    pub(crate) request: &'static [Content],
    pub(crate) responses: &'static [(u16, Content)],
}

impl Declaration {
    /// Writes the path and the query of a request.
    pub(crate) fn target(&self, path: &[(&str, &str)], query: &[(&str, String)]) -> String {
        const IN_SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
        const IN_PATH: &AsciiSet = &IN_SEGMENT.remove(b'/');
        let encoded = |text, set| utf8_percent_encode(text, set).to_string();
        let mut target = self.path.to_owned();
        for (name, value) in path {
            target = target
                .replace(&format!("{{{name}}}"), &encoded(value, IN_SEGMENT))
                .replace(&format!("{{*{name}}}"), &encoded(value, IN_PATH));
        }
        for (index, (name, value)) in query.iter().enumerate() {
            let separator = if index == 0 { '?' } else { '&' };
            target += &format!("{separator}{name}={}", encoded(value, IN_SEGMENT));
        }
        target
    }
}

/// The HTTP method of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Get,
    Put,
    Post,
    Delete,
}

impl Method {
    /// Returns the name in upper case.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Put => "PUT",
            Self::Post => "POST",
            Self::Delete => "DELETE",
        }
    }
}

/// Who may call a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Everybody, without an access key.
    Public,
    /// Every caller. The handler decides by its policies.
    Policies,
    /// As `Policies`. With this action, a caller also reaches what belongs to other accounts or to the cluster.
    PoliciesOr(OperatorAction),
    /// Only callers with this action.
    Operator(OperatorAction),
}

impl Access {
    /// Returns the operator action of the route.
    pub const fn action(self) -> Option<OperatorAction> {
        match self {
            Self::Public | Self::Policies => None,
            Self::PoliciesOr(action) | Self::Operator(action) => Some(action),
        }
    }
}

/// The scope with which a bearer token can take the place of a signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenScope {
    Changes,
    Jobs,
    Catalog,
    Status,
}

/// What the server checks before a handler sees a request.
#[derive(Clone, Copy, Debug)]
pub struct Admission {
    pub access: Access,
    pub token: Option<TokenScope>,
    /// Whether the temporary credentials of a user are refused, as they are by IAM.
    pub refuses_user_sessions: bool,
    /// The maximum length of the body, which the signature must cover. Without one, the admission reads no body.
    pub body_len_max: Option<u64>,
    /// Whether the audit log counts a request with another method than `GET` as an administrative change.
    pub is_administrative: bool,
}

impl Admission {
    pub(crate) const fn new(access: Access) -> Self {
        // Only GET routes have these actions.
        let token = match access.action() {
            Some(OperatorAction::ReadCluster | OperatorAction::ReadUsage) => {
                Some(TokenScope::Status)
            }
            _ => None,
        };
        Self {
            access,
            token,
            refuses_user_sessions: false,
            body_len_max: Some(64 << 10),
            is_administrative: true,
        }
    }

    pub(crate) const fn or_token(mut self, scope: TokenScope) -> Self {
        self.token = Some(scope);
        self
    }

    pub(crate) const fn no_user_sessions(mut self) -> Self {
        self.refuses_user_sessions = true;
        self
    }

    pub(crate) const fn body_len_max(mut self, length: u64) -> Self {
        self.body_len_max = Some(length);
        self
    }

    pub(crate) const fn unread_body(mut self) -> Self {
        self.body_len_max = None;
        self
    }

    pub(crate) const fn not_administrative(mut self) -> Self {
        self.is_administrative = false;
        self
    }
}

/// A parameter of a path or of a query.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Parameter {
    pub(crate) name: &'static str,
    pub(crate) kind: ParameterKind,
    /// JSON, or empty.
    pub(crate) example: &'static str,
    pub(crate) about: Option<&'static str>,
    pub(crate) is_required: bool,
    pub(crate) range: Option<(u64, u64)>,
    pub(crate) repetitions_max: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum ParameterKind {
    Text,
    Switch,
    Integer { bits: u32 },
}

/// The type of a parameter.
pub(crate) trait ParameterType {
    const KIND: ParameterKind;
}

impl ParameterType for &str {
    const KIND: ParameterKind = ParameterKind::Text;
}

impl ParameterType for bool {
    const KIND: ParameterKind = ParameterKind::Switch;
}

impl ParameterType for u32 {
    const KIND: ParameterKind = ParameterKind::Integer { bits: 32 };
}

impl ParameterType for u64 {
    const KIND: ParameterKind = ParameterKind::Integer { bits: 64 };
}

impl Parameter {
    pub(crate) const fn new<T: ParameterType>(name: &'static str, example: &'static str) -> Self {
        Self {
            name,
            kind: T::KIND,
            example,
            about: None,
            is_required: false,
            range: None,
            repetitions_max: None,
        }
    }

    pub(crate) const fn about(mut self, text: &'static str) -> Self {
        self.about = Some(text);
        self
    }

    pub(crate) const fn required(mut self) -> Self {
        self.is_required = true;
        self
    }

    pub(crate) const fn range(mut self, least: u64, greatest: u64) -> Self {
        self.range = Some((least, greatest));
        self
    }

    pub(crate) const fn repeated(mut self, most: u64) -> Self {
        self.repetitions_max = Some(most);
        self
    }
}

/// The schemas with a name, to which others refer.
pub(crate) type NamedSchemas = BTreeMap<String, RefOr<Schema>>;

/// The body of a request or of a response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Content {
    pub(crate) schema: fn(&mut NamedSchemas) -> Option<Value>,
    pub(crate) media_type: &'static str,
    /// JSON, or empty.
    pub(crate) example: &'static str,
    pub(crate) about: &'static str,
    pub(crate) is_optional: bool,
}

impl Content {
    pub(crate) const fn new<T: Message>(example: &'static str) -> Self {
        Self {
            schema: T::schema,
            media_type: T::MEDIA_TYPE,
            example,
            about: "Success.",
            is_optional: false,
        }
    }

    pub(crate) const fn media_type(mut self, media_type: &'static str) -> Self {
        self.media_type = media_type;
        self
    }

    pub(crate) const fn about(mut self, text: &'static str) -> Self {
        self.about = text;
        self
    }

    pub(crate) const fn optional(mut self) -> Self {
        self.is_optional = true;
        self
    }
}

/// The type of a body.
pub(crate) trait Message {
    const MEDIA_TYPE: &'static str = "application/json";

    /// Returns the schema, unless there is no body, and adds the schemas to which it refers.
    fn schema(named: &mut NamedSchemas) -> Option<Value>;
}

impl<T: ToSchema> Message for T {
    fn schema(named: &mut NamedSchemas) -> Option<Value> {
        let mut used = vec![(
            T::name().into_owned(),
            <T as utoipa::PartialSchema>::schema(),
        )];
        T::schemas(&mut used);
        named.extend(used);
        Some(json!({"$ref": format!("#/components/schemas/{}", T::name())}))
    }
}

/// The absence of a body.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct NoContent;

impl Message for NoContent {
    fn schema(_: &mut NamedSchemas) -> Option<Value> {
        None
    }
}

/// The response `{}`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct EmptyObject {}

impl Message for EmptyObject {
    fn schema(named: &mut NamedSchemas) -> Option<Value> {
        AnyObject::schema(named)
    }
}

/// A JSON object whose members another specification defines.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AnyObject(pub Value);

impl Message for AnyObject {
    fn schema(_: &mut NamedSchemas) -> Option<Value> {
        Some(json!({"type": "object"}))
    }
}

/// A JSON value that another specification defines.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AnyValue(pub Value);

impl Message for AnyValue {
    fn schema(_: &mut NamedSchemas) -> Option<Value> {
        Some(json!({}))
    }
}

/// A body that is not one JSON document. The handler writes it, and the client reads it, as a stream of bytes.
pub trait Streamed {}

/// Text, unless the declaration names another media type.
#[derive(Debug)]
pub struct Raw;

impl Streamed for Raw {}

impl Message for Raw {
    const MEDIA_TYPE: &'static str = "text/plain; charset=utf-8";

    fn schema(_: &mut NamedSchemas) -> Option<Value> {
        Some(json!({"type": "string"}))
    }
}

/// One JSON document in each line.
#[derive(Debug)]
pub struct Lines<T>(PhantomData<T>);

impl<T> Streamed for Lines<T> {}

impl<T: Message> Message for Lines<T> {
    const MEDIA_TYPE: &'static str = "application/x-ndjson";

    fn schema(named: &mut NamedSchemas) -> Option<Value> {
        T::schema(named)
    }
}
