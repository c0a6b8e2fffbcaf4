use cairn_world::real::RealClock;

use super::*;
use crate::sites::Priority;

/// Answers with the key of the caller, repeated as often as the request says in its first byte, times 1,024.
struct Mirror;

#[async_trait]
impl SiteServer for Mirror {
    async fn answer(&self, caller: PublicKey, request: Bytes) -> SiteResponse {
        let payload = caller.0.repeat(usize::from(request[0]) << 10).into();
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
    connection.closed().await;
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
