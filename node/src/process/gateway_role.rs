//! The role that serves clients: its ports, and the gateway behind them.

use std::path::PathBuf;
use std::sync::Arc;

use cairn_backup::StoreArchiver;
use cairn_dirs::world::World;
use cairn_dirs::{endpoint, key_location};
use cairn_gateway::{Gateway, Settings as S3Settings};
use cairn_host::Fatal;

use super::Backend;
use crate::certificate::{self, Certificate};
use crate::s3_port::S3Port;
use crate::settings::ServeSettings;
use crate::traces::Traces;
use crate::{arrival, metrics_token, notifications, vault};

/// Where clients reach a process.
pub(crate) struct ClientPort {
    pub(crate) port: S3Port,
    pub(crate) certificate: Option<Certificate>,
}

impl ClientPort {
    /// The URL for commands on the same machine.
    pub(crate) fn local_url(&self) -> String {
        endpoint::local(self.port.address, self.certificate.is_some())
    }
}

/// A gateway whose ports are bound, and which has no store yet.
pub(crate) struct GatewayRole {
    /// The devices of the data directories, which are poor places for a backup.
    data_devices: Vec<u64>,
    pub(crate) settings: S3Settings,
    clients: ClientPort,
}

impl GatewayRole {
    /// Checks the options, adds the secrets from their files, and binds the ports.
    pub(crate) async fn bind(serve: &ServeSettings) -> Result<Self, Fatal> {
        serve.check()?;
        let mut settings = notifications::with_credentials(serve)?;
        vault::complete(&mut settings, serve)?;
        settings.metrics_token = metrics_token::given(serve)?;
        let clients = ClientPort {
            port: S3Port::bind(serve).await?,
            certificate: None,
        };
        Ok(Self {
            settings,
            clients,
            data_devices: Vec::new(),
        })
    }

    /// Loads the certificate. A self-signed certificate is kept in `dirs`, so they must have their identity.
    pub(crate) fn load_certificate(
        &mut self,
        serve: &ServeSettings,
        dirs: &[PathBuf],
        world: &World,
    ) -> Result<(), Fatal> {
        let address = self.clients.port.address;
        let (source, clock) = (&serve.certificate, world.clock.as_ref());
        self.clients.certificate =
            certificate::asked(source, &serve.gateway, address, dirs, clock)?;
        Ok(())
    }

    pub(crate) fn note_data_dirs(&mut self, dirs: &[PathBuf]) {
        self.data_devices = key_location::devices_of(dirs);
    }

    pub(super) fn open(
        mut self,
        backend: Backend<'_>,
        traces: Option<&Traces>,
        world: &World,
    ) -> (Gateway, ClientPort) {
        let mut builder = match backend {
            Backend::Standalone(store) => store.gateway(self.settings, world),
            Backend::Cluster(node) => node.gateway(self.settings, world),
        };
        // A complete backup must not be written into a directory of a store.
        let archiver = StoreArchiver::new(key_location::STORE_MARKS, self.data_devices);
        builder.archiver = Some(Arc::new(archiver));
        builder.recorder = traces.map(Traces::recorder);
        builder.reset = self.clients.port.reset.take();
        builder.console = self.clients.port.console.take();
        let gateway = builder.build();
        if let Backend::Cluster(node) = backend {
            node.member.resources.export_metrics(gateway.registry());
            gateway.withhold_readiness(node.metadata.is_some().then_some(arrival::UNREACHED));
        }
        (gateway, self.clients)
    }
}
