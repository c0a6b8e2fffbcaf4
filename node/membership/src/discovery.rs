//! Forms a cluster from machines that all have the same `--peers` and the same secret.
//!
//! ```text
//!   ask all peers ─┬─ a member offers a token ──────────────> join, as with any other token
//!        ^         ├─ all are unjoined, and `verdict` chooses this machine ──> found the cluster
//!        └─ wait ──┘
//! ```
//!
//! A server writes nothing while it asks. It answers that it is unjoined only during that time, and never while it joins
//! or founds.

mod verdict;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_digest::Sha256;
use cairn_dirs::identity::node_dir::{NodeAddresses, NodeDir};
use cairn_dirs::master_key;
use cairn_dirs::world::World;
use cairn_host::{Fatal, text};
use cairn_rpc::quic::NodeKey;
use cairn_rpc::quic::join::{
    self, CallbackPort, ClusterSecret, JoinToken, LocalPeer, PeerError, PeerResponder,
};
use cairn_wire::control::Unjoined;
use cairn_wire::control::peer_answer::State;
use cairn_world::Clock;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use super::{Newcomer, joining};
use crate::settings::PeerSettings;
use verdict::{Answers, Verdict};

/// The pause between two rounds of questions.
const PAUSE: Duration = Duration::from_millis(500);
/// How often the log repeats the same reason for the wait.
const SAY_EVERY: Duration = Duration::from_secs(30);
/// A join that takes longer begins anew, because the cluster that offered the token may be gone.
const JOIN_WITHIN: Duration = Duration::from_secs(60);

/// What the directories of a server that is no member contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    /// The directories are empty.
    Nothing,
    /// A standalone store, or what an interrupted founding has left.
    Store,
    /// Shards of a cluster that was restored without this server.
    Shards,
}

/// How a server has found its cluster.
#[derive(Debug)]
pub enum Discovered {
    /// This machine has joined an existing cluster.
    Joined(Box<NodeDir>),
    /// The server has to found the cluster.
    Founder {
        /// The number of data directories of each machine.
        disks: Vec<usize>,
    },
}

enum NextStep {
    Join(JoinToken),
    Found { disks: Vec<usize> },
}

/// The machines that form a cluster, as one of them knows them.
#[derive(Clone, Debug)]
pub struct PeerList {
    pub(crate) local: LocalPeer,
    listen: SocketAddr,
    addresses: BTreeSet<String>,
}

/// A server that looks for its cluster.
#[derive(Debug)]
struct Seeker {
    peers: PeerList,
    contents: Contents,
    own: Unjoined,
    clock: Arc<dyn Clock>,
}

impl PeerList {
    /// Reads the cluster secret.
    pub fn read(settings: &PeerSettings, own: &NodeAddresses) -> Result<Self, Fatal> {
        let file = &settings.secret_file;
        let secret = text::read(file).and_then(|text| {
            ClusterSecret::parse(&text).map_err(|error| Fatal::new(file.display(), error))
        });
        let secret = secret.map_err(|error| {
            Fatal::from_text(format!(
                "--cluster-secret-file {error}. All machines need the same secret; `openssl rand -hex 32` creates one"
            ))
        })?;
        master_key::warn_if_shared(file, "the cluster secret");
        let address = own.advertised.clone();
        Ok(Self {
            local: LocalPeer { address, secret },
            listen: own.listen,
            addresses: settings.addresses.clone(),
        })
    }

    /// Checks that the list names this machine. Its peers do not accept an answer under another name.
    pub fn check_own_address(&self) -> Result<(), Fatal> {
        let address = &self.local.address;
        if self.addresses.contains(address) {
            return Ok(());
        }
        let why = format!(
            "the list lacks {address}, which this server advertises. Name every machine exactly as its --advertise does"
        );
        Err(Fatal::new("--peers", why))
    }

    /// Whether the list names only this machine, which would then found a cluster without asking anybody.
    pub fn is_alone(&self) -> bool {
        self.others().next().is_none()
    }

    fn others(&self) -> impl Iterator<Item = &str> {
        let all = self.addresses.iter().map(String::as_str);
        all.filter(|address| *address != self.local.address)
    }

