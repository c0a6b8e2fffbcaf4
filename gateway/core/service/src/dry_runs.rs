//! Tells whether a change would succeed, without making it. The logs learn only of refusals.

use cairn_boxed::boxed;
use cairn_data::error;
use cairn_data::readability::Readability;
use cairn_model::object_lock::{Governance, RetentionClock};
use cairn_objects::conditions::EtagMatch;
use cairn_objects::encryption::RequestedEncryption;
use cairn_objects::{Code, ObjectKey, S3Error, Timestamp, VersionId};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::Refusal;
use cairn_wire::metadata::find_version::Which;

use crate::access::{
    About, Change, Encrypted, Existing, Facet, Intent, ListParameters, Listed, NewAcl, Writing,
};
use crate::listings::ListObjects;
use crate::objects::{DeleteObject, Version};
use crate::{BucketAccess, Service, attributes};

/// A listing of this many names with a delimiter has a neighbour if there is one: only the object and the folder with the
/// name of the prefix can come before it.
pub const NAMES_FOR_NEIGHBOUR: u32 = 3;

/// Returns whether a prefix stands for a folder or the whole bucket.
#[must_use]
pub fn is_folder(prefix: &str) -> bool {
    prefix.is_empty() || prefix.ends_with('/')
}

/// Refuses a prefix that looks like the name of a folder or an object, but selects others too. `names` are the first keys and
/// common prefixes of its listing with the delimiter `/`. The folder need not exist, because a folder vanishes with its last object.
///
/// # Errors
/// `InvalidArgument`, with both ways to say what is meant.
pub fn refuse_neighbours(prefix: &str, names: &[String]) -> Result<(), S3Error> {
    let folder = format!("{prefix}/");
    let neighbour = names
        .iter()
        .find(|name| *name != prefix && **name != folder);
    match neighbour {
        Some(neighbour) if !is_folder(prefix) => Err(S3Error::because(
            Code::InvalidArgument,
            format!(
                "The prefix {prefix:?} also selects {neighbour:?}, so nothing was changed. Write {folder:?} to select only \
                 the folder. To select every key that begins with {prefix:?}, add --plain-prefix (\"plain_prefix\": true in \
                 the JSON API)."
            ),
        )),
        Some(_) | None => Ok(()),
    }
}

impl Service {
    /// Checks a deletion of the object or version `row`. `clock` comes from [`Service::retention_clock`]. `snapshots` are
    /// those of the bucket, the oldest first.
    ///
    /// # Errors
    /// Those of [`Service::delete_object`].
    #[boxed]
    pub async fn check_deletion(
        &self,
        access: &BucketAccess,
        object: DeleteObject<'_>,
        row: &wire::Object,
        clock: RetentionClock,
        snapshots: &[wire::ListedBucketSnapshot],
    ) -> Result<(), S3Error> {
        let delete = Intent::Delete {
            key: object.key,
            version_id: object.version_id,
            if_match: object.conditions.etags.if_match.as_ref(),
        };
        self.check(access, delete).await?;
        let Some(id) = object.version_id else {
            return Ok(());
        };
        let protection = attributes::protection(row);
        let mut verdict = protection.check_removal(clock, Governance::Enforced);
        if verdict.is_err() && object.bypass_governance {
            let about = About::Change(Change::BypassGovernance(None));
            let version = Version::Id(VersionId::parse(id)?);
            let bypass = about.intent(object.key, version, Existing::Unknown);
            if self.allows(access, bypass).await? {
                verdict = protection.check_removal(clock, Governance::Bypassed);
            }
        }
        verdict.map_err(|refusal| error::of_refusal(refusal.into(), ""))?;
        // If the first snapshot after a version does not show it, no later snapshot does.
        let Some(first) = snapshots.iter().find(|one| one.stamp > row.version) else {
            return Ok(());
        };
        let shown = if row.delete_marker {
            Which::AsOfMs(first.created_ms)
        } else {
            Which::Snapshot(Box::new(wire::BucketSnapshotId {
                name: first.name.clone(),
                stamp: first.stamp.clone(),
            }))
        };
        // Only the versions that are left can be held.
        let access = &mut access.clone();
        access.if_incomplete = crate::past::IfIncomplete::ReadRest;
        let shown = self.find_row(access, object.key, Some(shown)).await?;
        if shown.is_none_or(|shown| shown.version != row.version) {
            return Ok(());
        }
        // A delete marker is held only if it hides an object.
        if row.delete_marker {
            let before = Version::AsOf(Timestamp::from_millis(row.modified_ms.saturating_sub(1)));
            let hidden = self.named_row(access, row.key.clone(), before).await;
            if hidden.is_ok_and(|hidden| hidden.is_none_or(|hidden| hidden.delete_marker)) {
                return Ok(());
            }
        }
        Err(error::of_refusal(Refusal::HeldBySnapshot, &first.name))
    }

