//! `/v1/nodes/{id}`: says whether a node may be stopped, declares it lost, and removes it.

use cairn_api::cluster::{Cluster, NodeLoss, StopCheck, StopVerdict};
use cairn_api::routes;
use cairn_service::cluster::LoseNode;
use cairn_wire::metadata as wire;

use super::call::Call;
use crate::api_error::{ApiError, ApiResult};

pub(super) async fn lose(call: Call<routes::LoseNode>) -> ApiResult<Cluster> {
    let NodeLoss { force } = call.document("how it is lost")?;
    let control = call.service.cluster();
    let node = parse(&call.route.id)?;
    Ok(control.lose_node(node, LoseNode { force }).await?)
}

pub(super) async fn remove(call: Call<routes::RemoveNode>) -> ApiResult<Cluster> {
    let node = parse(&call.route.id)?;
    Ok(call.service.cluster().remove_node(node).await?)
}

pub(super) async fn check_stop(call: Call<routes::CheckNodeStop>) -> ApiResult<StopCheck> {
    let node = match call.route.id.as_str() {
        "self" => call.node.unwrap_or_default(),
        id => parse(id)?,
    };
    let answer = call.service.cluster().check_stop(node).await?;
    let verdict = match answer.verdict() {
        wire::StopVerdict::Yes => StopVerdict::Yes,
        wire::StopVerdict::NotYet => StopVerdict::NotYet,
        wire::StopVerdict::No => StopVerdict::No,
    };
    Ok(StopCheck {
        node: format!("{node:016x}"),
        verdict,
        reasons: answer.reasons,
        untested_nodes: Some(Vec::new()),
    })
}

pub(super) fn parse(id: &str) -> ApiResult<u64> {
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
