//! A request and its policies as plain text and JSON, for both evaluators.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_policy::{
    Account, Acl, Acls, Caller, Context, Grant, Grantee, Identity, Key, Member, Permission, Place,
    Policies, Policy, PublicAccessBlock, Request, Resource, evaluate,
};
use serde_json::Value;

use crate::naive;

/// The account that owns the bucket, unless a test changes it.
pub(crate) const HOME: &str = "111122223333";
/// Another account.
pub(crate) const AWAY: &str = "444455556666";
pub(crate) const BUCKET: &str = "photos";

#[derive(Clone, Debug)]
pub(crate) enum Who {
    Anonymous,
    Service(&'static str),
    Root(&'static str),
    /// account, user
    User(&'static str, &'static str),
    /// account, role, session
    Role(&'static str, &'static str, &'static str),
    /// account, user or root, session
    Federated(&'static str, Option<&'static str>, &'static str),
}

impl Who {
    pub(crate) fn account(&self) -> Option<&'static str> {
        match self {
            Self::Anonymous | Self::Service(_) => None,
            Self::Root(account)
            | Self::User(account, _)
            | Self::Role(account, _, _)
            | Self::Federated(account, _, _) => Some(account),
        }
    }
}

/// An access control list: its owner, and pairs of grantee and permission. A grantee is an account
/// or the last part of the URI of a group.
#[derive(Clone, Debug)]
pub(crate) struct List {
    pub(crate) owner: &'static str,
    pub(crate) grants: Vec<(&'static str, &'static str)>,
}

#[derive(Clone, Debug)]
pub(crate) struct World {
    pub(crate) who: Who,
    pub(crate) action: &'static str,
    pub(crate) key: Option<&'static str>,
    pub(crate) identity: Vec<Value>,
    pub(crate) session: Option<Vec<Value>>,
    pub(crate) bucket: Option<Value>,
    /// The lists of the bucket and of the object.
    pub(crate) lists: Option<(List, Option<List>)>,
    pub(crate) ignore_public_acls: bool,
    pub(crate) restrict_public_buckets: bool,
    /// The values of condition keys by name in lower case.
    pub(crate) context: BTreeMap<String, Vec<&'static str>>,
}

impl World {
    /// A request for the object `a.jpg` without any policy.
    pub(crate) fn new(who: Who, action: &'static str) -> Self {
        Self {
            who,
            action,
            key: Some("a.jpg"),
            identity: Vec::new(),
            session: None,
            bucket: None,
            lists: None,
            ignore_public_acls: false,
            restrict_public_buckets: false,
            context: BTreeMap::new(),
        }
    }

    pub(crate) fn key(mut self, key: Option<&'static str>) -> Self {
        self.key = key;
        self
    }

    pub(crate) fn identity(mut self, policy: Value) -> Self {
        self.identity.push(policy);
        self
    }

    pub(crate) fn session(mut self, policy: Value) -> Self {
        self.session.get_or_insert_default().push(policy);
        self
    }

    pub(crate) fn bucket(mut self, policy: Value) -> Self {
        self.bucket = Some(policy);
        self
    }

    pub(crate) fn with(mut self, key: &str, values: &[&'static str]) -> Self {
        self.context.insert(key.to_lowercase(), values.to_vec());
        self
    }

    /// Decides with both evaluators, which must agree.
    pub(crate) fn is_allowed(&self) -> bool {
        let allowed = self.decide(|policies, request| evaluate(policies, request).is_allowed());
        assert_eq!(allowed, naive::is_allowed(self), "{self:#?}");
        allowed
    }

    /// Returns what the denied caller and the operator are told.
    pub(crate) fn messages(&self) -> (String, String) {
        self.decide(|policies, request| match evaluate(policies, request) {
            cairn_policy::Decision::Allowed => panic!("the request is allowed"),
            cairn_policy::Decision::Denied(reason) => (
                reason.explain(request).into_owned(),
                reason.describe(request),
            ),
        })
    }

    pub(crate) fn decide<T>(&self, decide: impl FnOnce(&Policies<'_>, &Request<'_>) -> T) -> T {
        let parse = |document: &Value, place| {
            let text = document.to_string();
            Policy::parse(&text, place).unwrap_or_else(|fault| panic!("{fault}\n{text}"))
        };
        let list = |documents: &Vec<Value>, place| -> Vec<Arc<Policy>> {
            documents
                .iter()
                .map(|document| Arc::new(parse(document, place)))
                .collect()
        };
        let identity = list(&self.identity, Place::Identity);
        let session = self
            .session
            .as_ref()
            .map(|session| list(session, Place::Session));
        let bucket = self
            .bucket
            .as_ref()
            .map(|policy| parse(policy, Place::Bucket(BUCKET)));
        let lists = self
            .lists
            .as_ref()
            .map(|(bucket, object)| (acl(bucket), object.as_ref().map(acl)));
        let policies = Policies {
            identity: &identity,
            session: session.as_deref(),
            resource: bucket.as_ref(),
            acls: lists.as_ref().map(|(bucket, object)| Acls {
                bucket,
                object: object.as_ref(),
            }),
            public_access: PublicAccessBlock {
                ignore_public_acls: self.ignore_public_acls,
                restrict_public_buckets: self.restrict_public_buckets,
                ..PublicAccessBlock::default()
            },
            needs_consent: false,
            lacks_claims: cairn_policy::UnknownClaims::None,
            delegation: None,
        };
        let names = Names::new(&self.who);
        let request = Request {
            caller: names.caller(&self.who),
            action: self.action,
            resource: match self.key {
                Some(key) => Resource::Object(BUCKET, key),
                None => Resource::Bucket(BUCKET),
            },
            owner: Account::parse(HOME).unwrap(),
            context: self,
        };
        decide(&policies, &request)
    }
}

impl Context for World {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        let values = self.context.get(&key.to_string().to_lowercase())?;
        values.get(index).map(|value| Cow::Borrowed(*value))
    }
}

pub(crate) fn canonical_id(account: &str) -> String {
    format!("id{account}")
}

fn acl(list: &List) -> Acl {
    let grants = list.grants.iter().map(|(grantee, permission)| Grant {
        grantee: match *grantee {
            "AllUsers" => Grantee::AllUsers,
            "AuthenticatedUsers" => Grantee::AuthenticatedUsers,
            account => Grantee::Account(canonical_id(account)),
        },
        permission: Permission::parse(permission).unwrap(),
    });
    Acl {
        owner: canonical_id(list.owner),
        grants: grants.collect(),
    }
}

/// The names of a caller.
struct Names {
    canonical_id: String,
    own: String,
    origin: Option<String>,
}

impl Names {
    fn new(who: &Who) -> Self {
        let (own, origin) = match who {
            Who::Anonymous | Who::Service(_) | Who::Root(_) => (String::new(), None),
            Who::User(account, user) => (format!("arn:aws:iam::{account}:user/{user}"), None),
            Who::Role(account, role, session) => (
                format!("arn:aws:sts::{account}:assumed-role/{role}/{session}"),
                Some(format!("arn:aws:iam::{account}:role/{role}")),
            ),
            Who::Federated(account, user, session) => (
                format!("arn:aws:sts::{account}:federated-user/{session}"),
                user.map(|user| format!("arn:aws:iam::{account}:user/{user}")),
            ),
        };
        Self {
            canonical_id: canonical_id(who.account().unwrap_or_default()),
            own,
            origin,
        }
    }

    fn caller(&self, who: &Who) -> Caller<'_> {
        let identity = match who {
            Who::Anonymous => return Caller::Anonymous,
            Who::Service(name) => return Caller::Service(name),
            Who::Root(_) => Identity::Root,
            Who::User(_, _) => Identity::User(&self.own),
            Who::Role(_, _, _) => Identity::RoleSession {
                role: self.origin.as_deref().unwrap(),
                session: &self.own,
            },
            Who::Federated(_, _, _) => Identity::FederatedUser {
                user: self.origin.as_deref(),
                session: &self.own,
            },
        };
        Caller::Member(Member {
            account: Account::parse(who.account().unwrap()).unwrap(),
            canonical_id: &self.canonical_id,
            identity,
        })
    }
}
