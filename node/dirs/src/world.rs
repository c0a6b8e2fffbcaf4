//! The clock, the randomness and the health board that all parts of a process share.

use std::sync::{Arc, LazyLock};

use cairn_host::descriptors::DESCRIPTORS;
use cairn_rpc::quic::TransportLimits;
use cairn_world::real::{OsEntropy, RealClock};
use cairn_world::{CheckedFaults, Clock, Entropy, HealthBoard, IdleClock};

use crate::budget::ProcessBudget;

/// The protective variables that this process ignores. The command line finds them before a role starts.
pub static IGNORED_VARIABLES: LazyLock<Arc<CheckedFaults>> = LazyLock::new(Arc::default);

/// The clock, the randomness and the health of a process.
#[derive(Clone, Debug)]
pub struct World {
    /// The time of this machine.
    pub clock: Arc<dyn Clock>,
    /// The source of ids and keys.
    pub entropy: Arc<dyn Entropy>,
    /// The faulty parts that the process reports.
    pub health: Arc<HealthBoard>,
    /// The limits of the connections to other members.
    pub transport: TransportLimits,
}

impl World {
    /// The clock and the randomness of the operating system.
    pub fn real() -> Self {
        let health = Arc::<HealthBoard>::default();
        health.watch(&*DESCRIPTORS);
        health.watch(&*IGNORED_VARIABLES);
        if let Ok(meter) = cairn_world::real::ProcessMeter::start() {
            health.meter.get_or_init(|| meter);
        }
        Self {
            clock: Arc::new(IdleClock::new(Arc::new(RealClock::new()))),
            entropy: Arc::new(OsEntropy),
            health,
            transport: TransportLimits::default(),
        }
    }

    /// Returns this world with the connections that the budget allows.
    pub fn within(&self, budget: ProcessBudget) -> Self {
        Self {
            transport: budget.transport(),
            ..self.clone()
        }
    }
}
