//! Decides on an intent from what was read about the caller, the bucket and the object. There is no I/O here.

use std::sync::atomic::{AtomicBool, Ordering};

use cairn_identity::{
    Circumstances, Denied, Identity as Who, Origin, User, own_policies, owner_of, require,
};
use cairn_objects::storage_class::STANDARD;
use cairn_objects::{BucketName, Code, S3Error, Timestamp};
use cairn_policy::{
    Acl, Acls, Caller, CannedAcl, Context, Decision, Identity, Member, Policies, Policy,
    PublicAccessBlock, Reason, Request, RequestedAcl, Resource, evaluate,
};

use super::actions::{self, Selection};
use super::values::Values;
use super::writing::BucketDefaults;
use super::{
    BucketAccess, BucketAction, BucketIntent, Encrypted, Entry, Existing, Form, Intent, Listed,
    Listing, NewAcl, Stage, Writing,
};
use crate::{Service, acls, bucket_snapshots};

/// The actions on the bucket policy, which a policy cannot give to other accounts.
const ON_POLICY: [&str; 3] = [
    "s3:GetBucketPolicy",
    "s3:PutBucketPolicy",
    "s3:DeleteBucketPolicy",
];
/// The actions with which the root user replaces or deletes a setting that cannot be read. The
/// evaluation allows those on the policy.
const REPAIRS: [&str; 4] = [
    "s3:PutBucketTagging",
    "s3:PutBucketOwnershipControls",
    "s3:PutBucketPublicAccessBlock",
    "s3:PutBucketAcl",
];
/// The list that the services of AWS send, and that its sample policies ask for.
static OF_SERVICES: RequestedAcl = RequestedAcl::Canned(CannedAcl::BucketOwnerFullControl);

/// What the caller is assumed to be to an object or an upload whose row was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// Nothing is assumed.
    Any,
    /// The account of the caller owns the object, or has begun the upload.
    Owner,
    /// The caller is the root user of the account that has begun the upload. Unless a policy denies it, it may list and
    /// abort the upload.
    Initiator,
}

/// Whether access that is given to everyone counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Public {
    Counts,
    Ignored,
}

/// Returns whether an intent is allowed whatever its condition values are. This is the usual case: the root user of the
/// account that owns both bucket and object, and no policy that could deny one of the actions.
pub(super) fn is_unlimited(access: &BucketAccess, intent: &Intent<'_>) -> bool {
    if access.entry == Entry::Store {
        return true;
    }
    let (user, bucket, object) = (access.user(), access.bucket(), intent.object());
    let owns_object = match object {
        Existing::Found(object) => object.owner == bucket.owner,
        Existing::Unknown | Existing::Missing | Existing::InPlace(_) => true,
    };
    let is_root = matches!(user.identity, Who::Root)
        && (user.id == bucket.owner && owns_object || user.root)
        && user.policies.is_empty();
    // A list that is kept has yet to pass `BlockPublicAcls`.
    let keeps_acl = matches!(intent, Intent::Write(one) if matches!(one.acl, NewAcl::Kept { .. }));
    if !is_root || keeps_acl || access.opened.service.is_some() {
        return false;
    }
    let policy = access.bucket_policy();
    let is_snapshot = access.opened.snapshot.is_some();
    if policy.is_none() && !is_snapshot {
        return true;
    }
    let can_deny = |action: &str| policy.is_some_and(|policy: &Policy| policy.can_deny(action));
    let selection = actions::selection(access, intent);
    let is_limited = |plain: &str| {
        can_deny(selection.needed(plain))
            || selection.keeps_plain_deny() && can_deny(plain)
            || is_snapshot && !actions::only_reads(plain)
    };
    let mut plain = actions::of(access, intent, true).into_iter().flatten();
    // Callers that may list the bucket learn whether an object is missing.
    let hides_absence = matches!(object, Existing::Missing) && can_deny("s3:ListBucket");
    !(plain.any(is_limited) || hides_absence || older_action(intent).is_some_and(can_deny))
}

