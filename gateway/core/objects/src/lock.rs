//! Object lock: what protects a version of an object from its deletion.

use cairn_model::limits::RETENTION_YEARS_MAX;
use cairn_model::object_lock::RetentionMode;

use crate::dates::Timestamp;
use crate::error::{Code, S3Error};

/// Protects a version until a point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// How strictly the version is protected.
    pub mode: RetentionMode,
    /// The end of the protection.
    pub until: Timestamp,
}

/// What protects a version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ObjectLock {
    /// The retention, if there is one. It may have ended.
    pub retention: Option<Retention>,
    /// Whether a legal hold protects the version until it is removed.
    pub legal_hold: bool,
}

/// The length of a default retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Period {
    /// A number of days.
    Days(u32),
    /// A number of years of 365 days.
    Years(u32),
}

impl Period {
    /// Checks a number of days.
    ///
    /// # Errors
    /// `InvalidRetentionPeriod` unless it is between one day and 100 years.
    pub fn days(number: i64) -> Result<Self, S3Error> {
        check_period("Days", number, 365 * RETENTION_YEARS_MAX).map(Self::Days)
    }

    /// Checks a number of years.
    ///
    /// # Errors
    /// `InvalidRetentionPeriod` unless it is between 1 and 100.
    pub fn years(number: i64) -> Result<Self, S3Error> {
        check_period("Years", number, RETENTION_YEARS_MAX).map(Self::Years)
    }
}

fn check_period(unit: &'static str, number: i64, longest: u32) -> Result<u32, S3Error> {
    let message = match u32::try_from(number) {
        Ok(number @ 1..) if number <= longest => return Ok(number),
        _ if number < 1 => "Default retention period must be a positive integer value.".to_owned(),
        _ => format!("Default retention period too large. The maximum is {longest} {unit}."),
    };
    let error = S3Error::because(Code::InvalidRetentionPeriod, message);
    Err(error.with("ArgumentName", unit))
}

/// The retention that new versions in a bucket get, unless their requests name another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DefaultRetention {
    /// How strictly the versions are protected.
    pub mode: RetentionMode,
    /// How long they are protected.
    pub period: Period,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modes_have_the_names_of_s3() {
        for (name, mode) in [
            ("GOVERNANCE", Some(RetentionMode::Governance)),
            ("COMPLIANCE", Some(RetentionMode::Compliance)),
            ("governance", None),
            ("", None),
        ] {
            assert_eq!(RetentionMode::parse(name), mode, "{name}");
        }
    }

    #[test]
    fn a_default_retention_lasts_from_a_day_to_a_hundred_years() {
        assert_eq!(Period::days(1), Ok(Period::Days(1)));
        assert_eq!(Period::days(36_500), Ok(Period::Days(36_500)));
        assert_eq!(Period::years(100), Ok(Period::Years(100)));
        for refused in [
            Period::days(0),
            Period::days(-1),
            Period::days(36_501),
            Period::days(i64::MAX),
            Period::years(-1),
            Period::years(101),
        ] {
            assert_eq!(refused.unwrap_err().code(), Code::InvalidRetentionPeriod);
        }
    }
}
