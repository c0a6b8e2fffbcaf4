use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::target::Hosts;

fn resolve(method: &str, target: &str, header: Option<&str>) -> Result<Op, S3Error> {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let mut headers = HeaderMap::new();
    if let Some(name) = header {
        headers.insert(
            http::HeaderName::from_bytes(name.as_bytes()).unwrap(),
            http::HeaderValue::from_static("/b/k"),
        );
    }
    let target = Target::parse("localhost", path, &Hosts::default()).unwrap();
    let method = Method::from_bytes(method.as_bytes()).unwrap();
    Op::resolve(&method, &target, &Query::parse(query).unwrap(), &headers)
}

fn code(method: &str, target: &str) -> Code {
    resolve(method, target, None).unwrap_err().code()
}

#[test]
fn every_built_operation_is_found() {
    for (method, target, op) in [
        ("GET", "/", Op::ListBuckets),
        ("GET", "/?max-buckets=1&prefix=a", Op::ListBuckets),
        ("PUT", "/bkt", Op::CreateBucket),
        ("HEAD", "/bkt/", Op::HeadBucket),
        ("DELETE", "/bkt", Op::DeleteBucket),
        ("GET", "/bkt?location", Op::GetBucketLocation),
        ("GET", "/bkt", Op::ListObjects),
        ("GET", "/bkt?marker=a&max-keys=1", Op::ListObjects),
        ("GET", "/bkt?list-type=2&start-after=a", Op::ListObjectsV2),
        ("GET", "/bkt?versions&key-marker=a", Op::ListObjectVersions),
        ("GET", "/bkt?uploads", Op::ListMultipartUploads),
        ("POST", "/bkt?delete", Op::DeleteObjects),
        ("POST", "/bkt", Op::PostObject),
        ("PUT", "/bkt/k", Op::PutObject),
        ("PUT", "/bkt/k?x-id=PutObject", Op::PutObject),
        (
            "GET",
            "/bkt/k?versionId=null&response-expires=1",
            Op::GetObject,
        ),
        ("GET", "/bkt/k?partNumber=1", Op::GetObject),
        ("GET", "/bkt/k?attributes", Op::GetObjectAttributes),
        ("HEAD", "/bkt/k", Op::HeadObject),
        ("DELETE", "/bkt/k?versionId=null", Op::DeleteObject),
        ("POST", "/bkt/k?uploads", Op::CreateMultipartUpload),
        ("PUT", "/bkt/k?partNumber=1&uploadId=u", Op::UploadPart),
        ("POST", "/bkt/k?uploadId=u", Op::CompleteMultipartUpload),
        ("DELETE", "/bkt/k?uploadId=u", Op::AbortMultipartUpload),
        ("GET", "/bkt/k?uploadId=u&max-parts=1", Op::ListParts),
        ("GET", "/bkt/k?part&partNumber=1&uploadId=u", Op::GetPart),
        (
            "GET",
            "/bkt?analytics&id=1",
            Op::GetBucketAnalyticsConfiguration,
        ),
        (
            "GET",
            "/bkt?analytics&continuation-token=a",
            Op::ListBucketAnalyticsConfigurations,
        ),
        (
            "GET",
            "/bkt/k?retention&versionId=null",
            Op::GetObjectRetention,
        ),
        ("PUT", "/bkt/k?retention", Op::PutObjectRetention),
        ("PUT", "/bkt/k?renameObject", Op::RenameObject),
        ("PUT", "/bkt/k?encryption", Op::UpdateObjectEncryption),
        ("PUT", "/bkt/k?legal-hold", Op::PutObjectLegalHold),
        ("PUT", "/bkt?object-lock", Op::PutObjectLockConfiguration),
        ("DELETE", "/bkt?policy", Op::DeleteBucketPolicy),
        (
            "GET",
            "/bkt/k?X-Amz-Signature=a&X-Amz-Checksum-Mode=ENABLED",
            Op::GetObject,
        ),
    ] {
        assert_eq!(
            resolve(method, target, None).unwrap(),
            op,
            "{method} {target}"
        );
    }
}

