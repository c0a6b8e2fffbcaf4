//! The entry points: every way to read, list, write or delete, each with the plain S3 requests that do the same.

use futures_util::future::LocalBoxFuture;

use super::cell::Via::{Console, PresignedUrl};
use super::cell::{Cell, Outcome};
use super::json_api::{Commit, Job, Submission};
use super::plain::Plain::{
    self, Copy, Delete, DeleteVersion, FindVersion, Get, GetTags, GetVersion, List,
    ListAllVersions, ListVersions, Move, Put, Restore, Tag, TagBucket,
};
use super::rules::{Encryption, Example};
use super::{chunks, console, json_api, plain, s3};

/// Who uses an entry point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Actor {
    /// The caller of the rule.
    Caller,
    /// An anonymous visitor of the website.
    Visitor,
    Operator,
}

/// What a write can ask for, or takes over from its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attribute {
    Tags,
    Encryption,
    Acl,
    Condition,
}

#[derive(Clone)]
pub(super) struct Entry {
    pub(super) name: &'static str,
    /// The operations, routes, methods and kinds of jobs that it uses.
    pub(super) covers: &'static [&'static str],
    /// The plain request with the same effect.
    pub(super) does: Plain,
    /// The plain requests that a client would send before.
    pub(super) needs: &'static [Plain],
    pub(super) actor: Actor,
    lacks: &'static [Attribute],
    /// Whether it continues an upload that began before the rule.
    pub(super) has_upload: bool,
    is_tried_with_all_callers: bool,
    pub(super) run: for<'a> fn(&'a Cell<'a>) -> LocalBoxFuture<'a, Outcome>,
}

impl Entry {
    fn after(self, needs: &'static [Plain]) -> Self {
        Self { needs, ..self }
    }

    fn by(self, actor: Actor) -> Self {
        Self { actor, ..self }
    }

    fn without(self, lacks: &'static [Attribute]) -> Self {
        Self { lacks, ..self }
    }

    fn of_open_upload(self) -> Self {
        Self {
            has_upload: true,
            ..self
        }
    }

    fn for_all_callers(self) -> Self {
        Self {
            is_tried_with_all_callers: true,
            ..self
        }
    }

    /// Removes from an example what this entry point cannot express. The plain request then goes without it too.
    pub(super) fn limit(&self, mut example: Example) -> Example {
        for attribute in self.lacks {
            match attribute {
                Attribute::Tags => example.tag = None,
                Attribute::Encryption => example.encryption = Encryption::None,
                Attribute::Acl => example.is_public = false,
                Attribute::Condition => example.is_conditional = false,
            }
        }
        example
    }
}

macro_rules! entry {
    ($name:literal, $does:ident, $covers:expr, $($function:ident)::+ ($($argument:expr),*)) => {
        Entry {
            name: $name,
            covers: &$covers,
            does: $does,
            needs: &[],
            actor: Actor::Caller,
            lacks: &[],
            has_upload: false,
            is_tried_with_all_callers: false,
            run: |cell| Box::pin($($function)::+(cell $(, $argument)*)),
        }
    };
}

const ONLY_CONDITION: &[Attribute] = &[Attribute::Tags, Attribute::Encryption, Attribute::Acl];
/// An old version that is reached without its ID also needs what the present object needs.
const PAST_READ: &[Plain] = &[Get, FindVersion];
const RESTORING: &[Plain] = &[List, ListVersions, Get];

async fn through(cell: &Cell<'_>, via: super::cell::Via, request: Plain) -> Outcome {
    plain::send(&cell.through(via), request).await
}

pub(super) fn all() -> Vec<Entry> {
    [
        reading(),
        reading_in_bulk(),
        listing(),
        writing(),
        copying(),
        deleting(),
        others(),
    ]
    .concat()
}

/// Returns the entry points that differ in how they find their caller.
pub(super) fn one_of_each_protocol() -> Vec<Entry> {
    all()
        .into_iter()
        .filter(|entry| entry.is_tried_with_all_callers)
        .collect()
}

