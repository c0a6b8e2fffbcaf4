//! The port of the web console.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use cairn_dirs::master_key;
use cairn_gateway::ConsoleSettings;
use cairn_host::{Fatal, text};
use cairn_model::typed;
use cairn_rpc::sockets;
use tokio::net::TcpListener;
use zeroize::Zeroizing;

use crate::notice::ConsoleState;
use crate::settings::{ConsoleAddress, ServeSettings};

/// The default address.
const DEFAULT: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 9001);
/// The environment variable with the secret of the console at its identity provider.
const SECRET: &str = "CAIRN_CONSOLE_OIDC_SECRET";

/// The port of the web console, if there is one.
#[derive(Debug)]
pub(crate) enum ConsolePort {
    /// The operator wants none.
    Off,
    /// It is bound. The gateway takes the socket and the settings.
    On(SocketAddr, Option<Box<(TcpListener, ConsoleSettings)>>),
    /// The default address cannot be used, for this reason.
    Missing(SocketAddr, String),
}

impl ConsolePort {
    /// Binds the port. `s3_port` is the port of S3, to which the console leads users.
    ///
    /// # Errors
    /// An address that the operator has chosen and that cannot be used, and a secret that cannot be read.
    pub(crate) fn bind(serve: &ServeSettings, s3_port: u16) -> Result<Self, Fatal> {
        let (wanted, is_chosen) = match serve.console_address {
            ConsoleAddress::Off => return Ok(Self::Off),
            ConsoleAddress::Default => (SocketAddr::from(DEFAULT), false),
            ConsoleAddress::Chosen(address) => (address, true),
        };
        let bound = sockets::listen(wanted);
        let bound = bound.and_then(|listener| Ok((listener.local_addr()?, listener)));
        let (address, listener) = match bound {
            Ok(bound) => bound,
            Err(error) if is_chosen => {
                return Err(Fatal::new(
                    format!("cannot listen on --console {wanted}"),
                    error,
                ));
            }
            Err(error) => return Ok(Self::Missing(wanted, error.to_string())),
        };
        let mut settings = serve.console.clone();
        settings.s3_port = s3_port;
        if let Some(provider) = &mut settings.provider {
            let own = secret(serve.console_secret_file.as_deref())?;
            provider.secret = own.or(provider.secret.take());
        }
        Ok(Self::On(address, Some(Box::new((listener, settings)))))
    }

    /// Returns what the operator is told.
    pub(crate) fn state(&self) -> ConsoleState<'_> {
        match self {
            Self::Off => ConsoleState::Off,
            Self::On(address, _) => ConsoleState::On(*address),
            Self::Missing(address, reason) => ConsoleState::Missing(*address, reason),
        }
    }

    /// Hands over what the gateway needs to serve the console.
    pub(crate) fn take(&mut self) -> Option<(TcpListener, ConsoleSettings)> {
        match self {
            Self::On(_, port) => port.take().map(|port| *port),
            Self::Off | Self::Missing(..) => None,
        }
    }
}

/// Reads the secret of the console at its identity provider, which must not be on the command line.
fn secret(file: Option<&Path>) -> Result<Option<Zeroizing<String>>, Fatal> {
    let found = match (file, text::setting(SECRET)?) {
        (Some(_), Some(_)) => {
            let message = "set it or --console-oidc-secret-file, not both";
            return Err(Fatal::new(SECRET, message));
        }
        (Some(file), None) => {
            master_key::warn_if_shared(file, "the secret of the console");
            Some(text::read(file)?)
        }
        (None, variable) => variable,
    };
    let secret = found.map(|text| Zeroizing::new(typed::trim(&text).to_owned()));
    Ok(secret.filter(|secret| !secret.is_empty()))
}
