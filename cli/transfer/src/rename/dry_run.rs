//! Finds out what a move would do.
//!
//! A move that would run as a job is predicted by the store, which also knows the policies, locks and quotas. For other moves
//! the command looks up which names exist, and whether an object that replaces another one can be read.

use cairn_api::jobs::{DryRun, DryRunPage, PlannedAction, PlannedChange};
use cairn_api::routes;

use super::{MoveOrder, MovedFolder, MovedObject, NAME_TAKEN, NO_SOURCE, job, read};
use crate::attributes::ENCRYPTION;
use crate::head::{data_check, doubts_data};
use crate::store::NO_HEADERS;
use crate::{HeaderList, ObjectName, Result, TransferError};

impl MoveOrder<'_> {
    /// Returns what [`MoveOrder::rename_object`] would do.
    ///
    /// # Errors
    /// The rename would fail, or the store does not answer.
    pub fn plan_object(&self) -> Result<MovedObject> {
        self.move_object(|to| match self.exists(&self.from)? {
            Some(false) => Err(TransferError::new(NO_SOURCE, "")),
            None => Err(TransferError::new("AccessDenied", "you may not read it")),
            Some(true) if to.key == self.from.key => {
                let why = "The source and the destination are the same object.";
                Err(TransferError::new("InvalidRequest", why))
            }
            Some(true) => self.would_replace(&self.from, to),
        })
    }

    /// Returns what the move of a folder would do, and passes each object that would move to `report`.
    ///
    /// # Errors
    /// The move would not begin, or the store does not answer.
    pub fn plan_folder(self, report: &mut dyn FnMut(&MovedObject)) -> Result<MovedFolder> {
        let order = self.for_folders()?;
        let mut planned = MovedFolder::counting();
        let mut next = order.first_planned_page()?;
        let is_job = next.is_some();
        if !is_job {
            let predict = |from: &ObjectName, to: &ObjectName| order.would_replace(from, to);
            order.move_each(&predict, &mut planned, report)?;
        }
        while let Some(page) = next {
            for change in page.changes {
                order.count_planned(change, &mut planned, report);
            }
            next = match page.next {
                Some(after) => Some(read(
                    order
                        .store
                        .submit(routes::DryRunJob, &order.dry_run(Some(after)))?,
                )?),
                None => None,
            };
        }
        // The store does not list the objects that a job would skip.
        if is_job && !order.overwrites {
            let named = planned.objects + planned.failures;
            planned.staying = order.count_affected()?.saturating_sub(named);
        }
        planned.note_failures();
        if planned.staying > 0 {
            let staying = planned.staying;
            let text = format!("{staying} would stay behind, because of --no-clobber");
            planned.problems.push(text);
        }
        Ok(planned)
    }

    fn dry_run(&self, after: Option<String>) -> DryRun {
        DryRun {
            kind: job::KIND.to_owned(),
            specification: self.specification(),
            after,
        }
    }

    /// Returns `None` if the user may not run the job, or if the store has no dry runs.
    fn first_planned_page(&self) -> Result<Option<DryRunPage>> {
        if self.denial_to_follow(&job::new_name())?.is_some() {
            return Ok(None);
        }
        let answer = self.store.submit(routes::DryRunJob, &self.dry_run(None))?;
        if matches!(answer.status, 403 | 404 | 501) {
            return Ok(None);
        }
        let page =
            read(answer).map_err(|error| TransferError::new("the store refuses the job", error));
        page.map(Some)
    }

    fn count_planned(
        &self,
        change: PlannedChange,
        planned: &mut MovedFolder,
        report: &mut dyn FnMut(&MovedObject),
    ) {
        let from = self.object(&change.key);
        match change.action {
            PlannedAction::Create | PlannedAction::Replace => {
                let object = MovedObject {
                    from,
                    to: self.object(&change.to.unwrap_or_default()),
                    replaced: Some(change.action == PlannedAction::Replace),
                };
                planned.add(&object);
                report(&object);
            }
            PlannedAction::Fail => {
                planned.failures += 1;
                let error = TransferError::new(from, change.reason.unwrap_or_default());
                self.store.output.failure(&error);
            }
            // Only other kinds of jobs plan these.
            PlannedAction::Delete | PlannedAction::Keep => {}
        }
    }

    /// Returns what a rename to this name would return.
    fn would_replace(&self, from: &ObjectName, to: &ObjectName) -> Result<Option<bool>> {
        match self.exists(to)? {
            Some(true) if !self.may_replace(to) => Err(TransferError::new(NAME_TAKEN, "")),
            Some(true) if self.would_lose_encryption(from, to)? => Err(TransferError::new(
                format!("it is not encrypted, so it does not replace the encrypted object {to}"),
                "copy it with `cairn cp`",
            )),
            Some(true) => match self.why_unreadable(from)? {
                Some(why) => Err(TransferError::new(
                    format!("it cannot be read, so it does not replace {to}"),
                    why,
                )),
                None => Ok(Some(true)),
            },
            known => Ok(known),
        }
    }

    /// Returns whether only the object that is replaced is encrypted, as far as the user may know.
    fn would_lose_encryption(&self, from: &ObjectName, to: &ObjectName) -> Result<bool> {
        let head = |object: &ObjectName| {
            self.store
                .send("HEAD", &object.path(), &HeaderList::new(), &[])
        };
        // An object with SSE-C answers a request without its key with 400.
        let replaced = head(to)?;
        if replaced.status != 400 && !replaced.headers.contains_key(ENCRYPTION) {
            return Ok(false);
        }
        let source = head(from)?;
        Ok(source.status == 200 && !source.headers.contains_key(ENCRYPTION))
    }

    /// Returns what keeps everybody from reading an object, as far as the user may know.
    fn why_unreadable(&self, object: &ObjectName) -> Result<Option<String>> {
        let path = object.path();
        let head = self.store.send("HEAD", &path, &data_check(), &[])?.headers;
        if doubts_data(&head) {
            return Ok(Some("its data is lost or unavailable".to_owned()));
        }
        if !head.contains_key(ENCRYPTION) {
            return Ok(None);
        }
        // Only a GET uses the KMS key. An empty object has no range.
        let mut headers = HeaderList::new();
        if head
            .get("content-length")
            .is_none_or(|length| length != "0")
        {
            headers.insert("range".into(), "bytes=0-0".into());
        }
        let refusal = self
            .store
            .send("GET", &path, &headers, &[])?
            .success()
            .err();
        Ok(refusal
            .filter(|error| error.what.starts_with("KMS."))
            .map(|error| error.to_string()))
    }

    /// Returns `None` if the user may not know.
    fn exists(&self, object: &ObjectName) -> Result<Option<bool>> {
        let answer = self.store.send("HEAD", &object.path(), NO_HEADERS, &[])?;
        match answer.status {
            // An object with SSE-C refuses a request without its key.
            200 | 400 => Ok(Some(true)),
            404 => Ok(Some(false)),
            403 => Ok(None),
            _ => Err(answer.refusal()),
        }
    }
}
