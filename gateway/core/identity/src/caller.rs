//! The caller of a request: its identity within an account, and what its policies allow.

use std::fmt::Debug;
use std::sync::Arc;

use cairn_data::origin::Principal;
use cairn_model::DomainId;
use cairn_objects::SecretKey;
use cairn_policy::{
    Account, Caller, Context, Delegation, Identity as PolicyIdentity, Member, Policy,
};
use cairn_wire::metadata as wire;

use crate::iam::Expiries;
use crate::person::{Claim, Person};
use crate::rates::RateLimits;
use crate::users::User;

/// The identity that sends a request.
#[derive(Clone, Debug, Default)]
pub enum Identity {
    /// The root user of an account. Everything is allowed to it in its account.
    #[default]
    Root,
    /// A caller that does not sign the request. It belongs to no account.
    Anonymous,
    /// A user, or a session of a role or user.
    Limited(Arc<Limited>),
}

/// An identity that needs a policy for everything it does.
#[derive(Clone, Debug, Default)]
pub struct Limited {
    /// The ARN of the user or the session.
    pub arn: String,
    /// What the identity is.
    pub kind: LimitedKind,
    /// The unique ID, the value of `aws:userid`.
    pub id: String,
    /// The name of a user, the value of `aws:username`.
    pub name: Option<String>,
    /// The tags of a user or the session.
    pub tags: Vec<(String, String)>,
    /// The policies of the user and its groups, or of the role.
    pub policies: Vec<Arc<Policy>>,
    /// What the session of a role or a federated user adds.
    pub session: Option<Session>,
    /// What a service account or a session without a role adds.
    pub delegation: Option<Arc<Delegation>>,
    /// When the access keys of a user expire.
    pub expiries: Expiries,
    /// The access keys of the user whose rate limits a service account shares.
    pub owner_keys: Vec<String>,
}

impl Limited {
    /// Returns the ARN of the owner, if this is a service account or one of its sessions.
    #[must_use]
    pub fn owner_arn(&self) -> Option<&str> {
        let account = self.delegation.as_ref()?.service_account.as_ref()?;
        Some(&account.owner.arn)
    }

    /// Returns this identity with only the permissions that these policies allow too.
    pub(crate) fn limited_to(self, policies: Vec<Arc<Policy>>) -> Self {
        let mut delegation = self.delegation.as_deref().cloned().unwrap_or_default();
        delegation.limits.push(policies);
        Self {
            delegation: Some(Arc::new(delegation)),
            ..self
        }
    }
}

/// The kinds of identities that need policies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum LimitedKind {
    /// A user of the account.
    #[default]
    User,
    /// A session of a role.
    RoleSession {
        /// The ARN of the role.
        role: String,
        /// The claims that the session has kept from the token of an identity provider. `None` if an older release has issued
        /// the session for such a token.
        claims: Option<Vec<Claim>>,
    },
    /// A session of a person.
    Person(Arc<Person>),
    /// A personal key, or a session that such a key has started.
    PersonalKey(Arc<Person>),
    /// A session that a user started for another person or program with `GetFederationToken`.
    FederatedUser {
        /// The ARN of the user, or `None` for the root user.
        user: Option<String>,
    },
}

/// What a session of a role or a federated user adds to the identity.
#[derive(Clone, Debug, Default)]
pub struct Session {
    /// The policies that the session got when it began. `None` does not limit the session.
    pub policies: Option<Vec<Arc<Policy>>>,
    /// The session tags that further sessions get if they begin with the credentials of this one.
    pub transitive_tags: Vec<(String, String)>,
    /// The source identity that was set when the role was assumed.
    pub source_identity: Option<String>,
    /// The identity provider whose token was exchanged for the credentials.
    pub provider: Option<String>,
    /// The ARN of the person or user that has assumed the role, for the logs. In a chain of roles, it is the first one.
    pub started_by: Option<String>,
}

/// The values of condition keys that the protocol of a request knows, for example the address of the
/// client. The service adds those about the caller and the resource.
pub trait Conditions: Context + Debug + Send + Sync {}

impl<T: Context + Debug + Send + Sync> Conditions for T {}

/// The caller of a request, and its circumstances.
#[derive(Clone, Debug)]
pub struct Origin {
    /// The account and the identity.
    pub user: Arc<User>,
    /// The circumstances.
    pub conditions: Arc<dyn Conditions>,
}

