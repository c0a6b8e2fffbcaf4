//! Deletes objects and versions, for `cairn rm`, `cairn rb` and `cairn sync`.

use std::collections::BTreeSet;

use cairn_model::bucket_snapshot::BucketSnapshotAlias;
use serde::Deserialize;

use crate::store::{DeletionTarget, NO_HEADERS};
use crate::{NameFilter, ObjectName, Result, TransferError, TransferRun, escaped, workers};

/// The limit of DeleteObjects.
const DELETED_TOGETHER: usize = 1_000;

impl DeletionTarget {
    fn element(&self) -> String {
        let version = self
            .version_id
            .as_deref()
            .map(|id| format!("<VersionId>{}</VersionId>", xml_text(id)));
        format!(
            "<Object><Key>{}</Key>{}</Object>",
            xml_text(&self.object.key),
            version.unwrap_or_default()
        )
    }
}

/// Whether an XML parser can drop or change a character. A carriage return becomes a line feed, which names another object.
fn is_fragile(letter: char) -> bool {
    letter.is_control() || letter.is_whitespace()
}

fn xml_text(text: &str) -> String {
    let mut written = String::new();
    for letter in text.chars() {
        if is_fragile(letter) || "<>&".contains(letter) {
            written.push_str(&format!("&#{};", u32::from(letter)));
        } else {
            written.push(letter);
        }
    }
    written
}

/// Returns what is certain to remain of a key in an XML document.
fn outline(key: &str) -> String {
    key.replace(is_fragile, "")
}

/// Returns how to delete what a key with wildcards was meant to select.
fn wildcard_advice(object: &ObjectName) -> String {
    let literal = object.key.split(['*', '?']).next().unwrap_or_default();
    let (folder, pattern) = object
        .key
        .split_at(literal.rfind('/').map_or(0, |slash| slash + 1));
    let quoted = |text: &str| format!("'{}'", text.replace('\'', r"'\''"));
    format!(
        "there is no such object, and wildcards are not expanded. This shows the matches, including those in subfolders, \
         and deletes them without --dry-run: cairn rm -r {} --exclude '*' --include={} --dry-run",
        quoted(&format!("s3://{}/{folder}", object.bucket)),
        quoted(pattern)
    )
}

/// Refuses the alias of a snapshot. Its objects are read-only, and DeleteBucket would delete the snapshot.
pub(crate) fn check_is_no_snapshot(name: &str) -> Result<()> {
    let Some(alias) = BucketSnapshotAlias::split(name) else {
        return Ok(());
    };
    if alias.is_of_time() {
        let why = "it is the read-only alias of a time";
        return Err(TransferError::new(format!("s3://{name}"), why));
    }
    let why = format!(
        "it is a read-only snapshot. `cairn snapshot delete {} {}` deletes the whole snapshot",
        alias.bucket, alias.name
    );
    Err(TransferError::new(format!("s3://{name}"), why))
}

