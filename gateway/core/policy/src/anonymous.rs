//! What clients without credentials can do in a bucket.
//!
//! The result never names too little access. Where the decision depends on the key, on the request or on the ACL of an
//! object, the action counts as allowed for [some](Extent::Partial) requests.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;

use crate::acl::{Acl, Listed, permission};
use crate::actions::s3::ACTIONS;
use crate::bounds::OF_NAMES;
use crate::caller::Caller;
use crate::conditions::Condition;
use crate::document::Policy;
use crate::effect::Effect;
use crate::keys::{Context, Key, Plain, Tagged};
use crate::principals::Reach;
use crate::public_access_block::PublicAccessBlock;
use crate::resources::ResourcePattern;
use crate::statement::Statement;

/// The actions of GET, of listings, of PUT and of DELETE. The other actions of a level only support these.
pub const MAIN_ACTIONS: [&str; 4] = [GET, LIST, PUT, DELETE];
const GET: &str = "s3:GetObject";
const LIST: &str = "s3:ListBucket";
const PUT: &str = "s3:PutObject";
const DELETE: &str = "s3:DeleteObject";
const LOCATE: &str = "s3:GetBucketLocation";
const LIST_UPLOADS: &str = "s3:ListBucketMultipartUploads";
const LIST_PARTS: &str = "s3:ListMultipartUploadParts";
const ABORT: &str = "s3:AbortMultipartUpload";
/// The number of actions that a description names.
const NAMED_ACTIONS_MAX: usize = 6;

/// A named amount of anonymous access. All but `read` mean the same as in `mc anonymous set`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AnonymousLevel {
    /// No access.
    #[serde(alias = "private")]
    None,
    /// Get objects.
    Read,
    /// Get and list objects.
    Download,
    /// Write and delete objects.
    Upload,
    /// Get, list, write and delete objects.
    Public,
}

impl AnonymousLevel {
    /// Returns the actions on the bucket itself.
    #[must_use]
    pub fn bucket_actions(self) -> &'static [&'static str] {
        match self {
            Self::None | Self::Read => &[],
            Self::Download => &[LOCATE, LIST],
            Self::Upload => &[LOCATE, LIST_UPLOADS],
            Self::Public => &[LOCATE, LIST, LIST_UPLOADS],
        }
    }

    /// Returns the actions on the objects.
    #[must_use]
    pub fn object_actions(self) -> &'static [&'static str] {
        match self {
            Self::None => &[],
            Self::Read | Self::Download => &[GET],
            Self::Upload => &[ABORT, DELETE, LIST_PARTS, PUT],
            Self::Public => &[ABORT, DELETE, GET, LIST_PARTS, PUT],
        }
    }

    /// Returns whether the level includes an action.
    #[must_use]
    pub fn allows(self, action: &str) -> bool {
        self.bucket_actions().contains(&action) || self.object_actions().contains(&action)
    }
}

/// For how many of the possible requests something holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Extent {
    /// For no request.
    Nothing,
    /// Possibly for some requests.
    Partial,
    /// For every request.
    Complete,
}

impl Extent {
    fn of(holds: bool) -> Self {
        if holds { Self::Complete } else { Self::Nothing }
    }

    fn complement(self) -> Self {
        match self {
            Self::Nothing => Self::Complete,
            Self::Partial => Self::Partial,
            Self::Complete => Self::Nothing,
        }
    }
}

/// What gives access.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GrantSource {
    /// A statement of the bucket policy: its position, starting at 1, and its `Sid`.
    Statement(usize, Option<String>),
    /// The ACL of the bucket.
    BucketAcl,
    /// The ACLs that objects may have. Only a scan of all objects could tell whether one is public.
    ObjectAcls,
}

/// The actions that one source allows, and that no statement denies completely.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnonymousGrant {
    /// The source.
    pub source: GrantSource,
    /// The actions, such as `s3:GetObject`.
    pub actions: BTreeMap<String, Extent>,
}

impl AnonymousGrant {
    /// Returns whether the grant allows more than a level.
    #[must_use]
    pub fn exceeds(&self, level: AnonymousLevel) -> bool {
        self.actions.keys().any(|action| !level.allows(action))
    }
}