#[test]
fn a_name_tells_one_annotation_from_a_list_of_them() {
    let one = "/bkt/k?annotation&annotationName=a&versionId=v";
    let list = "/bkt/k?annotation&annotation-prefix=a";
    for (method, target, op) in [
        ("PUT", one, Op::PutObjectAnnotation),
        ("GET", one, Op::GetObjectAnnotation),
        ("DELETE", one, Op::DeleteObjectAnnotation),
        ("GET", list, Op::ListObjectAnnotations),
    ] {
        assert_eq!(resolve(method, target, None).unwrap(), op, "{method}");
    }
    // These must not change the object itself.
    for method in ["PUT", "DELETE"] {
        assert!(resolve(method, "/bkt/k?annotation", None).is_err());
        assert!(resolve(method, "/bkt/k?annotationName=a", None).is_err());
    }
}

#[test]
fn a_copy_source_makes_a_copy() {
    let header = Some("x-amz-copy-source");
    let part = "/bkt/k?partNumber=1&uploadId=u";
    assert_eq!(resolve("PUT", "/bkt/k", header).unwrap(), Op::CopyObject);
    assert_eq!(resolve("PUT", part, header).unwrap(), Op::UploadPartCopy);
}

#[test]
fn an_unknown_sub_resource_never_becomes_a_plain_write() {
    // s3s 0.14 treats `renameObject` and `encryption` as plain writes.
    for method in ["PUT", "POST", "DELETE"] {
        for target in ["/bkt/k?invented", "/bkt?invented", "/bkt/k?Acl"] {
            let error = resolve(method, target, None).unwrap_err();
            let known = matches!(error.code(), Code::NotImplemented | Code::MethodNotAllowed);
            assert!(known, "{method} {target}: {error}");
        }
    }
    for target in ["/bkt?abac", "/bkt?accelerate"] {
        assert_eq!(code("PUT", target), Code::NotImplemented, "{target}");
    }
    let error = resolve("PUT", "/bkt/k?invented", None).unwrap_err();
    assert_eq!(error.field("QueryParameter"), Some("invented"));
}

#[test]
fn parameters_that_s3_does_not_know_are_ignored() {
    for (method, target, op) in [
        ("GET", "/bkt/k?v=3", Op::GetObject),
        ("GET", "/bkt/k?invented", Op::GetObject),
        ("HEAD", "/bkt/k?requestedBy=me&id=7", Op::HeadObject),
        ("HEAD", "/bkt?invented", Op::HeadBucket),
        ("GET", "/bkt?_=1700000000&prefix=k", Op::ListObjects),
        ("GET", "/bkt?list-type=2&metadata=true", Op::ListObjectsV2),
        ("GET", "/bkt?metadata=true&unsorted", Op::ListObjects),
        ("GET", "/bkt/k?prefix=a&list-type=3", Op::GetObject),
        ("GET", "/?invented", Op::ListBuckets),
        (
            "PUT",
            "/bkt/k?customer_id=7&Content-Length=1",
            Op::PutObject,
        ),
        ("PUT", "/bkt/k?x-user", Op::PutObject),
        (
            "PUT",
            "/bkt/k?Content-Type=&X-Amz-Signature=s",
            Op::PutObject,
        ),
        ("DELETE", "/bkt/k?id=7", Op::DeleteObject),
        ("POST", "/bkt/k?uploads&v=3", Op::CreateMultipartUpload),
    ] {
        assert_eq!(resolve(method, target, None).unwrap(), op, "{target}");
    }
}

#[test]
fn a_condition_in_the_query_is_obeyed_or_refused_by_writes() {
    let conditional = "/bkt/k?If-None-Match=*";
    assert_eq!(code("PUT", conditional), Code::NotImplemented);
    let as_header = resolve("PUT", conditional, Some("if-none-match"));
    assert_eq!(as_header.unwrap(), Op::PutObject);
}

