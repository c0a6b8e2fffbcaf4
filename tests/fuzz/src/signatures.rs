//! Signatures of Versions 4 and 2, and the parsers of targets, queries and headers behind them.
//!
//! The input is a request as text, with an empty line before its body.

use std::path::Path;

use bytes::Bytes;
use cairn_s3::sigv4::{Authenticated, Credentials, SecretKey};
use cairn_s3::upload::{Document, Upload};
use cairn_s3::{Code, Head, Op, S3Error, Target, api, as_of, byte_ranges, headers, minio};
use http::{HeaderValue, Method};

use crate::Verdict;
use crate::input::split_once;
use crate::request::{self, DATE, NOW, Request, SCOPE, SECRET, check_refusal};

const CAPTURED: &str = "../../gateway/core/s3/src/sigv4/tests/clients";

/// Request lines, and headers that the captured requests lack.
const REQUESTS: [(&str, &str); 9] = [
    (
        "GET /bucket/key?partNumber=1&versionId=null&response-content-type=a%2Fb",
        "if-match:\"a\", \"b\"\nif-modified-since:Sun, 06 Nov 1994 08:49:37 GMT\nx-amz-checksum-mode:ENABLED",
    ),
    (
        "GET /bucket/key",
        "range:bytes=0-1,5-\nif-range:\"a\"\nx-cairn-as-of:2026-03-01T12:00:00Z",
    ),
    (
        "PUT /bucket/copy",
        "x-amz-copy-source:/bucket/a%20b?versionId=null\nx-amz-metadata-directive:REPLACE\nx-amz-meta-a:=?UTF-8?B?w6Q=?=\nx-amz-tagging:a=b&c=d",
    ),
    (
        "PUT /bucket/copy?partNumber=2&uploadId=a",
        "x-amz-copy-source:bucket/key\nx-amz-copy-source-range:bytes=0-9\nx-amz-copy-source-if-none-match:*",
    ),
    (
        "POST /bucket/key?uploads",
        "x-amz-checksum-algorithm:CRC32C\nx-amz-checksum-type:FULL_OBJECT\nx-amz-object-lock-mode:GOVERNANCE\nx-amz-object-lock-retain-until-date:2030-01-01T00:00:00Z\nx-amz-storage-class:STANDARD",
    ),
    (
        "PUT /bucket/key",
        "content-length:0\nx-amz-checksum-crc32:AAAAAA==\nx-amz-server-side-encryption:aws:kms\nx-amz-server-side-encryption-context:eyJhIjoiYiJ9\nx-amz-grant-read:id=\"a\"",
    ),
    (
        "GET /bucket?versions&prefix=a&delimiter=%2F&key-marker=b&max-keys=5&encoding-type=url",
        "accept:*/*",
    ),
    (
        "GET /bucket/key?attributes",
        "x-amz-object-attributes:ETag,ObjectParts\nx-amz-max-parts:3",
    ),
    ("DELETE /bucket/key?uploadId=a", "accept:*/*"),
];

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(CAPTURED);
    let files = std::fs::read_dir(folder).expect("the captured requests exist");
    let mut paths: Vec<_> = files.flatten().map(|file| file.path()).collect();
    // The gateway refuses the requests without a hash of their body.
    paths.retain(|path| !path.to_string_lossy().contains("unannounced"));
    paths.sort();
    let captured = paths.iter().map(|path| {
        let text = std::fs::read_to_string(path).expect("a captured request is text");
        match text.split_once("\n\n") {
            Some((head, body)) if head.contains("aws-chunked") => {
                format!("{head}\n\n{}", body.replace('\n', "\r\n"))
            }
            _ => text,
        }
    });
    let captured = captured.filter(|text| !text.starts_with("POST /cas/"));
    let written = REQUESTS.map(|(line, headers)| with_authorization(line, headers));
    let version_2 = "GET /key?versionId=null&AWSAccessKeyId=AKIDEXAMPLE&Expires=1900000000&Signature=0\n\
                     host:bucket.s3.example.com\n\n";
    let all = captured.chain(written).chain([version_2.to_owned()]);
    all.map(String::into_bytes).collect()
}

/// Returns a request whose signature covers all headers and must still be computed.
pub(crate) fn with_authorization(line: &str, headers: &str) -> String {
    let mut headers = format!("host:localhost\nx-amz-date:{DATE}\n{headers}");
    if !headers.contains("x-amz-content-sha256") {
        headers.push_str("\nx-amz-content-sha256:UNSIGNED-PAYLOAD");
    }
    let names = headers.lines().filter_map(|line| line.split(':').next());
    let mut names: Vec<&str> = names.collect();
    names.sort_unstable();
    format!(
        "{line}\n{headers}\nauthorization:AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/{SCOPE}, SignedHeaders={}, Signature=0\n\n",
        names.join(";")
    )
}

