//! Finds members whose addresses have changed, and has the address of this process checked before it is committed.
//!
//! The metadata has the addresses, but it needs a quorum, and the voters need the addresses to form one. So while the
//! metadata does not answer, or while this process has another address than its row, the process calls all addresses that
//! may lead to a member:
//!
//! ```text
//!   --peer, the join token, the voters' addresses, ──> who is there? ──> "I am at ADDRESS" ──> the member calls ADDRESS,
//!   and the addresses that members have named          (by its key)                            and names those it reaches
//! ```
//!
//! Both sides then call each other at the addresses that worked, until the metadata has newer ones. An address is only a
//! hint, because every connection checks the key of the member.
//!
//! A node that was declared lost or removed finds out in the same calls, because the members refuse it. It says so and
//! keeps calling, since a voter that is behind or was put back also refuses members that it does not know yet.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use cairn_boxed::boxed;
use cairn_host::{Fatal, files};
use cairn_model::{NodeId, limits};
use cairn_rpc::quic::{AddressSink, Endpoint, Identified};
use cairn_wire::control::Announced;
use cairn_wire::metadata::MembersAnswer;
use cairn_world::{Fault, FaultKind, FaultSource, lock};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use super::peers::Peers;
use super::{Member, clones};

/// The pause between two rounds of calls.
const ROUND_EVERY: Duration = Duration::from_secs(2);
/// The search begins when the metadata has left a query unanswered for this time.
const SEARCH_AFTER: Duration = Duration::from_secs(2);
/// The log says how to give new addresses when no member has answered for this time, and again at this interval.
const ADVISE_EVERY: Duration = Duration::from_secs(20);
/// An address that was found is forgotten if nothing confirms it for this time. The member may have moved back.
const FOUND_FOR: Duration = Duration::from_secs(60);
/// How long a member tries to reach the address that another member has announced.
const CALLBACK_WITHIN: Duration = Duration::from_secs(5);
/// Timeout of an announcement, which includes that call.
const ANNOUNCE_WITHIN: Duration = Duration::from_secs(8);
/// The number of addresses that are called at the same time, and the number that one member names to another.
const ADDRESSES_AT_ONCE: usize = 32;
/// The number of rounds without success after which the own address is a fault. One round may meet a stalled machine.
const FAULT_AFTER_ROUNDS: u32 = 2;

/// What the other members say about the address of this process. Later variants outrank earlier ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum AddressCheck {
    #[default]
    NoAnswer,
    /// Those that answer do not count this process as a member.
    Refused,
    Unreached,
    Reached,
}

impl AddressCheck {
    /// Whether a new address may be committed. A process that has the metadata without any other member has nobody to ask.
    fn allows_move(self, reaches_others: bool) -> bool {
        match self {
            Self::NoAnswer | Self::Refused => !reaches_others,
            Self::Unreached => false,
            Self::Reached => true,
        }
    }
}

/// Whether more members have refused this process than have accepted it. Two removed nodes may accept each other.
fn is_refused(answers: &[AddressCheck]) -> bool {
    let count = |is_counted: fn(&&AddressCheck) -> bool| answers.iter().filter(is_counted).count();
    count(|check| **check == AddressCheck::Refused) > count(|check| **check > AddressCheck::Refused)
}

#[derive(Debug, Default)]
struct Search {
    check: AddressCheck,
    /// The number of rounds in a row that have ended with [`AddressCheck::Unreached`].
    failed_rounds: u32,
    /// The addresses that members have named in the last round.
    named: BTreeSet<String>,
    /// The committed address, if the last round has found no other process with this identity there.
    vacant: Option<String>,
    /// Whether this process has received its own announcement.
    has_called_itself: bool,
}

#[derive(Debug)]
struct Network {
    endpoint: Arc<Endpoint>,
    peers: Peers,
    /// When the metadata last answered, on the monotonic clock.
    unanswered_since: Arc<Mutex<Option<Duration>>>,
    /// The data directory with the identity of this process, as a word of a command.
    dir: String,
}

