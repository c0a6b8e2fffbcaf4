//! `cairn stat`, for objects, buckets and the placement of shards.

use cairn_api::cluster::Cluster;
use cairn_api::names::PartNames;
use cairn_api::objects::{DiskShards, ObjectPlacement};
use cairn_api::route::Route;
use cairn_api::routes;
use cairn_model::bucket_snapshot::{BucketSnapshotAlias, name_of_time};
use cairn_placement::amounts;
use cairn_s3::as_of;
use cairn_transfer::{BucketStatus, ObjectName, ObjectStatus, TransferOutput as _};
use serde::Serialize;
use serde_json::json;

use super::check_failures;
use super::objects::{Reading, read};
use crate::Fatal;
use crate::args::objects::StatArgs;
use crate::bucket_settings::anonymous::summary;
use crate::bucket_settings::fatal;
use crate::console::{self, printable};

pub(super) fn run(args: &StatArgs) -> Result<(), Fatal> {
    args.format.select();
    let asked = &args.read;
    let is_about_objects =
        args.placement || asked.version_id.is_some() || asked.sse_c_key.is_some();
    if is_about_objects && asked.objects.iter().any(|name| name.key.is_empty()) {
        return Err(Fatal::new(
            "stat",
            "--placement, --version-id and --sse-c-key need an object",
        ));
    }
    read(asked, |reading| {
        let mut failures = 0;
        for name in &asked.objects {
            match show(args, reading, name) {
                Ok(()) => {}
                Err(error) if asked.objects.len() == 1 => return Err(error),
                Err(error) => {
                    reading.output.note(&format!("failed: {error}"));
                    failures += 1;
                }
            }
        }
        check_failures("stat", failures)
    })
}

fn show(args: &StatArgs, reading: &Reading<'_>, name: &ObjectName) -> Result<(), Fatal> {
    if name.key.is_empty() {
        if let Some(time) = &args.read.access.as_of {
            return show_alias(reading, name, time);
        }
        let status = reading.store.bucket_status(&name.bucket);
        let status =
            status.map_err(|error| Fatal::new(printable(&name.to_string()), fatal(&error)))?;
        console::report(&status, print_bucket);
        return Ok(());
    }
    let status = reading.run.status_of(name).map_err(|error| fatal(&error))?;
    if !args.placement {
        console::report(&status, print_object);
        return Ok(());
    }
    let version_id = reading.store.asked_version(status.version_id.as_deref());
    let route = routes::ObjectPlacement::new(&name.bucket)
        .key(&name.key)
        .with(version_id, routes::ObjectPlacement::version_id);
    let placement = reading.client.request(route)?;
    let overview = reading.client.request(routes::Cluster)?;
    let disks = named_disks(&placement, &overview.cluster);
    let document = json!({
        "object": status, "chunks": placement.chunks, "truncated": placement.truncated,
        "codings": placement.codings, "missing_shards": placement.missing_shards, "disks": disks,
    });
    console::report(&document, |_| {
        print_object(&status);
        print_placement(&placement, &disks);
    });
    Ok(())
}

/// Prints the name under which any S3 client reads a bucket as of a time.
fn show_alias(reading: &Reading<'_>, bucket: &ObjectName, time: &str) -> Result<(), Fatal> {
    let refused = |why: String| Fatal::new(printable(&bucket.to_string()), why);
    let time = as_of::parse(time).map_err(|error| refused(error.message().to_owned()))?;
    let alias = BucketSnapshotAlias {
        bucket: &bucket.bucket,
        name: &name_of_time(time.millis()),
    };
    alias.check_time().map_err(refused)?;
    let alias = alias.to_string();
    let incomplete = reading
        .store
        .check_alias(&alias)
        .map_err(|error| fatal(&error))?;
    let document = json!({ "bucket": bucket.bucket, "as_of": time.to_iso8601(), "alias": alias, "complete": incomplete.is_none() });
    console::report(&document, |_| {
        console::line(printable(&format!("s3://{alias}")))
    });
    if let Some(why) = incomplete {
        reading
            .output
            .note(&format!("some reads through this alias will fail: {why}"));
    }
    Ok(())
}

