//! Runs a gateway, which serves S3 and the chunk API on the metadata and disks of a cluster. It stores nothing but its
//! identity.

use std::pin::Pin;

use async_trait::async_trait;
use cairn_dirs::budget::ProcessBudget;
use cairn_dirs::growth::SchemeChoice;
use cairn_dirs::identity::node_dir::NodeAddresses;
use cairn_dirs::world::World;
use cairn_dirs::{endpoint, file_permissions};
use cairn_gateway::Gateway;
use cairn_host::Fatal;
use cairn_membership::{IfUnreached, Newcomer, join};
use cairn_rpc::quic::{Role, Roles, TcpPort};
use cairn_rpc::sockets::ANY_ADDRESS;

use crate::Notice;
use crate::process::{Backend, ClientPort, ClusterNode, Duties, GatewayRole, NodePort, Process};
use crate::settings::GatewaySettings;
use crate::signals::Signals;
use crate::traces::Traces;

/// Runs a gateway until it receives SIGTERM or SIGINT.
///
/// # Errors
/// A start that fails, and a port that fails later.
pub fn run(settings: GatewaySettings) -> Pin<Box<dyn Future<Output = Result<(), Fatal>>>> {
    // The future is not `Send`, which `#[boxed]` requires.
    Box::pin(run_until_stopped(settings))
}

async fn run_until_stopped(settings: GatewaySettings) -> Result<(), Fatal> {
    let mut signals = Signals::listen()?;
    let mut gateway = GatewayRole::bind(&settings.serve).await?;
    let budget = ProcessBudget::establish(settings.memory, 0);
    (gateway.settings.connections, gateway.settings.memory) = budget.of_gateway();
    let world = World::real().within(budget);
    let dirs = std::slice::from_ref(&settings.dir);
    file_permissions::check(dirs)?;
    let newcomer = Newcomer {
        machine: None,
        roles: Roles::of(&[Role::Gateway]),
        zone: &settings.zone,
        addresses: None,
        master_key: None,
        settings: &settings.join,
        if_unreached: IfUnreached::Fail,
    };
    let node_dir = tokio::select! {
        node_dir = join(&settings.dir, &newcomer, &world) => node_dir?,
        () = signals.until_stop(None) => return Ok(()),
    };
    gateway.load_certificate(&settings.serve, dirs, &world)?;
    // Nobody calls a gateway, so it advertises no address.
    let port = NodePort {
        choice: SchemeChoice::default(),
        addresses: NodeAddresses {
            advertised: String::new(),
            listen: ANY_ADDRESS,
        },
        contacts: settings.join.contacts(),
        peer_list: None,
        tcp_port: TcpPort::Off,
        build: settings.build.clone(),
        recorder: None,
    };
    let node = ClusterNode::connect(None, node_dir, port, &world)?;
    let traces = settings.serve.traces.as_ref();
    let process = Process {
        backend: Backend::Cluster(&node),
        gateway: Some(gateway),
        traces: Traces::new(traces, "cairn-gateway", node.member.node, &world),
        signals,
        world: &world,
    };
    process.run(&GatewayDuties { settings }).await
}

struct GatewayDuties {
    settings: GatewaySettings,
}

#[async_trait(?Send)]
impl Duties for GatewayDuties {
    async fn get_ready(&self, clients: Option<(&Gateway, &ClientPort)>) -> Result<(), Fatal> {
        if let Some((_, clients)) = clients {
            endpoint::note(&self.settings.dir, &clients.local_url());
            (self.settings.notify)(&Notice::GatewayReady {
                address: clients.port.address,
                is_tls: clients.certificate.is_some(),
                console: clients.port.console.state(),
            });
        }
        Ok(())
    }
}
