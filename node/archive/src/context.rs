//! What all steps of one command share: the target, its keys, and the damage that the steps have met.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::{Arc, Mutex};

use bytes::{Bytes, BytesMut};
use cairn_keys::MasterKey;
use cairn_model::format_version;
use cairn_world::{Clock, Entropy, lock};

use crate::error::Read;
use crate::files::{Files, Listing};
use crate::names::{self, FileId, FileKind};
use crate::pack_set::PackSet;
use crate::sealed::{Keys, Unopened};
use crate::tasks::Each;
use crate::tuning::{self, Tuning};
use crate::{ArchiveError, Connection, ErrorKind, Fault, Target, TargetId};

/// The longest content of a sealed file, also after decompression.
pub(crate) const CONTENT_LEN_MAX: usize = 32 << 20;
const UNIDENTIFIED: TargetId = TargetId([0; 16]);

/// Which copies of a manifest or a piece are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Copies {
    /// The second copy only if the first one is unusable.
    AsNeeded,
    Both,
}

/// The damaged and missing files, by their paths or URLs.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) files: BTreeMap<String, Fault>,
    pub(crate) has_more: bool,
}

/// The files in which a read has failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Suspects {
    pub(crate) packs: PackSet,
    /// The names of manifests and pieces, without the number of the copy.
    pub(crate) stems: BTreeSet<String>,
}

impl Suspects {
    /// A missing pack is not kept, because every listing shows that it is missing.
    fn note(&mut self, name: &str, fault: Fault) {
        if let Some(pack) = FileId::of_name(name, FileKind::Pack)
            && fault == Fault::Damaged
        {
            self.packs.insert(pack);
        } else if self.stems.len() < tuning::SUSPECT_PIECES {
            self.stems.extend(names::stem(name).map(str::to_owned));
        }
    }

    /// Returns whether a suspect is new.
    pub(crate) fn add_all(&mut self, other: &Self) -> bool {
        let (has_new_packs, stems) = (!other.packs.is_within(&self.packs), self.stems.len());
        self.packs.add_all(&other.packs);
        self.stems.extend(other.stems.iter().cloned());
        has_new_packs || self.stems.len() > stems
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Context {
    pub(crate) target: Target,
    pub(crate) id: TargetId,
    pub(crate) files: Arc<dyn Files>,
    pub(crate) keys: Keys,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) tuning: Tuning,
    findings: Arc<Mutex<Findings>>,
    suspects: Arc<Mutex<Suspects>>,
}

impl Context {
    /// The ID of the target is not known yet. Sealed files can be read without it.
    pub(crate) fn new(connection: &Connection, files: Arc<dyn Files>, tuning: Tuning) -> Arc<Self> {
        Arc::new(Self {
            target: connection.target.clone(),
            id: UNIDENTIFIED,
            files,
            keys: Keys::new(&connection.master_key),
            clock: Arc::clone(&connection.clock),
            entropy: Arc::clone(&connection.entropy),
            tuning,
            findings: Arc::default(),
            suspects: Arc::default(),
        })
    }

    /// A context without findings, for the files of the target `id`.
    pub(crate) fn fresh(&self, id: TargetId) -> Arc<Self> {
        Arc::new(Self {
            id,
            findings: Arc::default(),
            suspects: Arc::default(),
            ..self.clone()
        })
    }

    /// A context without findings, for the files of the target `id`, with other master keys.
    pub(crate) fn with_keys(&self, id: TargetId, master: &MasterKey) -> Arc<Self> {
        Arc::new(Self {
            keys: Keys::new(master),
            ..Arc::unwrap_or_clone(self.fresh(id))
        })
    }

