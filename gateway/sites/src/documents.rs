//! The documents that the gateways of a site share. They are stored like the positions of readers of the change log.

use bytes::Bytes;
use cairn_data::{error, reader_row};
use cairn_objects::{Code, S3Error};
use cairn_service::Service;
use cairn_wire::metadata as wire;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The gateway that pulls.
pub(crate) const HOLDER: &str = "sites/holder";
/// The [bandwidth](crate::Bandwidth).
pub(crate) const BANDWIDTH: &str = "sites/bandwidth";
/// The number of conflicts that wait for a decision.
pub(crate) const UNDECIDED: &str = "sites/undecided";

/// The name of the [state](crate::line::LineState) of the line to a peer.
pub(crate) fn of_line(member: u32) -> String {
    cairn_service::heard_sites::peer_document(member)
}

/// The name of the last [order](crate::orders) for a peer.
pub(crate) fn of_repair(member: u32) -> String {
    format!("sites/repair/{}", crate::members::id(member))
}

async fn row(service: &Service, name: &str) -> Result<wire::ReaderAnswer, S3Error> {
    let query = wire::GetReader {
        name: name.to_owned(),
    };
    service
        .path
        .metadata
        .reader(query)
        .await
        .map_err(error::of_query)
}

/// Reads a document. One that was never stored has its default value.
pub(crate) async fn read<T: DeserializeOwned + Default>(
    service: &Service,
    name: &str,
) -> Result<T, S3Error> {
    Ok(serde_json::from_slice(&row(service, name).await?.document).unwrap_or_default())
}

/// Replaces a document.
pub(crate) async fn write(
    service: &Service,
    name: &str,
    document: &(impl Serialize + Sync),
) -> Result<(), S3Error> {
    let known = row(service, name).await?.revision;
    let stored = reader_row::put(&service.sessions, name, &known, document, &Bytes::new()).await?;
    stored
        .map(drop)
        .ok_or_else(|| S3Error::new(Code::OperationAborted))
}
