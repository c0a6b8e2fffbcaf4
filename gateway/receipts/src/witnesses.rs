//! The witnesses that the logs of this cluster ask for signatures.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use cairn_model::limits::READER_LEN_MAX;
use cairn_remote::witnesses::{WitnessNetwork, check_url};
use cairn_tlog::Policy;
use cairn_world::lock;
use serde::{Deserialize, Serialize};

use crate::documents::{self, Stored};
use crate::{ReceiptError, Receipts, tuning};

const NAME: &str = "receipts/witnesses";

/// The choice of the operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Witnesses {
    /// A policy file in which every witness has a URL.
    pub policy: String,
}

impl Default for Witnesses {
    fn default() -> Self {
        let policy = "quorum none\n".to_owned();
        Self { policy }
    }
}

impl Witnesses {
    /// Checks the policy. Returns it without comments and without logs, which are for verifiers.
    fn checked(&self) -> Result<Self, ReceiptError> {
        let policy = Policy::parse(&self.policy).map_err(ReceiptError::of_request)?;
        for witness in policy.witnesses() {
            let url = witness
                .url
                .as_deref()
                .ok_or_else(|| "its line needs a URL".to_owned());
            let checked = url.and_then(check_url);
            checked.map_err(|why| {
                ReceiptError::Invalid(format!("the witness {:.80}: {why}", witness.name))
            })?;
        }
        let lines = self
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

/// The witnesses that did not answer, by URL, with the time and the reason. One of them must not delay every log.
#[derive(Debug, Default)]
pub(crate) struct Silent(Mutex<BTreeMap<String, (Duration, String)>>);

impl Receipts {
    async fn stored_witnesses(&self) -> Result<Stored<Witnesses>, ReceiptError> {
        let stored = Stored::read(&self.service, NAME.to_owned()).await?;
        Ok(stored.unwrap_or_else(|| Stored::new(NAME.to_owned(), Witnesses::default())))
    }

    /// Returns the witnesses of all logs.
    ///
    /// # Errors
    /// The metadata cannot be read.
    pub async fn witnesses(&self) -> Result<Witnesses, ReceiptError> {
        Ok(self.stored_witnesses().await?.document)
    }

    /// Replaces the witnesses of all logs.
    ///
    /// # Errors
    /// What is wrong with the policy.
    pub async fn choose_witnesses(&self, chosen: &Witnesses) -> Result<Witnesses, ReceiptError> {
        let chosen = chosen.checked()?;
        documents::require_level(&self.service, "choosing witnesses").await?;
        let mut stored = self.stored_witnesses().await?;
        if stored.replace(&self.service, chosen).await? {
            Ok(stored.document)
        } else {
            Err(ReceiptError::contended())
        }
    }

    /// Returns the policy, which knows no log, and its revision.
    pub(crate) async fn policy(&self) -> Result<(Policy, Bytes), ReceiptError> {
        let stored = self.stored_witnesses().await?;
        Ok((Policy::parse(&stored.document.policy)?, stored.revision))
    }

    /// Sends a request to a path below the URL of a witness.
    pub(crate) async fn call(
        &self,
        url: &str,
        path: &str,
        body: Option<String>,
    ) -> Result<(u16, String), String> {
        let clock = &self.service.clock;
        let silent = || lock(&self.writer.silent.0);
        silent().retain(|_, (since, _)| {
            clock.monotonic().saturating_sub(*since) < tuning::WITNESS_REST
        });
        if let Some((_, why)) = silent().get(url) {
            return Err(why.clone());
        }
        let network: &dyn WitnessNetwork =
            self.network.get().map_or(&self.over_http, AsRef::as_ref);
        let target = format!("{}/{path}", url.trim_end_matches('/'));
        tokio::select! {
            biased;
            answer = network.call(&target, body) => answer,
            () = clock.sleep(tuning::WITNESS_PATIENCE) => {
                let why = "it does not answer in time".to_owned();
                silent().insert(url.to_owned(), (clock.monotonic(), why.clone()));
                Err(why)
            }
        }
    }
}
