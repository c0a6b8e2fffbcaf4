//! The volume of a single-drive MinIO: `xl.meta`, part files, bucket settings and IAM records.
//!
//! Each piece of the input begins with a byte that says what it is: the content of an object, one of its version records,
//! or one of MinIO's own documents. The checksum of `xl.meta` is computed, and so is an ETag that consists of `$`.

use std::path::Path;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use cairn_digest::Md5;
use cairn_minio::{Volume, VolumeSource};
use cairn_remote::s3::{LocalStore as _, Payload};
use cairn_s3::S3Error;
use cairn_s3::client::StoredVersion;
use futures_util::TryStreamExt as _;
use rmpv::Value;
use serde_json::json;
use twox_hash::XxHash64;

use crate::input::{filled, joined, pieces};
use crate::request::{self, NOW};
use crate::{Verdict, block_on};

const CONTENT: u8 = b'c';
const RECORD: u8 = b'r';
/// The whole list of versions, instead of its records.
const LIST: u8 = b'l';
/// What follows the checksum in `xl.meta`, instead of the content.
const INLINE: u8 = b'i';
/// The keys of MinIO's documents below its system folder.
const DOCUMENTS: [(u8, &str); 5] = [
    (b'b', "buckets/photos/.metadata.bin"),
    (b'g', "config/config.json"),
    (b'p', "config/iam/policies/a/policy.json"),
    (b's', "config/iam/service-accounts/a/identity.json"),
    (b'u', "config/iam/users/a/identity.json"),
];
const FORMAT: &str = r#"{"version":"1","format":"xl-single","xl":{"version":"3"}}"#;
const ETAG: &str = "$$$$$$$$$$$$$$$$$$$$$$$$$$$$$$$$";
const BLOCK_LEN: usize = 16;
const PART_FILE: &str = "photos/key/01010101-0101-0101-0101-010101010101/part.1";

fn map(fields: &[(&str, Value)]) -> Value {
    let entry = |(name, value): &(&str, Value)| ((*name).into(), value.clone());
    Value::Map(fields.iter().map(entry).collect())
}

fn encode(values: &[Value]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for value in values {
        rmpv::encode::write_value(&mut bytes, value).expect("a vector grows");
    }
    bytes
}

/// Returns the record of a version. Only the version with the ID 0 has its content inline.
fn record(id: u8, length: usize, headers: &[(&str, Value)], internal: &[(&str, Value)]) -> Vec<u8> {
    let object = map(&[
        ("ID", Value::Binary(vec![id; 16])),
        ("DDir", Value::Binary(vec![1; 16])),
        ("EcM", 1.into()),
        ("EcBSize", BLOCK_LEN.into()),
        ("CSumAlgo", 1.into()),
        ("Size", length.into()),
        ("PartNums", Value::Array(vec![1.into()])),
        ("PartSizes", Value::Array(vec![length.into()])),
        ("MTime", 1_772_366_400_000_000_000_u64.into()),
        ("MetaSys", map(internal)),
        (
            "MetaUsr",
            map(&[headers, &[("etag", ETAG.into())]].concat()),
        ),
    ]);
    encode(&[map(&[("Type", 1.into()), ("V2Obj", object)])])
}

fn list_of(records: &[&[u8]], content: &[u8]) -> Vec<u8> {
    let etag = hex::encode(Md5::of(content));
    let mut list = encode(&[3.into(), 3.into(), records.len().into()]);
    for record in records {
        let record = filled(record, ETAG, etag.as_bytes());
        list.extend(encode(&[Value::Nil, record.into()]));
    }
    list
}

fn blocks_of(content: &[u8]) -> Vec<u8> {
    let block = |bytes: &[u8]| [&[0; 32][..], bytes].concat();
    content.chunks(BLOCK_LEN).flat_map(block).collect()
}

fn inline_of(content: &[u8]) -> Vec<u8> {
    encode(&[1.into(), map(&[("null", blocks_of(content).into())])])
}

