//! Changes the tags of objects.

use std::collections::BTreeMap;

use cairn_boxed::boxed;
use cairn_identity::Origin;
use cairn_objects::settings::Tag as TagPair;
use cairn_objects::{ObjectTags, S3Error};
use cairn_service::Service;
use cairn_service::access::Facet;
use cairn_service::acls::ObjectRequest;
use cairn_service::attributes;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::objects::{Item, Objects};
use super::{Batch, Operation, Outcome, Specified};
use crate::{Step, Work};

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Specification {
    objects: Objects,
    /// The tags to add. They replace tags with the same keys.
    #[serde(default)]
    set: BTreeMap<String, String>,
    /// The keys of the tags to remove.
    #[serde(default)]
    remove: Vec<String>,
    /// Whether all other tags are removed.
    #[serde(default)]
    replace: bool,
}

impl Specification {
    /// Returns the tags that an object gets in place of `old`.
    ///
    /// # Errors
    /// `InvalidTag`.
    fn tags(&self, old: &ObjectTags) -> Result<ObjectTags, S3Error> {
        let pair = |(key, value): (&String, &String)| TagPair {
            key: key.clone(),
            value: value.clone(),
        };
        let is_kept = |tag: &&TagPair| {
            !self.replace && !self.set.contains_key(&tag.key) && !self.remove.contains(&tag.key)
        };
        let kept = old.iter().filter(is_kept).cloned();
        ObjectTags::new(kept.chain(self.set.iter().map(pair)).collect())
    }

    async fn tag(&self, batch: &Batch<'_>, item: &Item) -> Result<Outcome, S3Error> {
        let service = batch.work.service;
        let (access, key) = (&batch.access, &item.key);
        let row = if self.replace {
            // The old tags only tell whether anything changes. The change decides on the object, and reports a missing one.
            let access = access.for_store();
            service
                .read_row(&access, key, item.version(), Facet::Tags)
                .await
                .ok()
        } else {
            Some(
                service
                    .read_row(access, key, item.version(), Facet::Tags)
                    .await?,
            )
        };
        let old = row.as_ref().map(|row| {
            row.attributes
                .as_ref()
                .map(attributes::tags)
                .unwrap_or_default()
        });
        let tags = self.tags(old.as_ref().unwrap_or(&ObjectTags::default()))?;
        let id = item.version.map(|id| id.to_string());
        let request = ObjectRequest {
            key,
            version_id: id.as_deref(),
        };
        service.put_object_tags(access, request, &tags).await?;
        // A step that is repeated finds its own tags.
        Ok(if old == Some(tags) && !batch.work.is_repeated {
            Outcome::Skipped
        } else {
            Outcome::Done(row.map_or(0, |row| row.length))
        })
    }
}

#[boxed]
impl Operation for Specification {
    async fn apply(&self, batch: &Batch<'_>, items: &[Item]) -> Vec<Outcome> {
        let tagged = items.iter().map(|item| self.tag(batch, item));
        join_all(tagged)
            .await
            .into_iter()
            .map(Outcome::from)
            .collect()
    }
}

#[boxed]
impl Specified for Specification {
    const NAME: &'static str = "tag";

    fn objects(&self) -> &Objects {
        &self.objects
    }

    fn objects_mut(&mut self) -> &mut Objects {
        &mut self.objects
    }

    async fn step(&self, work: &Work<'_>) -> Result<Step, S3Error> {
        super::step(work, &self.objects, self).await
    }

    async fn check(&mut self, _service: &Service, _origin: &Origin) -> Result<(), S3Error> {
        self.tags(&ObjectTags::default()).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tags_are_added_removed_or_replaced() {
        let tags = |pairs: &[(&str, &str)]| {
            let pair = |(key, value): &(&str, &str)| TagPair {
                key: (*key).to_owned(),
                value: (*value).to_owned(),
            };
            ObjectTags::new(pairs.iter().map(pair).collect()).unwrap()
        };
        let old = tags(&[("a", "1"), ("b", "2"), ("c", "3")]);
        for (changes, expected) in [
            (
                json!({"set": {"a": "x"}}),
                tags(&[("a", "x"), ("b", "2"), ("c", "3")]),
            ),
            (
                json!({"remove": ["a", "z"]}),
                tags(&[("b", "2"), ("c", "3")]),
            ),
            (
                json!({"set": {"d": ""}, "replace": true}),
                tags(&[("d", "")]),
            ),
        ] {
            let mut document = json!({"objects": {"bucket": "photos"}});
            let fields = document.as_object_mut().unwrap();
            fields.extend(changes.as_object().unwrap().clone());
            let specification = Specification::deserialize(document).unwrap();
            assert_eq!(specification.tags(&old).unwrap(), expected);
        }
    }
}
