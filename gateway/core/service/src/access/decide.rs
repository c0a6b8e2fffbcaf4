//! Decides on a request for a bucket or an object, from what was read about both.

use cairn_identity::{
    Circumstances, Denied, Identity as Who, Origin, User, own_policies, owner_of,
};
use cairn_objects::{Code, ObjectKey, S3Error, Timestamp};
use cairn_policy::{
    Acl, Acls, Caller, Decision, Identity, Member, Policies, Policy, Reason, Request, Resource,
    evaluate,
};
use cairn_wire::metadata as wire;

use crate::acls;
use crate::settings::BucketSettings;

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

/// What is known about the object of a request.
#[derive(Clone, Copy, Debug)]
pub enum ObjectState<'a> {
    /// It was not read, or the request is not about an object.
    NotRead,
    /// There is no such object.
    Missing,
    /// Its row.
    Found(&'a wire::Object),
    /// The request creates it.
    New,
    /// It was not read, but the caller owns it, or has begun the upload.
    Own,
    /// The request is about a multipart upload that the root user of an account has begun. Unless a
    /// policy denies it, this is allowed.
    OwnUpload,
}

impl<'a> ObjectState<'a> {
    /// Returns what a query for the object found.
    #[must_use]
    pub fn of(object: Option<&'a wire::Object>) -> Self {
        object.map_or(Self::Missing, Self::Found)
    }
}

/// What decides on a request.
pub(super) struct Facts<'a> {
    pub(super) origin: &'a Origin,
    pub(super) bucket: &'a wire::Bucket,
    pub(super) settings: &'a BucketSettings,
    pub(super) key: Option<&'a ObjectKey>,
    pub(super) object: ObjectState<'a>,
    pub(super) now: Timestamp,
}

impl Facts<'_> {
    /// Returns whether an action is allowed whatever the request is. This is the usual case: the root
    /// user of the account that owns both bucket and object, and no policy that could deny the action.
    pub(super) fn is_unlimited(&self, action: &str) -> bool {
        let user = &self.origin.user;
        let owns_object = match self.object {
            ObjectState::Found(object) => object.owner == self.bucket.owner,
            _ => true,
        };
        let is_owner = user.id == self.bucket.owner && owns_object;
        // Callers that may list the bucket learn whether an object is missing.
        let is_missing = matches!(self.object, ObjectState::Missing);
        let can_deny = |policy: &Policy| {
            policy.can_deny(action) || is_missing && policy.can_deny("s3:ListBucket")
        };
        matches!(user.identity, Who::Root)
            && (is_owner || user.root)
            && user.policies.is_empty()
            && !self.settings.policy.as_ref().is_some_and(can_deny)
    }

    /// Decides on one action. `has_acls` tells whether access control lists apply to the bucket.
    ///
    /// # Errors
    /// `AccessDenied`. Callers of the account that owns the bucket learn the reason.
    /// `MethodNotAllowed` if another account wants to change the policy.
    pub(super) fn check(&self, action: &str, has_acls: bool) -> Result<(), S3Error> {
        let user = &self.origin.user;
        let is_own = user.is_operator() || user.id == self.bucket.owner;
        let is_repair = self.settings.is_unreadable() && REPAIRS.contains(&action);
        if is_repair && is_own && user.is_account_root() {
            return Ok(());
        }
        let decided = self.decide(action, self.resource(), has_acls);
        let is_explicit = decided.as_ref().is_err_and(|denied| denied.is_explicit);
        match self.object {
            _ if is_explicit => {}
            ObjectState::OwnUpload => return Ok(()),
            ObjectState::Missing => return self.may_miss(has_acls),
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
    pub(super) fn check_not_denied(&self, action: &str, has_acls: bool) -> Result<(), S3Error> {
        match self.decide(action, self.resource(), has_acls) {
            Err(denied) if denied.is_explicit => Err(denied.error),
            _ => Ok(()),
        }
    }

    fn resource(&self) -> Resource<'_> {
        let bucket = self.bucket.name.as_str();
        match self.key {
            Some(key) => Resource::Object(bucket, key.as_str()),
            None => Resource::Bucket(bucket),
        }
    }

    /// Decides on a request that each of these actions allows, unless one of them is denied.
    ///
    /// # Errors
    /// `AccessDenied`, which names the first action if none is denied.
    pub(super) fn check_any(&self, actions: &[&str], has_acls: bool) -> Result<(), S3Error> {
        let resource = Resource::Bucket(&self.bucket.name);
        let (mut is_allowed, mut refused) = (false, None);
        for action in actions {
            match self.decide(action, resource, has_acls) {
                Ok(()) => is_allowed = true,
                Err(denied) if denied.is_explicit => return Err(denied.error),
                Err(denied) => refused = refused.or(Some(denied.error)),
            }
        }
        match refused.filter(|_| !is_allowed) {
            Some(refused) => Err(refused),
            None => Ok(()),
        }
    }

    /// Decides whether the caller learns that an object does not exist. Only those who may list the
    /// bucket do.
    fn may_miss(&self, has_acls: bool) -> Result<(), S3Error> {
        let bucket = self.bucket.name.as_str();
        self.decide("s3:ListBucket", Resource::Bucket(bucket), has_acls)
            .map_err(|denied| denied.error)
    }

    fn decide(&self, action: &str, resource: Resource<'_>, has_acls: bool) -> Result<(), Denied> {
        let user = &self.origin.user;
        let owner = owner_of(self.bucket);
        let caller = if user.is_operator() {
            // The operator of the cluster acts as the root user of every account.
            Caller::Member(Member {
                account: owner,
                canonical_id: &self.bucket.owner,
                identity: Identity::Root,
            })
        } else {
            user.caller()
        };
        let lists = has_acls.then(|| self.lists());
        let policies = Policies {
            resource: self.settings.policy.as_ref(),
            acls: lists.as_ref().map(|(bucket, object)| Acls {
                bucket,
                object: object.as_ref(),
            }),
            public_access: self.settings.blocked(),
            ..own_policies(user)
        };
        let request = Request {
            caller,
            action,
            resource,
            owner,
            context: &Circumstances {
                origin: self.origin,
                now: self.now,
                owner,
                settings: Some(self.settings),
                prefix: match resource {
                    Resource::Bucket(_) => self.key.map(ObjectKey::as_str),
                    _ => None,
                },
                object: match self.object {
                    ObjectState::Found(object) => Some(object),
                    _ => None,
                },
            },
        };
        match evaluate(&policies, &request) {
            Decision::Allowed => Ok(()),
            Decision::Denied(Reason::NotAllowed { .. })
                if user.is_operator() || is_granted(user, &request) =>
            {
                Ok(())
            }
            Decision::Denied(reason) => Err(Denied::new(reason, &request)),
        }
    }

    /// Returns the access control lists of the bucket and of the object.
    fn lists(&self) -> (Acl, Option<Acl>) {
        let bucket = acls::of_bucket(self.bucket, self.settings);
        let object = match self.object {
            ObjectState::Found(object) => Some(acls::of_object(object)),
            ObjectState::New => Some(acls::of_future_object(&bucket)),
            ObjectState::Own | ObjectState::OwnUpload => Some(Acl {
                owner: self.origin.user.id.clone(),
                grants: Vec::new(),
            }),
            ObjectState::NotRead | ObjectState::Missing => None,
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
