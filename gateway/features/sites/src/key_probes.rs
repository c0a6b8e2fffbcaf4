//! Probes a peer whose line has failed, because either site may have a [new key](crate::succession).

use std::sync::Arc;

use cairn_wire::sites::Probe;
use cairn_wire::sites::request::Call;
use cairn_wire::sites::response::Outcome;
use cairn_world::lock;

use crate::error::{ExchangeFault, UNEXPECTED};
use crate::line::PeerLine;
use crate::messages::{PeerAnswer, encoded};
use crate::{Exchange, SiteError, tuning};

/// Probes for as long as the future is polled. A peer without an address probes this site instead.
pub(crate) async fn run(line: Arc<PeerLine>) {
    let clock = &line.service().clock;
    let mut failures = 0;
    for address in line.peer.addresses.iter().cycle() {
        clock
            .sleep(tuning::retry(failures).max(tuning::PULL_WAIT))
            .await;
        if lock(&line.state).problem.is_none() {
            failures = 0;
            continue;
        }
        failures += 1;
        // The puller calls the same addresses, and shows their failures to the operator.
        if let Err(error) = Box::pin(probe(&line.all.exchange, address)).await {
            tracing::debug!(
                error = error.message(),
                "a site cannot be asked for its key now"
            );
        }
    }
}

async fn probe(exchange: &Arc<Exchange>, address: &str) -> Result<(), SiteError> {
    let own = exchange.trade_keys(Probe::default()).await?;
    let connection = exchange.dial(address, None).await?;
    let response = connection.call(encoded(Call::Probe(own))).await;
    match PeerAnswer::read(response.map_err(ExchangeFault::from)?)? {
        PeerAnswer::Other(Outcome::Probe(theirs)) => exchange.trade_keys(theirs).await.map(drop),
        _ => Err(UNEXPECTED.into()),
    }
}
