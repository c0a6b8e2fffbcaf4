//! The option for the proxy of outgoing requests.

use cairn_gateway::{OutboundProxy, ProxyMode};
use cairn_host::text;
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
    /// How the proxy is told the target: `address` sends CONNECT with the IP address that Cairn has checked. `name` sends
    /// ordinary proxy requests, and leaves resolving and checking host names to the proxy
    #[arg(long, value_name = "MODE", default_value = "address", env = "CAIRN_OUTBOUND_PROXY_MODE", value_parser = setting::Setting(ProxyMode::parse))]
    outbound_proxy_mode: ProxyMode,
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
            return match self.outbound_proxy_mode {
                ProxyMode::Address => Ok(()),
                ProxyMode::Name => Err(Fatal::new(
                    "--outbound-proxy-mode (CAIRN_OUTBOUND_PROXY_MODE)",
                    "there is no proxy: add --outbound-proxy",
                )),
            };
        };
        let variable = |name: &str| text::setting(name).map_err(|error| error.to_string());
        let installed = OutboundProxy::parse(given, variable)
            .and_then(|proxy| proxy.with_mode(self.outbound_proxy_mode).install());
        installed.map_err(|why| Fatal::new("--outbound-proxy (CAIRN_OUTBOUND_PROXY)", why))
    }
}
