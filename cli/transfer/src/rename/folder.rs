//! Moves a folder, and finds out what has stayed behind.

use super::job::JobSubmission;
use super::{MoveOrder, MovedObject, NAME_TAKEN, NO_SOURCE};
use crate::{ListedObject, ObjectName, REQUESTS_MAX, Result, TransferError, workers};

/// The search for objects that have stayed behind ends when it has found this many.
const COUNTED_MAX: usize = 10_000;

/// The result of the move of a folder.
#[derive(Debug, Default)]
pub struct MovedFolder {
    /// The number of objects that were renamed.
    pub objects: u64,
    /// Their length. The dry run of a job does not tell it.
    pub bytes: u64,
    /// The number of objects that were replaced, if the store tells.
    pub replaced: Option<u64>,
    /// The number of objects that could not be renamed. Each one was reported.
    pub failures: u64,
    /// Why the move is incomplete, if it is.
    pub problems: Vec<String>,
    /// The number of objects whose new name is taken. A job does not count them.
    pub(super) staying: u64,
}

impl MovedFolder {
    /// Begins a result that is counted here, and not by a job.
    pub(super) fn counting() -> Self {
        Self {
            replaced: Some(0),
            ..Self::default()
        }
    }

    pub(super) fn add(&mut self, object: &MovedObject) {
        self.objects += 1;
        let both = self.replaced.zip(object.replaced);
        self.replaced = both.map(|(count, replaced)| count + u64::from(replaced));
    }

    pub(super) fn note_failures(&mut self) {
        if self.failures > 0 {
            self.problems.push(format!("{} failed", self.failures));
        }
    }
}

/// Returns the new key of an object, or `None` if it is meant to stay. These are the rules of the job `move`.
fn new_key(key: &str, from: &str, to: &str) -> Option<String> {
    let new = format!("{to}{}", key.strip_prefix(from)?);
    let has_arrived = to.starts_with(from) && key.starts_with(to);
    // The object that marks a folder has no name at the top of the bucket.
    (!has_arrived && !new.is_empty()).then_some(new)
}

/// A move of a folder whose job, if the user may run one, has been submitted.
pub struct StartedMove<'a> {
    order: MoveOrder<'a>,
    /// The name of the job. Without a job, nothing is renamed before [`StartedMove::finish`].
    pub job: Option<String>,
}

impl StartedMove<'_> {
    /// Waits for the job, or renames the objects from here.
    ///
    /// # Errors
    /// The end of the move is not known.
    pub fn finish(self) -> Result<MovedFolder> {
        let order = &self.order;
        let mut moved = match &self.job {
            Some(name) => order.follow_job(name)?,
            None => {
                let mut moved = MovedFolder::counting();
                let rename = |from: &ObjectName, to: &ObjectName| order.rename(from, to);
                if let Err(error) = order.move_each(&rename, &mut moved, &mut |_| {}) {
                    moved
                        .problems
                        .push(format!("the move has stopped: {error}"));
                    return Ok(moved);
                }
                moved
            }
        };
        moved.note_failures();
        let left = order.left_behind().unwrap_or_else(|error| {
            Some(format!(
                "it is not known whether objects stayed behind: {error}"
            ))
        });
        moved.problems.extend(left);
        Ok(moved)
    }
}

/// Renames an object or predicts the outcome, and returns whether an object is replaced.
type Step<'s> = dyn Fn(&ObjectName, &ObjectName) -> Result<Option<bool>> + Sync + 's;

/// What has become of a listed object.
enum Outcome {
    Moved(MovedObject),
    /// Its new name is taken.
    Stays,
    /// It is meant to stay, or it is gone.
    Unaffected,
}

impl<'a> MoveOrder<'a> {
    /// Starts to move everything below a prefix: with a job, or from here if the user may not run one.
    ///
    /// # Errors
    /// The move has not begun, or it is not known whether it has.
    pub fn start_folder(self) -> Result<StartedMove<'a>> {
        let order = self.for_folders()?;
        let job = match order.submit_job()? {
            JobSubmission::Accepted { name } => Some(name),
            JobSubmission::Denied(why) => {
                let text = format!(
                    "this command renames the objects itself, because you may not run a job ({why})"
                );
                order.store.output.note(&text);
                None
            }
        };
        Ok(StartedMove { order, job })
    }

    /// Takes both names for folders, and checks that there is something to move.
    pub(super) fn for_folders(mut self) -> Result<Self> {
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
        Ok(self)
    }

    /// Applies `step` to every object of the folder, and passes those that move to `report`.
    pub(super) fn move_each(
        &self,
        step: &Step<'_>,
        moved: &mut MovedFolder,
        report: &mut dyn FnMut(&MovedObject),
    ) -> Result<()> {
        let mut token = None;
        loop {
            let page = self.store.page(&self.from, true, token.as_deref())?;
            let outcomes = workers::map_on(REQUESTS_MAX, page.objects.iter(), |listed| {
                Ok(self.move_listed(step, listed))
            })?;
            let mut obstacle = None;
            for (listed, outcome) in page.objects.iter().zip(outcomes) {
                match outcome {
                    Ok(Outcome::Moved(object)) => {
                        moved.add(&object);
                        moved.bytes += listed.size;
                        report(&object);
                    }
                    Ok(Outcome::Stays) => moved.staying += 1,
                    Ok(Outcome::Unaffected) => {}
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

    fn move_listed(&self, step: &Step<'_>, listed: &ListedObject) -> Result<Outcome> {
        let Some(key) = new_key(&listed.key, &self.from.key, &self.to.key) else {
            return Ok(Outcome::Unaffected);
        };
        if self.store.is_given_up() {
            return Ok(Outcome::Unaffected);
        }
        // It could replace an object that is not moved yet.
        if key.starts_with(&self.from.key) && !self.to.key.starts_with(&self.from.key) {
            let why = format!("the new name {key} is inside the folder that is being moved");
            return Err(TransferError::new("InvalidArgument", why));
        }
        let (from, to) = (self.object(&listed.key), self.object(&key));
        match step(&from, &to) {
            Ok(replaced) => Ok(Outcome::Moved(MovedObject { from, to, replaced })),
            Err(error) if error.what == NAME_TAKEN && self.overwrites => Err(TransferError::new(
                "InvalidArgument",
                "the new name belongs to another object inside the folder that is being moved. Move or delete that object first",
            )),
            Err(error) if error.what == NAME_TAKEN => Ok(Outcome::Stays),
            Err(error) if error.what == NO_SOURCE => Ok(Outcome::Unaffected),
            Err(error) => Err(error),
        }
    }

    /// Counts the objects that are meant to move.
    pub(super) fn count_affected(&self) -> Result<u64> {
        let mut count = 0;
        let mut token = None;
        loop {
            let page = self.store.page(&self.from, true, token.as_deref())?;
            for listed in &page.objects {
                count += u64::from(new_key(&listed.key, &self.from.key, &self.to.key).is_some());
            }
            token = page.next;
            if token.is_none() {
                return Ok(count);
            }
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