/// Returns the action that allows an intent too.
fn older_action(intent: &Intent<'_>) -> Option<&'static str> {
    match intent {
        Intent::Bucket(BucketIntent::Action(action)) => Some(action.older()?.name()),
        _ => None,
    }
}

/// What decides on an intent.
pub(super) struct Facts<'a> {
    service: &'a Service,
    access: &'a BucketAccess,
    /// Whether access control lists apply to the bucket.
    has_acls: bool,
    standing: Standing,
    now: Timestamp,
    asked_for_tags: AtomicBool,
}

impl<'a> Facts<'a> {
    pub(super) fn new(
        service: &'a Service,
        access: &'a BucketAccess,
        has_acls: bool,
        standing: Standing,
    ) -> Self {
        Self {
            service,
            access,
            has_acls,
            standing,
            now: Timestamp::from_millis(service.clock.wall()),
            asked_for_tags: AtomicBool::new(false),
        }
    }
}

impl Facts<'_> {
    /// Returns whether a decision so far could have depended on the tags of the object.
    pub(super) fn has_asked_for_tags(&self) -> bool {
        self.asked_for_tags.load(Ordering::Relaxed)
    }

    /// Decides on an intent.
    ///
    /// # Errors
    /// `AccessDenied`. Callers of the account that owns the bucket learn the reason.
    /// `MethodNotAllowed` if another account wants to change the policy.
    pub(super) fn judge(&self, intent: &Intent<'_>) -> Result<(), S3Error> {
        match intent {
            Intent::Write(writing) => self.judge_write(*writing),
            _ => self.judge_request(intent),
        }
    }

    fn judge_write(&self, mut writing: Writing<'_>) -> Result<(), S3Error> {
        let (access, settings) = (self.access, self.access.settings());
        if access.opened.service.is_some() {
            writing.acl = NewAcl::Asked(&OF_SERVICES);
        } else if !self.has_acls && matches!(writing.acl, NewAcl::Kept { .. }) {
            writing.acl = NewAcl::None;
        }
        let mut decided = self.judge_request(&Intent::Write(writing));
        let is_as_sent =
            access.is_plain_s3() && writing.form == Form::Asked && !writing.is_continuation();
        if decided.is_err() && !is_as_sent {
            let encryption = self.service.chosen_encryption(settings, None)?;
            let class = settings.default_class.as_ref();
            let defaults = BucketDefaults {
                encryption: Encrypted::asked(encryption.as_ref()),
                storage_class: class.map_or(STANDARD, |default| default.class.as_str()),
            };
            let is_allowed = |other| self.judge_request(&Intent::Write(other)).is_ok();
            if writing.equivalents(defaults).into_iter().any(is_allowed) {
                decided = Ok(());
            }
        }
        decided?;
        // A list that the caller names is checked when its accounts have been looked up.
        match writing.acl.kept_shared() {
            Some(acl) if writing.stage != Stage::Part => acls::check_not_blocked(settings, &acl),
            _ => Ok(()),
        }
    }

    /// Decides on an intent as on one S3 request.
    fn judge_request(&self, intent: &Intent<'_>) -> Result<(), S3Error> {
        let access = self.access;
        let selection = actions::selection(access, intent);
        let all = actions::of(access, intent, self.has_acls);
        for plain in all.into_iter().flatten() {
            if access.opened.snapshot.is_some() && !actions::only_reads(plain) {
                return Err(bucket_snapshots::read_only());
            }
            if let Some(older) = older_action(intent) {
                return self.check_either([plain, older], intent);
            }
            let needed = selection.needed(plain);
            if needed != plain && selection.keeps_plain_deny() {
                self.check_not_denied(plain, intent)?;
            }
            self.check(needed, intent, Public::Counts)?;
            if selection == Selection::Past {
                self.check_public_past(needed, intent)?;
            }
        }
        Ok(())
    }

    /// Keeps a withdrawn public object from callers that could not learn the ID of its version.
    fn check_public_past(&self, action: &str, intent: &Intent<'_>) -> Result<(), S3Error> {
        let Some(key) = intent.key() else {
            return Ok(());
        };
        let is_anonymous = matches!(self.access.user().identity, Who::Anonymous);
        if !is_anonymous && self.check(action, intent, Public::Ignored).is_ok() {
            return Ok(());
        }
        let listing = Intent::List(Listing::of(Listed::Versions, key.as_str()));
        self.check("s3:ListBucketVersions", &listing, Public::Counts)
    }

    /// Decides on one action.
    fn check(&self, action: &str, intent: &Intent<'_>, public: Public) -> Result<(), S3Error> {
        let user = self.access.user();
        let is_own = user.is_operator() || user.id == self.access.bucket().owner;
        let is_repair = self.access.settings().is_unreadable() && REPAIRS.contains(&action);
        if is_repair && is_own && user.is_account_root() {
            return Ok(());
        }
        let decided = self.decide(action, intent, public);
        let is_explicit = decided.as_ref().is_err_and(|denied| denied.is_explicit);
        match (intent.object(), intent.key()) {
            _ if is_explicit => {}
            _ if self.standing == Standing::Initiator => return Ok(()),
            // Only callers that could find the key in a listing learn that it is missing.
            (Existing::Missing, Some(key)) => {
                let listing = Intent::List(Listing::of(Listed::Objects, key.as_str()));
                let decided = self.decide("s3:ListBucket", &listing, public);
                return decided.map_err(|denied| denied.error);
            }
            _ => {}
        }
        decided.map_err(|denied| denied.error)?;
        if is_own || !ON_POLICY.contains(&action) {
            Ok(())
        } else {
            Err(S3Error::new(Code::MethodNotAllowed))
        }
    }

    /// Refuses an action that a policy denies explicitly.
    fn check_not_denied(&self, action: &str, intent: &Intent<'_>) -> Result<(), S3Error> {
        match self.decide(action, intent, Public::Counts) {
            Err(denied) if denied.is_explicit => Err(denied.error),
            _ => Ok(()),
        }
    }

    /// Decides on an intent that each of two actions allows, unless one of them is denied.
    fn check_either(&self, actions: [&str; 2], intent: &Intent<'_>) -> Result<(), S3Error> {
        match actions.map(|action| self.decide(action, intent, Public::Counts)) {
            [Err(denied), _] if denied.is_explicit => Err(denied.error),
            [_, Err(denied)] if denied.is_explicit => Err(denied.error),
            [Err(denied), Err(_)] => Err(denied.error),
            [Ok(()), _] | [_, Ok(())] => Ok(()),
        }
    }

    fn decide(&self, action: &str, intent: &Intent<'_>, public: Public) -> Result<(), Denied> {
        let (access, user) = (self.access, self.access.user());
        let (bucket, settings) = (access.bucket(), access.settings());
        let owner = owner_of(bucket);
        let of_user = Circumstances {
            origin: access.origin(),
            now: self.now,
            owner,
            settings: Some(settings),
        };
        let (caller, circumstances): (_, &dyn Context) = match access.opened.service {
            Some(service) => (Caller::Service(service.name()), &*of_user.origin.conditions),
            // The operator of the cluster acts as the root user of every account.
            None if user.is_operator() => {
                let root = Member {
                    account: owner,
                    canonical_id: &bucket.owner,
                    identity: Identity::Root,
                };
                (Caller::Member(root), &of_user)
            }
            None => (user.caller(), &of_user),
        };
        let lists = self.has_acls.then(|| self.lists(intent));
        let policies = Policies {
            resource: access.bucket_policy(),
            acls: lists.as_ref().map(|(bucket, object)| Acls {
                bucket,
                object: object.as_ref(),
            }),
            public_access: settings.blocked().combined(PublicAccessBlock {
                ignore_public_acls: public == Public::Ignored,
                restrict_public_buckets: public == Public::Ignored,
                ..PublicAccessBlock::default()
            }),
            ..own_policies(user)
        };
        let request = Request {
            caller,
            action,
            resource: match intent.key() {
                Some(key) => Resource::Object(&bucket.name, key.as_str()),
                None => Resource::Bucket(&bucket.name),
            },
            owner,
            context: &Values {
                intent,
                entry: access.entry,
                region: &self.service.region,
                owner: (owner, &bucket.owner),
                now: self.now,
                caller: circumstances,
                asked_for_tags: &self.asked_for_tags,
            },
        };
        match evaluate(&policies, &request) {
            Decision::Allowed => Ok(()),
            Decision::Denied(Reason::NotAllowed { .. })
                if user.is_operator() || is_granted(user, &request) =>
            {
                Ok(())
            }
            Decision::Denied(reason) => Err(deny(reason, &request, settings.blocked())),
        }
    }

    /// Returns the access control lists of the bucket and of the object.
    fn lists(&self, intent: &Intent<'_>) -> (Acl, Option<Acl>) {
        let bucket = acls::of_bucket(self.access.bucket(), self.access.settings());
        let object = match (intent, intent.object()) {
            _ if self.standing != Standing::Any => Some(Acl {
                owner: self.access.user().id.clone(),
                grants: Vec::new(),
            }),
            (Intent::Write(_), _) => Some(acls::of_future_object(&bucket)),
            (_, Existing::Found(object)) => Some(acls::of_object(object)),
            (_, Existing::Unknown | Existing::Missing | Existing::InPlace(_)) => None,
        };
        (bucket, object)
    }
}

