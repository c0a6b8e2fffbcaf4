//! The XML documents of requests, and the listings of other stores.
//!
//! The input is a document, whose root element selects the parser.

mod examples;

use std::fmt::Debug;

use cairn_model::limits::BUCKET_SETTING_LEN_MAX;
use cairn_objects::settings::{Kind, Settings};
use cairn_s3::api::create_bucket::CreateBucket;
use cairn_s3::api::delete_objects::DeleteObjects;
use cairn_s3::api::{
    Response, acl, bucket_setting, bucket_versioning, complete_multipart_upload, configuration,
    control, inventory, object_lock, object_tagging, restore_object, update_object_encryption,
};
use cairn_s3::{Head, Op, S3Error, client};

use crate::Verdict;
use crate::request::{self, check_refusal};

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let document = |(root, content): &(&str, &str)| {
        let namespace = cairn_s3::xml::NAMESPACE;
        format!("<{root} xmlns=\"{namespace}\">{content}</{root}>").into_bytes()
    };
    examples::ALL.iter().map(document).collect()
}

pub(crate) fn check(input: &[u8]) -> Verdict {
    let text = String::from_utf8_lossy(input);
    let mut words = text.split(|letter: char| !letter.is_ascii_alphabetic());
    let root = words.find(|word| examples::ALL.iter().any(|(root, _)| root == word));
    let parsed = parse(root.unwrap_or("Tagging"), input);
    Verdict::accepted_if(parsed.inspect_err(check_refusal).is_ok())
}

fn head() -> Head {
    request::head(b"PUT /bucket").expect("a valid head")
}

fn parse(root: &str, document: &[u8]) -> Result<(), S3Error> {
    match root {
        "AccessControlPolicy" => acl::from_request(&head(), document).map(drop),
        "CompleteMultipartUpload" => {
            let parts = complete_multipart_upload::parse_parts(document)?;
            assert!(!parts.is_empty());
            assert!(parts.is_sorted_by(|one, next| one.number < next.number));
            Ok(())
        }
        "CreateBucketConfiguration" => CreateBucket::from_document(document).map(drop),
        "Delete" => {
            let count = DeleteObjects::parse(document)?.objects.len();
            assert!((1..=1_000).contains(&count));
            Ok(())
        }
        "InventoryConfiguration" => round_trip(
            document,
            |document| inventory::parse(document, "daily"),
            |inventory| inventory::render(inventory).ok(),
        ),
        "LegalHold" => round_trip(document, object_lock::parse_legal_hold, |is_on| {
            Some(object_lock::render_legal_hold(*is_on))
        }),
        "ListBucketResult" | "ListVersionsResult" => {
            drop(client::Failure::find(200, |_| None, document));
            // The fault of another store is not one of the client.
            let page = client::parse_page(document).map(drop);
            page.map_err(|_| cairn_s3::Code::MalformedXML.into())
        }
        "ObjectEncryption" => update_object_encryption::parse(document).map(drop),
        "ObjectLockConfiguration" => {
            round_trip(document, object_lock::parse_configuration, |default| {
                Some(object_lock::render_configuration(*default))
            })
        }
        "RequestPaymentConfiguration" => {
            configuration::check_unchanged(Op::PutBucketRequestPayment, document)
        }
        "RestoreRequest" => restore_object::check(document),
        "Retention" => round_trip(document, object_lock::parse_retention, |retention| {
            retention.map(object_lock::render_retention)
        }),
        "TagResourceRequest" => control::new_tags(document).map(drop),
        "Tagging" => {
            let of_object = round_trip(document, object_tagging::parse, |tags| {
                Some(object_tagging::render(tags))
            });
            parse_setting(Kind::Tagging, document).or(of_object)
        }
        "VersioningConfiguration" => round_trip(document, bucket_versioning::parse, |status| {
            Some(bucket_versioning::render(Some(*status)))
        }),
        _ => {
            let kind = Kind::ALL.iter().find(|kind| kind.root() == root);
            parse_setting(*kind.expect("the root of a setting"), document)
        }
    }
}

/// What was accepted is rendered as a document that is accepted too, and that means the same.
fn round_trip<T: PartialEq + Debug>(
    document: &[u8],
    parse: impl Fn(&[u8]) -> Result<T, S3Error>,
    render: impl Fn(&T) -> Option<Response>,
) -> Result<(), S3Error> {
    let value = parse(document)?;
    if let Some(rendered) = render(&value).map(Response::into_body) {
        let again = parse(&rendered);
        assert_eq!(again.as_ref().ok(), Some(&value), "{rendered:?} {again:?}");
    }
    Ok(())
}

/// A setting also survives being stored.
fn parse_setting(kind: Kind, document: &[u8]) -> Result<(), S3Error> {
    let head = head();
    let parse = |document: &[u8]| bucket_setting::parse(kind, &head, document);
    let setting = parse(document)?;
    let row = setting.to_json().expect("a setting is JSON").to_string();
    assert!(row.len() <= BUCKET_SETTING_LEN_MAX);
    let mut settings = Settings::default();
    let added = settings.add(kind.number(), row.as_bytes());
    assert_eq!((added, settings.get(kind)), (Ok(()), Some(setting)));
    round_trip(document, parse, |setting| {
        Some(bucket_setting::render(setting).expect("a setting can be rendered"))
    })
}
