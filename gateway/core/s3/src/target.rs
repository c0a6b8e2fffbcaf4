//! The target of a request: the service, a bucket or an object.
//!
//! ```text
//!   path style      host = gateway.example        /bucket/key/with/slashes
//!   virtual host    host = bucket.base.domain     /key/with/slashes
//! ```
//!
//! The path is split before it is decoded, and decoded once, so that `%2F` in a key cannot change
//! the bucket. Keys are opaque: `.` and `..` have no special meaning.

use std::collections::BTreeSet;
use std::sync::{Arc, RwLock};

use cairn_objects::names::CHUNK_API;
pub use cairn_objects::names::{BucketName, ObjectKey};

use crate::error::{Code, S3Error};
use crate::separators::split_once;
use crate::uri;

/// The first path segments that do not belong to S3: the chunk API and the admin API.
///
/// A new segment must be an invalid bucket name, like `v1`, because users bring along buckets with
/// any valid name. `cas` is older than this rule, and the only valid name that users cannot have.
pub const RESERVED_SEGMENTS: [&str; 2] = [CHUNK_API, "v1"];

/// The target of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// The service, `/`.
    Service,
    /// A bucket.
    Bucket(BucketName),
    /// An object.
    Object(BucketName, ObjectKey),
}

/// The kind of a [`Target`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// [`Target::Service`]
    Service,
    /// [`Target::Bucket`]
    Bucket,
    /// [`Target::Object`]
    Object,
}

/// The base domains of the service. A host `bucket.base` names a bucket. Without base domains, all
/// requests are in path style.
#[derive(Clone, Debug, Default)]
pub struct Hosts {
    /// The domains in lower case, without a port.
    bases: Vec<String>,
    /// The names before a base domain that stand for the service. Only a development server has any. Clones share them.
    aliases: Option<Arc<RwLock<BTreeSet<String>>>>,
}

/// How many aliases are remembered. Each request decides again about its own host.
const ALIASES_MAX: usize = 256;

impl Hosts {
    /// Creates the list from domains in any letter case.
    #[must_use]
    pub fn new<'a>(bases: impl IntoIterator<Item = &'a str>) -> Self {
        let bases = bases
            .into_iter()
            .map(|base| base.trim_matches('.').to_ascii_lowercase());
        Self {
            bases: bases.filter(|base| !base.is_empty()).collect(),
            aliases: None,
        }
    }

    /// Allows [`Hosts::set_alias`].
    #[must_use]
    pub fn with_aliases(self) -> Self {
        Self {
            aliases: Some(Arc::default()),
            ..self
        }
    }

    /// Returns the name before the base domain in lower case, if it could be an alias of the service.
    #[must_use]
    pub fn possible_alias(&self, host: &str) -> Option<String> {
        self.aliases.as_ref()?;
        self.label_of(host).map(str::to_ascii_lowercase)
    }

    /// Decides whether this name before a base domain stands for the service, and not for a bucket.
    pub fn set_alias(&self, name: String, is_alias: bool) {
        let Some(Ok(mut aliases)) = self.aliases.as_ref().map(|all| all.write()) else {
            return;
        };
        aliases.remove(&name);
        if is_alias {
            if aliases.len() >= ALIASES_MAX {
                aliases.pop_first();
            }
            aliases.insert(name);
        }
    }

    /// Returns the bucket in a host below a base domain. If several base domains match, the longest
    /// one applies.
    pub(crate) fn bucket_of<'h>(&self, host: &'h str) -> Option<&'h str> {
        let label = self.label_of(host)?;
        let aliases = self.aliases.as_ref().and_then(|all| all.read().ok());
        let is_alias = aliases.is_some_and(|all| all.contains(&label.to_ascii_lowercase()));
        (!is_alias).then_some(label)
    }

    fn label_of<'h>(&self, host: &'h str) -> Option<&'h str> {
        if self.bases.is_empty() {
            return None;
        }
        let host = without_port(host).unwrap_or(host);
        // A host that is itself a base domain means the service, even if it is below another base
        // domain.
        if self
            .bases
            .iter()
            .any(|base| base.eq_ignore_ascii_case(host))
        {
            return None;
        }
        let below = |base: &String| {
            let (label, tail) = host.split_at_checked(host.len().checked_sub(base.len())?)?;
            let label = label.strip_suffix('.')?;
            (!label.is_empty() && tail.eq_ignore_ascii_case(base)).then_some(label)
        };
        self.bases
            .iter()
            .filter_map(below)
            .min_by_key(|label| label.len())
    }
}

