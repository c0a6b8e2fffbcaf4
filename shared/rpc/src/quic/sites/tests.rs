use cairn_world::real::RealClock;
use futures_util::{StreamExt as _, sink, stream};
use tokio::sync::mpsc;

use super::*;
use crate::sites::{Priority, SiteCaller, SiteResponse, SiteTunnel};

/// Answers with the key of the caller, repeated as often as the request says in its first byte, times 1,024.
struct Mirror;

#[boxed]
impl SiteServer for Mirror {
    async fn answer(&self, caller: SiteCaller, request: Bytes) -> SiteResponse {
        let payload = caller.key.0.repeat(usize::from(request[0]) << 10).into();
        SiteResponse {
            kind: FrameType::Delta,
            payload,
            priority: Priority::Urgent,
            closes: request.len() == 2,
        }
    }
}

fn key(seed: u8) -> NodeKey {
    NodeKey::from_seed(&[seed; 32]).unwrap()
}

fn port() -> SitePort {
    SitePort::bind(([127, 0, 0, 1], 0).into(), Arc::new(RealClock::new())).unwrap()
}

/// Starts a site with the key 1.
fn served() -> SiteAddress {
    let port = port();
    let addresses = vec![port.local_addr().unwrap().to_string()];
    tokio::spawn(async move { port.serve(&key(1), Arc::new(Mirror)).await });
    SiteAddress {
        addresses,
        key: key(1).public(),
    }
}

#[tokio::test]
async fn the_server_learns_the_key_of_the_caller_and_can_answer_with_several_frames() {
    let response = port().call(&key(2), &served(), vec![100].into()).await;
    assert!(response == Ok((FrameType::Delta, key(2).public().0.repeat(100 << 10).into())));
}

#[tokio::test]
async fn the_receive_buffer_has_room_for_datagrams_that_the_kernel_has_joined() {
    let port = port();
    let datagram_max = port.config(&key(1)).unwrap().get_max_udp_payload_size();
    let room = datagram_max * port.socket.max_receive_segments() as u64;
    assert!(room >= crate::quic::tuning::MTU_MAX_LOCAL.into(), "{room}");
}

#[tokio::test]
async fn a_site_with_another_key_gets_no_request() {
    let to = SiteAddress {
        key: key(3).public(),
        ..served()
    };
    let error = port().call(&key(2), &to, vec![1].into()).await.unwrap_err();
    assert!(error.0.contains("not the expected site"), "{error}");
}

#[tokio::test]
async fn a_port_on_all_addresses_calls_and_answers_with_each_family_of_the_machine() {
    let port = || SitePort::bind(sockets::ANY_ADDRESS, Arc::new(RealClock::new())).unwrap();
    let server = port();
    let number = server.local_addr().unwrap().port();
    tokio::spawn(async move { server.serve(&key(1), Arc::new(Mirror)).await });
    let exists = |host: &&str| std::net::UdpSocket::bind(format!("{host}:0")).is_ok();
    for host in ["127.0.0.1", "[::1]"].into_iter().filter(exists) {
        let to = SiteAddress {
            addresses: vec![format!("{host}:{number}")],
            key: key(1).public(),
        };
        let response = port().call(&key(2), &to, vec![1].into()).await;
        assert!(response.is_ok(), "{response:?}");
    }
}

#[tokio::test]
async fn the_next_address_is_used_if_one_fails() {
    let mut to = served();
    to.addresses.insert(0, "no port".to_owned());
    assert!(port().call(&key(2), &to, vec![1].into()).await.is_ok());
}

#[tokio::test]
async fn a_response_arrives_before_its_connection_is_closed_and_the_next_call_opens_another() {
    let (port, to) = (port(), served());
    let connection = port.connection(&key(2), &to).await.unwrap();
    assert!(port.call(&key(2), &to, vec![1, 0].into()).await.is_ok());
    for _ in 0..20 {
        assert!(port.call(&key(2), &to, vec![1, 0].into()).await.is_ok());
    }
    connection.quic.closed().await;
}

