//! The rules of the table, each with an example that it allows and one that it denies.

use serde_json::{Value, json};

use super::callers::Caller;
use super::plain::{Plain, Verb};

pub(super) const ADDRESS: &str = "address range";
pub(super) const DENIED_READ: &str = "Deny of s3:GetObject";
pub(super) const ENCRYPTION: &str = "required encryption";

const BUCKET: &str = "arn:aws:s3:::bucket";
const OBJECTS: &str = "arn:aws:s3:::bucket/*";
const OPEN: &str = "arn:aws:s3:::bucket/open/*";
const CLOSED: &str = "arn:aws:s3:::bucket/closed/*";
const LISTING: [&str; 2] = ["s3:ListBucket", "s3:ListBucketVersions"];
const KEY_ID: &str = "s3:x-amz-server-side-encryption-aws-kms-key-id";

const ON_OBJECTS: &[Verb] = &[Verb::Read, Verb::Write, Verb::Copy, Verb::Delete, Verb::Tag];
const WRITING: &[Verb] = &[Verb::Write, Verb::Copy];
const EVERYTHING: &[Plain] = &[
    Plain::Get,
    Plain::List,
    Plain::Put,
    Plain::Copy,
    Plain::Delete,
    Plain::Tag,
];

/// How an object is encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encryption {
    None,
    S3,
    /// With one of the names of a key.
    Kms(&'static str),
}

/// The circumstances of a request. The attributes are those of the object that it reads, and of the one that it writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Example {
    pub(super) folder: &'static str,
    /// The second byte of the client's address.
    pub(super) network: u8,
    pub(super) is_secure: bool,
    /// The value of the tag `class`.
    pub(super) tag: Option<&'static str>,
    pub(super) encryption: Encryption,
    pub(super) is_public: bool,
    /// Whether a write asks for a new key, and finds one. Otherwise it replaces an object.
    pub(super) is_conditional: bool,
    /// Whether the existing object has a legal hold.
    pub(super) is_held: bool,
}

const USUAL: Example = Example {
    folder: "open",
    network: 1,
    is_secure: true,
    tag: None,
    encryption: Encryption::None,
    is_public: false,
    is_conditional: false,
    is_held: false,
};

/// What an administrator changes between the allowed and the denied example. The caller has its tokens and sessions by then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Withdrawal {
    AccessKey,
    Policy,
    Quota,
}

#[derive(Clone, Debug)]
pub(super) struct Rule {
    pub(super) name: &'static str,
    pub(super) caller: Caller,
    /// The statements about S3 in the policy of the caller.
    pub(super) grants: Vec<Value>,
    /// The statements of the bucket policy, which apply to everybody.
    pub(super) restrictions: Vec<Value>,
    /// Further settings of the bucket: the query and the document.
    pub(super) settings: &'static [(&'static str, &'static str)],
    pub(super) withdrawal: Option<Withdrawal>,
    pub(super) allowed: Example,
    pub(super) denied: Example,
    /// The entry points that are tried.
    pub(super) verbs: &'static [Verb],
    /// If this is not empty, only the entry points with these names are tried.
    pub(super) only: &'static [&'static str],
    /// The plain requests that must tell the two examples apart.
    pub(super) refuses: &'static [Plain],
}

fn allow(actions: Value, resources: Value) -> Value {
    json!({ "Effect": "Allow", "Action": actions, "Resource": resources })
}

fn deny(actions: Value, resources: Value) -> Value {
    json!({ "Effect": "Deny", "Action": actions, "Resource": resources })
}

fn when(mut statement: Value, condition: Value) -> Value {
    statement["Condition"] = condition;
    statement
}

fn deny_writes(condition: Value) -> Vec<Value> {
    vec![when(deny(json!("s3:PutObject"), json!(OBJECTS)), condition)]
}

/// Returns a rule that allows everything. Its examples differ in their folder.
fn rule(name: &'static str, verbs: &'static [Verb], refuses: &'static [Plain]) -> Rule {
    Rule {
        name,
        caller: Caller::User,
        grants: vec![allow(json!("s3:*"), json!([BUCKET, OBJECTS]))],
        restrictions: Vec::new(),
        settings: &[],
        withdrawal: None,
        allowed: USUAL,
        denied: Example {
            folder: "closed",
            ..USUAL
        },
        verbs,
        only: &[],
        refuses,
    }
}

