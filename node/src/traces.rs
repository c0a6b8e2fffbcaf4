//! Sends the traces of a process to a collector.

use std::sync::Arc;

use cairn_gateway::{Gateway, TraceExporter};
use cairn_model::NodeId;
use cairn_rpc::trace::Recorder;
use cairn_world::TaskStatus;
use tokio::task::JoinHandle;

use crate::member::World;
use crate::settings::{ServeSettings, TraceSettings};

/// The traces of a process that sends any.
#[derive(Debug)]
pub(crate) struct Traces {
    exporter: Arc<TraceExporter>,
    sending: JoinHandle<()>,
    /// Collects the spans.
    pub(crate) recorder: Arc<Recorder>,
}

impl Traces {
    /// Begins to send traces, if the operator has named a collector. `service` is the name of the program in its role.
    pub(crate) fn start(
        settings: Option<&TraceSettings>,
        service: &str,
        node: NodeId,
        world: &World,
    ) -> Option<Self> {
        Some(Self::with_status(settings?, (service, node), world, None))
    }

    fn with_status(
        settings: &TraceSettings,
        (service, node): (&str, NodeId),
        world: &World,
        status: Option<TaskStatus>,
    ) -> Self {
        let clock = || Arc::clone(&world.clock);
        let recorder = Recorder::new(clock(), world.entropy.as_ref(), settings.share);
        let recorder = Arc::new(recorder);
        let process = (service, format!("{:016x}", node.0));
        let collector = settings.collector.clone();
        let exporter = TraceExporter::new(collector, Arc::clone(&recorder), clock(), process);
        let exporter = Arc::new(exporter);
        let sending = tokio::spawn({
            let exporter = Arc::clone(&exporter);
            async move { exporter.keep(status).await }
        });
        Self {
            exporter,
            sending,
            recorder,
        }
    }

    /// Begins to send the traces of the requests that `gateway` answers.
    pub(crate) fn of_gateway(
        gateway: &Gateway,
        settings: &ServeSettings,
        (service, node): (&str, NodeId),
        world: &World,
    ) -> Option<Self> {
        let settings = settings.traces.as_ref()?;
        let status = gateway.tasks().task("trace-export");
        let traces = Self::with_status(settings, (service, node), world, Some(status));
        gateway.trace_to(Arc::clone(&traces.recorder));
        Some(traces)
    }

    /// Sends the last spans.
    pub(crate) async fn finish(traces: Option<Self>) {
        let Some(traces) = traces else { return };
        traces.sending.abort();
        if let Err(why) = traces.exporter.send().await {
            tracing::warn!(
                why,
                "the last traces are lost, because the collector did not take them"
            );
        }
    }
}

impl Drop for Traces {
    fn drop(&mut self) {
        self.sending.abort();
    }
}
