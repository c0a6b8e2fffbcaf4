//! The circumstances of a request, for decisions that are made after it has ended.

use std::borrow::Cow;
use std::collections::BTreeMap;

use cairn_model::planted::{Bug, planted};
use cairn_policy::{Context, Key, Plain};
use serde::{Deserialize, Serialize};

use crate::Origin;

/// The condition keys whose values are kept.
const KEPT: [Plain; 7] = [
    Plain::SourceIp,
    Plain::SecureTransport,
    Plain::UserAgent,
    Plain::RequestedRegion,
    Plain::S3TlsVersion,
    Plain::S3AuthType,
    Plain::S3SignatureVersion,
];

/// The values of condition keys by their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredConditions(BTreeMap<String, String>);

impl StoredConditions {
    /// Copies the values of a request.
    #[must_use]
    pub fn of(origin: &Origin) -> Self {
        let value = |key: &Plain| {
            if *key == Plain::SourceIp && planted(Bug::AccessJobForgetsClient) {
                return None;
            }
            let value = origin.conditions.value(&Key::Plain(*key), 0)?;
            Some((key.name().to_owned(), value.into_owned()))
        };
        Self(KEPT.iter().filter_map(value).collect())
    }
}

impl Context for StoredConditions {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        match key {
            Key::Plain(key) if index == 0 => {
                let value = self.0.get(key.name())?;
                Some(Cow::Borrowed(value))
            }
            _ => None,
        }
    }
}
