//! Finds out whether any gateway of a cluster still reaches a target.
//!
//! A directory may exist on one machine only, so a gateway that does not find it cannot report it as missing. Instead it opens
//! a roll call in the target's document, and any gateway that reaches the target closes it. No gateway has to remember the
//! target across a restart, or to come back at all.

use serde::{Deserialize, Serialize};

use crate::tuning;

/// The latest roll call for a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RollCall {
    /// Distinguishes consecutive calls.
    pub(crate) number: u8,
    pub(crate) is_open: bool,
}

/// What a gateway does after a failed check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MissAction {
    Wait,
    Open(RollCall),
    Report,
}

/// Counts the checks of one gateway that have failed since the roll call last changed.
#[derive(Debug, Default)]
pub(crate) struct MissCounter {
    seen: Option<RollCall>,
    misses: u32,
}

impl MissCounter {
    pub(crate) fn count(&mut self, stored: Option<RollCall>) -> MissAction {
        let is_first = self.seen.is_none();
        if self.seen != stored {
            (self.seen, self.misses) = (stored, 0);
        }
        self.misses = self.misses.saturating_add(1);
        match stored {
            Some(call) if call.is_open && self.misses >= tuning::ROLL_CALL_CHECKS => {
                MissAction::Report
            }
            Some(call) if call.is_open => MissAction::Wait,
            Some(_) if !is_first && self.misses < tuning::ROLL_CALL_EVERY_CHECKS => {
                MissAction::Wait
            }
            Some(_) | None => {
                let call = RollCall {
                    number: stored.map_or(0, |call| call.number.wrapping_add(1)),
                    is_open: true,
                };
                (self.seen, self.misses) = (Some(call), 0);
                MissAction::Open(call)
            }
        }
    }
}