/// Looks for the other members, and answers those that look for this process.
#[derive(Debug)]
pub struct Locator {
    /// The address that this process advertises. A gateway has an empty one.
    address: String,
    /// The addresses that the operator has given.
    given: Vec<String>,
    /// It is set once the process is on the network.
    network: OnceLock<Network>,
    search: Mutex<Search>,
}

impl Locator {
    /// A locator for the process at `address`, which also asks at the `given` addresses.
    pub fn new(address: String, given: Vec<String>) -> Self {
        Self {
            address,
            given,
            network: OnceLock::new(),
            search: Mutex::default(),
        }
    }

    /// Lets the locator call the other members.
    pub fn connect(&self, member: &Member) {
        // A process connects once, so `set` cannot fail.
        let _ = self.network.set(Network {
            endpoint: Arc::clone(&member.endpoint),
            peers: member.peers.clone(),
            unanswered_since: Arc::clone(&member.unanswered_since),
            dir: member.node_dir(|node_dir| files::pasteable(node_dir.data_dir())),
        });
    }

    /// The address that the row of this process should have: the advertised one, unless that is still to be confirmed.
    pub fn address_to_register<'a>(&'a self, members: &'a MembersAnswer) -> &'a str {
        let Some(network) = self.network.get() else {
            return &self.address;
        };
        let me = network.peers.members.me();
        let row = members.nodes.iter().find(|row| row.node == me.0);
        let reaches_others = network.reaches_others();
        let search = lock(&self.search);
        match row {
            Some(row)
                if !search.check.allows_move(reaches_others)
                    || search.vacant.as_ref() != Some(&row.address) =>
            {
                &row.address
            }
            _ => &self.address,
        }
    }

    /// The address in the row of this process, if the process advertises another one.
    fn old_address(&self) -> Option<String> {
        let members = &self.network.get()?.peers.members;
        let mut rows = members.all_addresses().into_iter();
        let (_, committed) = rows.find(|(node, _)| *node == members.me())?;
        (committed != self.address).then_some(committed)
    }

    /// Fails if another process has this identity at the committed address.
    async fn check_old_address(&self, network: &Network) -> Result<(), Fatal> {
        let (old, me) = (self.old_address(), network.peers.members.me());
        if let Some(old) = &old
            && clones::responds_at(&network.endpoint, me, old, network.peers.clock.as_ref()).await
        {
            // The old address may be another name of this process.
            let peer = network.endpoint.peer(me, &[old]);
            if peer.announce(&self.address, ANNOUNCE_WITHIN).await.is_err() {
                return Ok(());
            }
            if !std::mem::take(&mut lock(&self.search).has_called_itself) {
                return Err(clones::refusal(me, old));
            }
        }
        lock(&self.search).vacant = old;
        Ok(())
    }

    /// Searches whenever that is necessary. Returns only if this process turns out to be a clone.
    pub async fn keep(&self) -> Result<(), Fatal> {
        let Some(network) = self.network.get() else {
            return pending().await;
        };
        let clock = network.peers.clock.as_ref();
        let mut advised_at = clock.monotonic();
        let mut refused_rounds = 0_u32;
        loop {
            self.check_old_address(network).await?;
            let now = clock.monotonic();
            if network
                .peers
                .members
                .forget_found(now.saturating_sub(FOUND_FOR))
            {
                network.update();
            }
            let since = *lock(&network.unanswered_since);
            let is_lost = since.is_some_and(|since| now > since + SEARCH_AFTER);
            let answers = if is_lost || self.old_address().is_some() {
                clock.note_activity();
                self.round(network).await
            } else {
                Vec::new()
            };
            refused_rounds = if is_lost && is_refused(&answers) {
                refused_rounds.saturating_add(1)
            } else {
                0
            };
            let is_removed = refused_rounds >= FAULT_AFTER_ROUNDS;
            network
                .peers
                .is_removed
                .store(is_removed, Ordering::Relaxed);
            if refused_rounds > 0 {
                let is_due = now.saturating_sub(advised_at) >= ADVISE_EVERY;
                if refused_rounds == FAULT_AFTER_ROUNDS
                    || (refused_rounds > FAULT_AFTER_ROUNDS && is_due)
                {
                    advised_at = now;
                    network.explain_refusal();
                }
            } else if !is_lost
                || network.reaches_others()
                || network.peers.members.addresses().is_empty()
            {
                advised_at = now;
            } else if now.saturating_sub(advised_at) >= ADVISE_EVERY {
                advised_at = now;
                tracing::warn!(
                    "no other member answers. If the addresses of the members have changed, update `--peers`, or restart this process with `--peer HOST:PORT`, the new address of any other member"
                );
            }
            clock.next_round(ROUND_EVERY).await;
        }
    }