/// Returns whether the policies that an administrator gave to the root user of an account allow a request. They
/// need no consent of the account that owns the resource.
fn is_granted(user: &User, request: &Request<'_>) -> bool {
    let Caller::Member(member) = request.caller else {
        return false;
    };
    let policies = Policies {
        identity: &user.policies,
        ..Policies::default()
    };
    let request = Request {
        // As a user in its own account, it needs nothing but these policies.
        caller: Caller::Member(Member {
            identity: Identity::User(""),
            ..member
        }),
        owner: member.account,
        ..*request
    };
    evaluate(&policies, &request).is_allowed()
}

impl Service {
    /// Decides on an action on a bucket that does not exist yet. Only the policies of the caller take part.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub fn check_new_bucket(
        &self,
        origin: &Origin,
        name: &BucketName,
        action: BucketAction,
        (acl, ownership): (Option<&RequestedAcl>, Option<&str>),
    ) -> Result<(), S3Error> {
        let (user, now) = (&origin.user, Timestamp::from_millis(self.clock.wall()));
        let owner = user.account();
        let request = Request {
            caller: user.caller(),
            action: action.name(),
            resource: Resource::Bucket(name.as_str()),
            owner,
            context: &Values {
                intent: &Intent::Bucket(BucketIntent::Configure {
                    action,
                    acl,
                    ownership,
                }),
                entry: Entry::S3,
                region: &self.region,
                owner: (owner, &user.id),
                now,
                caller: &Circumstances {
                    origin,
                    now,
                    owner,
                    settings: None,
                },
                asked_for_tags: &AtomicBool::new(false),
            },
        };
        require(&own_policies(user), &request)
    }
}

/// Denies a request, and tells the trace if the public access block may be the cause.
fn deny(reason: Reason<'_>, request: &Request<'_>, block: PublicAccessBlock) -> Denied {
    let denied = Denied::new(reason, request);
    if reason
        == (Reason::NotAllowed {
            policy: cairn_policy::PolicyType::Resource,
        })
    {
        for (is_on, setting) in [
            (block.ignore_public_acls, "IgnorePublicAcls"),
            (block.restrict_public_buckets, "RestrictPublicBuckets"),
        ] {
            if is_on {
                cairn_identity::trail::denial(&reason.explain(request), || {
                    format!("The bucket blocks public access with {setting}.")
                });
            }
        }
    }
    denied
}
