//! Decides whether a request is allowed, from policies, access control lists and the settings that
//! block public access.
//!
//! The rules are those that AWS documents for S3, IAM and STS. This crate does no I/O: the caller
//! loads the policies that apply to a request and supplies the values of condition keys through
//! [`Context`].
//!
//! ```text
//!   document           Policy::parse: the elements, limits and errors of a policy document
//!   evaluate           evaluate(&Policies, &Request) -> Decision
//!   reason             why a request was denied, and which callers may know it
//!   caller             Caller: the account and identity that send the request
//!   delegation         Delegation: service accounts, and sessions without a role
//!   request            Request: one action of a caller on a resource
//!   resource           Resource: the bucket, object or other resource of the request
//!   keys               Key: the condition keys; Context: their values
//!   claims             the claims about a person that a session keeps
//!   issuer             the normal form of the issuers of identity providers, also in policies
//!   acl                Acl, Grant, CannedAcl; RequestedAcl: what a client asks for
//!   public             which statements give access to the public; PublicAccessBlock
//!   anonymous          AnonymousAccess: what clients without credentials can do in a bucket
//!   mentions           which statements of a bucket policy name a user
//!   bounds             what a policy allows at most, whatever the request
//!   actions::operator  the administration of the cluster, which no wildcard grants
//!   simulation         which statements apply to a request, for tests of policies
//!   access_level       AccessLevel: the actions of "read" and of "read and write"
//!   denials            the Deny statements of a bucket policy, renamed for another bucket
//!   minio              policies of MinIO, converted
//!
//!   statements         the statements of a policy, found by the action of a request
//!   statement, principals, actions, resources, conditions     the parts of a statement
//!   pattern, arn, bytes                                       matching text
//! ```

mod access_level;
mod account;
mod acl;
mod actions;
mod anonymous;
mod arn;
mod bounds;
mod bytes;
mod caller;
mod claims;
mod conditions;
mod delegation;
mod denials;
mod document;
mod effect;
mod evaluate;
mod fault;
mod issuer;
mod json;
mod keys;
mod mentions;
pub mod minio;
mod pattern;
mod place;
mod principals;
mod public;
mod public_access_block;
mod reason;
mod request;
mod resource;
mod resources;
mod services;
mod simulation;
mod statement;
mod statements;

pub use access_level::AccessLevel;
pub use account::Account;
pub use acl::{
    Acl, CannedAcl, Grant, Grantee, Permission, RequestedAcl, RequestedGrant, RequestedGrantee,
};
pub use anonymous::{
    AnonymousAccess, AnonymousGrant, AnonymousLevel, Extent, GrantSource, MAIN_ACTIONS,
};
pub use cairn_model::OperatorAction;
pub use caller::{Caller, Identity, Member};
pub use claims::{JWT, KEPT_CLAIMS, LDAP, UnknownClaims};
pub use conditions::AddressRange;
pub use delegation::{CopiedUser, Delegation, PrincipalNames, ServiceAccount};
pub use denials::denials_for;
pub use document::Policy;
pub use evaluate::{Acls, Decision, Policies, evaluate};
pub use fault::Fault;
pub use issuer::{normalise_issuer, normalise_key, normalise_policy, split_issuer};
pub use json::check_unique_names;
pub use keys::{Context, Key, Plain, Tagged, kms_key_anywhere};
pub use mentions::{Mention, SoughtUser};
pub use place::Place;
pub use public::Unknown;
pub use public_access_block::PublicAccessBlock;
pub use reason::{PolicyType, Reason};
pub use request::Request;
pub use resource::Resource;
pub use simulation::{Position, check_action, statement_ranges};
pub use statements::Matched;
