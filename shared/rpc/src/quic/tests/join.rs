//! Tests of joining a cluster over the network.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use cairn_boxed::boxed;
use cairn_wire::control::{CheckJoin, Join, JoinChecked, Joined, NotAdmitted};
use cairn_wire::metadata::Node;
use cairn_world::Clock;
use cairn_world::real::{OsEntropy, RealClock};
use zeroize::Zeroizing;

use super::super::join::{Admission, Applicant, CallbackPort, JoinError, JoinToken, check, join};
use super::super::*;
use super::rig::*;

const SECRET: [u8; 32] = [5; 32];

/// Admits all nodes that know the secret, and records the requests.
#[derive(Debug, Default)]
struct FakeAdmission {
    requested: Mutex<Vec<u64>>,
    not_now: bool,
}

#[boxed]
impl Admission for FakeAdmission {
    async fn admit(&self, join: Join) -> Result<Joined, NotAdmitted> {
        let node = join.node.unwrap_or_default();
        self.requested.lock().unwrap().push(node.node);
        if self.not_now || join.secret != SECRET.as_slice() {
            return Err(NotAdmitted {
                reason: "no".to_owned(),
                later: self.not_now,
            });
        }
        Ok(Joined {
            certificate: format!("of {}", node.node),
            ..Joined::default()
        })
    }

    async fn check(&self, join: &Join, _: &[u8]) -> Result<Applicant, NotAdmitted> {
        if join.secret != SECRET.as_slice() {
            return Err(NotAdmitted {
                reason: "no".to_owned(),
                later: false,
            });
        }
        Ok(Applicant::New(None))
    }
}

struct Scene {
    admission: Arc<FakeAdmission>,
    token: JoinToken,
    _server: Endpoint,
    clock: Arc<dyn Clock>,
}

fn scene_of(admission: FakeAdmission) -> Scene {
    let cluster = Cluster::new(1);
    let admission = Arc::new(admission);
    let (server, address) = cluster.server(heartbeats().admitting(admission.clone()));
    Scene {
        admission,
        token: JoinToken {
            cluster: cluster.id,
            authority: cluster.ca.key().public(),
            secret: Zeroizing::new(SECRET),
            addresses: vec![address.to_string()],
        },
        _server: server,
        clock: Arc::new(RealClock::new()),
    }
}

impl Scene {
    async fn join(&self, secret: &[u8]) -> Result<Joined, JoinError> {
        let key = NodeKey::draw(&OsEntropy).unwrap();
        self.join_as(secret, key.public(), &key).await
    }

    /// Requests a certificate for one key but signs the request with another.
    async fn join_as(
        &self,
        secret: &[u8],
        named: PublicKey,
        held: &NodeKey,
    ) -> Result<Joined, JoinError> {
        let requested = Join {
            secret: Bytes::copy_from_slice(secret),
            node: Some(Node {
                node: 77,
                public_key: Bytes::copy_from_slice(&named.0),
                ..Node::default()
            }),
            ..Join::default()
        };
        let address = &self.token.addresses[0];
        join(address, &self.token, requested, held, &self.clock).await
    }

    async fn check(
        &self,
        secret: &[u8],
        key: &NodeKey,
        advertised: SocketAddr,
    ) -> Result<JoinChecked, JoinError> {
        let asked = CheckJoin {
            join: Some(Join {
                secret: Bytes::copy_from_slice(secret),
                node: Some(Node {
                    address: advertised.to_string(),
                    public_key: Bytes::copy_from_slice(&key.public().0),
                    ..Node::default()
                }),
                ..Join::default()
            }),
            key_proof: Bytes::new(),
        };
        let address = &self.token.addresses[0];
        check(address, &self.token, asked, key, &self.clock).await
    }
}

#[tokio::test]
async fn a_check_reaches_only_the_process_that_has_asked() {
    let scene = scene_of(FakeAdmission::default());
    let [key, other] = [(); 2].map(|()| NodeKey::draw(&OsEntropy).unwrap());
    let [own, others] =
        [&key, &other].map(|key| CallbackPort::open(loopback(), key, None, &scene.clock).unwrap());
    let member: SocketAddr = scene.token.addresses[0].parse().unwrap();
    for (address, is_unreached) in [
        (own.address(), false),
        (others.address(), true),
        (member, true),
    ] {
        let checked = scene.check(&SECRET, &key, address).await.unwrap();
        assert_eq!(checked.is_unreached, is_unreached, "{address}");
        assert_eq!(checked.seen_as, "127.0.0.1");
    }
    assert!(scene.admission.requested.lock().unwrap().is_empty());
    let address = own.address();
    own.close(&scene.clock).await;
    std::net::UdpSocket::bind(address).unwrap();
}

