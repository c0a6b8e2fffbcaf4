//! `/v1/disks/{id}`: sets the kinds of disks, lets them leave the cluster, and removes them.

use cairn_api::cluster::Cluster;
use cairn_api::routes;
use cairn_model::DiskId;
use cairn_wire::metadata::DiskKind;

use super::call::Call;
use super::codings;
use crate::api_error::{ApiError, ApiResult};

pub(super) async fn set_kind(call: Call<routes::SetDiskKind>) -> ApiResult<Cluster> {
    let document = call.document("the kind of a disk")?;
    let kind = codings::kind(&document.kind, &[DiskKind::Ssd, DiskKind::Hdd])?;
    let disk = parse(&call.route.id)?;
    Ok(call.service.cluster().set_disk_kind(disk, kind).await?)
}

pub(super) async fn leave(call: Call<routes::LeaveDisk>) -> ApiResult<Cluster> {
    let leave = call.document("how it leaves")?;
    let disk = parse(&call.route.id)?;
    Ok(call.service.cluster().leave_disk(disk, leave).await?)
}

pub(super) async fn stay(call: Call<routes::KeepDisk>) -> ApiResult<Cluster> {
    let disk = parse(&call.route.id)?;
    Ok(call.service.cluster().keep_disk(disk).await?)
}

pub(super) async fn remove(call: Call<routes::RemoveDisk>) -> ApiResult<Cluster> {
    let disk = parse(&call.route.id)?;
    Ok(call.service.cluster().remove_disk(disk).await?)
}

fn parse(id: &str) -> ApiResult<DiskId> {
    let disk = DiskId::from_hex(id);
    disk.ok_or_else(|| ApiError::invalid("a disk is named by 32 hexadecimal digits"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_32_hexadecimal_digits() {
        assert!(parse("00").is_err());
        assert!(parse(&"ab".repeat(16)).is_ok());
    }
}