// One row per line keeps the tables readable.
#[rustfmt::skip]
fn reading() -> Vec<Entry> {
    vec![
        entry!("presigned GET", Get, ["GetObject"], through(PresignedUrl, Get)).for_all_callers(),
        entry!("HEAD", Get, ["HeadObject"], s3::head()),
        entry!("GET of ranges", Get, [], s3::get_ranges()),
        entry!("GetObjectAttributes", Get, ["GetObjectAttributes"], s3::get_attributes()),
        entry!("GetPart", Get, ["GetPart"], s3::get_part()),
        entry!("GET of the past", GetVersion, [], s3::get_past()).after(PAST_READ).for_all_callers(),
        entry!("GET in a snapshot", GetVersion, [], s3::get_in_snapshot()).after(PAST_READ),
        entry!("website", Get, [], s3::visit_website()).by(Actor::Visitor),
        entry!("chunk list", Get, ["CasListChunks"], chunks::list()).for_all_callers(),
        entry!("search for a base", Get, [], chunks::find_sibling()).after(&[List]),
        entry!("chunk list of the past", GetVersion, [], chunks::list_past()).after(PAST_READ),
        entry!("chunk of a base", Get, ["CasGetChunk", "CasHeadChunk"], chunks::get()),
        entry!("sums of a base", Get, ["CasGetSums"], chunks::get_sums()),
        entry!("patch of a base", Get, [], chunks::patch_base()).after(&[Put]),
        entry!("gRPC download", Get, ["Chunks/PlanDownload", "Chunks/DescribeChunk", "Chunks/DownloadChunk"], chunks::download()).for_all_callers(),
        entry!("check in a commit", Get, [], json_api::commit(Commit::Check)),
        entry!("console GET", Get, ["console /s3"], through(Console, Get)).for_all_callers(),
        entry!("console link", Get, ["console /links", "console /open/"], console::link()),
    ]
}

#[rustfmt::skip]
fn reading_in_bulk() -> Vec<Entry> {
    vec![
        entry!("console archive", Get, ["console /archive", "console /archive/count"], console::archive()).after(&[List]).for_all_callers(),
        entry!("console archive of the past", GetVersion, [], console::archive_of_past()).after(&[List, ListVersions, Get]),
        entry!("archive of keys", Get, ["POST /v1/buckets/{bucket}/archive"], json_api::archive_of_keys()).for_all_callers(),
        entry!("archive of a prefix", Get, [], json_api::archive_of_prefix()).after(&[List]),
        entry!("metadata in a listing", Get, [], s3::list_metadata()).after(&[List]),
        entry!("metadata in a search", Get, [], json_api::search_metadata()).after(&[List]),
        entry!("tags in a search", GetTags, [], json_api::search_tags()).after(&[List]),
        entry!("digest in the change log", Get, [], json_api::read_digest()),
        entry!("verify job", Get, ["job verify"], json_api::job(Job::Verify, Submission::Signed)).after(&[List]),
        entry!("list of a job", Get, [], json_api::read_as_list()),
        entry!("fork", GetVersion, ["POST /v1/buckets/{bucket}/snapshots/{name}/fork"], json_api::fork()).after(&[ListAllVersions, Get]),
    ]
}

#[rustfmt::skip]
fn listing() -> Vec<Entry> {
    vec![
        entry!("presigned listing", List, ["ListObjectsV2"], through(PresignedUrl, List)),
        entry!("ListObjects", List, ["ListObjects"], s3::list_v1()),
        entry!("console listing", List, [], through(Console, List)),
        entry!("console listing of versions", ListVersions, ["ListObjectVersions"], through(Console, ListVersions)),
        entry!("console search of deletions", ListVersions, ["console /deletions"], console::deletions()),
        entry!("listing of the past", ListVersions, [], s3::list_past()).after(&[List]),
        entry!("listing of a snapshot", ListVersions, [], s3::list_snapshot()).after(&[List]),
        entry!("comparison of a snapshot", ListVersions, ["GET /v1/buckets/{bucket}/snapshots/{name}/diff"], json_api::compare_snapshot()).after(&[List]),
        entry!("dry run", List, ["POST /v1/dry-runs"], json_api::dry_run()),
        entry!("search", List, ["GET /v1/catalog"], json_api::search("")).for_all_callers(),
        entry!("search of versions", ListVersions, [], json_api::search("&versions=true")),
        entry!("search of the past", ListVersions, [], json_api::search_past()).after(&[List]),
        entry!("gRPC search", List, ["Catalog/QueryCatalog"], chunks::search()),
        entry!("change log", List, ["GET /v1/changes"], json_api::read_changes()),
        entry!("change log over a WebSocket", List, ["GET /v1/stream"], json_api::open_socket()),
        entry!("gRPC change log", List, ["Changes/ListChanges", "Changes/WatchChanges"], chunks::read_changes()),
        entry!("listener", List, ["ListenBucketNotification"], s3::listen()),
    ]
}

