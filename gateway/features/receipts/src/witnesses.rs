//! The witnesses that the logs of this cluster ask for signatures.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use cairn_api::receipts::Witnesses;
use cairn_boxed::boxed;
use cairn_data::documents::StoredDocument;
use cairn_model::limits::READER_LEN_MAX;
use cairn_remote::witnesses::{WitnessNetwork, check_url};
use cairn_tlog::{Policy, Witness};
use cairn_world::lock;
use serde::{Deserialize, Serialize};

use crate::error::invalid;
use crate::{ReceiptError, Receipts, tuning};

const NAME: &str = "receipts/witnesses";
const SILENT: &str = "it does not answer in time";

/// The choice of the operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct WitnessesRow {
    /// A policy file in which every witness has a URL.
    policy: String,
}

impl Default for WitnessesRow {
    fn default() -> Self {
        let policy = "quorum none\n".to_owned();
        Self { policy }
    }
}

impl WitnessesRow {
    /// Checks the policy. Returns it without comments and without logs, which are for verifiers.
    fn checked(chosen: &Witnesses) -> Result<Self, ReceiptError> {
        let policy = Policy::parse(&chosen.policy).map_err(ReceiptError::of_request)?;
        for witness in policy.witnesses() {
            let name = &witness.name;
            let Some(url) = &witness.url else {
                return invalid(format!("the witness {name:.80}: its line needs a URL"));
            };
            if let Err(why) = check_url(url) {
                return invalid(format!("the witness {name:.80}: {why}"));
            }
        }
        let lines = chosen
            .policy
            .split(['\n', '\r'])
            .map(cairn_model::typed::trim);
        let is_log = |line: &str| {
            line.get(..3)
                .is_some_and(|start| start.eq_ignore_ascii_case("log"))
        };
        let lines =
            lines.filter(|line| !line.is_empty() && !line.starts_with('#') && !is_log(line));
        let checked = Self {
            policy: lines.flat_map(|line| [line, "\n"]).collect(),
        };
        if serde_json::to_vec(&checked).is_ok_and(|stored| stored.len() <= READER_LEN_MAX) {
            Ok(checked)
        } else {
            Err(ReceiptError::Invalid(format!(
                "the witnesses and groups take more than {READER_LEN_MAX} bytes"
            )))
        }
    }
}

/// The choice of the operator as a policy, which knows no log.
pub(crate) struct StoredPolicy {
    pub(crate) policy: Policy,
    pub(crate) revision: Bytes,
}

/// The witnesses that did not answer. One of them must not delay every log.
#[derive(Debug, Default)]
pub(crate) struct SilentWitnesses {
    /// When each URL is asked again, by the monotonic clock.
    rest_ends: Mutex<BTreeMap<String, Duration>>,
}

impl SilentWitnesses {
    fn add(&self, url: &str, now: Duration) {
        lock(&self.rest_ends).insert(url.to_owned(), now + tuning::WITNESS_REST);
    }

    fn contains(&self, url: &str, now: Duration) -> bool {
        let mut rest_ends = lock(&self.rest_ends);
        rest_ends.retain(|_, end| now < *end);
        rest_ends.contains_key(url)
    }
}

impl Receipts {
    async fn stored_witnesses(&self) -> Result<StoredDocument<WitnessesRow>, ReceiptError> {
        let stored = self.service.documents.read(NAME).await?;
        Ok(stored.unwrap_or_else(|| StoredDocument::absent(NAME)))
    }

    /// Returns the witnesses of all logs.
    ///
    /// # Errors
    /// The metadata cannot be read.
    #[boxed]
    pub async fn witnesses(&self) -> Result<Witnesses, ReceiptError> {
        let policy = self.stored_witnesses().await?.document.policy;
        Ok(Witnesses { policy })
    }

    /// Replaces the witnesses of all logs.
    ///
    /// # Errors
    /// What is wrong with the policy.
    #[boxed]
    pub async fn choose_witnesses(&self, chosen: &Witnesses) -> Result<Witnesses, ReceiptError> {
        let chosen = WitnessesRow::checked(chosen)?;
        let mut stored = self.stored_witnesses().await?;
        if self.service.documents.replace(&mut stored, chosen).await? {
            let policy = stored.document.policy;
            Ok(Witnesses { policy })
        } else {
            Err(ReceiptError::contended())
        }
    }

    pub(crate) async fn policy(&self) -> Result<StoredPolicy, ReceiptError> {
        let stored = self.stored_witnesses().await?;
        Ok(StoredPolicy {
            policy: Policy::parse(&stored.document.policy)?,
            revision: stored.revision,
        })
    }

    /// Refuses to call a witness if this store may be a rehearsal of a restore.
    pub(crate) async fn require_released(&self) -> Result<(), cairn_objects::S3Error> {
        let views = &self.service.path.views;
        views.require_released("calls no witness").await
    }

    /// Sends a request to a path below the URL of a witness.
    pub(crate) async fn call(
        &self,
        witness: &Witness,
        path: &str,
        body: Option<String>,
    ) -> Result<(u16, String), String> {
        let released = self.require_released().await;
        released.map_err(|error| error.message().to_owned())?;
        let clock = &self.service.clock;
        let url = witness.url.as_deref().unwrap_or_default();
        if self.writer.silent.contains(url, clock.monotonic()) {
            return Err(SILENT.to_owned());
        }
        let network: &dyn WitnessNetwork =
            self.network.get().map_or(&self.over_http, AsRef::as_ref);
        let target = format!("{}/{path}", url.trim_end_matches('/'));
        tokio::select! {
            biased;
            answer = network.call(&target, body) => answer,
            () = clock.sleep(tuning::WITNESS_PATIENCE) => {
                self.writer.silent.add(url, clock.monotonic());
                Err(SILENT.to_owned())
            }
        }
    }
}
