//! Object Lock: decides whether a version may be deleted.
//!
//! The state machine enforces this rule. Dry runs and comparisons use it to predict the state machine.
//!
//! See <https://docs.aws.amazon.com/AmazonS3/latest/userguide/object-lock.html>

use crate::planted::{Bug, planted};

/// How strictly a retention protects a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetentionMode {
    /// Callers with the permission `s3:BypassGovernanceRetention` can end the protection.
    Governance,
    /// No caller can end the protection.
    Compliance,
}

impl RetentionMode {
    /// Parses the name that S3 gives a mode. Letter case matters, as on AWS.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let mut modes = [Self::Governance, Self::Compliance].into_iter();
        modes.find(|mode| mode.name() == name)
    }

    /// Returns the name that S3 gives the mode.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Governance => "GOVERNANCE",
            Self::Compliance => "COMPLIANCE",
        }
    }
}

/// The protection of a version until a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    pub mode: RetentionMode,
    /// The first millisecond without protection.
    pub until_ms: u64,
}

/// The state-machine time at which a retention is checked.
#[derive(Clone, Copy, Debug)]
pub struct RetentionClock {
    pub now_ms: u64,
    /// Whether a jump of the clock waits for an operator. No retention ends meanwhile.
    pub is_suspended: bool,
}

/// Whether a retention in governance mode applies to a caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Governance {
    Enforced,
    Bypassed,
}

impl Governance {
    /// Converts the flag of a request.
    pub fn bypassed_if(bypass: bool) -> Self {
        if bypass {
            Self::Bypassed
        } else {
            Self::Enforced
        }
    }
}

/// Why a version is protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockRefusal {
    /// It has a legal hold, or a retention that has not ended.
    Locked,
    /// Its retention has ended by a time that is not accepted yet.
    ClockSuspended,
}

impl Retention {
    /// Returns a retention in compliance mode.
    pub fn compliance(until_ms: u64) -> Self {
        let mode = RetentionMode::Compliance;
        Self { mode, until_ms }
    }

    /// Succeeds if the retention has ended or is bypassed.
    pub fn check_end(
        self,
        clock: RetentionClock,
        governance: Governance,
    ) -> Result<(), LockRefusal> {
        if self.mode == RetentionMode::Governance && governance == Governance::Bypassed {
            Ok(())
        } else if clock.now_ms < self.until_ms {
            Err(LockRefusal::Locked)
        } else if clock.is_suspended && !planted(Bug::RetentionEndsInClockJump) {
            Err(LockRefusal::ClockSuspended)
        } else {
            Ok(())
        }
    }
}

/// Everything that can protect a version from its deletion.
#[derive(Clone, Copy, Debug)]
pub struct Protection {
    pub legal_hold: bool,
    pub retention: Option<Retention>,
    /// The latest end that any site has set in compliance mode. It applies even if another site has replaced that retention.
    pub site_compliance: Option<Retention>,
}

impl Protection {
    /// Succeeds if the version may be deleted.
    pub fn check_removal(
        self,
        clock: RetentionClock,
        governance: Governance,
    ) -> Result<(), LockRefusal> {
        if let Some(retention) = self.site_compliance {
            retention.check_end(clock, governance)?;
        }
        if self.legal_hold
            && !(governance == Governance::Bypassed && planted(Bug::BypassIgnoresHolds))
        {
            return Err(LockRefusal::Locked);
        }
        self.retention
            .map_or(Ok(()), |retention| retention.check_end(clock, governance))
    }
}