impl TransferRun<'_> {
    /// Deletes an object, or the version in the options of the store. As in S3, an absent one is no error.
    ///
    /// # Errors
    /// The store has not confirmed the deletion.
    pub fn remove_object(&self, object: &ObjectName) -> Result<()> {
        check_is_no_snapshot(&object.bucket)?;
        // Without a key, the request would delete the bucket.
        if object.key.is_empty() {
            return object.check_is_object();
        }
        let version_id = self.store.asked_version(None);
        let found = self
            .store
            .send("HEAD", &self.store.path_to_read(object), NO_HEADERS, &[])?;
        let is_marker = version_id.is_some() && found.headers.contains_key("x-amz-delete-marker");
        if found.status == 404 && !is_marker {
            let cause = self.cause(object, &found);
            let text: &str = match cause.what.as_str() {
                "NoSuchKey" if version_id.is_none() && object.key.contains(['*', '?']) => {
                    &wildcard_advice(object)
                }
                "NoSuchKey" if version_id.is_none() => {
                    "there is no such object. A folder needs --recursive"
                }
                "NoSuchKey" | "NoSuchVersion" => "there is no such version",
                _ => return Err(TransferError::new(object, cause)),
            };
            self.store.output.note(&format!("{object}: {text}"));
            return Ok(());
        }
        if self.is_dry {
            let target = DeletionTarget {
                object: object.clone(),
                version_id: version_id.map(str::to_owned),
            };
            if let Some(refusal) = self.forecast.foresee_deletions(&[target])?.pop().flatten() {
                return Err(TransferError::new(object, refusal));
            }
        }
        self.delete_alone(object, version_id)
    }

    /// Deletes the included objects in a folder, one page of the listing at a time. Those that the store refuses are
    /// reported and [counted](Self::failures).
    ///
    /// # Errors
    /// The listing has failed, or the store is unavailable.
    pub fn remove_folder(&self, folder: &ObjectName, filter: &NameFilter) -> Result<()> {
        check_is_no_snapshot(&folder.bucket)?;
        let (named, folder) = (folder, folder.as_folder());
        if self.delete_listed(&folder, filter)? == 0 {
            let why = if folder.key.is_empty() {
                "it has no objects"
            } else if folder.key.contains(['*', '?']) {
                &wildcard_advice(named)
            } else {
                "no object has this prefix"
            };
            self.store.output.note(&format!("{folder}: {why}"));
        }
        Ok(())
    }

    /// Returns the number of listed objects, including the excluded ones.
    pub(crate) fn delete_listed(&self, folder: &ObjectName, filter: &NameFilter) -> Result<u64> {
        self.store.each_listed(folder, filter, |names| {
            let targets = names
                .iter()
                .map(|name| DeletionTarget::current(folder.joined(name)));
            self.delete_all(&targets.collect::<Vec<_>>())
        })
    }

    /// Deletes objects of one bucket. Those that the store refuses are reported and counted.
    pub(crate) fn delete_all(&self, targets: &[DeletionTarget]) -> Result<()> {
        for targets in targets.chunks(DELETED_TOGETHER) {
            if self.is_dry {
                for target in self.without_refused(targets)? {
                    self.report_deletion(&target.object, target.version_id.as_deref());
                }
                continue;
            }
            let refused = self.delete_together(targets)?;
            // A second deletion of the others would give each one a second delete marker.
            let (unconfirmed, deleted): (Vec<_>, Vec<_>) = targets.iter().partition(|target| {
                refused
                    .as_ref()
                    .is_none_or(|keys| keys.contains(&outline(&target.object.key)))
            });
            for target in deleted {
                self.report_deletion(&target.object, target.version_id.as_deref());
            }
            // Single requests also take keys that XML cannot contain, and each refusal has its cause.
            workers::map(unconfirmed.into_iter(), |target| {
                self.check_store(&target.object)?;
                if let Err(error) = self.delete_alone(&target.object, target.version_id.as_deref())
                {
                    self.progress.fail(&error);
                }
                Ok(())
            })?;
            self.store
                .output
                .status(&format!("{} deleted", self.totals().deleted));
        }
        Ok(())
    }

    /// Reports and counts the deletions that the store would refuse, and returns the others.
    pub(crate) fn without_refused<'t>(
        &self,
        targets: &'t [DeletionTarget],
    ) -> Result<Vec<&'t DeletionTarget>> {
        let mut allowed = Vec::new();
        for (target, refusal) in targets
            .iter()
            .zip(self.forecast.foresee_deletions(targets)?)
        {
            match refusal {
                Some(refusal) => self.progress.fail(&TransferError::new(target, refusal)),
                None => allowed.push(target),
            }
        }
        Ok(allowed)
    }

    fn delete_alone(&self, object: &ObjectName, version_id: Option<&str>) -> Result<()> {
        if !self.is_dry {
            let answer = self.store.send(
                "DELETE",
                &object.path_of_version(version_id),
                NO_HEADERS,
                &[],
            );
            let confirmed = answer.and_then(|answer| answer.deletion());
            confirmed.map_err(|error| TransferError::new(object, error))?;
        }
        self.report_deletion(object, version_id);
        Ok(())
    }

    /// Sends one DeleteObjects. Returns the [outlines](outline) of the refused keys, or `None` if nothing is confirmed.
    fn delete_together(&self, targets: &[DeletionTarget]) -> Result<Option<BTreeSet<String>>> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Refused {
            key: String,
        }
        #[derive(Deserialize)]
        struct Outcome {
            #[serde(default, rename = "Error")]
            errors: Vec<Refused>,
        }
        let Some(first) = targets.first() else {
            return Ok(Some(BTreeSet::new()));
        };
        let elements: String = targets.iter().map(DeletionTarget::element).collect();
        let document = format!("<Delete><Quiet>true</Quiet>{elements}</Delete>");
        let path = format!("/{}?delete", escaped(&first.object.bucket));
        let answer = self.store.send_document("POST", &path, &document)?;
        let Ok(outcome) = answer.document::<Outcome>("DeleteResult") else {
            return Ok(None);
        };
        let refused: BTreeSet<_> = outcome
            .errors
            .iter()
            .map(|error| outline(&error.key))
            .collect();
        let sent: BTreeSet<_> = targets
            .iter()
            .map(|target| outline(&target.object.key))
            .collect();
        Ok(refused.is_subset(&sent).then_some(refused))
    }
}
