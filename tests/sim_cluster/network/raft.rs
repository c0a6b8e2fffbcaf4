//! Raft messages over the simulated network.

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_membership::timeouts;
use cairn_metadata::raft::{Member, RaftTransport, TransportError};

use super::{Loss, Network, Services};
use crate::process::Process;

/// Sends the Raft messages of one voter.
pub(crate) struct RaftLines {
    pub(crate) network: Network,
    pub(crate) process: Process,
}

async fn serve(services: Services, from: u64, call: Bytes) -> Option<Bytes> {
    let metadata = services.metadata?;
    Some(metadata.host().handle(from, call).await)
}

#[boxed]
impl RaftTransport for RaftLines {
    async fn call(&self, target: &Member, call: Bytes) -> Result<Bytes, TransportError> {
        let from = self.process.id;
        if self.network.is_repeated() {
            let (network, process) = (self.network.clone(), self.process.clone());
            let (to, call) = (target.id, call.clone());
            tokio::spawn(async move {
                let again = move |services| serve(services, from, call);
                network.call(&process, to, timeouts::CONSENSUS, again).await
            });
        }
        let served = move |services| serve(services, from, call);
        let answer = self
            .network
            .call(&self.process, target.id, timeouts::CONSENSUS, served);
        match answer.await {
            Ok(Some(answer)) => Ok(answer),
            Ok(None) => Err(TransportError("the node has no voter".to_owned())),
            Err(Loss::NotSent) => Err(TransportError("the call was not sent".to_owned())),
            Err(Loss::NoAnswer) => Err(TransportError("there was no response".to_owned())),
        }
    }

    fn has_stopped(&self, member: u64) -> bool {
        // Behind a blocked connection, the end of a process looks like silence.
        let is_running = self.network.lines().there.contains_key(&member);
        !is_running && !self.network.is_cut(member, self.process.id)
    }

    async fn are_linked(&self, one: &Member, other: &Member) -> bool {
        !self.network.is_cut(one.id, other.id) && !self.network.is_cut(other.id, one.id)
    }
}
