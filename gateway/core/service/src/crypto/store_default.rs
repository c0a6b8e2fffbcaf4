//! What a gateway knows about the encryption of the whole store, and how `--encrypt` becomes a setting of the store.

use std::sync::atomic::{AtomicBool, Ordering};

use cairn_boxed::boxed;
use cairn_model::format_version::LEVEL_OF_SAFE_DEFAULTS;
use cairn_objects::S3Error;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::{Service, tuning};

/// The facts come with the row of every bucket, so a write sees them at most a second late.
#[derive(Debug)]
pub(crate) struct StoreEncryption {
    /// The value of `--encrypt`, if this process has the option.
    option: Option<bool>,
    /// The setting of the store.
    is_stored: AtomicBool,
    /// Whether the store may have encrypted objects. Otherwise a write need not look up the object that it replaces.
    is_in_use: AtomicBool,
}

impl StoreEncryption {
    /// Keys in Vault leave no row in the store, so a store with Vault may always have encrypted objects.
    pub(crate) fn new(option: Option<bool>, has_vault: bool) -> Self {
        Self {
            option,
            is_stored: AtomicBool::new(false),
            is_in_use: AtomicBool::new(has_vault),
        }
    }

    /// Takes the facts from the answer to `GetBucket`, which has them only if the bucket exists.
    pub(crate) fn learn(&self, answer: &wire::BucketsAnswer) {
        if !answer.buckets.is_empty() {
            self.is_stored
                .store(answer.store_encrypts, Ordering::Relaxed);
        }
        if answer.store_has_keys {
            self.note_use();
        }
    }

    pub(crate) fn note_use(&self) {
        self.is_in_use.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_in_use(&self) -> bool {
        self.is_in_use.load(Ordering::Relaxed)
    }

    /// Returns whether objects get SSE-S3 unless their request or their bucket chooses an encryption.
    pub(crate) fn is_default(&self) -> bool {
        self.option == Some(true) || self.is_stored.load(Ordering::Relaxed)
    }
}

impl Service {
    /// Stores the value of `--encrypt` as soon as the feature level allows it.
    ///
    /// `--encrypt=false` is stored once. `--encrypt` is stored again whenever another process has switched encryption off,
    /// so that processes with contradictory options all encrypt.
    #[boxed]
    pub async fn keep_encrypt_option(&self) {
        let Some(encrypts) = self.encryption.option else {
            return;
        };
        loop {
            match self.set_store_encryption(encrypts).await {
                Ok(()) if !encrypts => return,
                Ok(()) => self.clock.next_round(tuning::ENCRYPT_OPTION_CHECK).await,
                Err(error) => {
                    tracing::debug!(%error, "--encrypt cannot be stored yet");
                    self.clock.sleep(tuning::ENCRYPT_OPTION_RETRY).await;
                }
            }
        }
    }

    /// Switches encryption on because another site encrypts, unless this process runs with `--encrypt=false`. A site stores
    /// objects as they arrive, so one site without encryption would put clear text on the disks of all sites.
    ///
    /// # Errors
    /// `NotImplemented` below the feature level of the setting, and `ServiceUnavailable`.
    #[boxed]
    pub async fn follow_encrypting_site(&self) -> Result<(), S3Error> {
        if self.encryption.option == Some(false) {
            return Ok(());
        }
        self.set_store_encryption(true).await
    }

    /// Returns whether the store or this process encrypts by default.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn encrypts_by_default(&self) -> Result<bool, S3Error> {
        let view = self.path.views.get().await?;
        Ok(view.encrypts || self.encryption.option == Some(true))
    }

    async fn set_store_encryption(&self, encrypts: bool) -> Result<(), S3Error> {
        let views = &self.path.views;
        if views.get().await?.encrypts == encrypts {
            return Ok(());
        }
        views
            .require_level(
                LEVEL_OF_SAFE_DEFAULTS,
                "Stored options",
                "each process needs --encrypt",
            )
            .await?;
        let command = Command::PutSafeguards(wire::PutSafeguards {
            encrypts: Some(encrypts),
            ..wire::PutSafeguards::default()
        });
        self.enter().await?.propose(command).await?;
        self.encryption.is_stored.store(encrypts, Ordering::Relaxed);
        tracing::info!(encrypts, "the store's default encryption was changed");
        views.newer_than(views.cached().as_ref()).await?;
        Ok(())
    }
}
