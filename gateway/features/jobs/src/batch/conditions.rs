//! The values of condition keys that the requests of a batch job would have.

use std::borrow::Cow;
use std::sync::Arc;

use cairn_identity::{Conditions, Origin};
use cairn_objects::{CopySource, ObjectTags};
use cairn_policy::{Context, Key, Plain, Tagged};

/// What an operation asks for, besides the circumstances of the submission.
#[derive(Debug)]
struct Asked {
    submitted: Arc<dyn Conditions>,
    source: Option<CopySource>,
    tags: ObjectTags,
}

impl Context for Asked {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        match key {
            Key::Plain(Plain::S3CopySource) => {
                // Policies are written for both forms.
                let begins = ["", "/"].get(index)?;
                let source = self.source.as_ref()?;
                let (bucket, key) = (source.bucket.as_str(), source.key.as_str());
                Some(format!("{begins}{bucket}/{key}").into())
            }
            Key::Plain(Plain::S3RequestObjectTagKeys) => {
                let tag = self.tags.get(index)?;
                Some(Cow::Borrowed(&tag.key))
            }
            Key::Tag(Tagged::RequestObject, name) if index == 0 => {
                self.tags.value(name).map(Cow::Borrowed)
            }
            _ => self.submitted.value(key, index),
        }
    }
}

/// Returns the origin of a request for a copy of `source`.
pub(super) fn copying(origin: &Origin, source: CopySource) -> Origin {
    asking(origin, Some(source), ObjectTags::default())
}

/// Returns the origin of a request that gives an object these tags.
pub(super) fn tagging(origin: &Origin, tags: ObjectTags) -> Origin {
    asking(origin, None, tags)
}

fn asking(origin: &Origin, source: Option<CopySource>, tags: ObjectTags) -> Origin {
    let submitted = Arc::clone(&origin.conditions);
    Origin {
        user: Arc::clone(&origin.user),
        conditions: Arc::new(Asked {
            submitted,
            source,
            tags,
        }),
    }
}