pub(crate) fn check(input: &[u8]) -> Verdict {
    let (head, body) = split_once(input, b"\n\n").unwrap_or((input, b""));
    let Some((request, _)) = request::signed(head) else {
        return Verdict::Refused;
    };
    check_own_signature(&request);
    let served = request.verify(SECRET).and_then(|signer| {
        check_forgeries(&request);
        serve(&request.head()?, &signer, body)
    });
    Verdict::accepted_if(served.inspect_err(check_refusal).is_ok())
}

/// The verifier agrees with the product's signer.
fn check_own_signature(request: &Request) {
    let credentials = Credentials {
        access_key: "AKIDEXAMPLE".to_owned(),
        secret: SecretKey::new(SECRET),
        session_token: None,
        region: "us-east-1".to_owned(),
    };
    let mut own = request.clone();
    let signed = credentials.sign(&own.method, &own.uri, &mut own.headers, None, NOW);
    if let (Ok(()), Err(error)) = (signed, own.verify(SECRET)) {
        assert_ne!(error.code(), Code::SignatureDoesNotMatch, "{own:?}");
    }
}

/// A valid signature fits neither another key nor another request.
fn check_forgeries(request: &Request) {
    assert!(request.verify("another secret").is_err());
    let mut forged = request.clone();
    forged.method = match request.method {
        Method::DELETE => Method::PUT,
        _ => Method::DELETE,
    };
    assert!(forged.verify(SECRET).is_err(), "{forged:?}");

    let mut forged = request.clone();
    let value = HeaderValue::from_static("public-read");
    forged.headers.append("x-amz-acl", value);
    assert!(forged.verify(SECRET).is_err(), "{forged:?}");

    let (path, query) = (request.uri.path(), request.uri.query().unwrap_or_default());
    for target in [format!("{path}x?{query}"), format!("{path}?acl&{query}")] {
        if let Ok(uri) = target.parse() {
            let forged = Request {
                uri,
                ..request.clone()
            };
            assert!(forged.verify(SECRET).is_err(), "{forged:?}");
        }
    }
}

/// Reads a request as the gateway does before it calls the object service.
fn serve(head: &Head, signer: &Authenticated, body: &[u8]) -> Result<(), S3Error> {
    let target = Target::parse(head.host(), head.path(), &request::hosts())?;
    let op = Op::resolve(head.method(), &target, head.query(), head.headers())?;
    headers::check(head)?;
    minio::check_headers(head, op, &target)?;
    as_of::requested(head, op, NOW)?;
    api::acl::from_headers(head)?;
    parse_input(head, op)?;
    if !op.takes_object() {
        let mut document = Document::new(head, op, signer.payload())?;
        document.push(body)?;
        let length = document.finish()?.len() as u64;
        assert!(length <= op.document_len_max());
        return Ok(());
    }
    let mut upload = Upload::for_object(head, signer.payload())?;
    let (mut frame, mut length) = (Bytes::copy_from_slice(body), 0);
    while let Some(run) = upload.next(&mut frame)? {
        upload.digest(&run);
        length += run.len() as u64;
    }
    let announced = upload.decoded_len();
    upload.finish()?;
    assert_eq!(length, announced);
    Ok(())
}

fn parse_input(head: &Head, op: Op) -> Result<(), S3Error> {
    macro_rules! parse {
        ($($module:ident $op:ident;)*) => {
            match op {
                $(Op::$op => api::$module::$op::from_head(head).map(drop),)*
                _ => Ok(()),
            }
        };
    }
    if op == Op::GetObject {
        byte_ranges::requested(head)?;
    }
    parse! {
        abort_multipart_upload AbortMultipartUpload;
        complete_multipart_upload CompleteMultipartUpload;
        copy_object CopyObject;
        create_multipart_upload CreateMultipartUpload;
        delete_object DeleteObject;
        get_object GetObject;
        get_object_attributes GetObjectAttributes;
        list_buckets ListBuckets;
        list_multipart_uploads ListMultipartUploads;
        list_object_versions ListObjectVersions;
        list_objects ListObjects;
        list_objects_v2 ListObjectsV2;
        list_parts ListParts;
        put_object PutObject;
        upload_part UploadPart;
        upload_part_copy UploadPartCopy;
    }
}
