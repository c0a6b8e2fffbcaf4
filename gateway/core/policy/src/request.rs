//! The request on which policies decide.

use crate::account::Account;
use crate::caller::Caller;
use crate::keys::Context;
use crate::resource::{Resource, Target};
use crate::statement::Case;

/// One action of a caller on one resource.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// The caller.
    pub caller: Caller<'a>,
    /// The action, written as AWS does: `s3:GetObject`.
    pub action: &'a str,
    /// The resource.
    pub resource: Resource<'a>,
    /// The account that owns the resource. For an object it is the owner of the bucket.
    pub owner: Account,
    /// The values of condition keys.
    pub context: &'a dyn Context,
}

impl Request<'_> {
    /// What statements are compared with. `action` is the action in lower case.
    pub(crate) fn case<'c>(&'c self, action: &'c [u8]) -> Case<'c> {
        Case {
            caller: self.caller,
            action,
            target: Target::new(self.resource),
            context: self.context,
            alias: None,
        }
    }
}