fn xl_meta(list: &[u8], inline: &[u8]) -> Vec<u8> {
    let sum = XxHash64::oneshot(0, list) & u64::from(u32::MAX);
    let versions = encode(&[list.into(), sum.into()]);
    [b"XL2 \x01\x00\x03\x00", &versions[..], inline].concat()
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let piece = |kind: u8, bytes: &[u8]| [&[kind], bytes].concat();
    let content = b"the content of an object";
    let headers = [
        ("content-type", "text/plain".into()),
        ("X-Amz-Meta-A", "b".into()),
        ("X-Amz-Tagging", "a=b".into()),
        ("x-amz-object-lock-legal-hold", "ON".into()),
    ];
    let checksum = [("x-minio-internal-crc", vec![8_u8, 1, 2, 3, 4].into())];
    let inline = record(0, content.len(), &headers, &checksum);
    let purged = [("x-minio-internal-purgestatus", "".into())];
    let in_file = record(2, content.len(), &[], &purged);
    let marker = map(&[("ID", Value::Binary(vec![3; 16])), ("MTime", 5.into())]);
    let marker = encode(&[map(&[("Type", 2.into()), ("DelObj", marker)])]);
    let object = |pieces: &[Vec<u8>]| joined(&[&[piece(CONTENT, content)], pieces].concat());

    let policy = json!({ "Statement": [{ "Effect": "Deny", "Principal": { "AWS": ["*"] } }] });
    let lifecycle =
        "<LifecycleConfiguration><ExpiryUpdatedAt>1</ExpiryUpdatedAt></LifecycleConfiguration>";
    let settings = encode(&[map(&[
        ("PolicyConfigJSON", policy.to_string().into()),
        ("LifecycleConfigXML", lifecycle.into()),
    ])]);
    let claims = json!({ "sessionPolicy": STANDARD.encode(policy.to_string()) });
    let token = format!("a.{}.c", URL_SAFE_NO_PAD.encode(claims.to_string()));
    let credentials = json!({ "credentials": {
        "parentUser": "ann", "secretKey": "a", "status": "on", "sessionToken": token,
    } });
    let configuration = json!({ "api": { "_": [{ "key": "cors_allow_origin", "value": "*" }] } });
    vec![
        object(&[piece(RECORD, &inline)]),
        object(&[piece(RECORD, &in_file), piece(RECORD, &marker)]),
        object(&[
            piece(LIST, &list_of(&[&inline], content)),
            piece(INLINE, &inline_of(content)),
        ]),
        piece(b'b', &[&[1, 0, 1, 0][..], &settings].concat()),
        piece(b'g', configuration.to_string().as_bytes()),
        piece(b'p', json!({ "Policy": policy }).to_string().as_bytes()),
        piece(b's', credentials.to_string().as_bytes()),
        piece(b'u', credentials.to_string().as_bytes()),
    ]
}

fn write(root: &Path, name: &str, bytes: &[u8]) {
    let path = root.join(name);
    std::fs::create_dir_all(path.parent().unwrap_or(root))
        .and_then(|()| std::fs::write(&path, bytes))
        .expect("a temporary file can be written");
}

pub(crate) fn check(input: &[u8]) -> Verdict {
    let all = |kind: u8| pieces(input).filter_map(move |piece| piece.strip_prefix(&[kind]));
    let folder = tempfile::tempdir().expect("a temporary directory");
    let root = folder.path();
    write(root, ".minio.sys/format.json", FORMAT.as_bytes());
    std::fs::create_dir_all(root.join(".minio.sys/config/iam")).expect("a temporary folder");
    for (kind, key) in DOCUMENTS {
        if let Some(document) = all(kind).next() {
            let list = list_of(&[&record(0, document.len(), &[], &[])], document);
            let file = xl_meta(&list, &inline_of(document));
            write(root, &format!(".minio.sys/{key}/xl.meta"), &file);
        }
    }
    let content = all(CONTENT).next().unwrap_or_default();
    let records: Vec<&[u8]> = all(RECORD).collect();
    let list = all(LIST).next().map(<[u8]>::to_vec);
    let list = list.unwrap_or_else(|| list_of(&records, content));
    let inline = all(INLINE).next().map(<[u8]>::to_vec);
    let inline = inline.unwrap_or_else(|| inline_of(content));
    write(root, "photos/key/xl.meta", &xl_meta(&list, &inline));
    write(root, PART_FILE, &blocks_of(content));

    let volume = Arc::new(Volume::open(root).expect("a valid format"));
    let configuration = volume.configuration();
    let Ok(survey) = volume.survey() else {
        return Verdict::Refused;
    };
    let source = VolumeSource::new(volume, survey.keys);
    let imported = block_on(import(&source)).expect("a surveyed volume can be imported");
    assert_eq!(imported, (survey.versions, survey.bytes));
    Verdict::accepted_if(configuration.is_ok())
}

/// Reads all versions as an import does. Returns their number and their bytes.
async fn import(source: &VolumeSource) -> Result<(u64, u64), S3Error> {
    let get = async |key: Option<&str>, query: &str| {
        let head = request::head(format!("GET /?{query}").as_bytes()).expect("a valid head");
        source.respond("photos", key, &head, NOW).await
    };
    get(None, "policy").await?;
    source.check_complete("photos").await?;
    let versions = source.versions("photos", "key").await?;
    for version in &versions {
        let id = version.version_id.as_deref().expect("an ID");
        let is_same = |other: &&StoredVersion| other.version_id == version.version_id;
        if version.is_delete_marker || versions.iter().filter(is_same).count() > 1 {
            continue;
        }
        get(Some("key"), &format!("tagging&versionId={id}")).await?;
        let response = get(Some("key"), &format!("versionId={id}")).await?;
        let Payload::Stream(length, blocks) = response.into_body() else {
            panic!("the version {id} is listed, but not found");
        };
        let blocks: Vec<_> = blocks.try_collect().await.expect("the surveyed bytes");
        let read = blocks.concat().len() as u64;
        assert_eq!((length, read), (version.length, version.length));
    }
    let bytes = versions.iter().map(|version| version.length).sum();
    Ok((versions.len() as u64, bytes))
}
