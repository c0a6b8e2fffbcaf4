//! Waits for a job, and shows its progress.

use std::io::IsTerminal as _;
use std::ops::ControlFlow;
use std::time::Duration;

use cairn_api::jobs::Job;
use cairn_api::states::JobState;

use super::find;
use crate::client::Client;
use crate::{Fatal, console};

/// The pauses between two looks at a job grow from the first to the longest, so that a short job is not waited for long.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// A log gets a line of progress after this many looks.
pub(super) const LOGGED_EVERY: u32 = 10;
/// How often a paused or cancelled job is looked at until it has stopped.
const STOP_LOOKS: u32 = 60;
/// How often in a row the server may fail to respond before a job is no longer followed.
const MISSES_MAX: u32 = 120;

/// Waits until a job has ended, in whatever state, and returns the job. Meanwhile, standard error shows what `progress`
/// returns, such as [`super::progress`]. The job does not depend on the command, so the server may be away for a while.
///
/// # Errors
/// The server does not show the job to the caller, or does not come back.
pub(crate) fn wait(
    client: &Client,
    name: &str,
    mut progress: impl FnMut(&Job) -> String,
) -> Result<Job, Fatal> {
    poll(|| {
        let job = find(client, name)?;
        Ok(if job.ended.is_some() && !is_stopping(&job) {
            ControlFlow::Break(job)
        } else {
            ControlFlow::Continue(format!("{name}: {}", progress(&job)))
        })
    })
}

/// Returns whether a gateway still works on a paused or cancelled job, whose counts are therefore not final.
fn is_stopping(job: &Job) -> bool {
    job.status == JobState::Pausing || (job.status == JobState::Cancelled && job.gateway.is_some())
}

/// Waits briefly for the final counts of a job that was just paused or cancelled. A job that takes longer says so itself.
pub(super) fn wait_for_stop(client: &Client, mut job: Job) -> Job {
    for _ in 0..STOP_LOOKS {
        if !is_stopping(&job) {
            break;
        }
        std::thread::sleep(FIRST_PAUSE);
        // The change has succeeded, also for a caller who may not read the job.
        let Ok(current) = find(client, &job.name) else {
            break;
        };
        job = current;
    }
    job
}

/// As [`wait`], for background work that has no job of its own. `look` returns the result, or else the progress.
pub(crate) fn poll<T>(
    mut look: impl FnMut() -> Result<ControlFlow<T, String>, Fatal>,
) -> Result<T, Fatal> {
    let is_terminal = std::io::stderr().is_terminal();
    let (mut looks, mut misses, mut pause) = (0_u32, 0, FIRST_PAUSE);
    let ended = loop {
        match look() {
            Ok(ControlFlow::Break(result)) => break Ok(result),
            Ok(ControlFlow::Continue(text)) => {
                (looks, misses) = (looks.wrapping_add(1), 0);
                if is_terminal {
                    console::status(text);
                } else if looks.is_multiple_of(LOGGED_EVERY) {
                    console::notice(text);
                }
            }
            Err(error) if misses == MISSES_MAX || is_refusal(&error) => break Err(error),
            Err(_) => misses += 1,
        }
        std::thread::sleep(pause);
        pause = (2 * pause).min(LONGEST_PAUSE);
    };
    console::status("");
    ended
}

/// Returns whether the server would respond in the same way again.
fn is_refusal(error: &Fatal) -> bool {
    error.has_code("AccessDenied") || error.has_code("NoSuchJob")
}
