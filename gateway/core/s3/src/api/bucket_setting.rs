//! `GET`, `PUT` and `DELETE` of a bucket's settings, such as `/bucket?cors`.
//!
//! Stored settings have the element names of S3, so one pair of functions reads and renders all of
//! them.

use cairn_objects::settings::{BucketPolicy, Document, Kind, Setting};
use http::StatusCode;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::reply;
use super::{Response, acl, lifecycle};
use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::op::Op;
use crate::target;
use crate::xml::read;
use crate::xml::write::{self, Writer};

/// The name of the type of a grantee in stored settings. It is an attribute in XML.
const GRANTEE_TYPE: &str = "@type";

/// The header with which `PutBucketPolicy` and `DeleteBucketPolicy` switch a bucket from MinIO to [`AWS_MEANING`].
pub const POLICY_MEANING: &str = "x-cairn-policy-meaning";
/// The only value of [`POLICY_MEANING`].
pub const AWS_MEANING: &str = "aws";

/// The settings with operations of their own, and one that clients do not see.
const APART: [Kind; 3] = [Kind::BucketAcl, Kind::Inventories, Kind::ImportSource];

/// An XML document of a client.
pub(super) struct Xml<'d>(pub(super) &'d [u8]);

impl Document for Xml<'_> {
    fn read<T: DeserializeOwned>(&self, root: &str) -> Result<T, S3Error> {
        read::document(self.0, root)
    }
}

/// Returns the setting that an operation reads, stores or deletes.
#[must_use]
pub fn kind_of(op: Op) -> Option<Kind> {
    let &[parameter] = op.selectors() else {
        return None;
    };
    let mut kinds = Kind::ALL.iter().copied();
    let is_own = |kind: &Kind| !APART.contains(kind) && kind.parameter() == parameter;
    kinds.find(|kind| op.kind() == target::Kind::Bucket && is_own(kind))
}

/// Parses a setting from the document of a request, and from its headers if they belong to the setting.
///
/// # Errors
/// `MalformedXML` with the position, or the error that S3 has for an invalid value.
pub fn parse(kind: Kind, head: &Head, document: &[u8]) -> Result<Setting, S3Error> {
    if kind == Kind::BucketPolicy {
        return parse_policy(document).map(Setting::BucketPolicy);
    }
    let mut setting = kind.read(&Xml(document))?;
    if let Setting::Lifecycle(lifecycle) = &mut setting {
        lifecycle::read_minimum(lifecycle, head)?;
    }
    Ok(setting)
}

/// Reads a bucket policy. The object service checks its content.
fn parse_policy(document: &[u8]) -> Result<BucketPolicy, S3Error> {
    match std::str::from_utf8(document) {
        Ok("") => Err(S3Error::new(Code::MissingRequestBodyError)),
        Ok(text) => Ok(BucketPolicy {
            text: text.to_owned(),
        }),
        Err(error) => {
            let message = format!("The policy is not valid UTF-8: {error}.");
            Err(S3Error::because(Code::MalformedPolicy, message))
        }
    }
}

/// Renders a setting.
///
/// # Errors
/// `InternalError` for a setting that JSON cannot represent, which is a bug.
pub fn render(setting: &Setting) -> Result<Response, S3Error> {
    if let Setting::BucketPolicy(policy) = setting {
        return Ok(reply::json(policy.text.clone()));
    }
    let json = match setting {
        Setting::Lifecycle(lifecycle) => Setting::Lifecycle(lifecycle.document()).to_json(),
        Setting::Notification(rules) => Setting::Notification(rules.document()).to_json(),
        other => other.to_json(),
    };
    let json = json.map_err(|_| S3Error::new(Code::InternalError))?;
    let root = setting.kind().root();
    let document = write::document(root, |xml| write_content(xml, &json));
    Ok(with_headers(setting, reply::xml(document)))
}

/// Adds what a setting has outside of its document.
fn with_headers(setting: &Setting, mut response: Response) -> Response {
    if let Setting::Lifecycle(lifecycle) = setting {
        lifecycle::show_minimum(lifecycle, response.headers_mut());
    }
    response
}

