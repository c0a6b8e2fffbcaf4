//! The names of operations in access logs, for example `REST.GET.OBJECT`.

use crate::{Kind, Op};

/// Returns the name of an operation: the method, and what it works on.
pub fn log_name(op: Op) -> String {
    let (method, resource) = match op {
        Op::CopyObject => ("COPY", "OBJECT"),
        Op::UploadPartCopy => ("COPY", "PART"),
        Op::UploadPart => ("PUT", "PART"),
        Op::GetPart => ("GET", "PART"),
        Op::DeleteObjects => ("POST", "MULTI_OBJECT_DELETE"),
        Op::ListObjectVersions => ("GET", "BUCKETVERSIONS"),
        // Those of a single upload.
        Op::CompleteMultipartUpload | Op::AbortMultipartUpload | Op::ListParts => {
            (op.method(), "UPLOAD")
        }
        Op::ListObjects | Op::ListObjectsV2 => ("GET", "BUCKET"),
        Op::GetBucketLogging | Op::PutBucketLogging => (op.method(), "LOGGING_STATUS"),
        Op::GetBucketPolicy | Op::PutBucketPolicy | Op::DeleteBucketPolicy => {
            (op.method(), "BUCKETPOLICY")
        }
        Op::GetObjectTagging | Op::PutObjectTagging | Op::DeleteObjectTagging => {
            (op.method(), "OBJECT_TAGGING")
        }
        _ => return by_parameter(op),
    };
    format!("REST.{method}.{resource}")
}

/// Names an operation by the query parameter that selects it, as in `REST.PUT.PUBLIC_ACCESS_BLOCK`.
fn by_parameter(op: Op) -> String {
    let resource = match (op.selectors().first(), op.kind()) {
        (Some(parameter), _) => snake(parameter),
        (None, Kind::Bucket) if op != Op::PostObject => "BUCKET".to_owned(),
        (None, _) => "OBJECT".to_owned(),
    };
    format!("REST.{}.{resource}", op.method())
}

/// Converts `publicAccessBlock` and `object-lock` to upper case with underscores.
fn snake(parameter: &str) -> String {
    let mut name = String::with_capacity(parameter.len() + 4);
    for letter in parameter.chars() {
        if letter.is_ascii_uppercase() {
            name.push('_');
        }
        name.push(match letter {
            '-' => '_',
            letter => letter.to_ascii_uppercase(),
        });
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_have_the_names_of_aws() {
        for (op, expected) in [
            (Op::GetObject, "REST.GET.OBJECT"),
            (Op::HeadObject, "REST.HEAD.OBJECT"),
            (Op::PutObject, "REST.PUT.OBJECT"),
            (Op::PostObject, "REST.POST.OBJECT"),
            (Op::CopyObject, "REST.COPY.OBJECT"),
            (Op::UploadPart, "REST.PUT.PART"),
            (Op::CreateMultipartUpload, "REST.POST.UPLOADS"),
            (Op::CompleteMultipartUpload, "REST.POST.UPLOAD"),
            (Op::ListMultipartUploads, "REST.GET.UPLOADS"),
            (Op::ListObjectsV2, "REST.GET.BUCKET"),
            (Op::HeadBucket, "REST.HEAD.BUCKET"),
            (Op::GetBucketVersioning, "REST.GET.VERSIONING"),
            (Op::GetBucketLogging, "REST.GET.LOGGING_STATUS"),
            (Op::GetPublicAccessBlock, "REST.GET.PUBLIC_ACCESS_BLOCK"),
            (Op::GetObjectAcl, "REST.GET.ACL"),
        ] {
            assert_eq!(log_name(op), expected);
        }
    }
}
