//! What a cluster reports to the process that has started it.

use std::path::Path;

use serde::{Deserialize, Serialize};

const FILE: &str = "outcome.json";

/// The result of the steps that one cluster has run.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Outcome {
    /// The index of the first step that has not begun.
    pub(crate) next_step: usize,
    /// One line for each violation, with its step and its rule.
    pub(crate) violations: Vec<String>,
    /// Why the run itself has failed. This says nothing about the program under test.
    pub(crate) error: Option<String>,
}

impl Outcome {
    pub(crate) fn write(&self, logs: &Path) -> Result<(), String> {
        let json = serde_json::to_vec_pretty(self).map_err(|why| why.to_string())?;
        std::fs::write(logs.join(FILE), json).map_err(|why| format!("{FILE}: {why}"))
    }

    pub(crate) fn read(logs: &Path) -> Result<Self, String> {
        let json = std::fs::read(logs.join(FILE));
        let json = json.map_err(|_| "the run has ended without a result")?;
        serde_json::from_slice(&json).map_err(|why| format!("{FILE}: {why}"))
    }
}
