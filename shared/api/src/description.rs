//! The OpenAPI document of the JSON API, which is generated from the declarations of the routes and from their types.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::{Value, json};

use crate::error::ErrorResponse;
use crate::route::{Access, Content, Declaration, NamedSchemas, Parameter, ParameterKind};
use crate::routes;

const INTRODUCTION: &str = "Requests are signed like those of S3, with Signature Version 4 for the service `s3`. The SHA-256 \
    of the body must be signed, in the header `x-amz-content-sha256`. The S3 API itself is that of AWS. The root user of the \
    cluster has all actions of `cairn.admin:`, and policies of its account can grant them to others.";

const TAGS: [(&str, &str); 12] = [
    ("callers", "Identity and permissions"),
    ("accounts", "Accounts, users and their limits"),
    ("usage", "Contents of buckets and accounts"),
    (
        "replication",
        "Copies of buckets in other buckets and stores",
    ),
    (
        "sites",
        "Clusters in several places that keep each other equal",
    ),
    ("snapshots", "Frozen states of buckets"),
    ("backups", "Complete backups of the store"),
    ("jobs", "Long-running work"),
    ("changes", "The change log"),
    ("receipts", "Proofs of changes, and witnesses"),
    ("cluster", "Nodes, disks and the clock"),
    ("keys", "KMS keys"),
];

const FAILURE: Content =
    Content::new::<ErrorResponse>("").about("The request has failed. `code` names the reason.");

/// Returns the description of the JSON API, in the format of OpenAPI 3.1.
pub fn openapi() -> &'static str {
    static DOCUMENT: LazyLock<String> = LazyLock::new(|| format!("{:#}", generate()));
    &DOCUMENT
}

fn generate() -> Value {
    let mut schemas = NamedSchemas::new();
    let mut paths: BTreeMap<String, BTreeMap<String, Value>> = BTreeMap::new();
    for route in routes::all() {
        let methods = paths.entry(route.path.replace("{*", "{")).or_default();
        let method = route.method.name().to_ascii_lowercase();
        methods.insert(method, operation(route, &mut schemas));
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Cairn",
            "summary": "The JSON API of an S3-compatible object store.",
            "description": INTRODUCTION,
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
            "version": "1",
        },
        "tags": TAGS.map(|(name, description)| json!({"name": name, "description": description})),
        "security": [{"signature": []}],
        "paths": paths,
        "components": {"schemas": schemas, "securitySchemes": security_schemes()},
    })
}

fn security_schemes() -> Value {
    json!({
        "signature": {
            "type": "apiKey",
            "name": "Authorization",
            "in": "header",
            "description": "Signature Version 4 of AWS",
            "x-amazon-apigateway-authtype": "awsSigv4",
        },
        "token": {
            "type": "http",
            "scheme": "bearer",
            "description": "A token from `POST /cas/token` with the scope `changes`, `jobs`, `catalog` or `status`",
        },
    })
}

fn operation(route: &Declaration, schemas: &mut NamedSchemas) -> Value {
    let mut lines = route.comment.lines().map(str::trim);
    let summary = lines.next();
    let text = lines.skip(1).collect::<Vec<_>>().join("\n");
    let (initial, rest) = route.name.split_at(1);
    let security = match (route.admission.access, route.admission.token) {
        (Access::Public, _) => Some(json!([])),
        (_, Some(_)) => Some(json!([{"signature": []}, {"token": []}])),
        (_, None) => None,
    };
    let in_path = route
        .path_parameters
        .iter()
        .map(|one| parameter(one, "path"));
    let in_query = route
        .query_parameters
        .iter()
        .map(|one| parameter(one, "query"));
    let parameters: Vec<Value> = in_path.chain(in_query).collect();
    let request = route.request.first().map(|body| {
        let required = (!body.is_optional).then_some(true);
        without_nulls(json!({"content": content(body, schemas), "required": required}))
    });
    let mut responses = BTreeMap::from([("default".to_owned(), response(&FAILURE, schemas))]);
    for (status, body) in route.responses {
        responses.insert(status.to_string(), response(body, schemas));
    }
    without_nulls(json!({
        "operationId": initial.to_ascii_lowercase() + rest,
        "tags": [route.tag],
        "summary": summary,
        "description": format!("{} {text}", callers(route.admission.access)).trim_end(),
        "security": security,
        "parameters": (!parameters.is_empty()).then_some(parameters),
        "requestBody": request,
        "responses": responses,
    }))
}

fn callers(access: Access) -> String {
    const BY_POLICIES: &str = "For everybody whose policies allow it.";
    match access {
        Access::Public => "Needs no signature.".to_owned(),
        Access::Policies => BY_POLICIES.to_owned(),
        Access::PoliciesOr(action) => {
            format!("{BY_POLICIES} Also for callers with {}.", action.name())
        }
        Access::Operator(action) => format!("Needs {}.", action.name()),
    }
}

fn parameter(parameter: &Parameter, place: &str) -> Value {
    let mut schema = match parameter.kind {
        ParameterKind::Text => json!({"type": "string"}),
        ParameterKind::Switch => json!({"type": "boolean"}),
        ParameterKind::Integer { bits } => without_nulls(json!({
            "type": "integer",
            "format": format!("int{bits}"),
            "minimum": parameter.range.map_or(0, |(least, _)| least),
            "maximum": parameter.range.map(|(_, greatest)| greatest),
        })),
    };
    if let Some(most) = parameter.repetitions_max {
        schema = json!({"type": "array", "items": schema, "maxItems": most});
    }
    without_nulls(json!({
        "name": parameter.name,
        "in": place,
        "required": parameter.is_required,
        "description": parameter.about,
        "example": example(parameter.example),
        "schema": schema,
    }))
}

fn response(body: &Content, schemas: &mut NamedSchemas) -> Value {
    without_nulls(json!({"description": body.about, "content": content(body, schemas)}))
}

fn content(body: &Content, schemas: &mut NamedSchemas) -> Option<Value> {
    let mut schema = (body.schema)(schemas)?;
    if body.is_optional {
        schema = match schema.get("type") {
            Some(kind) => json!({"type": [kind, "null"]}),
            None => json!({"oneOf": [schema, {"type": "null"}]}),
        };
    }
    let media = without_nulls(json!({"schema": schema, "example": example(body.example)}));
    Some(json!({body.media_type: media}))
}

fn example(text: &str) -> Option<Value> {
    serde_json::from_str(text).ok()
}

/// Removes the members that are null, but not those of nested objects.
fn without_nulls(mut object: Value) -> Value {
    if let Some(members) = object.as_object_mut() {
        members.retain(|_, value| !value.is_null());
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_example_is_json_and_every_tag_is_described() {
        for route in routes::all() {
            let parameters = route.path_parameters.iter().chain(route.query_parameters);
            let bodies = route.request.iter().map(|body| body.example);
            for text in parameters.map(|one| one.example).chain(bodies) {
                assert!(text.is_empty() || example(text).is_some(), "{text}");
            }
            assert!(
                TAGS.iter().any(|(tag, _)| *tag == route.tag),
                "{}",
                route.tag
            );
        }
    }
}