    /// Checks a rename of the object `source` from the key `from` to the key `to`, apart from quotas.
    ///
    /// # Errors
    /// `AccessDenied`, `ServiceUnavailable`, and the error of a read if an unreadable source would replace an object.
    #[boxed]
    pub async fn check_move(
        &self,
        access: &BucketAccess,
        (from, source): (&ObjectKey, &wire::Object),
        to: &ObjectKey,
        if_none_match: Option<&EtagMatch>,
    ) -> Result<(), S3Error> {
        let row = source.attributes.clone().unwrap_or_default();
        let has_annotations = source.annotations.is_some();
        let facets = [
            Some(Facet::Content),
            (!row.tags.is_empty()).then_some(Facet::Tags),
            has_annotations.then_some(Facet::Annotation),
        ];
        for facet in facets.into_iter().flatten() {
            let read = Intent::read(from, Version::Newest, facet, Existing::Found(source));
            self.check(access, read).await?;
        }
        let delete = Intent::Delete {
            key: from,
            version_id: None,
            if_match: None,
        };
        self.check(access, delete).await?;
        let writing = Writing {
            source: Some((&access.bucket().name, from.as_str())),
            acl: NewAcl::kept(&source.owner, &row),
            has_annotations,
            if_none_match,
            ..Writing::new(to).keeping(&row)
        };
        self.check(access, Intent::Write(writing)).await?;
        self.check_replacement(access, source, to, if_none_match)
            .await
    }

    /// Checks a copy that a job would make of `source`, apart from quotas. `writing` has the encryption `requested`.
    ///
    /// # Errors
    /// Those of [`Service::copy_object`].
    #[boxed]
    pub async fn check_copy(
        &self,
        (from, source): (&BucketAccess, &wire::Object),
        target: &BucketAccess,
        mut writing: Writing<'_>,
        requested: Option<&RequestedEncryption>,
    ) -> Result<(), S3Error> {
        let row = source
            .attributes
            .as_ref()
            .and_then(|row| row.encryption.as_ref());
        self.open_encryption(from, row, None).await?;
        let chosen = self.chosen_encryption(target.settings(), requested)?;
        if chosen.is_none() && row.is_some() {
            writing.encryption = Encrypted::S3;
        }
        self.check(target, Intent::Write(writing)).await?;
        if let Some(chosen) = &chosen {
            self.check_key_change(target, None, chosen).await?;
        }
        match self.readability(from, source).await? {
            Readability::Lost => Err(S3Error::new(Code::DataLost)),
            Readability::Readable | Readability::Unavailable => Ok(()),
        }
    }

    /// Refuses the prefix of a change if it has no slash at its end, and selects more than the folder or the object with its
    /// name. The refusal is only for a user who is authorized for the listing `of`.
    ///
    /// # Errors
    /// Those of [`refuse_neighbours`] and of the listing.
    #[boxed]
    pub async fn check_prefix(
        &self,
        access: &BucketAccess,
        prefix: &str,
        of: Listed,
    ) -> Result<(), S3Error> {
        if is_folder(prefix) {
            return Ok(());
        }
        let names = self.first_names(&access.for_store(), prefix, of).await?;
        refuse_neighbours(prefix, &names)
    }

    /// Returns a warning if a prefix selects nothing. The caller has authorized the listing `of`. A listing that fails gives
    /// no warning.
    #[boxed]
    pub async fn prefix_warning(
        &self,
        access: &BucketAccess,
        prefix: &str,
        of: Listed,
    ) -> Option<String> {
        if prefix.is_empty() {
            return None;
        }
        let names = self.first_names(&access.for_store(), prefix, of).await;
        let is_unused = names.is_ok_and(|names| names.is_empty());
        is_unused.then(|| format!("No key begins with {prefix:?}."))
    }

    /// Returns the first keys and common prefixes that begin with `prefix`.
    async fn first_names(
        &self,
        access: &BucketAccess,
        prefix: &str,
        of: Listed,
    ) -> Result<Vec<String>, S3Error> {
        let mut names = Vec::new();
        for after in ["", prefix] {
            let list = ListObjects {
                prefix,
                delimiter: Some("/"),
                after,
                limit: NAMES_FOR_NEIGHBOUR,
                as_of: None,
                sent: ListParameters::All,
            };
            if matches!(of, Listed::Objects) {
                let page = self.list_objects(access, list).await?;
                names.extend(page.objects.decode()?.map(|one| one.key.to_owned()));
                names.extend(page.common_prefixes);
            } else {
                let page = self.list_object_versions(access, list, None).await?;
                names.extend(
                    page.versions
                        .decode()?
                        .iter()
                        .map(|one| one.object.key.to_owned()),
                );
                names.extend(page.common_prefixes);
            }
            // The versions of that object can fill the first page.
            if !names.iter().any(|name| name == prefix) {
                break;
            }
        }
        Ok(names)
    }
}