/// Responds to a `PUT`, with the status that S3 has for it.
#[must_use]
pub fn stored(setting: &Setting) -> Response {
    let response = reply::empty(match setting.kind() {
        Kind::Tagging | Kind::BucketPolicy => StatusCode::NO_CONTENT,
        _ => StatusCode::OK,
    });
    with_headers(setting, response)
}

/// Writes the fields of an object as elements, and a list as one element for each item.
pub(super) fn write_content(xml: &mut Writer, json: &Value) {
    let fields = json.as_object().into_iter().flatten();
    for (name, value) in fields.filter(|(name, _)| *name != GRANTEE_TYPE) {
        match value {
            Value::Array(items) => items.iter().for_each(|item| write_element(xml, name, item)),
            single => write_element(xml, name, single),
        }
    }
}

fn write_element(xml: &mut Writer, name: &str, value: &Value) {
    let content = |xml: &mut Writer| write_content(xml, value);
    let grantee = value.get(GRANTEE_TYPE).and_then(Value::as_str);
    match (value.as_str(), grantee) {
        (Some(text), _) => xml.text(name, text),
        (None, Some(kind)) => xml.nest_with(name, acl::attributes_of(kind), content),
        (None, None) => xml.nest(name, content),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::head;

    fn put(headers: &[(&str, &str)]) -> Head {
        head("PUT", "/b", headers)
    }

    #[test]
    fn the_minimum_length_of_a_lifecycle_is_in_a_header() {
        const NAME: &str = "x-amz-transition-default-minimum-object-size";
        let document = "<LifecycleConfiguration><Rule><Filter/><Status>Enabled</Status><Expiration><Days>1</Days>\
                        </Expiration></Rule></LifecycleConfiguration>";
        for (sent, shown) in [
            (None, "all_storage_classes_128K"),
            (Some("varies_by_storage_class"), "varies_by_storage_class"),
        ] {
            let headers: Vec<_> = sent.map(|value| (NAME, value)).into_iter().collect();
            let setting = parse(Kind::Lifecycle, &put(&headers), document.as_bytes()).unwrap();
            for response in [render(&setting).unwrap(), stored(&setting)] {
                assert_eq!(response.headers().get(NAME).unwrap(), shown);
                assert!(!text(&response).contains("Minimum"));
            }
        }
        let headers = [(NAME, "none")];
        assert!(parse(Kind::Lifecycle, &put(&headers), document.as_bytes()).is_err());
    }

    fn text(response: &Response) -> &str {
        std::str::from_utf8(response.body()).unwrap()
    }

    /// Parses a document with this content and renders it again.
    fn assert_kept(kind: Kind, content: &str) {
        let root = kind.root();
        let document = format!("\u{feff}<{root} xmlns=\"a\">\r\n{content}\n</{root}>");
        let setting = parse(kind, &put(&[]), document.as_bytes()).unwrap();
        let rendered = render(&setting).unwrap();
        let end = match content {
            "" => "/>".to_owned(),
            _ => format!(">{content}</{root}>"),
        };
        let whole = format!(
            "{}<{root} xmlns=\"{}\"{end}",
            write::DECLARATION,
            crate::xml::NAMESPACE
        );
        assert_eq!(text(&rendered), whole);
    }

    #[test]
    fn documents_keep_their_content() {
        for (kind, content) in [
            (
                Kind::Cors,
                "<CORSRule><AllowedMethod>GET</AllowedMethod><AllowedMethod>PUT</AllowedMethod>\
                 <AllowedOrigin>https://a.example</AllowedOrigin><MaxAgeSeconds>60</MaxAgeSeconds></CORSRule>\
                 <CORSRule><AllowedHeader>*</AllowedHeader><AllowedMethod>GET</AllowedMethod>\
                 <AllowedOrigin></AllowedOrigin></CORSRule>",
            ),
            (
                Kind::Tagging,
                "<TagSet><Tag><Key>a b</Key><Value> c </Value></Tag></TagSet>",
            ),
            (Kind::Tagging, "<TagSet></TagSet>"),
            (
                Kind::Website,
                "<ErrorDocument><Key>error.html</Key></ErrorDocument>\
                 <IndexDocument><Suffix>index.html</Suffix></IndexDocument>\
                 <RoutingRules><RoutingRule><Condition><KeyPrefixEquals>a/</KeyPrefixEquals></Condition>\
                 <Redirect><ReplaceKeyPrefixWith></ReplaceKeyPrefixWith></Redirect></RoutingRule>\
                 <RoutingRule><Redirect><HostName>b.example</HostName></Redirect></RoutingRule></RoutingRules>",
            ),
            (
                Kind::Notification,
                "<QueueConfiguration><Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event>\
                 <Filter><S3Key><FilterRule><Name>Prefix</Name><Value>a/</Value></FilterRule></S3Key></Filter>\
                 <Id>one</Id><Queue>arn:cairn:sqs::a:webhook</Queue></QueueConfiguration>\
                 <QueueConfiguration><Event>s3:ObjectAcl:Put</Event><Id>two</Id><Queue>b</Queue></QueueConfiguration>",
            ),
            (Kind::Notification, ""),
            (
                Kind::BucketLogging,
                "<LoggingEnabled><TargetBucket>logs</TargetBucket><TargetGrants><Grant>\
                 <Grantee xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:type=\"CanonicalUser\">\
                 <ID>a</ID></Grantee><Permission>READ</Permission></Grant></TargetGrants>\
                 <TargetObjectKeyFormat><SimplePrefix></SimplePrefix></TargetObjectKeyFormat>\
                 <TargetPrefix>a/</TargetPrefix></LoggingEnabled>",
            ),
            (Kind::BucketLogging, ""),
            (
                Kind::Lifecycle,
                "<Rule><Filter></Filter><ID>a b</ID><Status>Enabled</Status><Transition><Days>0</Days>\
                 <StorageClass>GLACIER</StorageClass></Transition><Transition><Days>9</Days>\
                 <StorageClass>DEEP_ARCHIVE</StorageClass></Transition></Rule>\
                 <Rule><Expiration><Days>5</Days></Expiration><Filter><Prefix> a</Prefix></Filter><ID>b</ID>\
                 <Status>Disabled</Status></Rule>",
            ),
            (
                Kind::DefaultStorageClass,
                "<DefaultStorageClass>INTELLIGENT_TIERING</DefaultStorageClass>",
            ),
            (
                Kind::PublicAccessBlock,
                "<BlockPublicAcls>true</BlockPublicAcls><BlockPublicPolicy>true</BlockPublicPolicy>\
                 <IgnorePublicAcls>false</IgnorePublicAcls><RestrictPublicBuckets>false</RestrictPublicBuckets>",
            ),
        ] {
            assert_kept(kind, content);
        }
    }

    #[test]
    fn a_malformed_document_is_refused_with_its_position() {
        for (content, message) in [
            ("", "missing element `CORSRule`"),
            (
                "<CORSRule>\n<AllowedMethod>GET</AllowedMethod></CORSRule>",
                "missing element `AllowedOrigin`",
            ),
            (
                "<CORSRule>\n  <Origin>*</Origin></CORSRule>",
                "line 2, column 3: unknown element `Origin`",
            ),
        ] {
            let document = format!("<CORSConfiguration>{content}</CORSConfiguration>");
            let refused = parse(Kind::Cors, &put(&[]), document.as_bytes()).unwrap_err();
            assert_eq!(refused.code(), Code::MalformedXML);
            let has = refused.message().contains("line ") && refused.message().contains(message);
            assert!(has, "{refused}");
        }
    }

    #[test]
    fn each_setting_has_its_operations() {
        let kinds = Kind::ALL.iter().filter(|kind| !APART.contains(kind));
        for kind in kinds {
            let ops = Op::all().filter(|op| kind_of(*op) == Some(*kind));
            let methods: Vec<&str> = ops
                .inspect(|op| assert!(op.is_built()))
                .map(Op::method)
                .collect();
            // A client deletes notifications and access logs by putting an empty configuration, and the default
            // class by putting `STANDARD`.
            let expected: &[&str] = match kind {
                Kind::Notification | Kind::DefaultStorageClass | Kind::BucketLogging => {
                    &["GET", "PUT"]
                }
                _ => &["DELETE", "GET", "PUT"],
            };
            assert_eq!(methods, expected, "{kind:?}");
        }
        assert_eq!(kind_of(Op::GetObjectTagging), None);
        assert_eq!(kind_of(Op::ListObjects), None);
    }
}
