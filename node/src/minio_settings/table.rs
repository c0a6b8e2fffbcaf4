//! The settings of MinIO that restrict access or protect data, and what Cairn does about each.
//!
//! A stored setting has the name of its variable here. The CORS origins have their own module. MinIO's other settings tune
//! performance, or name targets whose absence shows in the rules of a bucket. FTP and SFTP exist only as options, which Cairn
//! rejects, and Cairn always flushes, scrubs and uses secure ciphers.

use cairn_placement::advice::usual_coding;

use self::Treatment::{Honour, Refuse, Report, ReportUnless};
use self::When::{NotOn, Off, Other, Set, Unless};
use crate::settings::{ConsoleAddress, ServerSettings};

/// The values with which a setting restricts or protects.
#[derive(Clone, Copy)]
pub(super) enum When {
    /// Any value that does not mean "off".
    Set,
    /// Like `Set`, except for this value.
    Other(&'static str),
    /// Like `Set`, unless this switch of the same target is off.
    Unless(&'static str),
    Off,
    /// MinIO compares the value with `on`, so even `true` switches the feature off.
    NotOn,
}

/// What Cairn does about a setting. The texts tell the operator what to do.
#[derive(Clone, Copy)]
pub(super) enum Treatment {
    Honour(fn(&mut ServerSettings)),
    /// The first request could already do harm, so no store is created. An existing store gets an omission.
    Refuse(&'static str),
    /// The store gets an omission.
    Report(&'static str),
    /// Like `Report`, unless Cairn's own options have a substitute for the value.
    ReportUnless(fn(&ServerSettings, &str) -> bool, &'static str),
}

const IDENTITY: &str = "Set CAIRN_MINIO_IDENTITY=on with the provider's variables, or connect the provider with Cairn's own options";

/// Whether the options give a store at least the parity of a value such as `EC:2`.
fn has_parity(server: &ServerSettings, value: &str) -> bool {
    let coding = server.coding.or_else(|| usual_coding(server.dirs.len()));
    let wanted = value.strip_prefix("EC:").map(str::parse);
    matches!((coding, wanted), (Some(coding), Some(Ok(wanted))) if coding.parity() >= wanted)
}

/// A name that ends in `_*` stands for the settings of all named targets.
#[rustfmt::skip]
pub(super) const TABLE: &[(&[&str], When, Treatment)] = &[
    (&["MINIO_BROWSER"], Off, Honour(|server| server.serve.console_address = ConsoleAddress::Off)),
    (&["MINIO_KMS_AUTO_ENCRYPTION"], Set, Honour(|server| _ = server.serve.gateway.encrypts.get_or_insert(true))),
    (&["MINIO_API_ROOT_ACCESS"], NotOn,
        Refuse("Cairn cannot disable the root credentials. Give root a new, long secret key, and keep that key secret")),
    (&["MINIO_KMS_SECRET_KEY", "MINIO_KMS_SECRET_KEY_FILE", "MINIO_KMS_KES_ENDPOINT", "MINIO_KMS_SERVER"], Set,
        Refuse("Cairn protects its keys with a master key, which stays off the data disks if you supply it: set CAIRN_MASTER_KEY to the output of `openssl rand -hex 32` before the first start")),
    (&["MINIO_POLICY_PLUGIN_URL", "MINIO_POLICY_OPA_URL", "MINIO_IAM_OPA_URL"], Set,
        Refuse("Cairn asks no policy plugin, so users get all that their policies allow. Write the plugin's rules as IAM policies or bucket policies")),
    (&["MINIO_AUDIT_WEBHOOK_ENABLE", "MINIO_AUDIT_WEBHOOK_ENABLE_*", "MINIO_AUDIT_KAFKA_ENABLE", "MINIO_AUDIT_KAFKA_ENABLE_*",
        "MINIO_AUDIT_LOGGER_HTTP_ENDPOINT", "MINIO_AUDIT_LOGGER_HTTP_ENDPOINT_*"], Set,
        Refuse("Set CAIRN_AUDIT_LOG for changes, sign-ins and denials, and enable the access logs of buckets for other requests")),
    (&["MINIO_WORM"], Set, Refuse("Protect the buckets with Object Lock")),
    (&["MINIO_IDENTITY_OPENID_CONFIG_URL"], Unless("MINIO_IDENTITY_OPENID_ENABLE"),
        ReportUnless(|server, _| server.serve.gateway.identity_provider.is_some() || server.serve.console.provider.is_some(), IDENTITY)),
    (&["MINIO_IDENTITY_OPENID_CONFIG_URL_*"], Unless("MINIO_IDENTITY_OPENID_ENABLE"),
        Report("Add the provider with `cairn admin provider map`")),
    (&["MINIO_IDENTITY_OPENID_VENDOR", "MINIO_IDENTITY_OPENID_VENDOR_*"], Unless("MINIO_IDENTITY_OPENID_ENABLE"),
        Report("Cairn does not ask the provider for disabled users, whose credentials therefore work until they expire")),
    (&["MINIO_IDENTITY_LDAP_SERVER_ADDR"], Unless("MINIO_IDENTITY_LDAP_ENABLE"),
        ReportUnless(|server, _| server.serve.gateway.ldap.is_some(), IDENTITY)),
    (&["MINIO_IDENTITY_TLS_ENABLE", "MINIO_IDENTITY_PLUGIN_URL"], Set,
        Report("Cairn has no sign-in with client certificates or a plugin. Give these clients access keys, or use OpenID Connect")),
    (&["MINIO_ETCD_ENDPOINTS"], Set,
        Report("MinIO has kept its users and policies in etcd. Copy them with `mc admin cluster iam export` and `cairn admin import-iam`")),
    (&["MINIO_STS_DURATION", "MINIO_BROWSER_SESSION_DURATION"], Set,
        Report("Cairn has its own lifetimes for temporary credentials. Limit them with the maximum session duration of each role")),
    (&["MINIO_BROWSER_HSTS_SECONDS"], Set, Report("Add the header Strict-Transport-Security in a reverse proxy")),
    (&["MINIO_API_REQUESTS_MAX"], Set, Report("Limit the requests of accounts or access keys with `cairn admin limit`")),
    (&["MINIO_API_OBJECT_MAX_VERSIONS"], Other("9223372036854775807"),
        Report("Limit the versions with a lifecycle rule or a quota")),
    (&["MINIO_STORAGE_CLASS_STANDARD"], Set,
        ReportUnless(has_parity, "Check the parity with `cairn admin coding list`, and name the scheme with --coding")),
    (&["MINIO_CONFIG"], Set, Report("Cairn does not read this file. Give its addresses, certificates and root credentials as options and variables")),
];