    /// Waits until the server has joined the cluster of its peers, or may found it. `dir` gets the identity of the server,
    /// which has `disks` data directories.
    pub async fn discover(
        &self,
        dir: &Path,
        contents: Contents,
        disks: usize,
        newcomer: &Newcomer<'_>,
        world: &World,
    ) -> Result<Discovered, Fatal> {
        self.check_own_address()?;
        let list = Vec::from_iter(self.addresses.iter().map(String::as_str)).join(",");
        let seeker = Arc::new(Seeker {
            peers: self.clone(),
            contents,
            own: Unjoined {
                peers_digest: Bytes::copy_from_slice(&Sha256::of(list.as_bytes())),
                disks: u32::try_from(disks).unwrap_or(u32::MAX),
                has_store: contents != Contents::Nothing,
                wall_ms: 0,
            },
            clock: Arc::clone(&world.clock),
        });
        let key =
            NodeKey::draw(world.entropy.as_ref()).map_err(|error| Fatal::new("key", error))?;
        let listen = self.listen;
        loop {
            let port =
                CallbackPort::open(listen, &key, Some(Arc::clone(&seeker) as _), &world.clock)
                    .map_err(|error| {
                        Fatal::new(format!("cannot listen on {listen} (UDP)"), error)
                    })?;
            let step = seeker.ask_until_decided(world).await;
            port.close(&world.clock).await;
            let token = match step? {
                NextStep::Found { disks } => return Ok(Discovered::Founder { disks }),
                NextStep::Join(_) if contents == Contents::Store => {
                    let why = "it has a store of its own, but its peers already have a cluster, which only empty directories can join. Nothing was changed";
                    return Err(Fatal::new(dir.display(), why));
                }
                NextStep::Join(token) => token,
            };
            tokio::select! {
                joined = joining::with_token(dir, newcomer, &token, world) => {
                    return Ok(Discovered::Joined(Box::new(joined?)));
                }
                () = world.clock.sleep(JOIN_WITHIN) => {}
            }
            CallbackPort::released(listen, &world.clock).await;
        }
    }
}

impl Seeker {
    async fn ask_until_decided(&self, world: &World) -> Result<NextStep, Fatal> {
        let (mut said, mut said_at) = (String::new(), Duration::ZERO);
        loop {
            let mut answers = Answers::new();
            if let Some(token) = self.ask_all(&mut answers, world).await {
                return Ok(NextStep::Join(token));
            }
            let why = match verdict::decide(&self.peers.local.address, &self.own, &answers) {
                Verdict::Found { .. } if self.contents == Contents::Shards => {
                    "this server has shards of a cluster to which no peer belongs".to_owned()
                }
                Verdict::Found { disks } => return Ok(NextStep::Found { disks }),
                Verdict::Wait(why) => why,
                Verdict::WrongSecret => {
                    let why = "the peers have another cluster secret. Give all machines the same file. Nothing was changed";
                    return Err(Fatal::new("--cluster-secret-file", why));
                }
            };
            let now = world.clock.monotonic();
            if why != said || now >= said_at + SAY_EVERY {
                tracing::info!(why, "waiting for the peers");
                (said, said_at) = (why, now);
            }
            world.clock.sleep(PAUSE).await;
        }
    }

    /// Returns the first token that a peer offers. Without a token, `answers` has an entry for every other peer.
    async fn ask_all<'a>(&'a self, answers: &mut Answers<'a>, world: &World) -> Option<JoinToken> {
        let local = &self.peers.local;
        let asked_ms = world.clock.wall();
        let mut asking = FuturesUnordered::new();
        for peer in self.peers.others() {
            asking.push(async move { (peer, join::ask_peer(peer, local, &world.clock).await) });
        }
        while let Some((peer, state)) = asking.next().await {
            let answer = match state {
                Ok(State::Token(text)) => match text.parse::<JoinToken>() {
                    Ok(token) => return Some(token),
                    Err(error) => Err(PeerError::Unanswered(error.to_string())),
                },
                Ok(State::Unjoined(unjoined)) => {
                    verdict::check_clock(unjoined, asked_ms..world.clock.wall())
                }
                Ok(State::Unavailable(why)) => Err(PeerError::Unanswered(format!(
                    "its cluster cannot admit a machine now ({why})"
                ))),
                Err(error) => Err(error),
            };
            answers.insert(peer, answer);
        }
        None
    }
}

#[boxed]
impl PeerResponder for Seeker {
    fn local(&self) -> &LocalPeer {
        &self.peers.local
    }

    async fn state_for(&self, _: &str) -> State {
        State::Unjoined(Unjoined {
            wall_ms: self.clock.wall(),
            ..self.own.clone()
        })
    }
}
