//! What needs the attention of an operator, for `cairn status` and the console.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::ClusterOverview;

/// The problems of a store, and the facts from which they follow.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StoreStatus {
    /// The problems, the most severe first.
    pub problems: Vec<Problem>,
    /// The response of `/v1/cluster`.
    pub overview: ClusterOverview,
}

/// A problem and its remedy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Problem {
    /// How urgent the problem is.
    pub severity: Severity,
    /// The problem in one line.
    pub title: String,
    /// The details, and what to do.
    pub text: String,
    /// The command to which the text refers.
    pub command: Option<String>,
}

/// How urgent a problem is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// A part has failed, or requests fail.
    Critical,
    /// The store needs attention.
    Warning,
    /// The store works as it was set up.
    Notice,
}

impl Problem {
    /// Creates a problem without a command.
    pub fn new(severity: Severity, title: impl Into<String>, text: impl Into<String>) -> Self {
        Self {
            severity,
            title: title.into(),
            text: text.into(),
            command: None,
        }
    }

    /// Creates a problem from a warning, whose first sentence becomes the title.
    pub fn from_warning(severity: Severity, warning: &str) -> Self {
        let (title, text) = warning.split_once(". ").unwrap_or((warning, ""));
        Self::new(
            severity,
            sentence(title).trim_end_matches('.'),
            sentence(text),
        )
    }

    /// Adds a command.
    #[must_use]
    pub fn with_command(self, command: impl Into<String>) -> Self {
        Self {
            command: Some(command.into()),
            ..self
        }
    }
}

/// Gives a message a full stop, and a capital letter unless it begins with a URL.
pub fn sentence(message: &str) -> String {
    let message = message.trim_end_matches('.');
    if message.starts_with("http://") || message.starts_with("https://") {
        return format!("{message}.");
    }
    let mut letters = message.chars();
    letters.next().map_or_else(String::new, |first| {
        format!("{}{}.", first.to_uppercase(), letters.as_str())
    })
}
