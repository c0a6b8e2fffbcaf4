//! What the transfers of one command share: the store, the options, the counts and the reports.

use std::fmt::Display;

use crate::forecast::Forecast;
use crate::progress::TransferProgress;
use crate::quota_forecast::QuotaForecast;
use crate::{
    ObjectName, RemoteStore, Result, TransferChange, TransferError, TransferTotals,
    WantedAttributes, attributes,
};

/// What the transfers of one command share.
pub struct TransferRun<'a> {
    pub(crate) store: &'a RemoteStore<'a>,
    pub(crate) wanted: WantedAttributes,
    /// The object, or the folder of the objects, whose chunks uploads reuse.
    pub(crate) base: Option<ObjectName>,
    pub(crate) is_dry: bool,
    pub(crate) forecast: Forecast<'a>,
    pub(crate) quota_forecast: QuotaForecast<'a>,
    pub(crate) progress: TransferProgress<'a>,
}

impl<'a> TransferRun<'a> {
    /// Begins a run. A dry one reports its changes without making them.
    #[must_use]
    pub fn new(store: &'a RemoteStore<'a>, mut wanted: WantedAttributes, is_dry: bool) -> Self {
        // The value can have been copied from an object with another content.
        if wanted.headers.remove(attributes::CONTENT_HASH).is_some() {
            store
                .output
                .note("the metadata md5chksum is left out, because uploads compute it");
        }
        Self {
            store,
            wanted,
            base: None,
            is_dry,
            forecast: Forecast::new(store),
            quota_forecast: QuotaForecast::new(store),
            progress: TransferProgress::new(store.output),
        }
    }

    /// Lets uploads reuse the chunks of an object, or of the objects with the same names in a folder.
    #[must_use]
    pub fn with_base(self, base: Option<ObjectName>) -> Self {
        Self { base, ..self }
    }

    /// Returns the named base for the upload of a single object.
    pub(crate) fn base_of(&self, object: &ObjectName) -> Option<ObjectName> {
        let base = self.base.as_ref()?;
        let name = object.key.rsplit('/').next()?;
        Some(base.joined(if base.is_folder() { name } else { "" }))
    }

    pub(crate) fn count<T>(&self, object: &ObjectName, outcome: Result<T>) -> Result<()> {
        outcome.map_err(|error| error.concerning(object))?;
        self.progress.add_file();
        Ok(())
    }

    /// Reports a change, which has been made unless the run is dry.
    pub(crate) fn report(&self, action: &str, subject: impl Display) {
        self.report_write(action, subject, false);
    }

    /// Reports a change, and counts it if it has `replaced` another content.
    pub(crate) fn report_write(&self, action: &str, subject: impl Display, replaced: bool) {
        if replaced {
            self.progress.add_replacement();
        }
        self.store.output.detailed_change(&TransferChange {
            action,
            name: subject.to_string(),
            version_id: None,
            replaced,
        });
    }

    pub(crate) fn report_deletion(&self, subject: impl Display, version_id: Option<&str>) {
        self.progress.add_deletion();
        self.store.output.detailed_change(&TransferChange {
            action: "delete",
            name: subject.to_string(),
            version_id,
            replaced: false,
        });
    }

    /// Ends a run whose every remaining request would wait for a stopped store.
    pub(crate) fn check_store(&self, subject: impl Display) -> Result<()> {
        if self.store.is_given_up() {
            let why = "the store stays unavailable, so the rest was not tried";
            return Err(TransferError::new(subject, why));
        }
        Ok(())
    }

    /// Returns the counts so far.
    pub fn totals(&self) -> TransferTotals {
        self.progress.totals()
    }

    /// Returns the number of failures within folders. Each one was reported.
    pub fn failures(&self) -> u64 {
        self.totals().failures
    }
}
