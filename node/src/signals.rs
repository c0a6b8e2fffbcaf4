//! The signals that a process handles.

use cairn_boxed::boxed;
use cairn_host::Fatal;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use crate::certificate::Certificate;

/// Receives SIGTERM, SIGINT and SIGHUP.
#[derive(Debug)]
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
    on_hangup: OnHangup,
    stop: watch::Sender<bool>,
}

/// What SIGHUP does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnHangup {
    ReloadCertificate,
    Stop,
}

impl Signals {
    /// Ignores SIGHUP from now on. A store can take a while to open, and a request to reload the certificate must not
    /// end the process in that time.
    pub(crate) fn outlive_hangup() -> Result<(), Fatal> {
        let listening = signal(SignalKind::hangup()).map(drop);
        listening.map_err(|error| Fatal::new("signals", error))
    }

    /// Handles the three signals from now on.
    ///
    /// # Errors
    /// A signal that the process cannot handle.
    pub fn listen() -> Result<Self, Fatal> {
        Self::listen_with(OnHangup::ReloadCertificate)
    }

    pub(crate) fn listen_with(on_hangup: OnHangup) -> Result<Self, Fatal> {
        let listen = |kind| signal(kind).map_err(|error| Fatal::new("signals", error));
        Ok(Self {
            terminate: listen(SignalKind::terminate())?,
            interrupt: listen(SignalKind::interrupt())?,
            hangup: listen(SignalKind::hangup())?,
            on_hangup,
            stop: watch::Sender::new(false),
        })
    }

    /// Returns at SIGTERM or SIGINT. At SIGHUP, it usually reads the certificate again.
    #[boxed]
    pub async fn until_stop(&mut self, certificate: Option<&Certificate>) {
        // The files of the certificate may be on a disk that hangs, which must not delay a stop.
        let reloads = async {
            loop {
                self.hangup.recv().await;
                match self.on_hangup {
                    OnHangup::ReloadCertificate => reload(certificate).await,
                    OnHangup::Stop => return,
                }
            }
        };
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
            () = reloads => {}
        }
        self.stop.send_replace(true);
    }

    /// Becomes true when [`Self::until_stop`] returns.
    pub(crate) fn stopping(&self) -> watch::Receiver<bool> {
        self.stop.subscribe()
    }
}

async fn reload(certificate: Option<&Certificate>) {
    let Some(certificate) = certificate.cloned() else {
        tracing::info!("SIGHUP received, but there is no certificate to reload");
        return;
    };
    let reading = tokio::task::spawn_blocking(move || certificate.log_reload(certificate.reload()));
    if let Err(error) = reading.await {
        tracing::error!(%error, "the certificate could not be reloaded");
    }
}
