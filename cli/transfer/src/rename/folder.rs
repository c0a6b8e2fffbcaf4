//! Moves a folder, and finds out what has stayed behind.

use super::job::JobSubmission;
use super::{MoveOrder, NAME_TAKEN};
use crate::{ListedObject, REQUESTS_MAX, Result, TransferError, workers};

/// The search for objects that have stayed behind ends when it has found this many.
const COUNTED_MAX: usize = 10_000;

/// The result of the move of a folder.
#[derive(Debug, Default)]
pub struct MovedFolder {
    /// The number of objects that were renamed.
    pub objects: u64,
    /// Their length.
    pub bytes: u64,
    /// Why the move is incomplete, if it is.
    pub problems: Vec<String>,
    pub(super) failures: u64,
}

/// Returns the new key of an object, or `None` if it is meant to stay. These are the rules of the job `move`.
fn new_key(key: &str, from: &str, to: &str) -> Option<String> {
    let new = format!("{to}{}", key.strip_prefix(from)?);
    let has_arrived = to.starts_with(from) && key.starts_with(to);
    // The object that marks a folder has no name at the top of the bucket.
    (!has_arrived && !new.is_empty()).then_some(new)
}

impl MoveOrder<'_> {
    /// Moves everything below a prefix: with a job, or from here if the user may not run one.
    ///
    /// # Errors
    /// The move has not begun, or its end is not known.
    pub fn move_folder(mut self) -> Result<MovedFolder> {
        self.from = self.from.as_folder();
        self.to = self.to.as_folder();
        if self.from.key == self.to.key {
            return Err(TransferError::new(&self.from, "both names are the same"));
        }
        let first = self.store.page(&self.from, true, None);
        let first =
            first.map_err(|error| TransferError::new(format!("listing {}", self.from), error))?;
        if first.objects.is_empty() && first.next.is_none() {
            return Err(TransferError::new(&self.from, "no object has this prefix"));
        }
        let mut moved = match self.submit_job()? {
            JobSubmission::Accepted { name } => self.follow_job(&name)?,
            JobSubmission::Denied(why) => {
                let text = format!(
                    "this command renames the objects itself, because you may not run a job ({why})"
                );
                self.store.output.note(&text);
                let mut moved = MovedFolder::default();
                if let Err(error) = self.rename_each(&mut moved) {
                    moved
                        .problems
                        .push(format!("the move has stopped: {error}"));
                    return Ok(moved);
                }
                moved
            }
        };
        if moved.failures > 0 {
            moved.problems.push(format!("{} failed", moved.failures));
        }
        let left = self.left_behind();
        let left = left.unwrap_or_else(|error| {
            Some(format!(
                "it is not known whether objects stayed behind: {error}"
            ))
        });
        moved.problems.extend(left);
        Ok(moved)
    }

    fn rename_each(&self, moved: &mut MovedFolder) -> Result<()> {
        let mut token = None;
        loop {
            let page = self.store.page(&self.from, true, token.as_deref())?;
            let outcomes = workers::map_on(REQUESTS_MAX, page.objects.iter(), |listed| {
                Ok(self.rename_listed(listed))
            })?;
            let mut obstacle = None;
            for (listed, outcome) in page.objects.iter().zip(outcomes) {
                match outcome {
                    Ok(true) => {
                        moved.objects += 1;
                        moved.bytes += listed.size;
                    }
                    Ok(false) => {}
                    Err(error) if error.what == "NotImplemented" => obstacle = Some(error),
                    Err(error) => {
                        moved.failures += 1;
                        self.store
                            .output
                            .failure(&TransferError::new(self.object(&listed.key), error));
                    }
                }
            }
            if let Some(error) = obstacle {
                return Err(error);
            }
            if self.store.is_given_up() {
                return Err(TransferError::new("the store", "it stays unavailable"));
            }
            self.store.output.status(&format!(
                "{} moved, {} failed",
                moved.objects, moved.failures
            ));
            token = page.next;
            if token.is_none() {
                return Ok(());
            }
        }
    }

    /// Returns whether the object was renamed.
    fn rename_listed(&self, listed: &ListedObject) -> Result<bool> {
        let Some(key) = new_key(&listed.key, &self.from.key, &self.to.key) else {
            return Ok(false);
        };
        if self.store.is_given_up() {
            return Ok(false);
        }
        // It could replace an object that is not moved yet.
        if key.starts_with(&self.from.key) && !self.to.key.starts_with(&self.from.key) {
            let why = format!("the new name {key} is inside the folder that is being moved");
            return Err(TransferError::new("InvalidArgument", why));
        }
        match self.rename(&self.object(&listed.key), &self.object(&key)) {
            Err(error) if matches!(error.what.as_str(), NAME_TAKEN | "NoSuchKey") => Ok(false),
            outcome => outcome.map(|()| true),
        }
    }

    /// Describes what is still in the old folder. The counts of a job do not tell: they lack objects that were written
    /// meanwhile, and the skipped ones include those that were deleted.
    fn left_behind(&self) -> Result<Option<String>> {
        let mut keys = Vec::new();
        let mut token = None;
        loop {
            let page = self.store.page(&self.from, true, token.as_deref())?;
            for listed in page.objects {
                if new_key(&listed.key, &self.from.key, &self.to.key).is_some() {
                    keys.push(listed.key);
                } else if listed.key == self.from.key {
                    let text = format!("the object that marks the folder {} stays", self.from);
                    self.store.output.note(&text);
                }
            }
            token = page.next;
            if token.is_none() || keys.len() >= COUNTED_MAX {
                break;
            }
        }
        let Some(first) = keys.first().map(|key| self.object(key)) else {
            return Ok(None);
        };
        let mut text = if keys.len() == 1 {
            format!("{first} stayed behind")
        } else {
            let bound = if token.is_some() { "at least " } else { "" };
            format!(
                "{bound}{} objects stayed behind, such as {first}",
                keys.len()
            )
        };
        if !self.overwrites {
            text.push_str(". With --no-clobber, an object stays if its new name is taken");
        }
        Ok(Some(text))
    }
}