fn confined_to(folder: &str) -> Vec<Value> {
    let prefix = json!({ "StringLike": { "s3:prefix": format!("{folder}/*") } });
    vec![
        allow(json!("s3:*"), json!(format!("{BUCKET}/{folder}/*"))),
        when(allow(json!(LISTING), json!(BUCKET)), prefix),
    ]
}

/// Returns the rule under which each kind of caller is tried.
pub(super) fn one_folder() -> Rule {
    Rule {
        grants: confined_to("open"),
        ..rule("one folder", Verb::ON_CONTENTS, EVERYTHING)
    }
}

/// Returns a rule that refuses nothing.
pub(super) fn unrestricted() -> Rule {
    rule("no restriction", Verb::ON_CONTENTS, EVERYTHING)
}

pub(super) fn all() -> Vec<Rule> {
    [
        on_actions(),
        on_names(),
        on_clients(),
        on_encryption(),
        on_attributes(),
        withdrawn(),
    ]
    .concat()
}

fn on_actions() -> Vec<Rule> {
    let with_open = |actions: Value| {
        vec![
            allow(json!("s3:*"), json!([BUCKET, OPEN])),
            allow(actions, json!(CLOSED)),
        ]
    };
    let changing = &[Verb::Write, Verb::Copy, Verb::Delete, Verb::Tag];
    vec![
        Rule {
            grants: with_open(json!("s3:Get*")),
            ..rule(
                "read-only",
                changing,
                &[Plain::Put, Plain::Copy, Plain::Delete, Plain::Tag],
            )
        },
        Rule {
            grants: with_open(json!("s3:PutObject")),
            ..rule(
                "drop box",
                &[Verb::Read, Verb::Write, Verb::Copy],
                &[Plain::Get, Plain::Copy],
            )
        },
        Rule {
            restrictions: vec![deny(json!("s3:Delete*"), json!(CLOSED))],
            ..rule(
                "no delete",
                &[Verb::Copy, Verb::Delete],
                &[Plain::Move, Plain::Delete, Plain::DeleteVersion],
            )
        },
        Rule {
            restrictions: vec![deny(json!("s3:GetObject"), json!(CLOSED))],
            ..rule(
                DENIED_READ,
                &[Verb::Read, Verb::Copy],
                &[Plain::Get, Plain::Copy],
            )
        },
        Rule {
            caller: Caller::Anonymous,
            only: &["GET of the past", "GET in a snapshot"],
            grants: vec![allow(json!("s3:GetObject*"), json!(OPEN))],
            ..rule(
                "public objects without a listing",
                &[Verb::Read],
                &[Plain::Get],
            )
        },
    ]
}

fn on_names() -> Vec<Rule> {
    let closed = json!({ "StringLike": { "s3:prefix": "closed/*" } });
    vec![
        Rule {
            restrictions: vec![deny(json!("s3:*"), json!(CLOSED))],
            ..rule(
                "Deny of s3:* on a folder",
                ON_OBJECTS,
                &[Plain::Get, Plain::Put, Plain::Delete, Plain::Tag],
            )
        },
        Rule {
            restrictions: vec![when(deny(json!("s3:ListBucket"), json!(BUCKET)), closed)],
            ..rule(
                "Deny of s3:ListBucket for a prefix",
                &[Verb::List, Verb::Delete],
                &[Plain::List],
            )
        },
        Rule {
            grants: confined_to("${aws:username}"),
            ..rule("home folder", Verb::ON_CONTENTS, EVERYTHING)
        },
    ]
}

fn on_clients() -> Vec<Rule> {
    let unless = |condition| {
        vec![when(
            deny(json!("s3:*"), json!([BUCKET, OBJECTS])),
            condition,
        )]
    };
    vec![
        Rule {
            restrictions: unless(json!({ "NotIpAddress": { "aws:SourceIp": "10.1.0.0/16" } })),
            denied: Example {
                network: 2,
                ..USUAL
            },
            ..rule(ADDRESS, Verb::ALL, EVERYTHING)
        },
        Rule {
            restrictions: unless(json!({ "Bool": { "aws:SecureTransport": "false" } })),
            denied: Example {
                is_secure: false,
                ..USUAL
            },
            ..rule("TLS only", Verb::ALL, EVERYTHING)
        },
    ]
}