#[test]
fn a_sub_resource_of_another_operation_is_refused() {
    for (method, target) in [
        ("PUT", "/bkt/k?uploadId=u"),
        ("PUT", "/bkt/k?partNumber=1"),
        ("DELETE", "/bkt/k?partNumber=1"),
        ("GET", "/bkt/k?acl&tagging"),
        ("GET", "/bkt/k?renameObject"),
        ("GET", "/bkt/k?lifecycle"),
        ("HEAD", "/bkt/k?acl"),
        ("HEAD", "/bkt?versioning=1"),
        ("PUT", "/bkt?uploads"),
    ] {
        assert_eq!(
            code(method, target),
            Code::NotImplemented,
            "{method} {target}"
        );
    }
}

#[test]
fn a_parameter_of_another_listing_or_version_is_invalid() {
    for (method, target, name) in [
        ("GET", "/bkt?list-type=2&marker=a", "marker"),
        ("GET", "/bkt?start-after=a", "start-after"),
        ("GET", "/bkt?continuation-token=", "continuation-token"),
        ("GET", "/bkt?versionId=v", "versionId"),
        ("PUT", "/bkt/k?versionId=v", "versionId"),
        ("DELETE", "/bkt?versionId=v", "versionId"),
    ] {
        let error = resolve(method, target, None).unwrap_err();
        assert_eq!(error.code(), Code::InvalidArgument, "{method} {target}");
        assert_eq!(error.field("ArgumentName"), Some(name));
    }
}

#[test]
fn operations_that_are_not_built_are_named() {
    for (method, target, header, name) in [
        ("GET", "/bkt/k?torrent", None, "GetObjectTorrent"),
        (
            "POST",
            "/bkt/k?select&select-type=2",
            None,
            "SelectObjectContent",
        ),
        (
            "PUT",
            "/bkt?analytics&id=1",
            None,
            "PutBucketAnalyticsConfiguration",
        ),
        ("GET", "/bkt/k?torrent", None, "GetObjectTorrent"),
    ] {
        let error = resolve(method, target, header).unwrap_err();
        assert_eq!(error.code(), Code::NotImplemented);
        assert!(
            error.message().starts_with(name),
            "{method} {target}: {error}"
        );
    }
}

#[test]
fn a_method_without_operation_is_not_allowed() {
    for (method, target) in [
        ("PUT", "/"),
        ("POST", "/"),
        ("DELETE", "/"),
        ("HEAD", "/"),
        ("PATCH", "/bkt/k"),
        ("POST", "/bkt/k"),
        ("OPTIONS", "/bkt/k"),
        ("TRACE", "/bkt"),
        ("get", "/bkt"),
    ] {
        assert_eq!(
            code(method, target),
            Code::MethodNotAllowed,
            "{method} {target}"
        );
    }
}

#[test]
fn only_list_type_2_is_a_list_type() {
    for target in ["/bkt?list-type=1", "/bkt?list-type=", "/bkt?list-type"] {
        assert_eq!(code("GET", target), Code::InvalidArgument, "{target}");
    }
}

#[test]
fn actions_follow_the_version() {
    let query = |text: &str| Query::parse(text).unwrap();
    assert_eq!(Op::GetObject.actions(&query("")), ["s3:GetObject"]);
    assert_eq!(
        Op::GetObject.actions(&query("versionId=v")),
        ["s3:GetObjectVersion"]
    );
    assert_eq!(
        Op::DeleteObject.actions(&query("versionId=v")),
        ["s3:DeleteObjectVersion"]
    );
    assert_eq!(
        Op::UploadPart.actions(&query("versionId=v")),
        ["s3:PutObject"]
    );
}