impl fmt::Display for AnonymousGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            GrantSource::Statement(number, None) => {
                write!(f, "statement {number} of the bucket policy allows ")?;
            }
            GrantSource::Statement(number, Some(sid)) => {
                write!(f, "statement {number} ({sid}) of the bucket policy allows ")?;
            }
            GrantSource::BucketAcl => f.write_str("the bucket ACL allows ")?,
            GrantSource::ObjectAcls => f.write_str("object ACLs may allow ")?,
        }
        let mut actions: Vec<&str> = self.actions.keys().map(String::as_str).collect();
        actions.sort_by_key(|action| !MAIN_ACTIONS.contains(action));
        actions.truncate(NAMED_ACTIONS_MAX);
        f.write_str(&actions.join(", "))?;
        if self.actions.len() > actions.len() {
            write!(f, " and {} more", self.actions.len() - actions.len())?;
        }
        if self.actions.values().all(|one| *one == Extent::Partial) {
            f.write_str(" for some objects or requests")?;
        }
        Ok(())
    }
}

/// All access that a bucket gives to anonymous clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnonymousAccess {
    /// The grants, with the statements first.
    pub grants: Vec<AnonymousGrant>,
}

impl AnonymousAccess {
    /// Computes the access. `acl` is the ACL of the bucket, or `None` if the bucket has ACLs disabled.
    #[must_use]
    pub fn of(
        bucket: &str,
        policy: Option<&Policy>,
        acl: Option<&Acl>,
        block: PublicAccessBlock,
    ) -> Self {
        let is_restricted = block.restrict_public_buckets && policy.is_some_and(Policy::is_public);
        let acl = acl.filter(|_| !block.ignore_public_acls);
        let scopes: BTreeMap<usize, StatementScope> = policy
            .iter()
            .flat_map(|policy| policy.statements.iter())
            .map(|statement| (statement.number, StatementScope::of(statement, bucket)))
            .collect();
        let mut grants: BTreeMap<GrantSource, BTreeMap<String, Extent>> = BTreeMap::new();
        for name in ACTIONS.iter().filter(|name| !OF_NAMES.contains(name)) {
            let action = format!("s3:{name}");
            let lower = action.to_ascii_lowercase();
            let mut allowed = Vec::from_iter(acl.and_then(|acl| by_acl(acl, &action)));
            let mut denied = Extent::Nothing;
            let statements = policy.map(|policy| policy.statements.naming(lower.as_bytes()));
            for statement in statements.into_iter().flatten() {
                let scope = scopes.get(&statement.number);
                let extent = scope.map_or(Extent::Partial, |scope| scope.extent(&action));
                match statement.effect {
                    Effect::Deny => denied = denied.max(extent),
                    Effect::Allow if is_restricted => {}
                    Effect::Allow => {
                        let sid = statement.sid.as_deref().filter(|sid| !sid.is_empty());
                        let sid = sid.map(str::to_owned);
                        allowed.push((GrantSource::Statement(statement.number, sid), extent));
                    }
                }
            }
            for (source, extent) in allowed {
                let extent = extent.min(denied.complement());
                if extent > Extent::Nothing {
                    let actions = grants.entry(source).or_default();
                    actions.insert(action.clone(), extent);
                }
            }
        }
        let grant = |(source, actions)| AnonymousGrant { source, actions };
        Self {
            grants: grants.into_iter().map(grant).collect(),
        }
    }

    /// Returns for which requests an action is allowed.
    #[must_use]
    pub fn extent(&self, action: &str) -> Extent {
        let grants = self.grants.iter();
        let extents = grants.filter_map(|grant| grant.actions.get(action).copied());
        extents.max().unwrap_or(Extent::Nothing)
    }

    /// Returns the level that describes the access exactly, if there is one.
    #[must_use]
    pub fn level(&self) -> Option<AnonymousLevel> {
        use AnonymousLevel::{Download, None, Public, Read, Upload};
        let is_exact = |level: &AnonymousLevel| {
            let is_as_named =
                |action: &&str| self.extent(action) == Extent::of(level.allows(action));
            MAIN_ACTIONS.iter().all(is_as_named)
                && !self.grants.iter().any(|grant| grant.exceeds(*level))
        };
        [None, Read, Download, Upload, Public]
            .into_iter()
            .find(is_exact)
    }
}