    /// The path or URL of a file.
    pub(crate) fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.target)
    }

    pub(crate) fn error(&self, kind: ErrorKind, why: impl Display) -> ArchiveError {
        ArchiveError::new(kind, &self.target, why)
    }

    pub(crate) fn damage(&self, name: &str, why: impl Display) -> ArchiveError {
        ArchiveError::new(ErrorKind::Damaged, self.path(name), why)
    }

    pub(crate) fn note(&self, name: &str, fault: Fault) {
        lock(&self.suspects).note(name, fault);
        let (path, mut findings) = (self.path(name), lock(&self.findings));
        if findings.files.len() < tuning::NAMED_FILES {
            findings.files.insert(path, fault);
        } else if !findings.files.contains_key(&path) {
            findings.has_more = true;
        }
    }

    pub(crate) fn forget_finding(&self, name: &str) {
        lock(&self.findings).files.remove(&self.path(name));
    }

    pub(crate) fn take_findings(&self) -> Findings {
        std::mem::take(&mut *lock(&self.findings))
    }

    pub(crate) fn take_suspects(&self) -> Suspects {
        std::mem::take(&mut *lock(&self.suspects))
    }

    pub(crate) fn list(&self, folder: &'static str) -> Listing {
        Listing::new(&self.files, folder)
    }

    pub(crate) fn seal(&self, name: &str, plain: &[u8]) -> Result<Bytes, ArchiveError> {
        self.keys.seal(name, plain, self.entropy.as_ref())
    }

    /// The versions that are tried if the current one is missing or not authentic, the oldest first.
    pub(crate) async fn versions(&self, name: &str) -> Result<Vec<String>, ArchiveError> {
        match self.files.object_lock() {
            Some(bucket) => bucket.versions(name).await,
            None => Ok(Vec::new()),
        }
    }

    /// Reads a range of one of the [`Context::versions`], or of the current version.
    pub(crate) async fn read(
        &self,
        name: &str,
        version: Option<&str>,
        offset: u64,
        len: usize,
    ) -> Read<BytesMut> {
        match self.files.object_lock().zip(version) {
            Some((bucket, version)) => bucket.read_version(name, version, offset, len).await,
            None => self.files.read(name, offset, len).await,
        }
    }

    /// Reads a sealed file, and notes its fault.
    pub(crate) async fn read_sealed(&self, name: &str) -> Read<Bytes> {
        let mut opened = self.open(name, self.files.read(name, 0, CONTENT_LEN_MAX).await?);
        if matches!(opened, Ok(Ok(_))) {
            return opened;
        }
        // If a prefix was used twice, the newest description is the right one.
        for version in self.versions(name).await?.iter().rev() {
            match self.open(
                name,
                self.read(name, Some(version), 0, CONTENT_LEN_MAX).await?,
            ) {
                Ok(Ok(plain)) => return Ok(Ok(plain)),
                other => opened = opened.and(other),
            }
        }
        // Anybody can forge a header that names another key or format. That must not block the locked backups.
        if opened.is_err() && self.id != UNIDENTIFIED && self.files.object_lock().is_some() {
            opened = Ok(Err(Fault::Damaged));
        }
        Ok(opened?.inspect_err(|fault| self.note(name, *fault)))
    }

    /// Fails if the current description names a newer format, although an older version of it is readable.
    pub(crate) async fn check_current_format(&self) -> Result<(), ArchiveError> {
        let file = self
            .files
            .read(names::DESCRIPTION, 0, CONTENT_LEN_MAX)
            .await?;
        self.open(names::DESCRIPTION, file).map(drop)
    }

    fn open(&self, name: &str, file: Result<BytesMut, Fault>) -> Read<Bytes> {
        let fault = match file.map(|file| self.keys.open(name, file)) {
            Ok(Ok(plain)) => return Ok(Ok(plain)),
            Err(fault) => fault,
            Ok(Err(Unopened::Damaged)) => Fault::Damaged,
            Ok(Err(Unopened::WrongKey)) => {
                let why = "its backups were written with another master key. Supply the newest key file of the store that wrote them, with all its earlier lines";
                return Err(self.error(ErrorKind::WrongKey, why));
            }
            Ok(Err(Unopened::Version(version))) => {
                let own = format_version::BACKUP;
                let why = format!(
                    "it has version {version} of the backup format, and this release reads version {own}. Use a newer release of Cairn"
                );
                return Err(ArchiveError::new(
                    ErrorKind::NewerFormat,
                    self.path(name),
                    why,
                ));
            }
        };
        Ok(Err(fault))
    }

    /// Reads a manifest or a piece.
    pub(crate) async fn read_copies(
        &self,
        stem: &str,
        copies: Copies,
    ) -> Result<Bytes, ArchiveError> {
        let [first, second] = names::copies(stem);
        let mut plain = self.read_sealed(&first).await?;
        if plain.is_err() || copies == Copies::Both {
            plain = plain.or(self.read_sealed(&second).await?);
        }
        plain.map_err(|_| self.damage(stem, "both copies (.1 and .2) are damaged or missing"))
    }

    /// Removes files in any order, and returns those that the target refuses to remove.
    pub(crate) async fn remove_all(
        &self,
        names: Vec<String>,
    ) -> Result<BTreeMap<String, ArchiveError>, ArchiveError> {
        let (files, mut refused) = (Arc::clone(&self.files), BTreeMap::new());
        let mut removals = Each::new(names, tuning::REQUESTS, move |name: String| {
            let files = Arc::clone(&files);
            async move {
                let removed = files.remove(&name).await;
                match removed {
                    Err(error) if error.kind() == ErrorKind::Refused => Ok(Some((name, error))),
                    removed => removed.map(|()| None),
                }
            }
        });
        while let Some(refusal) = removals.next().await? {
            refused.extend(refusal);
        }
        Ok(refused)
    }

    /// Removes leftover files in order, up to the first removal that fails or is slow. Returns whether all are gone.
    pub(crate) async fn tidy(&self, names: Vec<String>) -> bool {
        for name in names {
            let is_gone = tokio::select! {
                biased;
                removed = self.files.remove(&name) => removed.is_ok(),
                () = self.clock.sleep(tuning::TIDY_PATIENCE) => false,
            };
            if !is_gone {
                return false;
            }
        }
        true
    }

    /// Whether the target deletes a new index file. Some targets refuse only for files that exist, or that are recent.
    pub(crate) async fn can_delete(&self) -> bool {
        let probe = vec![names::PROBE.to_owned()];
        if !self.tidy(probe.clone()).await {
            return false;
        }
        // On a full target, the removal of the absent file has to suffice.
        drop(self.files.write(names::PROBE, Bytes::new()).await);
        self.tidy(probe).await
    }
}