    /// The addresses that may lead to a member.
    fn contacts(&self, network: &Network) -> BTreeSet<String> {
        let members = &network.peers.members;
        let (voters, old_address) = (members.voters(), self.old_address());
        let mut contacts = std::mem::take(&mut lock(&self.search).named);
        contacts.extend(self.given.iter().cloned());
        // Storage nodes would not learn the new address of a voter if all voters have moved.
        let tells_all = old_address.is_some() && voters.contains(&members.me());
        for (node, address) in members.addresses() {
            if voters.contains(&node) || (tells_all && network.peers.network.is_reachable(node)) {
                contacts.insert(address);
            }
        }
        // Two members may have exchanged their addresses.
        contacts.extend(old_address);
        contacts
    }

    /// Calls all contacts, and returns what each of them has said.
    async fn round(&self, network: &Network) -> Vec<AddressCheck> {
        let mut contacts = self.contacts(network).into_iter();
        let (mut visits, mut answers) = (FuturesUnordered::new(), Vec::new());
        loop {
            while visits.len() < ADDRESSES_AT_ONCE
                && let Some(address) = contacts.next()
            {
                visits.push(self.visit(network, address));
            }
            match visits.next().await {
                Some(check) => answers.push(check),
                None => break,
            }
        }
        {
            let mut search = lock(&self.search);
            search.check = answers.iter().copied().fold(search.check, Ord::max);
            search.failed_rounds = match search.check {
                AddressCheck::Unreached => search.failed_rounds.saturating_add(1),
                _ => 0,
            };
            if search.failed_rounds != FAULT_AFTER_ROUNDS {
                return answers;
            }
        }
        for fault in self.faults() {
            tracing::error!(
                "--advertise {}: {}. {}",
                fault.part,
                fault.problem,
                fault.remedy
            );
        }
        answers
    }

    /// Announces this process to whichever member listens at `address`.
    async fn visit(&self, network: &Network, address: String) -> AddressCheck {
        let node = match network.endpoint.identify(&address).await {
            Ok(Identified::Accepts(node)) if node != network.peers.members.me() => node,
            Ok(Identified::Refuses(_)) => return AddressCheck::Refused,
            Ok(Identified::Accepts(_own)) => return AddressCheck::NoAnswer,
            Err(why) => {
                tracing::debug!(address, why, "no member answers at this address");
                return AddressCheck::NoAnswer;
            }
        };
        // Another name of a member that answers at its usual address does not replace that address.
        if network.calls(node, &address) || !network.peers.network.is_reachable(node) {
            network.note_found(node, &address);
        }
        let peer = network.endpoint.peer(node, &[&address]);
        let announced = match peer.announce(&self.address, ANNOUNCE_WITHIN).await {
            Ok(announced) => announced,
            Err(error) => {
                tracing::debug!(address, %error, "a member did not answer the announcement");
                return AddressCheck::NoAnswer;
            }
        };
        let named = announced.addresses.into_iter().take(ADDRESSES_AT_ONCE);
        let mut search = lock(&self.search);
        search
            .named
            .extend(named.filter(|address| address.len() <= limits::ADDRESS_LEN_MAX));
        let check = if announced.is_reached {
            AddressCheck::Reached
        } else {
            AddressCheck::Unreached
        };
        // The answer counts at once, because the round waits for addresses that are silent.
        search.check = search.check.max(check);
        check
    }
}

impl Network {
    /// The row of a lost node is deleted with its last disk, so no member can tell which of the causes it was.
    fn explain_refusal(&self) {
        tracing::error!(
            "the other members refuse node {:016x}, because it was declared lost or removed. It serves nothing, and the cluster does not use its data. Stop it. To use this machine again, wait until `cairn admin repair` on a member prints no warning, empty the data directories, and start it with --peers, or join with a new token: see docs/runbooks/failed-machine.md. But if the cluster was restored from a backup that is older than this node, keep the directories, run `cairn restore --join-again {}`, and start the node with a new token",
            self.peers.members.me().0,
            self.dir
        );
    }

