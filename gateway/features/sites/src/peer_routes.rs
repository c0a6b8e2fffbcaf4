//! What a gateway remembers of the ways to other sites, among which [`routes`](crate::routes) chooses.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_rpc::quic::PublicKey;
use cairn_rpc::sites::{SiteCaller, SiteConnection};
use cairn_world::lock;

use crate::tuning;

/// What a gateway knows of the ways to other sites. Strangers get no entry.
#[derive(Debug, Default)]
pub(crate) struct PeerRoutes(Mutex<BTreeMap<PublicKey, Route>>);

#[derive(Debug, Default)]
struct Route {
    /// The connection of the last offer, which is the one most likely to work.
    offered: Option<Arc<dyn SiteConnection>>,
    /// Until this time, offers are accepted although this cluster is no site.
    sponsor_until: Duration,
    /// When this gateway may ask for a connection again.
    next_wish: Duration,
    /// The name of the site that has relayed the last call.
    relay: Option<String>,
}

impl PeerRoutes {
    pub(crate) fn note_offer(&self, caller: SiteCaller) {
        self.change(caller.key, |route| route.offered = Some(caller.connection));
    }

    pub(crate) fn note_relay(&self, key: PublicKey, relay: Option<String>) {
        self.change(key, |route| route.relay = relay);
    }

    /// Returns whether a site may be asked for a connection again, and notes that it is.
    pub(crate) fn take_wish(&self, key: PublicKey, now: Duration) -> bool {
        self.change(key, |route| {
            let is_due = now >= route.next_wish;
            if is_due {
                route.next_wish = now + tuning::RENEW;
            }
            is_due
        })
    }

    fn change<T>(&self, key: PublicKey, change: impl FnOnce(&mut Route) -> T) -> T {
        change(lock(&self.0).entry(key).or_default())
    }

    /// Returns the open connection on which a site can be called back.
    pub(crate) fn offered_by(&self, key: PublicKey) -> Option<Arc<dyn SiteConnection>> {
        let offered = lock(&self.0).get(&key)?.offered.clone();
        offered.filter(|connection| connection.is_open())
    }

    /// Returns the name of the site that has relayed the last call to another one.
    pub(crate) fn relay_to(&self, key: PublicKey) -> Option<String> {
        lock(&self.0).get(&key)?.relay.clone()
    }

    pub(crate) fn expect_sponsor(&self, key: PublicKey, until: Duration) {
        self.change(key, |route| route.sponsor_until = until);
    }

    pub(crate) fn is_sponsor(&self, key: PublicKey, now: Duration) -> bool {
        lock(&self.0)
            .get(&key)
            .is_some_and(|route| now < route.sponsor_until)
    }
}
