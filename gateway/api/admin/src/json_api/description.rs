//! The OpenAPI description of the JSON API. It is generated from the attributes of the handlers and the types of
//! `cairn-api`. What all routes have in common is added here: who may call them, their errors and their path parameters.

use std::sync::LazyLock;

use axum::body::Body;
use cairn_api::error::ErrorResponse;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Response};
use serde_json::{Value, json};
use utoipa::OpenApi;

use super::routes::{ApiRoute, ROUTES, RouteAccess};

#[derive(OpenApi)]
#[openapi(
    paths(show),
    components(schemas(ErrorResponse)),
    security(("signature" = [])),
    tags(
        (name = "callers", description = "Identity and permissions"),
        (name = "accounts", description = "Accounts, users and their limits"),
        (name = "usage", description = "Contents of buckets and accounts"),
        (name = "replication", description = "Copies of buckets in other buckets and stores"),
        (name = "sites", description = "Clusters in several places that keep each other equal"),
        (name = "snapshots", description = "Frozen states of buckets"),
        (name = "backups", description = "Complete backups of the store"),
        (name = "jobs", description = "Long-running work"),
        (name = "changes", description = "The change log"),
        (name = "receipts", description = "Proofs of changes, and witnesses"),
        (name = "cluster", description = "Nodes, disks and the clock"),
        (name = "keys", description = "KMS keys"),
    )
)]
struct Description;

/// The descriptions of the modules with handlers.
const PARTS: &[fn() -> utoipa::openapi::OpenApi] = &[
    super::accounts::Description::openapi,
    super::anonymous::Description::openapi,
    super::archive::Description::openapi,
    super::backup::Description::openapi,
    super::bucket_snapshots::Description::openapi,
    super::caller::Description::openapi,
    super::catalog::Description::openapi,
    super::change_log::Description::openapi,
    super::claim_mappings::Description::openapi,
    super::clock::Description::openapi,
    super::cluster::Description::openapi,
    super::codings::Description::openapi,
    super::commit::Description::openapi,
    super::complete_backups::Description::openapi,
    super::compression::Description::openapi,
    super::cors::Description::openapi,
    super::jobs::Description::openapi,
    super::objects::Description::openapi,
    super::reset::Description::openapi,
    super::restore::Description::openapi,
    super::disks::Description::openapi,
    super::imports::Description::openapi,
    super::keys::Description::openapi,
    super::limits::Description::openapi,
    super::load::Description::openapi,
    super::lost::Description::openapi,
    super::nodes::Description::openapi,
    super::personal_keys::Description::openapi,
    super::receipts::Description::openapi,
    super::release::Description::openapi,
    super::repair::Description::openapi,
    super::replication::Description::openapi,
    super::replication_targets::Description::openapi,
    super::sites::Description::openapi,
    super::space::Description::openapi,
    super::storage_classes::Description::openapi,
    super::targets::Description::openapi,
    super::trace::Description::openapi,
    super::usage::Description::openapi,
    super::users::Description::openapi,
    super::witness::Description::openapi,
];

const INTRODUCTION: &str = "Requests are signed like those of S3, with Signature Version 4 for the service `s3`. The SHA-256 \
    of the body must be signed, in the header `x-amz-content-sha256`. The S3 API itself is that of AWS. The root user of the \
    cluster has all actions of `cairn.admin:`, and policies of its account can grant them to others.";

/// The examples of path parameters that a handler does not describe.
const EXAMPLES: [(&str, &str); 2] = [("bucket", "photos"), ("account", "alice")];

/// Returns the description of the JSON API, in the format of OpenAPI 3.1.
#[must_use]
pub fn openapi() -> &'static str {
    static DOCUMENT: LazyLock<String> = LazyLock::new(|| format!("{:#}", generate()));
    &DOCUMENT
}

fn generate() -> Value {
    let mut merged = Description::openapi();
    for part in PARTS {
        merged.merge(part());
    }
    let mut document = json!(merged);
    for route in ROUTES {
        if let Some(operation) = document.pointer_mut(&pointer_of(route)) {
            complete(operation, route);
        }
    }
    set(
        &mut document,
        "info",
        json!({
            "title": "Cairn",
            "summary": "The JSON API of an S3-compatible object store.",
            "description": INTRODUCTION,
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
            "version": "1",
        }),
    );
    if let Some(components) = document.get_mut("components") {
        set(components, "securitySchemes", security_schemes());
    }
    document
}

fn pointer_of(route: &ApiRoute) -> String {
    let path = route.path.replace("{*", "{").replace('/', "~1");
    format!("/paths/{path}/{}", route.method)
}

fn set(object: &mut Value, name: &str, value: Value) {
    if let Some(members) = object.as_object_mut() {
        members.insert(name.to_owned(), value);
    }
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

/// Adds to an operation what follows from its route.
fn complete(operation: &mut Value, route: &ApiRoute) {
    let own_text = operation.get("description").and_then(Value::as_str);
    let text = format!("{} {}", callers(route.access), own_text.unwrap_or_default());
    set(operation, "description", text.trim_end().into());
    if route.access == RouteAccess::Public {
        set(operation, "security", json!([]));
    }
    if route.access.reads_status() {
        set(
            operation,
            "security",
            json!([{"signature": []}, {"token": []}]),
        );
    }
    let parameters = with_path_parameters(operation.get("parameters"), route.path);
    if !parameters.is_empty() {
        set(operation, "parameters", parameters.into());
    }
    if let Some(responses) = operation.get_mut("responses") {
        for response in responses
            .as_object_mut()
            .into_iter()
            .flat_map(|all| all.values_mut())
        {
            if response.get("description").is_none_or(|text| text == "") {
                set(response, "description", "Success.".into());
            }
        }
        let schema = json!({"$ref": "#/components/schemas/Error"});
        set(
            responses,
            "default",
            json!({
                "description": "The request has failed. `code` names the reason.",
                "content": {"application/json": {"schema": schema}},
            }),
        );
    }
}

fn callers(access: RouteAccess) -> String {
    const BY_POLICIES: &str = "For everybody whose policies allow it.";
    match access {
        RouteAccess::Public => "Needs no signature.".to_owned(),
        RouteAccess::Policies => BY_POLICIES.to_owned(),
        RouteAccess::PoliciesOr(action) => {
            format!("{BY_POLICIES} Also for callers with {}.", action.name())
        }
        RouteAccess::Operator(action) => format!("Needs {}.", action.name()),
    }
}

/// Returns the described parameters, and those of the path that are missing among them.
fn with_path_parameters(described: Option<&Value>, path: &str) -> Vec<Value> {
    let mut parameters = described
        .and_then(Value::as_array)
        .cloned()
        .unwrap_or_default();
    for (name, example) in EXAMPLES {
        let is_described = parameters
            .iter()
            .any(|one| one.get("name").is_some_and(|own| own == name));
        if path.contains(&format!("{{{name}}}")) && !is_described {
            let schema = json!({"type": "string"});
            parameters.insert(0, json!({"name": name, "in": "path", "required": true, "schema": schema, "example": example}));
        }
    }
    parameters
}

/// Describes this API
#[utoipa::path(
    get, path = "/v1/openapi.json", operation_id = "describe", tag = "callers",
    responses((status = 200, body = Object))
)]
pub(crate) async fn show() -> Response<Body> {
    let mut response = Response::new(Body::from(openapi()));
    let kind = HeaderValue::from_static("application/json");
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}