    fn reaches_others(&self) -> bool {
        let mut others = self.peers.members.addresses().into_iter();
        others.any(|(node, _)| self.peers.network.is_reachable(node))
    }

    /// Whether this process calls `node` at `address`.
    fn calls(&self, node: NodeId, address: &str) -> bool {
        let mut others = self.peers.members.addresses().into_iter();
        others.any(|other| other.0 == node && other.1 == address)
    }

    fn note_found(&self, node: NodeId, address: &str) {
        let is_new = !self.calls(node, address);
        let now = self.peers.clock.monotonic();
        self.peers.members.note_found(node, address, now);
        if is_new {
            tracing::info!(node = %format_args!("{:016x}", node.0), address, "a member answers at a new address");
            self.update();
        }
    }

    fn update(&self) {
        let addresses = self.peers.members.addresses();
        self.peers.network.set_members(&addresses);
    }

    async fn reaches(&self, node: NodeId, address: &str) -> bool {
        if self.calls(node, address) && self.peers.network.is_reachable(node) {
            return true;
        }
        let peer = self.endpoint.peer(node, &[address]);
        peer.feature_level(CALLBACK_WITHIN).await.is_ok()
    }
}

#[boxed]
impl AddressSink for Locator {
    async fn announced(&self, node: NodeId, address: &str) -> Announced {
        let Some(network) = self.network.get() else {
            return Announced::default();
        };
        if node == network.peers.members.me() {
            lock(&self.search).has_called_itself |= address == self.address;
            return Announced::default();
        }
        let is_reached = !address.is_empty() && network.reaches(node, address).await;
        // The caller may be a clone of a member that still responds at its usual address.
        if is_reached && (network.calls(node, address) || !network.peers.network.is_reachable(node))
        {
            network.note_found(node, address);
        }
        let voters = network.peers.members.voters();
        let mut others = network.peers.members.addresses();
        others.retain(|(other, _)| *other != node && voters.contains(other));
        let addresses = others.into_iter().map(|(_, address)| address);
        Announced {
            is_reached,
            addresses: addresses.take(ADDRESSES_AT_ONCE).collect(),
        }
    }
}

impl FaultSource for Locator {
    fn faults(&self) -> Vec<Fault> {
        let search = lock(&self.search);
        let has_failed =
            search.check == AddressCheck::Unreached && search.failed_rounds >= FAULT_AFTER_ROUNDS;
        drop(search);
        let old_address = has_failed.then(|| self.old_address()).flatten();
        Vec::from_iter(old_address.map(|old| Fault {
            kind: FaultKind::Link,
            part: self.address.clone(),
            problem: format!(
                "the other members do not reach this process at the address that it advertises, so they keep calling {old}"
            ),
            remedy: "Restart the process with an address of its own machine in --advertise, or open that UDP port in the firewall".to_owned(),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_committed_unless_a_member_could_check_it_and_has_not_reached_it() {
        use AddressCheck::{NoAnswer, Reached, Unreached};
        let allowed = |answers: &[AddressCheck], reaches_others| {
            let best = answers.iter().copied().max().unwrap_or_default();
            best.allows_move(reaches_others)
        };
        assert!(allowed(&[Unreached, Reached, NoAnswer], true));
        assert!(!allowed(&[NoAnswer, Unreached], true));
        assert!(!allowed(&[Unreached], false));
        assert!(!allowed(&[NoAnswer], true));
        assert!(allowed(&[], false));
    }

    #[test]
    fn a_process_counts_as_refused_unless_as_many_members_accept_it() {
        use AddressCheck::{NoAnswer, Reached, Refused};
        assert!(is_refused(&[Refused, NoAnswer]));
        assert!(is_refused(&[Refused, Reached, Refused]));
        assert!(!is_refused(&[Refused, Reached]));
        assert!(!is_refused(&[NoAnswer, NoAnswer]));
    }
}
