//! The file in which a store records how far its takeover has come, and what the volume contained.

use std::collections::BTreeSet;
use std::path::Path;

use cairn_dirs::layout::TAKEOVER_RECORD;
use cairn_host::{Fatal, files, text};
use cairn_import::import_iam::SkippedRecord;
use cairn_minio::{KeyCounts, Survey};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Stage {
    /// No client has been answered.
    Preparing,
    /// All users, buckets and jobs were created.
    Serving,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) stage: Stage,
    /// While the volume has the same value, a start needs no survey.
    pub(crate) last_use: String,
    /// The digest of the survey.
    pub(crate) digest: String,
    #[serde(default)]
    pub(crate) keys: KeyCounts,
    /// The IAM records that the next start tries again.
    #[serde(default)]
    pub(crate) skipped: BTreeSet<SkippedRecord>,
    /// Whether the first start has listed its omissions. Earlier releases only logged them.
    #[serde(default)]
    pub(crate) has_listed_omissions: bool,
}

impl Record {
    pub(crate) fn read(store: &Path) -> Result<Option<Self>, Fatal> {
        let path = store.join(TAKEOVER_RECORD);
        let record = text::find(&path)?.map(|text| serde_json::from_str(&text));
        record.transpose().map_err(|error| {
            let why = format!("the file is damaged ({error}). Remove the file if this store has served clients, and otherwise its whole folder");
            Fatal::new(path.display(), why)
        })
    }

    pub(crate) fn write(&self, store: &Path) -> Result<(), Fatal> {
        files::create_dir(store)?;
        let path = store.join(TAKEOVER_RECORD);
        let write = || {
            files::sync_parent(store)?;
            files::replace(&path, &serde_json::to_vec(self)?, files::SECRET)
        };
        write().map_err(|error| Fatal::new(path.display(), error))
    }

    /// Returns the stage at which a start continues after MinIO may have run.
    pub(crate) fn resume(&self, survey: &Survey, store: &Path) -> Result<Stage, Fatal> {
        if self.digest == survey.digest {
            tracing::warn!(
                "MinIO has run since the last start, or the volume was copied. Its objects, users and bucket settings are unchanged"
            );
            return Ok(self.stage);
        }
        let [folder, file] = [store, &store.join(TAKEOVER_RECORD)].map(files::pasteable);
        let advice = match self.stage {
            Stage::Preparing => {
                format!("Cairn has served no client yet: remove {folder} and start again")
            }
            Stage::Serving => format!(
                "To start over from MinIO's data, without what clients wrote to Cairn, move {folder} out of the volume. To continue with Cairn's data, which may lack MinIO's changes, remove {file}"
            ),
        };
        let why = format!("MinIO has run and changed its data since the import began. {advice}");
        Err(Fatal::new("--from-minio", why))
    }
}
