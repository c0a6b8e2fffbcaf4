//! `GET /session?status=DEPTH`: the report of `cairn status`, made with the requests and the functions of that command.

use std::collections::BTreeMap;

use axum::body::Body;
use cairn_api::diagnosis::{StatusReport, UnreadPart};
use cairn_api::names::PartNames;
use cairn_api::route::Route as _;
use cairn_api::routes;
use cairn_api::status::StoreStatus;
use cairn_requests::json::{self, JsonError};
use cairn_s3::{Code, S3Error};
use http::{Request, Response, StatusCode, Uri};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::forward::{self, document};
use super::visit::Visit;
use crate::OwnGateway;

/// How much a page asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StatusDepth {
    /// Only the health check. No session can be verified without a quorum, and the S3 port answers it to everybody.
    Health,
    /// For administrators who may not see the replication, and whose refused requests would fill the audit log.
    Cluster,
    All,
}

impl StatusDepth {
    pub(super) fn of(uri: &Uri) -> Option<Self> {
        match uri.query()? {
            "status=health" => Some(Self::Health),
            "status=cluster" => Some(Self::Cluster),
            "status=all" => Some(Self::All),
            _ => None,
        }
    }
}

/// The report, with the words of the command's tables.
#[derive(Serialize)]
struct DescribedReport<'r> {
    #[serde(flatten)]
    report: &'r StatusReport,
    /// By the ID of a disk.
    names: BTreeMap<String, String>,
    /// By the ID of a node or a disk, and by the address of a member.
    states: BTreeMap<&'r str, &'r str>,
}

pub(super) async fn show(
    gateway: &OwnGateway,
    visit: &Visit,
    depth: StatusDepth,
) -> Result<Response<Body>, JsonError> {
    let mut request = Request::new(Body::empty());
    *request.uri_mut() = Uri::from_static("/health");
    request.extensions_mut().insert(visit.client);
    forward::clean(request.headers_mut());
    let mut report = StatusReport {
        health: document(gateway.respond(request).await).await?,
        ..StatusReport::default()
    };
    if depth != StatusDepth::Health && report.may_have_details() {
        let signer = super::credentials(gateway, visit).await?;
        let signer = &signer;
        let get = |path| async move {
            forward::get(gateway, signer, visit.client, &Uri::from_static(path)).await
        };
        let response = get(routes::Status::DECLARATION.path).await?;
        if response.status() != StatusCode::OK {
            return Ok(response);
        }
        let status: StoreStatus = document(response).await?;
        (report.problems, report.overview) = (status.problems, Some(status.overview));
        if depth == StatusDepth::All {
            report.add_sites(part(get(routes::Sites::DECLARATION.path).await?).await?);
            report.add_replication(part(get(routes::Replication::DECLARATION.path).await?).await?);
        }
    }
    report.add_health();
    let described = serde_json::to_value(describe(&report));
    let described = described.map_err(|_| S3Error::new(Code::InternalError))?;
    Ok(json::answer(StatusCode::OK, &described))
}

fn describe(report: &StatusReport) -> DescribedReport<'_> {
    let (mut names, mut states) = (BTreeMap::new(), BTreeMap::new());
    for member in &report.health.members {
        states.insert(member.address.as_str(), member.state());
    }
    if let Some(overview) = &report.overview {
        let cluster = &overview.cluster;
        names = PartNames::of(cluster).disks;
        for node in &cluster.nodes {
            states.insert(node.id.as_str(), cluster.machine_state(node));
        }
        for disk in &cluster.disks {
            states.insert(disk.id.as_str(), cluster.disk_state(disk));
        }
    }
    DescribedReport {
        report,
        names,
        states,
    }
}

/// Reads the response of a route that the report can do without.
async fn part<T: DeserializeOwned>(
    response: Response<Body>,
) -> Result<Result<T, UnreadPart>, S3Error> {
    let unread = match response.status() {
        StatusCode::OK => return Ok(Ok(document(response).await?)),
        StatusCode::FORBIDDEN => UnreadPart::Denied,
        _ => UnreadPart::Failed,
    };
    let refusal: Value = document(response).await?;
    let message = refusal.pointer("/error/message").and_then(Value::as_str);
    Ok(Err(unread(message.unwrap_or_default().to_owned())))
}
