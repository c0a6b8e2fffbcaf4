//! The [documents](cairn_data::documents) that the gateways of a site share.

use cairn_objects::S3Error;
use cairn_service::Service;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The gateway that pulls.
pub(crate) const HOLDER: &str = "sites/holder";
/// The [bandwidth](crate::bandwidth::StoredBandwidth).
pub(crate) const BANDWIDTH: &str = "sites/bandwidth";
/// The number of conflicts that wait for a decision.
pub(crate) const UNDECIDED: &str = "sites/undecided";
/// The cluster that this site [calls](crate::invitation), so that it can join.
pub(crate) const INVITATION: &str = "sites/invitation";
/// When this cluster has last left its sites.
pub(crate) const LEFT: &str = "sites/left";

/// The name of the last wish for a [connection](crate::routes) of a peer.
pub(crate) fn of_wish(member: u32) -> String {
    format!("sites/wish/{}", crate::members::id(member))
}

/// The name of the [state](crate::line_state::LineState) of the line to a peer.
pub(crate) fn of_line(member: u32) -> String {
    cairn_data::documents::peer_document(member)
}

/// The name of the last [order](crate::orders) for a peer.
pub(crate) fn of_repair(member: u32) -> String {
    format!("sites/repair/{}", crate::members::id(member))
}

/// Reads a document. One that was never stored has its default value.
pub(crate) async fn read<T: DeserializeOwned + Default>(
    service: &Service,
    name: &str,
) -> Result<T, S3Error> {
    Ok(service.documents.read_or_default(name).await?.document)
}

/// Replaces a document.
pub(crate) async fn write(
    service: &Service,
    name: &str,
    document: &(impl Serialize + Sync),
) -> Result<(), S3Error> {
    service.documents.overwrite(name, document).await
}
