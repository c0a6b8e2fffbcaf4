//! The option for the proxy of outgoing requests.

use cairn_gateway::OutboundProxy;
use cairn_node::text;
use clap::Parser;

use super::{Command, setting};
use crate::Fatal;

/// The option of all processes that call servers outside of the cluster.
#[derive(Debug, Parser)]
pub(crate) struct ProxyArgs {
    /// Proxy for outbound HTTP and HTTPS requests: `http://HOST:PORT`, or `env` to use `https_proxy`, `http_proxy` and
    /// `no_proxy`. Connections to loopback addresses, message brokers, cluster members and other sites always bypass
    /// the proxy
    #[arg(long, value_name = "URL", env = "CAIRN_OUTBOUND_PROXY", hide_env_values = true, value_parser = setting::word())]
    outbound_proxy: Option<String>,
}

impl Command {
    /// Gives a server its proxy.
    pub(crate) fn install_proxy(&self) -> Result<(), Fatal> {
        let arguments = match self {
            Self::Server(server) => &server.serve.proxy,
            Self::Gateway(gateway) => &gateway.serve.proxy,
            Self::StorageNode(node) => &node.proxy,
            _ => return Ok(()),
        };
        arguments.install()
    }
}

impl ProxyArgs {
    /// Gives the process its proxy. clap does not check the URL, because its errors would repeat a password.
    pub(crate) fn install(&self) -> Result<(), Fatal> {
        let given = self.outbound_proxy.as_deref();
        let Some(given) = given.filter(|text| !text.is_empty()) else {
            return Ok(());
        };
        let variable = |name: &str| text::setting(name).map_err(|error| error.to_string());
        let installed = OutboundProxy::parse(given, variable).and_then(OutboundProxy::install);
        installed.map_err(|why| Fatal::new("--outbound-proxy (CAIRN_OUTBOUND_PROXY)", why))
    }
}