fn by_acl(acl: &Acl, action: &str) -> Option<(GrantSource, Extent)> {
    match permission(action)? {
        Listed::Bucket(needed) => {
            let is_allowed = acl.reach(&Caller::Anonymous, needed, false) == Reach::Caller;
            Some((GrantSource::BucketAcl, Extent::of(is_allowed)))
        }
        // One action stands for all that the ACL of an object can allow on that object.
        Listed::Object(_) => (action == GET).then_some((GrantSource::ObjectAcls, Extent::Partial)),
        Listed::OwnObject(_) => None,
    }
}

/// The anonymous requests to which a statement applies.
struct StatementScope {
    bucket: Extent,
    objects: Extent,
}

impl StatementScope {
    fn of(statement: &Statement, bucket: &str) -> Self {
        let conditions = statement.conditions.iter();
        let callers = conditions
            .map(|condition| meeting(condition, statement.effect))
            .fold(Extent::of(statement.names_anonymous()), Extent::min);
        let resources = |covered: fn(&ResourcePattern, &str) -> Extent| {
            let Some(choice) = &statement.resources else {
                return callers;
            };
            let extents = choice.patterns.iter().map(|one| covered(one, bucket));
            let named = extents.max().unwrap_or(Extent::Nothing);
            callers.min(if choice.is_negated {
                named.complement()
            } else {
                named
            })
        };
        Self {
            bucket: resources(bucket_covered),
            objects: resources(objects_covered),
        }
    }

    fn extent(&self, action: &str) -> Extent {
        if AnonymousLevel::Public.bucket_actions().contains(&action) {
            self.bucket
        } else if AnonymousLevel::Public.allows(action) || self.bucket == self.objects {
            self.objects
        } else {
            // Any other action may apply to either kind of resource.
            Extent::Partial
        }
    }
}

fn bucket_covered(pattern: &ResourcePattern, bucket: &str) -> Extent {
    match pattern {
        ResourcePattern::All => Extent::Complete,
        ResourcePattern::Foreign => Extent::Nothing,
        ResourcePattern::Named { name, .. }
            if name.keys().next().is_some() && !name.spells("/") =>
        {
            Extent::Partial
        }
        ResourcePattern::Named { name, .. } => Extent::of(name.matches_plain(bucket.as_bytes())),
    }
}

fn objects_covered(pattern: &ResourcePattern, bucket: &str) -> Extent {
    match pattern {
        ResourcePattern::All => Extent::Complete,
        ResourcePattern::Foreign => Extent::Nothing,
        ResourcePattern::Named { name, .. } => {
            if name.ends_with_star() && name.matches_plain(format!("{bucket}/").as_bytes()) {
                Extent::Complete
            } else if name.is_fixed() && !name.spells("/") {
                Extent::Nothing
            } else {
                Extent::Partial
            }
        }
    }
}

/// The condition values of the caller, which are the same in all anonymous requests.
pub(crate) struct AnonymousCaller;

impl AnonymousCaller {
    pub(crate) fn decides(key: &Key) -> bool {
        use Plain::{
            FederatedProvider, PrincipalAccount, PrincipalArn, PrincipalServiceName, PrincipalType,
            SourceAccount, SourceArn, UserId, UserName,
        };
        matches!(
            key,
            Key::Claim(..)
                | Key::Tag(Tagged::Principal, _)
                | Key::Plain(
                    FederatedProvider
                        | PrincipalAccount
                        | PrincipalArn
                        | PrincipalServiceName
                        | PrincipalType
                        | SourceAccount
                        | SourceArn
                        | UserId
                        | UserName
                )
        )
    }
}

impl Context for AnonymousCaller {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        (*key == Key::Plain(Plain::PrincipalType) && index == 0).then_some("Anonymous".into())
    }
}

/// The anonymous requests that meet a condition.
fn meeting(condition: &Condition, effect: Effect) -> Extent {
    if condition.keys().all(AnonymousCaller::decides) {
        Extent::of(condition.is_met(&AnonymousCaller, effect))
    } else {
        Extent::Partial
    }
}
