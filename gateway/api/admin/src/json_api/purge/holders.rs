//! Names what can still hold deleted data after a purge.

use cairn_api::purge::DeletedDataHolder;
use cairn_s3::S3Error;
use cairn_service::Service;
use cairn_service::cluster::ClusterInfo;
use cairn_wire::metadata as wire;

use crate::space::StoreContents;

/// The generation of a store that was never restored.
const FIRST_GENERATION: u32 = 1;

/// The holders that no store can rule out.
const ALWAYS: [(&str, &str); 4] = [
    (
        "accounts",
        "A removed account keeps its ID, so that it can be reopened, and a deleted KMS key keeps its ID. In the first hours after an upgrade from 0.5, a version can still name its deleted annotations. Policies and rate limits name deleted buckets, users and access keys until you change them.",
    ),
    (
        "removed-disks",
        "Removed disks that lack the file `cairn-erased` keep readable shards until you wipe them.",
    ),
    (
        "backups",
        "Backups, replication targets and logs keep what they have received.",
    ),
    (
        "free-blocks",
        "File systems, their snapshots and SSDs can keep freed blocks. Only disk encryption covers those.",
    ),
];

async fn has_document(service: &Service, prefix: &str) -> Result<bool, S3Error> {
    let query = wire::ListReaders {
        prefix: prefix.to_owned(),
        after: String::new(),
    };
    let page = service.cluster().path.metadata.readers(query).await?;
    Ok(!page.readers.is_empty())
}

async fn has_jobs(service: &Service) -> Result<bool, S3Error> {
    let first_page = wire::ListJobs {
        limit: cairn_model::limits::JOBS_PER_ANSWER,
        ..wire::ListJobs::default()
    };
    let jobs = service.cluster().path.metadata.jobs(first_page).await?.jobs;
    // The few permanent jobs are named after their kinds.
    Ok(jobs.iter().any(|job| job.name != job.kind))
}

/// Lists the holders that exist in this store, followed by [`ALWAYS`].
pub(super) async fn find(
    service: &Service,
    cluster: &ClusterInfo,
    contents: &StoreContents,
) -> Result<Vec<DeletedDataHolder>, S3Error> {
    let metadata = &service.cluster().path.metadata;
    let log = service.cluster().change_log().await?;
    let change_log = format!(
        "The names and digests of all changes since {}. `cairn admin change-log keep` shortens the retention.",
        log.oldest.unwrap_or_default()
    );
    let has_holds = has_document(service, cairn_backup_jobs::HOLDS).await?;
    let has_receipts = has_document(service, "receipts/logs/").await?;
    let has_omissions = has_document(service, "imports/omissions/").await?;
    let has_jobs = has_jobs(service).await?;
    let has_sites = !metadata.sites(wire::GetSites {}).await?.members.is_empty();
    let set_aside = cluster.status.health.iter().filter_map(|heard| {
        let report = heard.health.as_ref()?.purge.as_ref()?;
        (report.has_set_aside).then(|| format!("{:016x}", heard.node))
    });
    let nodes = set_aside.collect::<Vec<_>>().join(", ");
    let set_aside = format!(
        "Old metadata in `metadata/set-aside`, or a damaged `metadata/snapshots/snapshot-*`, on these nodes: {nodes}. Delete the files when the store is healthy."
    );
    let holders = [
        ("change-log", log.changes > 0, change_log.as_str()),
        (
            "versions",
            contents.has_older_versions(),
            "Older versions and the versions in snapshots are not deleted. `cairn admin space` shows them.",
        ),
        (
            "leases",
            contents.has_leases(),
            "Leased chunks stay for up to seven days. `cairn admin lease list` shows them.",
        ),
        (
            "holds",
            has_holds,
            "A running backup keeps the chunks that were deleted since its start.",
        ),
        (
            "receipts",
            has_receipts,
            "Transparency logs and receipts keep names and digests. See `cairn admin receipts erase`.",
        ),
        (
            "jobs",
            has_jobs,
            "Jobs keep their prefixes, object lists and reports for 30 days after they are done or cancelled. Failed jobs stay until you cancel them, and imports while they have open omissions.",
        ),
        (
            "omissions",
            has_omissions,
            "The omissions of imports name objects and users. They end with their bucket, and `cairn admin omission list` shows them.",
        ),
        (
            "sites",
            has_sites,
            "Other sites have their own copies: purge each site. Tombstones and holds stay here until all sites have confirmed the deletion.",
        ),
        (
            "restores",
            // Only the generation covers former voters, which report nothing about their old metadata.
            cluster.cluster.generation > FIRST_GENERATION,
            "A restore can leave old metadata and small objects in the folders `metadata-put-aside` and `metadata-from-backup` of the data directories. Delete these folders on every node when the store is healthy and you have a copy of the master key.",
        ),
        ("set-aside", !nodes.is_empty(), set_aside.as_str()),
    ];
    let present = holders
        .into_iter()
        .filter_map(|(kind, is_present, text)| is_present.then_some((kind, text)));
    Ok(present.chain(ALWAYS).map(holder).collect())
}

fn holder((kind, text): (&str, &str)) -> DeletedDataHolder {
    DeletedDataHolder {
        kind: kind.to_owned(),
        text: text.to_owned(),
    }
}
