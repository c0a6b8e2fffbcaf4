//! Sets the action of a signal, which tokio can replace but not restore.

use rustix::process::Signal;

/// What a signal does without a handler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignalAction {
    /// The signal ends the process.
    Default,
    /// Nothing, as after `nohup`.
    Ignore,
}

/// Sets the action, which stays when the process replaces its program. Returns the former action, unless that was a handler.
#[expect(
    unsafe_code,
    reason = "neither std nor rustix can set the action of a signal"
)]
pub fn set_action(signal: Signal, action: SignalAction) -> Option<SignalAction> {
    let action = match action {
        SignalAction::Default => libc::SIG_DFL,
        SignalAction::Ignore => libc::SIG_IGN,
    };
    // SAFETY: Neither action runs code of this process.
    match unsafe { libc::signal(signal.as_raw(), action) } {
        libc::SIG_DFL => Some(SignalAction::Default),
        libc::SIG_IGN => Some(SignalAction::Ignore),
        _ => None,
    }
}
