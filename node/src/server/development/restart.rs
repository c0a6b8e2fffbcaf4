//! Resets a development server by replacing its process, so that no cache, job or connection of the old store can remain.
//!
//! The new process gets the listening socket as its standard input, and clients wait in the queue of that socket.

use std::ffi::OsString;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;

use cairn_host::Fatal;
use cairn_world::real::signals::{SignalAction, set_action};
use rustix::process::Signal;

use super::TemporaryStore;
use crate::s3_port;

/// Tells a process that it follows a reset. The value is the temporary directory, or empty.
const VARIABLE: &str = "CAIRN_DEV_RESTARTED";

/// What a process gets from the one that it has replaced, and passes on to the next one.
pub(super) struct Restart {
    inherited_dir: Option<OsString>,
    /// Whether the server was started with `nohup`.
    pub(super) ignores_hangup: bool,
}

impl Restart {
    /// This must come before the process handles signals.
    pub(super) fn find() -> Self {
        Self {
            inherited_dir: std::env::var_os(VARIABLE),
            ignores_hangup: set_action(Signal::HUP, SignalAction::Ignore)
                == Some(SignalAction::Ignore),
        }
    }

    pub(super) fn follows_reset(&self) -> bool {
        self.inherited_dir.is_some()
    }

    pub(super) fn temporary_store(&self) -> Result<TemporaryStore, Fatal> {
        let store = match &self.inherited_dir {
            Some(dir) => TemporaryStore::inherit(dir.into()),
            None => TemporaryStore::create(&std::env::temp_dir()),
        };
        store.map_err(|error| Fatal::new("temporary directory", error))
    }

    pub(super) fn listener(&self, address: SocketAddr) -> Result<TcpListener, Fatal> {
        if !self.follows_reset() {
            return s3_port::bind_listener(address);
        }
        let socket = io::stdin().as_fd().try_clone_to_owned();
        socket
            .map(TcpListener::from)
            .map_err(|error| Fatal::new(VARIABLE, error))
    }

    /// Lets signals end the process at once. A handler would swallow a signal that comes just before the replacement.
    pub(super) fn release_signals(&self) {
        set_action(Signal::TERM, SignalAction::Default);
        set_action(Signal::INT, SignalAction::Default);
        if self.ignores_hangup {
            set_action(Signal::HUP, SignalAction::Ignore);
        } else {
            set_action(Signal::HUP, SignalAction::Default);
        }
    }

    /// Runs the same command line again in this process. Returns only if that fails.
    pub(super) fn replace_process(
        &self,
        listener: &TcpListener,
        temporary: Option<&TemporaryStore>,
    ) -> io::Error {
        let socket = match listener.try_clone() {
            Ok(socket) => OwnedFd::from(socket),
            Err(error) => return error,
        };
        // The link also leads to a program that was replaced, but the process would be named `exe`.
        let program = std::env::current_exe().ok().filter(|path| path.exists());
        let mut arguments = std::env::args_os();
        Command::new(program.unwrap_or_else(|| PathBuf::from("/proc/self/exe")))
            .arg0(arguments.next().unwrap_or_default())
            .args(arguments)
            .env(
                VARIABLE,
                temporary.map_or("".as_ref(), TemporaryStore::path),
            )
            .stdin(socket)
            .exec()
    }
}