#[tokio::test]
async fn a_request_that_is_too_long_is_refused() {
    let request = vec![1; limits::SITE_REQUEST_LEN_MAX + 1];
    assert!(
        port()
            .call(&key(2), &served(), request.into())
            .await
            .is_err()
    );
}

/// Passes each request back to its caller, and answers with what that says.
struct CallsBack;

#[boxed]
impl SiteServer for CallsBack {
    async fn answer(&self, caller: SiteCaller, request: Bytes) -> SiteResponse {
        let (kind, payload) = caller.connection.call(request).await.unwrap();
        SiteResponse {
            kind,
            payload,
            priority: Priority::Urgent,
            closes: false,
        }
    }
}

/// Leads to a site with the key 1 that calls back, and keeps all bytes that pass.
#[derive(Debug, Default)]
struct RecordingProxy(Arc<Mutex<Vec<u8>>>);

impl RecordingProxy {
    fn end(&self, sender: mpsc::Sender<Bytes>, mut receiver: mpsc::Receiver<Bytes>) -> SiteTunnel {
        let seen = Arc::clone(&self.0);
        let outgoing = sink::unfold(sender, |sender, packet| async move {
            sender.send(packet).await.map_err(failed)?;
            Ok(sender)
        });
        let incoming = stream::poll_fn(move |context| receiver.poll_recv(context));
        SiteTunnel {
            outgoing: Box::pin(outgoing),
            incoming: incoming
                .inspect(move |packet| lock(&seen).extend_from_slice(packet))
                .boxed(),
        }
    }
}

#[boxed]
impl TunnelOpener for RecordingProxy {
    async fn open(&self, _: &str) -> Result<SiteTunnel, Unreachable> {
        let (to_far, from_near) = mpsc::channel(1);
        let (to_near, from_far) = mpsc::channel(1);
        let far = self.end(to_near, from_near);
        let clock = Arc::new(RealClock::new());
        tokio::spawn(async move { serve_tunnel(far, &key(1), Arc::new(CallsBack), clock).await });
        Ok(self.end(to_far, from_far))
    }
}

#[tokio::test]
async fn calls_flow_both_ways_over_udp_and_through_a_tunnel_that_cannot_read_them() {
    let server = port();
    let udp = server.local_addr().unwrap().to_string();
    tokio::spawn(async move { server.serve(&key(1), Arc::new(CallsBack)).await });
    let proxy = Arc::new(RecordingProxy::default());
    let port = port().with_tunnels(proxy.clone());
    let own = key(2);
    let expected = key(1).public();
    for address in [udp.as_str(), "https://east.example"] {
        let dialled = port
            .dial(&own, address, Some(expected), Arc::new(Mirror))
            .await;
        let response = dialled.unwrap().call(vec![40].into()).await;
        assert!(response == Ok((FrameType::Delta, expected.0.repeat(40 << 10).into())));
        let other = port
            .dial(&own, address, Some(key(3).public()), Arc::new(Mirror))
            .await;
        assert!(other.unwrap_err().0.contains("not the expected site"));
    }
    let seen = lock(&proxy.0);
    assert!(seen.len() > 2 << 20 && !seen.windows(32).any(|bytes| bytes == expected.0));
}

struct Emptied(mpsc::UnboundedSender<()>);

#[boxed]
impl SiteServer for Emptied {
    async fn answer(&self, caller: SiteCaller, request: Bytes) -> SiteResponse {
        Mirror.answer(caller, request).await
    }

    fn note_call_for_other_site(&self) {
        self.0.send(()).unwrap();
    }
}

#[tokio::test]
async fn a_site_learns_that_its_caller_expects_another_key() {
    let (server, caller, (sender, mut noted)) = (port(), port(), mpsc::unbounded_channel());
    let to = SiteAddress {
        addresses: vec![server.local_addr().unwrap().to_string()],
        key: key(3).public(),
    };
    tokio::spawn(async move { server.serve(&key(1), Arc::new(Emptied(sender))).await });
    caller.call(&key(2), &to, vec![1].into()).await.unwrap_err();
    assert_eq!(
        tokio::time::timeout(6 * HANDSHAKE, noted.recv()).await,
        Ok(Some(()))
    );
}
