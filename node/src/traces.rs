//! Sends the traces of a process to a collector.

use std::sync::Arc;

use cairn_dirs::world::World;
use cairn_gateway::{Gateway, TraceExporter};
use cairn_model::NodeId;
use cairn_rpc::trace::Recorder;
use tokio::task::JoinHandle;

use crate::settings::TraceSettings;

/// The traces of a process that sends any.
#[derive(Debug)]
pub(crate) struct Traces {
    exporter: Arc<TraceExporter>,
    sending: Option<JoinHandle<()>>,
    recorder: Arc<Recorder>,
}

impl Traces {
    /// Begins to collect spans, if the operator has named a collector. `service` is the name of the program in its role.
    pub(crate) fn new(
        settings: Option<&TraceSettings>,
        service: &str,
        node: NodeId,
        world: &World,
    ) -> Option<Self> {
        let settings = settings?;
        let clock = || Arc::clone(&world.clock);
        let recorder = Recorder::new(clock(), world.entropy.as_ref(), settings.share);
        let recorder = Arc::new(recorder);
        let process = (service, format!("{:016x}", node.0));
        let collector = settings.collector.clone();
        let exporter = TraceExporter::new(collector, Arc::clone(&recorder), clock(), process);
        Some(Self {
            exporter: Arc::new(exporter),
            sending: None,
            recorder,
        })
    }

    /// Collects the spans.
    pub(crate) fn recorder(&self) -> Arc<Recorder> {
        Arc::clone(&self.recorder)
    }

    /// Begins to send the spans, as a task that `gateway` lists.
    pub(crate) fn begin(&mut self, gateway: Option<&Gateway>) {
        let status = gateway.map(|gateway| gateway.tasks().task("trace-export"));
        let exporter = Arc::clone(&self.exporter);
        self.sending = Some(tokio::spawn(async move { exporter.keep(status).await }));
    }

    /// Sends the last spans.
    pub(crate) async fn finish(traces: Option<Self>) {
        let Some(traces) = traces else { return };
        traces.sending.iter().for_each(JoinHandle::abort);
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
        self.sending.iter().for_each(JoinHandle::abort);
    }
}