fn on_encryption() -> Vec<Rule> {
    let with = |encryption| Example {
        encryption,
        ..USUAL
    };
    let arn = |key: &str| format!("arn:aws:kms:us-east-1:000000000001:key/{key}");
    let refuses = &[Plain::Put, Plain::Copy];
    vec![
        Rule {
            restrictions: deny_writes(
                json!({ "Null": { "s3:x-amz-server-side-encryption": "true" } }),
            ),
            allowed: with(Encryption::S3),
            denied: USUAL,
            ..rule(ENCRYPTION, WRITING, refuses)
        },
        Rule {
            restrictions: deny_writes(json!({ "StringNotEquals": { KEY_ID: arn("new") } })),
            allowed: with(Encryption::Kms("alias/new")),
            denied: with(Encryption::Kms("old")),
            ..rule("required KMS key", WRITING, refuses)
        },
        Rule {
            restrictions: deny_writes(json!({ "StringEquals": { KEY_ID: arn("old") } })),
            allowed: with(Encryption::Kms("new")),
            denied: with(Encryption::Kms("alias/old")),
            ..rule("denied KMS key", WRITING, refuses)
        },
    ]
}

fn on_attributes() -> Vec<Rule> {
    const BLOCK: &str = "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>";
    const RETENTION: &str = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
        <Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>";
    let tagged = |tag| Example {
        tag: Some(tag),
        ..USUAL
    };
    let deny_secret = |actions: [&str; 2], key: &str| {
        let condition = json!({ "StringEquals": { format!("s3:{key}/class"): "secret" } });
        vec![when(deny(json!(actions), json!(OBJECTS)), condition)]
    };
    let overwrites = json!({ "Null": { "s3:if-none-match": "true" }, "Bool": { "s3:ObjectCreationOperation": "true" } });
    vec![
        Rule {
            restrictions: deny_writes(overwrites),
            allowed: Example {
                is_conditional: true,
                ..USUAL
            },
            denied: USUAL,
            ..rule(
                "required If-None-Match",
                WRITING,
                &[Plain::Put, Plain::Copy],
            )
        },
        Rule {
            settings: &[("publicAccessBlock", BLOCK)],
            denied: Example {
                is_public: true,
                ..USUAL
            },
            ..rule("BlockPublicAcls", WRITING, &[Plain::Put, Plain::Copy])
        },
        Rule {
            restrictions: deny_secret(["s3:GetObject", "s3:GetObjectVersion"], "ExistingObjectTag"),
            allowed: tagged("plain"),
            denied: tagged("secret"),
            ..rule(
                "tag that denies reading",
                &[Verb::Read, Verb::Copy],
                &[Plain::Get, Plain::Copy],
            )
        },
        Rule {
            restrictions: deny_secret(["s3:PutObject", "s3:PutObjectTagging"], "RequestObjectTag"),
            allowed: tagged("plain"),
            denied: tagged("secret"),
            ..rule(
                "tag that must not be set",
                &[Verb::Write, Verb::Copy, Verb::Tag],
                &[Plain::Put, Plain::Copy, Plain::Tag],
            )
        },
        Rule {
            settings: &[("object-lock", RETENTION)],
            denied: Example {
                is_held: true,
                ..USUAL
            },
            ..rule(
                "default retention and legal hold",
                &[Verb::Write, Verb::Copy, Verb::Delete],
                &[Plain::DeleteVersion],
            )
        },
    ]
}

fn withdrawn() -> Vec<Rule> {
    vec![
        Rule {
            withdrawal: Some(Withdrawal::AccessKey),
            ..rule("deactivated access key", Verb::ALL, EVERYTHING)
        },
        Rule {
            caller: Caller::ServiceAccount,
            withdrawal: Some(Withdrawal::Policy),
            ..rule(
                "policy removed from the user of a service account",
                Verb::ALL,
                EVERYTHING,
            )
        },
        Rule {
            withdrawal: Some(Withdrawal::Quota),
            ..rule("full quota", WRITING, &[Plain::Put, Plain::Copy])
        },
    ]
}