fn field(name: &str, value: Option<impl std::fmt::Display>) {
    if let Some(value) = value {
        console::line(printable(&format!("  {:15} {value}", format!("{name}:"))));
    }
}

fn exact_size(bytes: u64) -> String {
    format!("{bytes} ({})", amounts::size(bytes))
}

fn print_object(status: &ObjectStatus) {
    console::line(printable(&format!("s3://{}/{}", status.bucket, status.key)));
    field("size", Some(exact_size(status.size)));
    field("modified", status.modified.as_ref());
    field("first written", status.last_modified.as_ref());
    field("etag", Some(&status.etag));
    field("content type", status.content_type.as_ref());
    field("storage class", Some(&status.storage_class));
    field("version", status.version_id.as_ref());
    field("encryption", status.encryption.as_ref());
    field("KMS key", status.kms_key_id.as_ref());
    for (name, value) in &status.metadata {
        field("metadata", Some(&format!("{name}={value}")));
    }
    for (name, value) in &status.headers {
        field(name.trim_start_matches("x-amz-"), Some(value));
    }
}

fn print_bucket(status: &BucketStatus) {
    console::line(printable(&format!("s3://{}", status.bucket)));
    for (name, value) in [
        ("versioning", &status.versioning),
        ("Object Lock", &status.object_lock),
        ("encryption", &status.encryption),
    ] {
        field(name, value.as_deref().or(Some("unknown")));
    }
    let anonymous = status.anonymous.as_ref().map(summary);
    field("anonymous", anonymous.as_deref().or(Some("unknown")));
    let Some(usage) = &status.usage else {
        return field("size", Some("unknown"));
    };
    field("account", Some(&usage.account));
    field("size", Some(exact_size(usage.bytes)));
    field("objects", Some(usage.objects));
    field("versions", Some(usage.versions));
    field("delete markers", Some(usage.delete_markers));
    field("size quota", usage.quota.bytes.map(exact_size));
    field("version quota", usage.quota.versions);
    field(
        "note",
        usage.counting.then_some("the usage is still being counted"),
    );
    let importing = "the bucket is being imported. Objects that have not arrived are not counted";
    field("note", usage.importing.then_some(importing));
    let unfinished = |job| {
        format!("the fork is unfinished, and serves no objects until the job {job} has ended")
    };
    field("note", usage.fork_job.as_ref().map(unfinished));
}

/// The shards on a disk, with its name in `cairn status`.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct NamedDisk {
    name: String,
    disk: String,
    state: String,
    shards: u64,
}

fn named_disks(placement: &ObjectPlacement, cluster: &Cluster) -> Vec<NamedDisk> {
    let names = PartNames::of(cluster);
    let named = |placed: &DiskShards| NamedDisk {
        name: names.get(&placed.disk).to_owned(),
        disk: placed.disk.clone(),
        state: cluster
            .disks
            .iter()
            .find(|disk| disk.id == placed.disk)
            .map_or("unknown", cairn_api::cluster::Disk::state)
            .to_owned(),
        shards: placed.shards,
    };
    let mut all: Vec<_> = placement.disks.iter().map(named).collect();
    all.sort();
    all
}

fn print_placement(placement: &ObjectPlacement, disks: &[NamedDisk]) {
    if placement.chunks == 0 {
        return field("placement", Some("inline in the metadata, without shards"));
    }
    field("erasure coding", Some(placement.codings.join(", ")));
    field("chunks", Some(placement.chunks));
    field(
        "missing shards",
        Some(placement.missing_shards).filter(|count| *count > 0),
    );
    field(
        "note",
        placement
            .truncated
            .then_some("only the beginning of the object is counted"),
    );
    console::line("");
    console::columns(&["disk", "state", "shards"]);
    for one in disks {
        console::line(format_args!(
            "{}\t{}\t{}",
            printable(&one.name),
            printable(&one.state),
            one.shards
        ));
    }
}
