//! The name of a schedule, and the names of its snapshots.

use cairn_api::bucket_snapshots::DEFAULT_SCHEDULE;
use cairn_model::limits::BUCKET_SNAPSHOT_SCHEDULE_NAME_LEN_MAX;
use cairn_objects::{Code, S3Error, Timestamp};
use serde::{Deserialize, Serialize};

/// What the names of the default schedule's snapshots begin with.
const DEFAULT_PREFIX: &str = "auto";
/// What follows the prefix.
const TIME_LEN: usize = "-20260301-1200".len();

/// The name of a schedule. [`ScheduleName::default`] is the schedule that is meant if a request names none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ScheduleName(Option<String>);

impl ScheduleName {
    /// Checks a name.
    ///
    /// # Errors
    /// `InvalidArgument`.
    pub fn parse(text: &str) -> Result<Self, S3Error> {
        if text == DEFAULT_SCHEDULE {
            return Ok(Self::default());
        }
        let is_word = |word: &str| {
            let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
            !word.is_empty() && word.bytes().all(is_allowed)
        };
        let most = BUCKET_SNAPSHOT_SCHEDULE_NAME_LEN_MAX;
        let message = if text == DEFAULT_PREFIX {
            format!(
                "The snapshots of the default schedule begin with {DEFAULT_PREFIX}. Choose another name."
            )
        } else if text.len() > most || !text.split('-').all(is_word) {
            format!(
                "The name of a schedule has 1 to {most} lower-case letters and digits, with single hyphens between them."
            )
        } else {
            return Ok(Self(Some(text.to_owned())));
        };
        Err(S3Error::because(Code::InvalidArgument, message))
    }

    pub(crate) fn is_default(&self) -> bool {
        self.0.is_none()
    }

    pub(crate) fn as_str(&self) -> &str {
        self.0.as_deref().unwrap_or(DEFAULT_SCHEDULE)
    }

    fn prefix(&self) -> &str {
        self.0.as_deref().unwrap_or(DEFAULT_PREFIX)
    }

    /// Returns a name such as `auto-20260301-1200` or `weekly-20260301-1200`.
    pub(super) fn snapshot_at(&self, time: Timestamp) -> String {
        let basic = time.to_basic();
        let minute: String = basic.chars().take("20260301T1200".len()).collect();
        format!("{}-{}", self.prefix(), minute.replace('T', "-"))
    }

    /// Returns whether a schedule with this name has given a scheduled snapshot its name.
    pub(super) fn has_named(&self, snapshot: &str) -> bool {
        let time = snapshot.strip_prefix(self.prefix());
        time.is_some_and(|time| time.len() == TIME_LEN)
    }
}