impl User {
    /// Returns the caller of a request that is not signed.
    #[must_use]
    pub fn anonymous() -> Self {
        Self {
            id: String::new(),
            display_name: String::new(),
            root: false,
            domain: DomainId(0),
            number: 0,
            access_key: String::new(),
            secret: SecretKey::new(""),
            trimmed_secret: None,
            used_ms: 0,
            activated_ms: 0,
            policies: Vec::new(),
            manages_policies: false,
            identity: Identity::Anonymous,
            session_began: None,
            expires: None,
            limits: RateLimits::default(),
            replica_of: None,
        }
    }

    /// Returns the identity of permanent jobs. Like the operator of the cluster, it may do everything.
    #[must_use]
    pub fn cluster() -> Self {
        Self {
            root: true,
            identity: Identity::Root,
            ..Self::anonymous()
        }
    }

    /// Returns the number of the account, which ARNs contain.
    #[must_use]
    pub fn account(&self) -> Account {
        account_of(&self.id, self.number, self.domain.0)
    }

    /// Returns whether this is the root user of the cluster, which acts as the root user of every account.
    /// [`Identities::check_operator`](crate::Identities::check_operator) decides who may administer the cluster.
    #[must_use]
    pub fn is_operator(&self) -> bool {
        self.root && matches!(self.identity, Identity::Root)
    }

    /// Returns whether temporary credentials sign the requests.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        self.session_began.is_some()
    }

    /// Returns whether these are the temporary credentials of a user. As on AWS, they cannot change
    /// users, roles and policies.
    #[must_use]
    pub fn is_user_session(&self) -> bool {
        let is_role = self
            .limited()
            .is_some_and(|limited| matches!(limited.kind, LimitedKind::RoleSession { .. }));
        self.is_temporary() && !is_role && !self.is_person_session()
    }

    /// Returns whether the caller is a service account, or a session of one.
    #[must_use]
    pub fn is_service_account(&self) -> bool {
        self.limited().and_then(Limited::owner_arn).is_some()
    }

    /// Returns whether this is the root user of an account.
    #[must_use]
    pub fn is_account_root(&self) -> bool {
        matches!(self.identity, Identity::Root)
    }

    /// Returns the ARN of the identity.
    #[must_use]
    pub fn arn(&self) -> String {
        self.caller().to_string()
    }

    /// Returns the unique ID of the identity. That of the root user is the number of the account.
    #[must_use]
    pub fn unique_id(&self) -> String {
        match self.limited() {
            Some(limited) => limited.id.clone(),
            None => self.account().to_string(),
        }
    }

    /// Returns the caller as policies see it.
    #[must_use]
    pub fn caller(&self) -> Caller<'_> {
        let identity = match &self.identity {
            Identity::Anonymous => return Caller::Anonymous,
            Identity::Root => PolicyIdentity::Root,
            Identity::Limited(limited) => match &limited.kind {
                LimitedKind::User | LimitedKind::Person(_) | LimitedKind::PersonalKey(_) => {
                    PolicyIdentity::User(&limited.arn)
                }
                LimitedKind::RoleSession { role, .. } => PolicyIdentity::RoleSession {
                    role,
                    session: &limited.arn,
                },
                LimitedKind::FederatedUser { user } => PolicyIdentity::FederatedUser {
                    user: user.as_deref(),
                    session: &limited.arn,
                },
            },
        };
        Caller::Member(Member {
            account: self.account(),
            canonical_id: &self.id,
            identity,
        })
    }

    /// Returns the identity, if it needs policies.
    #[must_use]
    pub fn limited(&self) -> Option<&Limited> {
        match &self.identity {
            Identity::Limited(limited) => Some(limited),
            Identity::Root | Identity::Anonymous => None,
        }
    }
}

impl Principal for User {
    fn arn(&self) -> String {
        Self::arn(self)
    }

    fn replica_of(&self) -> Option<String> {
        self.replica_of.clone()
    }

    fn sees_usage_of(&self, domain: u64) -> bool {
        let is_signed = !matches!(self.identity, Identity::Anonymous);
        self.is_operator() || (is_signed && self.domain == DomainId(domain))
    }
}

/// Returns the number of an account. One from Ceph keeps its number, which is its ID. Others have a drawn number, or 0
/// if their number is their deduplication domain.
fn account_of(id: &str, drawn: u64, domain: u64) -> Account {
    let number = match drawn {
        0 => domain,
        _ => drawn,
    };
    let number = Account::from_ceph(id).or_else(|| Account::new(number));
    number.unwrap_or_default()
}

/// Returns the number of the account of an access key.
#[must_use]
pub fn account_of_user(row: &wire::User) -> Account {
    account_of(&row.id, row.number, row.domain)
}

/// Returns the number of the account that owns a bucket.
#[must_use]
pub fn owner_of(bucket: &wire::Bucket) -> Account {
    account_of(&bucket.owner, bucket.owner_number, bucket.domain)
}