#[test]
fn the_table_is_whole_and_unambiguous() {
    let names: BTreeSet<&str> = Op::all().map(Op::name).collect();
    assert_eq!(names.len(), table::TABLE.len());
    // botocore 1.44.5 has 116 operations. Of these, 4 are aliases and 1 belongs to another
    // endpoint. `BEYOND_THE_MODEL` has those that are not among them.
    assert_eq!(
        names.len() + ALIASES.len() + ELSEWHERE.len() - BEYOND_THE_MODEL.len(),
        116
    );
    let mut shapes = BTreeSet::new();
    for row in table::TABLE {
        assert_eq!(row.op.name(), row.name);
        let mut select = row.select.to_vec();
        select.sort_unstable();
        let shape = (row.method, format!("{:?}", row.kind), select, row.header);
        assert!(shapes.insert(shape), "{}", row.name);
        assert!(!row.actions.is_empty(), "{}", row.name);
        assert!(
            row.reads.iter().all(|key| !row.select.contains(key)),
            "{}",
            row.name
        );
    }
    assert_eq!(Op::all().filter(|op| op.is_built()).count(), 98);
}

/// Returns the operations that the manual lists in the tables below a heading.
fn listed_in_the_manual(heading: &str) -> BTreeSet<&'static str> {
    let page = include_str!("../../../../../docs/reference/s3-operations.md");
    let mut sections = page.split("\n## ");
    let section = sections.find(|section| section.lines().next() == Some(heading));
    let lines = section.expect("the page has this heading").lines();
    let rows = lines.filter(|line| line.starts_with('|'));
    rows.flat_map(|row| row.split('`').skip(1).step_by(2))
        .collect()
}

#[test]
fn the_manual_says_of_each_operation_whether_it_is_supported() {
    let built = Op::all().filter(|op| op.is_built()).map(Op::name);
    let aliases = ALIASES.iter().map(|(name, _)| *name);
    let supported: BTreeSet<&str> = built.chain(aliases).collect();
    assert_eq!(listed_in_the_manual("S3"), supported);

    let absent = Op::all().filter(|op| !op.is_built()).map(Op::name);
    let unsupported: BTreeSet<&str> = absent.chain(ELSEWHERE).collect();
    assert_eq!(listed_in_the_manual("Not supported"), unsupported);
}

#[test]
fn only_objects_stream_and_documents_are_bounded() {
    assert!(Op::PutObject.takes_object() && Op::UploadPart.takes_object());
    assert_eq!(Op::all().filter(|op| op.takes_object()).count(), 3);
    assert_eq!(Op::DeleteObjects.document_len_max(), 2 << 20);
    let part = "<Part><PartNumber>10000</PartNumber><ETag>&quot;\
                00000000000000000000000000000000&quot;</ETag><ChecksumSHA256>\
                0000000000000000000000000000000000000000000=</ChecksumSHA256></Part>";
    let parts = part.len() as u64 * u64::from(cairn_model::limits::PARTS_MAX);
    assert!(Op::CompleteMultipartUpload.document_len_max() > parts * 2);
    assert_eq!(Op::GetObject.document_len_max(), 0);
    assert_eq!(Op::PutBucketCors.document_len_max(), 64 << 10);
    assert_eq!(Op::PutBucketWebsite.document_len_max(), 64 << 10);
    let notification = Op::PutBucketNotificationConfiguration;
    assert_eq!(notification.document_len_max(), 64 << 10);
    assert_eq!(Op::PutBucketTagging.document_len_max(), 1 << 20);
}

proptest! {
    #[test]
    fn a_write_knows_every_key_without_a_value(
        method in proptest::sample::select(vec!["PUT", "POST", "DELETE"]),
        path in proptest::sample::select(vec!["/", "/bkt", "/bkt/k"]),
        key in "[a-zA-Z-]{1,12}",
    ) {
        prop_assume!(!key.to_lowercase().starts_with("x-"));
        if let Ok(op) = resolve(method, &format!("{path}?{key}"), None) {
            prop_assert!(op.selectors().contains(&&*key) || op.reads().contains(&&*key));
        }
    }
}
