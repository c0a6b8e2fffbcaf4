//! How often and how long jobs work.

use std::time::Duration;

/// How often a gateway looks for jobs that no other one works on.
pub(crate) const JOBS_EVERY: Duration = Duration::from_secs(5);
/// The submitted jobs that a gateway works on at the same time.
pub(crate) const JOBS_AT_ONCE: usize = 4;
/// How long a step of a job lasts. An interrupted step is repeated.
pub(crate) const JOB_STEP: Duration = Duration::from_secs(2);
/// How much longer the window of a repeated step starts items. The interrupted step may have finished many items behind
/// its cursor, and only a repeated step counts those as processed.
pub(crate) const JOB_REPEAT_EXTRA: Duration = Duration::from_secs(8);
/// How often a gateway stores the progress of a job during a long step or a wait.
pub(crate) const JOB_LOOKS: Duration = Duration::from_secs(3);
/// How often a gateway looks whether a job that it holds was paused or cancelled. Any gateway can take that request, so only
/// the row tells.
pub(crate) const JOB_STEERING_CHECKS: Duration = Duration::from_millis(200);
/// How long the items of a paused or cancelled job have to finish before they are dropped.
pub(crate) const JOB_GRACE: Duration = Duration::from_millis(500);
/// The same for a kind whose counts are lost when its step is dropped.
pub(crate) const JOB_LONG_GRACE: Duration = Duration::from_secs(60);
/// After this time without a finished item, a job says so. Its transfers can need minutes to time out.
pub(crate) const JOB_STALL: Duration = Duration::from_secs(30);
/// After this time without stored progress, a job says that its gateway has not reported.
pub(crate) const JOB_SILENCE: Duration = Duration::from_secs(12);
/// The pause after a step that has failed. It doubles up to [`JOB_PAUSE_MAX`].
pub(crate) const JOB_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause after a step that has failed.
pub(crate) const JOB_PAUSE_MAX: Duration = Duration::from_secs(60);
/// No permanent job rests for this long, in milliseconds. A later end of a rest was computed from a clock that was ahead.
pub(crate) const REST_MAX_MS: u64 = 2 * 3_600_000;
/// The pieces of work in one step of a dry run. Together with [`JOB_STEP`] this bounds a response.
pub(crate) const DRY_RUN_PIECES: u32 = 64;