#[rustfmt::skip]
fn writing() -> Vec<Entry> {
    vec![
        entry!("presigned PUT", Put, ["PutObject"], through(PresignedUrl, Put)),
        entry!("form", Put, ["PostObject"], s3::post()).without(&[Attribute::Condition]).for_all_callers(),
        entry!("multipart upload", Put, ["CreateMultipartUpload", "UploadPart"], s3::upload()),
        entry!("completion of an open upload", Put, ["CompleteMultipartUpload"], s3::complete()).of_open_upload(),
        entry!("object of chunks", Put, ["CasMissing", "CasPutChunk", "CasObject"], chunks::put()).without(ONLY_CONDITION).for_all_callers(),
        entry!("object of a patch", Put, ["CasPatchChunk"], chunks::put_patched()).without(ONLY_CONDITION),
        entry!("part of chunks", Put, [], chunks::put_part()).without(&[Attribute::Encryption]),
        entry!("gRPC upload", Put, ["Chunks/PlanUpload", "Chunks/UploadChunk", "Chunks/ConfirmUpload"], chunks::upload()).without(ONLY_CONDITION),
        entry!("put in a commit", Put, ["POST /v1/buckets/{bucket}/commit"], json_api::commit(Commit::Put)).without(&[Attribute::Encryption, Attribute::Acl]).for_all_callers(),
        entry!("completion in a commit", Put, [], json_api::commit(Commit::Complete)).of_open_upload(),
        entry!("report of a job", Put, [], json_api::write_report()).without(&[Attribute::Tags, Attribute::Encryption, Attribute::Acl, Attribute::Condition]),
        entry!("console upload", Put, [], through(Console, Put)),
    ]
}

#[rustfmt::skip]
fn copying() -> Vec<Entry> {
    vec![
        entry!("console copy", Copy, ["CopyObject"], through(Console, Copy)),
        entry!("copy of a part", Copy, ["UploadPartCopy"], s3::copy_part()),
        entry!("copy from a snapshot", Restore, [], s3::copy_from_snapshot()).after(PAST_READ),
        entry!("copy in a commit", Copy, [], json_api::commit(Commit::Copy)).without(&[Attribute::Acl]),
        entry!("copy job", Copy, ["job copy", "POST /v1/jobs"], json_api::job(Job::Copy, Submission::Signed)).after(&[List]).without(&[Attribute::Acl]),
        entry!("RenameObject", Move, ["RenameObject"], s3::rename()),
        entry!("rename in a commit", Move, [], json_api::commit(Commit::Rename)),
        entry!("move job", Move, ["job move"], json_api::job(Job::Move, Submission::Signed)).after(&[List]),
        entry!("restore of a version", Restore, ["POST /v1/buckets/{bucket}/restore-version"], json_api::restore_version()),
        entry!("restore job", Restore, ["job restore"], json_api::job(Job::RestoreTime, Submission::Signed)).after(RESTORING),
        entry!("restore of a snapshot", Restore, [], json_api::job(Job::RestoreSnapshot, Submission::Signed)).after(RESTORING),
        entry!("restore by the operator", Restore, ["POST /v1/buckets/{bucket}/restore"], json_api::restore()).after(RESTORING).by(Actor::Operator),
    ]
}

#[rustfmt::skip]
fn deleting() -> Vec<Entry> {
    vec![
        entry!("presigned DELETE", Delete, ["DeleteObject"], through(PresignedUrl, Delete)),
        entry!("DeleteObjects", Delete, ["DeleteObjects"], s3::delete_objects(Delete)),
        entry!("DeleteObjects of a version", DeleteVersion, [], s3::delete_objects(DeleteVersion)),
        entry!("delete in a commit", Delete, [], json_api::commit(Commit::Delete)),
        entry!("delete job", Delete, ["job delete"], json_api::job(Job::Delete, Submission::Signed)).after(&[List]).for_all_callers(),
        entry!("delete job with a list", Delete, [], json_api::job(Job::DeleteListed, Submission::Signed)),
        entry!("delete job for versions", DeleteVersion, [], json_api::job(Job::DeleteVersions, Submission::Signed)).after(&[ListVersions]),
        entry!("gRPC delete job", Delete, ["Jobs/SubmitJob"], json_api::job(Job::Delete, Submission::Grpc)).after(&[List]),
        entry!("console delete job", Delete, ["console /v1/"], json_api::job(Job::Delete, Submission::Console)).after(&[List]),
        entry!("restore that deletes", Delete, [], json_api::job(Job::RestoreAbsence, Submission::Signed)).after(&[List, ListVersions]),
    ]
}

#[rustfmt::skip]
fn others() -> Vec<Entry> {
    vec![
        entry!("console tagging", Tag, ["PutObjectTagging"], through(Console, Tag)),
        entry!("tag job", Tag, ["job tag"], json_api::job(Job::Tag, Submission::Signed)).after(&[List]),
        entry!("new snapshot", TagBucket, ["PUT /v1/buckets/{bucket}/snapshots/{name}"], json_api::create_snapshot()),
        entry!("deletion of a snapshot", TagBucket, ["DELETE /v1/buckets/{bucket}/snapshots/{name}"], json_api::delete_snapshot()),
        entry!("snapshot schedule", TagBucket, ["PUT /v1/buckets/{bucket}/snapshot-schedule", "PUT /v1/buckets/{bucket}/snapshot-schedules/{name}"], json_api::schedule_snapshots()),
    ]
}
