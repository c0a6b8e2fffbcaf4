//! `DELETE /v1/nodes/{id}`: removes a node from the cluster.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State};
use http::{Request, Response};

use super::{admit, cluster};
use crate::api_error::ApiError;
use crate::state::AdminState;

/// `DELETE /v1/nodes/{id}`
pub(crate) async fn remove(
    State(gateway): State<Arc<AdminState>>,
    Path(id): Path<String>,
    request: Request<Body>,
) -> Result<Response<Body>, ApiError> {
    admit(&gateway, request).await?;
    let cluster = gateway.service.cluster().remove_node(parse(&id)?).await?;
    Ok(cluster::answer(&cluster))
}

pub(super) fn parse(id: &str) -> Result<u64, ApiError> {
    let is_plain = id.len() == 16 && id.bytes().all(|digit| digit.is_ascii_hexdigit());
    let node = u64::from_str_radix(id, 16).ok().filter(|_| is_plain);
    node.ok_or_else(|| ApiError::invalid("a node is named by 16 hexadecimal digits"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_16_hexadecimal_digits() {
        assert_eq!(parse("00000000000000ff").unwrap(), 255);
        for bad in ["", "ff", "00000000000000fg", "+0000000000000ff"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