/// A host below no base domain whose first label may have been meant as a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meant<'h> {
    /// The first label.
    pub bucket: &'h str,
    /// The rest of the host without its port, which would have to be a base domain.
    pub domain: &'h str,
}

impl Hosts {
    /// Checks whether a client may have put a bucket into a host name that the service does not
    /// know. Returns `None` for an IP address, a name with a single label, a base domain and a host
    /// below one.
    #[must_use]
    pub fn meant<'h>(&self, host: &'h str) -> Option<Meant<'h>> {
        let host = without_port(host).unwrap_or(host);
        let is_known = self.label_of(host).is_some()
            || (self.bases.iter()).any(|base| base.eq_ignore_ascii_case(host));
        let is_address = host.starts_with('[') || host.parse::<std::net::Ipv4Addr>().is_ok();
        if is_known || is_address {
            return None;
        }
        let (bucket, domain) = host.split_once('.')?;
        let is_bucket = BucketName::parse_readable(&bucket.to_ascii_lowercase()).is_ok();
        (is_bucket && !domain.is_empty()).then_some(Meant { bucket, domain })
    }
}

impl Meant<'_> {
    /// Extends an error message with an explanation for the user.
    #[must_use]
    pub fn explain(&self, message: &str) -> String {
        let Self { bucket, domain } = self;
        format!(
            "{}. The request was sent to the host {bucket}.{domain}. If {bucket} is a bucket, either start the \
             server with --domain {domain}, or configure the client to put buckets into the path: \
             aws configure set default.s3.addressing_style path",
            message.trim_end_matches('.')
        )
    }
}

/// Returns the name of a host with a port, or `None` if it has no port.
pub(crate) fn without_port(host: &str) -> Option<&str> {
    let (name, port) = host.rsplit_once(':')?;
    port.bytes()
        .all(|byte| byte.is_ascii_digit())
        .then_some(name)
}

impl Target {
    /// Parses the target from the host, with or without a port, and the encoded path.
    ///
    /// # Errors
    /// `InvalidURI` for a path that cannot be decoded or contains NUL, `InvalidBucketName` or
    /// `KeyTooLongError`.
    pub fn parse(host: &str, path: &str, hosts: &Hosts) -> Result<Self, S3Error> {
        let path = path
            .strip_prefix('/')
            .ok_or_else(|| S3Error::new(Code::InvalidURI))?;
        if let Some(label) = hosts.bucket_of(host) {
            // Host names are not case-sensitive.
            return Self::of(
                BucketName::parse_readable(&label.to_ascii_lowercase())?,
                path,
            );
        }
        if path.is_empty() {
            return Ok(Self::Service);
        }
        let (bucket, key) = split_once(path, b'/').unwrap_or((path, ""));
        Self::of(
            BucketName::parse_readable(&uri::decoded(bucket, false)?)?,
            key,
        )
    }

    fn of(bucket: BucketName, raw_key: &str) -> Result<Self, S3Error> {
        if raw_key.is_empty() {
            return Ok(Self::Bucket(bucket));
        }
        Ok(Self::Object(
            bucket,
            ObjectKey::parse(uri::decode(raw_key, false)?)?,
        ))
    }

    /// Returns the kind of target.
    #[must_use]
    pub fn kind(&self) -> Kind {
        match self {
            Self::Service => Kind::Service,
            Self::Bucket(_) => Kind::Bucket,
            Self::Object(..) => Kind::Object,
        }
    }

    /// Returns the bucket, unless the target is the service.
    #[must_use]
    pub fn bucket(&self) -> Option<&BucketName> {
        match self {
            Self::Service => None,
            Self::Bucket(bucket) | Self::Object(bucket, _) => Some(bucket),
        }
    }

    /// Returns the key, if the target is an object.
    #[must_use]
    pub fn key(&self) -> Option<&ObjectKey> {
        match self {
            Self::Object(_, key) => Some(key),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests;