#[tokio::test]
async fn a_check_without_the_secret_causes_no_call() {
    let scene = scene_of(FakeAdmission::default());
    let key = NodeKey::draw(&OsEntropy).unwrap();
    let socket = std::net::UdpSocket::bind(loopback()).unwrap();
    let address = socket.local_addr().unwrap();
    let refused = scene.check(&[6; 32], &key, address).await;
    assert_eq!(refused, Err(JoinError::Refused("no".to_owned())));
    socket.set_nonblocking(true).unwrap();
    assert!(socket.recv(&mut [0; 16]).is_err());
}

/// A member's public key is in the certificate that it presents to everyone. If the key alone were
/// sufficient, any process could request the secrets of this member, including the CA key of a
/// voter.
#[tokio::test]
async fn a_joining_node_must_have_the_private_key() {
    let scene = scene_of(FakeAdmission::default());
    let (member, stranger) = (NodeKey::draw(&OsEntropy), NodeKey::draw(&OsEntropy));
    let (member, stranger) = (member.unwrap(), stranger.unwrap());
    let refused = scene.join_as(&SECRET, member.public(), &stranger).await;
    assert!(matches!(refused, Err(JoinError::Refused(_))), "{refused:?}");
    assert!(scene.admission.requested.lock().unwrap().is_empty());
    let joined = scene.join_as(&SECRET, member.public(), &member).await;
    assert!(joined.is_ok(), "{joined:?}");
}

#[tokio::test]
async fn a_node_with_the_secret_is_admitted() {
    let scene = scene_of(FakeAdmission::default());
    assert_eq!(scene.join(&SECRET).await.unwrap().certificate, "of 77");
    assert_eq!(*scene.admission.requested.lock().unwrap(), [77]);
}

#[tokio::test]
async fn a_node_without_the_secret_is_refused() {
    let scene = scene_of(FakeAdmission::default());
    let refused = scene.join(&[6; 32]).await;
    assert_eq!(refused, Err(JoinError::Refused("no".to_owned())));
}

#[tokio::test]
async fn a_member_that_cannot_decide_says_later() {
    let scene = scene_of(FakeAdmission {
        not_now: true,
        ..FakeAdmission::default()
    });
    assert!(matches!(
        scene.join(&SECRET).await,
        Err(JoinError::Later(_))
    ));
}

#[tokio::test]
async fn the_secret_is_not_sent_to_an_unverified_server() {
    let mut scene = scene_of(FakeAdmission::default());
    scene.token.authority = NodeKey::draw(&OsEntropy).unwrap().public();
    assert!(matches!(
        scene.join(&SECRET).await,
        Err(JoinError::Later(_))
    ));
    scene.token.authority = PublicKey([0; 32]);
    assert!(matches!(
        scene.join(&SECRET).await,
        Err(JoinError::Later(_))
    ));
    assert!(scene.admission.requested.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_member_that_does_not_admit_speaks_no_such_protocol() {
    let cluster = Cluster::new(1);
    let (_server, address) = cluster.server(heartbeats());
    let mut scene = scene_of(FakeAdmission::default());
    scene.token.authority = cluster.ca.key().public();
    scene.token.addresses = vec![address.to_string()];
    assert!(matches!(
        scene.join(&SECRET).await,
        Err(JoinError::Later(_))
    ));
}

#[tokio::test]
async fn members_still_call_a_process_that_admits() {
    let cluster = Cluster::new(1);
    let admission = Arc::new(FakeAdmission::default());
    let (_server, address) = cluster.server(heartbeats().admitting(admission));
    let caller = cluster.caller(&[Role::Gateway]);
    let peer = caller.peer(SERVER, &[address]);
    assert!(peer.heartbeat(1, LONG).await.is_ok());
}

#[tokio::test]
async fn without_a_certificate_there_are_no_calls() {
    let cluster = Cluster::new(1);
    let admission = Arc::new(FakeAdmission::default());
    let (_server, address) = cluster.server(heartbeats().admitting(admission));
    // The caller trusts the right CA and uses the protocol of members, but it has no certificate.
    let mut roots = rustls::RootCertStore::empty();
    roots.add(cluster.ca.certificate().der().clone()).unwrap();
    let mut crypto = rustls::ClientConfig::builder_with_provider(Arc::new(cairn_tls::provider()))
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    crypto.alpn_protocols = vec![tls::ALPN.to_vec()];
    let crypto = quinn::crypto::rustls::QuicClientConfig::try_from(crypto).unwrap();
    let endpoint = quinn::Endpoint::client(loopback()).unwrap();
    let config = quinn::ClientConfig::new(Arc::new(crypto));
    let name = identity::node_name(SERVER, cluster.id);
    let connection = endpoint
        .connect_with(config, address, &name)
        .unwrap()
        .await
        .unwrap();
    let closed = connection.closed().await;
    let quinn::ConnectionError::ApplicationClosed(close) = closed else {
        panic!("{closed:?}");
    };
    assert_eq!(close.error_code, error::Close::NotMember.code());
}
