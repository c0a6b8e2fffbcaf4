//! The values of the condition keys of IAM.

use std::borrow::Cow;
use std::sync::Arc;

use cairn_policy::{Context, Key, Plain, Tagged};

use super::documents::Tag;
use crate::caller::Conditions;

/// The circumstances of a request to IAM.
#[derive(Debug)]
pub(super) struct IamConditions {
    /// The values that the protocol knows.
    pub(super) protocol: Arc<dyn Conditions>,
    pub(super) policy_arn: Option<String>,
    pub(super) request_tags: Vec<Tag>,
    pub(super) resource_tags: Vec<Tag>,
}

impl Context for IamConditions {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        match key {
            Key::Plain(Plain::IamPolicyArn) if index == 0 => {
                self.policy_arn.as_deref().map(Cow::Borrowed)
            }
            Key::Plain(Plain::TagKeys) => {
                let tag = self.request_tags.get(index)?;
                Some(Cow::Borrowed(&tag.key))
            }
            Key::Tag(Tagged::Request, name) if index == 0 => value(&self.request_tags, name),
            Key::Tag(Tagged::Resource | Tagged::Iam, name) if index == 0 => {
                value(&self.resource_tags, name)
            }
            _ => self.protocol.value(key, index),
        }
    }
}

fn value<'t>(tags: &'t [Tag], name: &str) -> Option<Cow<'t, str>> {
    let mut tags = tags.iter();
    let found = tags.find(|tag| tag.key.eq_ignore_ascii_case(name));
    found.map(|tag| Cow::Borrowed(tag.value.as_str()))
}
