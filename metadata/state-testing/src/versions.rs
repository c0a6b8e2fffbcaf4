//! Commands and queries about versions and changes.

use bytes::Bytes;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{
    ChangeRecord, CountUsage, DeleteVersion, DeleteVersions, GetChanges, ListVersions,
    ListedVersion, PutVersioning, Versioning,
};

use super::State;

impl State {
    /// [`State::with_bucket`] at the newest feature level. The bucket has this versioning, and its
    /// usage is counted.
    #[must_use]
    pub fn with_versioning(versioning: Versioning) -> Self {
        Self::with_bucket().raised().versioned(versioning)
    }

    /// As [`State::with_versioning`], at another feature level.
    #[must_use]
    pub fn with_versioning_at(level: u32, versioning: Versioning) -> Self {
        Self::with_bucket().raised_to(level).versioned(versioning)
    }

    fn versioned(mut self, versioning: Versioning) -> Self {
        self.done(Command::CountUsage(CountUsage { bucket: 1 }));
        if versioning != Versioning::None {
            self.done(put_versioning(versioning));
        }
        self
    }

    /// The versions in the bucket `photos`, in the order of a listing.
    ///
    /// # Panics
    /// If there are more than a page shows.
    #[must_use]
    pub fn versions(&self) -> Vec<ListedVersion> {
        let query = ListVersions {
            bucket: 1,
            limit: 1_000,
            ..ListVersions::default()
        };
        match self.answer(Asked::ListVersions(query)) {
            Kind::Versions(page) if !page.truncated => page.versions,
            other => panic!("{other:?}"),
        }
    }

    /// The changes after a position of the log, or all if it is empty.
    ///
    /// # Panics
    /// If the log does not have them, or there are more than an answer contains.
    #[must_use]
    pub fn changes(&self, after: &Bytes) -> Vec<ChangeRecord> {
        let query = GetChanges {
            after: after.clone(),
            bucket: 0,
            limit: 1_000,
            since_ms: 0,
        };
        match self.answer(Asked::GetChanges(query)) {
            Kind::Changes(page) if !page.more && !page.gap => page.changes,
            other => panic!("{other:?}"),
        }
    }
}

/// A command that changes the versioning of the bucket `photos`.
#[must_use]
pub fn put_versioning(versioning: Versioning) -> Command {
    Command::PutVersioning(PutVersioning {
        bucket: 1,
        versioning: versioning.into(),
        origin: None,
    })
}

/// A command that deletes a version of a key of the bucket `photos`. An empty version is the null
/// version.
#[must_use]
pub fn delete_version(key: &str, version: &Bytes, bypass_governance: bool) -> Command {
    let item = DeleteVersion {
        key: Bytes::copy_from_slice(key.as_bytes()),
        version: version.clone(),
        conditions: None,
    };
    Command::DeleteVersions(DeleteVersions {
        bucket: 1,
        items: vec![item],
        bypass_governance,
        ..DeleteVersions::default()
    })
}
